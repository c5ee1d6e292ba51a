//! The handles that all parts of a connector share.

use std::sync::Arc;

use crate::config::ConsumerConfig;
use crate::events::{Event, EventSender, POSSIBLE_LOSS};
use crate::stats::Stats;

/// The configuration, counters and events of a connector.
#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) config: Arc<ConsumerConfig>,
    pub(crate) stats: Arc<Stats>,
    pub(crate) events: EventSender,
}

impl Context {
    /// Reports lost or possibly lost messages. With `fail.on.data.loss`, the log record has a separate target.
    pub(crate) fn report_possible_loss(&self, event: Event) {
        if self.config.fail_on_data_loss() {
            self.events.send_to(POSSIBLE_LOSS, event);
        } else {
            self.events.send(event);
        }
    }
}

#[cfg(test)]
impl Context {
    /// Creates a context from properties. Also returns the receiver of its events.
    pub(crate) fn with(properties: &[(&str, &str)]) -> (Self, crate::events::Events) {
        let mut config = ConsumerConfig::builder()
            .zookeeper_connect("unused:2181")
            .group_id("group");
        for (key, value) in properties {
            config = config.set(*key, *value);
        }
        let (sender, events) = crate::events::event_channel();
        let context = Self {
            config: Arc::new(config.build().unwrap()),
            stats: Arc::default(),
            events: sender,
        };
        (context, events)
    }
}
