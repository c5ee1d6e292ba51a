#!/usr/bin/env bash
# Checks the platforms of docs/reference/compatibility.md. Run it before a release, on x86-64 Linux.
# It needs rustup, which installs the Rust of Cargo.toml, with the standard libraries of the other systems.
#
# - On this machine: kzc builds and starts, and all features compile, together and each alone.
# - On emulated 64-bit ARM: kzc exchanges each codec and an archive with the x86 build, and uses TLS.
# - Without the features that need a C compiler: the library compiles for macOS and Windows, and kzc for Apple's ARM.
#
# If you try Windows under Wine 8, Ctrl-C crashes a program with `shutdown_on_signals`, because Wine lacks the
# `SIG_GET` that signal-hook uses.
set -euo pipefail
CDPATH="" cd "$(dirname "$0")/.."
source tests/steps.sh

export CARGO_TARGET_DIR=$PWD/target/platforms
rust_version=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
linux_arm=aarch64-unknown-linux-gnu
apple_arm=aarch64-apple-darwin
library_systems=(x86_64-apple-darwin x86_64-pc-windows-msvc)

main() {
    local feature names system systems=("$linux_arm" "$apple_arm" "${library_systems[@]}")
    type -P rustup >/dev/null || {
        echo "missing: rustup, which installs Rust $rust_version for all systems; put it on the PATH" >&2
        exit 1
    }
    step tests/packages.sh features arm

    step rustup toolchain install "$rust_version" --profile minimal --no-self-update "${systems[@]/#/--target=}"
    export RUSTUP_TOOLCHAIN=$rust_version
    step cargo run --quiet --locked -- --version
    local x86_kzc=$CARGO_TARGET_DIR/debug/kzc
    step cargo check --quiet --locked --all-features --all-targets
    step cargo check --quiet --locked --no-default-features
    names=$(features)
    for feature in $names; do
        step cargo check --quiet --locked --no-default-features --features "$feature"
    done

    export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc
    step cargo build --quiet --locked --target "$linux_arm"
    step tests/emulated_arm.sh "$CARGO_TARGET_DIR/$linux_arm/debug/kzc" "$x86_kzc"

    step cargo check --quiet --locked --no-default-features --features async,cli,embedded,signals --target "$apple_arm"
    for system in "${library_systems[@]}"; do
        step cargo check --quiet --locked --lib --no-default-features --features async,embedded,signals --target "$system"
    done
    echo "=== $SECONDS s: all platforms passed"
}

features() {
    sed -n '/^\[features\]/,/^$/s/^\([a-z-]*\) = .*/\1/p' Cargo.toml | grep -vx default
}

main
