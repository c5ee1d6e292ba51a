//! What the data stored with an offset means for its start.

use crate::cluster::{LogOrigin, TopicId};
use crate::offsets::start_offsets;
use crate::offsets::stores::stored_offsets::StartOffset::{At, First};
use crate::offsets::stores::stored_offsets::StoredOffsets;
use crate::offsets::tests::member::{orders, topic};
use crate::topics::TopicStamp;

#[test]
fn an_offset_counts_unless_it_has_the_id_of_another_topic() {
    for (committed, present, start, is_current, leader_epoch) in [
        (1, 1, At(7), true, Some(3)),
        (0, 1, At(7), false, Some(3)),
        (1, 0, At(7), false, Some(3)),
        (1, 2, First, false, None),
    ] {
        println!("{committed:?} {present:?} {start:?} {is_current:?}");
        let found = [(orders(0), (7, origin(committed, 1)))];
        let stored = start_offsets(&[orders(0)], &topic(present, 1), &found.into());
        assert_eq!(stored.offsets[&orders(0)], start);
        assert_eq!(stored.current.contains(&orders(0)), is_current);
        assert_eq!(
            stored.origins[&orders(0)],
            LogOrigin {
                leader_epoch,
                ..origin(present, 1)
            }
        );
    }
}

#[test]
fn a_partition_counts_as_added_until_all_have_offsets() {
    // The first partitions have offsets, from when the topic had two.
    for (with_offsets, id, added, started) in [
        (0, 1, 0..0, 4),
        (1, 1, 2..4, 2),
        (3, 1, 3..4, 2),
        (4, 1, 0..0, 4),
        (1, 2, 1..4, 2),
    ] {
        println!("with_offsets {with_offsets:?}, id {id:?}, added {added:?}");
        let found = (0..with_offsets).map(|it| (orders(it), (7, origin(1, 2))));
        let stored = start_offsets(&[0, 1, 2, 3].map(orders), &topic(id, 4), &found.collect());
        assert_eq!(stored.added, added.map(orders).collect());
        assert_eq!(stored.origins[&orders(0)].partitions, Some(started));
    }
}

#[test]
fn a_larger_offset_in_zookeeper_has_no_leader_epoch() {
    for (offset, start, leader_epoch) in [(6, 7, Some(3)), (7, 7, Some(3)), (8, 8, None)] {
        println!("offset {offset:?}, start {start:?}");
        let found = [(orders(0), (7, origin(1, 1)))];
        let in_kafka = start_offsets(&[orders(0)], &topic(1, 1), &found.into());
        let both = in_kafka.merged(StoredOffsets::from_iter([(orders(0), At(offset))]));
        assert_eq!(both.offsets[&orders(0)], At(start));
        assert_eq!(both.origins[&orders(0)].leader_epoch, leader_epoch);
    }
}

#[test]
fn dual_commits_keep_the_topic_changes_that_zookeeper_shows() {
    let stamp = TopicStamp::Created {
        transaction: 1,
        time: 2,
    };
    let in_zookeeper = || StoredOffsets {
        added: [orders(1)].into(),
        stamps: [(String::from("orders"), stamp)].into(),
        ..StoredOffsets::default()
    };
    assert_eq!(
        StoredOffsets::default().merged(in_zookeeper()),
        in_zookeeper()
    );
}

fn origin(id: u128, partitions: i32) -> LogOrigin {
    LogOrigin {
        leader_epoch: Some(3),
        topic_id: TopicId::new(id),
        partitions: Some(partitions),
        is_mirrored: false,
    }
}
