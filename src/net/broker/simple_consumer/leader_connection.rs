//! The requests that a fetcher sends to its broker.
//!
//! `SimpleConsumer::fetch` returns only a whole response, which can have many megabytes, and the streams would wait for
//! its end. So a fetcher calls `begin_fetch`, which returns after the header, and reads the rest from an [`OpenFetch`].

use std::collections::BTreeMap;
use std::time::Duration;

use crate::cluster::{TopicId, TopicPartition};
use crate::error::{Error, ErrorCode};
use crate::net::broker::fetch_session::{self, FetchSession};
use crate::net::broker::open_fetch::{ArrivingResponse, OpenFetch};
use crate::net::broker::request_channel::{Call, RequestChannel};
use crate::net::broker::simple_consumer::{
    OffsetLookup, SimpleConsumer, TimeLookup, largest_response, largest_set,
};
use crate::protocol::{
    FETCH_BY_ID, FIRST_WITH_TOPIC_IDS, FetchDecoder, FetchMetadata, FetchRequest, FetchResponse,
    HIGHEST_FETCH, IsolationLevel, MetadataRequest, OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochResponse, OffsetTime, Reader, Request,
};
use crate::quoting::counted;
use crate::sync;

/// The shortest time in which a broker can restart.
const SHORTEST_RESTART: Duration = Duration::from_secs(1);

/// The id of each topic. `None` if it has none.
type TopicIds = BTreeMap<String, Result<Option<TopicId>, ErrorCode>>;

/// A blocking connection to the leader of some partitions. This is a [`SimpleConsumer`], except in tests.
pub(crate) trait LeaderConnection: Send + Sync {
    /// Requests messages, including those of the partitions that `session` keeps. Returns once the response begins.
    ///
    /// A failed request is repeated only within a second, because later the broker may have restarted with shorter logs.
    fn begin_fetch<'a>(
        &'a self,
        session: &'a mut FetchSession,
        request: &FetchRequest,
    ) -> Result<Box<dyn ArrivingResponse + 'a>, Error>;

    /// Requests messages outside the fetch session, in a version that a former leader refuses.
    fn fetch_alone(&self, request: &FetchRequest) -> Result<FetchResponse, Error>;

    /// Requests where the logs begin on the leader's own disk. Returns the results in the order of `partitions`.
    fn local_starts(
        &self,
        partitions: &[&TopicPartition],
    ) -> Result<Vec<Result<i64, Error>>, Error>;

    /// Requests an offset of each log, from a leader with that epoch. Returns the results in the same order.
    fn list_offsets(
        &self,
        partitions: &[(&TopicPartition, Option<i32>)],
        time: OffsetTime,
        isolation: IsolationLevel,
    ) -> Result<Vec<Result<i64, Error>>, Error>;

    /// Requests where leader epochs end.
    fn epoch_end_offsets(
        &self,
        request: &OffsetForLeaderEpochRequest,
    ) -> Result<OffsetForLeaderEpochResponse, Error>;

    /// Waits until the broker's quota, if it has one, allows the next request.
    fn await_quota(&self) {}

    fn topic_ids(&self, topics: Vec<String>) -> Result<TopicIds, Error>;

    /// Also disconnects if the broker has closed the present connection.
    fn needs_connection(&self) -> bool;

    fn may_have_tiered_storage(&self) -> bool;
}

/// Returns the version for the next request of a session.
fn fetch_version(channel: &mut RequestChannel, session: &FetchSession) -> Result<i16, Error> {
    if session.allows_ids() {
        match channel.common_version::<FetchRequest>(FETCH_BY_ID..=HIGHEST_FETCH) {
            Err(Error::UnsupportedVersion { .. }) => {}
            result => return result,
        }
    }
    channel.common_version::<FetchRequest>(session.versions())
}

