//! Rebalances that wait for a member or a timer.

use std::assert_matches;

use crate::embedded::Api;
use crate::monitoring::Event;
use crate::tests::kit::one_coordinator::*;
use crate::tests::kit::*;
use crate::{ConsumerConfig, Error};

const SHORT: Duration = seconds(8);

#[test]
fn stops_revokes_commits_and_joins_despite_a_slow_listener() {
    simulate(|| {
        let cluster = SimulatedCluster::start(kafka_4());
        let group = BrokerGroup::start(&*cluster, TOPIC);
        let config = group
            .config("a")
            .session_timeout(SHORT)
            .auto_commit_interval(2 * LIMIT);
        let (connector, calls, release) = blocking_in("revoke", config);
        let slow = group.join_with("a", connector);
        group.wait_for_owners(&[&slow]);
        let steps = || requests_of(&cluster, "a", &[Api::OffsetCommit, Api::JoinGroup]);
        let other = scope(|scope| {
            let other = scope.spawn(|| group.join("b"));
            expect_calls(&calls, &["assign", "revoke"]);
            let delivered = group.journal.len();
            steps();
            assert!(receive_within(&calls, 2 * SHORT).is_err());
            assert_eq!((group.journal.len(), steps()), (delivered, vec![]));
            drop(release);
            other.join().unwrap()
        });
        expect_calls(&calls, &["assign"]);
        assert_eq!(steps(), [Api::OffsetCommit, Api::JoinGroup]);
        group.wait_for_owners(&[&slow, &other]);
        group.finish([slow, other]).assert_without_repeats();
    });
}

#[test]
fn listener_beyond_the_rebalance_timeout_ends_in_on_lost() {
    simulate(|| {
        let cluster = SimulatedCluster::start(kafka_4());
        let group = BrokerGroup::start(&*cluster, TOPIC);
        let config = |id| group.config(id).rebalance_timeout(SHORT);
        let (connector, calls, release) = blocking_in("revoke", config("a"));
        let slow = group.join_with("a", connector);
        let since = now();
        let other = group.join_with("b", connect(config("b")));
        group.wait_for_owners(&[&other]);
        slow.wait_for_event(since, "the removal", |it| {
            matches!(it, Event::MembershipLost { .. })
        });
        drop(release);
        expect_calls(&calls, &["assign", "revoke", "lost", "assign"]);
        group.wait_for_owners(&[&slow, &other]);
        group.finish([slow, other]);
    });
}

#[test]
fn listener_may_use_nearly_the_whole_rebalance_timeout() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let config = config(&cluster).rebalance_timeout(seconds(60));
        let (slow, calls, release) = blocking_in("revoke", config.clone());
        let _stream = only_stream(&slow, TOPIC);
        let joining = spawn(move || join(config));
        expect_calls(&calls, &["assign", "revoke"]);
        // The coordinator's timeout began up to one heartbeat earlier.
        sleep(seconds(56));
        drop(release);
        expect_calls(&calls, &["assign"]);
        joining.join().unwrap();
    });
}

#[test]
fn join_waits_for_slow_members_until_the_shutdown() {
    simulate(|| {
        let cluster = SimulatedCluster::start(kafka_4());
        let group = BrokerGroup::start(&*cluster, TOPIC);
        let (connector, calls, release) = blocking_in("revoke", group.config("a"));
        let slow = group.join_with("a", connector);
        let waiting = connect(group.config("b").rebalance_timeout(SHORT));
        let connector = waiting.clone();
        let joining = spawn(move || connector.create_message_stream(TOPIC).err());
        expect_calls(&calls, &["assign", "revoke"]);
        // One for the id, one that times out, and its repetition.
        wait_for_requests(&cluster, "b", Api::JoinGroup, 3);
        let ((), took) = timed(|| waiting.shutdown());
        assert!(took <= millis(100), "{took:?}");
        assert_matches!(joining.join().unwrap(), Some(Error::Closed));
        drop(release);
        group.wait_for_owners(&[&slow]);
        group.finish([slow]).assert_without_repeats();
    });
}

