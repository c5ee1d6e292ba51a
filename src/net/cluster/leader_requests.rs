//! Sends a request about many partitions to their leaders, so that a bad partition or broker fails only itself.

use std::collections::BTreeMap;
use std::mem;
use std::ops::Range;
use std::time::Duration;

use crate::cluster::{Broker, TopicPartition, topic_names};
use crate::config::{ConsumerConfig, IsolationLevel};
use crate::error::{Error, ErrorCode};
use crate::net::broker::canceller::CallEnd;
use crate::net::broker::simple_consumer::{
    FoundOffset, OffsetMap, SimpleConsumer, TimeBound, TimeLookup,
};
use crate::net::broker::simple_consumer_options::SimpleConsumerOptions;
use crate::net::cluster::cluster_metadata::{ClusterMetadata, means_stale};
use crate::net::cluster::cluster_view::ClusterView;
use crate::net::cluster::metadata_round::Confirmation;
use crate::net::cluster::partition_results::PartitionResults;
use crate::protocol::OffsetTime;
use crate::sync;
use crate::thread::StopSignal;

/// The pause before another request to a leader whose offsets are not available.
const UNAVAILABLE_PAUSE: Duration = Duration::from_millis(100);

/// The response of one leader.
type OfLeader<T> = Result<BTreeMap<TopicPartition, T>, Error>;

/// Requests to leaders, in the calling thread.
pub(crate) struct LeaderRequests<'a> {
    pub(crate) metadata: &'a ClusterMetadata,
    pub(crate) options: SimpleConsumerOptions,
    pub(crate) stop: &'a StopSignal,
}

impl<'a> LeaderRequests<'a> {
    /// Calls `request` with each leader and its part of `partitions`, and again where the leader may have moved.
    ///
    /// # Errors
    ///
    /// Only errors that concern all partitions: no metadata, invalid options, or a stop.
    pub(crate) fn send<T>(
        &self,
        partitions: &[TopicPartition],
        request: impl Fn(&SimpleConsumer, &[TopicPartition]) -> OfLeader<T>,
    ) -> Result<PartitionResults<T>, Error> {
        let mut results = PartitionResults::of(BTreeMap::new());
        if partitions.is_empty() {
            return Ok(results);
        }
        let first = self.metadata.view_of(partitions, self.stop)?;
        self.round(&first, partitions.to_vec(), &request, false, &mut results)?;
        if !results.failed.iter().any(|(_, it)| can_have_moved(it)) {
            return Ok(results);
        }
        self.metadata.request_refresh();
        let view = match self.metadata.view_of(partitions, self.stop) {
            Err(_) if !results.found.is_empty() && !self.stop.is_stopped() => return Ok(results),
            view => view?,
        };
        let mut again = Vec::new();
        results.failed.retain_mut(|(failed, error)| {
            // The client has tried this broker twice, and each further try could take the socket timeout.
            let is_lost = matches!(error, Error::Broker { .. });
            again.extend(failed.extract_if(.., |partition| {
                can_have_moved(error)
                    && !(is_lost && view.leader(partition) == first.leader(partition))
            }));
            !failed.is_empty()
        });
        self.round(&view, again, &request, true, &mut results)?;
        if !results.failed.is_empty() {
            self.metadata.request_refresh();
        }
        for partition in results.failed.iter().filter_map(|(it, _)| it.first()) {
            let error = view.topic(partition.topic()).and_then(|it| it.error);
            self.metadata.warn_if_hidden(partition.topic(), error);
        }
        Ok(results)
    }

    pub(crate) fn new(
        metadata: &'a ClusterMetadata,
        config: &ConsumerConfig,
        stop: &'a StopSignal,
    ) -> Self {
        let options = SimpleConsumerOptions::of(config);
        Self {
            metadata,
            options,
            stop,
        }
    }

    /// Returns offsets that miss no message of their time or later. See [`TimeLookup::starts`].
    pub(crate) fn starts(
        &self,
        times: &BTreeMap<TopicPartition, OffsetTime>,
        bound: TimeBound,
        isolation: IsolationLevel,
    ) -> Result<PartitionResults<FoundOffset>, Error> {
        let partitions = Vec::from_iter(times.keys().cloned());
        if !partitions.is_empty() {
            let topics = topic_names(&partitions);
            self.metadata
                .confirm(&topics, Confirmation::Required, self.stop)?;
        }
        self.send(&partitions, |leader, led| {
            let times = led
                .iter()
                .filter_map(|partition| Some((partition.clone(), *times.get(partition)?)));
            TimeLookup::new(leader, isolation).starts(&times.collect(), bound)
        })
    }

    /// Returns the start or the readable end of each log.
    pub(crate) fn offsets(
        &self,
        partitions: &[TopicPartition],
        time: OffsetTime,
        isolation: IsolationLevel,
    ) -> Result<PartitionResults<i64>, Error> {
        let found = self.send(partitions, |leader, led| {
            let times = led.iter().map(|it| (it.clone(), time)).collect();
            TimeLookup::new(leader, isolation).ends(&times, &OffsetMap::new())
        })?;
        Ok(found.map(|it| it.offset))
    }

