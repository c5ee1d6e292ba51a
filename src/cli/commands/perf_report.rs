//! Counts the messages of `kzc perf`, and formats the results like Kafka 1.1.1 or as JSON.

use std::fs;
use std::time::{Duration, Instant, SystemTime};

use jiff::Timestamp;
use kafka_zk_consumer::for_kzc::to_json;
use parking_lot::Mutex;
use serde::Serialize;

pub(crate) const SUMMARY_HEADER: &str =
    "start.time, end.time, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec";
pub(crate) const DETAILED_HEADER: &str =
    "time, threadId, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec";

const BYTES_PER_MEGABYTE: f64 = 1_048_576.0;

/// Messages and the bytes of their values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Volume {
    pub(crate) messages: u64,
    pub(crate) bytes: u64,
}

/// Sums over all streams. Each stream adds its counts after every batch.
#[derive(Debug)]
pub(crate) struct PerfCounters {
    start: SystemTime,
    began: Instant,
    sums: Mutex<PerfSums>,
}

#[derive(Debug, Default)]
struct PerfSums {
    volume: Volume,
    /// Time from the start to the last message.
    elapsed: Duration,
    /// CPU time of the process at the first message, and from then to the last one.
    first_cpu: Option<Duration>,
    cpu_consuming: Duration,
}

#[derive(Clone, Debug)]
pub(crate) struct PerfSummary {
    start: SystemTime,
    /// Time from the start to the last message.
    elapsed: Duration,
    pub(crate) volume: Volume,
    /// CPU time of the whole process, including its start.
    cpu: Option<Duration>,
    /// CPU time from the first message to the last.
    cpu_consuming: Option<Duration>,
    peak_resident_bytes: Option<u64>,
}

impl Volume {
    pub(crate) fn since(self, before: Self) -> Self {
        Self {
            messages: self.messages.saturating_sub(before.messages),
            bytes: self.bytes.saturating_sub(before.bytes),
        }
    }

    fn megabytes(self) -> f64 {
        self.bytes as f64 / BYTES_PER_MEGABYTE
    }
}

impl PerfCounters {
    pub(crate) fn new() -> Self {
        Self {
            start: SystemTime::now(),
            began: Instant::now(),
            sums: Mutex::default(),
        }
    }

    /// Adds messages that a stream has just read. Returns the number of messages of all streams.
    pub(crate) fn add(&self, volume: Volume) -> u64 {
        let mut sums = self.sums.lock();
        if volume != Volume::default() {
            let cpu = cpu_time().unwrap_or_default();
            sums.cpu_consuming = cpu.saturating_sub(*sums.first_cpu.get_or_insert(cpu));
            sums.elapsed = self.began.elapsed();
            sums.volume.messages += volume.messages;
            sums.volume.bytes += volume.bytes;
        }
        sums.volume.messages
    }

    pub(crate) fn summary(&self) -> PerfSummary {
        let (cpu, sums) = (cpu_time(), self.sums.lock());
        PerfSummary {
            start: self.start,
            elapsed: sums.elapsed,
            volume: sums.volume,
            cpu,
            cpu_consuming: cpu.map(|_| sums.cpu_consuming),
            peak_resident_bytes: peak_resident_bytes(),
        }
    }
}

impl PerfSummary {
    pub(crate) fn row(&self) -> String {
        let end = utc_time(self.start + self.elapsed);
        row(self.start, &end, self.volume, self.volume, self.elapsed)
    }

    pub(crate) fn json(&self) -> String {
        to_json(&JsonResults {
            start_time: utc_time(self.start),
            end_time: utc_time(self.start + self.elapsed),
            elapsed_seconds: self.elapsed.as_secs_f64(),
            megabytes: self.volume.megabytes(),
            megabytes_per_second: per_second(self.volume.megabytes(), self.elapsed),
            messages: self.volume.messages,
            messages_per_second: per_second(self.volume.messages as f64, self.elapsed),
            cpu_seconds: self.cpu.map(|time| time.as_secs_f64()),
            cpu_seconds_consuming: self.cpu_consuming.map(|time| time.as_secs_f64()),
            peak_resident_bytes: self.peak_resident_bytes,
        })
    }
}

#[derive(Serialize)]
struct JsonResults {
    start_time: String,
    end_time: String,
    elapsed_seconds: f64,
    megabytes: f64,
    megabytes_per_second: f64,
    messages: u64,
    messages_per_second: f64,
    cpu_seconds: Option<f64>,
    cpu_seconds_consuming: Option<f64>,
    peak_resident_bytes: Option<u64>,
}

