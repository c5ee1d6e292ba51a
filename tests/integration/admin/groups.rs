//! Describing, resetting and deleting groups.

use std::assert_matches;

use kafka_zk_consumer::admin::{GroupAdmin, ResetTarget};
use kafka_zk_consumer::embedded::{Api, BrokerVersion, EmbeddedCluster, ResponseFault};
use kafka_zk_consumer::protocol::ErrorCode;
use kafka_zk_consumer::protocol::NewMessage;
use kafka_zk_consumer::{ConsumerConfig, Error};

use crate::kit::*;
use crate::scenarios::operations;
use crate::support::*;

#[test]
fn passes_the_scenarios_with_zookeeper() {
    let cluster = BrokerVersion::V0_8_2.start_with(1, &[("auto.create.topics.enable", "true")]);
    operations::reads_and_dry_runs_change_nothing(&cluster);
    operations::offsets_never_pass_the_log_end(&cluster, 100);
    operations::deletion_keeps_a_joining_member(&cluster, 20);
}

#[test]
fn manages_a_group_without_zookeeper() {
    operations::manages_a_group_without_zookeeper(&BrokerVersion::V4_4.start(2));
}

#[test]
fn topics_needs_only_a_broker_of_any_version() {
    for &version in BrokerVersion::VARIANTS {
        let cluster = quick_cluster().version(version).brokers(2);
        let cluster = cluster.topic(TOPIC, 2, 1).start().unwrap();
        cluster.produce(TOPIC, 1, ["a"; 3]).unwrap();
        let kzc = Operator::of_brokers(&cluster.servers()[..1]);
        let (table, _) = kzc.run("topics", "", 0);
        assert_eq!(
            columns(&table, &[0, 6]),
            ["orders 0", "orders 3"],
            "{version}"
        );
        kzc.run("topics order", "", 1);
        if version != BrokerVersion::V4_4 {
            kzc.reports("list", 1, "before Kafka 2.4");
        }
    }
}

#[test]
fn a_misplaced_topic_option_deletes_no_offset() {
    let cluster = cluster_with_orders(1, 3);
    cluster.create_topic("a", 1, 1).unwrap();
    let kzc = Operator::of(&cluster);
    kzc.import("g", "a,0,0\norders,0,2\n");
    for (words, error) in [
        ("--delete-offsets --timeout --topic=a", "requires a value"),
        ("--delete-offsets --timeout --topic a", "requires a value"),
        ("--delete --timeout --topic=a", "requires a value"),
        ("--delete-offsets -- --topic=a", "requires --topic"),
    ] {
        kzc.reports(&format!("--group g {words}"), 2, error);
    }
    assert_eq!(kzc.offsets("g"), ["0", "2"]);
    kzc.groups("--group g --delete-offsets --timeout 5000 --topic=a");
    assert_eq!(kzc.offsets("g"), ["2"]);
}

#[test]
fn the_total_lag_omits_what_is_deleted() {
    let cluster = cluster_with_orders(2, 9);
    let (kzc, shell) = (Operator::of(&cluster), cluster.shell());
    for partition in ["orders/0", "orders/7", "gone/0"] {
        let path = format!("/consumers/g/offsets/{partition}");
        shell.put(&path, "4").unwrap();
    }
    shell.put("/consumers/g/offsets/orders/1", "-1").unwrap();
    assert_eq!(columns(&kzc.groups("list"), &[4]), ["14"]);
}

