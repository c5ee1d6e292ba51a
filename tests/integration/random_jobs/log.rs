//! The history of a partition, from the creation of its topic to the deletion or a truncation.

use std::fmt;
use std::ops::Range;

use crate::random_jobs::Tick;
use crate::random_jobs::plan::Place;

/// The timestamp of a message whose producer has a wrong clock, in 2100.
pub(super) const FUTURE: i64 = 4_102_444_800_000;

/// The time of a message without a timestamp. Its producer has written it before all windows.
pub(super) const NO_TIME: i64 = -1;

pub(super) struct Log {
    /// Its index among the logs of the round. Each message that is written to it contains it.
    pub(super) id: usize,
    pub(super) place: Place,
    pub(super) created: Tick,
    pub(super) deleted: Option<Tick>,
    /// Without transaction markers.
    pub(super) messages: Vec<Message>,
    pub(super) end: i64,
    /// Whether a file without timestamps hides the later messages from the search of the broker.
    pub(super) has_blind_file: bool,
    /// Each move of the first offset.
    pub(super) starts: Vec<(Tick, i64)>,
    /// Each change of the group's offset. The first ones can belong to an earlier topic of the same name.
    pub(super) commits: Vec<(Tick, Option<i64>)>,
}

#[derive(Clone)]
pub(super) struct Message {
    pub(super) offset: i64,
    pub(super) value: String,
    pub(super) time: i64,
    pub(super) written: Tick,
    /// The end of its transaction, or `written` without one. `None` while the transaction is open.
    pub(super) decided: Option<Tick>,
    pub(super) is_aborted: bool,
    pub(super) is_compacted: bool,
}

impl Log {
    pub(super) fn new(id: usize, place: Place, created: Tick) -> Self {
        Self {
            id,
            place,
            created,
            deleted: None,
            messages: Vec::new(),
            end: 0,
            has_blind_file: false,
            starts: Vec::new(),
            commits: Vec::new(),
        }
    }

    /// Returns the value of a message. About 40 of them fill a page of a pipe.
    pub(super) fn value(&self, offset: i64) -> String {
        format!("{}:{offset:.<90}", self.id)
    }

    pub(super) fn exists_at(&self, tick: Tick) -> bool {
        self.created <= tick && self.deleted.is_none_or(|it| tick < it)
    }

    pub(super) fn start_at(&self, tick: Tick) -> i64 {
        last_until(&self.starts, tick).unwrap_or(0)
    }

    /// Returns the messages that the log has at a time.
    pub(super) fn kept_at(&self, tick: Tick) -> impl Iterator<Item = &Message> {
        let (start, all) = (self.start_at(tick), self.messages.iter());
        all.filter(move |it| it.written <= tick && it.offset >= start)
    }

    pub(super) fn commit_at(&self, tick: Tick) -> Option<i64> {
        last_until(&self.commits, tick).flatten()
    }

    /// Returns the first message of an open transaction.
    pub(super) fn first_open_at(&self, tick: Tick) -> Option<&Message> {
        let mut messages = self.messages.iter();
        messages.find(|it| it.written <= tick && !it.is_decided_at(tick))
    }

    pub(super) fn message(&self, offset: i64) -> Option<&Message> {
        let index = self.messages.binary_search_by_key(&offset, |it| it.offset);
        index.ok().map(|it| &self.messages[it])
    }

    /// Returns the offsets of one of the writes that are still whole, and that no transaction overlaps.
    pub(super) fn plain_write(&self, choice: usize, now: Tick) -> Option<Range<i64>> {
        let writes = self.messages.chunk_by(|a, b| a.written == b.written);
        let writes = Vec::from_iter(writes.filter(|it| {
            it[0].offset >= self.start_at(now) && self.first_open_at(it[0].written).is_none()
        }));
        let write = writes.get(choice.checked_rem(writes.len())?)?;
        Some(write[0].offset..write.last()?.offset + 1)
    }

    /// Ends this history, and returns a new log that continues at `offset`.
    pub(super) fn truncate(&mut self, offset: i64, id: usize, now: Tick) -> Self {
        self.deleted = Some(now);
        let kept = self.messages.iter().filter(|it| it.offset < offset);
        Self {
            messages: kept.cloned().collect(),
            end: offset,
            starts: self.starts.clone(),
            ..Self::new(id, self.place, now)
        }
    }

    /// Returns the partition as `kzc` names it.
    pub(super) fn name(&self) -> String {
        format!("{}/{}", self.place.0, self.place.1)
    }
}

impl fmt::Display for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (log {})", self.name(), self.id)
    }
}

impl Message {
    pub(super) fn is_decided_at(&self, tick: Tick) -> bool {
        self.decided.is_some_and(|it| it <= tick)
    }
}

pub(super) fn covers(ranges: &[Range<i64>], message: &Message) -> bool {
    ranges.iter().any(|it| it.contains(&message.offset))
}

fn last_until<T: Copy>(changes: &[(Tick, T)], tick: Tick) -> Option<T> {
    changes.iter().rfind(|it| it.0 <= tick).map(|it| it.1)
}
