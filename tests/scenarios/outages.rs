//! Ends ZooKeeper sessions and stops ZooKeeper under a group of two members.

use std::time::{Duration, Instant};

use kafka_zk_consumer::monitoring::{ConnectorState, Event};

use crate::kit::*;
use crate::support::*;

const PARTITIONS: i32 = 4;
const OWNERS: [&str; 4] = ["a", "a", "b", "b"];
/// Allowance for a busy machine.
const NOISE: Duration = Duration::from_secs(5);
/// Time in which a delivery after the end of the lease would show.
const SILENCE: Duration = Duration::from_secs(1);

pub(crate) fn reclaims_partitions_after_session_expiry(version: impl Version) {
    let mut group = OutageGroup::start(version, Duration::from_secs(3));
    // After a forced expiry, others can claim the partitions before the member notices.
    group.ownership = None;
    let zookeeper = group.cluster.connect_string();
    let shell = group.cluster.shell();
    for id in ["a", "b", "a"] {
        let member = if id == "a" { &group.a } else { &group.b };
        let since = Instant::now();
        let session = shell.stat(&id_path(id)).unwrap().ephemeral_owner.unwrap();
        wait_until(Duration::from_secs(20), "the session to expire", || {
            // The member may resume its session first.
            let _ = ZooKeeperShell::expire(&zookeeper, session);
            let is_expired = |event: &Event| *event == Event::SessionExpired;
            member.event(since, is_expired).is_some()
        });
        wait_until(
            Duration::from_secs(20),
            "another session of the member",
            || {
                shell
                    .stat(&id_path(id))
                    .is_ok_and(|stat| stat.ephemeral_owner != Some(session))
            },
        );
        group.wait_until_settled();
    }
    group.finish();
}

pub(crate) fn consumes_through_a_short_zookeeper_hang(version: impl Version) {
    let mut group = OutageGroup::start(version, Duration::from_secs(20));
    let rebalances = group.a.rebalances() + group.b.rebalances();
    let generations = [&group.a, &group.b].map(|member| member.connector.state());
    group.cluster.pause_zookeeper();
    for _ in 0..10 {
        group.journal.wait_for_flow(PARTITIONS);
    }
    group.cluster.resume_zookeeper();
    group.wait_until_settled();
    assert_eq!(
        [&group.a, &group.b].map(|member| member.connector.state()),
        generations
    );
    assert_eq!(group.a.rebalances() + group.b.rebalances(), rebalances);
    let journal = group.finish();
    journal.assert_without_repeats();
    journal.assert_delivered_by(&OWNERS);
}

pub(crate) fn consumes_through_a_short_zookeeper_restart(version: impl Version) {
    let mut group = OutageGroup::start(version, Duration::from_secs(30));
    let generations = [&group.a, &group.b].map(|member| member.connector.state());
    let since = Instant::now();
    group.cluster.kill_zookeeper();
    for member in [&group.a, &group.b] {
        let is_disconnected = |event: &Event| *event == Event::ZooKeeperDisconnected;
        member.wait_for_event(since, "a lost connection", is_disconnected);
    }
    group.journal.wait_for_flow(PARTITIONS);
    group.cluster.restart_zookeeper();
    for member in [&group.a, &group.b] {
        let is_back = |event: &Event| *event == Event::ZooKeeperReconnected;
        member.wait_for_event(since, "a reconnect", is_back);
    }
    group.wait_until_settled();
    assert_eq!(
        [&group.a, &group.b].map(|member| member.connector.state()),
        generations,
        "the same generation"
    );
    let journal = group.finish();
    journal.assert_without_repeats();
    journal.assert_delivered_by(&OWNERS);
}

pub(crate) fn stops_delivery_while_zookeeper_is_down(version: impl Version) {
    // Kafka 0.8.2.2: the list of owned partitions was wrong after an expired session.
    let mut group = OutageGroup::start(version, Duration::from_secs(3));
    for _ in 0..2 {
        let since = Instant::now();
        group.cluster.kill_zookeeper();
        let ended = wait_for_leases_to_end(&group, since);
        group.cluster.restart_zookeeper();
        group.wait_until_settled();
        assert_owned_by_live_sessions(&group);
        println!("leases ended {:?} after the outage began", ended - since);
    }
    group.finish();
}

pub(crate) fn stops_delivery_while_zookeeper_hangs(version: impl Version) {
    // Kafka 0.8.2.2: calls never returned while ZooKeeper was unreachable.
    let mut group = OutageGroup::start(version, Duration::from_secs(3));
    for _ in 0..4 {
        let since = Instant::now();
        group.cluster.pause_zookeeper();
        let ended = wait_for_leases_to_end(&group, since);
        group.cluster.resume_zookeeper();
        group.wait_until_settled();
        assert_owned_by_live_sessions(&group);
        println!("leases ended {:?} after the outage began", ended - since);
    }
    group.finish();
}

