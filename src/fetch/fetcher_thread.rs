//! Fetches from one broker by long polls.

mod missing_offset;
mod offsets;
mod truncation;

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use std::{mem, thread};

use crossbeam_channel::{Receiver, Sender, bounded, select};
use parking_lot::Mutex;

use crate::cluster::{Broker, TopicPartition};
use crate::error::Error;
use crate::events::Event;
use crate::fetch::chunk_queue::TURN_RENEWAL;
use crate::fetch::fetch_context::FetchContext;
use crate::fetch::fetch_failure::FetchFailure;
use crate::fetch::fetch_plan::FetchPlan;
use crate::fetch::fetch_position::FetchPosition;
use crate::fetch::partition_topic_info::PartitionTopicInfo;
use crate::fetch::pending_fetch::FetchOutcome;
use crate::fetch::requested_partitions::RequestedPartitions;
use crate::net::{FetchSession, ProtocolVersion, SimpleConsumer, SimpleConsumerOptions};
use crate::thread::{ShutdownableThread, StopSignal};

/// A thread that fetches its partitions from one broker until it is stopped.
pub(crate) struct FetcherThread {
    broker: Broker,
    version: ProtocolVersion,
    shared: Arc<FetcherState>,
    thread: ShutdownableThread,
}

/// The state that the thread shares with its owner.
struct FetcherState {
    /// In the order of requests. Partitions that delivered move to the end.
    partitions: Mutex<VecDeque<Arc<PartitionTopicInfo>>>,
    /// Partitions added since the last request.
    added: Mutex<Vec<TopicPartition>>,
    requested: RequestedPartitions,
    consumer: SimpleConsumer,
    /// Wakes the thread when it has nothing to request.
    wake: Sender<()>,
}

impl FetcherState {
    fn take_partitions(&self) -> VecDeque<Arc<PartitionTopicInfo>> {
        mem::take(&mut *self.partitions.lock())
    }

    /// Removes partitions that failed. Returns the ones still here, which the leader finder has not moved.
    fn remove_failed(
        &self,
        mut failed: Vec<(Arc<PartitionTopicInfo>, FetchFailure)>,
    ) -> Vec<(Arc<PartitionTopicInfo>, FetchFailure)> {
        let mut partitions = self.partitions.lock();
        let present: HashSet<_> = partitions.iter().map(Arc::as_ptr).collect();
        failed.retain(|(info, _)| present.contains(&Arc::as_ptr(info)));
        let lost: HashSet<_> = failed.iter().map(|(info, _)| Arc::as_ptr(info)).collect();
        partitions.retain(|info| !lost.contains(&Arc::as_ptr(info)));
        failed
    }
}

impl FetcherThread {
    pub(crate) fn start(
        name: String,
        broker: Broker,
        version: ProtocolVersion,
        context: FetchContext,
    ) -> Result<Self, Error> {
        let options = SimpleConsumerOptions {
            receive_buffer_bytes: context.config().socket_receive_buffer_bytes().unwrap_or(0),
            broker_version: version,
            ..SimpleConsumerOptions::of(context.config())
        };
        let (wake, woken) = bounded(1);
        let shared = Arc::new(FetcherState {
            partitions: Mutex::default(),
            added: Mutex::default(),
            requested: RequestedPartitions::default(),
            consumer: SimpleConsumer::new(broker.address.clone(), options)?,
            wake,
        });
        let fetcher = Fetcher {
            broker: broker.clone(),
            shared: Arc::clone(&shared),
            woken,
            context,
        };
        let thread = ShutdownableThread::start(name, move |stop| fetcher.run(&stop))?;
        Ok(Self {
            broker,
            version,
            shared,
            thread,
        })
    }

    /// Whether it is connected to this address of the broker, and uses this version.
    pub(crate) fn is_for(&self, broker: &Broker, version: ProtocolVersion) -> bool {
        self.broker == *broker && self.version == version
    }

    pub(crate) fn broker(&self) -> &Broker {
        &self.broker
    }

