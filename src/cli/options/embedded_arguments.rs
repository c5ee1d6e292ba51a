//! Arguments of the commands that start an embedded cluster.

use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::Args;
#[cfg(feature = "security")]
use kafka_zk_consumer::configuration::SecurityProtocol;
use kafka_zk_consumer::embedded::BrokerVersion;

use crate::cli::options::value_parsers::within;

/// The limit of the demo, for `--members` and for its key `m`.
pub(crate) const MAX_MEMBERS: u8 = 20;

pub(crate) const DEMO_EXAMPLE: &str = "\
Examples:
  kzc demo
  kzc demo --seconds 60 --brokers 5 --members 4

On a terminal, the demo draws one member live.
The first key ends its script, and q ends the run.
The exit status is 1 if a message was lost.

`NO_COLOR` disables the colours. With a pipe, `TERM=dumb` or `-v`, the demo
prints a line for each event instead, and measures how long rebalances and
leader changes take. At the end, a message is `lost` if it was acknowledged but
never received, `rewritten` if it was sent again, and `strange` if it was never
written.";

pub(crate) const DEV_CLUSTER_EXAMPLE: &str = "\
Examples:
  kzc dev-cluster --topic orders:4
  kzc dev-cluster --kafka-version 4.4 --topic orders:4
  kzc dev-cluster --brokers 3 --topic orders:6:3 --topic payments:1
  kzc dev-cluster --zookeeper-port 0 --broker-port 0 --topic orders:4

Once the cluster runs, it prints its addresses as two lines for a shell:
  export ZOOKEEPER=127.0.0.1:2181
  export BROKERS=127.0.0.1:9092

The cluster emulates Kafka 0.8.2 by default. For time windows, pass
--kafka-version 2.3, and for a group with bootstrap.servers, 4.4.
Only --topic creates topics.

To try TLS and a login, run the first command in its own terminal:
  (umask 077; kzc dev-cluster --security SASL_SSL --topic orders:4 \\
    > client.properties)
  echo hello | kzc produce --config client.properties --topic orders
  kzc consume --config client.properties --topic orders --offset -10";

#[derive(Args, Debug)]
pub(crate) struct DemoArguments {
    /// Duration of the script in seconds, at most 3600
    #[arg(long, value_name = "N", allow_negative_numbers = true, default_value = "20", value_parser = seconds)]
    pub(crate) seconds: Duration,

    /// Number of brokers, at most 9
    #[arg(long, value_name = "N", allow_negative_numbers = true, default_value = "3", value_parser = within(1..=9))]
    pub(crate) brokers: i32,

    /// Number of members at the start, at most 20
    #[arg(long, value_name = "N", allow_negative_numbers = true, default_value = "3", value_parser = within(1..=MAX_MEMBERS.into()))]
    pub(crate) members: i32,
}

#[derive(Args, Debug)]
pub(crate) struct DevClusterArguments {
    /// Number of brokers, at most 9
    #[arg(long, value_name = "N", allow_negative_numbers = true, default_value = "1", value_parser = within(1..=9))]
    pub(crate) brokers: i32,

    /// Kafka version of the brokers
    ///
    /// One of 0.8.2, 0.9.0, 0.10.0, 0.10.2, 0.11.0, 1.1, 2.3, 4.4, a release of one, such as 0.8.2.2, or a unique
    /// beginning, such as 0.9. Version 4.4 has no ZooKeeper.
    #[arg(long, value_name = "VERSION", default_value = "0.8.2", value_parser = kafka_version)]
    #[cfg_attr(
        feature = "security",
        arg(default_value_if("security", clap::builder::ArgPredicate::IsPresent, "2.3"))
    )]
    pub(crate) kafka_version: BrokerVersion,

    /// Protocol of the brokers: SSL, SASL_PLAINTEXT or SASL_SSL
    ///
    /// Generates certificates and a user, and prints a client's property file instead of the lines for a shell. The
    /// default Kafka version is then 2.3.
    #[cfg(feature = "security")]
    #[arg(long, value_name = "PROTOCOL")]
    pub(crate) security: Option<SecurityProtocol>,

    /// Port of ZooKeeper
    ///
    /// 0 selects a free one.
    #[arg(long, value_name = "PORT", allow_negative_numbers = true, default_value = "2181", value_parser = within(0..=u16::MAX))]
    pub(crate) zookeeper_port: u16,

    /// Port of the first broker
    ///
    /// The other brokers use the ports after it. 0 selects free ones.
    #[arg(long, value_name = "PORT", allow_negative_numbers = true, default_value = "9092", value_parser = within(0..=u16::MAX))]
    pub(crate) broker_port: u16,

    /// Folder that keeps the data between runs
    ///
    /// A stored topic keeps its partitions and replicas, even if --topic differs. By default everything is in memory.
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,

    /// Topic to create; can be repeated
    ///
    /// NAME:PARTITIONS:REPLICAS sets the replicas. By default there is one for each broker, but at most 3.
    #[arg(
        long = "topic",
        value_name = "NAME:PARTITIONS",
        value_parser = TopicArgument::from_str
    )]
    pub(crate) topics: Vec<TopicArgument>,
}

