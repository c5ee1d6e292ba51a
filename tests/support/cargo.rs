//! Calls Cargo from a test.

use std::env;
use std::process::Command;

/// Returns a command with the variables of the build that made this test. With others, Cargo would build again.
pub(crate) fn cargo() -> Command {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(env!("CARGO_MANIFEST_DIR"));
    for (name, value) in env::vars_os() {
        let text = name.to_string_lossy();
        if let Some(hidden) = text.strip_prefix("KZC_OUTER_") {
            // `tests/runner.sh` has renamed it.
            cargo.env(hidden, value);
        } else if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            // Cargo sets these for a test, and build scripts watch them.
            cargo.env_remove(&name);
        }
    }
    cargo
}
