#!/usr/bin/env bash
# Checks the rules for the source tree and the manual, in seconds. An argument selects guards by a part of their name.
set -euo pipefail
CDPATH="" cd "$(dirname "$0")/.."

folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
# Cargo would first build the crate and its dependencies, which the guards do not use.
CARGO_MANIFEST_DIR=$PWD rustc --edition 2024 --test tests/guards/main.rs -o "$folder/guards"
"$folder/guards" --quiet "$@"
