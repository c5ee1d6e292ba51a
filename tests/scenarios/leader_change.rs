//! Moves leaders, restarts and kills brokers while a member consumes.

use std::ops::Range;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use kafka_zk_consumer::monitoring::Event;

use crate::kit::*;
use crate::support::*;

const PARTITIONS: i32 = 3;
const BACKOFF: Duration = Duration::from_millis(200);
/// Allowance for a busy machine.
const NOISE: Duration = Duration::from_secs(5);

pub(crate) fn follows_new_leaders_without_loss_or_rebalance(version: impl Version) {
    let overrides = [("unclean.leader.election.enable", "false")];
    let mut cluster = version.start_with(3, &overrides);
    cluster.create_topic(TOPIC, PARTITIONS, 3);
    let shell = cluster.shell();
    let journal = Journal::default();
    let config = member_config(&cluster.connect_string(), "a", Duration::from_secs(20));
    let member = Member::join(config.refresh_leader_backoff(BACKOFF), &journal);
    let producer = NumberedProducer::start(&cluster, TOPIC, PARTITIONS, Duration::from_millis(10));
    journal.wait_for_flow(PARTITIONS);
    let state = member.connector.state();
    let rebalances = member.rebalances();

    // Kill the leader of partition 0 twice, so that one broker is left.
    for _ in 0..2 {
        let victim = cluster.leader(TOPIC, 0);
        let led: Vec<i32> = (0..PARTITIONS)
            .filter(|partition| cluster.leader(TOPIC, *partition) == victim)
            .collect();
        cluster.kill_broker(victim);
        assert_flow_returns(&cluster, &journal, victim, &led);
        journal.wait_for_flow(PARTITIONS);
    }

    let written = producer.stop();
    journal.wait_for_all(&written);
    assert_eq!(member.connector.state(), state, "the same generation");
    assert_eq!(member.rebalances(), rebalances);
    wait_for_owners(&shell, &["a", "a", "a"]);
    member.leave();
    journal.assert_without_gap(&written);
    journal.assert_without_repeats();
    let ids = shell.children(&format!("/consumers/{GROUP}/ids"));
    assert_eq!(ids.unwrap(), [""; 0]);
}

pub(crate) fn survives_a_rolling_restart_without_rebalance(version: impl Version) {
    // Kafka 0.8.2.2: every restart of a broker caused a rebalance.
    let overrides = [("controlled.shutdown.enable", "true")];
    let mut cluster = version.start_with(3, &overrides);
    cluster.create_topic(TOPIC, PARTITIONS, 3);
    let journal = Journal::default();
    let config = member_config(&cluster.connect_string(), "a", Duration::from_secs(20));
    let member = Member::join(config.refresh_leader_backoff(BACKOFF), &journal);
    let producer = NumberedProducer::start(&cluster, TOPIC, PARTITIONS, Duration::from_millis(10));
    journal.wait_for_flow(PARTITIONS);
    let state = member.connector.state();
    let rebalances = member.rebalances();
    for broker in 0..3 {
        cluster.stop_broker(broker);
        journal.wait_for_flow(PARTITIONS);
        cluster.restart_broker(broker);
        cluster.wait_for_leaders(TOPIC);
        // Stop the next broker only when the others have all messages.
        cluster.wait_for_isr(TOPIC, PARTITIONS, 3);
        journal.wait_for_flow(PARTITIONS);
    }
    let written = producer.stop();
    journal.wait_for_all(&written);
    assert_eq!(member.connector.state(), state, "the same generation");
    assert_eq!(member.rebalances(), rebalances);
    member.leave();
    journal.assert_without_gap(&written);
    journal.assert_without_repeats();
}

/// Both brokers stay up, so only the old leader's responses reveal the move.
pub(crate) fn follows_moved_leadership(version: impl Version) {
    let cluster = version.start(2);
    cluster.create_topic(TOPIC, 2, 2);
    let journal = Journal::default();
    let config = member_config(&cluster.connect_string(), "a", Duration::from_secs(20));
    let member = Member::join(config.refresh_leader_backoff(BACKOFF), &journal);
    let producer = NumberedProducer::start(&cluster, TOPIC, 2, Duration::from_millis(10));
    journal.wait_for_flow(2);
    let state = member.connector.state();
    for round in 0..4 {
        for partition in 0..2 {
            let leader = (round + partition + 1) % 2;
            cluster.move_leader(TOPIC, partition, leader);
            assert_eq!(cluster.leader(TOPIC, partition), leader);
        }
        journal.wait_for_flow(2);
    }
    let written = producer.stop();
    journal.wait_for_all(&written);
    assert_eq!(member.connector.state(), state, "the same generation");
    member.leave();
    journal.assert_without_gap(&written);
    journal.assert_without_repeats();
}

