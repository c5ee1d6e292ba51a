//! Sends batches of lines, and reports the progress and the failures in the words of the tool.

use std::time::Duration;

use kafka_zk_consumer::for_kzc::{
    BatchError, BatchSender, FailureKind, MessageBatch, SendObserver, TopicLeaders,
};

use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;
use crate::cli::printable::printable;
use crate::cli::terminal::message_progress::MessageProgress;

pub(crate) const CLIENT_ID: &str = "kzc-produce";

/// How long a batch is retried without any acknowledgement. Far longer than the session of a killed broker.
pub(crate) const DELIVERY_TIMEOUT: Duration = Duration::from_mins(2);

pub(super) struct LineSender<'a> {
    pub(super) batches: BatchSender,
    status: SendStatus<'a>,
}

struct SendStatus<'a> {
    produced: u64,
    progress: MessageProgress,
    ending: &'a Ending,
}

impl<'a> LineSender<'a> {
    pub(super) fn new(
        leaders: TopicLeaders,
        progress: MessageProgress,
        ending: &'a Ending,
    ) -> Self {
        Self {
            batches: BatchSender::new(leaders, DELIVERY_TIMEOUT),
            status: SendStatus {
                produced: 0,
                progress,
                ending,
            },
        }
    }

    /// Returns the number of acknowledged messages.
    pub(super) fn produced(&self) -> u64 {
        self.status.produced
    }

    pub(super) fn send(&mut self, mut batch: MessageBatch<'_>) -> Result<(), ExitError> {
        let result = self.batches.send(&mut batch, &mut self.status);
        let reason = match result {
            Ok(()) => return Ok(()),
            Err(BatchError::Encoding(error)) => {
                return Err(ExitError::runtime("making messages", &error));
            }
            Err(BatchError::Interrupted) => String::from("interrupted during the wait for a quota"),
            Err(BatchError::Failed(failure)) => match (failure.kind, failure.message) {
                (FailureKind::TooLarge, Some(line)) => format!("line {line}: {}", failure.reason),
                _ => failure.reason,
            },
        };
        Err(not_appended(batch.len(), &with_options(&reason)))
    }
}

impl SendObserver for SendStatus<'_> {
    fn pause(&self, time: Duration) -> bool {
        self.ending.pause(time)
    }

    fn on_acknowledged(&mut self, messages: usize) {
        self.produced += messages as u64;
        self.progress.add(messages as u64);
    }

    fn warn(&self, text: &str) {
        log::warn!("{}", with_options(text));
    }
}

/// Rewrites the library's advice to name the options of `kzc produce`.
pub(super) fn with_options(text: &str) -> String {
    text.replace("broker.address.map", "--broker-address-map")
        .replace("smaller with compression", "smaller with --compression")
        .replace(
            "key in every message",
            "key in every message: pass --key-separator",
        )
}

fn not_appended(count: usize, reason: &str) -> ExitError {
    let noun = if count == 1 { "message" } else { "messages" };
    ExitError::Runtime(format!(
        "{count} {noun} not appended: {}",
        printable(reason)
    ))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn error_for_one_message_uses_the_singular() {
        for (count, expected) in [
            (1, "1 message not appended: timeout"),
            (2, "2 messages not appended: timeout"),
        ] {
            let error = not_appended(count, "timeout");
            assert_matches!(error, ExitError::Runtime(text) if text == expected);
        }
    }
}