#[test]
fn a_long_join_renews_the_leaders() {
    simulate(|| {
        let builder = kafka_4().brokers(3).topic("other", 1, 1);
        let cluster = SimulatedCluster::start(builder);
        cluster.create_assigned_topic(TOPIC, &[vec![1, 2]]).unwrap();
        let of = |id| broker_config(&cluster.servers(), GROUP).client_id(id);
        let (slow, calls, release) = blocking_in("revoke", of("a"));
        let _other = only_stream(&slow, "other");
        let connector = connect(of("b").consumer_timeout(Some(LIMIT)));
        let joining = spawn(move || only_stream(&connector, TOPIC));
        expect_calls(&calls, &["assign", "revoke"]);
        // The old leader still responds, so no error makes the member request the new one.
        cluster.set_isolated(1, true).unwrap();
        cluster.produce(TOPIC, 0, values(0, 0..1)).unwrap();
        assert!(receive_within(&calls, seconds(2)).is_err());
        drop(release);
        assert_eq!(take(&mut joining.join().unwrap(), 1), values(0, 0..1));
    });
}

#[test]
fn missing_topic_without_backoff_causes_no_busy_loop() {
    simulate(|| {
        let cluster = SimulatedCluster::start(kafka_4());
        let config = broker_config(&cluster.servers(), GROUP).rebalance_backoff(Duration::ZERO);
        let _stream = only_stream(&connect(config), TOPIC);
        let ((), took) = timed(|| {
            cluster.take_requests();
            wait_for_requests(&cluster, GROUP, Api::Metadata, 25);
        });
        assert!((millis(900)..=millis(2500)).contains(&took), "{took:?}");
    });
}

#[test]
fn rebalance_waits_for_a_slow_batch_but_a_shutdown_does_not() {
    simulate(|| {
        let cluster = SimulatedCluster::start(kafka_4().topic(TOPIC, 2, 1));
        produce_numbers(&cluster, TOPIC, 2, 0..2);
        // The backoff is the default of `drain.timeout.ms`.
        let config = ConsumerConfig::builder()
            .bootstrap_servers(cluster.servers().join(","))
            .group_id(GROUP)
            .set("auto.offset.reset", "smallest")
            .heartbeat_interval(millis(100))
            .rebalance_backoff(millis(1));
        let slow = connect(config.clone());
        let mut stream = only_stream(&slow, TOPIC);
        let partition = next(&mut stream).unwrap().partition();
        let joining = spawn(move || only_stream(&connect(config), TOPIC));
        wait_for_event(
            &slow.events(),
            "the next rebalance",
            |it| matches!(it, Event::RebalanceStarted { trigger } if trigger.contains("is rebalancing")),
        );
        wait_for_requests(&cluster, GROUP, Api::Heartbeat, 8);
        consume(&mut stream);
        let _other = joining.join().unwrap();
        let offsets = coordinated_offsets(&cluster.servers(), GROUP, TOPIC, 2);
        assert_eq!(offsets[usize::try_from(partition).unwrap()], Some(1));
        next(&mut stream).unwrap();
        let events = slow.events();
        spawn(move || slow.shutdown());
        wait_for_event(&events, "the end of the wait", |it| {
            *it == Event::DrainTimedOut
        });
    });
}

#[test]
fn rejected_join_names_the_key_to_change() {
    simulate(|| {
        let delay = seconds(1);
        let cluster = SimulatedCluster::start(kafka_4().group_initial_rebalance_delay(delay));
        let group = BrokerGroup::start(&*cluster, TOPIC);
        let (member, took) = timed(|| group.join("a"));
        assert!((delay..=delay + millis(200)).contains(&took), "{took:?}");
        for (key, value) in [
            ("partition.assignment.strategy", "roundrobin"),
            ("session.timeout.ms", "9000000"),
        ] {
            let connector = connect(group.config("b").set(key, value));
            let error = connector.create_message_stream(TOPIC).err().unwrap();
            assert!(error.to_string().contains(key), "{error}");
            let names_advice = error.to_string().contains("add `range`");
            assert_eq!(names_advice, value == "roundrobin", "{error}");
        }
        group.finish([member]);
    });
}