/// Formats the total volume, and the rates of a `recent` part of it.
pub(crate) fn row(
    time: SystemTime,
    second_column: &str,
    total: Volume,
    recent: Volume,
    elapsed: Duration,
) -> String {
    format!(
        "{}, {second_column}, {:.4}, {:.4}, {}, {:.4}",
        utc_time(time),
        total.megabytes(),
        per_second(recent.megabytes(), elapsed),
        total.messages,
        per_second(recent.messages as f64, elapsed)
    )
}

/// Formats a time as `yyyy-MM-dd HH:mm:ss:SSS`. Unlike Kafka, in UTC.
fn utc_time(time: SystemTime) -> String {
    let time = Timestamp::try_from(time).unwrap_or_default();
    time.strftime("%Y-%m-%d %H:%M:%S:%3f").to_string()
}

/// Returns `amount` per second, or 0 if no time has passed.
fn per_second(amount: f64, time: Duration) -> f64 {
    if time.is_zero() {
        return 0.0;
    }
    amount / time.as_secs_f64()
}

/// Returns the user and system CPU time of all threads. `None` if the system reports a negative time.
fn cpu_time() -> Option<Duration> {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    Duration::try_from(time).ok()
}

/// Returns the peak resident set size. `None` without `/proc`.
fn peak_resident_bytes() -> Option<u64> {
    high_water_mark(&fs::read_to_string("/proc/self/status").ok()?)
}

fn high_water_mark(status: &str) -> Option<u64> {
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:"))?;
    let kibibytes: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kibibytes.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::UNIX_EPOCH;

    fn summary(millis: u64, volume: Volume) -> PerfSummary {
        PerfSummary {
            start: UNIX_EPOCH,
            elapsed: Duration::from_millis(millis),
            volume,
            cpu: Some(Duration::from_millis(750)),
            cpu_consuming: None,
            peak_resident_bytes: Some(7),
        }
    }

    const VOLUME: Volume = Volume {
        messages: 1_000,
        bytes: 5 << 20,
    };

    #[test]
    fn rows_have_the_format_of_kafka_1_1_1() {
        let recent = Volume {
            messages: 10,
            bytes: 1 << 20,
        };
        let detailed = row(UNIX_EPOCH, "3", VOLUME, recent, Duration::from_secs(5));
        for (header, row, expected) in [
            (
                SUMMARY_HEADER,
                summary(2_500, VOLUME).row(),
                "1970-01-01 00:00:00:000, 1970-01-01 00:00:02:500, 5.0000, 2.0000, 1000, 400.0000",
            ),
            (
                DETAILED_HEADER,
                detailed,
                "1970-01-01 00:00:00:000, 3, 5.0000, 0.2000, 1000, 2.0000",
            ),
        ] {
            println!("row {row:?}");
            assert_eq!(row, expected);
            assert_eq!(header.split(", ").count(), row.split(", ").count());
        }
        let empty = summary(0, Volume::default()).row();
        assert!(empty.ends_with("0.0000, 0.0000, 0, 0.0000"), "{empty}");
    }

    #[test]
    fn json_has_null_for_unknown_values() {
        let json: serde_json::Value = summary(2_500, VOLUME).json().parse().unwrap();
        assert_eq!(json["megabytes_per_second"], 2.0);
        assert_eq!(json["messages"], 1_000);
        assert_eq!(json["cpu_seconds"], 0.75);
        assert!(json["cpu_seconds_consuming"].is_null());
        assert_eq!(json["peak_resident_bytes"], 7);
    }

    #[test]
    fn the_clock_stops_at_the_last_message() {
        let counters = PerfCounters::new();
        assert_eq!(counters.add(Volume::default()), 0);
        assert_eq!(counters.summary().elapsed, Duration::ZERO);
        assert_eq!(counters.add(VOLUME), 1_000);
        let elapsed = counters.summary().elapsed;
        assert!(elapsed > Duration::ZERO);
        assert_eq!(counters.add(Volume::default()), 1_000);
        let summary = counters.summary();
        assert_eq!((summary.elapsed, summary.volume), (elapsed, VOLUME));
    }

    #[test]
    fn the_high_water_mark_is_read_in_bytes() {
        let status = "Name:\tkzc\nVmPeak:\t  9999 kB\nVmHWM:\t    5120 kB\n";
        assert_eq!(high_water_mark(status), Some(5 * 1024 * 1024));
        assert_eq!(high_water_mark("Name:\tkzc\n"), None);
        assert_eq!(high_water_mark("VmHWM:\tmuch kB\n"), None);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn linux_provides_both_values() {
        assert!(cpu_time().is_some_and(|time| !time.is_zero()));
        assert!(peak_resident_bytes().is_some_and(|bytes| bytes > 100_000));
    }
}
