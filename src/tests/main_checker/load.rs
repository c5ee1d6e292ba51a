//! A backlog in all partitions, and what limits the speed at which a worker reads it.

use std::time::Duration;

use crate::support::Random;
use crate::tests::group_checker::pick;
use crate::tests::simulation::SharedLink;

/// The bytes of a message. A fetch returns one for each partition, which is a *turn*.
pub(super) const MESSAGE: usize = 16_000;

/// `fetch.message.max.bytes`.
pub(super) const FETCH: usize = MESSAGE + 500;

/// The messages in each partition.
pub(super) const BACKLOG: i64 = 14;

/// The further round trip to a distant broker.
pub(super) const DISTANCE: Duration = Duration::from_millis(150);

/// A partition with a backlog waits while each other one gets at most this many turns.
const TURNS: u32 = 3;

#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    /// The time that the application needs for each message.
    pub(super) handler: Duration,
    pub(super) link: Option<SharedLink>,
    /// `queued.max.bytes`, in fetches of one partition.
    pub(super) room: usize,
    /// `fetch.max.bytes`, in the same unit.
    pub(super) response: usize,
    /// Whether producers continue to write while a job reads the backlog.
    pub(super) is_written: bool,
}

impl Load {
    pub(super) fn random(random: &mut Random) -> Self {
        let queue = Duration::from_millis(pick(random, &[0, 0, 300, 2500]));
        let link = SharedLink::new(pick(random, &[8_000, 30_000, 100_000]), queue);
        Self {
            handler: Duration::from_millis(pick(random, &[0, 500])),
            link: random.is_one_in(3).then_some(link),
            room: pick(random, &[4, 8, 4000]),
            response: pick(random, &[2, 4000]),
            is_written: !random.is_one_in(3),
        }
    }

    /// Whether the responses of ZooKeeper can be so late that a lease ends.
    pub(super) fn ends_leases(&self) -> bool {
        self.link.is_some_and(|it| it.queue.as_secs() > 0)
    }

    /// Returns the longest time in which one of these `partitions` gets no message.
    pub(super) fn patience(&self, partitions: usize, round_trip: Duration) -> Duration {
        let turn = self.handler + self.link.map_or(Duration::ZERO, |it| it.time_of(FETCH));
        let round = turn * u32::try_from(partitions).unwrap();
        let delay = round_trip + self.link.map_or(Duration::ZERO, |it| it.queue);
        // The end of a lease drops the fetched messages, and the turns begin again.
        let turns = if self.ends_leases() { 60 } else { TURNS };
        // The rest is for leaders and connections, and is shorter than `socket.timeout.ms`.
        round * turns + 20 * delay + Duration::from_secs(3)
    }
}
