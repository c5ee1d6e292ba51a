//! Damaged log files and oversized messages of real brokers.

use std::collections::HashSet;
use std::fs;
use std::path::Path;

use kafka_zk_consumer::StreamError;
use kafka_zk_consumer::configuration::OnBadMessage;

use crate::kit::*;
use crate::support::*;

/// Messages per request. From 0.11 on, each request is one batch.
const BATCH: i64 = 100;
const BATCHES: i64 = 30;

/// First offset of the damaged batch.
const DAMAGED: i64 = 500;

/// Damages one entry.
type Damage = fn(&mut [u8]);

/// An entry has its offset in bytes 0-7 and its size in 8-11. A batch has its last offset in 23-26.
const DAMAGES: [(&str, Damage); 7] = [
    ("larger-size", |entry| entry[10] ^= 16),
    ("size", |entry| entry[11] ^= 16),
    ("larger-last-offset", |entry| entry[25] ^= 16),
    ("smaller-last-offset", |entry| entry[26] ^= 64),
    ("zeroes", |entry| {
        let end = entry.len().min(61);
        entry[17..end].fill(0);
    }),
    ("larger-offset", |entry| entry[6] ^= 4),
    ("smaller-offset", |entry| entry[6] ^= 1),
];

pub(crate) fn damage_on_disk_loses_one_batch_and_is_reported(version: KafkaVersion) {
    // Older brokers store each message separately, and find no entry after a damaged size.
    let first = if version >= KafkaVersion::V0_11_0_3 {
        0
    } else {
        2
    };
    let damages = &DAMAGES[first..];
    let topics: Vec<&str> = damages.iter().map(|(name, _)| *name).collect();
    let mut cluster = RealCluster::start(version, 1);
    for topic in &topics {
        cluster.create_topic(topic, 1, 1);
        for batch in 0..BATCHES {
            produce_to(&cluster, topic, 0, batch * BATCH..(batch + 1) * BATCH);
        }
    }
    // After a clean stop a broker does not check its logs.
    cluster.broker(0).stop();
    for (topic, damage) in damages {
        let folder = cluster.broker(0).partition_folder(topic, 0);
        damage_log(&folder.join(format!("{:020}.log", 0)), *damage);
    }
    cluster.broker(0).restart();
    for topic in &topics {
        cluster.wait_for_leaders(topic);
    }

    let settings =
        zookeeper_config(&cluster.connect_string(), "g").on_bad_message(OnBadMessage::Skip);
    let (connector, reader) = join_reading(settings, &topics);
    for topic in &topics {
        wait_until(LIMIT, &format!("the end of {topic}"), || {
            reader.offsets(topic, 0).last() == Some(&(BATCH * BATCHES - 1))
        });
        let offsets = reader.offsets(topic, 0);
        assert!(offsets.is_sorted_by(|one, next| one < next), "{topic}");
        let received: HashSet<i64> = offsets.into_iter().collect();
        let mut lost = (0..BATCH * BATCHES).filter(|offset| !received.contains(offset));
        let stray = lost.find(|offset| !(DAMAGED..DAMAGED + BATCH).contains(offset));
        assert_eq!(stray, None, "{topic}: {:?}", reader.errors());
    }
    let errors = reader.errors();
    let reported: HashSet<&str> = errors.iter().filter_map(topic_of).collect();
    assert_eq!(reported, HashSet::from_iter(topics), "{errors:?}");
    shut_down(&connector);
    reader.finish();
}

fn topic_of(error: &StreamError) -> Option<&str> {
    match error {
        StreamError::Corrupt {
            topic_partition, ..
        }
        | StreamError::TooLarge {
            topic_partition, ..
        } => Some(topic_partition.topic()),
        _ => None,
    }
}

/// Damages the entry that begins at [`DAMAGED`].
fn damage_log(log: &Path, damage: Damage) {
    let mut bytes = fs::read(log).unwrap();
    let mut rest = bytes.as_mut_slice();
    loop {
        let size = u32::from_be_bytes(rest[8..12].try_into().unwrap());
        let (entry, after) = rest.split_at_mut(12 + usize::try_from(size).unwrap());
        if entry.starts_with(&DAMAGED.to_be_bytes()) {
            break damage(entry);
        }
        rest = after;
    }
    fs::write(log, bytes).unwrap();
}

/// Brokers that convert messages to another format may report any size.
pub(crate) fn oversized_message_is_reported_or_delivered(version: KafkaVersion) {
    let cluster = RealCluster::start(version, 1);
    cluster.create_topic("orders", 2, 1);
    produce_to(&cluster, "orders", 0, 0..5);
    cluster.produce("orders", 0, &[&format!("5 {}", "x".repeat(5000))]);
    produce_to(&cluster, "orders", 0, 6..10);
    produce_to(&cluster, "orders", 1, 0..100);

    let settings = zookeeper_config(&cluster.connect_string(), "g")
        .fetch_message_max_bytes(1000)
        .on_bad_message(OnBadMessage::Skip);
    let (connector, reader) = join_reading(settings, &["orders"]);
    reader.wait_for_numbers("orders", 1, 0..100);
    wait_until(LIMIT, "the last message", || {
        reader.offsets("orders", 0).last() == Some(&9)
    });
    let mut offsets = reader.offsets("orders", 0);
    let errors = reader.errors();
    println!("{version:?}: {errors:?}");
    match errors[..] {
        [] => {}
        [StreamError::TooLarge { offset: 5, .. }] => offsets.insert(5, 5),
        _ => panic!("{errors:?}"),
    }
    assert_eq!(offsets, (0..10).collect::<Vec<_>>());
    shut_down(&connector);
    reader.finish();
}
