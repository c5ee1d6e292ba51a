#!/usr/bin/env bash
# Runs a kzc for 64-bit ARM under QEMU. platforms.sh builds both programs, and calls this script.
#
# The x86 build is the peer, because a wrong checksum or cipher would agree with itself.
set -euo pipefail
[ $# = 2 ] || {
    echo "usage: tests/emulated_arm.sh ARM_KZC X86_KZC" >&2
    exit 2
}
arm_kzc=(qemu-aarch64 -L /usr/aarch64-linux-gnu "$(realpath "$1")")
x86_kzc=$(realpath "$2")
CDPATH="" cd "$(dirname "$0")/.."
source tests/steps.sh
unset BROKERS ZOOKEEPER

codecs=(none gzip snappy lz4 zstd)
cluster=""

main() {
    local codec
    work=$(mktemp -d)
    trap 'stop_cluster; rm -r "$work"' EXIT
    cd "$work"
    # The property file has a password.
    umask 077
    seq -f "order %g" 5000 >orders

    # The two message formats have different checksums, and only the newer one has zstd.
    step start_cluster 0.8.2 PLAINTEXT "${arm_kzc[@]}"
    for codec in none gzip snappy lz4; do
        step exchange "$codec"
    done
    step start_cluster 2.3 PLAINTEXT "${arm_kzc[@]}"
    for codec in "${codecs[@]}"; do
        step exchange "$codec"
    done
    step verify_archive
    step start_cluster 4.4 SASL_SSL "$x86_kzc"
    step exchange zstd
}

# start_cluster VERSION PROTOCOL KZC...: replaces the cluster by one with a topic for each codec.
start_cluster() {
    local topics=("${codecs[@]/%/:1}")
    stop_cluster
    : >client.properties
    "${@:3}" dev-cluster --kafka-version "$1" --security "$2" --zookeeper-port 0 --broker-port 0 \
        "${topics[@]/#/--topic=}" >client.properties 2>cluster.log &
    cluster=$!
    for _ in {1..600}; do
        [ ! -s client.properties ] || return 0
        kill -0 "$cluster" 2>/dev/null || break
        sleep 0.1
    done
    echo "the cluster has not started: $(cat cluster.log)" >&2
    return 1
}

stop_cluster() {
    [ -z "$cluster" ] || kill "$cluster" 2>/dev/null || true
    wait
    cluster=""
}

# exchange CODEC: each build writes the orders, and each reads both copies in a group.
exchange() {
    local build options=(--config client.properties --topic "$1")
    for build in arm x86; do
        "$build" produce "${options[@]}" --compression "$1" <orders
    done
    for build in arm x86; do
        "$build" consume "${options[@]}" --group "$build-$1" --from-beginning --exit-at-end --fail-on-data-loss |
            cmp - <(cat orders orders)
    done
}

verify_archive() {
    x86 archive data --config client.properties --topic zstd --quiet
    arm archive data --verify
    arm archive data --print --topic zstd | grep -o "order [0-9]*" | cmp - <(cat orders orders)
}

arm() {
    timeout --foreground 300 "${arm_kzc[@]}" "$@"
}

x86() {
    timeout --foreground 300 "$x86_kzc" "$@"
}

main
