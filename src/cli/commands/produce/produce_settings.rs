//! Builds the configuration of `kzc produce` from file, properties and flags.

use std::env;

use clap::ValueEnum;
use kafka_zk_consumer::protocol::Codec;
use kafka_zk_consumer::{ConsumerConfig, ConsumerConfigBuilder, GroupCoordination};

use crate::cli::commands::produce::partitioner::Partitioner;
use crate::cli::exit_error::ExitError;
use crate::cli::files::class_properties::class_name;
use crate::cli::produce_arguments::{Compression, ProduceArguments};
use crate::cli::restart::build_or_restart;

/// Keys of Kafka's producers that are safe to ignore. They tune buffers, waits and acknowledgements.
///
/// Kafka's tool also replaces the serializers of the file.
const IGNORED: &[&str] = &[
    "acks",
    "batch.num.messages",
    "batch.size",
    "block.on.buffer.full",
    "buffer.memory",
    "buffer.memory.allocation.strategy",
    "compressed.topics",
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.zstd.level",
    "delivery.timeout.ms",
    "enable.idempotence",
    "key.serializer",
    "key.serializer.class",
    "linger.ms",
    "max.block.ms",
    "max.in.flight.requests.per.connection",
    "max.request.size",
    "metadata.fetch.timeout.ms",
    "metadata.max.idle.ms",
    "partitioner.adaptive.partitioning.enable",
    "partitioner.availability.timeout.ms",
    "partitioner.rack.aware",
    "producer.type",
    "queue.buffering.max.messages",
    "queue.buffering.max.ms",
    "queue.enqueue.timeout.ms",
    "request.required.acks",
    "request.timeout.ms",
    "retry.backoff.ms",
    "send.buffer.bytes",
    "serializer.class",
    "timeout.ms",
    "topic.metadata.refresh.interval.ms",
    "transaction.timeout.ms",
    "value.serializer",
];

/// The configuration of one run.
#[derive(Debug)]
pub(super) struct ProduceSettings {
    /// The addresses, and the keys for TLS and logins.
    pub(super) config: ConsumerConfig,
    pub(super) codec: Option<Codec>,
    /// `None` unless an option or a property selects one.
    pub(super) partitioner: Option<Partitioner>,
    /// Maximum number of retries of a batch. `None` unless an option or a property sets one.
    pub(super) retries: Option<usize>,
}

impl ProduceSettings {
    /// Applies the file, then properties, then flags.
    pub(super) fn new(arguments: &ProduceArguments) -> Result<Self, ExitError> {
        let mut builder = ConsumerConfig::builder().group_id("unused");
        if let Some(path) = &arguments.config {
            builder = builder
                .load(path)
                .map_err(|error| ExitError::usage(&error))?;
        }
        for (key, value) in arguments.console.producer_properties() {
            if ConsumerConfigBuilder::is_secret(key) {
                log::warn!("property {key} is visible in the process list; use --config");
            }
            builder = builder.set(key, value);
        }
        for key in IGNORED {
            builder.remove(key);
        }
        let codec = codec(&mut builder, arguments)?;
        let partitioner = partitioner(&mut builder, arguments)?;
        let retries = take(&mut builder, ["retries", "message.send.max.retries"]);
        let retries = retries.map(|(key, text)| text.parse().map_err(|_| invalid(key, &text)));
        let retries = arguments
            .console
            .message_send_max_retries
            .or(retries.transpose()?);
        let builder = with_addresses(builder, arguments)?;
        Ok(Self {
            config: build_or_restart(builder, arguments.config.as_deref())?,
            codec,
            partitioner,
            retries,
        })
    }
}

/// Removes the new and the old key of a setting. Returns the first one that is set, with its value.
fn take<'a>(builder: &mut ConsumerConfigBuilder, keys: [&'a str; 2]) -> Option<(&'a str, String)> {
    let [new, old] = keys.map(|key| Some((key, builder.remove(key)?.trim().to_owned())));
    new.or(old)
}

fn invalid(key: &str, text: &str) -> ExitError {
    ExitError::Usage(format!("property {key} has the invalid value `{text}`"))
}

fn codec(
    builder: &mut ConsumerConfigBuilder,
    arguments: &ProduceArguments,
) -> Result<Option<Codec>, ExitError> {
    let configured = take(builder, ["compression.type", "compression.codec"]);
    let compression = match (
        arguments.compression_codec,
        arguments.compression,
        configured,
    ) {
        (Some(flag), ..) => flag,
        (None, Compression::None, Some((key, text))) => {
            // Kafka 0.8 also accepts the numbers of the codecs.
            let numbered = |number: usize| Compression::value_variants().get(number).copied();
            let named = Compression::from_str(&text, true).ok();
            let found = named.or_else(|| numbered(text.parse().ok()?));
            found.ok_or_else(|| invalid(key, &text))?
        }
        (None, flag, _) => flag,
    };
    Ok(compression.codec())
}

fn partitioner(
    builder: &mut ConsumerConfigBuilder,
    arguments: &ProduceArguments,
) -> Result<Option<Partitioner>, ExitError> {
    let class = builder.remove("partitioner.class");
    let ignores_keys = builder.remove("partitioner.ignore.keys");
    if arguments.partitioner.is_some() || arguments.partition.is_some() {
        return Ok(arguments.partitioner);
    }
    let refused = |setting: &str| {
        let text = format!("{setting} is not supported; pass --partitioner or --partition");
        Err(ExitError::Usage(text))
    };
    if ignores_keys.is_some_and(|it| it.trim().eq_ignore_ascii_case("true")) {
        return refused("partitioner.ignore.keys=true");
    }
    match class.as_deref().map(str::trim) {
        None | Some("") => Ok(None),
        Some("kafka.producer.DefaultPartitioner") => Ok(Some(Partitioner::HashCode)),
        Some(class) if class_name(class) == Some("DefaultPartitioner") => {
            Ok(Some(Partitioner::Murmur2))
        }
        Some(class) => refused(&format!("partitioner.class={class}")),
    }
}

fn with_addresses(
    mut builder: ConsumerConfigBuilder,
    arguments: &ProduceArguments,
) -> Result<ConsumerConfigBuilder, ExitError> {
    if let Some(map) = &arguments.broker_address_map {
        builder = builder.broker_address_map(map);
    }
    if let Some((_, servers)) = take(&mut builder, ["bootstrap.servers", "metadata.broker.list"]) {
        builder = builder.bootstrap_servers(servers);
    }
    let cluster = &arguments.cluster;
    if let Some(servers) = &cluster.zookeeper {
        builder = builder
            .zookeeper_connect(servers)
            .group_coordination(GroupCoordination::ZooKeeper);
    } else if !cluster.broker.is_empty() {
        builder = builder
            .bootstrap_servers(cluster.broker.join(","))
            .group_coordination(GroupCoordination::Kafka);
    } else if builder
        .get("zookeeper.connect")
        .or(builder.get("bootstrap.servers"))
        .is_none()
    {
        let missing = "no cluster address: pass --broker or --zookeeper, or set $ZOOKEEPER";
        builder = builder.zookeeper_connect(
            env::var("ZOOKEEPER").map_err(|_| ExitError::Usage(missing.into()))?,
        );
    }
    Ok(builder)
}
