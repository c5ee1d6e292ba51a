//! Requests the ends of logs for the statistics, without an effect on the rest of the member.
//!
//! Unlike `LeaderRequests`, they warn only of a rejected login and await no leader, because the caller repeats them soon.
//! They also never refresh the member's metadata: a denied or missing topic in that view can start a rebalance. But
//! no fetch notices that the leader of a paused partition has moved, so they search for it in a separate view.

use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::cluster::{Broker, TopicPartition};
use crate::config::{ConsumerConfig, IsolationLevel};
use crate::error::Error;
use crate::net::broker::canceller::CallEnd;
use crate::net::broker::protocol_version::ProtocolVersion;
use crate::net::broker::simple_consumer::OffsetMap;
use crate::net::broker::simple_consumer_options::SimpleConsumerOptions;
use crate::net::cluster::cluster_metadata::{
    ClusterMetadata, ClusterMetadataOptions, FIRST_TIMEOUT, means_stale,
};
use crate::net::cluster::cluster_view::ClusterView;
use crate::net::cluster::metadata_round::Confirmation;
use crate::protocol::{ListOffsetsRequest, ListOffsetsResponse, OffsetTime};
use crate::sync;
use crate::thread::{StopSignal, guarded_log};

/// The time without requests after a rejected login or TLS handshake.
///
/// More attempts could lock the account, and each lengthens the pause that the fetchers must await before a login.
const REST_AFTER_REJECTION: Duration = Duration::from_secs(300);

/// Sends the requests, and knows their leaders. Several threads can use it at once.
pub(crate) struct EndRequests {
    member_metadata: Arc<ClusterMetadata>,
    own_metadata: ClusterMetadata,
    options: SimpleConsumerOptions,
    leaders: Mutex<SearchedLeaders>,
    last_rejection: Mutex<Option<Instant>>,
}

#[derive(Default)]
struct SearchedLeaders {
    /// The result of the last search.
    found: Option<Arc<ClusterView>>,
    /// The member's view before that search. A leader that the member has learned since then replaces the found one.
    member_view: Arc<ClusterView>,
    /// Whether a leader may have moved since the last search.
    are_doubted: bool,
}

impl EndRequests {
    pub(crate) fn new(metadata: &Arc<ClusterMetadata>, config: &ConsumerConfig) -> Self {
        let mut options = ClusterMetadataOptions::of(config);
        // With a longer timeout, each new connection to a hung broker would log a warning.
        options.connection.socket_timeout = config.socket_timeout().min(FIRST_TIMEOUT);
        Self {
            member_metadata: Arc::clone(metadata),
            options: options.connection.clone(),
            own_metadata: metadata.for_statistics(options),
            leaders: Mutex::default(),
            last_rejection: Mutex::default(),
        }
    }

    /// Returns the latest known leader of a partition, and its version. Sends no request.
    pub(crate) fn leader(&self, of: &TopicPartition) -> Option<(Broker, ProtocolVersion)> {
        let present = self.member_metadata.view();
        let leaders = self.leaders.lock();
        let is_unchanged = present.leader(of) == leaders.member_view.leader(of)
            && present.leader_epoch(of) == leaders.member_view.leader_epoch(of);
        let view = match &leaders.found {
            Some(found) if is_unchanged => found,
            _ => &present,
        };
        let leader = view.leader(of)?;
        Some((leader.clone(), view.broker_version(leader.id)))
    }

    /// Sends one request to `leader`. The result omits each partition that has failed.
    pub(crate) fn high_watermarks<'p>(
        &self,
        leader: &Broker,
        version: ProtocolVersion,
        partitions: impl Iterator<Item = &'p TopicPartition>,
        stop: &StopSignal,
    ) -> OffsetMap {
        let mut ends = OffsetMap::new();
        let response = match self.send(leader, version, &latest_offsets(partitions), stop) {
            Ok(response) => response,
            Err(error) => {
                self.record_failure(&error);
                self.own_metadata.put_last(leader.id);
                self.doubt_leaders();
                return ends;
            }
        };
        for partition in response.partitions {
            match (partition.error, partition.offset()) {
                (None, Some(end)) => _ = ends.insert(partition.topic_partition, end),
                (Some(code), _) if means_stale(code) => self.doubt_leaders(),
                _ => {}
            }
        }
        ends
    }

    /// Records that a leader is unknown, or may have moved.
    pub(crate) fn doubt_leaders(&self) {
        self.leaders.lock().are_doubted = true;
    }

    /// Returns whether the leaders were doubted since the last call.
    pub(crate) fn take_doubt(&self) -> bool {
        mem::take(&mut self.leaders.lock().are_doubted)
    }

    /// Requests the leaders of `topics`. After a failure, the known ones stay.
    pub(crate) fn search_leaders(&self, topics: &[String], stop: &StopSignal) {
        let member_view = self.member_metadata.view();
        // A former leader that is cut off would name itself, and then return its old end without any error.
        match self
            .own_metadata
            .confirm(topics, Confirmation::IfReachable, stop)
        {
            Ok(found) => {
                let mut leaders = self.leaders.lock();
                leaders.found = Some(found);
                leaders.member_view = member_view;
            }
            Err(error) => self.record_failure(&error),
        }
    }

    /// Whether the caller must start no request, because a broker has rejected one recently.
    pub(crate) fn must_rest(&self) -> bool {
        let last = *self.last_rejection.lock();
        last.is_some_and(|it| sync::now() - it < REST_AFTER_REJECTION)
    }

    fn record_failure(&self, error: &Error) {
        let level = if error.is_rejection() {
            *self.last_rejection.lock() = Some(sync::now());
            log::Level::Warn
        } else {
            log::Level::Debug
        };
        guarded_log(|| log::log!(level, "the lag is not renewed: {}", error.chain()));
    }

    fn send(
        &self,
        leader: &Broker,
        version: ProtocolVersion,
        request: &ListOffsetsRequest,
        stop: &StopSignal,
    ) -> Result<ListOffsetsResponse, Error> {
        let options = self.options.with_version(version);
        options.check()?;
        let pool = self.member_metadata.connections();
        pool.call(leader, options, &CallEnd::at(stop), |channel| {
            channel.use_only_spare_connections();
            let ours = ListOffsetsRequest::USUAL_VERSIONS;
            let version = channel.common_version::<ListOffsetsRequest>(ours)?;
            channel.call(request, version)
        })
    }
}

fn latest_offsets<'p>(partitions: impl Iterator<Item = &'p TopicPartition>) -> ListOffsetsRequest {
    // The lag counts up to the high watermark, also if an open transaction hides the last messages.
    let empty = ListOffsetsRequest {
        isolation: IsolationLevel::ReadUncommitted,
        ..ListOffsetsRequest::default()
    };
    partitions.fold(empty, |request, of| {
        request.list(of.clone(), OffsetTime::Latest)
    })
}
