#!/bin/bash
# Shows where a group continues if its offset is outside the log. Runs its own cluster in a temporary folder.
#
# A group commits offset 20, and the broker then loses its log, and receives three new messages. Both of the last runs
# warn that `offset 20 of orders/0 is outside the log`, because `--no-commit` leaves the group there.
set -euo pipefail
folder=$(mktemp -d)
cd "$folder"

start_cluster() {
    kzc dev-cluster --zookeeper-port 0 --broker-port 0 --topic orders:1 --data-dir lab >addresses &
    until [ -s addresses ]; do
        kill -0 $!
        sleep 0.1
    done
    eval "$(<addresses)"
    rm addresses
}

start_cluster
trap 'kill $!; wait; rm -r "$folder"' EXIT
seq 20 | kzc produce --broker "$BROKERS" --topic orders
kzc consume --topic orders --group tour --exit-at-end

kill $!
wait
rm lab/logs/orders/0/*.log
start_cluster
seq -f 'new-%g' 3 | kzc produce --broker "$BROKERS" --topic orders

# This run adds `continuing at 0`, and prints the three new messages.
kzc consume --topic orders --group tour --exit-at-end --no-commit
# This one adds `continuing at 3`, and skips them. That is a loss, so the run would fail without its last option.
kzc consume --topic orders --group tour --exit-at-end --no-commit \
    --property auto.offset.reset=largest --fail-on-data-loss=false
