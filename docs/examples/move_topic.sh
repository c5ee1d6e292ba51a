#!/usr/bin/env bash
# Copies a topic to another cluster, and translates the offsets of its stopped groups. See docs/copying.md.
#
# The copy omits aborted messages, and fails at an open transaction. If the groups use ZooKeeper on the new
# cluster with `offsets.storage=kafka`, add that to `NEW.properties`.
set -euo pipefail

fail() { echo "move_topic.sh: $*" >&2 && exit 1; }
[ $# -ge 4 ] || { echo "usage: move_topic.sh OLD.properties NEW.properties TOPIC GROUP..." >&2 && exit 2; }
old=(--config "$1") new=(--config "$2") topic=$3 groups=("${@:4}")
# A file that lacks an address must not get that of the other cluster.
unset ZOOKEEPER
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT

# Prints the partition, start and end of each log.
logs() { kzc topics "$@" -- "$topic" | awk 'NR > 1 { print $2, $(NF - 1), $NF }'; }
# end_of PARTITION: selects an end from the output of `logs`.
end_of() { awk -v p="$1" '$1 == p { print $3 }'; }

# Prints the index of the group, the partition and the offset.
old_offsets() {
    for g in "${!groups[@]}"; do
        kzc groups describe --members --json "${old[@]}" -- "${groups[g]}" >"$work/members" 2>"$work/log" || fail "$(<"$work/log")"
        [ ! -s "$work/members" ] || fail "group ${groups[g]} is running; stop its members first"
        kzc groups export-offsets --csv "${old[@]}" -- "${groups[g]}" |
            awk -F, -v g="$g" -v t="$topic" '$(NF - 2) == t "" { print g, $(NF - 1), $NF; n++ } END { exit !n }' ||
            fail "group ${groups[g]} has no offsets of $topic in ${old[1]}; check the names, and the order of the files"
    done
}

# copy PARTITION START END: copies a range of the old log, and moves $at to the new end.
copy() {
    [ "$2" -lt "$3" ] || return 0
    echo "copying $topic/$1 from offset $2 to $3" >&2
    echo "$topic,$1,$2,$3" | kzc consume "${old[@]}" --ranges - --json --property on.bad.message=fail |
        file=$work/count awk '{ print } END { printf "%.0f\n", NR > ENVIRON["file"] }' |
        kzc produce "${new[@]}" --topic "$topic" --json --keep-partitions
    at=$((at + $(<"$work/count")))
    [ "$(logs "${new[@]}" | end_of "$1")" = "$at" ] || fail "the copy of $topic/$1 does not end at $at; create it again, and repeat"
}

logs "${old[@]}" >"$work/old" || fail "cannot read $topic in ${old[1]}"
logs "${new[@]}" >"$work/new" || fail "cannot read $topic in ${new[1]}; create it there first"
old_offsets >"$work/offsets"
numbers='^[0-9]+ [0-9]+ [0-9]+$'
! grep -qvE "$numbers" "$work/old" "$work/new" || fail "$topic lacks a leader; see kzc topics"
partitions=$(wc -l <"$work/old")
[ "$(wc -l <"$work/new")" = "$partitions" ] || fail "$topic in ${new[1]} needs as many partitions as the old one: $partitions"
awk '$2 != $3 { exit 1 }' "$work/new" || fail "$topic in ${new[1]} is not empty; if that is the new cluster, delete and create the topic"
awk 'NR == FNR { start[$1] = $2; end[$1] = $3; next } $3 < start[$2] || $3 > end[$2] { exit 1 }' "$work/old" "$work/offsets" ||
    fail "an offset is outside the old log; see kzc groups describe, and reset it"
awk -v n="${#groups[@]}" 'NR == FNR { count[$2]++; next } $2 != $3 && count[$1] != n { exit 1 }' "$work/offsets" "$work/old" ||
    fail "a group has no offset in a partition with messages; set one with kzc groups reset-offsets"
at=$(end_of 0 <"$work/new")
for group in "${groups[@]}"; do
    # This dry run fails if the group runs on the new cluster.
    echo "$topic,0,$at" | kzc groups reset-offsets "${new[@]}" --from-file - -- "$group" &>"$work/log" || fail "$(<"$work/log")"
done
kzc groups export-offsets --csv "${old[@]}" 2>"$work/log" | awk -F, -v t="$topic" 'NF == 4 && $2 == t "" { print $1 }' | sort -u |
    grep -vxFf <(printf '%s\n' "${groups[@]}") | sed 's/.*/move_topic.sh: group & also reads the topic, but is not named; its offsets are not moved/' >&2 || true

trap 'fail "the copy is incomplete; delete and create $topic in ${new[1]}, and repeat"' INT TERM
# Copies each partition up to the offset of the next group. The end of the copy is then that group's new offset.
while read -r partition from end; do
    # The cluster would report no end while it elects a leader.
    at=$(end_of "$partition" <"$work/new")
    awk -v p="$partition" '$2 == p' "$work/offsets" | sort -k3,3n >"$work/stops"
    while read -r g _ offset; do
        copy "$partition" "$from" "$offset"
        from=$offset
        echo "$topic,$partition,$at" >>"$work/$g.csv"
    done <"$work/stops"
    copy "$partition" "$from" "$end"
    echo "$partition $at" >>"$work/copied"
done <"$work/old"

logs "${new[@]}" >"$work/result" || fail "cannot read $topic in ${new[1]}; create it again, and repeat"
! grep -qvE "$numbers" "$work/result" || fail "the copy of $topic lacks a leader; create it again, and repeat"
# Despite `set -e`, Bash continues after a loop that an arithmetic error has ended. So check the end of each partition.
cut -d' ' -f1,3 "$work/result" | cmp -s - "$work/copied" || fail "the copy of $topic is incomplete or has changed; create it again, and repeat"
logs "${old[@]}" | cut -d' ' -f3 | cmp -s - <(cut -d' ' -f3 "$work/old") || fail "the old $topic has grown; stop its producers, and repeat"
old_offsets | cmp -s - "$work/offsets" || fail "a group has run during the copy; stop it, and repeat"
cut -d' ' -f2 "$work/result" | cmp -s - <(cut -d' ' -f2 "$work/new") || fail "the new cluster has deleted copies; raise retention.ms, and repeat"
for g in "${!groups[@]}"; do
    kzc groups reset-offsets "${new[@]}" --from-file "$work/$g.csv" --execute -- "${groups[g]}"
done
