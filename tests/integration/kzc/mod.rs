//! The tool `kzc`, run as a separate process.

#[cfg(all(target_os = "linux", feature = "zstd"))]
mod advice;
#[cfg(feature = "zstd")]
mod archive;
mod arguments;
mod commit_keys;
mod connecting;
mod console_tools;
mod consume;
#[cfg(all(target_os = "linux", feature = "zstd"))]
mod control_characters;
mod default_partitioner;
mod defaults;
mod dev_cluster;
#[cfg(target_os = "linux")]
mod drill;
mod ending;
mod group_of_file;
mod jobs;
mod joining;
#[cfg(target_os = "linux")]
mod live_view;
mod local_times;
mod log_levels;
mod lost_groups;
mod markers;
mod offsets_formatter;
mod old_logs;
mod omissions;
mod output;
#[cfg(target_os = "linux")]
mod pipes;
mod produce;
#[cfg(target_os = "linux")]
mod pseudo_terminal;
#[cfg(all(target_os = "linux", feature = "zstd"))]
mod recipes;
mod refusals;
mod reports;
mod restore;
mod running;
mod schedulers;
#[cfg(feature = "security")]
mod security;
#[cfg(target_os = "linux")]
mod terminal;
mod timeouts;
mod tips;
#[cfg(target_os = "linux")]
mod watching;
mod window_waits;
mod without_group;

use std::time::Duration;

use crate::kit::kzc_command;

/// Runs `kzc` to its end. Returns the exit status, standard output and standard error.
fn kzc(words: &[&str], input: &str) -> (i32, String, String) {
    let output = kzc_command()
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
