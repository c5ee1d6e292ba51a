//! Tests of the behaviour that Kafka 0.10 and later versions added.

use super::*;
use crate::error::ErrorCode;
use crate::protocol::group::OffsetDeleteRequest;
use crate::protocol::{
    ApiVersionsRequest, Codec, FetchMetadata, FetchRequest, FindCoordinatorRequest,
    FullCommitPartition, FullCommitRequest, FullOffsetFetchRequest, ListOffsetsRequest,
    MessageFormat, MessageSetBuilder, MetadataRequest, NewMessage, OffsetTime, OuterEntries,
    PartitionOffsets, ProducePartition, ProduceRequest, ProducedPartition, Request, Timestamp,
    TimestampType, request_frame,
};

/// The response to an unsupported version is an error in version 0.
#[test]
fn api_versions_responses_list_the_supported_requests() {
    for version in &BrokerVersion::VARIANTS[2..] {
        let cluster = start(*version);
        let mut client = Client::of(&cluster, 0);
        let response = client.call(&ApiVersionsRequest, 0);
        assert_eq!(response.error, None);
        assert_eq!(response.api_versions, version.behaviour().supported());
        // Version 3 as librdkafka sends it: a flexible header, and name and version of the client.
        let frame = [
            0, 0, 0, 18, 0, 18, 0, 3, 0, 0, 0, 9, 0xff, 0xff, 0, 2, b'k', 2, b'1', 0, 0, 0,
        ];
        client.send_bytes(&frame);
        let response = client.receive().unwrap();
        assert_eq!(
            response,
            [0, 0, 0, 9, 0, 35, 0, 0, 0, 0],
            "error 35 and an empty list"
        );
        assert_eq!(
            client.call(&ApiVersionsRequest, 0).error,
            None,
            "still open"
        );
    }
}

#[test]
fn an_offset_fetch_can_return_all_offsets_of_a_group() {
    for (version, highest) in [(BrokerVersion::V0_10_2, 2), (BrokerVersion::V2_3, 3)] {
        let cluster = EmbeddedCluster::builder().version(version);
        let cluster = cluster.brokers(2).topic("orders", 3, 1).offsets_topic(1, 2);
        let cluster = cluster.start().unwrap();
        let mut client = Client::of(&cluster, 0);
        let in_group = FindCoordinatorRequest { group: "g".into() };
        wait_until(LIMIT, "there is a coordinator", || {
            client.call(&in_group, 0).coordinator.is_some()
        });
        cluster.move_leader("__consumer_offsets", 0, 0).unwrap();
        for group in ["f", "g", "h"] {
            let request = FullCommitRequest {
                group: group.into(),
                partitions: (1..3)
                    .map(|partition| FullCommitPartition {
                        topic_partition: orders(partition),
                        offset: 10 + i64::from(partition),
                        leader_epoch: None,
                        timestamp: None,
                        metadata: None,
                    })
                    .collect(),
                ..FullCommitRequest::default()
            };
            let response = client.call(&request, 2);
            assert!(response.partitions.iter().all(|it| it.error.is_none()));
        }
        let request = |partitions| FullOffsetFetchRequest {
            group: "g".into(),
            partitions,
            require_stable: false,
        };
        let offsets = |response: OffsetFetchResponse| -> Vec<(i32, Option<i64>)> {
            assert_eq!(response.error, None);
            let partitions = response.partitions.iter();
            partitions
                .map(|it| (it.topic_partition.partition(), it.offset))
                .collect()
        };
        let first = Some(vec![orders(0), orders(1)]);
        assert_eq!(
            offsets(client.call(&request(None), highest)),
            [(1, Some(11)), (2, Some(12))]
        );
        assert_eq!(
            offsets(client.call(&request(Some(Vec::new())), highest)),
            []
        );
        assert_eq!(
            offsets(client.call(&request(first.clone()), 2)),
            [(0, None), (1, Some(11))]
        );

        let mut other = Client::of(&cluster, 1);
        let moved = Some(ErrorCode::NotCoordinator);
        let response = other.call(&request(first.clone()), highest);
        assert_eq!((response.error, response.partitions.len()), (moved, 0));
        let response = other.call(&request(first), 1);
        assert_eq!((response.error, response.partitions.len()), (None, 2));
        assert!(response.partitions.iter().all(|it| it.error == moved));
    }
}

