//! How `kzc groups` shows and checks the members of other clients.

use kafka_zk_consumer::embedded::ResponseFault;
use kafka_zk_consumer::protocol::ErrorCode;

use crate::kit::*;
use crate::support::*;

#[test]
fn shows_a_jvm_member_and_fails_the_check_with_pykafka() {
    let cluster = cluster_with_orders(3, 9);
    let (kzc, shell) = (Operator::of(&cluster), cluster.shell());
    kzc.import("g", "orders,0,4\norders,1,9");
    let member = r#"{"pattern":"static","subscription":{"orders":1}}"#;
    shell.put("/consumers/g/ids", "").unwrap();
    shell.create_ephemeral(&id_path("a"), member).unwrap();
    shell.put(&owner_path(0), "g_a-0").unwrap();
    shell.put(&owner_path(2), "g_a-0").unwrap();
    let table = kzc.groups("describe g --members");
    assert_eq!(columns(&table, &[1, 4, 5]), ["g_a 2 orders/0,orders/2"]);
    assert_eq!(
        kzc.groups("describe g --offset-checker"),
        "Group           Topic                          Pid Offset          logSize         Lag             Owner\n\
         g               orders                         0   4               9               5               g_a-0\n\
         g               orders                         1   9               9               0               none\n\
         g               orders                         2   unknown         9               unknown         g_a-0\n"
    );
    kzc.reports("check g", 3, "1 of 3 partitions are unhealthy");
    shell.put(&owner_path(1), "g_a-0").unwrap();
    kzc.groups("check g");
    shell.create_ephemeral(&id_path("b"), "orders").unwrap();
    kzc.reports("check g", 3, "g: member g_b cannot share the group");
}

#[test]
fn a_connect_group_is_listed_but_fails_no_check_of_all() {
    let cluster = start(modern(), 1);
    let kzc = Operator::of_brokers(&cluster.servers());
    let _member = join(broker_config(&cluster.servers(), GROUP));
    kzc.groups("check g --wait 60");
    assert_eq!(columns(&kzc.groups("list"), &[0, 6]), ["g classic"]);
    let mut worker = BrokerConnection::open(&cluster.servers()[0]).unwrap();
    worker.join_group("workers", "connect").unwrap();
    let table = kzc.groups("list");
    assert_eq!(columns(&table, &[0, 6]), ["g classic", "workers connect"]);
    kzc.groups("check");
    // The worker's rebalance has not ended, but it cannot bring a partition.
    let (_, stderr) = kzc.run("groups check workers", "", 3);
    assert!(stderr.contains("the group reads no partition"), "{stderr}");
    assert!(!stderr.contains("waiting up to"), "{stderr}");
}

#[test]
fn a_group_with_unknown_members_is_checked_by_its_progress() {
    let cluster = start(modern(), 1);
    let kzc = Operator::of_brokers(&cluster.servers());
    kzc.import("g", "orders,0,2");
    let _member = join(broker_config(&cluster.servers(), GROUP));
    kzc.groups("check g --wait 60");
    for (words, status, part) in [
        ("check g", 3, "the owners are unknown; pass --progress"),
        ("check g --progress", 0, "all partitions are healthy"),
        ("describe g", 0, "group of type consumer are unknown"),
    ] {
        // The broker then describes the group as dead, as it does with those of Streams.
        let dead = ResponseFault::Error(ErrorCode::GroupIdNotFound);
        cluster
            .spoil_response(0, Api::DescribeGroups, dead)
            .unwrap();
        kzc.reports(words, status, part);
    }
}
