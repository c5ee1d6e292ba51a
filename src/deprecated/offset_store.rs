//! Lets the application store the offsets of its group.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use crate::cluster::TopicPartition;
use crate::config::ConsumerConfig;
use crate::consumer::{ConsumerConnector, StoreChoice};
use crate::error::Error;
use crate::group::guarded;
use crate::offsets::offset_store::{self as present, StartOffset, StoredOffsets};

/// The source of an [`Error::OffsetStore`]. An [`Error`] of this crate is returned unchanged instead.
#[deprecated = "use `ListenerResult` in a `RebalanceListener`"]
pub type OffsetStoreError = Box<dyn std::error::Error + Send + Sync>;

/// Stores the next offset to read of each partition.
///
/// A store must not call its connector, and must return soon after [`OffsetCall::is_cancelled`]. A panic counts as an
/// error.
#[deprecated = "call `seek` in `RebalanceListener::on_assign`"]
pub trait OffsetStore: Send + Sync {
    /// Returns the stored offsets of newly assigned partitions. An error fails the attempt to rebalance.
    fn fetch(
        &self,
        partitions: &[TopicPartition],
        call: &OffsetCall,
    ) -> Result<HashMap<TopicPartition, i64>, OffsetStoreError>;

    /// Stores offsets, one call at a time. The results are in the order of `offsets`.
    fn commit(
        &self,
        offsets: &[(TopicPartition, i64)],
        call: &OffsetCall,
    ) -> Result<Vec<Result<(), OffsetStoreError>>, OffsetStoreError>;
}

impl<S: OffsetStore + ?Sized> OffsetStore for Arc<S> {
    fn fetch(
        &self,
        partitions: &[TopicPartition],
        call: &OffsetCall,
    ) -> Result<HashMap<TopicPartition, i64>, OffsetStoreError> {
        (**self).fetch(partitions, call)
    }

    fn commit(
        &self,
        offsets: &[(TopicPartition, i64)],
        call: &OffsetCall,
    ) -> Result<Vec<Result<(), OffsetStoreError>>, OffsetStoreError> {
        (**self).commit(offsets, call)
    }
}

/// The context of one call to an [`OffsetStore`].
#[deprecated = "call `seek` in `RebalanceListener::on_assign`"]
#[derive(Clone, Debug)]
pub struct OffsetCall {
    call: present::OffsetCall,
    metadata: Vec<String>,
}

impl OffsetCall {
    /// Returns the session under which the member owns the partitions.
    ///
    /// `None` for offsets and partitions that the application has chosen.
    pub fn session(&self) -> Option<i64> {
        self.call.session.filter(|_| !self.call.is_explicit)
    }

    /// Returns whether the connector shuts down and no longer needs the result.
    pub fn is_cancelled(&self) -> bool {
        self.call.stop.is_stopped()
    }

    /// Waits for `time`. Returns `false` at once if the call is cancelled.
    pub fn pause(&self, time: Duration) -> bool {
        self.call.stop.wait(time)
    }

    /// Returns the texts of `commit_offsets_with_metadata`, in the order of the offsets. Empty in other calls.
    pub fn metadata(&self) -> &[String] {
        &self.metadata
    }

    fn new(call: &present::OffsetCall, offsets: &[(TopicPartition, i64)]) -> Self {
        let texts = offsets
            .iter()
            .filter_map(|(partition, _)| call.metadata.get(partition));
        Self {
            call: call.clone(),
            metadata: texts.cloned().collect(),
        }
    }
}

#[doc(hidden)]
impl ConsumerConnector {
    /// As `connect`, but `store` replaces `offsets.storage`.
    #[deprecated = "use `connect`, and call `seek` in `RebalanceListener::on_assign`"]
    pub fn connect_with_offset_store(
        config: ConsumerConfig,
        store: impl OffsetStore + 'static,
    ) -> Result<Self, Error> {
        Self::connect_to(config, StoreChoice::Custom(Arc::new(CustomOffsets(store))))
    }
}

struct CustomOffsets<S>(S);

impl<S: OffsetStore> present::OffsetStore for CustomOffsets<S> {
    fn is_custom(&self) -> bool {
        true
    }

    fn fetch(
        &self,
        partitions: &[TopicPartition],
        call: &present::OffsetCall,
    ) -> Result<StoredOffsets, Error> {
        let fetched = guarded(|| self.0.fetch(partitions, &OffsetCall::new(call, &[])));
        let offsets = fetched
            .map_err(|error| failure("fetching offsets", error))?
            .into_iter();
        Ok(offsets
            .map(|(partition, offset)| (partition, StartOffset::At(offset)))
            .collect())
    }

    fn commit(
        &self,
        offsets: &[(TopicPartition, i64)],
        call: &present::OffsetCall,
    ) -> Result<Vec<Result<(), Error>>, Error> {
        let results = guarded(|| self.0.commit(offsets, &OffsetCall::new(call, offsets)));
        let mut results = results
            .map_err(|error| failure("committing offsets", error))?
            .into_iter();
        let results = offsets.iter().map(|(partition, _)| {
            // The committer would ignore an offset without a result.
            let result = results
                .next()
                .unwrap_or_else(|| Err("the store returned no result".into()));
            result.map_err(|error| failure(&format!("committing the offset of {partition}"), error))
        });
        Ok(results.collect())
    }
}

/// Keeps an error of this crate, by which a store can prevent a retry.
fn failure(doing: &str, source: OffsetStoreError) -> Error {
    match source.downcast() {
        Ok(error) => *error,
        Err(source) => Error::OffsetStore {
            doing: doing.to_owned(),
            source,
        },
    }
}
