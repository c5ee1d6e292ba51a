#!/bin/bash
# Exports yesterday, or the day in the first argument. A day's file appears only if its run has succeeded.
#
# Run it from cron each night. A night in which cron does not run sends no mail, so export that day yourself.
# A second run replaces the day's file by what the log still has, so if that file exists, copy it first.
# On Kafka 4, a run warns of old messages that `have no timestamps`, and omits them.
#
# Do not replace the times by `--group`: the script deletes the lines of a failed run, which a group has committed.

# Without pipefail, a pipe that you add, such as to gzip, would hide a failure.
set -euo pipefail
day=$(date -d "${1:-yesterday 12:00}" +%F)
file=/data/orders-$day.txt
# Two runs for one day must not share this file, and in containers they can have the same $$.
part=$(mktemp -u "$file.XXXXXXXX.part")
trap 'rm -f "$part"; echo "export failed; repeat it with: $0 $day" >&2' EXIT
[ "$(date -d "$day" +%s)" -lt "$(date -d 'today 00:00' +%s)" ] || { echo "$day has not ended" >&2; exit 1; }
kzc consume --zookeeper localhost:2181 --topic orders --quiet \
    --from-time "$(date -d "$day" -Iseconds)" --until-time "$(date -d "$day next day" -Iseconds)" > "$part"
sync "$part"
mv "$part" "$file"
sync "$(dirname "$file")"
trap - EXIT