    /// How long the broker has sent nothing after a response was due.
    pub(crate) fn silence(&self) -> Duration {
        self.shared.consumer.silence()
    }

    pub(crate) fn name(&self) -> &str {
        self.thread.name()
    }

    /// Adds a partition. The next request includes it.
    pub(crate) fn add(&self, info: Arc<PartitionTopicInfo>) {
        info.leaders().record_change();
        // First, so that the request that includes the partition can start a new fetch session.
        let partition = info.topic_partition().clone();
        self.shared.added.lock().push(partition);
        self.shared.partitions.lock().push_back(info);
        let _ = self.shared.wake.try_send(());
    }

    /// Removes a partition, and releases the room that a request has reserved for it.
    pub(crate) fn remove(&self, topic_partition: &TopicPartition) {
        self.shared
            .partitions
            .lock()
            .retain(|info| info.topic_partition() != topic_partition);
        self.shared.requested.release(topic_partition);
    }

    pub(crate) fn partitions(&self) -> Vec<Arc<PartitionTopicInfo>> {
        self.shared.partitions.lock().iter().cloned().collect()
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.shared.partitions.lock().is_empty()
    }

    /// Whether the thread has ended without being stopped.
    pub(crate) fn is_dead(&self) -> bool {
        self.thread.is_finished()
    }

    /// Removes and returns all partitions, for the leader finder.
    pub(crate) fn take_partitions(&self) -> VecDeque<Arc<PartitionTopicInfo>> {
        self.shared.take_partitions()
    }

    /// Signals the thread to end, and interrupts its socket. Does not wait (KAFKA-4319).
    pub(crate) fn signal_stop(&self) {
        self.thread.signal_stop();
        self.shared.consumer.close();
    }
}

impl Drop for FetcherThread {
    fn drop(&mut self) {
        self.signal_stop();
    }
}

/// The body of the thread.
struct Fetcher {
    broker: Broker,
    shared: Arc<FetcherState>,
    woken: Receiver<()>,
    context: FetchContext,
}

impl Fetcher {
    fn run(&self, stop: &StopSignal) {
        let _hand_off = HandOffOnPanic(self);
        log::debug!("fetching from broker {}", self.broker);
        let mut session = FetchSession::new();
        let mut is_verified = false;
        while !stop.is_stopped() {
            // The fetch after a verification may need a connection, too. Another verification would delay it forever.
            if !mem::take(&mut is_verified) {
                self.detect_restart();
            }
            let plan = self.plan();
            if !plan.unresolved.is_empty() {
                self.resolve(&plan.unresolved, stop);
            } else if !plan.unverified.is_empty() {
                self.verify(&plan.unverified, stop);
                is_verified = true;
            } else if !plan.ends_wanted.is_empty() {
                self.find_ends(&plan.ends_wanted, stop);
            } else if plan.is_empty() {
                let backoff = self.context.config().refresh_leader_backoff();
                self.wait(backoff.clamp(Duration::from_millis(1), TURN_RENEWAL), stop);
            } else {
                let outcome = self.fetch(&mut session, plan);
                self.complete(outcome, stop);
            }
        }
    }

    /// Records a possible restart of the broker, which can lose the end of its logs.
    fn detect_restart(&self) {
        if self.shared.consumer.needs_connection() {
            let partitions = self.shared.partitions.lock();
            partitions
                .iter()
                .for_each(|info| info.leaders().record_change());
        }
    }

