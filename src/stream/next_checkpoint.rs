//! Builds the checkpoint at which the next scan continues.
//!
//! A scan begins with a copy of the previous checkpoint. Each chunk updates the last message of its partition, by which
//! the next scan recognises the log. The offsets follow only at the end of the stream, once the scan has succeeded.

use std::sync::Arc;

use crate::error::Error;
use crate::offsets::Checkpoint;
use crate::queue::PartitionTopicInfo;
use crate::stream::chunk_reader::ChunkReader;
use crate::stream::ending::end_state::EndState;

/// Records the last delivered message of a `chunk` that the stream leaves.
pub(super) fn record_last_message(next: &mut Checkpoint, chunk: &ChunkReader) {
    if let Some(last) = chunk.last_delivered() {
        next.position_mut(last.topic_partition()).last = Some(last.into());
    }
}

/// Returns `continued` with the final offsets of `partitions`. Fails unless the stream has ended successfully.
pub(super) fn finish<'a>(
    continued: Option<&Checkpoint>,
    ending: &EndState,
    partitions: impl Iterator<Item = &'a Arc<PartitionTopicInfo>>,
) -> Result<Checkpoint, Error> {
    let Some(mut next) = continued.cloned() else {
        let reason =
            "only a scan with TopicScan::after has one; begin with after(Checkpoint::default())";
        return Err(Error::invalid_argument("checkpoint", reason.into()));
    };
    ending.check_success().map_err(|cause| incomplete(&cause))?;
    for info in partitions {
        let partition = info.topic_partition();
        let Some(offset) = info.with_state(|state| state.committable()) else {
            return Err(incomplete(&format!("{partition} has no position")));
        };
        let position = next.position_mut(partition);
        position.offset = offset;
        position.leader_epoch = info.with_state(|state| state.origin(offset).leader_epoch);
    }
    Ok(next)
}

fn incomplete(cause: &str) -> Error {
    let reason = format!(
        "{cause}; discard the result of this run, and begin again at the previous checkpoint"
    );
    Error::invalid_argument("checkpoint", reason)
}
