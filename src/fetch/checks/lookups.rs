//! Requests the offsets that a partition needs before it can be fetched.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use crate::config::{AutoOffsetReset, IsolationLevel, OnBadMessage};
use crate::error::{Error, ErrorCode, StreamError};
use crate::events::Event;
use crate::fetch::checks::log_checks::{check_leaders, check_topic_ids};
use crate::fetch::fetch_context::FetchContext;
use crate::fetch::fetch_failure::{Failures, FetchFailure};
use crate::net::LeaderConnection;
use crate::partition::{LookupTicket, UnverifiedPosition, bad_messages, jobs};
use crate::protocol::{
    EpochEndOffset, EpochOfPartition, OffsetForLeaderEpochRequest, OffsetTime, Replica,
};
use crate::queue::PartitionTopicInfo;
use crate::sync;
use crate::thread::StopSignal;

/// Partitions, each with the position for which it needs an offset.
pub(crate) type Wanted<T> = Vec<(Arc<PartitionTopicInfo>, T)>;

/// A request for offsets.
pub(crate) enum Lookup {
    /// Where partitions without a usable offset continue, by `auto.offset.reset`.
    Starts(Wanted<LookupTicket>),
    /// As `Starts`, for offsets that are out of range. First excludes that the log or its leader is the wrong one.
    Resets(Wanted<LookupTicket>),
    /// Whether topics were created again.
    Ids(Wanted<LookupTicket>),
    /// Whether a new leader has lost messages that were fetched from an earlier one (KIP-320).
    Verify(Wanted<UnverifiedPosition>),
}

/// Sends lookups to a leader, and applies the responses.
pub(crate) struct Lookups<'a> {
    pub(crate) leader: &'a dyn LeaderConnection,
    /// The id of the leader.
    pub(crate) broker: i32,
    pub(crate) context: &'a FetchContext,
    pub(crate) stop: &'a StopSignal,
}

