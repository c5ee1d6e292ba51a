//! Collects messages for all partitions, and encodes them.

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::ops::Range;

use crate::error::Error;
use crate::producer::input_message::{InputMessage, InputTimestamp, ParsedMessage};
use crate::producer::partitioner::Partitioner;
use crate::protocol::{Codec, MessageFormat, MessageSet, MessageSetBuilder, NewMessage};
use crate::sync;

/// Maximum number of messages without a key that rotate one by one. Consecutive ones compress better.
const MAX_ROTATED: usize = 1_000;

/// Usual bytes of a record in addition to its data.
const RECORD_OVERHEAD: usize = 12;

/// The settings that turn messages into message sets.
#[derive(Clone, Copy, Debug)]
pub struct BatchFormat<'a> {
    /// `None` for no compression.
    pub codec: Option<Codec>,
    /// Maps a key to a partition.
    pub partitioner: Partitioner,
    /// The caller has chosen the partitions, so the messages must not follow a change of the topic.
    pub has_fixed_partitions: bool,
    /// The headers of every message.
    pub headers: &'a [(String, String)],
}

impl BatchFormat<'_> {
    /// Returns a format without compression and headers.
    pub fn new(partitioner: Partitioner) -> Self {
        Self {
            codec: None,
            partitioner,
            has_fixed_partitions: false,
            headers: &[],
        }
    }
}

/// Limits in bytes before compression. A single message can exceed them.
#[derive(Clone, Copy, Debug)]
pub struct SizeLimits {
    /// For one partition.
    pub set: usize,
    /// For all partitions together.
    pub total: usize,
}

/// Consecutive messages. All are acknowledged before the next batch is sent.
#[derive(Debug)]
pub struct MessageBatch<'a> {
    store: MessageStore<'a>,
    /// The partitions to select from, in order.
    partitions: Vec<i32>,
    /// Those of `partitions` over which messages without a key rotate.
    keyless_partitions: Vec<i32>,
    /// The unacknowledged messages of each partition.
    queues: BTreeMap<i32, PartitionQueue>,
    /// The messages that have no key and no partition yet.
    keyless: PartitionQueue,
    /// Number of messages without a key in earlier batches. It selects the partition of the next one.
    keyless_before: usize,
    /// Bytes in the largest queue.
    largest: usize,
    bytes: usize,
    has_keys: bool,
    pub(super) has_timestamps: bool,
}

/// The next messages of a partition, encoded.
#[derive(Clone, Debug)]
pub struct EncodedSet {
    pub set: MessageSet,
    pub messages: usize,
    /// The size before compression.
    pub bytes: usize,
    pub first_number: u64,
}

#[derive(Debug, Default)]
struct PartitionQueue {
    /// Positions in the [`MessageStore`], in order.
    messages: VecDeque<usize>,
    /// Bytes that were added.
    bytes: usize,
    next: Option<EncodedSet>,
    /// Maximum number of messages in a set, during the search for an invalid one.
    most_messages: Option<usize>,
}

/// Keeps all keys and values in one buffer, which avoids allocations for each message.
#[derive(Debug)]
struct MessageStore<'a> {
    format: BatchFormat<'a>,
    data: Vec<u8>,
    messages: Vec<InputMessage<Range<usize>>>,
}

impl<'a> MessageBatch<'a> {
    /// Starts an empty batch. `keyless_before` is the [`keyless_total`](Self::keyless_total) of the previous one.
    pub fn new(format: BatchFormat<'a>, partitions: Vec<i32>, keyless_before: usize) -> Self {
        debug_assert!(!partitions.is_empty());
        let (data, messages) = (Vec::new(), Vec::new());
        Self {
            store: MessageStore {
                format,
                data,
                messages,
            },
            keyless_partitions: partitions.clone(),
            partitions,
            queues: BTreeMap::new(),
            keyless: PartitionQueue::default(),
            keyless_before,
            largest: 0,
            bytes: 0,
            has_keys: false,
            has_timestamps: false,
        }
    }

    /// Returns the number of unacknowledged messages.
    pub fn len(&self) -> usize {
        let queues = self.queues.values().chain([&self.keyless]);
        queues.map(|queue| queue.messages.len()).sum()
    }

    /// Returns whether no message is left to send.
    pub fn is_empty(&self) -> bool {
        self.queues.is_empty() && self.keyless.messages.is_empty()
    }

