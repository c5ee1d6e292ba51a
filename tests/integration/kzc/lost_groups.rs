//! `kzc top` and `kzc groups check --wait` while their group or its cluster is unavailable.

use kafka_zk_consumer::embedded::{AccessRight, ConnectionFault};

use super::running::Running;
use crate::kit::*;
use crate::support::*;

#[test]
fn top_outlasts_a_deleted_group_but_not_a_denied_one() {
    let cluster = start(modern(), 1);
    let kzc = Operator::of_brokers(&cluster.servers());
    kzc.import("g", "orders,0,1");
    let (_, stderr) = kzc.run("top g --group h", "", 2);
    assert!(stderr.contains("only one GROUP"), "{stderr}");
    cluster.set_denied(AccessRight::DescribeTopic, "secret", true);
    let words = "top g --interval 0.1 --topic orders --topic secret";
    let mut top = run(&format!("{words} {}", kzc.options));
    let mut lines = top.lines().map(Result::unwrap);
    let mut wait_for = |part| assert!(lines.any(|it| it.contains(part)), "{part}");
    wait_for("lag 1");
    kzc.groups("delete g --execute");
    wait_for("retrying: group g does not exist");
    kzc.import("g", "orders,0,0");
    wait_for("lag 2");
    cluster.set_denied(AccessRight::DescribeGroup, "g", true);
    assert_eq!(top.end(), 1);
    let stderr = top.stderr();
    assert!(stderr.contains("deny access to topic secret"), "{stderr}");
    // The text depends on the request that the denial meets first.
    let denials = ["deny access to group g", "GroupAuthorizationFailed"];
    assert!(denials.iter().any(|it| stderr.contains(it)), "{stderr}");
}

#[test]
fn a_waiting_check_outlasts_an_outage_and_a_missing_group() {
    let cluster = start(modern(), 1);
    let words = "groups check g --wait 600 --property offsets.commit.max.retries=0";
    let mut check = run(&format!("{words} --broker {}", cluster.servers()[0]));
    wait_until(LIMIT, "the first sample", || {
        requests(&cluster, Api::ListGroups) > 0
    });
    cluster.disturb(0, ConnectionFault::Refuse).unwrap();
    check.wait_for_error("metadata");
    cluster.heal(0).unwrap();
    let _member = join(broker_config(&cluster.servers(), GROUP));
    assert_eq!(check.end(), 0);
}

fn run(line: &str) -> Running {
    Running::start(&Vec::from_iter(line.split(' ')))
}
