//! The example `totals`: its totals are exact, or its run fails.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::thread;
use std::time::Duration;

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use serde_json::Value;
use tempfile::TempDir;

use crate::kit::example::example;
use crate::kit::{KilledOnDrop, TOPIC, timed};
use crate::support::{Random, from_environment};

type Totals = BTreeMap<String, u64>;

#[test]
fn totals_stay_exact_through_kills_and_new_partitions() {
    let seed = from_environment("KZC_RANDOM_SEED").unwrap_or(1);
    println!("KZC_RANDOM_SEED={seed}");
    let random = &mut Random::new(seed);
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V4_4] {
        let mut shop = Shop::on(version);
        shop.order(2000);
        // The first call builds the example, which is no part of a run.
        example("totals");
        let (_, whole_run) = timed(|| shop.assert_exact(&[]));
        // The file must have the totals of some moment at which a run began.
        let mut past = vec![shop.totals.clone()];
        for kill in 0..10 {
            if kill % 4 == 1 {
                shop.add_partition();
            }
            shop.order(1000);
            past.push(shop.totals.clone());
            let mut command = shop.command(&[]);
            let run = KilledOnDrop(command.stdout(Stdio::null()).spawn().unwrap());
            // No event marks these moments, and each of them is a valid one.
            let longest = u64::try_from(whole_run.as_millis()).unwrap();
            thread::sleep(random.millis(0, longest).min(Duration::from_secs(2)));
            drop(run);
            assert!(past.contains(&shop.stored()), "{version}, kill {kill}");
        }
        shop.assert_exact(&[]);
    }
}

#[test]
fn a_file_that_cannot_be_written_or_read_fails_the_run() {
    let mut shop = Shop::on(BrokerVersion::V4_4);
    shop.order(100);
    shop.assert_exact(&[]);
    let before = fs::read_to_string(shop.file()).unwrap();
    shop.order(100);

    // No file can grow, as on a full disk.
    let program = shop.command(&[]);
    let mut limited = Command::new("sh");
    limited.args(["-c", "trap '' XFSZ; ulimit -f 0; exec \"$0\" \"$@\""]);
    limited.arg(program.get_program()).args(program.get_args());
    assert_fails(&limited.output().unwrap(), "cannot write");
    assert_eq!(fs::read_to_string(shop.file()).unwrap(), before);

    for damaged in [
        "",
        &before[..before.len() / 2],
        &before.replace(" 0:", " 0:1"),
    ] {
        fs::write(shop.file(), damaged).unwrap();
        assert_fails(&shop.run(&[]), "cannot read");
    }
    fs::write(shop.file(), before).unwrap();
    shop.assert_exact(&[]);
}

#[test]
fn deleted_messages_fail_the_run_only_if_they_are_unread() {
    let mut shop = Shop::on(BrokerVersion::V0_8_2);
    shop.order(100);
    shop.assert_exact(&[]);
    shop.cluster.set_log_start(TOPIC, 0, 50).unwrap();
    shop.order(100);
    shop.assert_exact(&[]);

    let lost = shop
        .cluster
        .produce(TOPIC, 0, [r#"{"item":"lost"}"#])
        .unwrap();
    shop.order(100);
    shop.cluster.set_log_start(TOPIC, 0, lost + 1).unwrap();
    let before = shop.stored();
    for _ in 0..2 {
        assert_fails(
            &shop.run(&[]),
            "orders/0: the offsets 100..101 have expired",
        );
    }
    assert_eq!(shop.stored(), before);
    shop.assert_exact(&["--allow-data-loss"]);
    shop.assert_exact(&[]);
}

#[test]
fn a_recreated_topic_adds_to_the_totals_after_forget() {
    let mut shop = Shop::on(BrokerVersion::V4_4);
    shop.order(100);
    shop.assert_exact(&[]);
    shop.cluster.delete_topic(TOPIC).unwrap();
    shop.cluster.create_topic(TOPIC, 2, 1).unwrap();
    shop.order(200);
    assert_fails(&shop.run(&[]), "created again");
    shop.assert_exact(&["--forget"]);
}

#[test]
fn without_arguments_the_example_counts_its_own_orders() {
    let folder = tempfile::tempdir().unwrap();
    let output = Command::new(example("totals"))
        .env("TMPDIR", folder.path())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(String::from_utf8_lossy(&output.stdout).lines().count(), 20);
}

/// A cluster, the true totals of its orders, and the files of the example.
struct Shop {
    cluster: EmbeddedCluster,
    partitions: i32,
    totals: Totals,
    folder: TempDir,
}

impl Shop {
    fn on(version: BrokerVersion) -> Self {
        let builder = EmbeddedCluster::builder().version(version);
        let cluster = builder.topic(TOPIC, 2, 1).start().unwrap();
        let address = match version {
            BrokerVersion::V4_4 => format!("bootstrap.servers={}", cluster.bootstrap()[0]),
            _ => format!("zookeeper.connect={}", cluster.connect_string()),
        };
        let folder = tempfile::tempdir().unwrap();
        // Small fetches make a run last, so that kills meet its loop.
        let keys = format!("{address}\nfetch.message.max.bytes=2048\n");
        fs::write(folder.path().join("properties"), keys).unwrap();
        Self {
            cluster,
            partitions: 2,
            totals: Totals::new(),
            folder,
        }
    }

    /// Writes `count` orders, in batches of 10 for each partition in turn.
    fn order(&mut self, count: i32) {
        for batch in 0..count / 10 {
            let item = format!("item {}", batch % 7);
            let orders = vec![format!(r#"{{"item":"{item}"}}"#); 10];
            self.cluster
                .produce(TOPIC, batch % self.partitions, orders)
                .unwrap();
            *self.totals.entry(item).or_default() += 10;
        }
    }

    fn add_partition(&mut self) {
        self.partitions += 1;
        self.cluster.add_partitions(TOPIC, self.partitions).unwrap();
    }

    fn file(&self) -> PathBuf {
        self.folder.path().join("totals.json")
    }

    fn command(&self, options: &[&str]) -> Command {
        let mut command = Command::new(example("totals"));
        command
            .arg(self.folder.path().join("properties"))
            .arg(TOPIC);
        command.arg(self.file()).args(options);
        command
    }

    fn run(&self, options: &[&str]) -> Output {
        self.command(options).output().unwrap()
    }

    fn stored(&self) -> Totals {
        let state: Value = fs::read_to_string(self.file()).unwrap().parse().unwrap();
        serde_json::from_value(state["orders_by_item"].clone()).unwrap()
    }

    #[track_caller]
    fn assert_exact(&self, options: &[&str]) {
        let output = self.run(options);
        assert!(output.status.success(), "{output:?}");
        assert_eq!(self.stored(), self.totals);
    }
}

#[track_caller]
fn assert_fails(output: &Output, cause: &str) {
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.code() == Some(1) && log.contains(cause),
        "{log}"
    );
    assert_eq!(output.stdout, b"");
}
