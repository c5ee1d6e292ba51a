//! Warns if the application still holds messages that an automatic commit can cover.
//!
//! Each message has a reference to its buffer, so the reference counts show them without a counter of their own.

use std::sync::{Arc, Weak};

use crate::events::{Event, EventSender};
use crate::stream::message::{Message, MessageBuffer};
use crate::stream::stream_parts::StreamParts;

/// The references of a stream to a buffer that it reads: one directly, and one in the lent message.
const OWN_REFERENCES: usize = 2;

/// A correct loop can keep its previous message, and have the last result in a variable during the next call.
const ALLOWED: usize = 2;

/// The messages of one stream that the application holds.
pub(super) struct HeldMessages {
    /// The references to the open buffer above which a check is due. `usize::MAX` if no warning can follow.
    most_references: usize,
    /// The buffers of earlier chunks.
    pub(super) buffers: HeldBuffers,
}

impl HeldMessages {
    pub(super) fn new(parts: &StreamParts) -> Self {
        let warns =
            parts.commits_automatically && parts.context.config.chosen_consumed_on().is_none();
        Self {
            most_references: if warns {
                OWN_REFERENCES + ALLOWED
            } else {
                usize::MAX
            },
            buffers: HeldBuffers::default(),
        }
    }

    pub(super) fn can_warn(&self) -> bool {
        self.most_references < usize::MAX
    }

    /// Whether the buffer of `lent` alone has too many held messages. Called for each message.
    #[inline(always)]
    pub(super) fn is_exceeded_in(&self, lent: &Message) -> bool {
        lent.references() > self.most_references
    }

    /// Warns if too many messages are held, including those `in_chunk`. The last batch is allowed too.
    pub(super) fn check(&mut self, in_chunk: usize, last_batch_len: usize, events: &EventSender) {
        if in_chunk + self.buffers.count() > ALLOWED.max(last_batch_len + 1) {
            self.most_references = usize::MAX;
            events.send(Event::ConsumedMessagesHeld);
        }
    }
}

/// Warns if the application puts back messages that will not come again.
pub(super) fn warn_if_consumed(rest: &[Message]) {
    let is_consumed = |it: &&Message| {
        it.may_deliver()
            && it
                .info_and_version()
                .0
                .with_state(|state| state.committable())
                > Some(it.offset())
    };
    if let Some(first) = rest.iter().find(is_consumed) {
        log::warn!(
            "cannot put back offset {} of {}, which is consumed; use process_batch",
            first.offset(),
            first.topic_partition()
        );
    }
}

/// Buffers that the stream has left, and of which the application has messages.
#[derive(Default)]
pub(super) struct HeldBuffers(Vec<Weak<MessageBuffer>>);

impl HeldBuffers {
    /// Adds a buffer that the stream is about to drop.
    pub(super) fn add(&mut self, buffer: &Arc<MessageBuffer>) {
        if held_in(buffer) > 0 {
            self.0.push(Arc::downgrade(buffer));
        }
    }

    pub(super) fn append(&mut self, other: &mut Self) {
        self.0.append(&mut other.0);
    }

    /// Counts the held messages, and forgets buffers without any.
    pub(super) fn count(&mut self) -> usize {
        self.0.retain(|it| it.strong_count() > 0);
        self.0.iter().map(Weak::strong_count).sum()
    }
}

/// Counts the held messages of a buffer that the stream still reads.
pub(super) fn held_in(buffer: &Arc<MessageBuffer>) -> usize {
    Arc::strong_count(buffer).saturating_sub(OWN_REFERENCES)
}
