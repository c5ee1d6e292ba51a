//! Decides whether a stored position fits its log, for checkpoints and for the archives of `kzc`.
//!
//! An offset means something only in the log from which it was read. In any other, a reader that continues at 10 skips
//! ten messages. So a reader stores evidence with its offset, and [`fit`] compares that with what the cluster shows.
#![allow(missing_docs, reason = "only `kzc` uses these items")]

use std::ops::Range;

use serde::{Deserialize, Serialize};

/// What distinguishes a topic from others of its name. Each part is `None` if unknown. This is stored data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct LogIdentity {
    pub(crate) cluster_id: Option<String>,
    /// In 32 hexadecimal digits.
    pub(crate) topic_id: Option<String>,
    /// When ZooKeeper created the topic, in milliseconds since 1970.
    pub(crate) created: Option<i64>,
}

/// Recognises the last message that a reader has delivered. This is stored data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct LastMessage {
    pub offset: i64,
    pub timestamp: Option<i64>,
    /// The CRC-32 of key and value, each after its length.
    pub(crate) checksum: u32,
}

/// Where a partition continues. Markers and aborted messages can lie between the `last` message and the `offset`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    pub offset: i64,
    /// The leader epoch of the message before the offset. Only a request to the leader can check it.
    pub leader_epoch: Option<i32>,
    pub last: Option<LastMessage>,
}

/// What one response shows of a log.
#[derive(Clone, Debug)]
pub enum Found<'a> {
    Identity(&'a LogIdentity),
    Offsets(Range<i64>),
    /// The message that the log has in the place of the last delivered one.
    Message(LastMessage),
}

/// Why a position does not fit a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Misfit {
    /// With the known and the found id.
    OtherCluster(String, String),
    OtherTopic,
    /// There are no ids to compare, and the topic has another creation time. A copy of ZooKeeper causes that, too.
    OtherCreation,
    /// With the end of the log.
    PastEnd(i64),
    /// With the start of the log.
    Expired(i64),
    /// With the offset of that message.
    OtherMessage(i64),
}

/// Fails if what was `found` shows another log than the `known` one, or a log without the `position`.
pub fn fit(known: &LogIdentity, position: Position, found: Found<'_>) -> Result<(), Misfit> {
    let is_last = |found| position.last.is_some_and(|it| it.matches(found));
    match found {
        Found::Identity(found) => known.compare(found).map(drop),
        Found::Offsets(log) if position.offset > log.end => Err(Misfit::PastEnd(log.end)),
        Found::Offsets(log) if position.offset < log.start => Err(Misfit::Expired(log.start)),
        Found::Message(found) if !is_last(found) => Err(Misfit::OtherMessage(found.offset)),
        Found::Offsets(_) | Found::Message(_) => Ok(()),
    }
}

impl LogIdentity {
    /// Keeps the parts of the `known` identity that the cluster does not show at present.
    pub fn or(self, known: &Self) -> Self {
        Self {
            cluster_id: self.cluster_id.or_else(|| known.cluster_id.clone()),
            topic_id: self.topic_id.or_else(|| known.topic_id.clone()),
            created: self.created.or(known.created),
        }
    }

    /// Fails for another topic. Returns whether the `found` one is known to be the same.
    ///
    /// A part that only one side has proves nothing, as after a change from ZooKeeper to `bootstrap.servers`.
    pub(crate) fn compare(&self, found: &Self) -> Result<bool, Misfit> {
        if let (Some(known), Some(found)) = (&self.cluster_id, &found.cluster_id)
            && known != found
        {
            return Err(Misfit::OtherCluster(known.clone(), found.clone()));
        }
        let has_same_time = is_same(&self.created, &found.created);
        match (is_same(&self.topic_id, &found.topic_id), has_same_time) {
            (Some(false), _) => Err(Misfit::OtherTopic),
            (None, Some(false)) => Err(Misfit::OtherCreation),
            (ids, times) => Ok(ids.or(times).is_some()),
        }
    }
}

