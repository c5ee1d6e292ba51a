//! Delivers partitions outside a group, and follows their topics.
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

use crossbeam_channel::{Receiver, RecvTimeoutError, never};

use crate::cluster::{TopicPartition, topic_names};
use crate::config::AutoOffsetReset;
use crate::coordination::{ConsumerThreadId, TopicCount, TopicRegistry};
use crate::error::{Error, StreamError};
use crate::events::{Event, ReportedReasons};
use crate::group::connector_state::ConnectorState;
use crate::group::delivery::{Delivery, ThreadPartition};
use crate::group::rebalancer::Rebalancer;
use crate::group::tail_topics::TailTopics;
use crate::net::ClusterMetadata;
use crate::sync;
use crate::topics::{Sightings, TopicChange, TopicStamp, first_omitted, partitions_of};
use crate::zk::{SessionEvent, ZkClient, ZkEvent};

/// The interval of the checks that need no request, and the first pause before a request is repeated.
const TICK: Duration = Duration::from_secs(1);

/// An assignment without owner nodes, so it outlasts ZooKeeper sessions.
pub(crate) struct UngroupedAssignment {
    start: UngroupedStart,
    /// The stamp of each topic when we first found one.
    stamps: BTreeMap<String, TopicStamp>,
    next_check: Instant,
    /// The pause after a failed check, or one that has found an omitted partition. Doubles each time.
    retry_pause: Duration,
    /// Whether the fetchers must start again, because partitions were dropped, or their last start has failed.
    lacks_fetchers: bool,
    reported: ReportedReasons,
    /// `None` unless the streams outlast their topics.
    tail: Option<TailTopics>,
}

/// The inputs of an [`UngroupedAssignment`].
pub(crate) struct UngroupedStart {
    pub(crate) member_id: String,
    pub(crate) partitions: Vec<ThreadPartition>,
    /// The response in which the `partitions` were found.
    pub(crate) found: Sightings,
    /// The topics whose later partitions the streams get. `None` if the application has chosen its partitions.
    pub(crate) followed: Option<TopicCount>,
    /// Whether the streams wait for a missing topic, and continue in a recreated one.
    pub(crate) outlasts_topics: bool,
    pub(crate) delivery: Arc<Delivery>,
    pub(crate) metadata: Arc<ClusterMetadata>,
    /// `None` without ZooKeeper.
    pub(crate) zk: Option<(Arc<ZkClient>, Receiver<ZkEvent>)>,
    /// Begins the shutdown in another thread, because the shutdown joins ours.
    pub(crate) shut_down: Box<dyn Fn() + Send>,
}

impl Rebalancer for UngroupedAssignment {
    fn first(&mut self) -> Result<(), Error> {
        let found = std::mem::take(&mut self.start.found);
        let is_service = self.start.delivery.job().is_none();
        if is_service {
            self.update_tail(&found);
            self.record_topics(&found);
        }
        self.start.delivery.start(&self.start.partitions, None)?;
        self.settle();
        let delivery = &self.start.delivery;
        delivery.state.set(delivery.consuming_state());
        if self.start.zk.is_some() {
            // The first check sets the watches.
            self.next_check = sync::now();
        }
        Ok(())
    }

    fn run(mut self: Box<Self>) {
        let delivery = Arc::clone(&self.start.delivery);
        let stop = &delivery.shutdown_begun;
        let mut events = self.start.zk.as_ref().map_or_else(never, |it| it.1.clone());
        let is_service = delivery.job().is_none();
        while !stop.is_stopped() {
            if is_service && let Some(topic) = self.follow_topics() {
                return self.end_streams(topic);
            }
            match sync::receive_or_stop(&events, &[stop.receiver()], sync::now() + TICK) {
                Ok(first) => {
                    self.on_event(&first);
                    events.try_iter().for_each(|it| self.on_event(&it));
                }
                Err(RecvTimeoutError::Disconnected) => events = never(),
                Err(RecvTimeoutError::Timeout) => {}
            }
        }
    }
}

impl UngroupedAssignment {
    pub(crate) fn new(start: UngroupedStart) -> Self {
        let backoff = start.delivery.context.config.rebalance_backoff();
        let patience = start.zk.is_none().then_some(backoff);
        Self {
            tail: start
                .outlasts_topics
                .then(|| TailTopics::new(&start.found, patience)),
            start,
            stamps: BTreeMap::new(),
            next_check: sync::now(),
            retry_pause: TICK,
            lacks_fetchers: false,
            reported: ReportedReasons::default(),
        }
    }

