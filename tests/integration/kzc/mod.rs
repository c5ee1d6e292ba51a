//! The tool `kzc`, run as a separate process.

#[cfg(all(feature = "embedded", feature = "zstd"))]
mod archive;
mod arguments;
#[cfg(feature = "embedded")]
mod connecting;
#[cfg(feature = "embedded")]
mod console_tools;
#[cfg(feature = "embedded")]
mod consume;
#[cfg(feature = "embedded")]
mod dev_cluster;
#[cfg(all(feature = "embedded", target_os = "linux"))]
mod drill;
#[cfg(feature = "embedded")]
mod ending;
#[cfg(feature = "embedded")]
mod jobs;
#[cfg(all(feature = "embedded", target_os = "linux"))]
mod live_view;
#[cfg(feature = "embedded")]
mod output;
#[cfg(feature = "embedded")]
mod produce;
#[cfg(all(feature = "embedded", target_os = "linux"))]
mod pseudo_terminal;
#[cfg(feature = "embedded")]
mod reports;
#[cfg(feature = "embedded")]
mod restore;
#[cfg(feature = "embedded")]
mod running;
#[cfg(feature = "embedded")]
mod schedulers;
#[cfg(all(feature = "embedded", feature = "security"))]
mod security;
#[cfg(all(feature = "embedded", target_os = "linux"))]
mod terminal;
#[cfg(feature = "embedded")]
mod without_group;

use std::time::Duration;

/// Runs `kzc` to its end. Returns the exit status, standard output and standard error.
fn kzc(words: &[&str], input: &str) -> (i32, String, String) {
    let output = assert_cmd::Command::cargo_bin("kzc")
        .unwrap()
        .env_remove("RUST_LOG")
        .env_remove("ZOOKEEPER")
        .args(words)
        .write_stdin(input)
        .timeout(Duration::from_secs(90))
        .output()
        .unwrap();
    (
        output.status.code().unwrap_or(-1),
        String::from_utf8(output.stdout).unwrap(),
        String::from_utf8(output.stderr).unwrap(),
    )
}
