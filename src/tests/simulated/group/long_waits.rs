//! Rebalances in ZooKeeper that wait for a slow message, because all members are patient.

use std::assert_matches;

use crate::config::LONG_WAIT;
use crate::group::PATIENT_JOIN;
use crate::runtime::JoinHandle;
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::{BatchLimits, Error, StreamError};

/// The default of `rebalance.backoff.ms`.
const USUAL: Duration = seconds(2);

/// The default session timeout, and the delay of its expiry.
const AFTER_CRASH: Duration = seconds(6 + 3);

/// The time of a message that outlasts each wait.
const HANG: Duration = seconds(100);

#[test]
fn a_rebalance_waits_long_for_each_kind_of_program() {
    for program in [Program::Loop, Program::Batch, Program::Concurrent] {
        for (work, expected, offset) in [(seconds(30), seconds(30), 1), (HANG, LONG_WAIT, 0)] {
            println!("{program:?}, work {work:?}");
            simulate(move || {
                let cluster = cluster();
                let owner = Owner::start(member(&cluster, "b"), program, work);
                let (_successor, took) = timed(|| join(member(&cluster, "a")));
                assert_joined_after(took, expected);
                assert_eq!(stored(&cluster, 0), Some(offset));
                let is_late = warnings(&owner.connector).contains(&Event::DrainTimedOut);
                assert_eq!(is_late, work == HANG);
                owner.finish();
            });
        }
    }
}

#[test]
fn a_whole_rebalance_waits_as_long_as_a_handover() {
    for program in [Program::Loop, Program::Batch, Program::Concurrent] {
        println!("{program:?}");
        simulate(move || {
            let cluster = cluster();
            let owner = Owner::with_listener(member(&cluster, "b"), program, HANG);
            assert_joined_after(timed(|| join(member(&cluster, "a"))).1, LONG_WAIT);
            owner.finish();
        });
    }
}

#[test]
fn an_unmarked_member_ends_the_wait_of_a_whole_rebalance() {
    simulate(|| {
        let cluster = cluster();
        let owner = Owner::with_listener(member(&cluster, "b"), Program::Batch, HANG);
        let config = member(&cluster, "a");
        let successor = spawn(move || timed(|| join(config)));
        sleep(seconds(11));
        add_unmarked_member(&cluster);
        assert_joined_after(successor.join().unwrap().1, seconds(12));
        owner.finish();
    });
}

#[test]
fn a_seek_does_not_shorten_the_wait_for_a_running_loop() {
    simulate(|| {
        let cluster = cluster();
        let owner = Owner::start(member(&cluster, "b"), Program::Loop, seconds(30));
        owner.connector.seek(&orders(0), 1).unwrap();
        assert_joined_after(timed(|| join(member(&cluster, "a"))).1, seconds(30));
        owner.finish();
    });
}

#[test]
fn a_short_outage_does_not_begin_another_long_wait() {
    for program in [Program::Loop, Program::Batch, Program::Concurrent] {
        println!("{program:?}");
        simulate(move || {
            let cluster = cluster();
            let owner = Owner::start(member(&cluster, "b"), program, HANG);
            let config = member(&cluster, "a");
            let successor = spawn(move || timed(|| join(config)));
            sleep(seconds(30));
            end_first_lease(&cluster);
            let took = successor.join().unwrap().1;
            // The recovered assignment gets a further, usual wait.
            assert!(
                (LONG_WAIT..LONG_WAIT + 3 * USUAL).contains(&took),
                "{took:?}"
            );
            assert_eq!(owner.connector.stats().sessions_lost, 1);
            owner.finish();
        });
    }
}

