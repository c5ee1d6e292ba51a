//! Fetch 13, with bytes that are written from the layout in KIP-516.

use std::sync::Arc;

use crate::cluster::{TopicId, TopicPartition};
use crate::protocol::{
    DecodeError, FetchRequest, FetchResponse, Reader, TopicTable, request_frame,
};

#[test]
fn each_partition_is_requested_with_its_own_id() {
    let topic = |id, partition| {
        let (epoch, offset, none) = ([255; 4], 5_i64.to_be_bytes(), [255; 12]);
        [
            &[id; 16][..],
            &[2, 0, 0, 0, partition],
            &epoch,
            &offset,
            &none,
            &[0, 0, 0, 9, 0, 0],
        ]
        .concat()
    };
    let forgotten = [&[2][..], &[8; 16], &[2, 0, 0, 0, 2, 0]].concat();
    let expected = [vec![3], topic(7, 0), topic(8, 1), forgotten, vec![1, 0]];
    let frame = request_frame(&request(), 13, 1, None, Vec::new()).unwrap();
    assert_eq!(frame[40..], expected.concat());
}

#[test]
fn only_a_requested_id_gets_the_name_of_its_topic() {
    for (id, is_known) in [(7, true), (8, true), (9, false), (0, false)] {
        let partition = decode(&response(id)).unwrap().partitions.remove(0);
        assert_eq!(partition.topic_partition == orders(1), is_known);
        assert_eq!(partition.message_set.as_bytes(), b"set");
        assert_eq!(partition.header.aborted_transactions.unwrap().len(), 1);
    }
}

#[test]
fn a_cut_response_fails_and_a_damaged_one_does_not_panic() {
    for position in 0..response(7).len() {
        let mut body = response(7);
        assert!(decode(&body[..position]).is_err());
        for byte in 0..=255 {
            body[position] = byte;
            let _ = decode(&body);
        }
    }
}

fn orders(partition: i32) -> TopicPartition {
    TopicPartition::new("orders", partition)
}

fn request() -> FetchRequest {
    let mut topics = TopicTable::default();
    for (partition, byte) in [(0, 7), (1, 8), (2, 8)] {
        let id = TopicId::new(u128::from_be_bytes([byte; 16])).unwrap();
        assert!(topics.insert(&orders(partition), id));
        assert!(!topics.insert(&TopicPartition::new("other", 0), id));
    }
    let request = FetchRequest {
        topics: Arc::new(topics),
        forgotten: vec![orders(2)],
        ..FetchRequest::default()
    };
    request.fetch(orders(0), 5, 9).fetch(orders(1), 5, 9)
}

/// Returns a body with partition 1, which has an aborted transaction and a tagged field.
fn response(id: u8) -> Vec<u8> {
    let topic = [&[0; 11][..], &[2], &[id; 16], &[2, 0, 0, 0, 1]].concat();
    let header = [&[0; 26][..], &[2], &[0; 17], &[255; 4]].concat();
    [&topic[..], &header, b"\x04set", &[1, 9, 2, 5, 5], &[0, 0]].concat()
}

fn decode(body: &[u8]) -> Result<FetchResponse, DecodeError> {
    let mut body = Reader::new(body);
    FetchResponse::collect(request().begin_response(13, 100, &mut body)?, &mut body)
}