impl Position {
    pub(crate) fn at(offset: i64) -> Self {
        Self {
            offset,
            ..Self::default()
        }
    }
}

impl LastMessage {
    pub fn new(offset: i64, timestamp: Option<i64>, key_and_value: [Option<&[u8]>; 2]) -> Self {
        let mut checksum = crc32fast::Hasher::new();
        for part in key_and_value {
            let length = part.and_then(|it| i32::try_from(it.len()).ok());
            checksum.update(&length.unwrap_or(-1).to_be_bytes());
            checksum.update(part.unwrap_or_default());
        }
        Self {
            offset,
            timestamp,
            checksum: checksum.finalize(),
        }
    }

    /// Old request versions and message formats have no timestamps, so a missing one matches any.
    fn matches(self, other: Self) -> bool {
        (self.offset, self.checksum) == (other.offset, other.checksum)
            && is_same(&self.timestamp, &other.timestamp) != Some(false)
    }
}

/// Returns `None` unless both are known.
fn is_same<T: PartialEq>(one: &Option<T>, other: &Option<T>) -> Option<bool> {
    Some(one.as_ref()? == other.as_ref()?)
}

#[cfg(test)]
mod tests {
    use super::Misfit::*;
    use super::*;

    type Parts = (Option<&'static str>, Option<&'static str>, Option<i64>);

    fn identity((cluster, id, created): Parts) -> LogIdentity {
        LogIdentity {
            cluster_id: cluster.map(String::from),
            topic_id: id.map(String::from),
            created,
        }
    }

    fn message(offset: i64, timestamp: Option<i64>, value: &str) -> LastMessage {
        LastMessage::new(offset, timestamp, [None, Some(value.as_bytes())])
    }

    #[test]
    fn only_a_part_that_both_identities_have_can_differ() {
        let (a, b, five, six) = (Some("a"), Some("b"), Some(5), Some(6));
        let other_cluster = Err(OtherCluster(String::from("a"), String::from("b")));
        #[rustfmt::skip]
        let rows = [
            ("left ZooKeeper", (a, None, five), (a, None, None), Ok((a, None, five))),
            ("upgraded", (None, None, five), (a, a, five), Ok((a, a, five))),
            ("copied nodes", (a, a, five), (a, a, six), Ok((a, a, six))),
            ("another id", (a, a, five), (a, b, five), Err(OtherTopic)),
            ("a later time", (None, a, five), (None, None, six), Err(OtherCreation)),
            ("an earlier time", (None, None, six), (None, None, five), Err(OtherCreation)),
            ("another cluster", (a, a, None), (b, b, None), other_cluster),
        ];
        for (label, known, found, expected) in rows {
            let [known, found] = [known, found].map(identity);
            let result = fit(&known, Position::default(), Found::Identity(&found));
            let next = result.map(|()| found.or(&known));
            assert_eq!(next, expected.map(identity), "{label}");
        }
    }

    #[test]
    fn a_position_needs_its_offset_and_no_other_message() {
        let position = Position {
            offset: 10,
            leader_epoch: None,
            last: Some(message(8, Some(5), "a")),
        };
        #[rustfmt::skip]
        let rows = [
            ("within", Found::Offsets(0..20), Ok(())),
            ("emptied", Found::Offsets(10..10), Ok(())),
            ("expired", Found::Offsets(11..20), Err(Expired(11))),
            ("shorter", Found::Offsets(0..9), Err(PastEnd(9))),
            ("the same", Found::Message(message(8, Some(5), "a")), Ok(())),
            ("an old format", Found::Message(message(8, None, "a")), Ok(())),
            ("another value", Found::Message(message(8, Some(5), "b")), Err(OtherMessage(8))),
            ("another time", Found::Message(message(8, Some(6), "a")), Err(OtherMessage(8))),
            ("another offset", Found::Message(message(9, Some(5), "a")), Err(OtherMessage(9))),
        ];
        for (label, found, expected) in rows {
            assert_eq!(
                fit(&LogIdentity::default(), position, found),
                expected,
                "{label}"
            );
        }
    }
}
