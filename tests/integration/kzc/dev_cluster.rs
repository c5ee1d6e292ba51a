//! `kzc dev-cluster` and `kzc demo`.

use std::net::TcpListener;

use rustix::process::Signal;

use super::kzc;
use super::running::{Running, produce};

/// Starts `kzc dev-cluster` on free ports. Returns its connect string and broker list.
fn dev_cluster(more: &[&str]) -> (Running, String, String) {
    let ports = ["--zookeeper-port", "0", "--broker-port", "0"];
    let mut running = Running::start(&[&["dev-cluster"], &ports[..], more].concat());
    let mut lines = running.lines();
    let mut value = |name: &str| {
        let line = lines.next().unwrap().unwrap();
        let value = line.strip_prefix(&format!("export {name}="));
        value.unwrap_or_else(|| panic!("{line}")).to_owned()
    };
    let (zookeeper, brokers) = (value("ZOOKEEPER"), value("BROKERS"));
    (running, zookeeper, brokers)
}

/// Returns all messages as sorted lines.
fn consumed(zookeeper: &str) -> Vec<String> {
    let of = ["consume", "--zookeeper", zookeeper, "--topic", "orders"];
    let how = ["--from-beginning", "--exit-at-end"];
    let print = ["--print", "partition,key,value"];
    let (status, stdout, stderr) = kzc(&[&of[..], &how, &print].concat(), "");
    assert_eq!(status, 0, "{stderr}");
    let mut lines: Vec<String> = stdout.lines().map(str::to_owned).collect();
    lines.sort();
    lines
}

#[test]
fn dev_cluster_returns_lines_of_every_codec() {
    for version in ["0.8.2", "0.10.2.2", "2.3"] {
        let topic = ["--brokers", "2", "--topic", "orders:3"];
        let more = [&topic[..], &["--kafka-version", version]].concat();
        let (mut cluster, zookeeper, brokers) = dev_cluster(&more);
        let mut expected = Vec::new();
        for codec in ["none", "gzip", "snappy", "lz4"] {
            let by_broker = ["--broker", brokers.as_str()];
            let by_zookeeper = ["--zookeeper", zookeeper.as_str()];
            for (to, line) in [(by_broker, "b"), (by_zookeeper, "c")] {
                let keys = ["--key-separator", ":", "--partitioner", "hash-code"];
                let more = [&keys[..], &["--compression", codec]].concat();
                let input = format!("{line}:{codec}-1\n{line}:{codec}-2");
                let (status, stderr) = produce(to, "orders", &more, &input);
                assert_eq!(status, 0, "{stderr}");
                assert!(stderr.ends_with("Produced a total of 2 messages\n"));
                // Like Java's `String.hashCode` modulo the partitions: "b" is 98, "c" is 99.
                let partition = if line == "b" { 2 } else { 0 };
                for number in 1..=2 {
                    expected.push(format!("{partition}\t{line}\t{codec}-{number}"));
                }
            }
        }
        expected.sort();
        assert_eq!(consumed(&zookeeper), expected);
        assert_eq!(cluster.signal(Signal::INT), 0);
    }
}

#[test]
fn dev_cluster_keeps_messages_in_its_folder() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path().to_str().unwrap();
    let more = ["--topic", "orders:1", "--data-dir", folder];
    let (mut cluster, _, brokers) = dev_cluster(&more);
    let (status, stderr) = produce(["--broker", &brokers], "orders", &[], "a\nb\n");
    assert_eq!(status, 0, "{stderr}");
    assert_eq!(cluster.signal(Signal::INT), 0);
    let (mut cluster, zookeeper, _) = dev_cluster(&more);
    assert_eq!(consumed(&zookeeper), ["0\tnull\ta", "0\tnull\tb"]);
    assert_eq!(cluster.signal(Signal::INT), 0);
}

#[test]
fn a_window_names_the_version_that_dev_cluster_needs() {
    let window = |options: &[&str]| {
        let (_cluster, zookeeper, _) = dev_cluster(&[&["--topic", "orders:1"], options].concat());
        let words = ["consume", "--zookeeper", &zookeeper, "--topic", "orders"];
        let times = ["--from-time", "2020-01-01", "--until-time", "2020-01-02"];
        kzc(&[&words[..], &times].concat(), "")
    };
    let (status, _, stderr) = window(&[]);
    let advice = "`kzc dev-cluster --kafka-version 2.3`";
    assert!(status != 0 && stderr.contains(advice), "{stderr}");
    let (status, _, stderr) = window(&["--kafka-version", "2.3"]);
    assert_eq!(status, 0, "{stderr}");
}

#[test]
fn unusable_option_is_named() {
    let (status, _, stderr) = kzc(&["dev-cluster", "--topic", "orders:2:3"], "");
    assert_eq!(status, 2, "{stderr}");
    let text = "--topic orders: 3 replicas, but --brokers is 1";
    assert!(stderr.contains(text), "{stderr}");

    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port().to_string();
    for (option, other) in [
        ("--zookeeper-port", "--broker-port"),
        ("--broker-port", "--zookeeper-port"),
    ] {
        let (status, stdout, stderr) = kzc(&["dev-cluster", option, &port, other, "0"], "");
        assert_eq!((status, stdout.as_str()), (1, ""), "{stderr}");
        let reason = format!("port {port} is in use; select another one with {option}");
        assert!(stderr.contains(&reason), "{stderr}");
    }
}