#[test]
fn an_offset_delete_refuses_only_the_unknown_partition() {
    let cluster = start(BrokerVersion::V4_4);
    let mut client = Client::of(&cluster, 0);
    let in_group = FindCoordinatorRequest { group: "g".into() };
    wait_until(LIMIT, "there is a coordinator", || {
        client.call(&in_group, 0).coordinator.is_some()
    });
    let commit = FullCommitRequest {
        group: "g".into(),
        partitions: vec![FullCommitPartition {
            topic_partition: orders(0),
            offset: 0,
            leader_epoch: None,
            timestamp: None,
            metadata: None,
        }],
        ..FullCommitRequest::default()
    };
    assert_eq!(client.call(&commit, 2).partitions[0].error, None);
    let request = OffsetDeleteRequest {
        group: "g".into(),
        partitions: vec![orders(0), orders(3)],
    };
    let errors = client.call(&request, 0).partitions.into_iter();
    assert_eq!(
        Vec::from_iter(errors.map(|it| it.error)),
        [None, Some(ErrorCode::UnknownTopicOrPartition)]
    );
    let error = client.call(&request, 0).error;
    assert_eq!(error, Some(ErrorCode::GroupIdNotFound));
}

#[test]
fn an_unreadable_request_closes_the_connection() {
    let too_new = FetchRequest::default().fetch(orders(0), 0, 100);
    let unknown = [0, 0, 0, 10, 0, 99, 0, 0, 0, 0, 0, 1, 0xff, 0xff];
    for version in &BrokerVersion::VARIANTS[2..] {
        let cluster = start(*version);
        let mut client = Client::of(&cluster, 0);
        client.send_bytes(&unknown);
        assert_eq!(client.receive(), None, "{version}: an unknown request");
        let mut client = Client::of(&cluster, 0);
        let frame = request_frame(&MetadataRequest::default(), 1, 7, None, Vec::new());
        let mut frame = frame.unwrap();
        frame[7] = 9;
        client.send_bytes(&frame);
        assert_eq!(client.receive(), None, "{version}: metadata 9");
        let mut client = Client::of(&cluster, 0);
        let mut frame = request_frame(&too_new, 11, 7, None, Vec::new()).unwrap();
        frame[7] = 12;
        client.send_bytes(&frame);
        assert_eq!(client.receive(), None, "{version}: fetch 12");
    }
}

#[test]
fn sets_in_the_log_format_keep_their_bytes() {
    let codecs = [
        None,
        Some(Codec::Gzip),
        Some(Codec::Snappy),
        Some(Codec::Lz4),
    ];
    for (version, format) in [
        (BrokerVersion::V0_10_2, MessageFormat::V1),
        (BrokerVersion::V2_3, MessageFormat::V2),
    ] {
        let cluster = start(version);
        let mut client = Client::of(&cluster, 0);
        let produce = if format == MessageFormat::V2 { 3 } else { 2 };
        let fetch = if format == MessageFormat::V2 { 4 } else { 2 };
        for (first, codec) in (0..).step_by(3).zip(codecs) {
            let set = new_set(format, codec, &["a", "b", "c"]);
            let produced = client.produce(0, &set, produce);
            assert_eq!((produced.error, produced.base_offset), (None, Some(first)));
            assert_eq!(produced.log_append_time, None);
            let stored = client.fetch(first, fetch);
            let headers = if format == MessageFormat::V2 { 1 } else { 0 };
            let expected: Vec<_> = (first..)
                .zip(["a", "b", "c"])
                .zip([1_000, 2_000, 3_000])
                .map(|((offset, value), time)| (offset, value.to_owned(), Some(time), headers))
                .collect();
            assert_eq!(decoded(&stored), expected, "{version} {codec:?}");
            assert_eq!(stored.len(), set.len());
            let is_single = codec.is_some() || format == MessageFormat::V2;
            // The leader sets offset and epoch in the first 16 bytes of a batch.
            let kept = if format == MessageFormat::V2 { 16 } else { 8 };
            assert!(!is_single || stored.as_bytes()[kept..] == set.as_bytes()[kept..]);
        }
    }
}

