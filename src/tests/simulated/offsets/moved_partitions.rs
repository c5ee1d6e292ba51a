//! Commits of a stream whose partition has moved to another stream, with uncommitted messages.

use crate::embedded::ResponseFault;
use crate::error::ErrorCode;
use crate::tests::simulated::harness::*;
use crate::tests::simulation::spawn;

#[test]
fn a_commit_lists_what_the_next_stream_has_stored() {
    for (is_job, rebalances) in [(false, 0), (false, 2), (true, 0), (true, 2)] {
        simulate(move || {
            let mut member = Member::after_commit_of_successor(is_job);
            (0..rebalances).for_each(|_| member.rebalance());
            assert_eq!(commit(&mut member.former), Some(4));
            assert_eq!(commit(&mut member.former), None);
            assert_eq!(commit(&mut member.successor), Some(4));
            assert_eq!(rest(&mut member.successor), 0);
        });
    }
}

#[test]
fn a_commit_lists_a_partition_that_the_member_has_released() {
    simulate(|| {
        let mut member = Member::after_commit_of_successor(false);
        let other = manual(&member.cluster).client_id("a");
        let other = spawn(move || join(other)).join().unwrap();
        sleep(seconds(5));
        assert!(other.0.owned_partitions().contains(&orders(1)));
        assert_eq!(commit(&mut member.former), Some(4));
    });
}

#[test]
fn a_commit_after_the_shutdown_lists_the_partition() {
    simulate(|| {
        let mut member = Member::after_commit_of_successor(false);
        let own = [(orders(2), 0), (orders(3), 0)];
        member.connector.commit_offsets_for(own).unwrap();
        member.connector.shutdown();
        assert_eq!(commit(&mut member.former), Some(4));
    });
}

#[test]
fn a_failed_attempt_of_a_successful_commit_rewinds_nothing() {
    simulate(|| {
        let mut member = Member::after_commit_of_successor(false);
        member.fail_next_commit(ErrorCode::RequestTimedOut);
        assert_eq!(commit(&mut member.former), Some(4));
        assert_eq!(rest(&mut member.successor), 0);
    });
}

#[test]
#[cfg(feature = "async")]
fn the_commit_after_a_cancelled_one_lists_the_partition() {
    simulate(|| {
        let member = Member::after_commit_of_successor(false);
        let mut former = crate::stream::PolledStream::new(member.former);
        for _ in 0..2 {
            assert!(former.begin_commit().0().unwrap().contains(&(orders(1), 4)));
        }
    });
}

#[test]
fn a_failed_commit_rewinds_the_next_stream() {
    for (before, after) in [(0, 0), (1, 0), (0, 2)] {
        simulate(move || {
            let mut member = Member::after_commit_of_successor(false);
            (0..before).for_each(|_| member.rebalance());
            member.fail_next_commit(ErrorCode::OffsetOutOfRange);
            member.former.commit().unwrap_err();
            (0..after).for_each(|_| member.rebalance());
            assert_eq!(take(&mut member.successor, 4), ["0", "1", "2", "3"]);
            assert_eq!(commit(&mut member.successor), Some(4));
            member.rebalance();
            assert_eq!(rest(&mut member.successor), 0);
        });
    }
}

#[test]
fn an_offset_that_is_too_low_or_in_doubt_is_not_listed() {
    for is_in_doubt in [false, true] {
        simulate(move || {
            let mut member = Member::after_commit_of_successor(false);
            member.connector.seek(&orders(1), 1).unwrap();
            if is_in_doubt {
                member.fail_next_commit(ErrorCode::OffsetOutOfRange);
            }
            assert_eq!(member.successor.commit().is_err(), is_in_doubt);
            assert_eq!(commit(&mut member.former), None);
            assert_eq!(take(&mut member.successor, 1), ["0"]);
        });
    }
}

/// A member with manual commits, whose partition 1 has moved from the stream `former` to `successor`.
struct Member {
    former: MessageStream,
    successor: MessageStream,
    connector: ConsumerConnector,
    cluster: SimulatedCluster,
}

impl Member {
    /// `former` has consumed two messages without a commit. `successor` has consumed two more, and has committed 4.
    fn after_commit_of_successor(is_job: bool) -> Self {
        let cluster = start(modern(), 2);
        cluster.produce(TOPIC, 1, ["2", "3"]).unwrap();
        cluster.create_topic("other", 1, 1).unwrap();
        let connector = connect(manual(&cluster).stop_at_end(is_job));
        let mut streams = connector.create_message_streams([(TOPIC, 2)]).unwrap();
        let [mut successor, mut former]: [_; 2] =
            streams.remove(TOPIC).unwrap().try_into().unwrap();
        for stream in [&mut successor, &mut former] {
            assert_eq!(take(stream, 2), ["0", "1"]);
            // Consumes both.
            let nothing = crate::BatchLimits {
                messages: Some(0),
                ..seconds(1).into()
            };
            stream.next_batch(nothing).unwrap();
        }
        cluster.add_partitions(TOPIC, 4).unwrap();
        let mut member = Self {
            former,
            successor,
            connector,
            cluster,
        };
        member.rebalance();
        assert_eq!(take(&mut member.successor, 2), ["2", "3"]);
        assert_eq!(commit(&mut member.successor), Some(4));
        member
    }

    /// Lets a member of another topic join and leave.
    fn rebalance(&self) {
        let other = connect(manual(&self.cluster));
        drop(other.create_message_stream("other").unwrap());
        sleep(seconds(5));
    }

    fn fail_next_commit(&self, code: ErrorCode) {
        let fault = ResponseFault::Error(code);
        self.cluster
            .spoil_response(0, Api::OffsetCommit, fault)
            .unwrap();
    }
}

fn manual(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    config(cluster).auto_commit_enable(false)
}

/// Commits, and returns the offset that the result lists for partition 1.
#[track_caller]
fn commit(stream: &mut MessageStream) -> Option<i64> {
    let mut offsets = stream.commit().unwrap().into_iter();
    offsets.find(|it| it.0 == orders(1)).map(|it| it.1)
}

/// Counts the messages that arrive next.
fn rest(stream: &mut MessageStream) -> usize {
    stream
        .next_batch(seconds(2))
        .unwrap()
        .map_or(0, |it| it.len())
}