/// Waits until both members have stopped delivery, at most one session timeout after the last contact.
#[track_caller]
fn wait_for_leases_to_end(group: &OutageGroup<impl Cluster>, since: Instant) -> Instant {
    let over = since + group.session + NOISE;
    let ends = [&group.a, &group.b].map(|member| {
        let is_end = |event: &Event| *event == Event::LeaseEnded;
        member.wait_for_event(since, "the lease to end", is_end)
    });
    for end in ends {
        assert!(end < over, "the lease ended {:?} too late", end - over);
    }
    let heard = group.journal.deliveries().iter().any(|delivery| {
        delivery.at > since + group.session / 3 && delivery.at < since + group.session
    });
    assert!(heard, "no delivery before the lease ended");
    // The event is reported after the change of state.
    for member in [&group.a, &group.b] {
        assert_eq!(member.connector.state(), ConnectorState::SessionLost);
        assert_eq!(member.partitions(), [0; 0]);
    }
    let last = ends[0].max(ends[1]);
    wait_until(LIMIT, "some time to pass", || last.elapsed() > 2 * SILENCE);
    // A reader may still record a message that it received before.
    group.assert_silence(last + SILENCE, Instant::now());
    last
}

#[track_caller]
fn assert_owned_by_live_sessions(group: &OutageGroup<impl Cluster>) {
    let dump = {
        let shell = group.cluster.shell();
        (0..PARTITIONS)
            .map(|partition| shell.stat(&owner_path(partition)).unwrap().ephemeral_owner)
            .zip(OWNERS.map(|id| shell.stat(&id_path(id)).unwrap().ephemeral_owner))
            .collect::<Vec<_>>()
    };
    for (owner, member) in dump {
        assert_eq!(owner, member, "one session holds all nodes of a member");
    }
}

/// Two members, a producer, and checks of the whole run.
struct OutageGroup<C> {
    cluster: C,
    session: Duration,
    journal: Journal,
    a: Member,
    b: Member,
    producer: NumberedProducer,
    /// `None` if a partition may briefly have two owners.
    ownership: Option<Watch>,
    offsets: Watch,
}

impl<C: Cluster> OutageGroup<C> {
    fn start(version: impl Version<Cluster = C>, session: Duration) -> Self {
        // The broker must keep its session during the outages.
        let overrides = [("zookeeper.session.timeout.ms", "60000")];
        let cluster = version.start_with(1, &overrides);
        cluster.create_topic(TOPIC, PARTITIONS, 1);
        let zookeeper = cluster.connect_string();
        let journal = Journal::default();
        let a = Member::join(member_config(&zookeeper, "a", session), &journal);
        let b = Member::join(member_config(&zookeeper, "b", session), &journal);
        let producer =
            NumberedProducer::start(&cluster, TOPIC, PARTITIONS, Duration::from_millis(10));
        let group = Self {
            ownership: Some(watch_ownership([&a, &b])),
            offsets: watch_offsets(&zookeeper, GROUP, TOPIC, PARTITIONS),
            cluster,
            session,
            journal,
            a,
            b,
            producer,
        };
        group.wait_until_settled();
        group
    }

    /// Waits until the range assignment holds and all partitions deliver.
    #[track_caller]
    fn wait_until_settled(&self) {
        wait_for_owners(&self.cluster.shell(), &OWNERS);
        self.journal.wait_for_flow(PARTITIONS);
        for member in [&self.a, &self.b] {
            wait_until(LIMIT, "a member that consumes", || {
                matches!(
                    member.connector.state(),
                    ConnectorState::Consuming { partitions: 2, .. }
                )
            });
        }
        assert_eq!(
            (self.a.partitions(), self.b.partitions()),
            (vec![0, 1], vec![2, 3])
        );
    }

    /// Checks that nothing was delivered in this period.
    #[track_caller]
    fn assert_silence(&self, from: Instant, to: Instant) {
        let late: Vec<_> = self
            .journal
            .deliveries()
            .into_iter()
            .filter(|delivery| delivery.at > from && delivery.at < to)
            .collect();
        assert!(
            late.is_empty(),
            "{} messages after the lease, the last {:?} after it: {:?}",
            late.len(),
            late.last().map(|delivery| delivery.at - from),
            late.last()
        );
    }

    /// Stops everything and checks that no message was lost.
    #[track_caller]
    fn finish(self) -> Journal {
        let written = self.producer.stop();
        self.journal.wait_for_all(&written);
        if let Some(watch) = self.ownership {
            watch.finish();
        }
        self.a.leave();
        self.b.leave();
        let shell = self.cluster.shell();
        self.offsets.finish();
        for (partition, written) in (0..).zip(&written) {
            let stored = shell.get(&offset_path(GROUP, TOPIC, partition)).unwrap();
            assert_eq!(stored, written.to_string(), "the last commit is incomplete");
        }
        self.journal.assert_without_gap(&written);
        self.journal
    }
}
