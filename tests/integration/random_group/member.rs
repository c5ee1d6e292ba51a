//! A member with an application that can stall and crash.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Sender;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use kafka_zk_consumer::configuration::ConsumedOn;
use kafka_zk_consumer::monitoring::Event;
use kafka_zk_consumer::{
    BatchLimits, ConsumerConfigBuilder, ConsumerConnector, Error, Message, MessageStream,
    TopicPartition,
};
use parking_lot::Mutex;

use crate::random_group::delivery::Delivery;
use crate::random_group::listener::ClaimListener;
use crate::random_group::pool::{Task, Work};
use crate::random_group::record::Record;
use crate::random_group::{CALL_LIMIT, TOPIC};

/// Controls a member's threads.
#[derive(Default)]
pub(super) struct Orders {
    is_crashed: AtomicBool,
    is_stalled: Vec<AtomicBool>,
}

impl Orders {
    pub(super) fn is_crashed(&self) -> bool {
        self.is_crashed.load(Ordering::Relaxed)
    }

    pub(super) fn is_stalled(&self, stream: usize) -> bool {
        self.is_stalled[stream].load(Ordering::Relaxed)
    }
}

pub(super) struct RandomMember {
    /// Id in ZooKeeper, which contains the group.
    pub(super) id: String,
    pub(super) connector: ConsumerConnector,
    orders: Arc<Orders>,
    paused: Mutex<Vec<TopicPartition>>,
    readers: Mutex<Vec<JoinHandle<()>>>,
    record: Arc<Record>,
}

impl RandomMember {
    /// Joins the group. The application takes `pace` for each message.
    pub(super) fn join(
        config: ConsumerConfigBuilder,
        streams: usize,
        pace: Duration,
        record: &Arc<Record>,
    ) -> Result<Self, Error> {
        let config = config.build()?;
        let id = format!(
            "{}_{}",
            config.group_id(),
            config.consumer_id().unwrap_or_default()
        );
        let has_pool = config.consumed_on() == ConsumedOn::Ack;
        let has_zookeeper = config.zookeeper_connect().is_some();
        let connector = ConsumerConnector::connect(config)?;
        if !has_zookeeper {
            connector.set_rebalance_listener(ClaimListener {
                thread: format!("{id}-0"),
                claim: 0,
                record: Arc::clone(record),
            })?;
        }
        let orders = Arc::new(Orders {
            is_stalled: (0..streams).map(|_| AtomicBool::new(false)).collect(),
            ..Orders::default()
        });
        let mut readers = vec![record_events(&connector, &id, record)];
        let outcome = connector.create_message_streams([(TOPIC, streams)]);
        let mut streams = match outcome {
            Ok(streams) => streams,
            Err(error) => {
                connector.shutdown();
                return Err(error);
            }
        };
        for (index, stream) in streams.remove(TOPIC).unwrap().into_iter().enumerate() {
            let work = Work {
                stream: index,
                pace,
                orders: Arc::clone(&orders),
                record: Arc::clone(record),
            };
            let pool = has_pool.then(|| work.start_pool());
            let (pool, threads) = pool.unzip();
            readers.extend(threads.into_iter().flatten());
            let member = id.clone();
            let reader = Reader { member, work, pool };
            readers.push(std::thread::spawn(move || reader.run(stream)));
        }
        Ok(Self {
            id,
            connector,
            orders,
            paused: Mutex::default(),
            readers: Mutex::new(readers),
            record: Arc::clone(record),
        })
    }

    pub(super) fn streams(&self) -> usize {
        self.orders.is_stalled.len()
    }

    pub(super) fn stall(&self, stream: usize, is_stalled: bool) {
        self.orders.is_stalled[stream].store(is_stalled, Ordering::Relaxed);
    }

    pub(super) fn pause(&self, partition: TopicPartition) {
        self.paused.lock().push(partition.clone());
        // Fails if a rebalance has revoked the partition.
        let _ = self.connector.pause(&[partition]);
    }

    pub(super) fn resume(&self) {
        for stream in 0..self.streams() {
            self.stall(stream, false);
        }
        for partition in self.paused.lock().clone() {
            // Fails if the partition has gone to another member.
            let _ = self.connector.resume(&[partition]);
        }
    }

    /// Ends the application's threads.
    pub(super) fn crash(&self) {
        self.orders.is_crashed.store(true, Ordering::Relaxed);
    }

    /// Shuts down, and waits for the application's threads.
    pub(super) fn leave(&self) {
        self.resume();
        self.connector.shutdown();
        for reader in self.readers.lock().drain(..) {
            if reader.join().is_err() {
                self.record
                    .violation(format!("a thread of {} panicked", self.id));
            }
        }
    }
}

fn record_events(connector: &ConsumerConnector, id: &str, record: &Arc<Record>) -> JoinHandle<()> {
    let (events, id, record) = (connector.events(), id.to_owned(), Arc::clone(record));
    std::thread::spawn(move || {
        for event in events {
            if event == Event::LeaseEnded {
                record.lease_ended(&id);
            }
            record.note(format!("{id}: {event}"));
        }
    })
}

/// One thread of the application.
struct Reader {
    member: String,
    work: Work,
    pool: Option<Sender<Task>>,
}

impl Reader {
    fn run(&self, mut stream: MessageStream) {
        let Work {
            stream: index,
            orders,
            record,
            ..
        } = &self.work;
        let wait = Duration::from_millis(50);
        while !orders.is_crashed() {
            if orders.is_stalled(*index) {
                std::thread::sleep(Duration::from_millis(2));
                continue;
            }
            let called = Instant::now();
            let most = if index.is_multiple_of(2) { 1 } else { 20 };
            let next = stream.next_batch(BatchLimits {
                wait,
                messages: Some(most),
                ..BatchLimits::default()
            });
            let took = called.elapsed();
            if took > wait + CALL_LIMIT {
                let violation = format!("a stream of {} took {took:?} for {wait:?}", self.member);
                record.violation(violation);
            }
            match next {
                Ok(Some(messages)) if messages.is_empty() => {}
                Ok(Some(messages)) => self.process(messages, called),
                Ok(None) => return,
                Err(error) => record.violation(format!("{}: {error}", self.member)),
            }
        }
    }

    fn process(&self, messages: Vec<Message>, called: Instant) {
        let returned = Instant::now();
        let times = (called, returned);
        let deliveries = messages.iter();
        let deliveries = deliveries.map(|message| Delivery::new(&self.member, message, times));
        self.work.record.delivered(deliveries);
        for message in messages {
            match &self.pool {
                Some(pool) => pool.send((message, returned)).unwrap(),
                None => self.work.process(&message),
            }
        }
    }
}
