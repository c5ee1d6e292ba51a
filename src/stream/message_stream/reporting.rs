//! Reports errors of a stream.

use std::sync::Arc;
use std::time::Instant;

use crate::config::OnBadMessage;
use crate::error::StreamError;
use crate::events::Event;
use crate::fetch::{Halt, PartitionTopicInfo, Verdict};
use crate::stream::chunk_reader::CorruptEntry;
use crate::stream::message_stream::MessageStream;

/// A condition that waits until the messages before it have been returned.
#[derive(Debug)]
pub(in crate::stream) enum Deferred {
    /// A corrupt entry in the current chunk.
    Corrupt(CorruptEntry),
    /// The partition of the current chunk is paused, or the lease has ended.
    Paused,
    /// The fetcher has stopped.
    Halt(Halt),
    /// A message was acknowledged although `consumed.on` is not `ack`.
    AckDisabled,
}

impl MessageStream {
    /// Returns the error to report. `None` if it is outdated or must wait for the end of a pause.
    pub(super) fn report(&mut self, deferred: Deferred) -> Option<StreamError> {
        match deferred {
            Deferred::AckDisabled => Some(StreamError::AckDisabled),
            Deferred::Paused => self.set_aside(),
            Deferred::Corrupt(_) if self.is_paused() => self.set_aside(),
            Deferred::Corrupt(entry) => self.corrupt(entry),
            Deferred::Halt(halt) if !is_reported(&halt.info, halt.offset, halt.epoch) => None,
            Deferred::Halt(halt) => {
                if let StreamError::Corrupt { offset, .. } | StreamError::TooLarge { offset, .. } =
                    *halt.error
                {
                    self.report_bad_message(&halt.info, offset, &halt.error);
                }
                Some(*halt.error)
            }
        }
    }

    /// Returns whether the partition of the current chunk is paused.
    fn is_paused(&self) -> bool {
        let reader = self.current.as_ref();
        reader.is_some_and(|reader| reader.info().is_paused())
    }

    /// Drops the current chunk during a pause or without a lease. Its rest is fetched again.
    fn set_aside(&mut self) -> Option<StreamError> {
        let reader = self.current.as_ref()?;
        reader
            .info()
            .rewind(Some(reader.position()), reader.epoch());
        self.leave_chunk();
        None
    }

    /// Returns the error for a corrupt entry of the current chunk.
    ///
    /// `None` if the entry is fetched again first, or if its partition is revoked.
    fn corrupt(&mut self, entry: CorruptEntry) -> Option<StreamError> {
        let (info, epoch, position) = {
            let reader = self.current.as_ref()?;
            (Arc::clone(reader.info()), reader.epoch(), reader.position())
        };
        // Release the room in the queue before the application handles the error.
        self.leave_chunk();
        if entry.at.resume == position {
            // Otherwise the next response could begin with this entry, and hide that it overlaps the one before.
            info.bad_messages().set_entry_start(position, epoch);
        }
        let is_confirmed = info
            .bad_messages()
            .suspect(entry.at.offset, position, epoch)
            == Verdict::Confirmed;
        if !is_confirmed || !info.bad_messages().stop_at(entry.at, position, epoch) {
            return None;
        }
        self.report_bad_message(&info, entry.at.offset, &entry.error);
        Some(*entry.error)
    }

    /// Reports the bad message at `offset`. Continues after it with `on.bad.message=skip`.
    fn report_bad_message(&self, info: &Arc<PartitionTopicInfo>, offset: i64, error: &StreamError) {
        self.context.stats.bad_messages.increment();
        let event = Event::BadMessage {
            topic_partition: info.topic_partition().clone(),
            offset,
            reason: error.to_string(),
        };
        info.reports().set_sent(&event, Instant::now());
        self.context.events.send(event);
        if self.context.config.on_bad_message() == OnBadMessage::Skip {
            info.bad_messages().skip();
        }
    }
}

/// Returns whether to report why fetching stopped at `offset`.
///
/// Not during a pause: the partition is fetched again after the resume, and stops again.
fn is_reported(info: &PartitionTopicInfo, offset: Option<i64>, epoch: u64) -> bool {
    if info.is_outdated(epoch) {
        return false;
    }
    let is_now = !info.is_paused();
    if !is_now {
        info.rewind(offset, epoch);
    }
    is_now
}
