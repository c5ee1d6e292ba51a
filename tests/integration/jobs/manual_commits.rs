//! Jobs without automatic commits.

use std::assert_matches;

use kafka_zk_consumer::Error;

use super::*;

#[test]
fn a_worker_ends_with_its_own_partitions_and_commits_nothing() {
    in_both_modes(2, 5, |cluster| {
        let [(connector, mut stream), (other, _unread)] =
            cluster.pair(cluster.config().auto_commit_enable(false));
        let own = connector.owned_partitions()[0].partition();
        let read = Vec::from_iter(stream.by_ref().map(|it| value(&it.unwrap())));
        assert_eq!(read, values(own, 0..5));
        // The other worker must leave first, or it would take the partition over and store its start.
        other.shutdown();
        connector.shutdown();
        assert_eq!(cluster.committed()[usize::try_from(own).unwrap()], None);
    });
}

#[test]
fn a_rebalance_repeats_no_message_of_a_kept_partition() {
    in_both_modes(2, 5, |cluster| {
        let [(connector, mut stream), (other, _unread)] =
            cluster.pair(cluster.config().auto_commit_enable(false));
        let mut read = take(&mut stream, 3);
        consume(&mut stream);
        other.shutdown();
        wait_until(LIMIT, "both partitions", || {
            connector.owned_partitions().len() == 2
        });
        read.extend(stream.by_ref().map(|it| value(&it.unwrap())));
        assert_eq!((read.len(), numbers(read)), (10, each(2, 0, 5)));
        assert_eq!(
            connector.commit_offsets().unwrap(),
            [(orders(0), 5), (orders(1), 5)]
        );
    });
}

#[test]
fn a_commit_fails_once_for_a_partition_that_has_moved() {
    for by_stream in [false, true] {
        in_both_modes(2, 5, |cluster| {
            let (connector, mut stream) = worker(cluster.config().auto_commit_enable(false));
            assert_eq!(stream.by_ref().map(Result::unwrap).count(), 10);
            let (other, _unread) = worker(cluster.config());
            let moved = wait_for(LIMIT, "a share", || other.owned_partitions().pop());
            let mut commit = || {
                if by_stream {
                    stream.commit()
                } else {
                    connector.commit_offsets()
                }
            };
            let Err(Error::CommitFailed { committed, failed }) = commit() else {
                panic!("the commit has succeeded");
            };
            assert_eq!(committed, [(orders(1 - moved.partition()), 5)]);
            assert_matches!(&failed[..], [(partition, Error::PartitionLost { .. })] if *partition == moved);
            assert_eq!(commit().unwrap(), committed);
        });
    }
}

#[test]
fn a_worker_that_has_ended_and_committed_gives_up_its_share() {
    in_both_modes(2, 5, |cluster| {
        let config = || cluster.config().auto_commit_enable(false);
        let (_, mut ended) = worker(config());
        assert_eq!(ended.by_ref().count(), 10);
        ended.commit().unwrap();
        produce_numbers(&cluster.servers, TOPIC, 2, 5..8);
        let (connector, stream) = worker(config());
        wait_until(LIMIT, "both partitions", || {
            connector.owned_partitions().len() == 2
        });
        assert_eq!(read_all([stream]).all_values().len(), 6);
    });
}