#[test]
fn a_recovery_waits_for_each_kind_of_program() {
    const WORK: Duration = seconds(30);
    for program in [Program::Loop, Program::Batch, Program::Concurrent] {
        println!("{program:?}");
        simulate(move || {
            let cluster = cluster();
            let owner = Owner::start(member(&cluster, "b"), program, WORK);
            let config = member(&cluster, "a");
            let successor = spawn(move || timed(|| join(config)));
            sleep(seconds(5));
            end_first_lease(&cluster);
            assert_joined_after(successor.join().unwrap().1, WORK);
            assert_eq!(owner.connector.stats().sessions_lost, 1);
            owner.finish();
        });
    }
}

#[test]
fn a_member_that_joins_during_a_recovery_waits_only_once() {
    const WORK: Duration = seconds(40);
    simulate(|| {
        let cluster = cluster();
        network(|it| it.round_trip = millis(2));
        let owner = Owner::start(member(&cluster, "b"), Program::ConcurrentAndIdle, WORK);
        end_first_lease(&cluster);
        sleep(seconds(10));
        // With its old assignment, the owner would continue the partition, and begin the slow message again.
        let (_successor, took) = timed(|| join(member(&cluster, "a")));
        assert_joined_after(took, WORK - seconds(10));
        owner.finish();
    });
}

#[test]
fn keys_of_the_owner_shorten_the_long_wait() {
    for (key, value, expected) in [
        ("drain.timeout.ms", "2000", USUAL),
        ("drain.timeout.ms", "6000", seconds(6)),
        ("consumer.timeout.ms", "15000", millis(7500)),
        ("consumer.timeout.ms", "1000", USUAL),
        ("consumer.timeout.ms", "600000", LONG_WAIT),
        ("zookeeper.sync.time.ms", "200", LONG_WAIT),
    ] {
        println!("{key}={value}");
        simulate(move || {
            let cluster = cluster();
            let owner = Owner::start(member(&cluster, "b").set(key, value), Program::Batch, HANG);
            assert_joined_after(timed(|| join(member(&cluster, "a"))).1, expected);
            owner.finish();
        });
    }
}

#[test]
fn another_stream_does_not_time_out_during_the_long_wait() {
    const TIMEOUT: Duration = seconds(20);
    simulate(|| {
        let cluster = start(modern().version(BrokerVersion::V2_3), 2);
        let connector =
            connect_with_listener(member(&cluster, "a").consumer_timeout(Some(TIMEOUT)));
        let [mut other, mut stuck] = streams(&connector, TOPIC, 2).try_into().unwrap();
        take(&mut stuck, 1);
        take(&mut other, 2);
        cluster.add_partitions(TOPIC, 3).unwrap();
        sleep(millis(500));
        cluster.produce(TOPIC, 0, ["2"]).unwrap();
        let (message, took) = timed(|| other.next().unwrap());
        assert_eq!(message.unwrap().offset(), 2);
        assert!(took.abs_diff(TIMEOUT / 2) < seconds(1), "{took:?}");
    });
}

#[test]
fn an_unmarked_member_ends_the_wait_within_a_usual_one() {
    for (arrives, expected) in [(Duration::ZERO, USUAL), (seconds(11), seconds(11))] {
        println!("arrives after {arrives:?}");
        simulate(move || {
            let cluster = cluster();
            let owner = Owner::start(member(&cluster, "b"), Program::Batch, HANG);
            let config = member(&cluster, "a");
            let successor = spawn(move || timed(|| join(config)));
            sleep(arrives);
            add_unmarked_member(&cluster);
            assert_joined_after(successor.join().unwrap().1, expected);
            owner.finish();
        });
    }
}

#[test]
fn a_patient_member_does_not_shorten_a_shutdown() {
    let handler_timeout = seconds(20);
    let late = LONG_WAIT - seconds(1);
    for (begins, work, expected, offset) in [
        (seconds(1), seconds(15), seconds(15), 1),
        (late, HANG, late + handler_timeout, 0),
    ] {
        println!("the shutdown begins after {begins:?}");
        simulate(move || {
            let cluster = cluster();
            let owner = Owner::start(member(&cluster, "b"), Program::Batch, work);
            let config = member(&cluster, "a");
            let successor = spawn(move || timed(|| join(config)));
            sleep(begins);
            owner.connector.shutdown();
            assert_eq!(stored(&cluster, 0), Some(offset));
            assert_joined_after(successor.join().unwrap().1, expected);
            owner.finish();
        });
    }
}

