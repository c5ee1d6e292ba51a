//! The responses of brokers about transactions. The expected values are those of Kafka 4.4.

use kafka_zk_consumer::TopicPartition;
use kafka_zk_consumer::protocol::{FetchRequest, FetchedPartition, IsolationLevel};

use crate::kit::*;
use crate::support::*;

/// The special times of ListOffsets.
const LATEST: i64 = -1;
const MAX_TIMESTAMP: i64 = -3;

const NOT_FOUND: (i64, i64) = (-1, -1);

pub(crate) fn responses_show_open_and_ended_transactions(cluster: &impl Transactional) {
    let [first, second] = [("markers", 0), ("markers", 1)];
    cluster.create("markers", 2);
    let start = epoch_millis();
    let old = start - 60_000;
    let [mut aborted, mut committed, mut late] =
        ["aborted", "committed", "late"].map(|it| cluster.begin(it));
    let committed_view = |offset| view(cluster, first, offset, IsolationLevel::ReadCommitted);
    let list = |time| [false, true].map(|it| cluster.open().list_offset(first, time, it).unwrap());

    // Offsets 0 to 5 are in two open transactions.
    cluster.send(&mut aborted, first, old);
    cluster.send(&mut committed, first, old + 10);
    cluster.send(&mut aborted, first, old + 20);
    cluster.send(&mut aborted, second, old);
    assert_eq!(committed_view(0), "end 6, stable 0, aborted []:");
    assert_eq!(committed_view(4), "end 6, stable 0, aborted []:");
    let uncommitted = view(cluster, first, 0, IsolationLevel::ReadUncommitted);
    assert_eq!(uncommitted, "end 6, stable 0: 0 2 4");
    assert_eq!(list(LATEST), [(6, -1), (0, -1)]);
    assert_eq!(list(old + 1), [(2, old + 10), NOT_FOUND]);

    cluster.abort(aborted);
    wait_for_stable(cluster, first, 2);
    wait_for_stable(cluster, second, 3);
    assert_eq!(committed_view(0), "end 7, stable 2, aborted [0]: 0");
    assert_eq!(committed_view(2), "end 7, stable 2, aborted []:");
    let other = view(cluster, second, 0, IsolationLevel::ReadCommitted);
    assert_eq!(other, "end 3, stable 3, aborted [0]: 0 2=abort");
    // Only the marker has a current time.
    let [marker, hidden] = list(start);
    assert_eq!((marker.0, hidden), (6, NOT_FOUND));
    assert!((start..=epoch_millis()).contains(&marker.1), "{marker:?}");
    assert_eq!(list(MAX_TIMESTAMP), [marker, NOT_FOUND]);
    assert_eq!(list(old), [(0, old); 2]);

    cluster.commit(committed);
    wait_for_stable(cluster, first, 8);
    let batches = "0 2 4 6=abort 7=commit";
    assert_eq!(
        committed_view(0),
        format!("end 8, stable 8, aborted [0]: {batches}")
    );
    assert_eq!(
        committed_view(6),
        "end 8, stable 8, aborted [0]: 6=abort 7=commit"
    );
    assert_eq!(committed_view(7), "end 8, stable 8, aborted []: 7=commit");
    assert_eq!(committed_view(8), "end 8, stable 8, aborted []:");
    assert_eq!(list(start), [marker; 2]);

    // The marker hides later messages with an earlier time from a search.
    cluster.send(&mut late, first, old + 30);
    assert_eq!(list(old + 30), [marker; 2]);
    assert_eq!(list(LATEST), [(10, -1), (8, -1)]);
    cluster.abort(late);
    wait_for_stable(cluster, first, 11);
    assert_eq!(
        committed_view(7),
        "end 11, stable 11, aborted [8]: 7=commit 8 10=abort"
    );
}

