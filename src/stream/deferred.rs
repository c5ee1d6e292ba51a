//! Reports the problems that a stream meets.

use std::sync::Arc;

use crate::context::Context;
use crate::error::StreamError;
use crate::events::Event;
use crate::partition::{PartitionState, bad_messages};
use crate::queue::{Halt, PartitionTopicInfo};
use crate::stream::chunk_reader::{ChunkReader, CorruptEntry};
use crate::sync;

/// A condition that waits until the messages before it have been returned.
#[derive(Debug)]
pub(super) enum Deferred {
    /// A corrupt entry in the current chunk.
    Corrupt(CorruptEntry),
    /// The rest of the chunk is fetched again: after a pause, the end of the lease, or damage between two ranges.
    Again,
    /// The fetcher has stopped.
    Halt(Halt),
    /// The application has made a mistake with acknowledgements.
    Misuse(Box<StreamError>),
}

impl Deferred {
    /// Whether the rest of the current chunk is fetched again.
    pub(super) fn ends_chunk(&self) -> bool {
        matches!(self, Self::Corrupt(_) | Self::Again)
    }

    /// Returns the error for the application. `None` if it is outdated, or the messages are fetched again first.
    ///
    /// `ended` is the chunk that it [ends](Self::ends_chunk).
    pub(super) fn report(
        self,
        ended: Option<ChunkReader>,
        context: &Context,
    ) -> Option<StreamError> {
        let ended = ended.map(|it| (Arc::clone(it.info()), it.position(), it.position_version()));
        match (self, ended) {
            (Self::Misuse(error), _) => Some(*error),
            (
                Self::Halt(Halt {
                    info,
                    position_version: version,
                    error,
                }),
                _,
            ) => report_stop(&info, *error, context, |state| {
                bad_messages::on_halt(state, version)
            }),
            (Self::Corrupt(entry), Some((info, position, version))) if !info.is_paused() => {
                let stops = |state: &mut PartitionState| {
                    bad_messages::on_corrupt_entry(state, entry.at, position, version)
                };
                report_stop(&info, *entry.error, context, stops)
            }
            (Self::Corrupt(_) | Self::Again, ended) => {
                let (info, position, version) = ended?;
                info.with_state(|state| state.rewind(Some(position), version));
                None
            }
        }
    }
}

/// Returns `error` if the partition `stops` at it. Continues after a bad message with `on.bad.message=skip`.
fn report_stop(
    info: &Arc<PartitionTopicInfo>,
    error: StreamError,
    context: &Context,
    stops: impl FnOnce(&mut PartitionState) -> bool,
) -> Option<StreamError> {
    let (StreamError::Corrupt { offset, .. } | StreamError::TooLarge { offset, .. }) = error else {
        return info.with_state(stops).then_some(error);
    };
    let event = Event::BadMessage {
        topic_partition: info.topic_partition().clone(),
        offset,
        reason: error.to_string(),
    };
    let on_bad_message = context.config.on_bad_message();
    info.with_state(|state| {
        stops(state).then(|| bad_messages::on_report(state, &event, on_bad_message, sync::now()))
    })?;
    context.stats.bad_messages.increment();
    context.events.send(event);
    Some(error)
}
