//! What a reset stores in ZooKeeper and in Kafka, even after a failure.

use kafka_zk_consumer::embedded::{AccessRight, ResponseFault};
use kafka_zk_consumer::protocol::ErrorCode;

use crate::kit::*;
use crate::support::*;

const REWIND: &str = "reset-offsets g --all-topics --to-earliest --execute";

#[test]
fn a_failure_in_kafka_leaves_the_znodes_unchanged() {
    use ErrorCode::{IllegalGeneration, InvalidGroupId, RebalanceInProgress, UnknownMemberId};
    let (cluster, kzc) = in_both_storages();
    let members = "stop the members of the broker group";
    for (api, code, cause) in [
        (Api::OffsetFetch, InvalidGroupId, "InvalidGroupId"),
        (Api::OffsetCommit, InvalidGroupId, "InvalidGroupId"),
        (Api::OffsetCommit, IllegalGeneration, members),
        (Api::OffsetCommit, RebalanceInProgress, members),
        (Api::OffsetCommit, UnknownMemberId, members),
    ] {
        println!("{api:?}, {code}");
        spoil(&cluster, api, code);
        assert!(!kzc.reports(REWIND, 1, cause).contains("done"));
        assert_stored(&cluster, [4, 5]);
    }
    kzc.groups(REWIND);
    assert_stored(&cluster, [0, 0]);
}

#[test]
fn a_rejected_topic_fails_alone_and_prints_no_export() {
    let (cluster, kzc) = in_both_storages();
    kzc.import("g", "bills,0,1");
    cluster.set_denied(AccessRight::ReadTopic, "bills", true);
    let shift = "reset-offsets g --all-topics --shift-by -1 --export --execute";
    let rest = "g: wrote orders/0, orders/1\n\
                g: to finish, reset this group with --from-file and these lines:\nbills,0,0\n";
    assert_eq!(
        columns(&kzc.reports(shift, 1, rest), &[1, 3, 4, 5]),
        ["bills 0 1 failed", "orders 3 4 done", "orders 4 5 done"]
    );
    assert_stored(&cluster, [3, 4]);
    assert_eq!(stored_offset(&cluster.shell(), GROUP, "bills", 0), Some(1));
}

#[test]
fn an_import_changes_only_the_selected_partitions() {
    let (cluster, kzc) = in_both_storages();
    for (selection, file, expected) in [
        ("orders:0", "orders,0,1\norders,1,2\nbills,0,1", [1, 5]),
        ("orders:1", "orders,0,7\norders,1,8", [1, 8]),
        ("orders", "orders,0,2\nbills,0,1", [2, 8]),
    ] {
        println!("{selection}");
        kzc.import(&format!("g --topic {selection}"), file);
        assert_stored(&cluster, expected);
    }
    assert_eq!(stored_offset(&cluster.shell(), GROUP, "bills", 0), None);
}

#[test]
fn each_target_but_the_current_one_stays_within_the_log() {
    let (cluster, kzc) = in_both_storages();
    cluster.set_log_start(TOPIC, 0, 6).unwrap();
    for (target, expected, notes) in [
        ("--to-current", [4, 5], 0),
        ("--to-offset 5", [6, 5], 1),
        ("--to-offset 9", [9, 9], 0),
        ("--shift-by -3", [6, 6], 0),
        ("--to-earliest", [6, 0], 0),
        ("--shift-by -1", [6, 0], 2),
        ("--shift-by 9223372036854775807", [9, 9], 2),
    ] {
        println!("{target}");
        let words = format!("groups reset-offsets g --all-topics {target} --execute");
        let (_, stderr) = kzc.run(&words, "", 0);
        assert_eq!(stderr.matches("outside the log").count(), notes, "{stderr}");
        assert_stored(&cluster, expected);
    }
}

#[test]
fn a_copy_takes_the_offsets_of_its_storage() {
    let (cluster, kzc) = in_both_storages();
    let shell = cluster.shell();
    for (storage, expected) in [("kafka", [4, 5]), ("zookeeper", [2, 7])] {
        println!("{storage}");
        shell.put(&offset_path(GROUP, TOPIC, 0), "2").unwrap();
        shell.put(&offset_path(GROUP, TOPIC, 1), "7").unwrap();
        let export = kzc.groups("export-offsets g --csv --property offsets.storage=kafka");
        assert_eq!(export, "g,orders,0,4\ng,orders,1,7\n");
        let copy = format!("--from-storage {storage} --execute");
        kzc.groups(&format!("reset-offsets g --all-topics {copy}"));
        assert_stored(&cluster, expected);
        let words = format!("reset-offsets g --topic bills {copy}");
        kzc.reports(&words, 2, "no selected partition has an offset");
    }
    assert_eq!(stored_offset(&shell, GROUP, "bills", 0), None);
}

