//! Writes the numbers of partitions as ranges, such as `0-2 5`.

use std::collections::BTreeSet;

use kafka_zk_consumer::TopicPartition;

/// Maximum number of ranges in a list. A count replaces longer lists.
const MAX_RANGES: usize = 6;

/// Lists the numbers of partitions, such as `0-2 5`.
pub(super) fn numbers<'a>(partitions: impl IntoIterator<Item = &'a TopicPartition>) -> String {
    ranges(
        partitions
            .into_iter()
            .map(TopicPartition::partition)
            .collect(),
    )
}

pub(super) fn ranges(numbers: BTreeSet<i32>) -> String {
    let mut ranges: Vec<(i32, i32)> = Vec::new();
    for &number in &numbers {
        match ranges.last_mut() {
            Some((_, last)) if *last == number.saturating_sub(1) => *last = number,
            _ => ranges.push((number, number)),
        }
    }
    if ranges.len() > MAX_RANGES {
        return format!("{} partitions", numbers.len());
    }
    let texts = ranges.iter().map(|range| match range {
        (first, last) if first == last => first.to_string(),
        (first, last) => format!("{first}-{last}"),
    });
    match texts.collect::<Vec<_>>().join(" ") {
        text if text.is_empty() => String::from("none"),
        text => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_are_listed_as_ranges() {
        let listed = |partitions: &[i32]| {
            let partitions = partitions.iter().map(|it| TopicPartition::new("t", *it));
            numbers(&partitions.collect::<Vec<_>>())
        };
        assert_eq!(listed(&[5, 0, 1, 2]), "0-2 5");
        assert_eq!(listed(&[]), "none");
        let even: Vec<i32> = (0..20).map(|number| number * 2).collect();
        assert_eq!(listed(&even), "20 partitions");
    }
}
