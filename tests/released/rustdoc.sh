#!/bin/sh
# Runs rustdoc with its unstable options enabled.
# Only rustdoc gets the variable: some build scripts watch it, and cargo would rebuild their crates.
RUSTC_BOOTSTRAP=1 exec rustdoc "$@"
