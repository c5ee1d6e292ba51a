//! The requests and the waits with which a worker reads a load, and the rules `flood` and `pause`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::cluster::TopicPartition;
use crate::stream::Message;
use crate::tests::connector_checker::history::{History, Streams};
use crate::tests::connector_checker::load::FETCH;
use crate::tests::simulator::now;

/// A worker may send this many times the requests that it needs.
const FACTOR: usize = 3;

/// `fetch.wait.max.ms`. Even an idle member sends a request to each leader in this time.
const FETCH_WAIT: Duration = Duration::from_millis(100);

/// The requests in which the wait doubles up to [`FETCH_WAIT`], after the queue of another stream has filled.
const SHORT_WAITS: usize = 6;

const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// The costs since the backlogs were written.
#[derive(Debug, Default)]
pub(super) struct Costs {
    /// The number of requests for messages and offsets.
    requests: usize,
    first_request: Option<Instant>,
    /// The size of each delivered message.
    sizes: Vec<usize>,
    /// When each message after the backlogs was written, by its partition and offset.
    written: BTreeMap<(TopicPartition, i64), Instant>,
    /// The longest wait of a stream for a message that its leader had.
    pause: Duration,
}

impl Costs {
    pub(super) fn on_request(&mut self) {
        self.requests += 1;
        self.first_request.get_or_insert_with(now);
    }

    pub(super) fn on_write(&mut self, partition: &TopicPartition, offset: i64) {
        self.written.insert((partition.clone(), offset), now());
    }

    /// Records a message for which the application has waited `since` then.
    pub(super) fn on_message(&mut self, message: &Message, since: Instant) {
        self.sizes.push(message.value().unwrap().len());
        let position = (message.topic_partition().clone(), message.offset());
        let written = self.written.get(&position).copied();
        if let Some(available) = written.or(self.first_request) {
            self.pause = self.pause.max(now() - since.max(available));
        }
    }

    /// Returns the broken rule, after the worker has read the backlogs.
    pub(super) fn check(&self, history: &History) -> Result<(), String> {
        let (sent, most) = (self.requests, self.most_requests(history));
        if sent > most {
            return Err(format!("flood: {sent} requests instead of at most {most}"));
        }
        if history.is_unhindered() && self.pause >= LONGEST_PAUSE {
            return Err(format!("pause: a stream waits for {:.1?}", self.pause));
        }
        Ok(())
    }

    fn most_requests(&self, history: &History) -> usize {
        let load = history.load.unwrap();
        let leaders = if load.has_one_leader { 1 } else { 3 };
        let queues = match history.streams {
            Streams::ByTopic => history.topics,
            Streams::Names | Streams::Filter => 1,
        };
        let sets_in_queue = history.partitions.min(load.room / queues);
        let sets_in_request = (sets_in_queue / leaders).max(1);
        // After a lookup of the starts, the first fetch of each partition reserves a whole fetch size.
        let for_start = leaders + history.partitions.div_ceil(sets_in_request);

        let response = sets_in_request.min(load.response) * FETCH;
        // A response has at most one message above the fetch size.
        let weight = |&size: &usize| if size > FETCH { response } else { size };
        let bytes: usize = self.sizes.iter().map(weight).sum();
        let for_bytes = bytes.div_ceil(response);

        let time = self.first_request.map_or(Duration::ZERO, |it| now() - it);
        let waits = usize::try_from(time.as_millis() / FETCH_WAIT.as_millis()).unwrap();
        let for_time = leaders * waits;

        let mut most = FACTOR * (for_start + for_bytes + for_time);
        if queues > 1 && !load.handler.is_zero() {
            most += SHORT_WAITS * leaders * (for_start + for_bytes);
        }
        most
    }
}
