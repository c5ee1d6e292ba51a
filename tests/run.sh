#!/usr/bin/env bash
# Installs missing packages, then checks and tests everything. Stops at the first failure.
#
# --quick        skips the tests that need Java
# --all-brokers  also runs the tests on Kafka 0.10 to 4.0
set -euo pipefail
cd "$(dirname "$0")/.."
# Plain `cargo test` uses a shorter random run.
export KZC_RANDOM_SECONDS=${KZC_RANDOM_SECONDS:-60}

main() {
    local quick='' all_brokers=''
    case "${1:-}" in
    --quick) quick=yes ;;
    --all-brokers) all_brokers=--all-brokers ;;
    "") ;;
    *)
        echo "usage: tests/run.sh [--quick | --all-brokers]" >&2
        exit 2
        ;;
    esac

    [ -z "$quick" ] || step tests/setup.sh --build
    [ -n "$quick" ] || step tests/setup.sh $all_brokers
    step cargo fmt --check
    step without_security
    step without_kerberos
    step complete_package
    if [ -n "$quick" ]; then
        step examples
        lints
        released
        step cargo test
        return
    fi
    # One build of all targets keeps every processor busy.
    step cargo test --features real-brokers --no-run
    step examples
    # Most tests wait most of the time, so they get more threads than processors, and the lints run beside them.
    # The delay lets the tests start before the lints lock the build folder.
    trap wait EXIT
    (sleep 5 && lints nice -n 19) &
    local linting=$!
    step cargo test --features real-brokers --lib --bins --test integration -- --test-threads=8
    step cargo test --features real-brokers --doc
    step tests/readme.sh
    real_brokers --test-threads=3
    wait "$linting"
    released
    [ -z "$all_brokers" ] || later_brokers
}

# The arguments go before each command.
lints() {
    step "$@" cargo clippy --quiet --all-targets --all-features -- -D warnings
    step "$@" cargo clippy --quiet --all-targets --no-default-features -- -D warnings
    RUSTDOCFLAGS="-D warnings" step "$@" cargo doc --quiet --no-deps --all-features --document-private-items
}

released() {
    step cargo test --features real-brokers --test released -- --include-ignored --test-threads=4
}

# A build without the features `security` and `oauth` must contain none of their crates.
without_security() {
    local crates
    crates=$(cargo tree --no-default-features --edges normal --prefix none)
    ! grep -E '^(aws-lc|http|percent-encoding|rcgen|rsasl|rustls|x509-cert|zeroize)' <<<"$crates"
}

# The default build must need neither libclang nor the GSSAPI library.
without_kerberos() {
    local crates
    crates=$(cargo tree --edges normal,build --prefix none)
    ! grep -E '^(bindgen|libgssapi)' <<<"$crates"
}

# The tests read files from all three folders, so they run from the package only if it omits none.
complete_package() {
    local packaged
    # Cargo cannot package an unpacked package.
    [ ! -e Cargo.toml.orig ] || return 0
    packaged=$(cargo package --quiet --list --allow-dirty)
    ! find docs src tests -type f ! -name '.*' ! -name '*.log' | grep -vxFf <(echo "$packaged")
}

# Each example must print the values "order 1" to "order 20" once. The features of the tests save a build.
examples() {
    local file name
    cargo build --quiet --features real-brokers --examples
    for file in docs/examples/*.rs; do
        name=$(basename "$file" .rs)
        echo "$name"
        cargo run --quiet --features real-brokers --example "$name" | grep -o "order [0-9]*" | sort -V | diff - <(seq -f "order %g" 20)
    done
}

# Runs all ignored tests but that of tests/readme.sh. Only two at a time, because these JVMs are larger.
later_brokers() {
    real_brokers --test-threads=2 --ignored --skip readme::
}

# Runs tests on the versions that setup.sh has installed.
real_brokers() {
    local name version skipped=() not_there=${KZC_COMPONENTS:-target/real-components}/brokers-not-there
    while read -r version; do
        name=${version//./_}
        skipped+=(--skip "::on_${name}::" --skip "ours_on_$name" --skip "::members_of_${name}_")
        skipped+=(--skip "::filters_of_${name}_" --skip brokers_upgraded)
        [[ $version != tools-* ]] || skipped+=(--skip shares_groups_with_java --skip console_tools::on_4_4_0)
    done <"$not_there"
    step cargo test --features real-brokers --test real -- "${skipped[@]}" "$@"
    while read -r version; do
        echo "=== not run: the tests on Kafka $version, which tests/setup.sh could not fetch"
    done <"$not_there"
}

step() {
    echo "=== $*"
    "$@"
}

main "$@"
