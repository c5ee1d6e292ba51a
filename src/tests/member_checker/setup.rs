//! The settings of the member and its cluster.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;

use crate::config::ConsumerConfig;
use crate::context::Context;
use crate::partition::OffsetRanges;
use crate::protocol::MessageFormat;
use crate::support::Random;

/// Stands for a key that is not set.
pub(super) const UNSET: &str = "unset";

/// `fetch.message.max.bytes`.
pub(super) const FETCH_SIZE: usize = 1000;

/// A `queued.max.bytes` with which fetchers unpack ahead, even for two streams.
pub(super) const LARGE_QUEUE: u32 = 64 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Setup {
    pub(super) settings: Settings,
    pub(super) format: MessageFormat,
    pub(super) is_compressed: bool,
    /// Whether bad messages are too large, which the fetcher finds. The stream finds a wrong checksum.
    pub(super) has_large: bool,
    /// Whether message sets arrive in parts.
    pub(super) has_parts: bool,
    /// Whether the brokers have tiered storage instead of compaction.
    pub(super) is_tiered: bool,
    pub(super) partitions: usize,
    pub(super) streams: usize,
    pub(super) stored: Option<i64>,
    /// One bit for each offset that a job of ranges reads in each partition. 0 for other members.
    pub(super) ranges: u16,
    /// Whether partition 1 was added after the group had stored the offset of partition 0.
    pub(super) has_added: bool,
}

/// The values of the keys in [`Settings::config`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Settings {
    pub(super) consumed_on: &'static str,
    pub(super) reset: &'static str,
    pub(super) on_bad: &'static str,
    pub(super) chunks: u32,
    pub(super) bytes: u32,
    pub(super) pending_acks: u32,
    pub(super) stops_at_end: bool,
    /// `stop.wait.ms`. Only [`UNSET`] lets a job wait for a paused partition without a limit.
    pub(super) stop_wait: &'static str,
    /// Whether `next` waits for a message.
    pub(super) waits: bool,
    /// Whether the topic has an id, and Kafka stores each offset with its origin.
    pub(super) has_origins: bool,
    /// Whether `fetch.wait.max.ms` has its default, and the steps begin when the member is idle.
    pub(super) polls_long: bool,
}

impl Setup {
    pub(super) const PLAIN: Self = Self {
        settings: Settings::PLAIN,
        format: MessageFormat::V2,
        is_compressed: false,
        has_large: false,
        has_parts: false,
        is_tiered: false,
        partitions: 1,
        streams: 1,
        stored: Some(0),
        ranges: 0,
        has_added: false,
    };

    pub(super) fn random(random: &mut Random) -> Self {
        let partitions = 1 + random.below(2);
        Self {
            settings: Settings {
                consumed_on: ["drop", "next", "ack", "ack", "return"][random.below(5)],
                reset: [UNSET, "smallest", "largest"][random.below(3)],
                on_bad: ["fail", "skip"][random.below(2)],
                chunks: [1, 2, 10][random.below(3)],
                bytes: [1000, 100_000, 100_000][random.below(3)],
                pending_acks: [1, 3, 100][random.below(3)],
                stops_at_end: random.is_one_in(4),
                stop_wait: Settings::PLAIN.stop_wait,
                waits: false,
                has_origins: false,
                polls_long: false,
            },
            format: [MessageFormat::V0, MessageFormat::V2][random.below(2)],
            is_compressed: random.is_one_in(3),
            has_large: random.is_one_in(2),
            has_parts: random.is_one_in(6),
            is_tiered: random.is_one_in(4),
            partitions,
            streams: 1 + random.below(partitions),
            stored: (!random.is_one_in(4)).then_some(0),
            ranges: 0,
            has_added: false,
        }
    }

    /// Returns a member whose commits must stop at the messages that its application keeps.
    pub(super) fn random_keeping(random: &mut Random) -> Self {
        let mut setup = Self::random(random);
        setup.settings.consumed_on = ["drop", "drop", "ack"][random.below(3)];
        setup
    }

    /// Returns a job that reads ranges of the first twelve offsets.
    pub(super) fn random_ranges(random: &mut Random) -> Self {
        let mut setup = Self::random(random);
        (setup.settings.stops_at_end, setup.stored) = (true, Some(0));
        setup.ranges = u16::try_from(1 + random.below(0xfff)).unwrap();
        setup
    }

