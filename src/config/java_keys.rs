//! The table of the keys of Java's `KafkaConsumer` 4.4, except for those of TLS and logins.

use std::collections::BTreeMap;

use crate::config::key_table::trimmed;
use crate::config::value::invalid;
use crate::error::Error;

use JavaKey::{Different, Harmless, OfTool, Refused, Renamed, Same};

/// The effect of a key of `KafkaConsumer` on a broker group.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum JavaKey {
    /// Works under the same name.
    Same,
    /// Sets this key.
    Renamed(&'static str),
    /// Is ignored, because it only tunes Java's implementation.
    Harmless,
    /// Is ignored by the library, and has this effect in `kzc`.
    OfTool(&'static str),
    /// Is ignored with a warning that states this behaviour.
    Different(&'static str),
    /// Is an error for this reason unless it has Java's default, because ignoring it could lose messages.
    Refused(&'static str),
}

#[rustfmt::skip]
const KEYS: &[(&str, JavaKey)] = &[
    ("allow.auto.create.topics", Harmless),
    ("auto.commit.interval.ms", Same),
    ("auto.offset.reset", Same),
    ("bootstrap.resolve.timeout.ms", Harmless),
    ("bootstrap.servers", Same),
    ("check.crcs", Harmless),
    ("client.dns.lookup", Different("the consumer tries all addresses of a name, but does not resolve aliases; for TLS and Kerberos, put the canonical names into bootstrap.servers")),
    ("client.id", Same),
    ("client.rack", Different("the consumer always fetches from the leader")),
    ("config.providers", Same),
    ("connections.max.idle.ms", Same),
    ("default.api.timeout.ms", OfTool("limits the retries of the first connection of consume, archive and perf")),
    ("enable.auto.commit", Renamed("auto.commit.enable")),
    ("enable.metrics.push", Harmless),
    ("exclude.internal.topics", Same),
    ("fetch.max.bytes", Same),
    ("fetch.max.wait.ms", Renamed("fetch.wait.max.ms")),
    ("fetch.min.bytes", Same),
    ("group.id", Same),
    ("group.instance.id", Different("the member is not static, so each restart causes a rebalance; a stopped static member of another client keeps its partitions until its session expires, so this member may have to wait that long")),
    ("group.protocol", Different("the member uses the classic protocol, which brokers accept in all consumer groups by default")),
    ("group.remote.assignor", Different("the member uses partition.assignment.strategy")),
    ("heartbeat.interval.ms", Same),
    ("interceptor.classes", Different("the consumer runs no Java classes")),
    ("internal.throw.on.fetch.stable.offset.unsupported", Harmless),
    ("isolation.level", Same),
    ("key.deserializer", Harmless),
    ("max.partition.fetch.bytes", Renamed("fetch.message.max.bytes")),
    ("max.poll.interval.ms", Renamed("rebalance.timeout.ms")),
    ("max.poll.records", Same),
    ("metadata.cluster.check.enable", Harmless),
    ("metadata.max.age.ms", Same),
    ("metadata.recovery.rebootstrap.trigger.ms", Harmless),
    ("metadata.recovery.strategy", Harmless),
    ("metric.reporters", Harmless),
    ("metrics.num.samples", Harmless),
    ("metrics.recording.level", Harmless),
    ("metrics.sample.window.ms", Harmless),
    ("partition.assignment.strategy", Same),
    ("receive.buffer.bytes", Renamed("socket.receive.buffer.bytes")),
    ("reconnect.backoff.max.ms", Harmless),
    ("reconnect.backoff.ms", Harmless),
    ("request.timeout.ms", Renamed("socket.timeout.ms")),
    ("retry.backoff.max.ms", Harmless),
    ("retry.backoff.ms", Renamed("refresh.leader.backoff.ms")),
    ("send.buffer.bytes", Harmless),
    ("session.timeout.ms", Same),
    ("share.acknowledgement.mode", Refused("share groups are not supported; remove the key, and set consumed.on=ack to acknowledge messages")),
    ("share.acquire.mode", Harmless),
    ("socket.connection.setup.timeout.max.ms", Harmless),
    ("socket.connection.setup.timeout.ms", Harmless),
    ("value.deserializer", Harmless),
];

/// Keys for which Java accepts 0, each with the value that has the same effect here.
const RAISED_ZEROS: [(&str, &str); 3] = [
    // Java commits in each poll, which would be a busy loop in the commit thread.
    ("auto.commit.interval.ms", "10"),
    // The broker sends one batch in each response.
    ("fetch.max.bytes", "1"),
    ("fetch.message.max.bytes", "1"),
];

/// Keys that only `KafkaProducer` has. Producers and consumers often share a file.
pub(super) const PRODUCER_KEYS: &[&str] = &[
    "acks",
    "batch.size",
    "buffer.memory",
    "buffer.memory.allocation.strategy",
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.type",
    "compression.zstd.level",
    "delivery.timeout.ms",
    "enable.idempotence",
    "key.serializer",
    "linger.ms",
    "max.block.ms",
    "max.in.flight.requests.per.connection",
    "max.request.size",
    "metadata.max.idle.ms",
    "partitioner.adaptive.partitioning.enable",
    "partitioner.availability.timeout.ms",
    "partitioner.class",
    "partitioner.ignore.keys",
    "partitioner.rack.aware",
    "retries",
    "transaction.timeout.ms",
    "transaction.two.phase.commit.enable",
    "transactional.id",
    "value.serializer",
];

/// A key of Java, and the key that has received its value.
pub(super) struct RenamedKey {
    pub(super) java: &'static str,
    pub(super) own: &'static str,
}

impl JavaKey {
    pub(super) fn named(key: &str) -> Option<Self> {
        let found = KEYS.iter().find(|(name, _)| *name == key);
        found.map(|(_, effect)| *effect)
    }

    /// Returns the key that this one sets.
    pub(super) fn equivalent(self) -> Option<&'static str> {
        match self {
            Renamed(own) => Some(own),
            _ => None,
        }
    }

    /// Returns how this consumer differs from one that applies `value`, if an application can notice that.
    pub(super) fn difference(self, value: &str) -> Option<&'static str> {
        match self {
            Different(text) if !is_default(value) => Some(text),
            _ => None,
        }
    }
}

/// Returns whether `value` is Java's default of a key that is not supported.
fn is_default(value: &str) -> bool {
    ["", "classic", "implicit", "use_all_dns_ips"]
        .iter()
        .any(|it| it.eq_ignore_ascii_case(trimmed(value)))
}

pub(super) fn names<'a>() -> impl Iterator<Item = &'a str> {
    KEYS.iter().map(|(key, _)| *key)
}

/// Moves the values of Java's keys to their equivalents, unless those are set.
///
/// Returns the moved keys.
pub(super) fn rename(properties: &mut BTreeMap<String, String>) -> Result<Vec<RenamedKey>, Error> {
    let mut renamed = Vec::new();
    for &(java, effect) in KEYS {
        if let Refused(reason) = effect
            && properties.get(java).is_some_and(|it| !is_default(it))
        {
            return Err(invalid(java, reason));
        }
        let Renamed(own) = effect else { continue };
        let Some(value) = properties.remove(java) else {
            continue;
        };
        match properties.get(own) {
            Some(other) if trimmed(other).eq_ignore_ascii_case(trimmed(&value)) => {}
            Some(_) => warn!("property {java} is ignored, because {own} has another value"),
            None => {
                info!("property {java} sets {own}");
                properties.insert(own.to_owned(), value);
                renamed.push(RenamedKey { java, own });
            }
        }
    }
    for (key, least) in RAISED_ZEROS {
        if let Some(value) = properties.get_mut(key)
            && trimmed(value) == "0"
        {
            least.clone_into(value);
        }
    }
    Ok(renamed)
}

/// Returns the section of the reference page.
#[cfg(test)]
pub(super) fn reference() -> String {
    let mut page = String::from("\n## Keys of KafkaConsumer\n\n");
    page += "| key | effect in a broker group |\n|---|---|\n";
    let mut unsupported = Vec::new();
    for (key, effect) in KEYS {
        match effect {
            Renamed(own) => page += &format!("| `{key}` | sets `{own}` |\n"),
            OfTool(text) => page += &format!("| `{key}` | only in `kzc`: {text} |\n"),
            Refused(_) => page += &format!("| `{key}` | an error, except for the default |\n"),
            Different(_) => unsupported.push(format!("`{key}`")),
            Same | Harmless => {}
        }
    }
    let unsupported = unsupported.join(", ");
    page += &format!("| {unsupported} | not supported; a warning states the difference |\n");
    page + "| `key.deserializer`, and other keys that are neither on this page nor for security | none |\n"
}

#[cfg(test)]
mod tests;