#[test]
fn sets_in_older_formats_are_converted_to_the_log_format() {
    let cluster = start(BrokerVersion::V2_3);
    let mut client = Client::of(&cluster, 0);
    for codec in [None, Some(Codec::Gzip), Some(Codec::Lz4)] {
        for format in [MessageFormat::V0, MessageFormat::V1] {
            let first = partition(&cluster, "orders", 0).log_end;
            let produced = client.produce(0, &new_set(format, codec, &["a", "b"]), 2);
            assert_eq!((produced.error, produced.base_offset), (None, Some(first)));
            let stored = client.fetch(first, 4);
            assert_eq!(magics(&stored), [2], "one batch");
            let time = |time| (format == MessageFormat::V1).then_some(time);
            let expected = [
                (first, String::from("a"), time(1_000), 0),
                (first + 1, String::from("b"), time(2_000), 0),
            ];
            assert_eq!(decoded(&stored), expected);
        }
    }
}

#[test]
fn corrects_inner_offsets_that_do_not_count_from_0() {
    // Producers before 0.10 and old versions of librdkafka set all offsets to 0.
    let mut inner = MessageSetBuilder::new().in_format(MessageFormat::V1);
    for value in [b"a", b"b"] {
        inner.message(0, None, Some(value)).unwrap();
    }
    let mut wrapper = MessageSetBuilder::compressed(Codec::Gzip).in_format(MessageFormat::V1);
    let set = wrapper.entries(&inner.build().unwrap()).clone();
    let cluster = start(BrokerVersion::V0_10_2);
    let mut client = Client::of(&cluster, 0);
    assert_eq!(client.produce(0, &set.build().unwrap(), 2).error, None);
    let offsets: Vec<i64> = decoded(&client.fetch(0, 2)).iter().map(|it| it.0).collect();
    assert_eq!(offsets, [0, 1]);
}

#[test]
fn old_fetch_versions_return_old_message_formats() {
    let values = ["a", "b", "c"];
    for codec in [
        None,
        Some(Codec::Gzip),
        Some(Codec::Snappy),
        Some(Codec::Lz4),
    ] {
        let cluster = start(BrokerVersion::V2_3);
        let mut client = Client::of(&cluster, 0);
        for _ in 0..2 {
            let set = new_set(MessageFormat::V2, codec, &values);
            assert_eq!(client.produce(0, &set, 3).error, None);
        }
        for (version, magic) in [(0, 0), (1, 0), (2, 1), (3, 1), (4, 2), (11, 2)] {
            let set = client.fetch(0, version);
            assert!(magics(&set).iter().all(|it| *it == magic), "{version}");
            let expected: Vec<_> = (0..6)
                .zip([1_000, 2_000, 3_000].repeat(2))
                .map(|(offset, time): (i64, i64)| {
                    let value = values[usize::try_from(offset % 3).unwrap()].to_owned();
                    let headers = usize::from(magic == 2);
                    (offset, value, (magic > 0).then_some(time), headers)
                })
                .collect();
            assert_eq!(decoded(&set), expected, "{codec:?} in version {version}");
        }
        let from_within = decoded(&client.fetch(4, 0));
        assert_eq!(from_within.last().unwrap().0, 5);
        assert_eq!(from_within[0].0, if codec.is_some() { 3 } else { 4 });
    }
}

