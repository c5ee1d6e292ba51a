#!/usr/bin/env bash
# Installs missing packages, runs the tests, and prints the seconds of each step.
#
# --quick        runs only the tests that need nothing but a C compiler
# --all-brokers  also runs the tests on Kafka 0.10 to 4.0, the repeats of scenarios on further servers, and a static kzc
set -euo pipefail
[ "$(uname -s)" = Linux ] || {
    echo "tests/run.sh needs Linux; on this system, run: cargo test" >&2
    exit 1
}
CDPATH="" cd "$(dirname "$0")/.."
source tests/steps.sh

# Tests that only compute, and never wait for the real clock.
simulated=(checker:: simulated:: damaged_logs::)

# A release needs all seeds of the random searches.
[ "$*" != --all-brokers ] || export KZC_CHECKER_FACTOR=${KZC_CHECKER_FACTOR:-1}

# Optimised, the library's simulations are four times as fast, which repays the longer build.
# Its other tests use the same build, because a second one would take minutes.
library=(--lib --config profile.dev.package.kafka-zk-consumer.opt-level=1)

main() {
    case "$*" in
    --quick)
        features=()
        step tests/packages.sh compiler
        together build
        together common_tests simulations
        ;;
    --all-brokers | "")
        # All steps use the same features, because each other set would need another build.
        features=(--features real-brokers)
        setup=(tests/setup.sh "$@")
        # Only a step in the foreground can request the password for sudo.
        step tests/packages.sh servers ${1:+all-brokers}
        together install build
        together common_tests real_tests simulations
        [ -z "${1:-}" ] || together other_versions
        ;;
    *)
        echo "usage: tests/run.sh [--quick | --all-brokers]" >&2
        exit 2
        ;;
    esac
    echo "=== $SECONDS s: all tests passed"
}

install() {
    step "${setup[@]}"
}

build() {
    step cargo test "${features[@]}" --bins --test '*' --example service --no-run
    step cargo build "${features[@]}" --examples
    step cargo test "${features[@]}" "${library[@]}" --no-run
}

# Most of these tests wait most of the time, so they get more threads than processors.
common_tests() {
    step cargo test "${features[@]}" "${library[@]}" -- --test-threads=8 "${simulated[@]/#/--skip=}"
    step cargo test "${features[@]}" --bins -- --test-threads=8 "${simulated[@]/#/--skip=}"
    step cargo test "${features[@]}" --test integration -- --test-threads=8
    step cargo test "${features[@]}" --test stored_formats -- --test-threads=4
    step cargo test "${features[@]}" --example service
    step examples
}

real_tests() {
    step tests/archive_classes.sh
    installed_brokers --test-threads=4
}

# These take the processor time that the other tests leave. At the lowest priority, they would starve on a busy machine.
simulations() {
    # The further threads of runner.sh would take time from the other tests.
    local -x RUST_TEST_THREADS=${RUST_TEST_THREADS:-$(nproc)}
    step filtered nice -n 5 cargo test "${features[@]}" "${library[@]}" -- "${simulated[@]}"
    step filtered nice -n 5 cargo test "${features[@]}" --bins -- checker::
}

# Runs the random group for longer, the ignored tests, and some without the default features.
# Only two of those with brokers run at a time, because these JVMs are larger.
other_versions() {
    KZC_RANDOM_SECONDS=${KZC_RANDOM_SECONDS:-60} \
        step filtered cargo test "${features[@]}" --test integration -- random_group::
    step filtered cargo test "${features[@]}" "${library[@]}" -- --ignored --test-threads=4
    step filtered cargo test "${features[@]}" --test integration -- --ignored --test-threads=4
    step cargo build --locked --target "$(uname -m)-unknown-linux-musl"
    installed_brokers --test-threads=2 --ignored
    # These modules have code that replaces a missing feature.
    step filtered cargo test --no-default-features --lib -- config:: net:: protocol::message_set:: security::
}

# Each example must print the values "order 1" to "order 20" once.
examples() {
    local file name
    for file in docs/examples/*.rs; do
        name=$(basename "$file" .rs)
        # env is a module of the others. exactly_once needs PostgreSQL, so the real tests run it.
        [[ $name != env && $name != exactly_once ]] || continue
        echo "$name"
        # With TOPIC, two examples would read from the cluster that other variables name.
        (unset TOPIC && cargo run --quiet "${features[@]}" --example "$name") |
            grep -o "order [0-9]*" | sort -V | diff - <(seq -f "order %g" 20)
    done
}

# Runs the tests in real/ on the versions that setup.sh has installed.
installed_brokers() {
    local name version skipped=() not_there=${KZC_COMPONENTS:-target/real-components}/brokers-not-there
    while read -r version; do
        name=${version//./_}
        skipped+=(--skip "::on_${name}::" --skip "ours_on_$name" --skip "::members_of_${name}_")
        skipped+=(--skip "::filters_of_${name}_" --skip brokers_upgraded)
        [[ $version != tools-* ]] || skipped+=(--skip shares_groups_with_java --skip console_tools::on_4_4_0)
    done <"$not_there"
    step cargo test "${features[@]}" --test real -- "${skipped[@]}" "$@"
    while read -r version; do
        echo "=== not run: the tests on Kafka $version, which tests/setup.sh could not fetch"
    done <"$not_there"
}

main "$@"
