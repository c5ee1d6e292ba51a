//! Members that delay or disturb their group.

use crate::admin::GroupAdmin;
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;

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
fn a_slow_join_of_a_broker_group_names_a_slow_handler() {
    let log = warnings_of(|| {
        simulate(|| {
            let cluster = start(modern(), 1);
            let limit = seconds(20);
            let (_owner, mut stream) = join(config(&cluster).drain_timeout(limit));
            // This message stays in flight, like one whose handler hangs.
            take(&mut stream, 1);
            let (_second, took) = timed(|| join(config(&cluster)));
            assert!((limit..limit + seconds(5)).contains(&took), "{took:?}");
        });
    });
    let warning = log.lines().find(|it| it.contains("still rebalancing"));
    for part in ["slow handler", "drain.timeout.ms", "session.timeout.ms"] {
        assert!(warning.is_some_and(|it| it.contains(part)), "{part}: {log}");
    }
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

#[test]
fn members_of_other_clients_are_named_with_their_effect() {
    let two = r#"{"subscription":{"bills":1,"orders":1},"pattern":"white_list"}"#;
    let one = r#"{"subscription":{"orders":1},"pattern":"white_list"}"#;
    for (registration, effect) in [
        ("orders", Some("read twice")),
        (two, Some("without an owner")),
        (one, None),
    ] {
        simulate(move || {
            let cluster = start(EmbeddedCluster::builder(), 2);
            let path = "/consumers/g/ids/other";
            cluster.sessions.with(|it| it.occupy(path, registration));
            let admin = GroupAdmin::connect(&config(&cluster).build().unwrap()).unwrap();
            let incompatible = || admin.describe(GROUP).unwrap().incompatible_members;
            assert!(incompatible().is_empty(), "it works alone");
            let (connector, _stream) = join(config(&cluster));
            assert_eq!(incompatible(), effect.map(|_| "other").as_slice());
            let texts = Vec::from_iter(warnings(&connector).iter().map(Event::to_string));
            match (&texts[..], effect) {
                ([], None) => {}
                ([text], Some(effect)) if text.contains(path) && text.contains(effect) => {}
                other => panic!("{other:?}"),
            }
        });
    }
}
