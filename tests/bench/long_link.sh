#!/usr/bin/env bash
# Compares `kzc perf` with a plain TCP stream, on a link with a round trip of 50 ms between two network namespaces.
# Needs root, tests/setup.sh, and the Debian packages iproute2, iperf3, jq, vde-switch and vde-wirefilter.
#
# usage: tests/bench/long_link.sh [KZC]
set -euo pipefail
cd "$(dirname "$0")/../.."
kzc=${1:-target/release/kzc}
jars="${KZC_COMPONENTS:-target/real-components}/kafka-0.8.2.2/*"
work=$(mktemp -d)
server=kzc-server-$$ client=kzc-client-$$ host=10.99.0.1
messages=200000

main() {
    trap clean_up EXIT
    create_link
    start_broker
    for partitions in 4 64; do
        fill "$partitions"
    done
    for _ in 1 2 3; do
        ip netns exec "$client" iperf3 --client $host --reverse --bytes $((messages * 1000)) --json |
            jq -r '"TCP stream: \(.end.sum_received.bits_per_second / 8 / 1048576 | round) MiB/s"'
        measure 64
        measure 4
        measure 4 --fetch-size $((1 << 20))
    done
    messages=5000 measure 4 --property socket.receive.buffer.bytes=65536
}

# wirefilter delays each direction by 25 ms, and also works on kernels without netem.
create_link() {
    ip netns add "$server"
    ip netns add "$client"
    ip netns exec "$server" vde_switch --daemon --hub --tap near --sock "$work/switch"
    start sh -c "sleep infinity | wirefilter -v $work/switch:tap://far -d 25"
    retry ip -n "$server" link set far netns "$client"
    ip -n "$server" address add $host/24 dev near
    ip -n "$client" address add 10.99.0.2/24 dev far
    ip -n "$server" link set lo up
    ip -n "$server" link set near txqueuelen 10000 up
    ip -n "$client" link set far txqueuelen 10000 up
    start iperf3 --server
}

start_broker() {
    # The broker's default send buffer of 100 KiB would limit every client to 3 MiB/s.
    printf '%s\n' broker.id=0 "host.name=$host" "zookeeper.connect=$host:2181" "log.dirs=$work/logs" \
        socket.send.buffer.bytes=$((4 << 20)) >"$work/properties"
    start java -cp "$jars" org.apache.zookeeper.server.ZooKeeperServerMain 2181 "$work/zookeeper"
    retry ip netns exec "$server" bash -c ": </dev/tcp/$host/2181"
    start java -cp "$jars" kafka.Kafka "$work/properties"
}

# fill PARTITIONS: creates a topic with messages of 1,000 bytes.
fill() {
    retry ip netns exec "$server" sh -c "java -cp '$jars' kafka.admin.TopicCommand --zookeeper $host:2181 \
        --create --topic t$1 --partitions $1 --replication-factor 1 | grep Created"
    seq -f %01000.0f $messages | ip netns exec "$server" "$kzc" produce --zookeeper $host:2181 --topic "t$1"
}

# measure PARTITIONS [OPTION]...
measure() {
    ip netns exec "$client" "$kzc" perf --json --zookeeper $host:2181 --topic "t$1" --messages $messages \
        --property consumer.timeout.ms=20000 "${@:2}" |
        jq -r --arg name "$1 partitions${2:+ ${*:2}}" '"\($name): \(.megabytes_per_second | round) MiB/s"'
}

start() {
    ip netns exec "$server" setsid --fork "$@" </dev/null >>"$work/log" 2>&1
}

retry() {
    for _ in {1..50}; do
        "$@" >>"$work/log" 2>&1 && return
        sleep 0.2
    done
    tail "$work/log" >&2
    return 1
}

clean_up() {
    for namespace in "$server" "$client"; do
        for process in $(ip netns pids "$namespace"); do
            kill -KILL "$process" 2>/dev/null || true
        done
        ip netns delete "$namespace"
    done
    rm -rf "$work"
}

main