#[test]
fn a_loop_or_a_batch_that_hangs_gets_the_long_wait_once() {
    for program in [Program::Loop, Program::Batch] {
        println!("{program:?}");
        simulate(move || {
            let cluster = cluster();
            let owner = Owner::with_listener(member(&cluster, "b"), program, HANG);
            cluster.add_partitions(TOPIC, 2).unwrap();
            sleep(LONG_WAIT + USUAL);
            assert_joined_after(timed(|| join(member(&cluster, "a"))).1, USUAL);
            owner.finish();
        });
    }
}

#[test]
fn a_member_that_joins_during_the_wait_waits_only_once() {
    simulate(|| {
        let cluster = cluster();
        let owner = Owner::with_listener(member(&cluster, "b"), Program::Batch, HANG);
        // The owner would get both partitions if the rebalance used the members of its beginning.
        cluster.add_partitions(TOPIC, 2).unwrap();
        sleep(seconds(10));
        let (_successor, took) = timed(|| join(member(&cluster, "a")));
        assert_joined_after(took, LONG_WAIT - seconds(10));
        owner.finish();
    });
}

#[test]
fn a_first_rebalance_waits_longer_only_for_a_patient_owner() {
    for (has_unmarked, expected) in [(false, AFTER_CRASH + PATIENT_JOIN), (true, AFTER_CRASH)] {
        println!("with an unmarked member: {has_unmarked}");
        simulate(move || {
            let cluster = cluster();
            if has_unmarked {
                add_unmarked_member(&cluster);
            }
            let owner = Owner::start(
                member(&cluster, "b").drain_timeout(HANG),
                Program::Batch,
                HANG,
            );
            let successor = connect(member(&cluster, "a"));
            let (outcome, took) = timed(|| successor.create_message_stream(TOPIC));
            assert_matches!(outcome, Err(Error::RebalanceFailed { .. }));
            assert!((expected..expected + USUAL).contains(&took), "{took:?}");
            owner.finish();
        });
    }
}

#[test]
fn an_owner_that_is_no_member_gets_no_long_wait() {
    simulate(|| {
        let cluster = cluster();
        let owner = format!("{GROUP}_stranger-0");
        cluster
            .sessions
            .with(|it| it.occupy(&owner_path(0), &owner));
        let joining = connect(member(&cluster, "a"));
        let (outcome, took) = timed(|| joining.create_message_stream(TOPIC));
        assert_matches!(outcome, Err(Error::RebalanceFailed { .. }));
        assert!(
            (AFTER_CRASH..AFTER_CRASH + USUAL).contains(&took),
            "{took:?}"
        );
    });
}

#[test]
fn the_warning_of_a_slow_join_blames_no_crash() {
    let log = warnings_of(|| {
        simulate(|| {
            let cluster = cluster();
            let owner = Owner::start(member(&cluster, "b"), Program::Batch, seconds(30));
            let (successor, _stream) = join(member(&cluster, "a"));
            let owner_thread = Some("g_b-0".into());
            assert_eq!(
                warnings(&successor),
                [Event::SlowJoin {
                    owner: owner_thread
                }]
            );
            owner.finish();
        });
    });
    let warning = log
        .lines()
        .find(|it| it.contains("still rebalancing"))
        .unwrap();
    assert!(
        warning.contains("g_b-0") && warning.contains("slow handler"),
        "{log}"
    );
    assert!(
        !warning.contains("crash") && !warning.contains("kill"),
        "{log}"
    );
}

