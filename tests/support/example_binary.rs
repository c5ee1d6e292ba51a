//! Builds the examples.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use serde_json::Value;

use super::cargo::cargo;

/// The features of this build. With any others, Cargo would compile the dependencies again.
const FEATURES: [(&str, bool); 11] = [
    ("async", cfg!(feature = "async")),
    ("cli", cfg!(feature = "cli")),
    ("default", cfg!(feature = "default")),
    ("embedded", cfg!(feature = "embedded")),
    ("kerberos", cfg!(feature = "kerberos")),
    ("libdeflate", cfg!(feature = "libdeflate")),
    ("oauth", cfg!(feature = "oauth")),
    ("real-brokers", cfg!(feature = "real-brokers")),
    ("security", cfg!(feature = "security")),
    ("signals", cfg!(feature = "signals")),
    ("zstd", cfg!(feature = "zstd")),
];

/// Returns the binary of an example.
pub(crate) fn example(name: &str) -> &'static Path {
    static BUILT: LazyLock<Vec<PathBuf>> = LazyLock::new(build_examples);
    let mut paths = BUILT.iter();
    paths.find(|path| path.ends_with(name)).unwrap()
}

/// `cargo test --test integration` builds no examples, so those in the build folder can be missing or outdated.
fn build_examples() -> Vec<PathBuf> {
    let features = FEATURES.iter().filter(|(_, is_on)| *is_on);
    let mut cargo = cargo();
    cargo
        .args(["build", "--examples"])
        .args([
            "--message-format=json-render-diagnostics",
            "--no-default-features",
        ])
        .args(features.map(|(name, _)| format!("--features={name}")))
        .args((!cfg!(debug_assertions)).then_some("--release"))
        .arg("--target-dir")
        .arg(Path::new(env!("CARGO_TARGET_TMPDIR")).parent().unwrap());
    let output = cargo.output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
    let messages = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>();
    let paths = messages.filter_map(|it| it.unwrap()["executable"].as_str().map(PathBuf::from));
    paths.collect()
}