    /// Returns whether keys select partitions.
    pub(super) fn hashes_keys(&self) -> bool {
        self.has_keys && !self.store.format.has_fixed_partitions
    }

    pub(super) fn keyless_partitions(&self) -> &[i32] {
        &self.keyless_partitions
    }

    /// Returns the partitions to which messages can go.
    pub fn partitions(&self) -> &[i32] {
        &self.partitions
    }

    /// Returns the size of all messages before compression.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the number of messages without a key, including those of earlier batches.
    pub fn keyless_total(&self) -> usize {
        self.keyless_before
            .wrapping_add(self.keyless.messages.len())
    }

    /// Returns whether one request for each leader is likely to suffice with another `bytes`.
    #[inline]
    pub fn has_room(&self, bytes: usize, limits: SizeLimits) -> bool {
        // The margin saves an extra request when the sizes of messages vary.
        let target = |limit: usize| limit - limit / 32;
        let room = target(limits.set).checked_sub(self.largest);
        let room = room.map(|room| room.saturating_mul(self.keyless_partitions.len()));
        room.is_some_and(|room| self.keyless.bytes + bytes <= room)
            && self.bytes + bytes <= target(limits.total)
    }

    /// Adds a message, and returns its size.
    pub fn push(&mut self, message: ParsedMessage<'_>) -> usize {
        let partition = message
            .partition
            .or_else(|| self.partition_of(message.key.as_deref()));
        self.has_keys |= message.key.is_some();
        self.has_timestamps |= matches!(message.timestamp, InputTimestamp::Millis(_));
        let (position, bytes) = self.store.push(message);
        self.bytes += bytes;
        let queue = self.queue_mut(partition);
        queue.messages.push_back(position);
        queue.bytes += bytes;
        let queued = queue.bytes;
        if partition.is_some() {
            self.largest = self.largest.max(queued);
        }
        bytes
    }

    /// Selects the partitions of the unacknowledged messages again, if those of the topic have changed.
    pub fn set_partitions(&mut self, partitions: Vec<i32>, keyless_partitions: Vec<i32>) {
        debug_assert!(!keyless_partitions.is_empty());
        let is_same =
            self.partitions == partitions && self.keyless_partitions == keyless_partitions;
        if self.store.format.has_fixed_partitions || is_same {
            return;
        }
        self.partitions = partitions;
        self.keyless_partitions = keyless_partitions;
        let queues = mem::take(&mut self.queues).into_values();
        let queues = queues.chain([mem::take(&mut self.keyless)]);
        let mut positions = Vec::from_iter(queues.flat_map(|queue| queue.messages));
        positions.sort_unstable();
        for position in positions {
            let partition = self.partition_of(self.store.key(position));
            self.queue_mut(partition).messages.push_back(position);
        }
    }

    /// Limits the number of messages in the further sets of a partition.
    pub(super) fn limit_sets(&mut self, partition: i32, messages: usize) {
        if let Some(queue) = self.queues.get_mut(&partition) {
            queue.most_messages = Some(messages);
            queue.next = None;
        }
    }

    /// Returns the number of the first unacknowledged message of a partition that has its own headers.
    pub(super) fn first_with_headers(&self, partition: i32) -> Option<u64> {
        let positions = self.queues.get(&partition)?.messages.iter();
        let mut messages = positions.filter_map(|it| self.store.messages.get(*it));
        Some(messages.find(|it| !it.headers.is_empty())?.number)
    }

    /// Encodes the next messages of as many partitions as `limits` allow, and keeps the sets for further calls.
    pub fn next_sets(&mut self, limits: SizeLimits) -> Result<BTreeMap<i32, EncodedSet>, Error> {
        self.assign_keyless();
        let most = limits.set.min(limits.total);
        let (mut sets, mut total) = (BTreeMap::new(), 0);
        for (partition, queue) in &mut self.queues {
            let next = match queue.next.take() {
                Some(next) if next.bytes <= most || next.messages == 1 => next,
                _ => self.store.encode(queue, most)?,
            };
            let next = queue.next.insert(next);
            total += next.bytes;
            if total > limits.total && !sets.is_empty() {
                break;
            }
            sets.insert(*partition, next.clone());
        }
        Ok(sets)
    }