#[test]
fn a_running_member_waits_for_the_owner_in_silence() {
    simulate(|| {
        let cluster = cluster();
        cluster.add_partitions(TOPIC, 3).unwrap();
        let (waiting, _stream) = join(member(&cluster, "a"));
        cluster.produce(TOPIC, 2, ["0"]).unwrap();
        let owner = Owner::start(member(&cluster, "b"), Program::Batch, seconds(30));
        // With five partitions, `a` gets the one in which `b` is working.
        cluster.add_partitions(TOPIC, 5).unwrap();
        sleep(seconds(20));
        assert_eq!(waiting.owned_partitions(), [0, 1].map(orders));
        sleep(seconds(20));
        assert_eq!(waiting.owned_partitions().len(), 3);
        let is_failure = |it: &Event| matches!(it, Event::RebalanceFailed { .. });
        assert!(!warnings(&waiting).iter().any(is_failure));
        owner.finish();
    });
}

/// Starts a cluster whose only partition has one message.
fn cluster() -> SimulatedCluster {
    let cluster = SimulatedCluster::start(modern().version(BrokerVersion::V2_3).topic(TOPIC, 1, 1));
    cluster.produce(TOPIC, 0, ["0"]).unwrap();
    cluster
}

fn member(cluster: &SimulatedCluster, name: &str) -> ConsumerConfigBuilder {
    named(cluster.consumer_config(GROUP), name)
}

/// Cuts the first member off for longer than its lease, but not for its whole session.
fn end_first_lease(cluster: &SimulatedCluster) {
    cluster.sessions.with(|it| it.disconnect(0, 0, 5000));
}

/// Checks the time that a join `took`. It ends with the first attempt after the owner's `release`.
#[track_caller]
fn assert_joined_after(took: Duration, release: Duration) {
    let expected = release - millis(100)..release + USUAL + millis(100);
    assert!(expected.contains(&took), "{took:?}, not {expected:?}");
}

#[derive(Clone, Copy, Debug)]
enum Program {
    Loop,
    Batch,
    Concurrent,
    /// As `Concurrent`, with a second stream that is in no call. So a recovery waits for the handler.
    ConcurrentAndIdle,
}

/// A member whose program needs a long time for each message.
struct Owner {
    connector: ConsumerConnector,
    reader: JoinHandle<()>,
}

impl Owner {
    /// Returns when the program has begun the `work` on its first message.
    fn start(config: ConsumerConfigBuilder, program: Program, work: Duration) -> Self {
        Self::run(connect(config), program, work)
    }

    /// As `start`, for a member whose rebalances wait for all its partitions together.
    fn with_listener(config: ConsumerConfigBuilder, program: Program, work: Duration) -> Self {
        Self::run(connect_with_listener(config), program, work)
    }

    fn run(connector: ConsumerConnector, program: Program, work: Duration) -> Self {
        let count = 1 + usize::from(matches!(program, Program::ConcurrentAndIdle));
        let mut idle = streams(&connector, TOPIC, count);
        let mut stream = idle.remove(0);
        // A start is committed in the background.
        sleep(seconds(1));
        let (has_begun, begun) = unbounded();
        let handle = move || -> Result<(), StreamError> {
            let _ = has_begun.send(());
            sleep(work);
            Ok(())
        };
        let reader = spawn(move || match program {
            Program::Loop => stream.for_each(|_message| handle().unwrap()),
            Program::Batch => {
                let limits = BatchLimits::from(seconds(1));
                while stream
                    .process_batch(limits, |_| handle())
                    .unwrap()
                    .is_some()
                {}
            }
            Program::Concurrent | Program::ConcurrentAndIdle => {
                stream.process_concurrently(2, |_| handle()).unwrap();
                drop(idle);
            }
        });
        receive_within(&begun, LIMIT).unwrap();
        Self { connector, reader }
    }

    fn finish(self) {
        self.connector.shutdown();
        self.reader.join().unwrap();
    }
}
