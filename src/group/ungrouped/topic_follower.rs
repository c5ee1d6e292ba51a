//! Follows the topics of streams outside a group.
//!
//! No rebalance reports a change of the topics here, so a service checks them itself: when a watch in ZooKeeper fires,
//! when the metadata has another topic id, and every `metadata.max.age.ms`.
//!
//! - A stream of whole topics gets the partitions that it lacks, from their oldest message.
//! - A topic that was deleted and created again ends the streams with an error. A restart in the new topic would not
//!   be enough, because a cache must also drop the keys of the old one.
//!
//! A topic that is only missing changes nothing, because a starting cluster omits topics too. Its partitions wait like
//! any others without a leader. A batch job never adds partitions, and checks its topics itself.
//!
//! The tail of `kzc consume` differs: [`TailTopics`] lets it outlast its topics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::cluster::{TopicPartition, topic_names};
use crate::coordination::{TopicCount, TopicRegistry};
use crate::error::Error;
use crate::events::{Event, ReportedReasons};
use crate::group::delivery::Delivery;
use crate::group::ungrouped::stream_choice::{resolve, threads_of};
use crate::group::ungrouped::tail_topics::TailTopics;
use crate::net::ClusterMetadata;
use crate::sync;
use crate::topics::{Sighting, Sightings, TopicStamp, first_omitted, partitions_of};
use crate::zk::ZkClient;

/// The interval of the checks that need no request, and the first pause before a request is repeated.
pub(super) const TICK: Duration = Duration::from_secs(1);

/// The known state of the topics, and the time of their next check.
pub(super) struct TopicFollower {
    parts: FollowerParts,
    /// The stamp of each topic when we first found one.
    stamps: BTreeMap<String, TopicStamp>,
    /// The topics that an ACL has hidden since the start. They are not new, so `auto.offset.reset` applies to them.
    denied_since_start: Sightings,
    next_check: Instant,
    /// The pause after a failed check, or one that has found an omitted partition. Doubles each time.
    retry_pause: Duration,
    /// Whether the fetchers need an update, because partitions were dropped or restored, or the last one has failed.
    lacks_fetchers: bool,
    reported: ReportedReasons,
    /// `None` unless the streams outlast their topics.
    tail: Option<TailTopics>,
}

/// The parts of a connector that a [`TopicFollower`] uses.
pub(crate) struct FollowerParts {
    pub(crate) member_id: String,
    /// The topics whose later partitions the streams get. `None` if the application has chosen its partitions.
    pub(crate) followed: Option<TopicCount>,
    /// Whether the streams wait for a missing topic, and continue in a recreated one.
    pub(crate) outlasts_topics: bool,
    pub(crate) delivery: Arc<Delivery>,
    pub(crate) metadata: Arc<ClusterMetadata>,
    pub(crate) zk: Option<Arc<ZkClient>>,
}

impl TopicFollower {
    pub(super) fn new(parts: FollowerParts, at_start: &Sightings) -> Self {
        let backoff = parts.delivery.context.config.rebalance_backoff();
        let grace_period = parts.zk.is_none().then_some(backoff);
        let tail = parts.outlasts_topics.then(|| TailTopics::new(grace_period));
        let mut denied_since_start = at_start.clone();
        denied_since_start.retain(|_, it| *it == Sighting::Denied);
        Self {
            parts,
            stamps: BTreeMap::new(),
            denied_since_start,
            next_check: sync::now(),
            retry_pause: TICK,
            lacks_fetchers: false,
            reported: ReportedReasons::default(),
            tail,
        }
    }

    /// Records the response in which the first partitions were `found`.
    pub(super) fn on_start(&mut self, found: &Sightings) {
        self.update_tail(found);
        self.record_topics(found);
    }

    /// Makes a check due at once.
    pub(super) fn request_check(&mut self) {
        self.next_check = sync::now();
    }

    /// Checks the topics if that is due. Returns a topic that was created again.
    pub(super) fn follow_topics(&mut self) -> Option<String> {
        // A fetcher stops its partition if the leader reports another topic id.
        let owned = self.parts.delivery.owned();
        let mut infos = owned.infos();
        if let Some(info) = infos.find(|it| it.with_state(|state| state.commits.is_deleted())) {
            if self.tail.is_none() {
                return Some(info.topic_partition().topic().to_owned());
            }
            self.next_check = sync::now();
        }
        // During an outage of ZooKeeper, a request would block, and delay the reports of the session.
        if !self.is_check_due() || !self.parts.delivery.session.is_connected() {
            return None;
        }
        self.check().unwrap_or_else(|error| {
            self.on_failed_check(&error);
            None
        })
    }

    fn is_check_due(&self) -> bool {
        // If the new topic lacks our partitions, they have no leader that could report its id. The cached metadata
        // has that id, but can also be older than our stamp, so it only causes a request.
        let view = self.parts.metadata.view();
        let has_other_id = |(topic, stamp): (&String, &TopicStamp)| {
            TopicStamp::differ(*stamp, view.topic_id(topic))
        };
        let owned = self.parts.delivery.owned();
        sync::now() >= self.next_check
            || self.stamps.iter().any(has_other_id)
            || self
                .tail
                .as_ref()
                .is_some_and(|it| it.is_check_due(&owned, &view))
    }

