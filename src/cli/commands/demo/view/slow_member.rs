//! A member with small queues and a slow application, so that the eye can follow its offsets.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;
use std::{io, thread};

use kafka_zk_consumer::monitoring::Event;
use kafka_zk_consumer::{BatchLimits, ConsumerConnector, MessageStream};

use crate::cli::commands::demo::demo_cluster::TOPIC;
use crate::cli::commands::demo::demo_member::{config, read_batch};
use crate::cli::commands::demo::ledger::Ledger;
use crate::cli::commands::demo::view::zookeeper_link::ZooKeeperLink;
use crate::cli::exit_error::ExitError;

pub(super) const STREAMS: usize = 2;

/// `queued.max.message.chunks`.
pub(super) const QUEUE_CHUNKS: usize = 8;

/// `fetch.message.max.bytes`. A message set of this size has three messages.
const FETCH_BYTES: i32 = 100;

pub(super) const SESSION_TIMEOUT: Duration = Duration::from_secs(3);

/// Time that the application needs for a message.
const WORK: Duration = Duration::from_millis(30);

/// Longest wait of a fetcher or a stream for messages. Long, because 20 members have 100 such threads.
const IDLE_WAIT: Duration = Duration::from_millis(500);

/// The thread of the member that has a partition.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Holder {
    /// The fetcher of this broker.
    Fetcher(i32),
    /// The leader finder, after a failure of the fetcher of this broker.
    LeaderFinder(i32),
}

/// A connector, and the threads of its streams. Dropping it leaves the group.
pub(super) struct SlowMember {
    pub(super) name: String,
    pub(super) connector: ConsumerConnector,
    pub(super) link: ZooKeeperLink,
    /// By partition, as the events report it.
    pub(super) holders: BTreeMap<i32, Holder>,
    /// Whether the application has stopped reading the first stream.
    is_stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<Result<(), ExitError>>>,
}

impl SlowMember {
    /// Returns before the first rebalance, which can wait for a crashed member.
    pub(super) fn start(
        name: String,
        zookeeper_port: u16,
        ledger: &Arc<Ledger>,
    ) -> Result<Self, ExitError> {
        let link = ZooKeeperLink::start(zookeeper_port).map_err(cannot_start)?;
        let config = config(&name, &link.address.to_string())
            .queued_max_message_chunks(QUEUE_CHUNKS)
            .fetch_message_max_bytes(FETCH_BYTES)
            .fetch_wait_max(IDLE_WAIT)
            .auto_commit_interval(Duration::from_secs(2))
            .zookeeper_session_timeout(SESSION_TIMEOUT)
            .zookeeper_connection_timeout(SESSION_TIMEOUT * 5)
            .rebalance_max_retries(1000);
        let connector = config
            .build()
            .and_then(ConsumerConnector::connect)
            .map_err(|error| ExitError::runtime("connecting", &error))?;
        let is_stopped = Arc::new(AtomicBool::new(false));
        let (joining, ledger, stop) = (connector.clone(), ledger.clone(), is_stopped.clone());
        let thread = thread::Builder::new().name(name.clone());
        let thread = thread.spawn(move || run(&joining, &ledger, &stop));
        Ok(Self {
            name,
            connector,
            link,
            holders: BTreeMap::new(),
            is_stopped,
            thread: Some(thread.map_err(cannot_start)?),
        })
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::Relaxed)
    }

    pub(super) fn set_stopped(&self, is_stopped: bool) {
        self.is_stopped.store(is_stopped, Ordering::Relaxed);
    }

    /// Returns the error once, if the member could not join.
    pub(super) fn take_failure(&mut self) -> Option<ExitError> {
        let thread = self.thread.take_if(|it| it.is_finished())?;
        thread.join().ok()?.err()
    }

    /// Returns the new events, without the first fetchers of partitions, which would displace their rebalance.
    pub(super) fn take_events(&mut self) -> Vec<Event> {
        let events = self.connector.events();
        let events = std::iter::from_fn(|| events.next_timeout(Duration::ZERO));
        events.filter(|event| self.follow(event)).collect()
    }

    /// Updates the holders. Returns `false` for a fetcher that replaces no other holder.
    fn follow(&mut self, event: &Event) -> bool {
        let before = self.holders.clone();
        match event {
            Event::FetchingFrom { broker, partitions } => {
                let holder = Holder::Fetcher(broker.id);
                let partitions = partitions.iter().map(|it| (it.partition(), holder));
                self.holders.extend(partitions);
                return before
                    .iter()
                    .any(|(topic_partition, it)| self.holders.get(topic_partition) != Some(it));
            }
            Event::FetchFailed { partitions, .. } => {
                for partition in partitions.iter().map(|it| it.partition()) {
                    if let Some(Holder::Fetcher(id)) = before.get(&partition) {
                        self.holders.insert(partition, Holder::LeaderFinder(*id));
                    }
                }
            }
            Event::RebalanceFinished { owned, .. } => {
                let is_owned = |number| owned.iter().any(|it| it.partition() == number);
                self.holders.retain(|number, _| is_owned(*number));
            }
            _ => {}
        }
        true
    }
}

impl Drop for SlowMember {
    fn drop(&mut self) {
        self.set_stopped(false);
        self.connector.shutdown();
        // The hook has printed a panic, and the shutdown causes the only error.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

/// Joins the group, and reads each stream in its own thread until the shutdown.
fn run(
    connector: &ConsumerConnector,
    ledger: &Ledger,
    is_stopped: &AtomicBool,
) -> Result<(), ExitError> {
    let streams = connector.create_message_streams([(TOPIC, STREAMS)]);
    let streams = streams.map_err(|error| ExitError::runtime("joining the group", &error))?;
    thread::scope(|scope| {
        for (number, stream) in streams.into_values().flatten().enumerate() {
            let is_stopped = move || number == 0 && is_stopped.load(Ordering::Relaxed);
            let thread = thread::Builder::new().name(format!("stream-{number}"));
            let thread = thread.spawn_scoped(scope, move || read(stream, ledger, is_stopped));
            thread.map_err(cannot_start)?;
        }
        Ok(())
    })
}

fn read(mut stream: MessageStream, ledger: &Ledger, is_stopped: impl Fn() -> bool) {
    let one = BatchLimits {
        messages: Some(1),
        ..IDLE_WAIT.into()
    };
    while is_stopped() || read_batch(&mut stream, one, ledger) {
        thread::sleep(WORK);
    }
}

fn cannot_start(error: io::Error) -> ExitError {
    ExitError::runtime("starting a member", &error)
}
