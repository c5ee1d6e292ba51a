//! Resets that would skip messages, although their target does not ask for that.

use jiff::{SignedDuration, Timestamp};

use crate::kit::*;
use crate::support::*;

const ADVICE: &str = "and --to-earliest or --to-latest";

#[test]
fn to_current_fails_for_messages_without_an_offset() {
    let cluster = cluster_with_orders(1, 9);
    let kzc = Operator::of(&cluster);
    kzc.import("g", "orders,0,4");
    cluster.add_partitions(TOPIC, 2).unwrap();
    cluster.produce(TOPIC, 1, ["a"]).unwrap();
    let reset = "reset-offsets g --to-current --execute";
    let whole_topic = format!("{reset} --topic orders");
    kzc.reports(&whole_topic, 2, &format!("--topic orders:1 {ADVICE}"));
    kzc.groups(&format!("{reset} --all-topics"));
    assert_eq!([0, 1].map(|it| stored(&cluster, it)), [Some(4), None]);

    // An empty partition has nothing to skip.
    kzc.groups("reset-offsets g --topic orders:1 --to-earliest --execute");
    cluster.add_partitions(TOPIC, 3).unwrap();
    kzc.groups(&whole_topic);
    assert_eq!(kzc.offsets("g"), ["4", "0", "0"]);
}

#[test]
fn no_reset_renews_an_offset_of_an_earlier_topic() {
    let cluster = cluster_with_orders(1, 9);
    let kzc = Operator::of(&cluster);
    kzc.import("g", "orders,0,6");
    cluster.delete_topic(TOPIC).unwrap();
    cluster.create_topic(TOPIC, 1, 1).unwrap();
    cluster.produce(TOPIC, 0, ["a"; 9]).unwrap();
    let before = znodes(&cluster.shell(), "/consumers");
    let reset = "reset-offsets g --all-topics --execute";
    for target in ["--shift-by -1", "--to-current", "--from-storage zookeeper"] {
        kzc.reports(&format!("{reset} {target}"), 2, ADVICE);
    }
    assert_eq!(znodes(&cluster.shell(), "/consumers"), before);
    kzc.groups(&format!("{reset} --to-earliest"));
    kzc.groups(&format!("{reset} --shift-by 1"));
    assert_eq!(kzc.offsets("g"), ["1"]);
}

#[test]
fn an_export_replaces_an_offset_of_an_earlier_topic() {
    let cluster = cluster_with_orders(1, 9);
    cluster.create_topic("bills", 1, 1).unwrap();
    cluster.produce("bills", 0, ["a"]).unwrap();
    let kzc = Operator::of(&cluster);
    kzc.import("g", "bills,0,1\norders,0,6");
    cluster.delete_topic(TOPIC).unwrap();
    cluster.create_topic(TOPIC, 1, 1).unwrap();
    cluster.produce(TOPIC, 0, ["a"; 9]).unwrap();
    cluster.set_log_start(TOPIC, 0, 2).unwrap();
    kzc.import("h", "orders,0,7");
    let note = "g: orders/0: exporting the start of the log, 2, instead of offset 6";
    let csv = kzc.reports("export-offsets --csv", 0, note);
    assert_eq!(csv, "g,bills,0,1\ng,orders,0,2\nh,orders,0,7\n");
    kzc.import("copy", &kzc.reports("export-offsets g", 0, note));
    assert_eq!(kzc.offsets("copy"), ["1", "2"]);

    // No log starts before 0, so that offset skips nothing if the leader does not respond.
    cluster.kill(0).unwrap();
    let csv = kzc.groups("export-offsets g --csv");
    assert_eq!(csv, "g,bills,0,1\ng,orders,0,0\n");
}

#[test]
fn an_export_omits_the_partitions_that_a_topic_has_lost() {
    let cluster = cluster_with_orders(3, 9);
    let kzc = Operator::of(&cluster);
    kzc.import("g", "orders,0,6\norders,1,6\norders,2,0");
    cluster.delete_topic(TOPIC).unwrap();
    cluster.create_topic(TOPIC, 1, 1).unwrap();
    let csv = kzc.reports(
        "export-offsets g --csv",
        0,
        "g: orders/1: omitting offset 6",
    );
    assert_eq!(csv, "g,orders,0,0\n");
    let znodes = kzc.reports("export-offsets g", 0, "g: orders/2: omitting offset 0");
    kzc.import("copy", &znodes);
    assert_eq!(kzc.offsets("copy"), ["0"]);
}

#[test]
fn a_shift_from_after_the_end_must_reach_the_log() {
    let cluster = cluster_with_orders(1, 9);
    let kzc = Operator::of(&cluster);
    kzc.import("g", "orders,0,9");
    cluster.truncate(TOPIC, 0, 5).unwrap();
    let shift = "reset-offsets g --all-topics --execute --shift-by";
    kzc.reports(&format!("{shift} -1"), 2, ADVICE);
    kzc.groups(&format!("{shift} -7"));
    assert_eq!(kzc.offsets("g"), ["2"]);
}

#[test]
fn a_reset_to_a_future_time_fails() {
    let cluster = cluster_with_orders(1, 9);
    let kzc = Operator::of(&cluster);
    kzc.import("g", "orders,0,4");
    let soon = Timestamp::now() + SignedDuration::from_hours(2);
    let local = soon.strftime("%FT%T").to_string();
    let reset = "reset-offsets g --all-topics --to-datetime";
    for time in [&local, &soon.to_string(), "2099-01-01"] {
        kzc.reports(&format!("{reset} {time} --execute"), 2, "pass --to-latest");
    }
    assert_eq!(kzc.offsets("g"), ["4"]);
    for time in ["now", &format!("{local}+03:00")] {
        kzc.groups(&format!("{reset} {time}"));
    }
}
