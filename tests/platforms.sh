#!/usr/bin/env bash
# Checks the builds that the README claims. Run it before a release; it needs micromamba, which installs the compilers.
#
# - With the oldest supported Rust: kzc builds and starts, and all features compile, together and each alone.
# - For macOS and Windows: the library compiles with the features that need no C compiler for that system.
set -euo pipefail
CDPATH="" cd "$(dirname "$0")/.."
source tests/steps.sh

folder=$PWD/target/platforms
oldest_rust=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
# A version whose standard libraries for both systems can be installed.
cross_rust=1.89
other_systems=(x86_64-apple-darwin x86_64-pc-windows-msvc)

main() {
    local feature system
    type -P micromamba >/dev/null || {
        echo "missing: micromamba, which installs Rust $oldest_rust from conda-forge; put it on the PATH" >&2
        exit 1
    }
    step tests/packages.sh features

    step use_rust oldest "$oldest_rust"
    step cargo run --quiet --locked -- --version
    step cargo check --quiet --locked --all-features --all-targets
    step cargo check --quiet --locked --no-default-features
    for feature in $(features); do
        step cargo check --quiet --locked --no-default-features --features "$feature"
    done

    step use_rust cross "$cross_rust" "${other_systems[@]/#/rust-std-}"
    for system in "${other_systems[@]}"; do
        step cargo check --quiet --locked --lib --no-default-features --features async,embedded --target "$system"
    done
    echo "=== $SECONDS s: all builds passed"
}

# use_rust NAME VERSION [PACKAGE...]: installs that Rust with the packages of its version, and selects it.
use_rust() {
    local prefix=$folder/$1-$2 packages=(rust "${@:3}")
    [ -x "$prefix/bin/cargo" ] ||
        micromamba create --quiet --yes --prefix "$prefix" --channel conda-forge "${packages[@]/%/=$2}"
    export PATH=$prefix/bin:$PATH CARGO_TARGET_DIR=$prefix-build
    rustc --version
}

features() {
    sed -n '/^\[features\]/,/^$/s/^\([a-z-]*\) = .*/\1/p' Cargo.toml | grep -vx default
}

main