#[test]
fn only_fetches_before_version_3_cut_large_messages() {
    let cluster = start(BrokerVersion::V2_3);
    let mut client = Client::of(&cluster, 0);
    let large = "x".repeat(1_000);
    for partition in 0..3 {
        let set = new_set(MessageFormat::V2, None, &[&large]);
        assert_eq!(client.produce(partition, &set, 3).error, None);
    }
    let request = |order: [i32; 3]| {
        let request = FetchRequest {
            max_bytes: 1_500,
            ..FetchRequest::default()
        };
        order.iter().fold(request, |request, partition| {
            request.fetch(orders(*partition), 0, 100)
        })
    };
    let mut sizes = |order, version| -> Vec<(i32, usize)> {
        let response = client.call(&request(order), version);
        let partitions = response.partitions.iter();
        partitions
            .map(|it| (it.topic_partition.partition(), it.message_set.len()))
            .collect()
    };
    assert_eq!(sizes([0, 1, 2], 2), [(0, 100), (1, 100), (2, 100)]);
    let whole = sizes([0, 1, 2], 3)[0].1;
    assert!(whole > 1_000, "{whole}");
    assert_eq!(sizes([2, 1, 0], 3), [(2, whole), (1, 0), (0, 0)]);
    assert_eq!(sizes([1, 0, 2], 11)[0].0, 1);
}

#[test]
fn log_append_time_replaces_the_timestamps() {
    for (version, format, produce, fetch) in [
        (BrokerVersion::V0_10_2, MessageFormat::V1, 2, 3),
        (BrokerVersion::V2_3, MessageFormat::V2, 3, 4),
    ] {
        println!("version {version:?}");
        let builder = EmbeddedCluster::builder()
            .version(version)
            .log_append_time();
        let cluster = builder.topic("orders", 1, 1).start().unwrap();
        let mut client = Client::of(&cluster, 0);
        for codec in [None, Some(Codec::Gzip)] {
            let produced = client.produce(0, &new_set(format, codec, &["a", "b"]), produce);
            let time = produced.log_append_time.unwrap();
            let set = client.fetch(produced.base_offset.unwrap(), fetch);
            let expected = Timestamp {
                millis: time,
                timestamp_type: TimestampType::LogAppendTime,
            };
            let times = set.messages().map(|message| message.unwrap().timestamp);
            assert_eq!(times.collect::<Vec<_>>(), [Some(expected); 2], "{codec:?}");
        }
    }
}

#[test]
fn finds_offsets_by_message_timestamps() {
    let cluster = start(BrokerVersion::V0_10_2);
    let mut client = Client::of(&cluster, 0);
    let set = new_set(MessageFormat::V1, Some(Codec::Gzip), &["a", "b", "c"]);
    assert_eq!(client.produce(0, &set, 2).error, None);
    for (time, offset, found) in [(0, 0, 1_000), (1_001, 1, 2_000), (3_000, 2, 3_000)] {
        println!("time {time:?}, offset {offset:?}");
        let response = client.offset_at(OffsetTime::Timestamp(time));
        assert_eq!(
            (response.offset(), response.timestamp),
            (Some(offset), Some(found))
        );
    }
    let none = client.offset_at(OffsetTime::Timestamp(3_001));
    assert_eq!(
        (none.error, none.offset(), none.timestamp),
        (None, None, None)
    );
    assert_eq!(client.offset_at(OffsetTime::Earliest).offset(), Some(0));
    assert_eq!(client.offset_at(OffsetTime::Latest).offset(), Some(3));

    let builder = EmbeddedCluster::builder().version(BrokerVersion::V0_10_2);
    let builder = builder.message_format(MessageFormat::V0);
    let without = builder.topic("orders", 1, 1).start().unwrap();
    let mut client = Client::of(&without, 0);
    let error = client.offset_at(OffsetTime::Timestamp(0)).error;
    assert_eq!(error, Some(ErrorCode::UnsupportedForMessageFormat));
    assert_eq!(client.offset_at(OffsetTime::Latest).offset(), Some(0));
}

