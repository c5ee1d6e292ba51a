//! Lookups by time whose results are inexact or unchecked.

use crate::protocol::OffsetTime;
use crate::support::observe_log;
use crate::sync::unix_millis;
use crate::tests::kit::old_logs::{PRESENT, RECENT, timed_message};
use crate::tests::kit::*;

#[test]
fn repeated_lookups_warn_once_of_a_log_without_timestamps() {
    for (version, expected) in [(BrokerVersion::V0_8_2, 1), (BrokerVersion::V4_4, 0)] {
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            let connector = connect(config(&cluster));
            let time = OffsetTime::Timestamp(unix_millis());
            let lines = warnings_with("a whole segment too early", || {
                for _ in 0..2 {
                    connector.offsets_for_times([(orders(0), time)]).unwrap();
                }
            });
            assert_eq!(lines.len(), expected, "{version}: {lines:?}");
        });
    }
}

#[test]
fn the_end_of_a_log_without_timestamps_is_not_too_early() {
    // Partition 0 has two messages, and partition 1 is empty. The last lookup is the only one that precedes a message.
    simulate(|| {
        let cluster = start(modern().version(BrokerVersion::V0_8_2), 1);
        cluster.add_partitions(TOPIC, 2).unwrap();
        let connector = connect(config(&cluster));
        sleep(seconds(10));
        let past = OffsetTime::Timestamp(1);
        let future = OffsetTime::Timestamp(i64::from(u32::MAX) * 1000);
        for (partition, time, offset, warnings) in [
            (1, past, 0, 0),
            (1, future, 0, 0),
            (0, future, 2, 0),
            (0, past, 0, 1),
        ] {
            println!("partition {partition:?}, time {time:?}, offset {offset:?}");
            let lines = warnings_with("a whole segment too early", || {
                let found = connector.offsets_for_times([(orders(partition), time)]);
                assert_eq!(found.unwrap(), [(orders(partition), offset)]);
            });
            assert_eq!(lines.len(), warnings, "{partition} at {time:?}: {lines:?}");
        }
    });
}

#[test]
fn a_reset_by_duration_warns_of_a_log_without_timestamps() {
    for (version, expected) in [(BrokerVersion::V0_8_2, 1), (BrokerVersion::V4_4, 0)] {
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            let lines = warnings_with("a whole segment too early", || {
                let config = config(&cluster).set("auto.offset.reset", "by_duration:PT1H");
                let (_connector, mut stream) = join(config);
                assert_eq!(take(&mut stream, 2), ["0", "1"]);
            });
            assert_eq!(lines.len(), expected, "{version}: {lines:?}");
        });
    }
}

#[test]
fn a_failed_check_names_each_unchecked_partition() {
    // The broker returns no messages, so the check fails at the first partition. The last one is empty, and needs none.
    simulate(|| {
        let cluster = SimulatedCluster::start(modern().topic(TOPIC, 8, 1));
        // The time of the lookup must be in the past, or there is no check. It must also follow all messages, or the
        // lookup fetches one of them before the check, and fails there.
        for partition in 0..7 {
            let messages = RECENT.map(|time| timed_message("old", time));
            cluster
                .produce_messages(TOPIC, partition, messages)
                .unwrap();
        }
        let connector = connect(config(&cluster));
        sleep(seconds(10));
        cluster.set_emptied_fetches(0, &[Some(seconds(1))]);
        let time = OffsetTime::Timestamp(PRESENT);
        let lines = warnings_with("cannot check for messages without timestamps", || {
            connector
                .offsets_for_times((0..8).map(|it| (orders(it), time)))
                .unwrap();
        });
        assert_eq!(lines.len(), 1, "{lines:?}");
        let named = (0..8).filter(|it| lines[0].contains(&orders(*it).to_string()));
        assert_eq!(Vec::from_iter(named), Vec::from_iter(0..7), "{lines:?}");
    });
}

/// Returns the warnings that contain `part`, and are logged during `run`.
fn warnings_with(part: &str, run: impl FnOnce()) -> Vec<String> {
    let (sender, lines) = crossbeam_channel::unbounded();
    let record_warning = move |record: &log::Record<'_>| {
        if record.level() == log::Level::Warn {
            sender.send(record.args().to_string()).unwrap();
        }
    };
    observe_log(record_warning, run);
    lines.try_iter().filter(|it| it.contains(part)).collect()
}