pub(crate) fn offsets_are_pending_until_the_transaction_ends(cluster: &impl Transactional) {
    let group = "pending";
    let places = [0, 1, 2].map(|partition| (group, partition));
    cluster.create(group, 3);
    let stable = || places.map(|it| cluster.stable_offset(group, it));
    let any = || places.map(|it| cluster.open().group_offset(group, it, false).unwrap());
    let wait_for_end = || wait_until(LIMIT, "the marker", || stable()[0].1 != UNSTABLE);
    cluster.commit_outside(group, places[0], 1);
    cluster.commit_outside(group, places[2], 3);

    let mut aborted = cluster.begin("aborted-offsets");
    cluster.send_offset(&mut aborted, group, places[0], 10);
    cluster.send_offset(&mut aborted, group, places[1], 20);
    assert_eq!(stable(), [(-1, UNSTABLE), (-1, UNSTABLE), (3, 0)]);
    assert_eq!(any(), [(1, 0), (-1, 0), (3, 0)]);
    assert_eq!(cluster.stable_offset("another", places[0]), (-1, 0));
    cluster.abort(aborted);
    wait_for_end();
    assert_eq!(stable(), [(1, 0), (-1, 0), (3, 0)]);

    let mut committed = cluster.begin("committed-offsets");
    cluster.send_offset(&mut committed, group, places[0], 11);
    cluster.send_offset(&mut committed, group, places[1], 21);
    // This offset wins, although the transaction ends after it.
    cluster.commit_outside(group, places[1], 2);
    assert_eq!(stable(), [(-1, UNSTABLE), (-1, UNSTABLE), (3, 0)]);
    assert_eq!(any(), [(1, 0), (2, 0), (3, 0)]);
    cluster.commit(committed);
    wait_for_end();
    assert_eq!(stable(), [(11, 0), (2, 0), (3, 0)]);
}

/// Describes the response to a fetch: its header, the first offset of each batch, and the type of each marker.
pub(crate) fn view(
    cluster: &impl Transactional,
    (topic, partition): Place<'_>,
    offset: i64,
    isolation: IsolationLevel,
) -> String {
    let name = TopicPartition::new(topic, partition);
    let mut request = FetchRequest::default().fetch(name, offset, 1 << 20);
    request.isolation = isolation;
    let FetchedPartition {
        header,
        message_set,
        ..
    } = cluster
        .client()
        .fetch(&request)
        .unwrap()
        .partitions
        .remove(0);
    assert_eq!(header.error, None);
    assert!(message_set.messages().all(|message| message.is_ok()));
    let (end, stable) = (
        header.high_watermark.unwrap(),
        header.last_stable_offset.unwrap(),
    );
    let mut text = format!("end {end}, stable {stable}");
    if let Some(aborted) = header.aborted_transactions {
        let offsets: Vec<i64> = aborted.iter().map(|it| it.first_offset).collect();
        text += &format!(", aborted {offsets:?}");
    }
    text + ":" + &batches(message_set.as_bytes())
}

fn batches(mut set: &[u8]) -> String {
    let mut text = String::new();
    while let Some((offset, rest)) = set.split_first_chunk() {
        let size = u32::from_be_bytes(*rest.first_chunk().unwrap());
        let (batch, later) = set.split_at(12 + usize::try_from(size).unwrap());
        // The attributes, and the bytes from the sequence number on.
        let kind = match (batch[22], &batch[53..]) {
            (
                0x30,
                [
                    255,
                    255,
                    255,
                    255,
                    0,
                    0,
                    0,
                    1,
                    32,
                    0,
                    0,
                    0,
                    8,
                    0,
                    0,
                    0,
                    kind,
                    12,
                    ..,
                ],
            ) => ["=abort", "=commit"][usize::from(*kind)],
            (0x10, _) => "",
            (0, _) => "=plain",
            _ => panic!("unexpected batch {batch:?}"),
        };
        text += &format!(" {}{kind}", i64::from_be_bytes(*offset));
        set = later;
    }
    text
}

#[track_caller]
fn wait_for_stable(cluster: &impl Transactional, place: Place<'_>, offset: i64) {
    wait_until(LIMIT, "the marker", || {
        cluster.open().list_offset(place, LATEST, true).unwrap().0 == offset
    });
}
