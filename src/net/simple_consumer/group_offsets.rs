//! Requests for the committed offsets of a group.

use std::ops::RangeInclusive;

use crate::config::OffsetsStorage;
use crate::error::Error;
use crate::net::simple_consumer::SimpleConsumer;
use crate::protocol::group::list_groups::{ListGroupsRequest, ListedGroup};
use crate::protocol::{
    FindCoordinatorRequest, FindCoordinatorResponse, OffsetCommitRequest, OffsetCommitResponse,
    OffsetFetchRequest, OffsetFetchResponse, Request,
};

/// The version of OffsetCommit and OffsetFetch that uses ZooKeeper.
const IN_ZOOKEEPER: RangeInclusive<i16> = 0..=0;

/// The versions that use Kafka's offsets topic.
const IN_KAFKA: RangeInclusive<i16> = 1..=3;

impl SimpleConsumer {
    /// Finds the broker that stores the offsets of `group` in Kafka. Works with any broker from 0.8.2 on.
    ///
    /// On a new cluster, the first request returns an error code and creates the offsets topic.
    ///
    /// # Errors
    ///
    /// The response contains the broker's error code.
    pub fn find_coordinator(&self, group: &str) -> Result<FindCoordinatorResponse, Error> {
        let request = FindCoordinatorRequest {
            group: group.to_owned(),
        };
        self.call(&request, FindCoordinatorRequest::VERSIONS)
    }

    /// Requests the groups that this broker coordinates.
    pub(crate) fn list_groups(&self) -> Result<Vec<ListedGroup>, Error> {
        let response = self.call(&ListGroupsRequest, ListGroupsRequest::VERSIONS)?;
        match response.error {
            Some(code) => Err(self.channel.lock().refused(ListGroupsRequest::API, code)),
            None => Ok(response.groups),
        }
    }

    /// Stores offsets of a group, without checking which member owns the partitions.
    ///
    /// Any broker can store them in ZooKeeper, but only the [coordinator](Self::find_coordinator) in Kafka.
    ///
    /// # Errors
    ///
    /// [`Error::UnsupportedVersion`] if the broker does not support this storage. The response contains the errors of
    /// single partitions.
    pub fn commit_offsets(
        &self,
        request: &OffsetCommitRequest,
        storage: OffsetsStorage,
    ) -> Result<OffsetCommitResponse, Error> {
        self.call(request, versions_of(storage))
    }

    /// Fetches the stored offsets of a group.
    ///
    /// Any broker can read them from ZooKeeper, but only the [coordinator](Self::find_coordinator) from Kafka.
    ///
    /// # Errors
    ///
    /// As [`commit_offsets`](Self::commit_offsets).
    pub fn fetch_offsets(
        &self,
        request: &OffsetFetchRequest,
        storage: OffsetsStorage,
    ) -> Result<OffsetFetchResponse, Error> {
        self.call(request, versions_of(storage))
    }
}

fn versions_of(storage: OffsetsStorage) -> RangeInclusive<i16> {
    match storage {
        OffsetsStorage::ZooKeeper => IN_ZOOKEEPER,
        OffsetsStorage::Kafka => IN_KAFKA,
    }
}
