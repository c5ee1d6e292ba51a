//! A group that has an offset in each storage, but may use only one.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use kafka_zk_consumer::embedded::EmbeddedCluster;

use crate::kit::kafka_offsets::{cluster, dual, in_kafka};
use crate::kit::*;

const DUAL: &str = "--property offsets.storage=kafka";
const ONLY_KAFKA: &str = "--property offsets.storage=kafka --property dual.commit.enabled=false";
const ZOOKEEPER: &str = "--property offsets.storage=zookeeper";
const IGNORED_DUAL: &str =
    "--property offsets.storage=zookeeper --property dual.commit.enabled=true";
const ADVICE: &str = "set offsets.storage";

#[test]
fn each_command_uses_the_offset_of_a_member() {
    for (label, properties, in_kafka, in_zookeeper, used) in [
        ("only Kafka", ONLY_KAFKA, Some(20), 90, 20),
        ("only ZooKeeper", ZOOKEEPER, Some(90), 20, 20),
        ("dual commits need Kafka", IGNORED_DUAL, Some(90), 20, 20),
        ("the group", "--property group.id=g", Some(90), 20, 20),
        ("dual commits", DUAL, Some(20), 90, 90),
        ("equal offsets", "", Some(20), 20, 20),
        ("only a znode", "", None, 20, 20),
    ] {
        println!("{label}");
        let cluster = with_offsets(in_kafka, in_zookeeper);
        let kzc = Operator::of(&cluster);
        let run = |words: &str| kzc.run(&format!("groups {words} g {properties}"), "", 0);
        let (table, notes) = run("describe");
        assert_eq!(columns(&table, &[3, 5]), [format!("{used} {}", 100 - used)]);
        assert_eq!(notes, "");
        assert_eq!(
            run("export-offsets --csv").0,
            format!("g,orders,0,{used}\n")
        );
        run("reset-offsets --all-topics --shift-by -5 --execute");
        assert_eq!(kzc.offsets("g"), [(used - 5).to_string()]);
    }
}

#[test]
fn different_offsets_are_unknown_without_the_settings() {
    let cluster = with_offsets(Some(90), 20);
    let kzc = Operator::of(&cluster);
    kzc.import("h", "orders,0,7");
    for other in ["", "--property group.id=h"] {
        let table = kzc.reports(&format!("describe g {other}"), 0, ADVICE);
        assert_eq!(columns(&table, &[3, 5]), ["- -"]);
    }
    assert_eq!(columns(&kzc.groups("list"), &[0, 4]), ["g -", "h 93"]);
    assert_eq!(kzc.reports("export-offsets g h", 1, ADVICE), "");
    assert_eq!(
        kzc.reports("export-offsets --csv", 1, ADVICE),
        "h,orders,0,7\n"
    );
    for target in ["--shift-by -5", "--to-current"] {
        let words = format!("reset-offsets g --all-topics {target} --execute");
        kzc.reports(&words, 2, ADVICE);
    }
    assert_eq!(stored(&cluster, 0), Some(20));
    kzc.groups("reset-offsets g --all-topics --to-offset 7 --execute");
    assert_eq!(kzc.offsets("g"), ["7"]);
}