#[test]
fn a_monitor_finds_a_missing_leader_in_the_json_of_topics() {
    let cluster = quick_cluster()
        .brokers(2)
        .topic(TOPIC, 2, 1)
        .start()
        .unwrap();
    let count_offline = || {
        let (json, _) = Operator::of(&cluster).run("topics --describe --json", "", 0);
        json.matches(r#""leader":null"#).count()
    };
    assert_eq!(count_offline(), 0);
    cluster.stop(1).unwrap();
    assert_eq!(count_offline(), 1);
}

#[test]
fn unknown_values_are_dashes() {
    let cluster = quick_cluster().brokers(2).start().unwrap();
    cluster
        .create_assigned_topic(TOPIC, &[vec![0], vec![1]])
        .unwrap();
    produce(&cluster, TOPIC, 2, 0, 9);
    let (kzc, shell) = (Operator::of(&cluster), cluster.shell());
    kzc.import("readers", "orders,0,4\norders,1,5");
    shell.put("/consumers/readers/offsets/gone/0", "7").unwrap();
    shell.put("/consumers/empty/ids", "").unwrap();
    cluster.stop(1).unwrap();
    let rows = [
        "empty - - - - - -",
        "readers gone 0 7 - - -",
        "readers orders 0 4 9 5 -",
        "readers orders 1 5 - - -",
    ];
    assert_eq!(
        columns(&kzc.groups("describe"), &[0, 1, 2, 3, 4, 5, 6]),
        rows
    );
    assert_eq!(
        columns(&kzc.groups("list"), &[0, 1, 2, 3, 4]),
        ["empty 0 0 0 -", "readers 0 3 3 -"]
    );
    let json = kzc.groups("describe --group readers --topic orders:0 --json");
    let row: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert!(
        row["lag"] == 5
            && row["kafka_offset"].is_null()
            && row["last_commit"].as_i64() > Some(1 << 40),
        "{row}"
    );
    assert!(
        kzc.reports("check readers", 3, "3 of 3")
            .contains("no-leader")
    );
    kzc.run(
        "groups reset-offsets readers --all-topics --to-latest --execute",
        "",
        1,
    );
    assert_eq!(
        kzc.reports(
            "describe raeders",
            1,
            "did you mean readers?\n`kzc groups list` shows"
        ),
        ""
    );
    cluster.stop(0).unwrap();
    assert_eq!(kzc.offsets("readers"), ["7", "4", "5"]);
}

#[test]
fn offsets_outside_the_log_get_notes() {
    let cluster = cluster_with_orders(2, 60);
    let kzc = Operator::of(&cluster);
    kzc.import("g", "orders,1,10");
    cluster
        .shell()
        .put(&offset_path("g", TOPIC, 0), "100")
        .unwrap();
    cluster.set_log_start(TOPIC, 1, 50).unwrap();
    let table = kzc.reports("describe g", 0, "offset 100 is after the log end 60");
    assert_eq!(columns(&table, &[5]), ["60", "50"]);
    kzc.reports(
        "describe g",
        0,
        "40 messages from offset 10 no longer exist",
    );
    let shift = "reset-offsets g --all-topics --shift-by -45 --execute";
    kzc.reports(shift, 0, "-35 is outside the log");
    assert_eq!(kzc.offsets("g"), ["55", "50"]);
}

#[test]
fn invalid_arguments_and_files_write_nothing() {
    let cluster = cluster_with_orders(1, 9);
    let (kzc, shell) = (Operator::of(&cluster), cluster.shell());
    kzc.import("g", "orders,0,4");
    let before = znodes(&shell, "/consumers");
    let two_groups = "/consumers/a/offsets/orders/0:1\n/consumers/b/offsets/orders/0:1";
    for (words, file, part) in [
        ("g --to-latest", "", "--all-topics"),
        ("g --all-topics", "", "--to-earliest"),
        ("--all-topics --to-latest", "", "GROUP"),
        ("g --all-topics --to-latest --shift-by 1", "", "--shift-by"),
        ("g --all-topics --topic orders --to-latest", "", "--topic"),
        ("g --topic orders:x --to-latest", "", "--topic"),
        ("g --topic orders:0,7 --to-latest", "", "orders/7"),
        ("g --all-topics --to-offset -1", "", "--to-offset"),
        ("g --all-topics --to-datetime noon", "", "--to-datetime"),
        ("g --all-topics --to-datetime 20150301", "", "--to-datetime"),
        ("g --all-topics --to-datetime 1500", "", "13 digits"),
        ("g --all-topics --to-datetime 0", "", "--to-earliest"),
        (
            "g --from-file - --topic one",
            "orders,0,1",
            "no offsets of topic `one`",
        ),
        ("g --all-topics --by-duration 6", "", "--by-duration"),
        ("g --all-topics --from-storage disk", "", "--from-storage"),
        ("g --from-file /missing", "", "/missing"),
        ("g --from-file -", "\n", "no offsets"),
        ("g --from-file -", "orders,0,1\norders 0", "line 2"),
        ("g --from-file -", "orders,0,1\n\norders,0,2", "line 3"),
        ("g --from-file -", two_groups, "`a`, but not `g`"),
        ("g --from-file -", "orders,0,1\norders,7,1", "line 2"),
        ("g --from-file /dev/zero", "", "line 1: the file is larger"),
        ("--from-file -", "orders,0,1", "line 1"),
    ] {
        let (stdout, stderr) = kzc.run(&format!("groups reset-offsets {words} --execute"), file, 2);
        assert!(
            stdout.is_empty() && stderr.contains(part),
            "{words}: {stderr}"
        );
    }
    kzc.reports("delete g --topic ..", 2, "invalid topic name");
    kzc.reports("delete g --topic orders:0,1", 2, "whole topics");
    kzc.reports(
        "reset-offsets new --all-topics --to-latest",
        1,
        "with --from-file",
    );
    kzc.reports("delete --execute", 2, "GROUP");
    kzc.reports("delete g/offsets --execute", 2, "g/offsets");
    assert_eq!(znodes(&shell, "/consumers"), before);
}

#[test]
fn an_import_notes_each_group_that_it_creates() {
    let (old, new) = (cluster_with_orders(1, 0), brokers_with_orders());
    for cluster in [&old, &new] {
        cluster.create_topic("bills", 1, 1).unwrap();
    }
    for kzc in [Operator::of(&old), Operator::of_brokers(&new.servers())] {
        kzc.import("readers", "bills,0,0");
        let note = "raeders: the group does not exist, so this reset creates it; a similar group is readers";
        let both = "readers,orders,0,0\nraeders,orders,0,0";
        for (label, more, file, notes) in [
            ("a dry run", "raeders", "orders,0,0", 1),
            ("a new topic of a group", "readers", "orders,0,0", 0),
            ("names in the file", "--execute", both, 1),
            ("the same again", "--execute", both, 0),
        ] {
            let words = format!("groups reset-offsets {more} --from-file -");
            let (_, stderr) = kzc.run(&words, file, 0);
            let counts = [note, "creates it"].map(|it| stderr.matches(it).count());
            assert_eq!(counts, [notes; 2], "{label}: {stderr}");
        }
    }
}

#[test]
fn an_import_refuses_to_copy_if_it_also_names_the_source() {
    let cluster = cluster_with_orders(1, 10);
    let kzc = Operator::of(&cluster);
    kzc.import("a", "orders,0,7");
    let (export, _) = kzc.run("groups export-offsets a", "", 0);
    kzc.import("a b", "orders,0,1");
    for names in ["a b", "b a", "a c"] {
        let words = format!("groups reset-offsets {names} --from-file - --execute");
        let (_, stderr) = kzc.run(&words, &export, 2);
        assert!(stderr.contains("omit that group"), "{names}: {stderr}");
        assert_eq!([kzc.offsets("a"), kzc.offsets("b")], [["1"]; 2], "{names}");
    }
    for (label, names, file) in [
        ("only copies", "d e", export.as_str()),
        ("only the source", "a", &export),
        ("no group in the file", "a f", "orders,0,7"),
        ("both in the file", "a g", "a,orders,0,7\ng,orders,0,7"),
    ] {
        kzc.import(names, file);
        for name in names.split(' ') {
            assert_eq!(kzc.offsets(name), ["7"], "{label}");
        }
    }
}

#[test]
fn an_import_needs_no_leader_of_another_partition() {
    use kafka_zk_consumer::embedded::{Api, ResponseFault};
    let cluster = quick_cluster()
        .brokers(2)
        .topic("orders", 2, 1)
        .start()
        .unwrap();
    let kzc = Operator::of(&cluster);
    kzc.import("old", "orders,1,0");
    cluster
        .spoil_response(1, Api::ListOffsets, ResponseFault::NoResponse)
        .unwrap();
    let file = "old,orders,0,0\nnew,orders,0,0\nnewer,orders,0,0";
    let (_, stderr) = kzc.run("groups reset-offsets --from-file -", file, 0);
    assert_eq!(stderr.matches("creates it").count(), 2, "{stderr}");
    assert_eq!(cluster.responses_to_spoil(1).unwrap(), 1);
}

#[test]
fn absolute_reset_of_a_topic_creates_the_group() {
    let (old, new) = (cluster_with_orders(1, 9), brokers_with_orders());
    new.produce(TOPIC, 0, ["a"; 9]).unwrap();
    let reset = "reset-offsets other --topic orders --to-latest";
    Operator::of_brokers(&new.servers()).reports(reset, 0, "pass --zookeeper");
    for kzc in [Operator::of(&old), Operator::of_brokers(&new.servers())] {
        kzc.import("readers", "orders,0,4");
        let note = "raeders: the group does not exist, so this reset creates it; a similar group is readers";
        kzc.reports("reset-offsets raeders --topic orders --to-latest", 0, note);
        assert_eq!(kzc.groups("list --names"), "readers\n");
        for (group, target, offset) in [
            ("a", "--to-earliest", "0"),
            ("b", "--to-latest", "9"),
            ("c", "--to-offset 3", "3"),
            ("d", "--to-datetime 2015-03-01T00:00:00", "0"),
            ("e", "--by-duration 6h", "0"),
        ] {
            println!("group {group:?}, target {target:?}");
            let words = format!("groups reset-offsets {group} --topic orders {target} --execute");
            assert!(kzc.run(&words, "", 0).1.contains("creates it"), "{words}");
            assert_eq!(kzc.offsets(group), [offset]);
            assert!(!kzc.run(&words, "", 0).1.contains("creates it"), "{words}");
        }
    }
}

#[test]
fn a_stray_word_fails_a_reset_before_any_change() {
    let (old, new) = (cluster_with_orders(1, 9), brokers_with_orders());
    new.produce(TOPIC, 0, ["a"; 9]).unwrap();
    for kzc in [Operator::of(&old), Operator::of_brokers(&new.servers())] {
        kzc.import("billing", "orders,0,4");
        for words in [
            "reset-offsets billing --topic orders --by-duration 1h 30m",
            "reset-offsets billing --topic orders bills --to-earliest",
            "reset-offsets --topic orders bills --to-earliest billing",
            "reset-offsets billing --from-file - second.csv",
            "reset-offsets --property group.id=billing --topic orders --by-duration 1h 30m",
            "reset-offsets --property group.id=billing --from-file - second.csv",
            "reset-offsets --to-earliest --topic orders bills billing",
            "--reset-offsets --group billing --topic orders --by-duration 1h 30m",
            "--reset-offsets --timeout 5 s --group billing --topic orders --to-earliest",
        ] {
            let (_, stderr) = kzc.run(&format!("groups {words} --execute"), "orders,0,0", 1);
            let form = "as in `kzc groups reset-offsets GROUP --topic";
            assert!(stderr.contains(form), "{words}: {stderr}");
            assert_eq!(kzc.groups("list --names"), "billing\n", "{words}");
            assert_eq!(kzc.offsets("billing"), ["4"], "{words}");
        }
    }
}

#[test]
fn only_a_new_group_needs_its_name_in_a_clear_place() {
    let cluster = cluster_with_orders(1, 9);
    cluster.create_topic("bills", 1, 1).unwrap();
    let kzc = Operator::of(&cluster);
    for (words, names, offset) in [
        ("a b --topic orders --to-offset 1", ["a", "b"], "1"),
        ("c --topic orders --to-offset 2 --group d", ["c", "d"], "2"),
        (
            "--group e --topic orders --group f --to-offset 3",
            ["e", "f"],
            "3",
        ),
        (
            "a --topic orders --to-offset 4 c --group e",
            ["a", "c"],
            "4",
        ),
        ("new --topic orders --to-offset 5 c", ["new", "c"], "5"),
    ] {
        kzc.groups(&format!("reset-offsets {words} --execute"));
        assert_eq!(names.map(|it| kzc.offsets(it)), [[offset]; 2], "{words}");
    }
    kzc.groups("--reset-offsets flagged --topic orders --to-offset 6 --execute");
    assert_eq!(kzc.offsets("flagged"), ["6"]);
    // The groups exist, although they have no offset in this topic.
    kzc.import("--group a b", "bills,0,0");
    assert_eq!(kzc.offsets("b"), ["0", "1"]);
}

#[test]
fn only_the_names_after_two_dashes_create_their_groups() {
    let cluster = cluster_with_orders(1, 9);
    let kzc = Operator::of(&cluster);
    let reset = format!("groups reset-offsets {} --execute", kzc.options);
    let escaped = Operator {
        options: "-- a b".into(),
    };
    escaped.run(
        &format!("{reset} --to-offset 1 --topic orders bills"),
        "",
        1,
    );
    assert_eq!(kzc.groups("list --names"), "");
    escaped.run(&format!("{reset} --from-file -"), "orders,0,2", 0);
    assert_eq!(["a", "b"].map(|it| kzc.offsets(it)), [["2"]; 2]);
}

#[test]
fn the_usage_of_a_reset_shows_the_groups_first() {
    let (help, _) = Operator {
        options: "-h".into(),
    }
    .run("groups reset-offsets", "", 0);
    assert!(
        help.contains("Usage: kzc groups reset-offsets [GROUP]..."),
        "{help}"
    );
}

#[test]
fn a_reset_forward_to_a_time_prints_one_note_per_group() {
    let [old, new] = [BrokerVersion::V2_3, BrokerVersion::V4_4].map(cluster_with_three_years);
    for kzc in [Operator::of(&old), Operator::of_brokers(&new.servers())] {
        for (target, offset) in [("--to-datetime 2020-01-01", "2"), ("--by-duration 6h", "3")] {
            kzc.import("behind", "orders,0,0\norders,1,1");
            kzc.import("done", "orders,0,3\norders,1,3");
            kzc.import("mixed", "orders,0,3\norders,1,1");
            for flag in ["", "--execute"] {
                let words =
                    format!("groups reset-offsets behind done mixed --all-topics {target} {flag}");
                let (table, log) = kzc.run(&words, "", 0);
                assert_eq!(columns(&table, &[3]), [offset; 6], "{words}");
                let notes = Vec::from_iter(log.lines().filter(|it| it.contains("skips messages")));
                assert_eq!(notes.len(), 2, "{words}: {log}");
                assert!(
                    notes[0].contains("behind: ") && notes[0].ends_with("orders/0"),
                    "{log}"
                );
                assert!(
                    notes[1].contains("mixed: ") && notes[1].ends_with("orders/1"),
                    "{log}"
                );
            }
            assert_eq!(kzc.offsets("behind"), [offset; 2]);
        }
    }
}

#[test]
fn other_resets_print_no_note_on_skipped_messages() {
    let cluster = cluster_with_three_years(BrokerVersion::V2_3);
    let kzc = Operator::of(&cluster);
    kzc.import("g", "orders,0,1");
    // Members on the JVM store this for an unknown position.
    kzc.import("unknown", "orders,0,0");
    cluster
        .shell()
        .set("/consumers/unknown/offsets/orders/0", "-1")
        .unwrap();
    for (label, words, offset) in [
        ("back", "g --topic orders:0 --to-datetime 2000-01-01", "0"),
        ("same", "g --topic orders:0 --to-datetime 2010-01-01", "1"),
        ("no offset", "g --topic orders:1 --by-duration 6h", "3"),
        ("-1", "unknown --topic orders:0 --by-duration 6h", "3"),
        ("new group", "new --topic orders:0 --by-duration 6h", "3"),
        ("latest", "g --topic orders:0 --to-latest", "3"),
        ("offset", "g --topic orders:0 --to-offset 2", "2"),
        ("shift", "g --topic orders:0 --shift-by 1", "2"),
    ] {
        let (table, log) = kzc.run(&format!("groups reset-offsets {words}"), "", 0);
        assert_eq!(columns(&table, &[3]), [offset], "{label}");
        assert!(!log.contains("skips"), "{label}: {log}");
    }
}

/// Starts a cluster whose two partitions each have a message of 2001, 2011 and 2020.
fn cluster_with_three_years(version: BrokerVersion) -> EmbeddedCluster {
    let cluster = quick_cluster().version(version);
    let cluster = cluster.topic(TOPIC, 2, 1).start().unwrap();
    for partition in 0..2 {
        let times = [1_000_000_000_000, 1_300_000_000_000, 1_600_000_000_000];
        let messages = times.map(|time| NewMessage {
            timestamp: Some(time),
            ..NewMessage::default()
        });
        cluster
            .produce_messages(TOPIC, partition, messages)
            .unwrap();
    }
    cluster
}

#[test]
fn other_resets_create_no_group() {
    let cluster = cluster_with_orders(1, 9);
    let kzc = Operator::of(&cluster);
    for (words, part) in [
        ("--topic orders --shift-by 1", "new does not exist"),
        ("--topic orders --to-current", "new does not exist"),
        ("--topic orders --from-storage kafka", "new does not exist"),
        ("--all-topics --to-earliest", "new does not exist"),
        ("--topic order --to-earliest", "did you mean orders"),
    ] {
        kzc.reports(&format!("reset-offsets new {words} --execute"), 1, part);
    }
    let admin = GroupAdmin::connect(&steady_config(&cluster, "g").build().unwrap()).unwrap();
    let topics = [TOPIC.parse().unwrap()];
    let plan = admin.plan_reset("new", &topics, &ResetTarget::Latest, false);
    assert_matches!(plan, Err(Error::UnknownGroup { .. }));
    let targets = [(String::from("new"), ResetTarget::Latest)];
    let plan = admin.plan_resets(&targets, &topics, false).next();
    assert_matches!(plan, Some(Err(Error::UnknownGroup { .. })));
    assert_eq!(kzc.groups("list --names"), "");
}

#[test]
fn export_of_another_group_does_not_move_the_configured_one() {
    let cluster = cluster_with_orders(1, 9);
    let kzc = Operator::of(&cluster);
    kzc.import("", "audit,orders,0,8\nbilling,orders,0,1");
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("billing.properties");
    std::fs::write(&file, "group.id=billing").unwrap();
    let config = file.display();
    let reset = format!("groups reset-offsets --config {config} --from-file - --execute");
    for format in ["", "--csv"] {
        let export = kzc.groups(&format!("export-offsets audit {format}"));
        let (_, stderr) = kzc.run(&reset, &export, 2);
        assert!(
            stderr.contains("`audit`, but group.id is `billing`"),
            "{stderr}"
        );
    }
    assert_eq!(kzc.offsets("billing"), ["1"]);
    kzc.run(&format!("{reset} billing"), "audit,orders,0,8", 0);
    assert_eq!(kzc.offsets("billing"), ["8"]);
    let (_, stderr) = kzc.run(&reset, "topic,partition,offset,target\norders,0,8,3", 0);
    let warning = "ignoring `offset`; using `topic`, `partition`, `target`";
    assert!(stderr.contains(warning), "{stderr}");
    assert_eq!(kzc.offsets("billing"), ["3"]);
}

#[test]
fn accepts_the_command_lines_of_kafkas_tool() {
    let cluster = quick_cluster().version(BrokerVersion::V4_4);
    let cluster = cluster.topic(TOPIC, 2, 1).start().unwrap();
    for partition in 0..2 {
        cluster.produce(TOPIC, partition, ["a"; 9]).unwrap();
    }
    let kzc = Operator::of_brokers(&cluster.servers());
    kzc.import("a b", "orders,0,4");
    assert_eq!(kzc.groups("--list --property group.id=a"), "a\nb\n");
    assert_eq!(kzc.run("topics --list", "", 0).0, "orders\n");
    let (table, _) = kzc.run("topics --describe --topic orders", "", 0);
    assert_eq!(columns(&table, &[0, 1]), ["orders 0", "orders 1"]);
    kzc.groups("--delete --group a --dry-run");
    let table = kzc.groups("--describe --all-groups --offsets --timeout 9000");
    assert_eq!(columns(&table, &[0, 3]), ["a 4", "a -", "b 4", "b -"]);
    let reset = "--reset-offsets --to-current --export";
    assert_eq!(
        kzc.groups(&format!("{reset} --all-groups --all-topics --dry-run")),
        "a,orders,0,4\nb,orders,0,4\n"
    );
    assert_eq!(
        kzc.groups(&format!("{reset} --group a --topic orders:0 --execute")),
        "orders,0,4\n"
    );
    assert_eq!(kzc.offsets("a"), ["4", "-"]);
    kzc.groups("--delete --group a");
    kzc.groups("--delete-offsets --group b --topic orders --topic orders");
    assert_eq!(kzc.groups("export-offsets"), "");
}

#[test]
fn unusable_subscription_is_only_a_note() {
    let cluster = cluster_with_orders(1, 9);
    let (kzc, shell) = (Operator::of(&cluster), cluster.shell());
    kzc.import("good", "orders,0,4");
    shell.put("/consumers/typo/ids", "").unwrap();
    for (id, topic) in ["orders\r", "", "..", "a//b", "\0"].into_iter().enumerate() {
        let member = serde_json::json!({"pattern": "static", "subscription": {topic: 1}});
        let path = format!("/consumers/typo/ids/typo_{id}");
        shell.create_ephemeral(&path, &member.to_string()).unwrap();
    }
    for (command, status) in [
        ("list", 0),
        ("describe", 0),
        ("export-offsets", 0),
        ("check", 3),
    ] {
        let stdout = kzc.reports(command, status, "invalid topic name `orders%0D`");
        assert!(stdout.contains("good"), "{command}: {stdout}");
    }
    let members = kzc.groups("describe typo --members");
    assert_eq!(columns(&members, &[1, 4])[0], "typo_0 0");
}

#[test]
fn member_that_joins_after_the_plan_stops_all_changes() {
    let cluster = cluster_with_orders(1, 9);
    let kzc = Operator::of(&cluster);
    kzc.import("a g", "orders,0,9");
    let settings = || member_config(&cluster.connect_string(), "web", LIMIT / 4);
    let admin = GroupAdmin::connect(&settings().build().unwrap()).unwrap();
    let plan = admin
        .plan_reset("g", &[], &ResetTarget::Earliest, false)
        .unwrap();
    let connector = connect(settings());
    let _stream = connector
        .create_message_stream(kafka_zk_consumer::TopicFilter::whitelist("ord.*").unwrap())
        .unwrap();
    assert_matches!(admin.reset(&plan), Err(Error::GroupRunning { .. }));
    kzc.reports("delete a g --execute", 1, "g_web");
    assert_eq!(kzc.offsets("a g"), ["9", "9"]);
}

#[test]
fn persistent_member_is_reported_and_deleted() {
    let cluster = cluster_with_orders(1, 0);
    let (kzc, shell) = (Operator::of(&cluster), cluster.shell());
    shell.put("/consumers/g/ids/g_copy", "{}").unwrap();
    shell.put(&owner_path(0), "g_copy-0").unwrap();
    let table = kzc.reports("check g", 3, "ids/g_copy is a persistent znode");
    assert_eq!(columns(&table, &[3, 6]), ["STOP owner-not-live"]);
    kzc.groups("delete g --execute");
    assert!(!shell.exists("/consumers/g"));
}

#[test]
fn zookeeper_flag_overrides_the_configured_coordination() {
    let (old, new) = (cluster_with_orders(1, 9), brokers_with_orders());
    let (kzc, other) = (Operator::of(&old), Operator::of_brokers(&new.servers()));
    kzc.import("g", "orders,0,4");
    other.import("g", "orders,0,0");
    kzc.groups(&format!(
        "delete g --execute --property group.coordination=kafka --property bootstrap.servers={}",
        new.servers().join(",")
    ));
    assert!(!old.shell().exists("/consumers/g"));
    assert_eq!(other.offsets("g"), ["0"]);
}

#[test]
fn members_in_zookeeper_protect_a_migrating_group() {
    let (old, new) = (cluster_with_orders(1, 0), brokers_with_orders());
    let mut kzc = Operator::of_brokers(&new.servers());
    kzc.options += &format!(" --property zookeeper.connect={}", old.connect_string());
    kzc.import("a g", "orders,0,0");
    let member = InProcess::join(
        member_config(&old.connect_string(), "web", LIMIT / 4),
        TOPIC,
        1,
    );
    kzc.reports("reset-offsets g --all-topics --to-latest", 1, "g_web");
    kzc.reports("delete a g --execute", 1, "g_web");
    assert_eq!(kzc.offsets("a g"), ["0", "0"]);
    member.leave();
    kzc.groups("delete g --execute");
}

#[test]
fn odd_names_are_not_printed_as_other_groups() {
    let cluster = brokers_with_orders();
    let kzc = Operator::of_brokers(&cluster.servers());
    kzc.import("a_b", "orders,0,0");
    let settings = ConsumerConfig::builder()
        .group_id("admin")
        .bootstrap_servers(cluster.servers().join(","));
    let admin = GroupAdmin::connect(&settings.build().unwrap()).unwrap();
    let target = ResetTarget::Offsets([(orders(0), 0)].into());
    for name in ["a\nb", "a b", "a%20b"] {
        let plan = admin.plan_reset(name, &[], &target, false).unwrap();
        admin.reset(&plan).unwrap();
    }
    assert_eq!(
        columns(&kzc.groups("list"), &[0]),
        ["a%0Ab", "a%20b", "a%2520b", "a_b"]
    );
    assert_eq!(kzc.groups("list --names"), "a%0Ab\na%20b\na%2520b\na_b\n");
    kzc.reports("delete a%20b --topic x", 0, "a%2520b: no offsets of x");
    assert_eq!(
        kzc.groups("export-offsets a%20b --csv"),
        "a%20b,orders,0,0\n"
    );
    let words = ["groups", "delete", "a\nb", "--topic", "x", "--broker"];
    let mut command = kzc_command();
    let output = command.args(words).arg(&cluster.servers()[0]).unwrap();
    assert!(output.stderr.starts_with(b"a%0Ab: no offsets of x"));
    assert_eq!(kzc.reports("export-offsets", 1, "control characters"), "");
    let plan = admin.plan_reset("the-readers\n", &[], &target, false);
    admin.reset(&plan.unwrap()).unwrap();
    kzc.reports(
        "describe the-readers\x1b",
        1,
        "the-readers%1B does not exist; did you mean the-readers%0A?",
    );
    kzc.reports("delete a_b --topic \x1b[2J", 2, "%1B[2J");
}

#[test]
fn listed_names_are_valid_arguments() {
    let cluster = brokers_with_orders();
    cluster.produce(TOPIC, 0, ["a", "b"]).unwrap();
    let kzc = Operator::of_brokers(&cluster.servers());
    kzc.import("", "canary-5%,orders,0,0\na b,orders,0,0");
    for name in kzc.groups("list --names").lines() {
        kzc.import(name, "orders,0,1");
        let consume = format!("consume --topic orders --exit-at-end --group {name}");
        assert_eq!(kzc.run(&consume, "", 0).0, "b\n");
        assert_eq!(kzc.offsets(name), ["2"]);
        kzc.groups(&format!("delete {name} --execute"));
    }
    assert_eq!(kzc.groups("list --names"), "");
}

#[test]
fn unknown_members_count_as_running() {
    let cluster = brokers_with_orders();
    let kzc = Operator::of_brokers(&cluster.servers());
    kzc.import("a", "orders,0,0");
    let connector = connect(broker_config(&cluster.servers(), "b"));
    let _stream = only_stream(&connector, TOPIC);
    kzc.groups("check b --wait 60");
    // The broker then describes a listed group as dead, as it does with those of Streams.
    let hide_next = || {
        let fault = ResponseFault::Error(ErrorCode::GroupIdNotFound);
        cluster
            .spoil_response(0, Api::DescribeGroups, fault)
            .unwrap();
    };
    let running = "b has running members: unknown members of type consumer";
    hide_next();
    kzc.reports("reset-offsets b --topic orders --to-latest", 1, running);
    // Each of several groups is described in a pipeline, and after an error again.
    (0..4).for_each(|_| hide_next());
    kzc.reports("delete a b --execute", 1, running);
    assert_eq!(columns(&kzc.groups("list"), &[0, 1]), ["a 0", "b 1"]);
    hide_next();
    kzc.groups("delete a --execute");
    assert_eq!(kzc.groups("list --names"), "b\n");
}

#[test]
fn partly_failed_shift_prints_the_remaining_offsets() {
    let cluster = brokers_with_orders();
    cluster.produce(TOPIC, 0, ["a"; 9]).unwrap();
    let kzc = Operator::of_brokers(&cluster.servers());
    kzc.import("a b", "orders,0,4");
    let fault = ResponseFault::Error(ErrorCode::GroupAuthorizationFailed);
    cluster.spoil_response(0, Api::OffsetCommit, fault).unwrap();
    let words = "groups reset-offsets a b --all-topics --shift-by 2 --execute";
    let (_, stderr) = kzc.run(words, "", 1);
    // The groups are written at the same time, so either can get the fault.
    let (failed, written) = if stderr.contains("a: to finish") {
        ("a", "b")
    } else {
        ("b", "a")
    };
    let advice =
        format!("{failed}: to finish, reset this group with --from-file and these lines:\n");
    let wrote = format!("{written}: wrote orders/0\n");
    assert!(stderr.contains(&wrote), "{stderr}");
    let (_, rest) = stderr.split_once(&advice).expect(&stderr);
    let file = rest.trim_suffix(&wrote);
    assert_eq!([kzc.offsets(failed), kzc.offsets(written)], [["4"], ["6"]]);
    kzc.import(failed, file);
    assert_eq!(kzc.offsets("a b"), ["6", "6"]);
}

#[test]
fn check_without_groups_waits_and_fails() {
    let cluster = cluster_with_orders(1, 0);
    let kzc = Operator::of(&cluster);
    let (_, took) = timed(|| kzc.reports("check --wait 1", 3, "no group exists"));
    assert!(took.as_secs() >= 1, "{took:?}");
}

fn brokers_with_orders() -> EmbeddedCluster {
    let cluster = quick_cluster().version(BrokerVersion::V4_4);
    cluster.topic(TOPIC, 1, 1).start().unwrap()
}

#[test]
fn an_import_requests_topics_and_groups_only_a_few_times() {
    let cluster = brokers_with_orders();
    let kzc = Operator::of_brokers(&cluster.servers());
    let file = String::from_iter((0..30).map(|n| format!("g{n},orders,0,0\n")));
    // The second run finds the topic of the offsets, which the import in between creates.
    for other in ["a", "b"] {
        cluster.take_requests();
        let (table, _) = kzc.run("groups reset-offsets --from-file -", &file, 0);
        assert_eq!(columns(&table, &[0]).len(), 30);
        let mut requests = cluster.take_requests();
        // Each connection checks the cluster id.
        let checks = requests
            .iter()
            .filter(|it| it.0 == Api::ApiVersions)
            .count();
        requests.retain(|(api, _)| matches!(api, Api::Metadata | Api::ListGroups));
        assert!(requests.len() < 30 + checks, "{requests:?}");
        kzc.import(other, "orders,0,0");
    }
}

#[test]
fn plans_of_several_groups_follow_a_new_leader() {
    let cluster = quick_cluster().brokers(2).start().unwrap();
    cluster.create_assigned_topic(TOPIC, &[vec![0, 1]]).unwrap();
    let admin = GroupAdmin::connect(&steady_config(&cluster, "g").build().unwrap()).unwrap();
    let target = ResetTarget::Offsets([(orders(0), 0)].into());
    let targets = ["a", "b"].map(|group| (group.to_owned(), target.clone()));
    let mut plans = admin.plan_resets(&targets, &[], false);
    assert_eq!(plans.next().unwrap().unwrap().group, "a");
    cluster.move_leader(TOPIC, 0, 1).unwrap();
    assert_eq!(plans.next().unwrap().unwrap().group, "b");
}