    /// Returns a member that stores its offsets in Kafka.
    pub(super) fn random_origins(random: &mut Random) -> Self {
        let mut setup = Self::random(random);
        setup.settings.has_origins = true;
        setup.has_added = setup.partitions == 2 && setup.stored.is_some() && random.is_one_in(2);
        if random.is_one_in(2) {
            setup.format = MessageFormat::V2;
        }
        setup
    }

    /// Whether the member must deliver this offset.
    pub(super) fn wants(&self, offset: i64) -> bool {
        self.ranges == 0 || (offset < 16 && self.ranges >> offset & 1 == 1)
    }

    /// Returns the ranges of each partition, if the member has some.
    pub(super) fn offset_ranges(&self) -> Option<OffsetRanges> {
        let mut ranges = OffsetRanges::default();
        ranges.extend((0..16).filter(|it| self.wants(*it)).map(|it| it..it + 1));
        (self.ranges != 0).then_some(ranges)
    }

    /// Whether fetchers unpack batches for the streams.
    pub(super) fn unpacks_ahead(&self) -> bool {
        self.is_compressed && self.settings.bytes == LARGE_QUEUE
    }

    /// Returns how many pairs of messages a log has at the start. A part needs nine entries.
    pub(super) fn appends(&self) -> usize {
        match self.format {
            _ if !self.has_parts && (self.ranges != 0 || self.unpacks_ahead()) => 6,
            _ if !self.has_parts => 2,
            MessageFormat::V0 if !self.is_compressed => 6,
            _ => 10,
        }
    }

    /// Replaces settings by plain ones as long as the result `fails`.
    pub(super) fn simplified(mut self, mut fails: impl FnMut(Self) -> bool) -> Self {
        macro_rules! simplify {
            ($($($field:ident).+),*) => {$(
                let mut simpler = self;
                simpler.$($field).+ = Self::PLAIN.$($field).+;
                let is_valid = simpler.ranges == 0 || simpler.settings.stops_at_end;
                if simpler != self && is_valid && fails(simpler) {
                    self = simpler;
                }
            )*};
        }
        simplify!(
            settings.consumed_on,
            settings.reset,
            settings.on_bad,
            settings.chunks
        );
        simplify!(
            settings.bytes,
            settings.pending_acks,
            settings.stops_at_end,
            format
        );
        simplify!(
            is_compressed,
            has_large,
            has_parts,
            is_tiered,
            streams,
            stored,
            has_added
        );
        self
    }
}

impl Settings {
    pub(super) const PLAIN: Self = Self {
        consumed_on: "next",
        reset: "smallest",
        on_bad: "fail",
        chunks: 10,
        bytes: 100_000,
        pending_acks: 100,
        stops_at_end: false,
        stop_wait: "10000",
        waits: false,
        has_origins: false,
        polls_long: false,
    };

    pub(super) fn config(self) -> Arc<ConsumerConfig> {
        // Building a configuration takes as long as a whole sequence.
        thread_local!(static KNOWN: RefCell<HashMap<Settings, Arc<ConsumerConfig>>> = RefCell::default());
        KNOWN.with_borrow_mut(|known| Arc::clone(known.entry(self).or_insert_with(|| self.build())))
    }

    fn build(self) -> Arc<ConsumerConfig> {
        let storage = if self.has_origins {
            "kafka"
        } else {
            "zookeeper"
        };
        let properties: &[(&str, &str)] = &[
            ("offsets.storage", storage),
            ("consumed.on", self.consumed_on),
            ("auto.offset.reset", self.reset),
            ("on.bad.message", self.on_bad),
            ("queued.max.message.chunks", &self.chunks.to_string()),
            ("queued.max.bytes", &self.bytes.to_string()),
            ("ack.max.pending", &self.pending_acks.to_string()),
            ("stop.at.end", &self.stops_at_end.to_string()),
            ("auto.commit.interval.ms", "1000"),
            ("stop.wait.ms", self.stop_wait),
            ("consumer.timeout.ms", if self.waits { "-1" } else { "0" }),
            ("fetch.message.max.bytes", &FETCH_SIZE.to_string()),
            if self.polls_long {
                ("fetch.min.bytes", "1")
            } else {
                ("fetch.wait.max.ms", "5")
            },
            ("drain.timeout.ms", "300"),
            ("offsets.commit.max.retries", "1"),
        ];
        let properties = properties.iter().copied();
        let (context, _) = Context::with(&Vec::from_iter(properties.filter(|it| it.1 != UNSET)));
        context.config
    }
}
