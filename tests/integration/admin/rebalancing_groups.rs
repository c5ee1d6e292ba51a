//! `kzc groups` while a broker group rebalances, and its coordinator hides the owners.

use std::thread;

use crossbeam_channel::Sender;
use kafka_zk_consumer::embedded::{Api, EmbeddedCluster};
use kafka_zk_consumer::{ConsumerConnector, MessageStream};

use super::watching::Top;
use crate::kit::one_coordinator::{kafka_4, wait_for_requests};
use crate::kit::*;

const REBALANCING: &str = "g: the group is rebalancing";
const WAITING: &str = "waiting up to 60 s";

#[test]
fn check_waits_until_the_rebalance_has_ended() {
    for has_offsets in [true, false] {
        println!("has offsets: {has_offsets}");
        let StuckGroup {
            cluster,
            kzc,
            release,
            member: _member,
        } = StuckGroup::start(has_offsets);
        kzc.reports("describe g", 0, REBALANCING);
        cluster.take_requests();
        thread::scope(|scope| {
            let words = "groups check g --property client.id=check";
            let check = scope.spawn(|| kzc.run(words, "", 0));
            // The second request shows that the check has not ended with its first sample.
            wait_for_requests(&cluster, "check", Api::DescribeGroups, 2);
            drop(release);
            let (table, notes) = check.join().unwrap();
            assert_eq!((&*table, notes.matches(WAITING).count()), ("", 1));
        });
        let (_, notes) = kzc.run("groups check g", "", 0);
        assert!(!notes.contains("rebalanc"), "{notes}");
    }
}

#[test]
fn check_does_not_wait_with_a_limit_or_another_failure() {
    let group = StuckGroup::start(true);
    group.kzc.import("stopped", "orders,0,0\n");
    for (words, rows) in [("g --wait 0", 2), ("g --wait 1", 2), ("g stopped", 4)] {
        let notes = group.fail_check(words, rows);
        assert!(!notes.contains(WAITING), "{words}: {notes}");
    }
}

#[test]
#[ignore = "takes a minute"]
fn check_fails_and_top_stops_if_the_rebalance_lasts() {
    let group = StuckGroup::start(true);
    let top = Top::start(&group.kzc, None);
    thread::scope(|scope| {
        scope.spawn(|| assert!(group.fail_check("g", 2).contains(WAITING)));
        assert!(!group.fail_check("g --wait 30", 2).contains(WAITING));
        // Without a rebalance, the status would have been STOP after 10 seconds.
        top.wait_for("orders 0 -");
        assert!(!top.text().contains("STOP"));
    });
    top.wait_for("orders 0 STOP");
    top.interrupt();
}

/// A group whose rebalance waits for the `on_revoke` of its only member.
struct StuckGroup {
    /// Dropping it ends the call.
    release: Sender<()>,
    member: (ConsumerConnector, MessageStream),
    kzc: Operator,
    cluster: EmbeddedCluster,
}

impl StuckGroup {
    fn start(has_offsets: bool) -> Self {
        let cluster = kafka_4().topic(TOPIC, 2, 1).start().unwrap();
        let kzc = Operator::of_brokers(&cluster.servers());
        if has_offsets {
            kzc.import(GROUP, "orders,0,0\norders,1,0\n");
        }
        let config = || broker_config(&cluster.servers(), GROUP).auto_commit_enable(false);
        let guest = join(config());
        let (connector, calls, release) = blocking_in("revoke", config());
        let stream = connector.create_message_stream(TOPIC).unwrap();
        guest.0.shutdown();
        expect_calls(&calls, &["assign", "revoke"]);
        Self {
            release,
            member: (connector, stream),
            kzc,
            cluster,
        }
    }

    /// Asserts that a check fails with this number of rows. Returns its standard error.
    #[track_caller]
    fn fail_check(&self, words: &str, rows: usize) -> String {
        let (table, notes) = self.kzc.run(&format!("groups check {words}"), "", 3);
        assert_eq!(columns(&table, &[3, 6]), vec!["STOP no-owner"; rows]);
        assert!(notes.contains(REBALANCING), "{notes}");
        notes
    }
}