#[test]
fn a_fetch_session_returns_only_changed_partitions() {
    let cluster = start(BrokerVersion::V2_3);
    let mut client = Client::of(&cluster, 0);
    let all = (0..3).fold(FetchRequest::default(), |request, partition| {
        request.fetch(orders(partition), 0, 1_000)
    });
    let request = |metadata| FetchRequest {
        metadata,
        ..FetchRequest::default()
    };
    let full = FetchMetadata::Full { closing: None };
    let response = client.call(
        &FetchRequest {
            metadata: full,
            ..all.clone()
        },
        7,
    );
    assert_eq!(
        response.partitions.len(),
        3,
        "the first response has all partitions"
    );
    let session_id = response.session_id.unwrap();
    let next = |epoch| request(FetchMetadata::Incremental { session_id, epoch });
    let response = client.call(&next(1), 7);
    assert_eq!(
        (response.error, response.session_id),
        (None, Some(session_id))
    );
    assert_eq!(response.partitions, [], "nothing has changed");

    let set = new_set(MessageFormat::V2, None, &["a"]);
    client.produce(1, &set, 3);
    let response = client.call(&next(2), 7);
    assert_eq!(response.partitions.len(), 1);
    assert_eq!(response.partitions[0].topic_partition, orders(1));
    let gone = FetchRequest {
        forgotten: vec![orders(1)],
        ..next(3).fetch(orders(2), 0, 500)
    };
    assert_eq!(client.call(&gone, 7).partitions, []);

    let wrong = client.call(&next(3), 7);
    assert_eq!(wrong.error, Some(ErrorCode::InvalidFetchSessionEpoch));
    let unknown = FetchMetadata::Incremental {
        session_id: session_id + 1,
        epoch: 1,
    };
    let unknown = client.call(&request(unknown), 7);
    assert_eq!(unknown.error, Some(ErrorCode::FetchSessionIdNotFound));
    cluster.kill(0).unwrap();
    cluster.restart(0).unwrap();
    let mut client = Client::of(&cluster, 0);
    let forgotten = client.call(&next(4), 7);
    assert_eq!(forgotten.error, Some(ErrorCode::FetchSessionIdNotFound));
    let closing = FetchMetadata::Sessionless { closing: None };
    let alone = client.call(
        &FetchRequest {
            metadata: closing,
            ..all
        },
        7,
    );
    assert_eq!((alone.session_id, alone.partitions.len()), (None, 3));
}

#[test]
fn max_bytes_starves_only_written_partitions_of_old_sessions() {
    // A full request does not change the order, so the first partition comes twice.
    assert_eq!(served(BrokerVersion::V2_3, false), [0, 0, 1, 2]);
    assert_eq!(served(BrokerVersion::V4_4, true), [0, 0, 1, 2]);
    // KAFKA-12330
    assert_eq!(served(BrokerVersion::V2_3, true), [0, 0, 0, 0]);
}

/// Returns the partition with messages in each response of a session.
fn served(version: BrokerVersion, is_written: bool) -> Vec<i32> {
    let cluster = start(version);
    let mut client = Client::of(&cluster, 0);
    let set = new_set(MessageFormat::V2, None, &[&"x".repeat(100)]);
    let mut request = FetchRequest {
        metadata: FetchMetadata::Full { closing: None },
        max_bytes: 1,
        ..FetchRequest::default()
    };
    for partition in 0..3 {
        client.produce(partition, &set, 3);
        request = request.fetch(orders(partition), 0, 1_000);
    }
    let mut seen = Vec::new();
    for epoch in 1..=4 {
        for partition in (0..3).filter(|_| is_written) {
            client.produce(partition, &set, 3);
        }
        let response = client.call(&request, 11);
        let given = response
            .partitions
            .iter()
            .filter(|it| !it.message_set.is_empty());
        seen.extend(given.map(|it| it.topic_partition.partition()));
        request = FetchRequest {
            metadata: FetchMetadata::Incremental {
                session_id: response.session_id.unwrap(),
                epoch,
            },
            max_bytes: 1,
            ..FetchRequest::default()
        };
    }
    seen
}

