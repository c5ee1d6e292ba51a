//! Reads logs up to their first message of a time.

use std::collections::BTreeMap;
use std::iter;
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::cluster::TopicPartition;
use crate::config::IsolationLevel;
use crate::error::{Error, ErrorCode};
use crate::net::broker::fetch_session::FROM_LEADERS;
use crate::net::broker::simple_consumer::SimpleConsumer;
use crate::net::broker::simple_consumer::offset_lookup::OffsetLookup;
use crate::net::broker::simple_consumer::searched_log::SearchedLog;
use crate::protocol::{FetchRequest, FetchedPartition, OffsetTime, Request};
use crate::sync;

/// Bytes of a partition in the first fetch and in later ones. Most searches end in the first batch.
const FETCH_SIZES: RangeInclusive<i32> = 32 << 10..=1 << 20;

/// Bytes of all partitions in a fetch.
const RESPONSE_SIZE: i32 = 16 << 20;

/// The first wait for a partition that is fetched alone. Reads of tiered storage need longer ones.
const FIRST_WAIT: Duration = Duration::from_millis(50);

pub(super) type SearchedLogs = BTreeMap<TopicPartition, SearchedLog>;

/// Fetches from one leader until the search in each log has ended.
pub(super) struct MessageSearch<'a> {
    pub(super) leader: &'a SimpleConsumer,
    pub(super) isolation: IsolationLevel,
}

impl MessageSearch<'_> {
    pub(super) fn run(&self, logs: &mut SearchedLogs) -> Result<(), Error> {
        let mut size = *FETCH_SIZES.start();
        loop {
            let open = logs.iter().filter(|(_, log)| !log.is_over());
            let request = open.fold(self.request(Duration::ZERO), |request, (partition, log)| {
                request.fetch(partition.clone(), log.position(), size)
            });
            let Some(first) = request.partitions.first() else {
                return Ok(());
            };
            let mut has_moved = false;
            for fetched in self.leader.fetch_in(&request, FROM_LEADERS)?.partitions {
                let log = logs.get_mut(&fetched.topic_partition);
                if let Some(log) = log.filter(|it| !it.is_over()) {
                    has_moved |= self.apply(&fetched, log)?;
                }
            }
            let partition = &first.topic_partition;
            if let Some(log) = logs.get_mut(partition).filter(|_| !has_moved) {
                self.fetch_alone(partition, log)?;
            }
            size = *FETCH_SIZES.end();
        }
    }

    /// Fetches one partition until its search moves. Fails after the socket timeout.
    ///
    /// An empty response is a gap of compaction only if it is repeated, unthrottled, and from the leader's own disk.
    fn fetch_alone(&self, partition: &TopicPartition, log: &mut SearchedLog) -> Result<(), Error> {
        self.end_at_open_transaction(partition, log)?;
        if log.is_over() {
            return Ok(());
        }
        let timeout = self.leader.options.socket_timeout;
        let (deadline, mut wait) = (sync::now() + timeout, FIRST_WAIT);
        let mut was_empty = false;
        while sync::now() < deadline {
            let request = self.request(wait.min(timeout / 2));
            let request = request.fetch(partition.clone(), log.position(), *FETCH_SIZES.end());
            let response = self.leader.fetch_in(&request, FROM_LEADERS)?;
            wait = timeout.min(wait * 2);
            let mut partitions = response.partitions.iter();
            let Some(fetched) = partitions.find(|it| it.topic_partition == *partition) else {
                continue;
            };
            if self.apply(fetched, log)? {
                return Ok(());
            }
            if !fetched.message_set.is_empty() {
                break;
            }
            let is_empty = response.throttle_time.is_none_or(|it| it.is_zero());
            if was_empty && is_empty && self.is_local(partition, log.position())? {
                log.on_gap();
                return Ok(());
            }
            was_empty = is_empty;
        }
        Err(Error::Incomplete {
            address: self.leader.address().clone(),
            api: FetchRequest::API,
            what: format!(
                "a readable message at offset {} of {partition}",
                log.position()
            ),
        })
    }

    /// Keeps a search with `read_committed` before the first open transaction of its log.
    ///
    /// Kafka 2.0.0 sends no last stable offset in a Fetch response, so the messages that a transaction hides would look
    /// like a gap. This request must precede the empty responses, because the transaction can end at any time.
    fn end_at_open_transaction(
        &self,
        partition: &TopicPartition,
        log: &mut SearchedLog,
    ) -> Result<(), Error> {
        if self.isolation == IsolationLevel::ReadCommitted {
            let lookup = OffsetLookup::new(self.leader, self.isolation);
            for end in lookup.offsets(iter::once(partition), OffsetTime::Latest)? {
                log.lower_end(end?);
            }
        }
        Ok(())
    }

    fn request(&self, max_wait: Duration) -> FetchRequest {
        FetchRequest {
            max_wait,
            min_bytes: 1,
            max_bytes: RESPONSE_SIZE,
            isolation: self.isolation,
            ..FetchRequest::default()
        }
    }

    /// Returns whether the search has moved or ended.
    fn apply(&self, fetched: &FetchedPartition, log: &mut SearchedLog) -> Result<bool, Error> {
        let (partition, before) = (&fetched.topic_partition, log.position());
        let refused = |code| Error::Partition {
            address: self.leader.address().clone(),
            api: FetchRequest::API,
            topic_partition: partition.clone(),
            code,
        };
        match fetched.header.error {
            None => log.on_fetched(fetched, self.isolation),
            // ListOffsets needs only the right to describe the topic. Such a client gets the broker's result.
            Some(ErrorCode::TopicAuthorizationFailed) => {
                log.is_denied = true;
                log.finish();
            }
            // Retention may have passed the position.
            Some(code @ ErrorCode::OffsetOutOfRange) => {
                let time = OffsetTime::Earliest;
                let start = self.leader.earliest_or_latest_offset(partition, time)?;
                if start <= before {
                    return Err(refused(code));
                }
                log.on_later_start(start);
            }
            Some(code) => return Err(refused(code)),
        }
        Ok(log.is_over() || log.position() > before)
    }

    fn is_local(&self, partition: &TopicPartition, offset: i64) -> Result<bool, Error> {
        if !self.leader.channel.lock().may_have_tiered_storage() {
            return Ok(true);
        }
        let lookup = OffsetLookup::new(self.leader, IsolationLevel::default());
        let start = lookup
            .local_starts(iter::once(partition))?
            .pop()
            .transpose()?;
        Ok(start.is_some_and(|start| start <= offset))
    }
}
