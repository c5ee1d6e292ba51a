//! What a consumer reports: events, statistics, and the reason why a job has failed.
//!
//! The consumer logs each [`Event`] with the crate `log`, so most programs need only a logger. To react to an event,
//! read [`events`](crate::ConsumerConnector::events). For metrics and alerts, pass
//! [`stats`](crate::ConsumerConnector::stats) to [`prometheus_text`].
//!
//! With `fail.on.data.loss`, [possible losses](crate::manual::guarantees#known-and-possible-losses) have the log target
//! `kafka_zk_consumer::events::possible_loss`. If one cause affects many partitions of a topic within a minute, only the
//! first has a warning. The others are at level info, which `kzc -v` shows, and each has an event.
//! [`StatsSnapshot::losses`] counts the expired, truncated and skipped messages of any consumer, once for each
//! occurrence.

pub use crate::error::IncompleteReason;
pub use crate::events::{Event, Events};
pub use crate::group::ConnectorState;
pub use crate::job::TopicDescription;
pub use crate::stats::{PartitionStats, StatsSnapshot, prometheus_text};