impl Lookups<'_> {
    /// Returns the partitions that have failed.
    pub(crate) fn send(&self, lookup: &Lookup) -> Failures {
        let mut failed = match lookup {
            Lookup::Starts(wanted) => self.find_starts(wanted),
            Lookup::Resets(wanted) => self.find_resets(wanted.clone()),
            Lookup::Ids(wanted) => check_topic_ids(wanted, self),
            Lookup::Verify(wanted) => self.verify(wanted),
        };
        // The stop of a fetcher ends its requests, which is no failure.
        failed.retain(|_| !self.stop.is_stopped());
        failed
    }

    fn find_resets(&self, mut wanted: Wanted<LookupTicket>) -> Failures {
        let mut failed = Failures::new();
        for check in [check_leaders, check_topic_ids] {
            failed.extend(check(&wanted, self));
            let omitted: HashSet<_> = failed.iter().map(|(it, _)| it.topic_partition()).collect();
            wanted.retain(|(info, _)| !omitted.contains(info.topic_partition()));
        }
        failed.extend(self.find_starts(&wanted));
        failed
    }

    /// Passes each result of a response to `apply`, with its partition. Returns the partitions that have failed.
    pub(super) fn apply<T: Copy, R>(
        &self,
        wanted: &Wanted<T>,
        response: Result<Vec<R>, Error>,
        mut apply: impl FnMut(&Arc<PartitionTopicInfo>, T, R) -> Result<(), FetchFailure>,
    ) -> Failures {
        let results = match response {
            _ if self.stop.is_stopped() => return Vec::new(),
            Ok(results) => results,
            Err(error) => {
                self.context.metadata.request_refresh();
                let failure = FetchFailure::from(error.chain());
                let infos = wanted.iter().map(|(info, _)| Arc::clone(info));
                return infos.map(|info| (info, failure.clone())).collect();
            }
        };
        let results = wanted.iter().zip(results);
        let failed = results.filter_map(|((info, position), result)| {
            Some((Arc::clone(info), apply(info, *position, result).err()?))
        });
        failed.collect()
    }

    fn find_starts(&self, wanted: &Wanted<LookupTicket>) -> Failures {
        let configured = self.context.config().auto_offset_reset();
        let mut by_rule: BTreeMap<AutoOffsetReset, Wanted<LookupTicket>> = BTreeMap::new();
        for (info, ticket) in wanted {
            let rule = info.update(|state| state.rule(configured));
            by_rule
                .entry(rule)
                .or_default()
                .push((Arc::clone(info), *ticket));
        }
        let failed = by_rule.iter().flat_map(|(rule, wanted)| match rule {
            AutoOffsetReset::Smallest => {
                let starts = self.list_offsets(wanted, OffsetTime::Earliest);
                self.apply(wanted, starts, |info, ticket, start| {
                    self.reset_to_start(info, ticket, start?)
                })
            }
            AutoOffsetReset::Largest => self.find_largest(wanted),
            AutoOffsetReset::None => self.report_missing(wanted),
        });
        failed.collect()
    }

    /// Continues at the ends of the logs. A job does not pass its limit, and skips no message after an expired offset.
    fn find_largest(&self, wanted: &Wanted<LookupTicket>) -> Failures {
        let limit_of = |info: &Arc<PartitionTopicInfo>| info.update(|state| state.end.offset());
        let needs_start =
            |(info, ticket): &(Arc<PartitionTopicInfo>, LookupTicket)| match limit_of(info) {
                // The offset may have expired. Without one, the job knows the start.
                Some(_) => ticket.offset.is_some(),
                None => info.update(|state| state.first_start.is_some_and(|it| it.needs_count())),
            };
        let time = self.largest_time();
        let found = self.list_offsets(wanted, time).and_then(|ends| {
            let mut starts = Vec::new();
            if wanted.iter().any(needs_start) {
                starts = self.list_offsets(wanted, OffsetTime::Earliest)?;
            }
            let mut starts = starts.into_iter();
            Ok(ends.into_iter().map(|end| (starts.next(), end)).collect())
        });
        self.apply(wanted, found, |info, ticket, (start, end)| {
            let (start, limit) = (start.transpose()?, limit_of(info));
            if let (Some(offset), Some(start), Some(_)) = (ticket.offset, start, limit)
                && offset < start
            {
                return self.reset_to_start(info, ticket, start);
            }
            let to = end?.min(limit.unwrap_or(i64::MAX));
            let now = sync::now();
            info.update(|state| {
                let start = state.end.span().map(|it| it.start).or(start);
                if state.awaits(ticket)
                    && let Some(first) = &mut state.first_start
                {
                    first.count(start.unwrap_or(to)..to, now);
                }
            });
            self.reset(info, ticket, to)
        })
    }

    /// Returns the end of the log, or the time of `by_duration`.
    fn largest_time(&self) -> OffsetTime {
        let Some(duration) = self.context.config().reset_duration() else {
            return OffsetTime::Latest;
        };
        let millis = i64::try_from(duration.as_millis()).unwrap_or(i64::MAX);
        OffsetTime::Timestamp((sync::unix_millis() - millis).max(0))
    }

    /// Continues at the `start` of the log, unless that skips messages of a job.
    fn reset_to_start(
        &self,
        info: &Arc<PartitionTopicInfo>,
        ticket: LookupTicket,
        start: i64,
    ) -> Result<(), FetchFailure> {
        let Some(to) = info.update(|state| jobs::limit_reset(state, ticket, start)) else {
            info.queue().nudge();
            return Ok(());
        };
        self.reset(info, ticket, to)
    }

    /// Continues at the offset `to`, which `auto.offset.reset` has chosen.
    fn reset(
        &self,
        info: &Arc<PartitionTopicInfo>,
        ticket: LookupTicket,
        to: i64,
    ) -> Result<(), FetchFailure> {
        let (is_futile, has_moved) = info.update(|state| {
            let is_futile = state.awaits(ticket) && state.reset.is_futile(ticket.offset, to);
            (is_futile, state.on_start(ticket, to))
        });
        if has_moved {
            self.context.stats().offset_resets.increment();
            log::debug!("{} starts at {to}", info.topic_partition());
            self.context.on_jumps([info]);
        }
        // The pause after a failure prevents a busy loop of resets.
        match ticket.offset.filter(|_| is_futile) {
            Some(from) => Err(format!("offset {from} is out of range").into()),
            None => Ok(()),
        }
    }

    /// Stops partitions whose rule is `none`. Their streams report the offset ranges of the logs.
    fn report_missing(&self, wanted: &Wanted<LookupTicket>) -> Failures {
        // The ranges only complete the report, so failures do not matter.
        let [starts, ends] = [OffsetTime::Earliest, OffsetTime::Latest].map(|time| {
            let offsets = self.request_offsets(wanted, time, IsolationLevel::default());
            offsets
                .inspect_err(|error| log::debug!("cannot find the ends of logs: {}", error.chain()))
                .unwrap_or_default()
        });
        let logs = (0..wanted.len()).map(|index| match (starts.get(index), ends.get(index)) {
            (Some(Ok(start)), Some(Ok(end))) if start <= end => Some(*start..*end),
            _ => None,
        });
        self.apply(wanted, Ok(logs.collect()), |info, ticket, log| {
            let (of, offset) = (info.topic_partition(), ticket.offset);
            let within = log.as_ref().zip(offset);
            let is_within = within.is_some_and(|(log, it)| log.start <= it && it <= log.end);
            if is_within && info.update(|state| state.awaits(ticket)) {
                return Err("out of range within the log".into());
            }
            let event = Event::NoOffset {
                topic_partition: of.clone(),
                offset,
                log: log.clone(),
            };
            let error = StreamError::NoOffset {
                topic_partition: of.clone(),
                offset,
                log,
            };
            let is_stopped = info.update(|state| {
                let is_stopped = state.on_no_offset(ticket, error);
                is_stopped.then(|| {
                    bad_messages::on_report(state, &event, OnBadMessage::Fail, sync::now())
                })
            });
            if is_stopped.is_some() {
                self.context.report(event);
            }
            Ok(())
        })
    }

    /// Requests the start or the end of each log.
    fn list_offsets(
        &self,
        wanted: &Wanted<LookupTicket>,
        time: OffsetTime,
    ) -> Result<Vec<Result<i64, FetchFailure>>, Error> {
        let failure = |error| match error {
            Error::Partition { code, .. } => self
                .context
                .broker_failure(code, format!("no offset: {code}")),
            error => {
                self.context.metadata.request_refresh();
                error.to_string().into()
            }
        };
        let offsets =
            self.request_offsets(wanted, time, self.context.config().isolation_level())?;
        Ok(offsets.into_iter().map(|it| it.map_err(failure)).collect())
    }

    fn request_offsets(
        &self,
        wanted: &Wanted<LookupTicket>,
        time: OffsetTime,
        isolation: IsolationLevel,
    ) -> Result<Vec<Result<i64, Error>>, Error> {
        let partitions: Vec<_> = wanted
            .iter()
            .map(|(it, _)| {
                (
                    it.topic_partition(),
                    it.update(|state| state.leaders.epoch()),
                )
            })
            .collect();
        self.leader.list_offsets(&partitions, time, isolation)
    }

    /// Requests where the leader epochs of the last batches end in this broker's logs.
    fn verify(&self, wanted: &Wanted<UnverifiedPosition>) -> Failures {
        let partitions = wanted.iter().map(|(info, position)| EpochOfPartition {
            topic_partition: info.topic_partition().clone(),
            current_leader_epoch: info.update(|state| state.leaders.epoch()),
            leader_epoch: position.last_batch.leader_epoch,
        });
        let partitions = partitions.collect();
        let response = self.leader.epoch_end_offsets(&OffsetForLeaderEpochRequest {
            replica: Replica::Consumer,
            partitions,
        });
        if let Err(Error::UnsupportedVersion { .. }) = response {
            // The broker is older than 0.11.
            for (info, position) in wanted {
                info.update(|state| state.on_verified(position.ticket));
            }
            return Vec::new();
        }
        let ends = response.map(|response| {
            let ends = response.partitions.into_iter();
            let mut ends: HashMap<_, _> = ends.map(|it| (it.topic_partition.clone(), it)).collect();
            wanted
                .iter()
                .map(|(info, _)| ends.remove(info.topic_partition()))
                .collect()
        });
        self.apply(
            wanted,
            ends,
            |info, position, end: Option<EpochEndOffset>| {
                self.compare(
                    info,
                    position,
                    &end.ok_or("left out of the response with epochs")?,
                )
            },
        )
    }

    /// Continues at the end of the log that the two leaders have in common.
    fn compare(
        &self,
        info: &Arc<PartitionTopicInfo>,
        position: UnverifiedPosition,
        end: &EpochEndOffset,
    ) -> Result<(), FetchFailure> {
        let divergence = match end.error {
            None => position.divergence(end.leader_epoch, end.end_offset),
            // With ACLs, brokers up to 2.0 allow the request to other brokers only.
            Some(ErrorCode::ClusterAuthorizationFailed | ErrorCode::TopicAuthorizationFailed) => {
                None
            }
            Some(code) => {
                let reason = format!("no end of the leader epoch: {code}");
                return Err(self.context.broker_failure(code, reason));
            }
        };
        let ticket = position.ticket;
        match divergence {
            None => {
                let applies = info.update(|state| {
                    state.on_verified(ticket);
                    state.awaits(ticket)
                });
                if applies && end.error.is_none() && position.lacks_stored_epoch(end.leader_epoch) {
                    self.context.report(Event::StoredEpochMissing {
                        topic_partition: info.topic_partition().clone(),
                        offset: ticket.offset,
                        leader_epoch: position.last_batch.leader_epoch,
                    });
                }
            }
            Some(to) if info.update(|state| state.on_truncation(ticket, to)) => {
                self.context.on_jumps([info]);
            }
            Some(_) => {}
        }
        Ok(())
    }
}