/// A broker that loses power leaves open connections without traffic.
pub(crate) fn follows_the_leader_when_a_broker_falls_silent(version: impl Version) {
    let mut cluster = version.start(2);
    cluster.create_topic(TOPIC, 2, 2);
    let journal = Journal::default();
    let config = member_config(&cluster.connect_string(), "a", Duration::from_secs(20));
    let member = Member::join(config, &journal);
    produce(&cluster, TOPIC, 2, 0, 10);
    journal.wait_for_all(&[10; 2]);
    cluster.wait_for_isr(TOPIC, 2, 2);
    let silent = cluster.leader(TOPIC, 0);
    let since = Instant::now();
    cluster.pause_broker(silent);
    wait_until(LIMIT, "another leader", || {
        let state = cluster.partition_state(TOPIC, 0);
        state.is_some_and(|state| state.leader == Some(1 - silent))
    });
    println!("elected after {:?}", since.elapsed());
    produce(&cluster, TOPIC, 2, 10, 20);
    // The election and the acknowledgements depend only on the brokers.
    let ((), took) = timed(|| journal.wait_for_all(&[20; 2]));
    println!("first messages from the new leader after {took:?}");
    assert!(took < Duration::from_secs(10) + NOISE, "{took:?}");
    let is_report =
        |event: &Event| matches!(event, Event::BrokerSilent { broker, .. } if broker.id == silent);
    member.wait_for_event(since, "a report of the silence", is_report);
    let events = member.events();
    let reports = events.iter().filter(|(_, event)| is_report(event));
    assert_eq!(reports.count(), 1);
    cluster.resume_broker(silent);
    produce(&cluster, TOPIC, 2, 20, 30);
    journal.wait_for_all(&[30; 2]);
    member.leave();
    journal.assert_without_gap(&[30; 2]);
    journal.assert_without_repeats();
}

/// The messages missing on the new leader are lost, and new messages reuse their offsets.
pub(crate) fn resets_an_offset_beyond_the_log_of_an_unclean_leader(version: impl Version) {
    let is_report = |event: &Event| {
        matches!(
            event,
            Event::OffsetReset {
                from: 20,
                to: 0,
                ..
            }
        )
    };
    assert_after_an_unclean_election(version, 0..10, is_report);
}

/// The new leader reports where the logs diverge, so no message is repeated.
pub(crate) fn continues_where_the_log_of_an_unclean_leader_diverges(version: impl Version) {
    let is_report = |event: &Event| {
        matches!(
            event,
            Event::LogTruncated {
                from: 20,
                to: 10,
                ..
            }
        )
    };
    assert_after_an_unclean_election(version, 0..0, is_report);
}

/// Reads 20 messages, elects a leader that has only 10, and expects `repeated` before the new messages.
fn assert_after_an_unclean_election(
    version: impl Version,
    repeated: Range<i64>,
    is_report: impl Fn(&Event) -> bool,
) {
    let overrides = [("unclean.leader.election.enable", "true")];
    let mut cluster = version.start_with(2, &overrides);
    cluster.create_topic(TOPIC, 1, 2);
    produce(&cluster, TOPIC, 1, 0, 10);
    let (connector, reader) =
        join_reading(zookeeper_config(&cluster.connect_string(), GROUP), &[TOPIC]);
    let mut expected: Vec<String> = (0..10).map(|number| numbered(0, number)).collect();
    let wait_for = |expected: &[String]| {
        wait_until(LIMIT, &format!("{expected:?}"), || {
            let values = reader.values(TOPIC, 0);
            assert!(expected.starts_with(&values), "{values:?}");
            values.len() == expected.len()
        });
    };
    wait_for(&expected);
    // A follower that started late is not in sync at first, and may lack these messages.
    cluster.wait_for_isr(TOPIC, 1, 2);
    let leader = cluster.leader(TOPIC, 0);
    let follower = 1 - leader;
    cluster.kill_broker(follower);
    cluster.wait_until_deregistered(follower);
    produce(&cluster, TOPIC, 1, 10, 20);
    expected.extend((10..20).map(|number| numbered(0, number)));
    wait_for(&expected);
    cluster.kill_broker(leader);
    cluster.wait_until_deregistered(leader);
    cluster.restart_broker(follower);
    cluster.wait_for_leaders(TOPIC);
    assert_eq!(cluster.leader(TOPIC, 0), follower);
    find_event(
        &connector.events(),
        "a report of the lost messages",
        |event| is_report(event).then_some(()),
    );
    produce(&cluster, TOPIC, 1, 20, 25);
    expected.extend(repeated.chain(20..25).map(|number| numbered(0, number)));
    wait_for(&expected);
    reader.leave(&connector);
}

/// Waits until each partition led by `victim` delivers from another leader, and checks the delay.
#[track_caller]
fn assert_flow_returns(cluster: &impl Cluster, journal: &Journal, victim: i32, led: &[i32]) {
    let (sender, elected) = mpsc::channel();
    for partition in led {
        let (shell, sender, partition) = (cluster.shell(), sender.clone(), *partition);
        let path = format!("/brokers/topics/{TOPIC}/partitions/{partition}/state");
        let body = move || {
            let at = wait_for(LIMIT, "another leader", || {
                let state: serde_json::Value =
                    serde_json::from_str(&shell.get(&path).ok()?).ok()?;
                let leader = state["leader"].as_i64()?;
                (leader >= 0 && leader != i64::from(victim)).then(Instant::now)
            });
            sender.send((partition, at)).unwrap();
        };
        thread::spawn(body);
    }
    drop(sender);
    for (partition, elected) in elected {
        wait_until(LIMIT, "messages from the new leader", || {
            journal.count_since(partition, elected) > 0
        });
        let deliveries = journal.deliveries();
        let mut after = deliveries
            .iter()
            .filter(|delivery| delivery.partition == partition && delivery.at > elected);
        let took = after.next().unwrap().at - elected;
        println!("partition {partition}: delivers {took:?} after the election");
        assert!(
            took <= 2 * BACKOFF + NOISE,
            "partition {partition}: {took:?}"
        );
    }
}
