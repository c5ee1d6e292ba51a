//! Explains each event in one line, with its step of the tour.

use std::collections::VecDeque;
use std::time::Instant;

use console::style;
use kafka_zk_consumer::monitoring::Event;

use crate::cli::commands::demo::partition_list::numbers;
use crate::cli::printable::printable;

/// More lines than a terminal has.
const KEPT: usize = 200;

/// The latest lines about keys and events.
pub(super) struct Captions {
    began: Instant,
    lines: VecDeque<String>,
    /// The line of the last key.
    cause: Option<String>,
}

impl Captions {
    pub(super) fn new() -> Self {
        Self {
            began: Instant::now(),
            lines: VecDeque::new(),
            cause: None,
        }
    }

    pub(super) fn add_key(&mut self, key: &str, text: &str) {
        self.add(style(format!("key {key:<3} {text}")).yellow().bold());
        self.cause = self.lines.back().cloned();
    }

    pub(super) fn add_step(&mut self, step: u8, text: &str) {
        let step = style(format!("step {step}")).cyan();
        self.add(format!("{step}  {}", printable(text)));
    }

    pub(super) fn add_event(&mut self, member: &str, is_cut_off: bool, event: &Event) {
        if let Some((step, text)) = explain(member, is_cut_off, event) {
            self.add_step(step, &text);
        }
    }

    /// Returns the last lines. The last key stays among them, because it explains the others.
    pub(super) fn last(&self, count: usize) -> Vec<String> {
        let older = self.lines.len().saturating_sub(count);
        let mut lines = Vec::from_iter(self.lines.iter().skip(older).cloned());
        let cause = self.cause.as_ref().filter(|it| !lines.contains(it));
        if let (Some(cause), Some(first)) = (cause, lines.first_mut()) {
            first.clone_from(cause);
        }
        lines
    }

    fn add(&mut self, text: impl std::fmt::Display) {
        let time = style(format!("{:>3}s", self.began.elapsed().as_secs())).dim();
        self.lines.push_back(format!("{time} {text}"));
        if self.lines.len() > KEPT {
            self.lines.pop_front();
        }
    }
}

/// Returns the step and at most 67 characters. `None` if another event explains it.
fn explain(member: &str, is_cut_off: bool, event: &Event) -> Option<(u8, String)> {
    let (step, text) = match event {
        Event::RebalanceStarted { .. } if is_cut_off => {
            (1, "waits for ZooKeeper, and gets no partition until then")
        }
        Event::RebalanceStarted { .. } => (1, "rebalances: the range rule gives it its share"),
        Event::NoBrokers => (1, "cannot rebalance until a broker runs"),
        Event::IdleThread { .. } => (1, "has an idle stream: too few partitions for all"),
        Event::SessionExpired => (1, "finds its session expired, and joins again"),
        Event::RebalanceAttemptFailed { .. } => {
            (2, "retries: a partition still has its last owner")
        }
        Event::ZooKeeperDisconnected => (2, "has lost ZooKeeper, and reads while its lease lasts"),
        Event::ZooKeeperReconnected => (2, "is back in time: its session and its nodes remain"),
        Event::CommitFailed { .. } => (3, "cannot commit, so the next owner may repeat messages"),
        Event::LeaderLookupFailed { .. } => (4, "reaches no broker; its leader finder retries"),
        Event::NoLeader { .. } => (4, "waits until the brokers have elected a leader"),
        Event::LeaseEnded => (8, "stops reading: its lease is over, another may take over"),
        Event::DrainTimedOut => (8, "stops waiting for a message, which will be repeated"),
        Event::RebalanceFinished { owned, .. } if owned.is_empty() => {
            (1, "owns nothing: there are more streams than partitions")
        }
        Event::RebalanceFinished { owned, .. } => {
            let owned = numbers(owned);
            return Some((
                3,
                format!("{member} owns {owned}; a new owner starts at the last commit"),
            ));
        }
        Event::FetchingFrom { broker, partitions } => {
            let (id, partitions) = (broker.id, numbers(partitions));
            return Some((
                4,
                format!("the leader finder gives {partitions} to the fetcher of broker {id}"),
            ));
        }
        Event::FetchFailed { partitions, .. } => {
            let partitions = numbers(partitions);
            return Some((
                5,
                format!("the fetch of {partitions} fails; the leader finder seeks a new leader"),
            ));
        }
        _ => return None,
    };
    Some((step, format!("{member} {text}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_without_partitions_gets_the_reason() {
        let event = Event::RebalanceFinished {
            generation: 1,
            owned: Default::default(),
            took: Default::default(),
        };
        let (_, text) = explain("member-9", false, &event).unwrap();
        assert!(text.contains("more streams than partitions"), "{text}");
    }

    #[test]
    fn the_last_key_stays_above_its_events() {
        let mut captions = Captions::new();
        captions.add_key("c", "crash");
        for text in ["first", "second", "third"] {
            captions.add_step(1, text);
        }
        let lines = captions.last(2);
        assert!(lines[0].contains("crash") && lines[1].contains("third"));
        assert_eq!((captions.last(0).len(), captions.last(9).len()), (0, 4));
    }
}