    /// Requests the topics, and adds their new partitions. Returns a topic that was created again.
    fn check(&mut self) -> Result<Option<String>, Error> {
        let found = self.look_up()?;
        self.update_tail(&found);
        let is_recreated = |topic: &&String| {
            let stamps = self.stamps.get(*topic).zip(found.get(*topic));
            stamps.is_some_and(|(known, it)| TopicStamp::differ(*known, it.stamp()))
        };
        if let Some(topic) = found.keys().find(is_recreated) {
            return Ok(Some(topic.clone()));
        }
        self.record_topics(&found);
        self.add_partitions(&found)?;
        self.settle();
        Ok(None)
    }

    fn update_tail(&mut self, found: &Sightings) {
        if let (Some(tail), Some(followed)) = (&mut self.tail, &self.parts.followed) {
            let delivery = &self.parts.delivery;
            self.lacks_fetchers |= tail.update(found, followed, &mut self.stamps, delivery);
        }
    }

    /// Returns the present topics of the streams. With ZooKeeper, also watches them.
    fn look_up(&self) -> Result<Sightings, Error> {
        let delivery = &self.parts.delivery;
        let stop = &delivery.shutdown_begun;
        let registry = self.parts.zk.as_ref();
        let registry = registry.map(|zk| TopicRegistry::new(zk.observing(stop)));
        let mut topics = BTreeSet::from_iter(topic_names(delivery.owned().partitions.keys()));
        if let Some(followed) = &self.parts.followed {
            let all = match (followed.regex(), &registry) {
                (None, _) => Vec::new(),
                (Some(_), Some(registry)) => registry.watch_topics()?,
                (Some(_), None) => delivery.session.topics(stop)?,
            };
            topics.extend(
                resolve(followed, &all, delivery)?
                    .topics()
                    .map(str::to_owned),
            );
        }
        let topics = Vec::from_iter(topics);
        match &registry {
            Some(registry) => registry.watch_partitions(&topics),
            None => delivery.session.partitions(&topics, stop),
        }
    }

    /// Records the stamps of the topics that exist. A new partition takes its stamp from the connector's history.
    fn record_topics(&mut self, found: &Sightings) {
        let mut existing = found.clone();
        existing.retain(|_, it| it.exists());
        for (topic, sighting) in existing.iter().filter(|(_, it)| it.stamp().is_known()) {
            self.stamps.entry(topic.clone()).or_insert(sighting.stamp());
        }
        self.parts.delivery.report_topics(&existing, Duration::ZERO);
    }

    fn add_partitions(&mut self, found: &Sightings) -> Result<(), Error> {
        let delivery = &self.parts.delivery;
        let Some(followed) = &self.parts.followed else {
            return Ok(());
        };
        // Once a topic has been readable or missing, any partition that follows is new.
        let old_topics = Vec::from_iter(self.denied_since_start.keys().cloned());
        self.denied_since_start
            .retain(|topic, it| found.get(topic) == Some(it));
        let owned = delivery.owned();
        let mut added = partitions_of(found);
        added.retain(|it| owned.info(it).is_none());
        if added.is_empty() && !self.lacks_fetchers {
            return Ok(());
        }
        let added = threads_of(added, followed, &self.parts.member_id, delivery)?;
        let extended = delivery.extend(&added, &old_topics);
        self.lacks_fetchers = extended.is_err();
        delivery.state.set(delivery.consuming_state());
        extended
    }

    /// Records whether the streams have all their partitions, for `has_caught_up`, and plans the next check.
    pub(super) fn settle(&mut self) {
        let delivery = Arc::clone(&self.parts.delivery);
        let omitted = self.omitted_partitions();
        if omitted.is_empty() {
            delivery.settled.set(&delivery.owned(), []);
            self.next_check = sync::now() + delivery.context.config.metadata_max_age();
            self.retry_pause = TICK;
            self.reported = ReportedReasons::default();
            return;
        }
        delivery.settled.clear();
        self.plan_retry();
        let event = Event::NoLeader {
            partitions: omitted,
            reason: String::from("the brokers omit the partition, as they do at their start"),
        };
        if self.reported.is_new(&event.to_string()) {
            delivery.context.events.send(event);
        }
    }

    /// Returns the first partition of each followed topic that we lack, although the topic has a higher one.
    fn omitted_partitions(&self) -> Vec<TopicPartition> {
        if self.parts.followed.is_none() {
            return Vec::new();
        }
        let owned = self.parts.delivery.owned();
        let omitted_in = |topic: &String| {
            let first = TopicPartition::new(topic.as_str(), 0);
            let from_first = owned.partitions.range(first..).map(|(it, _)| it);
            let numbers = from_first.take_while(|it| it.topic() == topic);
            let number = first_omitted(numbers.map(TopicPartition::partition))?;
            Some(TopicPartition::new(topic.as_str(), number))
        };
        let topics = topic_names(owned.partitions.keys());
        topics.iter().filter_map(omitted_in).collect()
    }

    fn on_failed_check(&mut self, error: &Error) {
        let delivery = Arc::clone(&self.parts.delivery);
        self.plan_retry();
        // The leader finder reports an outage. Any other error lasts, and may hide partitions.
        if error.is_retriable() || delivery.shutdown_begun.is_stopped() {
            debug!("topics not checked: {}", error.chain());
            return;
        }
        delivery.settled.clear();
        if self.reported.is_new(&error.chain()) {
            warn!("cannot check the topics for changes: {}", error.chain());
        }
    }

    fn plan_retry(&mut self) {
        let max_age = self.parts.delivery.context.config.metadata_max_age();
        self.retry_pause = self.retry_pause.min(max_age);
        self.next_check = sync::now() + self.retry_pause;
        self.retry_pause = self.retry_pause.saturating_mul(2);
    }
}
