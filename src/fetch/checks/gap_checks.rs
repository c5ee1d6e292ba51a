//! Finds out why a leader sends no messages before the end of a log.

use crate::cluster::TopicPartition;
use crate::config::IsolationLevel;
use crate::error::Error;
use crate::events::Event;
use crate::fetch::checks::lookups::Wanted;
use crate::fetch::fetch_context::FetchContext;
use crate::net::LeaderConnection;
use crate::partition::{Finding, GapStep, Ticket};
use crate::protocol::{FetchRequest, OffsetTime};
use crate::thread::StopSignal;

/// Sends the requests that empty responses require, and applies their results.
///
/// A failed request is only a lack of evidence. If the leader has failed, so does the next fetch.
pub(crate) struct GapChecks<'a> {
    pub(crate) leader: &'a dyn LeaderConnection,
    pub(crate) context: &'a FetchContext,
    /// Whether the leader may have tiered storage.
    pub(crate) is_tiered: bool,
    pub(crate) stop: &'a StopSignal,
}

/// The result of a request for evidence. An error ends the check with that finding.
type Evidence = Result<(), Finding>;

impl GapChecks<'_> {
    pub(crate) fn run(&self, steps: Wanted<(Ticket, GapStep)>) {
        let mut checks = Vec::new();
        for (info, (ticket, step)) in steps {
            match step {
                GapStep::Locate => checks.push((info, ticket, None)),
                GapStep::Prove { end } => checks.push((info, ticket, Some(end))),
                GapStep::Report(reason) => self.context.report(Event::FetchStalled {
                    topic_partition: info.topic_partition().clone(),
                    offset: ticket.offset,
                    reason,
                }),
            }
        }
        let positions = checks
            .iter()
            .map(|(info, at, _)| (info.topic_partition(), at.offset));
        // First, because a fetch from tiered storage would use the broker's quota.
        let located = self.are_local(&positions.collect::<Vec<_>>());
        for ((info, ticket, end), is_local) in checks.iter().zip(located) {
            let finding = match (is_local, *end) {
                _ if self.stop.is_stopped() => return,
                (Err(finding), _) => finding,
                (Ok(()), None) => continue,
                (Ok(()), Some(end)) => {
                    let proof = self.prove(info.topic_partition(), ticket.offset, end);
                    proof.err().unwrap_or(Finding::Gap { end })
                }
            };
            debug!(
                "no messages of {} at {}: {finding:?}",
                info.topic_partition(),
                ticket.offset
            );
            info.with_state(|state| state.on_finding(*ticket, finding));
        }
    }

    /// Checks that the log has no message from `offset` to `end`.
    fn prove(&self, partition: &TopicPartition, offset: i64, end: i64) -> Evidence {
        self.is_stable(partition, end)?;
        self.is_empty_at(partition, offset, end)?;
        self.is_empty_at(partition, end - 1, end)?;
        // The start of the local log only rises, so a lookup after the fetches shows that they were local.
        self.are_local(&[(partition, offset)]).into_iter().collect()
    }

    /// Checks that no open transaction hides offsets before `end`.
    ///
    /// Kafka 2.0.0 sends no last stable offset in a Fetch response, so these offsets would look like a gap. This request
    /// must precede the fetches, because the transaction can end at any time.
    fn is_stable(&self, partition: &TopicPartition, end: i64) -> Evidence {
        let isolation = self.context.config().isolation_level();
        if isolation == IsolationLevel::ReadUncommitted {
            return Ok(());
        }
        let failed = |error: Error| {
            Finding::Unexplained(format!("cannot check for a gap: {}", error.chain()))
        };
        let wanted = [(partition, None)];
        let found = self
            .leader
            .list_offsets(&wanted, OffsetTime::Latest, isolation);
        for stable in found.map_err(failed)? {
            if stable.map_err(failed)? < end {
                return Err(Finding::Unstable);
            }
        }
        Ok(())
    }

    /// Fetches one partition alone, because a remote read of another one can use up a response and return nothing.
    fn is_empty_at(&self, partition: &TopicPartition, offset: i64, end: i64) -> Evidence {
        let config = self.context.config();
        let request = FetchRequest {
            isolation: config.isolation_level(),
            ..FetchRequest::default()
        };
        let request = request.fetch(partition.clone(), offset, config.fetch_message_max_bytes());
        let failed = |cause: &str| Finding::Unexplained(format!("cannot check for a gap: {cause}"));
        let response = self.leader.fetch_alone(&request);
        let response = response.map_err(|error| failed(&error.chain()))?;
        if response.throttle_time.is_some_and(|time| !time.is_zero()) {
            return Err(failed("the client is over its quota"));
        }
        let found = response
            .partitions
            .iter()
            .find(|it| it.topic_partition == *partition);
        let found = found.ok_or_else(|| failed("missing in the response"))?;
        match found.header.error {
            Some(code) => Err(failed(&code.to_string())),
            // The broker returns the first entry that reaches the offset, so this is one that the partition lacks.
            None if !found.message_set.as_bytes().is_empty() => Err(Finding::Messages { offset }),
            None if found.header.readable_end(request.isolation) < Some(end) => {
                Err(failed("the log has become shorter"))
            }
            None => Ok(()),
        }
    }

    /// Checks that the leader reads each offset from its own disk.
    fn are_local(&self, positions: &[(&TopicPartition, i64)]) -> Vec<Evidence> {
        if !self.is_tiered || positions.is_empty() {
            return vec![Ok(()); positions.len()];
        }
        let failed = |cause: String| {
            Finding::Unexplained(format!(
                "cannot check whether it is in tiered storage: {cause}"
            ))
        };
        let partitions: Vec<_> = positions.iter().map(|(partition, _)| *partition).collect();
        let starts = match self.leader.local_starts(&partitions) {
            Ok(starts) => starts,
            Err(error) => return vec![Err(failed(error.chain())); positions.len()],
        };
        let results = positions
            .iter()
            .zip(starts)
            .map(|((_, offset), start)| match start {
                Ok(local_start) if *offset < local_start => Err(Finding::Remote { local_start }),
                Ok(_) => Ok(()),
                Err(error) => Err(failed(error.chain())),
            });
        results.collect()
    }
}
