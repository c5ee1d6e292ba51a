//! Decides whether a commit of the application must write an offset to Kafka.
//!
//! Kafka appends a record for each offset of a commit, even for an unchanged one. A loop that commits each batch
//! usually moves one partition, and would write all the others too. So such a commit omits an offset that we have just
//! written. That knowledge lasts only for a short time, because a broker expires old offsets (KAFKA-1510), and an admin
//! tool can delete or overwrite them.

use std::time::{Duration, Instant};

use crate::cluster::LogOrigin;

/// Limits the interval. A program with manual commits can set one that is longer than the retention of its offsets.
const LONGEST_INTERVAL: Duration = Duration::from_mins(1);

/// An offset, and the origin that Kafka stores with it.
type OffsetRecord = (i64, LogOrigin);

/// The last write of a partition's offset in the present assignment.
#[derive(Debug, Default)]
pub(crate) enum LastWrite {
    /// There was none, or it has stored a text of the application, which the next commit replaces.
    #[default]
    Unknown,
    /// A write has failed. Its request can still arrive after a later one, so all commits write until this time.
    Failed { until: Instant },
    /// Kafka has stored the record. A commit need not repeat it until this time.
    Stored {
        record: OffsetRecord,
        until: Instant,
    },
}

impl LastWrite {
    /// Whether Kafka has `record`, and needs no renewal yet.
    pub(crate) fn covers(&self, record: OffsetRecord, now: Instant) -> bool {
        matches!(*self, Self::Stored { record: stored, until } if stored == record && now < until)
    }

    /// Records a successful write. `record` is `None` if Kafka has also stored a text of the application.
    pub(crate) fn on_success(
        &mut self,
        record: Option<OffsetRecord>,
        now: Instant,
        interval: Duration,
    ) {
        if matches!(*self, Self::Failed { until } if now < until) {
            return;
        }
        let until = now + interval.min(LONGEST_INTERVAL);
        *self = record.map_or(Self::Unknown, |record| Self::Stored { record, until });
    }

    pub(crate) fn on_failure(&mut self, now: Instant, interval: Duration) {
        let until = now + interval.min(LONGEST_INTERVAL);
        *self = Self::Failed { until };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Step::*;

    /// The label, the interval in seconds, the steps, and whether a commit may then omit offset 5.
    #[rustfmt::skip]
    const RULES: &[(&str, u64, &[Step], bool)] = &[
        ("the first commit",         10,     &[], false),
        ("an unchanged offset",      10,     &[Store(5), Wait(9)], true),
        ("a higher offset",          10,     &[Store(4)], false),
        ("a lower offset",           10,     &[Store(5), Store(6)], false),
        ("another leader epoch",     10,     &[StoreInOtherLog(5)], false),
        ("a text to replace",        10,     &[Store(5), StoreWithText], false),
        ("the end of the interval",  10,     &[Store(5), Wait(10)], false),
        ("no interval",              0,      &[Store(5)], false),
        ("an interval of days",      999999, &[Store(5), Wait(60)], false),
        ("an unknown outcome",       10,     &[Store(5), Fail], false),
        ("a request that is late",   10,     &[Fail, Wait(9), Store(5)], false),
        ("a failure long ago",       10,     &[Fail, Wait(10), Store(5)], true),
    ];

    #[derive(Clone, Copy)]
    enum Step {
        Store(i64),
        StoreInOtherLog(i64),
        StoreWithText,
        Fail,
        Wait(u64),
    }

    #[test]
    fn only_a_recent_and_certain_write_covers_an_offset() {
        let origin = LogOrigin::default();
        let other = LogOrigin {
            leader_epoch: Some(1),
            ..origin
        };
        for &(label, seconds, steps, expected) in RULES {
            let (mut last, mut now) = (LastWrite::default(), Instant::now());
            let interval = Duration::from_secs(seconds);
            for &step in steps {
                match step {
                    Store(offset) => last.on_success(Some((offset, origin)), now, interval),
                    StoreInOtherLog(offset) => {
                        last.on_success(Some((offset, other)), now, interval)
                    }
                    StoreWithText => last.on_success(None, now, interval),
                    Fail => last.on_failure(now, interval),
                    Wait(seconds) => now += Duration::from_secs(seconds),
                }
            }
            assert_eq!(last.covers((5, origin), now), expected, "{label}");
        }
    }
}
