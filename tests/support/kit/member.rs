//! A member that records its messages in a journal, and its events.

use std::sync::{Arc, Mutex};
use std::time::Instant;

use kafka_zk_consumer::monitoring::Event;
use kafka_zk_consumer::{ConsumerConfigBuilder, ConsumerConnector, MessageStream, TopicPartition};

use super::{Delivery, Journal, TOPIC, parse_numbered, streams, value};
use crate::runtime::{JoinHandle, now, spawn};
use crate::support::{LIMIT, wait_for};

/// A member in this process that records its messages in a journal.
pub(crate) struct Member {
    pub(crate) connector: ConsumerConnector,
    events: Arc<Mutex<Vec<(Instant, Event)>>>,
    collector: JoinHandle<()>,
    readers: Vec<JoinHandle<()>>,
}

impl Member {
    #[track_caller]
    pub(crate) fn join(config: ConsumerConfigBuilder, journal: &Journal) -> Self {
        let config = config.build().unwrap();
        let id = config.consumer_id().unwrap_or("unnamed").to_owned();
        let connector = ConsumerConnector::connect(config).unwrap();
        let streams = streams(&connector, TOPIC, 1);
        Self::of(connector, &id, streams, journal)
    }

    /// Wraps a connector that has already joined.
    pub(crate) fn of(
        connector: ConsumerConnector,
        id: &str,
        streams: Vec<MessageStream>,
        journal: &Journal,
    ) -> Self {
        let readers = streams.into_iter().map(|stream| {
            let (journal, member) = (journal.clone(), id.to_owned());
            spawn(move || read(stream, &member, &journal))
        });
        let events = Arc::default();
        Self {
            readers: readers.collect(),
            collector: collect(&connector, id, &events),
            connector,
            events,
        }
    }

    pub(crate) fn events(&self) -> Vec<(Instant, Event)> {
        self.events.lock().unwrap().clone()
    }

    /// Time of the first matching event after `since`.
    pub(crate) fn event(&self, since: Instant, wanted: impl Fn(&Event) -> bool) -> Option<Instant> {
        let events = self.events.lock().unwrap();
        let found = events
            .iter()
            .find(|(at, event)| *at > since && wanted(event));
        found.map(|(at, _)| *at)
    }

    #[track_caller]
    pub(crate) fn wait_for_event(
        &self,
        since: Instant,
        what: &str,
        wanted: impl Fn(&Event) -> bool,
    ) -> Instant {
        wait_for(LIMIT, what, || self.event(since, &wanted))
    }

    /// Number of rebalances started so far.
    pub(crate) fn rebalances(&self) -> usize {
        let events = self.events.lock().unwrap();
        events
            .iter()
            .filter(|(_, event)| matches!(event, Event::RebalanceStarted { .. }))
            .count()
    }

    /// Partitions owned according to the member.
    pub(crate) fn partitions(&self) -> Vec<i32> {
        let owned = self.connector.owned_partitions();
        owned.iter().map(TopicPartition::partition).collect()
    }

    /// Leaves the group and waits for its threads.
    pub(crate) fn leave(self) {
        self.connector.shutdown();
        for reader in self.readers {
            reader.join().unwrap();
        }
        self.collector.join().unwrap();
    }
}

fn read(stream: MessageStream, member: &str, journal: &Journal) {
    for message in stream {
        let message = message.unwrap();
        let (partition, number) = parse_numbered(&value(&message));
        assert_eq!(message.partition(), partition);
        journal.note(Delivery {
            member: member.to_owned(),
            partition,
            offset: message.offset(),
            number,
            at: now(),
        });
    }
}

fn collect(
    connector: &ConsumerConnector,
    id: &str,
    into: &Arc<Mutex<Vec<(Instant, Event)>>>,
) -> JoinHandle<()> {
    let (events, into) = (connector.events(), Arc::clone(into));
    let started = now();
    let member = id.to_owned();
    spawn(move || {
        for event in events {
            let at = now();
            println!("{:>7.3?} {member}: {event}", at - started);
            into.lock().unwrap().push((at, event));
        }
    })
}
