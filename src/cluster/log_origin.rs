//! Identifies the log to which an offset belongs.

use std::collections::BTreeMap;
use std::fmt;

use crate::cluster::topic_partition::TopicPartition;

/// The id that a cluster gives each new topic, from Kafka 2.8 on (KIP-516). Never zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct TopicId([u8; 16]);

impl TopicId {
    /// Returns `None` for zero, which means unknown.
    pub(crate) fn new(number: u128) -> Option<Self> {
        (number != 0).then_some(Self(number.to_be_bytes()))
    }

    /// Reads the 32 hexadecimal digits that `Display` writes.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        Self::new(u128::from_str_radix(text, 16).ok()?).filter(|_| text.len() == 32)
    }

    /// Reads the 22 digits of URL-safe Base64 that Kafka writes.
    pub(crate) fn parse_base64(text: &str) -> Option<Self> {
        const DIGITS: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
        let digits = text.chars().map(|it| Some(DIGITS.find(it)? as u128));
        let [first @ .., last] =
            <[u128; 22]>::try_from(digits.collect::<Option<Vec<_>>>()?).ok()?;
        let number = first.iter().fold(0, |number, digit| number << 6 | digit);
        Self::new(number << 2 | last >> 4)
    }

    pub(crate) fn number(self) -> u128 {
        u128::from_be_bytes(self.0)
    }
}

impl fmt::Display for TopicId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.number())
    }
}

/// The data that a commit to Kafka stores with an offset. Each part is `None` if it is unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogOrigin {
    /// The leader epoch of the message before the offset.
    pub(crate) leader_epoch: Option<i32>,
    pub(crate) topic_id: Option<TopicId>,
    /// The number of partitions for which the group has chosen a start. Later ones were added.
    pub(crate) partitions: Option<i32>,
    /// Whether a mirror has translated the offset for this cluster. Never stored.
    pub(crate) is_mirrored: bool,
}

/// The beginning of the metadata of a commit. It is stored data, so another layout needs another version.
const PREFIX: &str = "kzc1 ";

impl LogOrigin {
    /// Reads what a commit has stored in `cluster`. Ignores the metadata of other clients.
    ///
    /// A mirror copies the metadata with the translated offset, but topic ids and epochs hold only in their cluster.
    pub(crate) fn of_commit(
        leader_epoch: Option<i32>,
        metadata: &str,
        cluster: Option<&str>,
    ) -> Self {
        let words = || metadata.strip_prefix(PREFIX).unwrap_or_default().split(' ');
        let value = |name| words().find_map(|word| word.strip_prefix(name));
        let ids = value("cluster=").zip(cluster);
        let is_local = ids.is_none_or(|(stored, ours)| stored == as_word(ours));
        let topic_id = value("topic=").filter(|_| is_local);
        Self {
            leader_epoch: leader_epoch.filter(|_| is_local),
            topic_id: topic_id.and_then(TopicId::parse),
            partitions: value("partitions=")
                .and_then(|it| it.parse().ok())
                .filter(|it| *it > 0),
            is_mirrored: !is_local,
        }
    }

    /// Returns the metadata for a commit to `cluster`. Empty if there is nothing to store.
    pub(crate) fn metadata(&self, cluster: Option<&str>) -> String {
        let text = match (self.partitions, self.topic_id) {
            (Some(count), Some(id)) => format!("{PREFIX}partitions={count} topic={id}"),
            (Some(count), None) => format!("{PREFIX}partitions={count}"),
            (None, Some(id)) => format!("{PREFIX}topic={id}"),
            (None, None) => return String::new(),
        };
        match cluster {
            Some(id) => format!("{text} cluster={}", as_word(id)),
            None => text,
        }
    }
}

/// Converts a cluster id to a short word. Kafka generates 22 characters, but accepts any text.
fn as_word(id: &str) -> String {
    let kept = |it: char| if it.is_ascii_graphic() { it } else { '_' };
    id.chars().take(64).map(kept).collect()
}

/// Returns the number of partitions of each topic, given all its partitions in order.
pub(crate) fn partition_counts<'a>(
    partitions: impl Iterator<Item = &'a TopicPartition>,
) -> BTreeMap<String, i32> {
    let counts: BTreeMap<_, _> = partitions
        .map(|it| (it.topic(), it.partition().saturating_add(1)))
        .collect();
    counts
        .into_iter()
        .map(|(topic, count)| (topic.to_owned(), count))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_text_stays_readable() {
        let text = "kzc1 partitions=12 topic=000000000000000100000000000000ff";
        let origin = LogOrigin {
            leader_epoch: Some(3),
            topic_id: TopicId::new(1 << 64 | 0xff),
            partitions: Some(12),
            is_mirrored: false,
        };
        assert_eq!(origin.metadata(None), text);
        assert_eq!(LogOrigin::of_commit(Some(3), text, Some("a")), origin);
        assert_eq!(
            LogOrigin::of_commit(Some(3), &format!("{text} more=1"), None),
            origin
        );
    }

    #[test]
    fn ids_and_epochs_hold_only_in_their_cluster() {
        let origin = LogOrigin {
            leader_epoch: Some(3),
            topic_id: TopicId::new(1),
            partitions: Some(2),
            is_mirrored: false,
        };
        let text = origin.metadata(Some("eu west"));
        let id = format!("{:032}", 1);
        assert_eq!(
            text,
            format!("kzc1 partitions=2 topic={id} cluster=eu_west")
        );
        assert_eq!(
            LogOrigin::of_commit(Some(3), &text, Some("eu west")),
            origin
        );
        let copied = LogOrigin::of_commit(Some(3), &text, Some("eu"));
        let expected = LogOrigin {
            partitions: Some(2),
            is_mirrored: true,
            ..LogOrigin::default()
        };
        assert_eq!(copied, expected);
        assert_eq!(LogOrigin::default().metadata(Some("eu")), "");
    }

    #[test]
    fn other_metadata_has_no_meaning() {
        for text in [
            "",
            "partitions=2",
            "kzc2 partitions=2",
            "kzc1 partitions=-1 topic=ff",
            "kzc1 ",
            "\u{e9}",
        ] {
            assert_eq!(
                LogOrigin::of_commit(None, text, None),
                LogOrigin::default(),
                "{text}"
            );
        }
    }
}
