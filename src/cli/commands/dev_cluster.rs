//! `kzc dev-cluster`.

use std::io;
use std::io::Write;
use std::time::Duration;

use kafka_zk_consumer::Error;
use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster, EmbeddedZooKeeperOptions};
use kafka_zk_consumer::for_kzc::shell_option;

use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;
use crate::cli::options::embedded_arguments::DevClusterArguments;
use crate::cli::printable::printable;
use crate::cli::terminal::standard_output;
use crate::cli::terminal::status_line::{print_status, print_status_lines};

/// Default number of replicas, if there are enough brokers.
const REPLICAS: i32 = 3;

/// Starts a cluster, prints its addresses, and waits for a signal.
pub(crate) fn dev_cluster(
    arguments: &DevClusterArguments,
    ending: &Ending,
) -> Result<(), ExitError> {
    let cluster = start(arguments)?;
    ending.defer_signals();
    note_stored_topics(&cluster, arguments);
    let ClientSetup {
        text,
        produce,
        consume,
    } = ClientSetup::new(&cluster, arguments);
    // One write, because a script can read the file as soon as it is not empty.
    standard_output::open()?
        .write_all(text.as_bytes())
        .map_err(|error| standard_output::failure(&error))?;
    let topic = arguments
        .topics
        .first()
        .map_or("TOPIC", |topic| &topic.name);
    let topic = shell_option("--topic", topic);
    let kept = match &arguments.data_dir {
        Some(folder) => format!("all data is in {}", printable(&folder.to_string_lossy())),
        None => String::from("all data is in memory"),
    };
    print_status_lines(&format!(
        "kzc: {kept}; Ctrl-C ends the cluster. In other terminals:\n\
         \x20 kzc produce {produce} {topic}\n\
         \x20 kzc consume {consume} {topic} --from-beginning"
    ));
    while ending.pause(Duration::from_hours(1)) {}
    Ok(())
}

/// The text for standard output, and the options with which each command connects.
struct ClientSetup {
    text: String,
    produce: String,
    consume: String,
}

impl ClientSetup {
    fn new(cluster: &EmbeddedCluster, arguments: &DevClusterArguments) -> Self {
        let zookeeper =
            (arguments.kafka_version < BrokerVersion::V4_4).then(|| cluster.connect_string());
        let brokers: Vec<String> = cluster
            .bootstrap()
            .iter()
            .map(ToString::to_string)
            .collect();
        let brokers = brokers.join(",");
        #[cfg(feature = "security")]
        if arguments.security.is_some() {
            let mut text = String::from("# client.properties\n");
            text += &match zookeeper {
                Some(servers) => format!("# brokers: {brokers}\nzookeeper.connect={servers}\n"),
                None => format!("bootstrap.servers={brokers}\n"),
            };
            for (key, value) in cluster.client_properties() {
                text += &format!("{key}={}\n", value.trim().replace('\n', " \\\n  "));
            }
            let [produce, consume] = ["--config client.properties"; 2].map(String::from);
            return Self {
                text,
                produce,
                consume,
            };
        }
        let mut text = format!("export BROKERS={brokers}\n");
        let mut consume = format!("--bootstrap-server {brokers}");
        if let Some(zookeeper) = zookeeper {
            text = format!("export ZOOKEEPER={zookeeper}\n{text}");
            consume = format!("--zookeeper {zookeeper}");
        }
        Self {
            text,
            produce: format!("--broker {brokers}"),
            consume,
        }
    }
}

fn start(arguments: &DevClusterArguments) -> Result<EmbeddedCluster, ExitError> {
    let mut builder = EmbeddedCluster::builder()
        .brokers(arguments.brokers)
        .version(arguments.kafka_version)
        .zookeeper(EmbeddedZooKeeperOptions {
            port: arguments.zookeeper_port,
            ..EmbeddedZooKeeperOptions::default()
        });
    #[cfg(feature = "security")]
    if let Some(protocol) = arguments.security {
        builder = builder
            .listener(protocol)
            .user("dev", uuid::Uuid::new_v4().to_string());
    }
    if arguments.broker_port != 0 {
        builder = builder.broker_port(arguments.broker_port);
    }
    if let Some(folder) = &arguments.data_dir {
        builder = builder.data_dir(folder);
    }
    for topic in &arguments.topics {
        let replicas = topic.replicas.unwrap_or(arguments.brokers.min(REPLICAS));
        if replicas > arguments.brokers {
            let (name, brokers) = (printable(&topic.name), arguments.brokers);
            let text = format!("--topic {name}: {replicas} replicas, but --brokers is {brokers}");
            return Err(ExitError::Usage(text));
        }
        let replicas = usize::try_from(replicas).unwrap_or(1);
        builder = builder.topic(&topic.name, topic.partitions, replicas);
    }
    builder
        .start()
        .map_err(|error| port_in_use(&error, arguments).unwrap_or(ExitError::library(&error)))
}

/// Prints a note for each topic that `--data-dir` has with another number of partitions than its `--topic`.
fn note_stored_topics(cluster: &EmbeddedCluster, arguments: &DevClusterArguments) {
    let partitions = cluster.describe().partitions;
    for topic in &arguments.topics {
        let (name, wanted) = (&topic.name, topic.partitions);
        let stored = partitions
            .iter()
            .filter(|it| it.topic_partition.topic() == name)
            .count();
        if i32::try_from(stored) != Ok(wanted) {
            let plural = if stored == 1 { "" } else { "s" };
            print_status(&format!(
                "--topic {name}:{wanted}: the stored topic keeps its {stored} partition{plural}; \
                 to get {wanted}, use another name or another --data-dir"
            ));
        }
    }
}

/// Names the option that selects another port. `None` for other errors.
fn port_in_use(error: &Error, arguments: &DevClusterArguments) -> Option<ExitError> {
    let (source, port, option): (&dyn std::error::Error, _, _) = match error {
        Error::Broker {
            address, source, ..
        } => (source, address.port, "--broker-port"),
        Error::ZooKeeper { source, .. } => (
            source.as_ref(),
            arguments.zookeeper_port,
            "--zookeeper-port",
        ),
        _ => return None,
    };
    let source = source.downcast_ref::<io::Error>()?;
    (source.kind() == io::ErrorKind::AddrInUse).then(|| {
        ExitError::Runtime(format!(
            "port {port} is in use; select another one with {option}, or 0 for a free one"
        ))
    })
}