    /// Returns the start and the readable end of each log.
    pub(crate) fn ranges(
        &self,
        partitions: &[TopicPartition],
        isolation: IsolationLevel,
    ) -> Result<PartitionResults<Range<i64>>, Error> {
        let starts = self.offsets(partitions, OffsetTime::Earliest, isolation)?;
        let mut ranges = starts.map(|start| start..start);
        // An open transaction can begin before the start.
        ranges.refine(
            |rest| self.offsets(rest, OffsetTime::Latest, isolation),
            |range, end| range.end = range.start.max(end),
        )?;
        Ok(ranges)
    }

    /// Calls each leader in `view`. Waits up to the socket timeout while a high watermark is too low (KIP-207).
    fn round<T>(
        &self,
        view: &ClusterView,
        partitions: Vec<TopicPartition>,
        request: &impl Fn(&SimpleConsumer, &[TopicPartition]) -> OfLeader<T>,
        is_last: bool,
        results: &mut PartitionResults<T>,
    ) -> Result<(), Error> {
        let deadline = sync::now() + self.options.socket_timeout;
        for (leader, mut led) in by_leader(view, partitions, &mut results.failed) {
            while !led.is_empty() {
                let error = match request(&self.client(view, leader)?, &led) {
                    Ok(found) => {
                        results.found.extend(found);
                        break;
                    }
                    Err(Error::Closed) => return Err(Error::Closed),
                    Err(error) => error,
                };
                let is_early = matches!(
                    error,
                    Error::Partition {
                        code: ErrorCode::OffsetNotAvailable,
                        ..
                    }
                );
                if is_early && sync::now() < deadline && self.stop.wait(UNAVAILABLE_PAUSE) {
                    continue;
                }
                // After an election, a request without each moved partition in turn would take long.
                results.failed.push(if is_last || !can_have_moved(&error) {
                    take_concerned(&mut led, error)
                } else {
                    (mem::take(&mut led), error)
                });
            }
        }
        Ok(())
    }

    fn client(&self, view: &ClusterView, leader: &Broker) -> Result<SimpleConsumer, Error> {
        let options = self.options.with_version(view.broker_version(leader.id));
        options.check()?;
        let (pool, end) = (self.metadata.connections(), CallEnd::at(self.stop));
        Ok(SimpleConsumer::over(pool.lend(leader, options, &end)))
    }
}

/// Groups `partitions` by their leader. Adds those without one to `failed`.
fn by_leader<'v>(
    view: &'v ClusterView,
    partitions: Vec<TopicPartition>,
    failed: &mut Vec<(Vec<TopicPartition>, Error)>,
) -> BTreeMap<&'v Broker, Vec<TopicPartition>> {
    let mut of_leaders: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for partition in partitions {
        if let Some(leader) = view.leader(&partition) {
            of_leaders.entry(leader).or_default().push(partition);
            continue;
        }
        let (topic, nearest) = (partition.topic().to_owned(), None);
        let error = match view.topic(&topic).map(|it| it.error) {
            Some(Some(ErrorCode::TopicAuthorizationFailed)) => {
                Error::TopicDenied { topic, nearest }
            }
            Some(Some(ErrorCode::UnknownTopicOrPartition)) | None => {
                Error::UnknownTopic { topic, nearest }
            }
            Some(_) => Error::NoLeader {
                topic_partition: partition.clone(),
            },
        };
        match failed.last_mut() {
            Some((alike, Error::TopicDenied { topic, .. } | Error::UnknownTopic { topic, .. }))
                if topic == partition.topic() =>
            {
                alike.push(partition)
            }
            _ => failed.push((vec![partition], error)),
        }
    }
    of_leaders
}

/// Removes the partitions that `error` concerns from `led`: one, those of a topic, or all.
fn take_concerned(led: &mut Vec<TopicPartition>, error: Error) -> (Vec<TopicPartition>, Error) {
    match &error {
        Error::Partition {
            topic_partition: partition,
            code,
            ..
        } if led.contains(partition) => {
            if *code != ErrorCode::TopicAuthorizationFailed {
                return (led.extract_if(.., |it| it == partition).collect(), error);
            }
            let (topic, nearest) = (partition.topic().to_owned(), None);
            let denied = led.extract_if(.., |it| it.topic() == topic).collect();
            (denied, Error::TopicDenied { topic, nearest })
        }
        _ => (mem::take(led), error),
    }
}

/// Whether a request to a leader can have failed because the metadata was outdated.
fn can_have_moved(error: &Error) -> bool {
    match error {
        Error::Partition { code, .. } => means_stale(*code),
        Error::Broker { .. }
        | Error::Response { .. }
        | Error::NoLeader { .. }
        | Error::UnknownTopic { .. } => true,
        _ => false,
    }
}