#[test]
fn without_the_coordinator_only_a_used_znode_counts() {
    let cluster = quick_cluster().brokers(2).start().unwrap();
    for (topic, broker) in [(TOPIC, 0), ("__consumer_offsets", 1)] {
        cluster
            .create_assigned_topic(topic, &[vec![broker]])
            .unwrap();
    }
    produce_numbers(&cluster, TOPIC, 1, 0..100);
    for (config, offset) in [
        (in_kafka(&cluster), 20),
        (steady_config(&cluster, "g"), 100),
    ] {
        let offsets = [(orders(0), offset)];
        connect(config).commit_offsets_for(offsets).unwrap();
    }
    let member = connect(in_kafka(&cluster));
    let _stream = only_stream(&member, TOPIC);
    let mut kzc = Operator::of(&cluster);
    kzc.groups("check g --wait 60");
    cluster.stop(1).unwrap();
    kzc.options += " --property offsets.commit.max.retries=1";
    for (properties, offset, lag) in [
        ("", "-", "-"),
        (ONLY_KAFKA, "-", "-"),
        (DUAL, "100", "0"),
        (ZOOKEEPER, "100", "0"),
    ] {
        let note = "offsets in Kafka are unknown";
        let table = kzc.reports(&format!("describe g {properties}"), 0, note);
        assert_eq!(columns(&table, &[3, 5]), [format!("{offset} {lag}")]);
        let table = kzc.groups(&format!("list g {properties}"));
        assert_eq!(columns(&table, &[4]), [lag], "{properties}");
    }
    kzc.reports("check g --progress", 3, ADVICE);
}

#[test]
fn an_unused_offset_does_not_hide_a_hung_member() {
    let cluster = with_offsets(Some(100), 20);
    let connector = connect(steady_config(&cluster, "g").auto_commit_enable(false));
    let _stream = only_stream(&connector, TOPIC);
    let kzc = Operator::of(&cluster);
    kzc.groups("check g --wait 60");
    kzc.reports("check g --progress", 3, ADVICE);
    let often = "--property auto.commit.interval.ms=1";
    let words = format!("check g --progress {ZOOKEEPER} {often}");
    assert!(kzc.reports(&words, 3, "unhealthy").contains("STALL"));
}

#[test]
fn a_busy_member_with_dual_commits_needs_no_settings() {
    let cluster = with_offsets(Some(0), 0);
    let connector = connect(dual(&cluster));
    let _stream = only_stream(&connector, TOPIC);
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            for offset in (1..).take_while(|_| !is_done.load(Ordering::Relaxed)) {
                connector.commit_offsets_for([(orders(0), offset)]).unwrap();
            }
        });
        let exports = scope.spawn(|| {
            for _ in 0..5 {
                let export = Operator::of(&cluster).groups("export-offsets g --csv");
                assert!(export.starts_with("g,orders,0,"), "{export}");
            }
        });
        let result = exports.join();
        is_done.store(true, Ordering::Relaxed);
        result.unwrap();
    });
}

// `kzc` waits a second for the other write of a dual commit. A second for each group would add up to 15.
#[test]
fn running_groups_with_different_offsets_share_one_wait() {
    let cluster = with_offsets(None, 0);
    let members = Vec::from_iter((0..15).map(|number| {
        let name = format!("moved-{number}");
        let former = connect(steady_config(&cluster, &name));
        former.commit_offsets_for([(orders(0), 20)]).unwrap();
        let member = connect(in_kafka(&cluster).group_id(name));
        member.commit_offsets_for([(orders(0), 90)]).unwrap();
        (only_stream(&member, TOPIC), member)
    }));
    let began = Instant::now();
    let (_, notes) = Operator::of(&cluster).run("groups list", "", 0);
    assert_eq!(notes.matches(ADVICE).count(), members.len(), "{notes}");
    assert!(began.elapsed() < Duration::from_secs(12));
}

/// Starts a cluster with 100 messages in `orders`, and these offsets of the group `g`.
fn with_offsets(kafka_offset: Option<i64>, zookeeper_offset: i64) -> EmbeddedCluster {
    let cluster = cluster(1).start().unwrap();
    produce_numbers(&cluster, TOPIC, 1, 0..100);
    let in_zookeeper = steady_config(&cluster, "g");
    for (config, offset) in [
        (in_kafka(&cluster), kafka_offset),
        (in_zookeeper, Some(zookeeper_offset)),
    ] {
        if let Some(offset) = offset {
            connect(config)
                .commit_offsets_for([(orders(0), offset)])
                .unwrap();
        }
    }
    cluster
}
