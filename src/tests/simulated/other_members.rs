//! Members that delay or disturb their group.

use super::harness::*;

#[test]
fn a_join_that_the_coordinator_holds_warns_once() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let (first, _stream) = join(config(&cluster).heartbeat_interval(seconds(30)));
        let (second, _stream) = join(config(&cluster));
        assert_eq!(warnings(&second), [Event::SlowJoin { owner: None }]);
        assert_no_warning(&first);
    });
}

#[test]
fn a_join_that_an_owner_node_blocks_warns_once() {
    simulate(|| {
        let cluster = start(EmbeddedCluster::builder(), 1);
        let path = "/consumers/g/owners/orders/0";
        cluster.sessions.with(|it| it.occupy(path, "g_killed-0"));
        let connector = connect(config(&cluster).rebalance_max_retries(10));
        assert!(connector.create_message_stream(TOPIC).is_err());
        let owner = Some("g_killed-0".into());
        assert_eq!(warnings(&connector), [Event::SlowJoin { owner }]);
    });
}
