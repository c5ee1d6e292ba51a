//! Decides which lines share a batch.

use kafka_zk_consumer::Error;
use kafka_zk_consumer::for_kzc::{MessageBatch, ParsedMessage, SizeLimits};

/// Maximum number of lines and headers. Short ones need much more memory than their text.
const MAX_ITEMS: usize = 128 * 1024;

/// Maximum size of a line that shares its batch. The limit of the topic is unknown, and can be below that of a set.
/// A larger line is sent alone, so that no later line is written if the topic refuses it.
const LARGEST_SHARED: usize = 256 * 1024;

/// The messages of consecutive lines.
#[derive(Debug)]
pub(super) struct LineBatch<'a> {
    pub(super) messages: MessageBatch<'a>,
    limits: SizeLimits,
    /// Each line names its partition, so the partitioner is not used.
    keeps_partitions: bool,
    items: usize,
    is_full: bool,
}

impl<'a> LineBatch<'a> {
    pub(super) fn new(
        messages: MessageBatch<'a>,
        limits: SizeLimits,
        keeps_partitions: bool,
    ) -> Self {
        Self {
            messages,
            limits,
            keeps_partitions,
            items: 0,
            is_full: false,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_full
    }

    /// Returns whether a line of this length fits. Otherwise the batch is full from now on.
    ///
    /// A large line stays alone, so that the broker's refusal affects no other line.
    pub(super) fn admits(&mut self, length: usize) -> bool {
        let fits = self.messages.has_room(length, self.limits)
            && length <= self.limits.set.min(LARGEST_SHARED);
        self.is_full |= self.items >= MAX_ITEMS || !(fits || self.is_empty());
        !self.is_full
    }

    /// Counts a line without a message, so that endless blank lines still fill the batch.
    pub(super) fn skip(&mut self) {
        self.items += 1;
    }

    /// Fails if the message must keep a partition that the topic does not have.
    pub(super) fn check_partition(&self, message: &ParsedMessage<'_>) -> Result<(), String> {
        match message.partition {
            _ if !self.keeps_partitions => Ok(()),
            Some(number) if self.messages.partitions().binary_search(&number).is_ok() => Ok(()),
            Some(number) => Err(format!(
                "the topic has no partition {number}; add partitions to it, or omit --keep-partitions"
            )),
            None => Err(String::from(
                "`partition` is missing or not the number of a partition; add it, or omit --keep-partitions",
            )),
        }
    }

    pub(super) fn push(&mut self, mut message: ParsedMessage<'_>) {
        if !self.keeps_partitions {
            message.partition = None;
        }
        self.items += 1 + message.headers.len();
        let bytes = self.messages.push(message);
        self.is_full |= bytes > self.limits.set.min(LARGEST_SHARED);
    }

    /// Encodes the next messages of each partition in advance. The batch is full from now on.
    pub(super) fn prepare(&mut self) -> Result<(), Error> {
        self.is_full = true;
        self.messages.next_sets(self.limits).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use kafka_zk_consumer::for_kzc::{BatchFormat, InputMessage};
    use kafka_zk_consumer::net::Partitioner;

    use super::*;

    const LIMITS: SizeLimits = SizeLimits {
        set: 1_000_000,
        total: 8 << 20,
    };

    impl LineBatch<'_> {
        pub(crate) fn of(partitions: i32) -> Self {
            let format = BatchFormat::new(Partitioner::HashCode);
            let messages = MessageBatch::new(format, (0..partitions).collect(), 0);
            Self::new(messages, LIMITS, false)
        }

        /// Returns the values of all partitions.
        pub(crate) fn values(&mut self) -> Vec<String> {
            let sets = self.messages.next_sets(LIMITS).unwrap();
            let messages = sets.values().flat_map(|it| it.set.messages());
            let values = Vec::from_iter(messages.map(|it| it.unwrap().value.unwrap()));
            assert_eq!(values.len(), self.messages.len());
            Vec::from_iter(values.iter().map(|it| String::from_utf8_lossy(it).into()))
        }

        /// Adds a message if it fits.
        fn offer(&mut self, key: Option<&str>, value: &str) -> bool {
            let message = InputMessage {
                key: key.map(|key| key.as_bytes().into()),
                value: Some(value.as_bytes().into()),
                ..InputMessage::default()
            };
            self.admits(value.len())
                .then(|| self.push(message))
                .is_some()
        }
    }

    #[test]
    fn a_full_batch_fits_into_one_request() {
        let value = "x".repeat(1_000);
        for (partitions, key, least) in [
            (1, None, 950_000),
            (4, None, 3_800_000),
            (4, Some("hot"), 950_000),
            (20_000, None, 8_000_000),
        ] {
            println!("partitions {partitions:?}, key {key:?}");
            let mut batch = LineBatch::of(partitions);
            while batch.offer(key, &value) {}
            assert!((least..LIMITS.total).contains(&batch.messages.bytes()));
            let sets = batch.messages.next_sets(LIMITS).unwrap();
            assert!(sets.values().all(|it| it.set.len() <= LIMITS.set));
            assert_eq!(
                batch.messages.len(),
                sets.values().map(|it| it.messages).sum::<usize>()
            );
        }
    }

    #[test]
    fn empty_and_skipped_lines_fill_a_batch() {
        let mut batch = LineBatch::of(64);
        while batch.offer(None, "") {
            batch.skip();
        }
        assert_eq!(batch.messages.len(), MAX_ITEMS / 2);
    }
}
