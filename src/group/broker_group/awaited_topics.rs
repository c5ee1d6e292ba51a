//! The named topics that a follower has not found at its last join.
//!
//! When such a topic is created, the group's leader starts a rebalance, and the follower finds the topic at that join.
//! Until then the follower must not count it as present, because it may still get partitions of it.
//!
//! But the topic may have existed all along, if the follower's request has failed or its brokers have lagged. No
//! rebalance follows then, so the follower accepts a topic once the leader has had the time to notice it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::topics::Sightings;

/// Each awaited topic, with the time since which the brokers have listed it.
#[derive(Default)]
pub(super) struct AwaitedTopics(BTreeMap<String, Option<Instant>>);

impl AwaitedTopics {
    pub(super) fn new(topics: Vec<String>) -> Self {
        Self(topics.into_iter().map(|it| (it, None)).collect())
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.0.keys().cloned().collect()
    }

    /// Records a response. Removes and returns the topics that all responses have listed for `delay`.
    pub(super) fn accept(&mut self, found: Sightings, delay: Duration, now: Instant) -> Sightings {
        let mut accepted = Sightings::new();
        for (topic, sighting) in found {
            let Some(listed_since) = self.0.get_mut(&topic) else {
                continue;
            };
            match *listed_since {
                _ if !sighting.exists() => *listed_since = None,
                None => *listed_since = Some(now),
                Some(since) if now - since < delay => {}
                Some(_) => {
                    self.0.remove(&topic);
                    accepted.insert(topic, sighting);
                }
            }
        }
        accepted
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topics::{Sighting, TopicStamp};

    #[test]
    fn a_topic_is_accepted_once_it_has_existed_for_the_delay() {
        let (start, delay) = (Instant::now(), Duration::from_secs(10));
        let present = Sighting::Present {
            stamp: TopicStamp::Unknown,
            partitions: vec![0],
        };
        let mut awaited = AwaitedTopics::new(vec![String::from("t")]);
        for (second, sighting, is_accepted) in [
            (0, &present, false),
            (10, &Sighting::Missing, false),
            (20, &present, false),
            (29, &present, false),
            (30, &present, true),
        ] {
            let found = Sightings::from([(String::from("t"), sighting.clone())]);
            let accepted = awaited.accept(found, delay, start + Duration::from_secs(second));
            assert_eq!(accepted.contains_key("t"), is_accepted, "at {second} s");
            assert_eq!(awaited.names().is_empty(), is_accepted, "at {second} s");
        }
    }
}