#[test]
fn a_stored_topic_keeps_its_partitions_with_a_note() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path().to_str().unwrap();
    let note = "--topic orders:6: the stored topic keeps its 2 partitions";
    for (topic, has_note) in [("orders:2", false), ("orders:6", true), ("orders:2", false)] {
        let (mut cluster, ..) = dev_cluster(&["--topic", topic, "--data-dir", folder]);
        assert_eq!(cluster.signal(Signal::INT), 0);
        let stderr = cluster.stderr();
        assert_eq!(stderr.contains(note), has_note, "{topic}: {stderr}");
        assert_eq!(stderr.contains("keeps"), has_note, "{topic}: {stderr}");
    }
    let (_, help, _) = kzc(&["dev-cluster", "--help"], "");
    assert!(help.contains("keeps its partitions"), "{help}");
}

#[test]
fn demo_loses_nothing() {
    let (status, stdout, stderr) = kzc(&["demo", "--seconds", "6"], "");
    assert_eq!(status, 0, "{stdout}\n{stderr}");
    for part in [
        "member-1 joins the group",
        "member-1 owns 0-5",
        "broker 2 is killed",
        "broker 2 restarts",
        "member-1 leaves",
        "member-4 joins the group",
        "\n  lost      0\n",
        "ms  member-4, generation 1,",
        "ms  broker 2 killed, 2 partitions",
    ] {
        assert!(stdout.contains(part), "no {part:?} in\n{stdout}");
    }
    assert!(stdout.lines().all(|line| line.len() <= 80), "{stdout}");
    assert!(!stdout.contains('\u{1b}'), "{stdout}");
    let count = |name: &str| {
        let line = stdout.lines().find(|line| line.trim().starts_with(name));
        let count = line.unwrap().split_whitespace().nth(1);
        count.unwrap().parse::<u64>().unwrap()
    };
    assert!(count("written   ") > 100, "{stdout}");
    assert!(count("read   ") >= count("written   "), "{stdout}");
}

#[test]
fn demo_works_with_one_member_and_kills_a_leader() {
    // Killing a broker without partitions showed no change of leaders.
    let member = ["demo", "--seconds", "3", "--members", "1"];
    for (more, part) in [
        (&["--brokers", "1"][..], "\n  lost      0\n"),
        (&[], " ms  broker 1 killed, "),
    ] {
        let (status, stdout, stderr) = kzc(&[&member[..], more].concat(), "");
        assert_eq!(status, 0, "{stdout}\n{stderr}");
        assert!(stdout.contains(part), "{stdout}");
    }
}

#[test]
fn interrupted_demo_prints_its_verdict() {
    let mut demo = Running::start(&["demo", "--seconds", "600"]);
    let mut lines = demo.lines();
    let mut until = |part: &str| {
        let found = lines.find(|line| line.as_ref().unwrap().contains(part));
        assert!(found.is_some(), "the demo ended without {part:?}");
    };
    until("member-3 owns");
    demo.0.signal(Signal::INT);
    until("  lost      0");
    // Read the rest, so that the process does not write to a closed pipe.
    assert!(lines.map_while(Result::ok).count() > 0);
    assert_eq!(demo.end(), 0);
}

#[test]
fn demo_interrupted_during_a_fault_reports_no_loss() {
    for fault in ["member-1 leaves", "broker 0 is killed"] {
        let words = "demo --seconds 5 --members 1 --brokers 1";
        let mut demo = Running::start(&Vec::from_iter(words.split(' ')));
        let mut lines = demo.lines().map(Result::unwrap);
        assert!(lines.any(|line| line.contains(fault)), "{fault}");
        demo.0.signal(Signal::TERM);
        let rest = Vec::from_iter(lines).join("\n");
        assert!(rest.contains("\n  lost      0\n"), "{fault}: {rest}");
        // The member may have read everything before the fault, so also check that the fault has ended.
        let is_repaired = rest.contains("member-2 joins") || rest.contains("broker 0 restarts");
        assert!(is_repaired, "{fault}: {rest}");
        assert_eq!(demo.end(), 0, "{fault}");
    }
}

#[test]
fn dev_cluster_4_4_keeps_a_group_without_zookeeper() {
    let folder = tempfile::tempdir().unwrap();
    let words = "dev-cluster --kafka-version 4.4 --broker-port 0 --topic orders:1 --data-dir";
    let words: Vec<&str> = words.split(' ').chain(folder.path().to_str()).collect();
    for line in ["first\n", "after a restart\n"] {
        let mut cluster = Running::start(&words);
        let export = cluster.lines().next().unwrap().unwrap();
        let to = [
            "--bootstrap-server",
            export.strip_prefix("export BROKERS=").unwrap(),
        ];
        assert_eq!(produce(to, "orders", &[], line).0, 0);
        let consume = "consume --topic orders --group g --from-beginning --exit-at-end";
        let (status, stdout, stderr) = kzc(&consume.split(' ').chain(to).collect::<Vec<_>>(), "");
        assert_eq!((status, stdout.as_str()), (0, line), "{stderr}");
    }
}
