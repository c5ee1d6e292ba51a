//! Whether an event means that messages were left out.

use crate::config::ConsumerConfig;

/// The log target of all other events.
pub(super) const EVENTS: &str = "kafka_zk_consumer::events";

/// The log target of lost or possibly lost messages. Its records can pass `--quiet` of `kzc`.
pub(crate) const POSSIBLE_LOSS: &str = "kafka_zk_consumer::events::possible_loss";

/// The log target of a loss that a job reports even without `fail.on.data.loss`.
pub(crate) const OMITTED_MESSAGES: &str = "kafka_zk_consumer::events::possible_loss::omitted";

/// A column of the table of events. The log target and the counter `losses` follow from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    /// The consumer passes over nothing: it continues, waits or fails.
    None,
    /// Messages may have been left out.
    Possible,
    /// Messages are gone, or were skipped.
    Known,
    /// A known loss that fails a job even without `fail.on.data.loss`.
    FailsJob,
}

impl Loss {
    pub(super) fn possible_if(has_evidence: bool) -> Self {
        if has_evidence {
            Self::Possible
        } else {
            Self::None
        }
    }

    pub(super) fn target(self, config: &ConsumerConfig) -> &'static str {
        match self {
            Self::FailsJob => OMITTED_MESSAGES,
            Self::Possible | Self::Known if config.fail_on_data_loss() => POSSIBLE_LOSS,
            Self::Possible | Self::Known | Self::None => EVENTS,
        }
    }
}