/// A topic to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TopicArgument {
    pub(crate) name: String,
    pub(crate) partitions: i32,
    pub(crate) replicas: Option<i32>,
}

impl FromStr for TopicArgument {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut parts = text.split(':');
        let name = parts.next().unwrap_or_default();
        let mut number = |what: &str, most: i32| match parts.next() {
            None => Ok(None),
            Some(part) => within(1..=most)(part)
                .map(Some)
                .map_err(|reason| format!("{what} `{part}`: {reason}")),
        };
        let partitions = number("partitions", 1000)?;
        let replicas = number("replication", 9)?;
        match (name, partitions, parts.next()) {
            ("", ..) => Err(String::from("the name is missing")),
            (_, None, _) => Err(String::from("the number of partitions is missing")),
            (_, _, Some(more)) => Err(format!("`{more}` is too much")),
            (name, Some(partitions), None) => Ok(Self {
                name: name.to_owned(),
                partitions,
                replicas,
            }),
        }
    }
}

/// Parses a supported version of Kafka, a release of it such as 0.8.2.2, or a unique beginning such as 0.9.
pub(crate) fn kafka_version(text: &str) -> Result<BrokerVersion, String> {
    let known = BrokerVersion::VARIANTS;
    let found = Vec::from_iter(known.iter().copied().filter(|version| {
        format!("{version}.").starts_with(&format!("{text}."))
            || text
                .strip_prefix(&version.to_string())
                .is_some_and(is_last_number)
    }));
    let (reason, choices) = match found.as_slice() {
        [version] => return Ok(*version),
        [] => ("the brokers do not emulate it", known),
        several => ("several versions begin with it", several),
    };
    let names = Vec::from_iter(choices.iter().map(ToString::to_string));
    Err(format!("{reason}; choose one of {}", names.join(", ")))
}

fn is_last_number(text: &str) -> bool {
    let digits = text.strip_prefix('.').unwrap_or_default();
    !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit())
}

fn seconds(text: &str) -> Result<Duration, String> {
    within(1..=3600)(text).map(Duration::from_secs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_topics_with_optional_replicas() {
        let topic = |name: &str, partitions, replicas| TopicArgument {
            name: name.to_owned(),
            partitions,
            replicas,
        };
        assert_eq!("orders:4".parse(), Ok(topic("orders", 4, None)));
        assert_eq!("o.x-1:12:3".parse(), Ok(topic("o.x-1", 12, Some(3))));
    }

    #[test]
    fn rejects_invalid_topics_with_the_reason() {
        for (text, reason) in [
            ("", "name"),
            (":4", "name"),
            ("orders", "missing"),
            ("orders:", "partitions ``"),
            ("orders:x", "`x`"),
            ("orders:0", "1 to 1000"),
            ("orders:1:0", "replication `0`"),
            ("orders:1:1:1", "too much"),
        ] {
            let error = text.parse::<TopicArgument>().unwrap_err();
            assert!(error.contains(reason), "{text}: {error}");
        }
    }

    #[test]
    fn parses_supported_versions_and_their_releases() {
        assert_eq!(kafka_version("0.9.0"), Ok(BrokerVersion::V0_9_0));
        assert_eq!(kafka_version("2.3"), Ok(BrokerVersion::V2_3));
        for (release, version) in [
            ("0.8.2.2", BrokerVersion::V0_8_2),
            ("0.9.0.1", BrokerVersion::V0_9_0),
            ("0.10.0.1", BrokerVersion::V0_10_0),
            ("0.10.2.2", BrokerVersion::V0_10_2),
            ("0.11.0.3", BrokerVersion::V0_11_0),
            ("1.1.1", BrokerVersion::V1_1),
            ("2.3.1", BrokerVersion::V2_3),
        ] {
            assert_eq!(kafka_version(release), Ok(version));
        }
        for text in [
            "", "0.1", "0.9.", "0.9.1", "0.10.1.1", "0.8.2.", "0.8.2.x", "0.8.22", "1.0.1",
            "2.3.1.1", "2.4", "2.31",
        ] {
            let error = kafka_version(text).unwrap_err();
            assert!(
                error
                    .ends_with("choose one of 0.8.2, 0.9.0, 0.10.0, 0.10.2, 0.11.0, 1.1, 2.3, 4.4"),
                "{text}: {error}"
            );
        }
    }

    #[test]
    fn parses_a_beginning_that_only_one_version_has() {
        for (text, version) in [
            ("0.8", "0.8.2"),
            ("0.9", "0.9.0"),
            ("0.11", "0.11.0"),
            ("4", "4.4"),
        ] {
            assert_eq!(kafka_version(text).unwrap().to_string(), version);
        }
        let error = "several versions begin with it; choose one of 0.10.0, 0.10.2";
        assert_eq!(kafka_version("0.10").unwrap_err(), error);
    }

    #[test]
    fn rejects_seconds_out_of_range() {
        assert_eq!(seconds("20"), Ok(Duration::from_secs(20)));
        for text in ["0", "-1", "3601", "x", ""] {
            assert!(seconds(text).unwrap_err().contains("3600"), "{text}");
        }
    }
}