/// Sends one request of a session, and reads the header of its response.
fn fetch_once(
    channel: &mut RequestChannel,
    version: i16,
    session: &mut FetchSession,
    wanted: &FetchRequest,
) -> Result<(Reader<'static>, FetchDecoder), Error> {
    let sizes = session.sizes_with(&wanted.partitions);
    let max_response_bytes = largest_response(version, wanted, sizes);
    let request = session.request(version, wanted);
    if let FetchMetadata::Incremental { session_id, epoch } = request.metadata {
        trace!(
            "fetch session {session_id}, epoch {epoch}: {} changed and {}",
            request.partitions.len(),
            counted(request.forgotten.len(), "forgotten partition")
        );
    }
    let mut body = channel.begin_response(request, version, max_response_bytes)?;
    let decoder = channel.read::<FetchRequest, _>(&mut body, |body| {
        request.begin_response(version, largest_set(sizes), body)
    })?;
    session.handle_response(&decoder.header);
    if let Some(code) = decoder.header.error {
        channel.end_response::<FetchRequest>(&mut body);
        return Err(channel.dialer.refused(FetchRequest::API, code));
    }
    Ok((body, decoder))
}

impl LeaderConnection for SimpleConsumer {
    fn begin_fetch<'a>(
        &'a self,
        session: &'a mut FetchSession,
        request: &FetchRequest,
    ) -> Result<Box<dyn ArrivingResponse + 'a>, Error> {
        self.options.check_wait("max_wait", request.max_wait)?;
        let begin = sync::now();
        let attempt = |channel: &mut RequestChannel| {
            let version = fetch_version(channel, session)?;
            session.use_version(version);
            session.use_connection(channel.connection_generation);
            match fetch_once(channel, version, session, request) {
                // The broker has dropped the session. The next request is a full one.
                Err(Error::Refused { code, .. })
                    if session.was_incremental() && fetch_session::ends_session(code) =>
                {
                    debug!("new fetch session with {}: {code}", self.address);
                    fetch_once(channel, version, session, request)
                }
                result => result,
            }
        };
        let mut call = Call::start(&self.channel, request.max_wait);
        let (body, decoder) =
            call.with_retry(attempt, || sync::now() - begin < SHORTEST_RESTART)?;
        Ok(Box::new(OpenFetch {
            call,
            session,
            body,
            decoder,
            next_part: None,
        }))
    }

    // Refinements and helpers.

    fn fetch_alone(&self, request: &FetchRequest) -> Result<FetchResponse, Error> {
        self.fetch_in(request, fetch_session::FROM_LEADERS)
    }

    fn local_starts(
        &self,
        partitions: &[&TopicPartition],
    ) -> Result<Vec<Result<i64, Error>>, Error> {
        OffsetLookup::new(self, IsolationLevel::default()).local_starts(partitions.iter().copied())
    }

    fn list_offsets(
        &self,
        partitions: &[(&TopicPartition, Option<i32>)],
        time: OffsetTime,
        isolation: IsolationLevel,
    ) -> Result<Vec<Result<i64, Error>>, Error> {
        TimeLookup::new(self, isolation).for_fetcher(partitions, time)
    }

    fn epoch_end_offsets(
        &self,
        request: &OffsetForLeaderEpochRequest,
    ) -> Result<OffsetForLeaderEpochResponse, Error> {
        self.call(request, OffsetForLeaderEpochRequest::VERSIONS)
    }

    fn await_quota(&self) {
        self.channel.lock().await_quota();
    }

    fn topic_ids(&self, topics: Vec<String>) -> Result<TopicIds, Error> {
        let request = MetadataRequest {
            topics: Some(topics),
            allow_auto_topic_creation: false,
        };
        let versions = FIRST_WITH_TOPIC_IDS..=*MetadataRequest::VERSIONS.end();
        let response = self.call(&request, versions)?;
        let ids = response.topics.into_iter().map(|metadata| {
            let id = response.topic_ids.get(&metadata.topic).copied();
            (metadata.topic, metadata.error.map_or(Ok(id), Err))
        });
        Ok(ids.collect())
    }

    fn needs_connection(&self) -> bool {
        !self.channel.lock().reuse()
    }

    fn may_have_tiered_storage(&self) -> bool {
        self.channel.lock().may_have_tiered_storage()
    }
}
