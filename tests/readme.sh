#!/usr/bin/env bash
# Runs the marked examples of the manual, or of the given files, on a real cluster.
#
# An example is a block fenced as ```sh directly after a line <!-- smoke -->.
# All examples run in order in one shell in the top folder, which stops at the first failure or after 5 minutes.
# It provides:
#   ZOOKEEPER  connect string of the cluster
#   BROKERS    broker list of the cluster
#   kzc        on the PATH
# The cluster (Kafka 0.8.2.2) has a topic "demo" of 4 partitions with 25 messages each: message-0-0, message-0-1 ...
set -euo pipefail
CDPATH="" cd "$(dirname "$0")/.."

[ $# -gt 0 ] || set -- README.md docs/*.md
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Prints the line number before each example, to locate a failure.
awk '
    FNR == 1 && inside      { exit }
    inside && /^```[ \t]*$/ { inside = 0; next }
    inside                  { print; next }
    marked && /^```sh[ \t]*$/ {
        inside = 1; marked = 0; count++
        printf "echo \"--- %s:%d\"\n", FILENAME, FNR + 1
        next
    }
    NF                      { marked = ($0 ~ /^<!-- smoke -->[ \t]*$/) }
    END                     { if (inside || !count) exit 1 }
' "$@" >"$work/examples.sh" || {
    echo "no complete example is marked with <!-- smoke --> in: $*" >&2
    exit 1
}

PATH="${CARGO_TARGET_DIR:-$PWD/target}/debug:$PATH" KZC_SCRIPT="$work/examples.sh" \
    cargo test --quiet --features real-brokers --test real -- \
    --ignored --exact --nocapture readme::every_marked_example_succeeds
