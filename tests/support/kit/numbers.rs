//! Messages with the value `<partition>/<number>`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::ops::Range;

use kafka_zk_consumer::Message;
use kafka_zk_consumer::embedded::EmbeddedCluster;

use crate::support::{Cluster, LIMIT, wait_until};

/// Message numbers by partition, in the order of delivery.
pub(crate) type Numbers = BTreeMap<i32, Vec<i64>>;

pub(crate) fn numbered(partition: i32, number: impl Display) -> String {
    format!("{partition}/{number}")
}

/// Parses one [`numbered`] value into partition and number.
pub(crate) fn parse_numbered(value: &str) -> (i32, i64) {
    let (partition, number) = value.split_once('/').expect("a numbered message");
    (
        partition.parse().expect("number of a partition"),
        number.parse().expect("number of a message"),
    )
}

/// Parses [`numbered`] values.
pub(crate) fn numbers<S: AsRef<str>>(values: impl IntoIterator<Item = S>) -> Numbers {
    let mut numbers = Numbers::new();
    for value in values {
        let (partition, number) = parse_numbered(value.as_ref());
        numbers.entry(partition).or_default().push(number);
    }
    numbers
}

/// The numbers `from..to` for each partition.
pub(crate) fn each(partitions: i32, from: i64, to: i64) -> Numbers {
    let all = |partition| (partition, (from..to).collect());
    (0..partitions).map(all).collect()
}

/// Values of a partition.
pub(crate) fn values(partition: i32, numbers: Range<i32>) -> Vec<String> {
    numbers.map(|number| numbered(partition, number)).collect()
}

pub(crate) fn value(message: &Message) -> String {
    String::from_utf8(message.value().unwrap().to_vec()).unwrap()
}

/// Appends the numbers `from..to` to each partition, in one request for each.
pub(crate) fn produce(cluster: &impl Cluster, topic: &str, partitions: i32, from: i64, to: i64) {
    for partition in 0..partitions {
        let values: Vec<String> = (from..to).map(|n| numbered(partition, n)).collect();
        let values: Vec<&str> = values.iter().map(String::as_str).collect();
        cluster.produce(topic, partition, &values);
    }
}

/// Appends one number at a time to each partition, and retries without a leader.
pub(crate) fn produce_numbers(
    cluster: &EmbeddedCluster,
    topic: &str,
    partitions: i32,
    numbers: Range<i32>,
) {
    for number in numbers {
        for partition in 0..partitions {
            let value = numbered(partition, number);
            wait_until(LIMIT, "a leader that accepts the message", || {
                cluster.produce(topic, partition, [&value]).is_ok()
            });
        }
    }
}

/// Appends plain numbers to one partition, in one request.
pub(crate) fn produce_to(cluster: &impl Cluster, topic: &str, partition: i32, numbers: Range<i64>) {
    let texts: Vec<String> = numbers.map(|number| number.to_string()).collect();
    let values: Vec<&str> = texts.iter().map(String::as_str).collect();
    cluster.produce(topic, partition, &values);
}

/// Numbers below `written` that no member received, by partition.
pub(crate) fn missing(seen: &[&Numbers], written: &[i64]) -> Numbers {
    let mut missing = Numbers::new();
    for (partition, count) in (0..).zip(written) {
        let present = seen.iter().filter_map(|numbers| numbers.get(&partition));
        let present: BTreeSet<i64> = present.flatten().copied().collect();
        let gaps: Vec<i64> = (0..*count).filter(|n| !present.contains(n)).collect();
        if !gaps.is_empty() {
            missing.insert(partition, gaps);
        }
    }
    missing
}
