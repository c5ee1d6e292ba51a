//! A client that replays recorded requests, and the cluster of the recordings.

use super::*;

pub(super) const LIMIT: Duration = Duration::from_secs(20);

/// The message set of the only partition of a recorded fetch response.
pub(super) fn recorded_set(name: &str) -> MessageSet {
    let response = recorded::frame(name, "response");
    let mut body = Reader::new(&response[8..]);
    let response = FetchResponse::decode(0, &mut body).unwrap();
    response.partitions[0].message_set.clone()
}

pub(super) struct Client {
    stream: TcpStream,
}

impl Client {
    pub(super) fn of(cluster: &EmbeddedCluster, broker: usize) -> Self {
        let address = &cluster.bootstrap()[broker];
        let stream = TcpStream::connect((address.host.as_str(), address.port)).unwrap();
        stream.set_read_timeout(Some(LIMIT)).unwrap();
        Self { stream }
    }

    pub(super) fn send(&mut self, name: &str) {
        self.send_bytes(&recorded::frame(name, "request"));
    }

    pub(super) fn send_bytes(&mut self, frame: &[u8]) {
        self.stream.write_all(frame).unwrap();
    }

    /// Returns the next response without its length, or `None` if the broker closes the connection.
    pub(super) fn receive(&mut self) -> Option<Vec<u8>> {
        let mut size = [0; 4];
        self.stream.read_exact(&mut size).ok()?;
        let mut frame = vec![0; usize::try_from(i32::from_be_bytes(size)).unwrap()];
        self.stream.read_exact(&mut frame).unwrap();
        Some(frame)
    }

    pub(super) fn replay_all(&mut self, prefix: &str, names: &[&str]) {
        for name in names {
            self.replay(&format!("{prefix}{name}"));
        }
    }

    pub(super) fn fetch_offsets(&mut self) -> OffsetFetchResponse {
        self.send("k082-offset-fetch-v1");
        let response = self.receive().unwrap();
        OffsetFetchResponse::decode(1, &mut Reader::new(&response[4..])).unwrap()
    }

    pub(super) fn offsets(&mut self) -> Vec<Option<i64>> {
        let response = self.fetch_offsets();
        response.partitions.iter().map(|p| p.offset).collect()
    }

    /// Sends a recorded request, and asserts that the response matches the recorded one.
    pub(super) fn replay(&mut self, name: &str) {
        self.send(name);
        let response = self.receive().unwrap_or_else(|| panic!("{name}: closed"));
        let request = recorded::frame(name, "request");
        let expected = recorded::frame(name, "response");
        let api_key = request[5];
        assert_eq!(
            content(api_key, &response),
            content(api_key, &expected[4..]),
            "{name}"
        );
    }
}

pub(super) fn partition(
    cluster: &EmbeddedCluster,
    topic: &str,
    partition: i32,
) -> PartitionDescription {
    let description = cluster.describe();
    description.partition(topic, partition).unwrap().clone()
}

/// Returns the content of a response, independent of ports, order and the compression of messages.
pub(super) fn content(api_key: u8, response: &[u8]) -> Vec<String> {
    let correlation_id = i32::from_be_bytes(*response.first_chunk().unwrap());
    let mut body = Reader::new(&response[4..]);
    let mut content = match api_key {
        0 => {
            let response = ProduceResponse::decode(0, &mut body).unwrap();
            lines(response.partitions)
        }
        1 => {
            let response = FetchResponse::decode(0, &mut body).unwrap();
            let partitions = response.partitions.into_iter();
            partitions
                .map(|partition| {
                    format!(
                        "{} {:?} {:?} {}",
                        partition.topic_partition,
                        partition.header.error,
                        partition.header.high_watermark,
                        set_content(&partition.message_set)
                    )
                })
                .collect()
        }
        2 => {
            let response = ListOffsetsResponse::decode(0, &mut body).unwrap();
            lines(response.partitions)
        }
        8 => lines(
            OffsetCommitResponse::decode(1, &mut body)
                .unwrap()
                .partitions,
        ),
        9 => lines(
            OffsetFetchResponse::decode(1, &mut body)
                .unwrap()
                .partitions,
        ),
        10 => {
            let response = FindCoordinatorResponse::decode(0, &mut body).unwrap();
            let id = response.coordinator.map(|broker| broker.id);
            vec![format!("{:?} {id:?}", response.error)]
        }
        _ => {
            let response = MetadataResponse::decode(0, &mut body).unwrap();
            let brokers = response.brokers.iter().map(|b| format!("broker {}", b.id));
            let topics = response.topics.into_iter().map(|mut topic| {
                topic.partitions.sort_by_key(|p| p.partition);
                // Unlike `isr`, the order of `replicas` matters.
                topic.partitions.iter_mut().for_each(|p| p.isr.sort());
                format!("{topic:?}")
            });
            brokers.chain(topics).collect()
        }
    };
    assert_eq!(body.remaining(), 0, "bytes after the response");
    content.sort();
    content.push(format!("correlation id {correlation_id}"));
    content
}

fn lines<T: std::fmt::Debug>(items: Vec<T>) -> Vec<String> {
    items.iter().map(|item| format!("{item:?}")).collect()
}

/// Returns the bytes of a set, or its messages if they are compressed.
fn set_content(set: &MessageSet) -> String {
    let is_compressed = set.as_bytes().get(17).is_some_and(|codec| codec & 7 != 0);
    let messages = set.messages().map(|message| format!("{message:?}"));
    if is_compressed {
        messages.collect()
    } else {
        format!("{:?}", set.as_bytes())
    }
}

pub(super) fn cluster(builder: ClusterBuilder) -> EmbeddedCluster {
    let cluster = builder.brokers(2).start().unwrap();
    for (topic, replicas) in [
        ("plain", vec![vec![0]]),
        ("gz", vec![vec![0]]),
        ("sn", vec![vec![0]]),
        ("lz", vec![vec![0]]),
        ("big", vec![vec![0]]),
        ("seg", vec![vec![0]]),
        ("trim", vec![vec![0]]),
        ("wake", vec![vec![0]]),
        ("empty", vec![vec![0]]),
        ("nested", vec![vec![0]]),
        ("only1", vec![vec![1]]),
        ("follow", vec![vec![1, 0]]),
        ("repl", vec![vec![0, 1]]),
        ("hw", vec![vec![0, 1]]),
        ("multi", vec![vec![0], vec![1], vec![0]]),
    ] {
        cluster.create_assigned_topic(topic, &replicas).unwrap();
    }
    cluster
}

/// Produces the recorded content of a topic.
pub(super) fn fill(cluster: &EmbeddedCluster, topic: &str, fetch: &str) {
    let tp = TopicPartition::new(topic, 0);
    let set = recorded_set(fetch);
    // Each compressed message was recorded as a separate request.
    let mut start = 0;
    for end in entry_ends(set.as_bytes()) {
        let entry = MessageSet::from(set.as_bytes()[start..end].to_vec());
        cluster.produce_set(&tp, &entry, RequiredAcks::All).unwrap();
        start = end;
    }
}

pub(super) fn entry_ends(set: &[u8]) -> Vec<usize> {
    let mut ends = Vec::new();
    let mut position = 0;
    while let Some(size) = set.get(position + 8..position + 12) {
        position += 12 + usize::try_from(i32::from_be_bytes(size.try_into().unwrap())).unwrap();
        ends.push(position);
    }
    ends
}
