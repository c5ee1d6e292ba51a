//! Runs programs under `kzc drill`.

use std::ffi::OsStr;
use std::time::Duration;

use crate::kit::kzc_command;

/// Runs a drill that must pass.
#[track_caller]
pub(crate) fn assert_passes(drill: &str, program: &[impl AsRef<OsStr>]) {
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

fn run_drill(drill: &str, program: &[impl AsRef<OsStr>]) -> (Option<i32>, String) {
    let output = kzc_command()
        .args(["drill", drill, "--"])
        .args(program)
        .timeout(Duration::from_mins(3))
        .output()
        .unwrap();
    let report = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.code(), report)
}