#[test]
fn an_export_omits_a_group_whose_offsets_are_unknown() {
    // The znodes of a group may be older than its offsets in Kafka.
    let (cluster, kzc) = in_both_storages();
    kzc.import("h", "orders,0,1");
    let complete = kzc.groups("export-offsets --csv");
    for names in ["", "g h"] {
        spoil(&cluster, Api::OffsetFetch, ErrorCode::InvalidGroupId);
        let (export, stderr) = kzc.run(&format!("groups export-offsets --csv {names}"), "", 1);
        // The groups are read at the same time, so either can get the fault.
        let has_failed = |group| stderr.contains(&format!("cannot export all offsets of {group}"));
        assert_ne!(has_failed("g"), has_failed("h"), "{stderr}");
        let other = if has_failed("g") { "h," } else { "g," };
        let mut expected = Vec::from_iter(complete.lines().filter(|it| it.starts_with(other)));
        assert!(!expected.is_empty(), "{complete}");
        if !names.is_empty() {
            expected.clear();
        }
        assert_eq!(Vec::from_iter(export.lines()), expected, "{names}");
    }
}

#[test]
fn a_running_member_blocks_its_topic_unless_forced() {
    let (cluster, kzc) = in_both_storages();
    kzc.import("idle", "orders,0,3");
    let shell = cluster.shell();
    let member = r#"{"pattern":"static","subscription":{"orders":1}}"#;
    shell.put("/consumers/g/ids", "").unwrap();
    shell.create_ephemeral(&id_path("web"), member).unwrap();
    kzc.reports(&format!("{REWIND} idle"), 1, "g_web");
    assert_stored(&cluster, [4, 5]);
    assert_eq!(stored_offset(&shell, "idle", TOPIC, 0), Some(3));
    kzc.groups("reset-offsets g --topic bills --to-latest --execute");
    assert_eq!(stored_offset(&shell, GROUP, "bills", 0), Some(1));
    kzc.groups(&format!("{REWIND} --force"));
    assert_stored(&cluster, [0, 0]);
}

#[test]
fn a_failed_search_for_similar_groups_costs_only_its_note() {
    let cluster = start(modern().topic("bills", 1, 1), 1);
    let kzc = Operator::of_brokers(&cluster.servers());
    kzc.import("readers", "bills,0,0");
    let import = |group| {
        let words = format!("groups reset-offsets {group} --from-file - --execute");
        let (_, stderr) = kzc.run(&words, "orders,0,1", 0);
        assert_eq!(cluster.responses_to_spoil(0).unwrap(), 0);
        let stored = coordinated_offsets(&cluster.servers(), group, TOPIC, 1);
        assert_eq!(stored, [Some(1)]);
        stderr
    };
    spoil(&cluster, Api::ListGroups, ErrorCode::InvalidGroupId);
    assert_eq!(import("readers"), "");
    // The plan gets the first response, which is true.
    spoil(&cluster, Api::DescribeGroups, ErrorCode::GroupIdNotFound);
    spoil(&cluster, Api::DescribeGroups, ErrorCode::InvalidGroupId);
    let note = import("raeders");
    assert!(note.contains("creates it; for a ZooKeeper group"), "{note}");
}

/// Returns the group `g` at the offsets 4 and 5 of `orders`, and an operator without `offsets.storage`.
fn in_both_storages() -> (EmbeddedCluster, Operator) {
    let builder = quick_cluster().version(BrokerVersion::V2_3);
    let builder = builder.topic("__consumer_offsets", 1, 1);
    let cluster = with_numbers(builder.topic("bills", 1, 1), 2, 9);
    cluster.produce("bills", 0, ["a"]).unwrap();
    let kzc = Operator::of(&cluster);
    let offsets = "orders,0,4\norders,1,5";
    kzc.import("g --property offsets.storage=kafka", offsets);
    (cluster, kzc)
}

fn spoil(cluster: &EmbeddedCluster, api: Api, code: ErrorCode) {
    let fault = ResponseFault::Error(code);
    cluster.spoil_response(0, api, fault).unwrap();
}

#[track_caller]
fn assert_stored(cluster: &EmbeddedCluster, offsets: [i64; 2]) {
    let expected = offsets.map(Some);
    assert_eq!([0, 1].map(|it| stored(cluster, it)), expected, "ZooKeeper");
    let in_kafka = coordinated_offsets(&cluster.servers(), GROUP, TOPIC, 2);
    assert_eq!(in_kafka, expected, "Kafka");
}