    /// Removes the messages that [`next_sets`](Self::next_sets) has returned for a partition.
    pub(super) fn acknowledge(&mut self, partition: i32) {
        if let Some(queue) = self.queues.get_mut(&partition)
            && let Some(sent) = queue.next.take()
        {
            queue.messages.drain(..sent.messages);
            if queue.messages.is_empty() {
                self.queues.remove(&partition);
            }
        }
    }

    fn partition_of(&self, key: Option<&[u8]>) -> Option<i32> {
        self.store.format.partitioner.select(key?, &self.partitions)
    }

    fn queue_mut(&mut self, partition: Option<i32>) -> &mut PartitionQueue {
        match partition {
            Some(partition) => self.queues.entry(partition).or_default(),
            None => &mut self.keyless,
        }
    }

    /// Gives each partition its portion of a rotation. In a large batch, that portion is a run of consecutive messages.
    fn assign_keyless(&mut self) {
        let count = self.keyless.messages.len();
        let width = self.keyless_partitions.len().max(1);
        let (first, mut start) = (self.keyless_before % width, 0);
        let rotation = self.keyless_partitions.iter().cycle().skip(first);
        for (index, partition) in rotation.take(width.min(count)).enumerate() {
            let (all, portion) = (&self.keyless.messages, (count - index).div_ceil(width));
            let queue = &mut self.queues.entry(*partition).or_default().messages;
            if count <= MAX_ROTATED {
                queue.extend(all.range(index..).step_by(width));
            } else {
                queue.extend(all.range(start..start + portion));
            }
            start += portion;
            if queue.len() > portion {
                queue.make_contiguous().sort();
            }
        }
        self.keyless_before = self.keyless_total();
        self.keyless = PartitionQueue::default();
    }
}