#[test]
fn rejects_invalid_message_sets() {
    let cluster = start(BrokerVersion::V2_3);
    let mut client = Client::of(&cluster, 0);
    let batch = new_set(MessageFormat::V2, None, &["a", "b"]);
    let patched = |at: usize, value: u8| {
        let mut bytes = batch.as_bytes().to_vec();
        bytes[at] = value;
        let crc = crc32c::crc32c(&bytes[21..]);
        bytes[17..21].copy_from_slice(&crc.to_be_bytes());
        MessageSet::from(bytes)
    };
    let mut flipped = batch.as_bytes().to_vec();
    *flipped.last_mut().unwrap() ^= 1;
    let corrupt = Some(ErrorCode::CorruptMessage);
    for (what, set) in [
        ("a wrong checksum", MessageSet::from(flipped)),
        ("a control batch", patched(22, 0x20)),
        ("a batch with more offsets than records", patched(26, 9)),
        (
            "an older format in version 3",
            new_set(MessageFormat::V1, None, &["a"]),
        ),
        (
            "two batches",
            MessageSet::from([batch.as_bytes(), batch.as_bytes()].concat()),
        ),
        ("nothing", MessageSet::default()),
    ] {
        assert_eq!(client.produce(0, &set, 3).error, corrupt, "{what}");
    }
    let later = start(BrokerVersion::V0_10_2);
    let refused = Client::of(&later, 0).produce(0, &batch, 2).error;
    assert_eq!(refused, corrupt, "an unknown format");
    assert_eq!(partition(&cluster, "orders", 0).log_end, 0);
}

#[cfg(feature = "zstd")]
#[test]
fn zstd_is_sent_only_to_fetches_that_support_it() {
    let set = new_set(MessageFormat::V2, Some(Codec::Zstd), &["a", "b"]);
    let cluster = start(BrokerVersion::V2_3);
    cluster
        .produce_set(&orders(0), &set, RequiredAcks::All)
        .unwrap();
    let mut client = Client::of(&cluster, 0);
    assert_eq!(decoded(&client.fetch(0, 10)).len(), 2);
    let request = FetchRequest::default().fetch(orders(0), 0, 1_000);
    let refused = client.call(&request, 3).partitions[0].header.error;
    assert_eq!(refused, Some(ErrorCode::UnsupportedCompressionType));
}

#[cfg(feature = "zstd")]
#[test]
fn brokers_before_2_3_reject_zstd() {
    let set = new_set(MessageFormat::V2, Some(Codec::Zstd), &["a"]);
    for version in [BrokerVersion::V0_11_0, BrokerVersion::V1_1] {
        let cluster = start(version);
        let error = Client::of(&cluster, 0).produce(0, &set, 3).error;
        assert_eq!(error, Some(ErrorCode::UnsupportedCompressionType));
    }
}

#[test]
fn metadata_version_1_includes_dead_replicas() {
    let builder = EmbeddedCluster::builder().version(BrokerVersion::V0_10_2);
    let cluster = builder.brokers(2).topic("orders", 1, 2).start().unwrap();
    cluster.stop(1).unwrap();
    let mut client = Client::of(&cluster, 0);
    let all = MetadataRequest::default();
    let response = client.call(&all, 1);
    let partition = &response.topics[0].partitions[0];
    assert_eq!(
        (partition.error, &partition.replicas[..]),
        (None, &[0, 1][..])
    );
    assert_eq!(response.controller, Some(0));
    let old = client.call(&all, 0);
    let partition = &old.topics[0].partitions[0];
    let error = Some(ErrorCode::ReplicaNotAvailable);
    assert_eq!(
        (partition.error, &partition.replicas[..]),
        (error, &[0][..])
    );
    let none = MetadataRequest {
        topics: Some(Vec::new()),
        ..MetadataRequest::default()
    };
    assert_eq!(client.call(&none, 1).topics, []);
}

