//! Builds the examples, and runs programs under `kzc drill`.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;

use serde_json::Value;

use super::cargo::cargo;

/// The features of this build. With any others, Cargo would compile the dependencies again.
const FEATURES: [(&str, bool); 10] = [
    ("async", cfg!(feature = "async")),
    ("cli", cfg!(feature = "cli")),
    ("default", cfg!(feature = "default")),
    ("embedded", cfg!(feature = "embedded")),
    ("kerberos", cfg!(feature = "kerberos")),
    ("libdeflate", cfg!(feature = "libdeflate")),
    ("oauth", cfg!(feature = "oauth")),
    ("real-brokers", cfg!(feature = "real-brokers")),
    ("security", cfg!(feature = "security")),
    ("zstd", cfg!(feature = "zstd")),
];

/// Runs a drill that must pass.
#[track_caller]
pub(super) fn assert_passes(drill: &str, program: &[impl AsRef<OsStr>]) {
    let (status, report) = run_drill(drill, program);
    assert_eq!(status, Some(0), "{report}");
}

/// Runs a drill that must fail, with `reason` in its report.
#[track_caller]
pub(super) fn assert_fails(drill: &str, program: &[impl AsRef<OsStr>], reason: &str) {
    let (status, report) = run_drill(drill, program);
    assert_eq!(status, Some(3), "{report}");
    assert!(report.contains(reason), "{report}");
}

/// Returns the binary of `classic` or `classic_group`.
pub(super) fn example(name: &str) -> &'static Path {
    static BUILT: LazyLock<Vec<PathBuf>> = LazyLock::new(build_examples);
    let mut paths = BUILT.iter();
    paths.find(|path| path.ends_with(name)).unwrap()
}

fn run_drill(drill: &str, program: &[impl AsRef<OsStr>]) -> (Option<i32>, String) {
    let output = assert_cmd::Command::new(env!("CARGO_BIN_EXE_kzc"))
        .args(["drill", drill, "--"])
        .args(program)
        .timeout(Duration::from_secs(180))
        .output()
        .unwrap();
    let report = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.code(), report)
}

/// `cargo test --test integration` builds no examples, so those in the build folder can be missing or outdated.
fn build_examples() -> Vec<PathBuf> {
    let features = FEATURES.iter().filter(|(_, is_on)| *is_on);
    let mut cargo = cargo();
    cargo
        .args(["build", "--example=classic", "--example=classic_group"])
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
