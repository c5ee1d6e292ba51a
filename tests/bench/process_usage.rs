//! Resource usage of a process, from /proc.

use std::fs;

use rustix::time::{ClockId, clock_gettime};

pub(crate) const MEBIBYTE: f64 = 1024.0 * 1024.0;

/// Clock ticks per second in /proc, constant on Linux.
const TICKS: f64 = 100.0;

/// CPU seconds of all threads, user and system. `None` if the process has ended.
pub(crate) fn cpu_seconds(pid: u32) -> Option<f64> {
    seconds_in_stat(pid, 11)
}

/// CPU seconds of the child processes that have ended.
pub(crate) fn children_cpu_seconds() -> f64 {
    seconds_in_stat(std::process::id(), 13).expect("the own process")
}

fn seconds_in_stat(pid: u32, field: usize) -> Option<f64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The process name in parentheses may contain anything.
    let (_, fields) = stat.rsplit_once(')')?;
    let mut fields = fields.split_whitespace().skip(field);
    let user = fields.next()?.parse::<f64>().ok()?;
    let system = fields.next()?.parse::<f64>().ok()?;
    Some((user + system) / TICKS)
}

/// CPU seconds of the calling thread, user and system.
pub(crate) fn thread_cpu_seconds() -> f64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

/// Largest resident set so far, in bytes. `None` if the process has ended.
pub(crate) fn peak_resident_bytes(pid: u32) -> Option<f64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:"))?;
    let kibibytes = line.trim().strip_suffix("kB")?.trim().parse::<f64>().ok()?;
    Some(kibibytes * 1024.0)
}