#[test]
fn record_batches_are_restored_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let start = || {
        let builder = EmbeddedCluster::builder().version(BrokerVersion::V2_3);
        let builder = builder.data_dir(folder.path()).log_segment_bytes(200);
        builder.topic("orders", 1, 1).start().unwrap()
    };
    let cluster = start();
    let mut client = Client::of(&cluster, 0);
    for codec in [None, Some(Codec::Gzip), None] {
        let set = new_set(MessageFormat::V2, codec, &["a", "b", "c"]);
        assert_eq!(client.produce(0, &set, 3).error, None);
    }
    drop(cluster);
    let cluster = start();
    let mut client = Client::of(&cluster, 0);
    assert_eq!(partition(&cluster, "orders", 0).log_end, 9);
    let offsets: Vec<i64> = (0..3)
        .flat_map(|set| decoded(&client.fetch(set * 3, 4)))
        .map(|it| it.0)
        .take_while(|offset| *offset < 9)
        .collect();
    assert_eq!(offsets.last(), Some(&8));
}

#[test]
fn a_fetch_that_waited_returns_an_older_high_watermark() {
    // As in Kafka 2.4 and later.
    let cluster = start(BrokerVersion::V2_3);
    let (mut reader, mut writer) = (Client::of(&cluster, 0), Client::of(&cluster, 0));
    let mut offset = 0;
    // Retried because the message can arrive before the fetch.
    wait_until(
        LIMIT,
        "a high watermark lower than the end of the messages",
        || {
            let request = FetchRequest {
                max_wait: Duration::from_secs(5),
                min_bytes: 1,
                ..FetchRequest::default()
            };
            reader.send_request(&request.fetch(orders(0), offset, 1000), 11);
            writer.produce(0, &new_set(MessageFormat::V2, None, &["a"]), 3);
            let response = reader.receive_response::<FetchRequest>(11).unwrap();
            let fetched = &response.partitions[0];
            assert!(!fetched.message_set.is_empty());
            offset += 1;
            fetched.header.high_watermark == Some(offset - 1)
        },
    );
}

#[test]
fn a_fetch_session_accepts_40_000_partitions() {
    // Quadratic time would block the other clients of the broker.
    // The only bound of this test is the client's timeout of 20 s.
    let cluster = start(BrokerVersion::V2_3);
    let mut client = Client::of(&cluster, 0);
    let request = FetchRequest::default();
    let mut request = (0..40_000).fold(request, |request, partition| {
        request.fetch(orders(partition), 0, 1000)
    });
    assert_eq!(client.call(&request, 4).partitions.len(), 40_000);
    request.metadata = FetchMetadata::Full { closing: None };
    let session_id = client.call(&request, 7).session_id.unwrap();
    request.forgotten = (3..40_000).map(orders).collect();
    request.metadata = FetchMetadata::Incremental {
        session_id,
        epoch: 1,
    };
    assert_eq!(client.call(&request, 7).partitions, []);
}

#[test]
fn only_0_8_2_accepts_any_number_of_acks() {
    for version in BrokerVersion::VARIANTS
        .iter()
        .copied()
        .filter(|it| *it < BrokerVersion::V4_4)
    {
        let cluster = start(version);
        let mut client = Client::of(&cluster, 0);
        for acks in [2, -2, i16::MIN] {
            let set = new_set(MessageFormat::V0, None, &["a"]);
            let outcome = client.produce_with(RequiredAcks::Replicas(acks), 0, &set, 0);
            let result = (outcome.error, outcome.base_offset.is_some());
            let expected = match version {
                BrokerVersion::V0_8_2 => (Some(ErrorCode::RequestTimedOut), true),
                _ => (Some(ErrorCode::InvalidRequiredAcks), false),
            };
            assert_eq!(result, expected, "{version} {acks}");
        }
        let log_end = partition(&cluster, "orders", 0).log_end;
        assert_eq!(log_end > 0, version == BrokerVersion::V0_8_2, "{version}");
    }
}