impl MessageStore<'_> {
    /// Returns the position and the size of the message.
    fn push(&mut self, message: ParsedMessage<'_>) -> (usize, usize) {
        let mut store = |bytes: Cow<'_, [u8]>| {
            let start = self.data.len();
            self.data.extend_from_slice(&bytes);
            start..self.data.len()
        };
        let message = InputMessage {
            key: message.key.map(&mut store),
            value: message.value.map(&mut store),
            headers: message.headers,
            timestamp: message.timestamp,
            partition: message.partition,
            number: message.number,
        };
        let bytes = self.size_of(&message);
        self.messages.push(message);
        (self.messages.len() - 1, bytes)
    }

    fn key(&self, position: usize) -> Option<&[u8]> {
        self.data.get(self.messages.get(position)?.key.clone()?)
    }

    /// Estimates the size of a record.
    fn size_of(&self, message: &InputMessage<Range<usize>>) -> usize {
        let length = |field: &Option<Range<usize>>| field.as_ref().map_or(0, Range::len);
        let own = message.headers.iter();
        let own = own.map(|(name, value)| name.len() + value.as_ref().map_or(0, Vec::len));
        let common = self.format.headers.iter();
        let common = common.map(|(name, value)| name.len() + value.len());
        let headers: usize = own.chain(common).map(|bytes| bytes + 3).sum();
        let timestamp = match message.timestamp {
            InputTimestamp::Now => 0,
            _ => 5,
        };
        RECORD_OVERHEAD + length(&message.key) + length(&message.value) + headers + timestamp
    }

    /// Encodes up to `most` bytes in the latest format, which the producer converts for older brokers.
    fn encode(&self, queue: &PartitionQueue, most: usize) -> Result<EncodedSet, Error> {
        let builder = self.format.codec.map(MessageSetBuilder::compressed);
        let mut builder = builder.unwrap_or_default().in_format(MessageFormat::V2);
        let now = sync::unix_millis();
        let field = |range: &Option<Range<usize>>| self.data.get(range.clone()?);
        let positions = queue
            .messages
            .iter()
            .take(queue.most_messages.unwrap_or(usize::MAX));
        let queued = positions.filter_map(|it| self.messages.get(*it));
        let first_number = queued.clone().next().map_or(0, |first| first.number);
        let (mut messages, mut bytes, mut headers) = (0, 0, Vec::new());
        for (offset, message) in (0..).zip(queued) {
            let size = self.size_of(message);
            if bytes + size > most && messages > 0 {
                break;
            }
            let (own, common) = (message.headers.iter(), self.format.headers.iter());
            headers.clear();
            headers.extend(own.map(|(name, value)| (name.as_str(), value.as_deref())));
            headers.extend(common.map(|(name, value)| (name.as_str(), Some(value.as_bytes()))));
            let message = NewMessage {
                key: field(&message.key),
                value: field(&message.value),
                timestamp: message.timestamp.millis(now),
                headers: &headers,
            };
            builder.add(offset, &message)?;
            (messages, bytes) = (messages + 1, bytes + size);
        }
        Ok(EncodedSet {
            set: builder.build()?,
            messages,
            bytes,
            first_number,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: SizeLimits = SizeLimits {
        set: 1_000_000,
        total: 8 << 20,
    };

    impl MessageBatch<'_> {
        fn of(partitions: i32, keyless_before: usize) -> Self {
            let format = BatchFormat::new(Partitioner::HashCode);
            Self::new(format, (0..partitions).collect(), keyless_before)
        }

        /// Acknowledges all messages, and returns the values of each partition.
        fn values(&mut self, limits: SizeLimits) -> Vec<Vec<String>> {
            let mut values = vec![Vec::new(); self.partitions.len()];
            while !self.is_empty() {
                let sets = self.next_sets(limits).unwrap();
                let total: usize = sets.values().map(|it| it.bytes).sum();
                assert!(total <= limits.total || sets.len() == 1);
                for (partition, it) in sets {
                    assert!(it.bytes <= limits.set || it.messages == 1);
                    let all = it.set.messages().map(|it| it.unwrap().value.unwrap());
                    let all = all.map(|value| String::from_utf8_lossy(&value).into_owned());
                    values[usize::try_from(partition).unwrap()].extend(all);
                    self.acknowledge(partition);
                }
            }
            values
        }

        fn add(&mut self, key: Option<&str>, value: &str) {
            let message = InputMessage {
                key: key.map(|key| key.as_bytes().into()),
                value: Some(value.as_bytes().into()),
                ..InputMessage::default()
            };
            self.push(message);
        }
    }

    fn numbered(count: usize, keyless_before: usize) -> MessageBatch<'static> {
        let mut batch = MessageBatch::of(3, keyless_before);
        (0..count).for_each(|number| batch.add(None, &number.to_string()));
        batch
    }

    #[test]
    fn few_messages_without_keys_rotate_one_by_one() {
        let mut batch = numbered(4, 2);
        assert_eq!(batch.values(LIMITS), [&["1"][..], &["2"], &["0", "3"]]);
        assert_eq!(batch.keyless_total(), 6);
    }

    #[test]
    fn many_messages_without_keys_get_equal_runs() {
        let runs = [1_001..2_002, 2_002..3_002, 0..1_001];
        let runs = runs.map(|run| Vec::from_iter(run.map(|it| it.to_string())));
        assert_eq!(numbered(3_002, 2).values(LIMITS), runs);
    }

    #[test]
    fn messages_with_and_without_keys_stay_in_order() {
        let mut batch = MessageBatch::of(1, 0);
        for (key, value) in [(None, "1"), (Some("k"), "2"), (None, "3")] {
            batch.add(key, value);
        }
        assert_eq!(batch.values(LIMITS), [["1", "2", "3"]]);
    }

    #[test]
    fn lower_limits_split_sets_that_were_encoded() {
        let mut batch = numbered(3_000, 0);
        batch.next_sets(LIMITS).unwrap();
        let limits = SizeLimits {
            set: 1_000,
            total: 2_500,
        };
        assert_eq!(batch.values(limits), numbered(3_000, 0).values(LIMITS));
    }

    #[test]
    fn a_prepared_batch_moves_only_messages_without_keys() {
        let mut batch = numbered(4, 0);
        batch.add(Some("1"), "keyed");
        batch.next_sets(LIMITS).unwrap();
        batch.set_partitions(vec![0, 1, 2], vec![0, 2]);
        assert_eq!(
            batch.values(LIMITS),
            [&["0", "2"][..], &["keyed"], &["1", "3"]]
        );
    }

    #[test]
    fn messages_follow_the_topic_unless_partitions_are_fixed() {
        for (is_fixed, expected) in [(false, vec!["012"]), (true, vec!["0", "1", "2"])] {
            let mut batch = numbered(3, 0);
            batch.store.format.has_fixed_partitions = is_fixed;
            batch.next_sets(LIMITS).unwrap();
            batch.set_partitions(vec![0], vec![0]);
            let values = Vec::from_iter(batch.values(LIMITS).iter().map(|it| it.concat()));
            assert_eq!(values, expected);
        }
    }
}
