//! Batches whose time limit starts at their first message.

use crate::error::StreamError;
use crate::stream::{BatchLimits, Message, MessageStream};

/// An iterator that calls [`MessageStream::next_batch_within`].
#[deprecated = "call `next_batch` in a loop"]
#[derive(Debug)]
pub struct Batches<'a> {
    stream: &'a mut MessageStream,
    limits: BatchLimits,
}

impl Iterator for Batches<'_> {
    type Item = Result<Vec<Message>, StreamError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.stream.next_batch_within(self.limits)
    }
}

#[doc(hidden)]
impl MessageStream {
    /// Waits for a message as `next` does, and then up to `limits.wait` for a full batch. Never returns an empty one.
    #[deprecated = "use `next_batch` with `fill`"]
    pub fn next_batch_within(
        &mut self,
        limits: BatchLimits,
    ) -> Option<Result<Vec<Message>, StreamError>> {
        let limits = BatchLimits {
            fill: true,
            messages: limits.messages.map(|it| it.max(1)),
            ..limits
        };
        loop {
            if let Err(error) = self.peek().transpose()? {
                return Some(Err(error));
            }
            match self.next_batch(limits).transpose()? {
                // A seek or a rebalance has removed the first message.
                Ok(batch) if batch.is_empty() => {}
                batch => return Some(batch),
            }
        }
    }

    #[deprecated = "call `next_batch` with `fill` in a loop"]
    pub fn batches(&mut self, limits: BatchLimits) -> Batches<'_> {
        Batches {
            stream: self,
            limits,
        }
    }
}