const HEADER: (&str, Option<&[u8]>) = ("trace", Some(b"7"));

fn start(version: BrokerVersion) -> EmbeddedCluster {
    let builder = EmbeddedCluster::builder().version(version);
    builder.topic("orders", 3, 1).start().unwrap()
}

fn orders(partition: i32) -> TopicPartition {
    TopicPartition::new("orders", partition)
}

impl Client {
    fn send_request<Q: Request>(&mut self, request: &Q, version: i16) {
        let frame = request_frame(request, version, 7, Some("test"), Vec::new()).unwrap();
        self.send_bytes(&frame);
    }

    /// Returns the next response, or `None` if the broker closes the connection.
    fn receive_response<Q: Request>(&mut self, version: i16) -> Option<Q::Response> {
        let response = self.receive()?;
        Some(Q::Response::decode(version, &mut Reader::new(&response[4..])).unwrap())
    }

    fn call<Q: Request>(&mut self, request: &Q, version: i16) -> Q::Response {
        self.send_request(request, version);
        self.receive_response::<Q>(version).expect("a response")
    }

    fn produce(&mut self, partition: i32, set: &MessageSet, version: i16) -> ProducedPartition {
        self.produce_with(RequiredAcks::All, partition, set, version)
    }

    fn produce_with(
        &mut self,
        acks: RequiredAcks,
        partition: i32,
        set: &MessageSet,
        version: i16,
    ) -> ProducedPartition {
        let request = ProduceRequest {
            acks,
            timeout: Duration::from_millis(if acks == RequiredAcks::All { 5_000 } else { 1 }),
            partitions: vec![ProducePartition {
                topic_partition: orders(partition),
                message_set: set.clone(),
            }],
            ..ProduceRequest::default()
        };
        self.call(&request, version).partitions.remove(0)
    }

    /// Fetches messages of partition 0 from `offset` on.
    fn fetch(&mut self, offset: i64, version: i16) -> MessageSet {
        let request = FetchRequest::default().fetch(orders(0), offset, 1 << 20);
        let fetched = self.call(&request, version).partitions.remove(0);
        assert_eq!(fetched.header.error, None);
        fetched.message_set
    }

    fn offset_at(&mut self, time: OffsetTime) -> PartitionOffsets {
        let request = ListOffsetsRequest::default().list(orders(0), time);
        self.call(&request, 1).partitions.remove(0)
    }
}

/// Returns a set as producers send it, with timestamps of 1 s, 2 s and so on.
fn new_set(format: MessageFormat, codec: Option<Codec>, values: &[&str]) -> MessageSet {
    let builder = match codec {
        Some(codec) => MessageSetBuilder::compressed(codec),
        None => MessageSetBuilder::new(),
    };
    let mut builder = builder.in_format(format);
    for (offset, value) in (0..).zip(values) {
        let message = NewMessage {
            value: Some(value.as_bytes()),
            timestamp: Some(1_000 * (offset + 1)),
            headers: &[HEADER],
            ..NewMessage::default()
        };
        builder.add(offset, &message).unwrap();
    }
    builder.build().unwrap()
}

/// Returns offset, value, timestamp and number of headers of each message.
fn decoded(set: &MessageSet) -> Vec<(i64, String, Option<i64>, usize)> {
    let messages = set.messages().map(|message| message.unwrap());
    messages
        .map(|message| {
            let value = String::from_utf8(message.value.clone().unwrap().to_vec()).unwrap();
            let time = message.timestamp.map(|timestamp| timestamp.millis);
            (message.offset, value, time, message.headers().count())
        })
        .collect()
}

fn magics(set: &MessageSet) -> Vec<u8> {
    let entries = OuterEntries::new(set.as_bytes());
    entries.map(|entry| entry.magic()).collect()
}