    /// Plans the next request: every partition with a position, and with room in its stream's queue.
    fn plan(&self) -> FetchPlan {
        let fetch_size = self.context.config().fetch_message_max_bytes();
        let mut plan = FetchPlan::new(fetch_size, self.context.config().fetch_wait_max());
        let mut partitions = self.shared.partitions.lock();
        partitions.retain(|info| match info.position_or_wake(&self.shared.wake) {
            FetchPosition::Revoked => false,
            FetchPosition::Waiting => true,
            FetchPosition::AtEnd => {
                // This may have been the last partition for which the stream waits.
                info.queue().nudge();
                true
            }
            FetchPosition::Unresolved { epoch } => {
                plan.unresolved.push((Arc::clone(info), epoch));
                true
            }
            FetchPosition::Unverified(position) => {
                plan.unverified.push((Arc::clone(info), position));
                true
            }
            FetchPosition::EndWanted => {
                plan.ends_wanted.push(Arc::clone(info));
                true
            }
            FetchPosition::At { offset, epoch } => {
                plan.add(info, offset, epoch, &self.shared.wake);
                true
            }
        });
        plan
    }

    fn wait(&self, most: Duration, stop: &StopSignal) {
        select! {
            recv(self.woken) -> _ => {}
            recv(stop.receiver()) -> _ => {}
            default(most) => {}
        }
    }

    fn fetch(&self, session: &mut FetchSession, plan: FetchPlan) -> FetchOutcome {
        let pending = plan.into_request(self.context.config(), &self.shared.requested);
        for partition in self.shared.added.lock().drain(..) {
            session.restart_for(&partition);
        }
        pending.send(&self.context, |request, sink| {
            self.shared.consumer.fetch_into(session, request, sink)
        })
    }

    /// Releases failed partitions, resets offsets that are out of range, or pauses.
    fn complete(&self, outcome: FetchOutcome, stop: &StopSignal) {
        self.take_turns(&outcome);
        if outcome.error.is_none() {
            self.report_recovered(&outcome);
        }
        match outcome.error {
            None if outcome.partitions.is_empty() => self.wait(outcome.idle_pause, stop),
            None => {
                self.release(outcome.partitions.failed);
                self.resolve(&outcome.partitions.out_of_range, stop);
            }
            Some(_) if stop.is_stopped() => {}
            Some(error) => {
                self.context.stats().fetch_failures.increment();
                let all = self.shared.partitions.lock().iter().cloned().collect();
                self.release_all(all, &error, stop);
            }
        }
    }

    /// Moves omitted partitions to the front, and partitions with messages to the end.
    ///
    /// Otherwise a partition could keep the queue's room from the others.
    fn take_turns(&self, outcome: &FetchOutcome) {
        let delivered = &outcome.partitions.delivered;
        let delivered: HashSet<_> = delivered.iter().map(Arc::as_ptr).collect();
        let mut partitions = self.shared.partitions.lock();
        partitions.make_contiguous().sort_by_key(|info| {
            let info = Arc::as_ptr(info);
            (delivered.contains(&info), outcome.requested.contains(&info))
        });
    }

    /// Passes partitions to the leader finder. Reports each reason with the partitions for which it is new.
    fn release(&self, failed: Vec<(Arc<PartitionTopicInfo>, FetchFailure)>) {
        let failed = self.shared.remove_failed(failed);
        let count = u64::try_from(failed.len()).unwrap_or(u64::MAX);
        self.context.stats().partition_errors.add(count);
        let leaderless = &self.context.leaderless;
        let mut by_reason: BTreeMap<&str, Vec<TopicPartition>> = BTreeMap::new();
        for (info, failure) in &failed {
            let of = info.topic_partition();
            if leaderless.record_failure(of, &failure.reason, failure.report_delay) {
                by_reason
                    .entry(&failure.reason)
                    .or_default()
                    .push(of.clone());
            }
        }
        for (reason, partitions) in by_reason {
            self.context.report(Event::FetchFailed {
                address: self.broker.address.clone(),
                partitions,
                reason: reason.to_owned(),
            });
        }
        leaderless.add(failed.into_iter().map(|(info, _)| info));
    }

    /// Passes the partitions of a failed request to the leader finder, and pauses.
    fn release_all(&self, infos: Vec<Arc<PartitionTopicInfo>>, error: &Error, stop: &StopSignal) {
        let reason = error.chain();
        self.context.metadata.request_refresh();
        let failed = infos.into_iter().map(|info| (info, reason.as_str().into()));
        self.release(failed.collect());
        stop.pause(self.context.config().refresh_leader_backoff());
    }

