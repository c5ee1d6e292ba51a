//! The backlogs of a history, and what limits the speed at which a worker reads them.

use std::time::Duration;

use crate::support::Random;
use crate::tests::connector_checker::topics::NAMES;
use crate::tests::group_checker::pick;
use crate::tests::simulator::SharedLink;

/// The bytes of a usual message. A fetch returns one for each partition, which is a *turn*.
pub(super) const MESSAGE: usize = 16_000;

/// `fetch.message.max.bytes`.
pub(super) const FETCH: usize = MESSAGE + 500;

/// The bytes of a message that a broker sends only as the first of a response.
const LARGE: usize = 3 * MESSAGE;

/// The further round trip to a distant broker.
pub(super) const DISTANCE: Duration = Duration::from_millis(150);

/// The throttle time for a usual message, or for an emptied response.
pub(super) const THROTTLE: Duration = Duration::from_millis(100);

/// A partition with a backlog waits while each other one gets at most this many turns.
const TURNS: u32 = 3;

#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    pub(super) backlog: Backlog,
    /// The time that the application needs for a usual message.
    pub(super) handler: Duration,
    pub(super) link: Option<SharedLink>,
    pub(super) quota: Option<Quota>,
    /// `queued.max.bytes`, in fetches of one partition.
    pub(super) room: usize,
    /// `fetch.max.bytes`, in the same unit.
    pub(super) response: usize,
    /// Whether producers continue to write: to all partitions of a job, or rarely to the quiet topic of a member.
    pub(super) is_written: bool,
    /// Whether the second topic has no backlog.
    pub(super) has_quiet_topic: bool,
    /// Whether the first broker leads all partitions.
    pub(super) has_one_leader: bool,
    /// The usual messages by which a broker exceeds the fetch size of each partition. They belong to its turn.
    pub(super) excess: u32,
}

/// The messages in each partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Backlog {
    /// Usual messages.
    Even,
    /// The same, but some partitions also have a large one.
    SomeLarge,
    /// One large message.
    OnlyLarge,
    /// A few short messages.
    Small,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Quota {
    /// Each response with messages delays the next request.
    Delaying,
    /// One in this many responses has only a throttle time.
    Emptying(usize),
}

impl Load {
    /// Nothing limits the speed.
    pub(super) const EVEN: Self = Self {
        backlog: Backlog::Even,
        handler: Duration::ZERO,
        link: None,
        quota: None,
        room: 4000,
        response: 4000,
        is_written: false,
        has_quiet_topic: false,
        has_one_leader: false,
        excess: 0,
    };

    pub(super) fn even(random: &mut Random) -> Self {
        let queue = Duration::from_millis(pick(random, &[0, 0, 300, 2500]));
        let link = SharedLink::new(pick(random, &[8_000, 30_000, 100_000]), queue);
        Self {
            handler: Duration::from_millis(pick(random, &[0, 500])),
            link: random.is_one_in(3).then_some(link),
            room: pick(random, &[4, 8, 4000]),
            response: pick(random, &[2, 4000]),
            is_written: !random.is_one_in(3),
            ..Self::EVEN
        }
    }

    pub(super) fn uneven(random: &mut Random) -> Self {
        use Backlog::{Even, OnlyLarge, Small, SomeLarge};
        use Quota::{Delaying, Emptying};
        let quota = pick(random, &[Delaying, Emptying(2), Emptying(3)]);
        Self {
            backlog: pick(random, &[Even, SomeLarge, SomeLarge, OnlyLarge, Small]),
            handler: Duration::from_millis(pick(random, &[0, 200, 500])),
            link: None,
            quota: random.is_one_in(4).then_some(quota),
            // The default keys have a room of 64 for all streams, and a response of 50.
            room: pick(random, &[8, 16, 64]),
            response: pick(random, &[1, 4, 50, 50]),
            is_written: random.is_one_in(2),
            has_quiet_topic: !random.is_one_in(3),
            has_one_leader: !random.is_one_in(3),
            excess: 0,
        }
    }

    pub(super) fn is_quiet(&self, topic: &str) -> bool {
        self.has_quiet_topic && topic == NAMES[1]
    }

    /// Returns the size of each message in the backlog of a partition.
    pub(super) fn sizes(&self, topic: &str, partition: usize) -> Vec<usize> {
        if self.is_quiet(topic) {
            return Vec::new();
        }
        let mut sizes = match self.backlog {
            Backlog::Even | Backlog::SomeLarge => vec![MESSAGE; 14],
            Backlog::OnlyLarge => vec![LARGE],
            Backlog::Small => vec![200; 4],
        };
        if self.backlog == Backlog::SomeLarge && partition % 5 == 3 {
            sizes[1 + partition % 4] = LARGE;
        }
        sizes
    }

    /// Returns the time that the application needs for a message. A short one needs less.
    pub(super) fn handler_time(&self, size: usize) -> Duration {
        self.handler
            .mul_f64(size.min(MESSAGE) as f64 / MESSAGE as f64)
    }

    /// Whether the responses of ZooKeeper can be so late that a lease ends.
    pub(super) fn ends_leases(&self) -> bool {
        self.link.is_some_and(|it| it.queue.as_secs() > 0)
    }

    /// Returns the longest time in which one of this many `backlogs` gets no message.
    pub(super) fn patience(&self, backlogs: usize, round_trip: Duration) -> Duration {
        let mut turn = self.handler + self.link.map_or(Duration::ZERO, |it| it.time_of(FETCH));
        if self.quota.is_some() {
            turn += THROTTLE;
        }
        if self.backlog == Backlog::OnlyLarge {
            // Each message needs a separate request, and three times the quota.
            turn = 3 * turn + round_trip;
        } else {
            turn *= 1 + self.excess;
        }
        let round = turn * u32::try_from(backlogs).unwrap();
        let delay = round_trip + self.link.map_or(Duration::ZERO, |it| it.queue);
        // The end of a lease drops the fetched messages, and the turns begin again.
        let turns = if self.ends_leases() { 60 } else { TURNS };
        // The rest is for leaders and connections, and is shorter than `socket.timeout.ms`.
        round * turns + 20 * delay + Duration::from_secs(3)
    }
}
