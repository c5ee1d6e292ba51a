//! The requests that a fetcher sends to its broker.

use std::collections::BTreeMap;

use crate::cluster::{TopicId, TopicPartition};
use crate::error::{Error, ErrorCode};
use crate::net::{Absence, FetchSession, OffsetLookup, SimpleConsumer, TimeLookup};
use crate::protocol::{
    FetchRequest, FetchResponse, FetchSink, IsolationLevel, OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochResponse, OffsetTime,
};

/// The id of each topic. `None` if it has none.
pub(crate) type TopicIds = BTreeMap<String, Result<Option<TopicId>, ErrorCode>>;

/// A blocking connection to the leader of some partitions. This is a [`SimpleConsumer`], except in tests.
pub(crate) trait LeaderConnection: Send + Sync {
    /// Requests messages, also for the partitions that `session` keeps. Passes each one of the response to `sink`.
    fn fetch_into(
        &self,
        session: &mut FetchSession,
        request: &FetchRequest,
        sink: &mut dyn FetchSink,
    ) -> Result<Absence, Error>;

    /// Requests messages outside the fetch session.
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

    fn needs_connection(&self) -> bool;

    fn may_have_tiered_storage(&self) -> bool;
}

impl LeaderConnection for SimpleConsumer {
    fn fetch_into(
        &self,
        session: &mut FetchSession,
        request: &FetchRequest,
        sink: &mut dyn FetchSink,
    ) -> Result<Absence, Error> {
        self.fetch_into(session, request, sink)
    }

    fn fetch_alone(&self, request: &FetchRequest) -> Result<FetchResponse, Error> {
        self.fetch_from_leader(request)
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
        TimeLookup::new(self, isolation).of_leader(partitions, time)
    }

    fn epoch_end_offsets(
        &self,
        request: &OffsetForLeaderEpochRequest,
    ) -> Result<OffsetForLeaderEpochResponse, Error> {
        self.epoch_end_offsets(request)
    }

    fn await_quota(&self) {
        self.await_quota();
    }

    fn topic_ids(&self, topics: Vec<String>) -> Result<TopicIds, Error> {
        let response = self.metadata_with_ids(topics)?;
        let ids = response.basic.topics.into_iter().map(|it| {
            let id = response.topic_ids.get(&it.topic).copied();
            (it.topic, it.error.map_or(Ok(id), Err))
        });
        Ok(ids.collect())
    }

    fn needs_connection(&self) -> bool {
        self.needs_connection()
    }

    fn may_have_tiered_storage(&self) -> bool {
        self.may_have_tiered_storage()
    }
}