    /// Reports partitions that are fetched again after a failure.
    fn report_recovered(&self, outcome: &FetchOutcome) {
        let failed = outcome.partitions.failed.iter().map(|(info, _)| info);
        let out_of_range = outcome.partitions.out_of_range.iter().map(|(info, _)| info);
        let refused: HashSet<_> = failed.chain(out_of_range).map(Arc::as_ptr).collect();
        let recovered = {
            let partitions = self.shared.partitions.lock();
            let fetched = partitions.iter().filter(|info| {
                let info = Arc::as_ptr(info);
                outcome.requested.contains(&info) && !refused.contains(&info)
            });
            let leaderless = &self.context.leaderless;
            leaderless.record_fetched(fetched.map(|info| info.topic_partition()))
        };
        if !recovered.is_empty() {
            self.context.report(Event::FetchingFrom {
                broker: self.broker.clone(),
                partitions: recovered,
            });
        }
    }
}

/// Passes the partitions to the leader finder if the fetcher panics. The leader finder starts another fetcher.
struct HandOffOnPanic<'a>(&'a Fetcher);

impl Drop for HandOffOnPanic<'_> {
    fn drop(&mut self) {
        if thread::panicking() {
            let all = self.0.shared.take_partitions();
            self.0.context.leaderless.add(all);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::fetch::tests::FetchHarness;
    use crate::fetch::{ChunkQueue, LeaderlessPartitions};
    use crate::net::fake_broker::closed_port;

    use super::*;

    fn info(partition: i32) -> Arc<PartitionTopicInfo> {
        let of = TopicPartition::new("orders", partition);
        PartitionTopicInfo::new(of, ChunkQueue::new(1, 1), Some(0))
    }

    /// Returns a fetcher of `info` that does not run.
    fn fetcher_of(info: Arc<PartitionTopicInfo>, harness: &FetchHarness) -> Fetcher {
        let address = closed_port();
        let (wake, woken) = bounded(1);
        let consumer = SimpleConsumer::new(address.clone(), SimpleConsumerOptions::default());
        Fetcher {
            broker: Broker { id: 0, address },
            shared: Arc::new(FetcherState {
                added: Mutex::default(),
                requested: RequestedPartitions::default(),
                partitions: Mutex::new(VecDeque::from([info])),
                consumer: consumer.unwrap(),
                wake,
            }),
            woken,
            context: FetchContext {
                leaderless: LeaderlessPartitions::new(),
                ..harness.context.clone()
            },
        }
    }

    #[test]
    fn ignores_the_failure_of_a_partition_that_has_moved() {
        let harness = FetchHarness::start(&[], []);
        let (moved, present) = (info(0), info(1));
        let fetcher = fetcher_of(Arc::clone(&present), &harness);
        let failed = [moved, Arc::clone(&present)].map(|info| (info, "refused".into()));
        fetcher.release(failed.into());
        assert_eq!(harness.await_failed(), [present.topic_partition().clone()]);
        assert_eq!(fetcher.context.leaderless.snapshot().len(), 1);
    }

    #[test]
    fn leader_finder_gets_the_partitions_after_a_panic() {
        // Kafka 0.8.2.2: a fetcher that died kept its partitions.
        let harness = FetchHarness::start(&[], []);
        let info = info(0);
        let of = info.topic_partition().clone();
        let fetcher = fetcher_of(info, &harness);
        let leaderless = Arc::clone(&fetcher.context.leaderless);
        let thread = thread::spawn(move || {
            let _hand_off = HandOffOnPanic(&fetcher);
            panic!("on purpose");
        });
        assert!(thread.join().is_err());
        let left: Vec<_> = leaderless.snapshot();
        assert_eq!(left.len(), 1);
        assert_eq!(*left[0].topic_partition(), of);
    }
}
