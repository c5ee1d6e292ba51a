//! A cluster, and the folder of a user with a shell.

use std::env;
use std::ops::Range;
use std::path::Path;
use std::process::Output;

use kafka_zk_consumer::embedded::BrokerVersion::{V0_8_2, V2_3, V4_4};
use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector, MessageStream};
use tempfile::TempDir;

use crate::kit::*;
use crate::support::{LIMIT, wait_until};

/// The brokers, and where the group `readers` stores its offsets.
#[derive(Clone, Copy, Debug)]
pub(super) enum Setup {
    /// Kafka 0.8.2, with offsets in ZooKeeper.
    ZooKeeper,
    /// Kafka 2.3, with members in ZooKeeper and offsets only in Kafka.
    Kafka,
    /// Kafka 4.4, with a group that the broker coordinates.
    Broker,
    /// Offsets in ZooKeeper, and a broker that can coordinate groups.
    Migrating,
    /// As `ZooKeeper`, with two replicas and unclean elections.
    Replicated,
}

pub(super) const EACH_STORAGE: &[Setup] = &[Setup::ZooKeeper, Setup::Kafka, Setup::Broker];

/// Commands of each script. `consume` reads `orders` with the file of the group, and `job` stops at the end.
const FUNCTIONS: &str = r#"
    consume() { kzc consume --consumer.config consumer.properties --topic orders "$@"; }
    job() { consume --exit-at-end "$@"; }"#;

/// The topic `orders` has one partition with the numbers 0 to 39. The group `readers` has read the first ten.
///
/// The file `consumer.properties` has only the address, the group and its storage, so the defaults apply.
pub(super) struct Scene {
    /// Another member of the group, which consumes nothing.
    member: Option<(ConsumerConnector, MessageStream)>,
    pub(super) cluster: EmbeddedCluster,
    setup: Setup,
    folder: TempDir,
}

impl Scene {
    pub(super) fn new(setup: Setup) -> Self {
        let scene = Self {
            member: None,
            cluster: start_cluster(setup),
            setup,
            folder: TempDir::new().unwrap(),
        };
        scene.begin();
        scene
    }

    /// Repeats the start on another cluster, and keeps the folder.
    pub(super) fn replace_cluster(&mut self) {
        self.cluster = start_cluster(self.setup);
        self.begin();
    }

    fn begin(&self) {
        let address = match self.setup {
            Setup::Broker => "bootstrap.servers=$BROKERS",
            Setup::Kafka => "zookeeper.connect=$ZK offsets.storage=kafka dual.commit.enabled=false",
            _ => "zookeeper.connect=$ZK",
        };
        self.produce(0, 0..40);
        self.run(&format!(
            "printf '%s\\n' group.id=readers {address} >consumer.properties
            kzc groups reset-offsets --config consumer.properties --topic orders --to-offset 10 --execute"
        ));
    }

    /// Sets `auto.offset.reset=largest` in the file of the group.
    pub(super) fn with_largest(&self) -> &Self {
        self.run("echo auto.offset.reset=largest >>consumer.properties");
        self
    }

    /// Lets the group read up to 50, and then cuts the log at 40, as a power cut can.
    pub(super) fn lose_the_end(&self) {
        self.produce(0, 40..50);
        self.run("job");
        self.cluster.truncate(TOPIC, 0, 40).unwrap();
    }

    pub(super) fn produce(&self, partition: i32, numbers: Range<i64>) {
        let values = numbers.map(|it| it.to_string());
        self.cluster.produce(TOPIC, partition, values).unwrap();
    }

    /// Starts another member of the group for `topic`.
    pub(super) fn join(&mut self, topic: &str) {
        let properties = self.path().join("consumer.properties");
        let mut config = ConsumerConfig::builder().load(properties).unwrap();
        if matches!(self.setup, Setup::Broker) {
            // The member notices a rebalance only at a heartbeat.
            config = config.heartbeat_interval(millis(100));
        }
        let connector = connect(config);
        let stream = only_stream(&connector, topic);
        self.member = Some((connector, stream));
    }

    /// Waits until the other member has a partition at this offset.
    pub(super) fn wait_for_position(&self, offset: i64) {
        let (connector, _) = self.member.as_ref().unwrap();
        wait_until(LIMIT, "the position of the member", || {
            let partitions = connector.stats().partitions;
            partitions.iter().any(|it| it.consumed == Some(offset))
        });
    }

    pub(super) fn leave(&mut self) {
        shut_down(&self.member.take().unwrap().0);
    }

    pub(super) fn path(&self) -> &Path {
        self.folder.path()
    }

    /// Runs a script that must succeed, and returns its standard output.
    #[track_caller]
    pub(super) fn run(&self, script: &str) -> String {
        let output = self.shell(script);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{script}: {stderr}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs a script that must fail, and returns its standard error.
    #[track_caller]
    pub(super) fn fail(&self, script: &str) -> String {
        let output = self.shell(script);
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success(), "{script}: {stderr}");
        stderr
    }

    /// Runs a script that must succeed, and returns the numbers that it prints.
    #[track_caller]
    pub(super) fn read(&self, script: &str) -> Vec<i64> {
        Vec::from_iter(self.run(script).lines().map(|it| it.parse().expect(it)))
    }

    fn shell(&self, script: &str) -> Output {
        let programs = Path::new(KZC).parent().unwrap().display();
        assert_cmd::Command::new("bash")
            .args(["-eo", "pipefail", "-c", &format!("{FUNCTIONS}\n{script}")])
            .current_dir(self.path())
            .env("PATH", format!("{programs}:{}", env::var("PATH").unwrap()))
            .env("ZK", self.cluster.connect_string())
            .env("BROKERS", self.cluster.bootstrap()[0].to_string())
            .env_remove("ZOOKEEPER")
            .env_remove("RUST_LOG")
            .timeout(LIMIT)
            .output()
            .unwrap()
    }
}

fn start_cluster(setup: Setup) -> EmbeddedCluster {
    let (version, brokers) = match setup {
        Setup::ZooKeeper => (V0_8_2, 1),
        Setup::Kafka => (V2_3, 1),
        Setup::Broker | Setup::Migrating => (V4_4, 1),
        Setup::Replicated => (V0_8_2, 2),
    };
    let cluster = quick_cluster()
        .version(version)
        .brokers(brokers)
        .topic(TOPIC, 1, usize::try_from(brokers).unwrap())
        // Otherwise the first commit to Kafka creates this topic, and waits a second before its retry.
        .topic("__consumer_offsets", 1, 1)
        .unclean_leader_election(matches!(setup, Setup::Replicated))
        .group_initial_rebalance_delay(millis(0))
        .start()
        .unwrap();
    if matches!(setup, Setup::Migrating) {
        cluster.zookeeper().refuse_connections(false).unwrap();
    }
    cluster
}
