#!/usr/bin/env bash
# Archives the classes that ZooKeeper and Kafka 0.8.2.2 and 0.9.0.1 load, so that their JVMs start faster.
#
# Two tests record the classes. The tests use an archive if they find it beside the jars.
set -euo pipefail
CDPATH="" cd "$(dirname "$0")/.."
source tests/steps.sh
# The JVMs of the tests get none of these, and would refuse an archive that was made with other options.
unset JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS _JAVA_OPTIONS

components=$(realpath "${KZC_COMPONENTS:-target/real-components}")
java=$components/old-java
work=$(mktemp -d "$components/archiving.XXXXXX")
trap 'rm -rf "$work"' EXIT

main() {
    local jars
    for jars in "$components"/kafka-{0.8.2.2,0.9.0.1}; do
        # An archive fits only the JVM and the jars that made it.
        if ! "$java" -Xshare:on -XX:SharedArchiveFile="$jars/classes.jsa" -cp "$jars/*" -version &>/dev/null; then
            rm -f "$jars/classes.jsa"
            [ -e "$work/classes" ] || record
            archive "$jars"
        fi
    done
}

record() {
    KZC_JAVA_OPTIONS="'-XX:DumpLoadedClassList=$work/%p.list'" \
        filtered cargo test --quiet --features real-brokers --test real -- \
        on_0_8_2_2::timestamps_follow_the_topic_configuration stale_commit_of_kafka_overwrites_the_offset
    # Newer JVMs number the classes of each list, and a killed JVM may leave an incomplete last line.
    sed --separate '$d; s/ id: .*//' "$work"/*.list | awk '!seen[$0]++' >"$work/classes"
}

archive() {
    if "$java" -Xshare:dump -XX:SharedClassListFile="$work/classes" -XX:SharedArchiveFile="$work/classes.jsa" \
        -cp "$1/*" &>"$work/log"; then
        mv "$work/classes.jsa" "$1"
    else
        printf '%s\n' "$1: no class archive, so its tests are slower:" "$(tail -n 3 "$work/log")" >&2
    fi
}

main