    /// Checks the topics if that is due. Returns a topic that was created again.
    fn follow_topics(&mut self) -> Option<String> {
        // A fetcher stops its partition if the leader reports another topic id.
        let owned = self.start.delivery.owned();
        let mut infos = owned.infos();
        if let Some(info) = infos.find(|it| it.with_state(|state| state.commits.is_deleted())) {
            if self.tail.is_none() {
                return Some(info.topic_partition().topic().to_owned());
            }
            self.next_check = sync::now();
        }
        // During an outage of ZooKeeper, a request would block, and delay the reports of the session.
        if !self.is_check_due() || !self.start.delivery.session.is_connected() {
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
        let view = self.start.metadata.view();
        let has_other_id = |(topic, stamp): (&String, &TopicStamp)| {
            TopicStamp::differ(*stamp, view.topic_id(topic))
        };
        let owned = self.start.delivery.owned();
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
        if let (Some(tail), Some(followed)) = (&mut self.tail, &self.start.followed) {
            self.lacks_fetchers |= tail.update(found, &mut self.stamps, &self.start.delivery);
            tail.report_absent(found, followed, &self.start.delivery);
        }
    }

    /// Returns the present topics of the streams. With ZooKeeper, also watches them.
    fn look_up(&self) -> Result<Sightings, Error> {
        let delivery = &self.start.delivery;
        let stop = &delivery.shutdown_begun;
        let registry = self.start.zk.as_ref();
        let registry = registry.map(|(zk, _)| TopicRegistry::new(zk.observing(stop)));
        let mut topics = BTreeSet::from_iter(topic_names(delivery.owned().partitions.keys()));
        if let Some(followed) = &self.start.followed {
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
        self.start.delivery.report_topics(&existing, Duration::ZERO);
    }

    fn add_partitions(&mut self, found: &Sightings) -> Result<(), Error> {
        let delivery = &self.start.delivery;
        let Some(followed) = &self.start.followed else {
            return Ok(());
        };
        let owned = delivery.owned();
        let mut added = partitions_of(found);
        added.retain(|it| owned.info(it).is_none());
        if added.is_empty() && !self.lacks_fetchers {
            return Ok(());
        }
        let added = threads_of(added, followed, &self.start.member_id, delivery)?;
        let is_old = |topic: &str| {
            self.tail
                .as_ref()
                .is_some_and(|it| it.was_denied_since_start(topic))
        };
        let (old, new): (Vec<_>, Vec<_>) =
            added.into_iter().partition(|(it, _)| is_old(it.topic()));
        let mut extended = delivery.extend(&new, Some(AutoOffsetReset::Smallest));
        if !old.is_empty() {
            extended = delivery.extend(&old, None);
        }
        self.lacks_fetchers = extended.is_err();
        delivery.state.set(delivery.consuming_state());
        extended
    }

    /// Records whether the streams have all their partitions, for `has_caught_up`, and plans the next check.
    fn settle(&mut self) {
        let delivery = Arc::clone(&self.start.delivery);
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
        if self.start.followed.is_none() {
            return Vec::new();
        }
        let owned = self.start.delivery.owned();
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
        let delivery = Arc::clone(&self.start.delivery);
        self.plan_retry();
        // The leader finder reports an outage. Any other error lasts, and may hide partitions.
        if error.is_retriable() || delivery.shutdown_begun.is_stopped() {
            log::debug!("topics not checked: {}", error.chain());
            return;
        }
        delivery.settled.clear();
        if self.reported.is_new(&error.chain()) {
            log::warn!("cannot check the topics for changes: {}", error.chain());
        }
    }

    fn plan_retry(&mut self) {
        let max_age = self.start.delivery.context.config.metadata_max_age();
        self.retry_pause = self.retry_pause.min(max_age);
        self.next_check = sync::now() + self.retry_pause;
        self.retry_pause = self.retry_pause.saturating_mul(2);
    }

    /// Shuts the member down, so that its streams return the error and end.
    fn end_streams(&self, topic: String) {
        let delivery = &self.start.delivery;
        delivery.settled.clear();
        // Otherwise the last commit would store offsets of the old topic for the new one.
        let owned = delivery.owned();
        let infos = owned.infos();
        for info in infos.filter(|it| it.topic_partition().topic() == topic) {
            info.with_state(|state| state.end_topic(TopicChange::Deleted));
        }
        let error = StreamError::TopicRecreated { topic };
        log::error!("{error}");
        delivery.context.final_error.get_or_init(|| error);
        (self.start.shut_down)();
    }

    fn on_event(&mut self, event: &ZkEvent) {
        // A watch has fired, or a new session has none.
        self.next_check = sync::now();
        let ZkEvent::Session(event) = event else {
            return;
        };
        let delivery = &self.start.delivery;
        match event {
            SessionEvent::Disconnected => {
                delivery.context.stats.zookeeper_disconnects.increment();
                delivery.state.set(ConnectorState::Disconnected);
            }
            SessionEvent::Reconnected | SessionEvent::Established { .. } => {
                delivery.state.set(delivery.consuming_state());
            }
            SessionEvent::Expired | SessionEvent::LoginFailed { .. } => {}
        }
        delivery.context.events.send(event.into());
    }
}

/// Assigns the partitions of each topic to its streams round-robin, so that a later partition moves no earlier one.
pub(crate) fn threads_of(
    partitions: Vec<TopicPartition>,
    topics: &TopicCount,
    member_id: &str,
    delivery: &Delivery,
) -> Result<Vec<ThreadPartition>, Error> {
    let by_name = resolve(topics, &topic_names(&partitions), delivery)?;
    let with_thread = |partition: TopicPartition| {
        let number = usize::try_from(partition.partition()).unwrap_or(0);
        let stream = number.checked_rem(by_name.streams(partition.topic()))?;
        Some((partition, ConsumerThreadId::new(member_id, stream)))
    };
    Ok(partitions.into_iter().filter_map(with_thread).collect())
}

/// Returns the `topics` by name. A filter selects them among the `existing` ones.
fn resolve(
    topics: &TopicCount,
    existing: &[String],
    delivery: &Delivery,
) -> Result<TopicCount, Error> {
    let exclude_internal = delivery.context.config.exclude_internal_topics();
    topics.resolve_filter(existing, exclude_internal, &|| {
        delivery.shutdown_begun.is_stopped()
    })
}
