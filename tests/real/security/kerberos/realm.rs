//! A KDC with the accounts of servers and clients, and `kzc` as its client.

use std::fs::{self, File};
use std::process::{Command, Output};

use crate::kit::*;
use crate::support::*;

const PROTOCOLS: [&str; 2] = ["SASL_PLAINTEXT", "SASL_SSL"];

/// The keytab `clients` has the keys of `first`, `alice` and `brief`, whose tickets last 10 s.
pub(super) struct Realm {
    pub(super) kdc: Kdc,
    pub(super) listeners: SecureListeners,
}

impl Realm {
    pub(super) fn start() -> Self {
        let kdc = Kdc::start();
        kdc.add("kafka", "kafka/localhost", &[]);
        kdc.add("zookeeper", "zookeeper/localhost", &[]);
        kdc.add("clients", "first", &[]);
        kdc.add("clients", "alice", &[]);
        kdc.add("clients", "brief", &["-maxlife", "10s"]);
        Self {
            kdc,
            listeners: SecureListeners::new(&PROTOCOLS),
        }
    }

    /// Starts ZooKeeper and a broker, with 5 messages in each of 2 partitions. Both get their `lines` as settings.
    pub(super) fn cluster(&self, version: KafkaVersion, lines: &str) -> RealCluster {
        // This server must be able to start while the KDC is down.
        let options = self.keytab("zookeeper", "zookeeper/localhost") + " isInitiator=false";
        let zookeeper = format!(
            "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n{}{lines}\n",
            self.files("zookeeper", &[("Server", &options)])
        );
        let mut zookeeper =
            ZooKeeper::launch(ZooKeeperVersion::BesideKafka(version), None, &zookeeper);
        zookeeper.wait_until_serving();
        let (listeners, lines) = (self.listeners.settings(), self.broker_settings() + lines);
        let listeners = listeners.iter().map(|(key, value)| (*key, value.as_str()));
        let settings =
            Vec::from_iter(listeners.chain(lines.lines().filter_map(|it| it.split_once('='))));
        let cluster = RealCluster::start_on(zookeeper, version, 1, &settings, false);
        cluster.create_topic(TOPIC, 2, 1);
        cluster.create_topic("other", 1, 1);
        produce(&cluster, TOPIC, 2, 0, 5);
        cluster
    }

    /// Lines of `server.properties` that override those of the listeners. `{port}` is the plaintext port.
    pub(super) fn broker_settings(&self) -> String {
        let advertised =
            PROTOCOLS.map(|it| format!("{it}://{}", by_name(self.listeners.address(it))));
        format!(
            "{}advertised.listeners=PLAINTEXT://127.0.0.1:{{port}},{}\n\
             sasl.enabled.mechanisms=GSSAPI\nsasl.kerberos.service.name=kafka\nssl.client.auth=none\n",
            self.files(
                "kafka",
                &[("KafkaServer", &self.keytab("kafka", "kafka/localhost"))]
            ),
            advertised.join(",")
        )
    }

    /// JAAS options for a principal in a keytab.
    pub(super) fn keytab(&self, name: &str, principal: &str) -> String {
        let path = self.kdc.path(&format!("{name}.keytab"));
        format!("useKeyTab=true storeKey=true keyTab=\"{path}\" principal=\"{principal}@KZC.TEST\"")
    }

    /// Properties of a client that logs in to brokers and ZooKeeper with these JAAS options.
    pub(super) fn client(&self, options: &str) -> String {
        self.files("client", &[("KafkaClient", options), ("Client", options)])
            + "security.protocol=SASL_PLAINTEXT\nsasl.kerberos.service.name=kafka\n"
    }

    /// Checks that a new group reads from the start. Returns the log.
    #[track_caller]
    pub(super) fn assert_reads(&self, properties: &str, group: &str) -> String {
        let output = self.run(self.consume(properties), group);
        let log = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.success(), "{group}: {log}");
        assert_eq!(
            String::from_utf8_lossy(&output.stdout).lines().count(),
            2,
            "{group}: {log}"
        );
        log
    }

    #[track_caller]
    pub(super) fn assert_fails(&self, properties: &str, parts: &[&str]) {
        self.assert_command_fails(self.consume(properties), parts);
    }

    /// Checks that the last line of the log has all `parts`.
    #[track_caller]
    pub(super) fn assert_command_fails(&self, command: Command, parts: &[&str]) {
        let output = self.run(command, "rejected");
        let log = String::from_utf8_lossy(&output.stderr);
        let line = log.lines().last().unwrap_or_default();
        println!("{line}");
        assert!(!output.status.success(), "{log}");
        assert!(
            parts.iter().all(|part| line.contains(part)),
            "{parts:?}: {log}"
        );
    }

    /// Starts the member `ours` of [`GROUP`].
    pub(super) fn member(&self, properties: &str) -> Process {
        let mut command = self.consume(&format!("{properties}consumer.id=ours\n"));
        let log = File::create(self.kdc.path("member.log")).unwrap();
        Process::start(command.args(["--group", GROUP]).stderr(log))
    }

    pub(super) fn member_log(&self) -> String {
        fs::read_to_string(self.kdc.path("member.log")).unwrap()
    }

    /// `kzc consume` without a group. Its default ticket cache is the KDC's file `tickets`.
    pub(super) fn consume(&self, properties: &str) -> Command {
        let properties = format!(
            "zookeeper.connection.timeout.ms=60000\nzookeeper.session.timeout.ms=15000\n\
             rebalance.backoff.ms=500\nrebalance.max.retries=60\nauto.commit.interval.ms=200\n{properties}"
        );
        let config = self.kdc.write("client.properties", &properties);
        let mut command = Command::new(KZC);
        command
            .args([
                "consume",
                "--topic",
                TOPIC,
                "--from-beginning",
                "--config",
                &config,
            ])
            .env("KRB5CCNAME", self.kdc.path("tickets"));
        for variable in ["KRB5_CLIENT_KTNAME", "KRB5_CONFIG", "RUST_LOG"] {
            command.env_remove(variable);
        }
        command
    }

    fn run(&self, mut command: Command, group: &str) -> Output {
        let limit = LIMIT.as_millis().to_string();
        command.args([
            "--group",
            group,
            "--max-messages",
            "2",
            "--timeout-ms",
            &limit,
        ]);
        command.output().unwrap()
    }

    /// Writes a JAAS file. Returns the properties that name it and `krb5.conf`.
    fn files(&self, name: &str, sections: &[(&str, &str)]) -> String {
        let section = |(name, options): &(&str, &str)| {
            format!(
                "{name} {{ com.sun.security.auth.module.Krb5LoginModule required {options}; }};\n"
            )
        };
        let text: String = sections.iter().map(section).collect();
        let jaas = self.kdc.write(&format!("{name}.jaas"), &text);
        format!(
            "{JAAS_FILE}={jaas}\n{KRB5_FILE}={}\n",
            self.kdc.path("krb5.conf")
        )
    }
}

/// Replaces the IP address by the host name in the servers' principals.
pub(super) fn by_name(address: &str) -> String {
    address.replace("127.0.0.1", "localhost")
}

/// The property `zookeeper.connect`.
pub(super) fn address_of(cluster: &RealCluster) -> String {
    format!("zookeeper.connect={}\n", by_name(&cluster.connect_string()))
}
