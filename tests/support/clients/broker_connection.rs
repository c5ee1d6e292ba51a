//! A minimal Kafka client that produces messages and reads metadata and offsets.

use std::io;
use std::io::{Read, Write};
use std::time::Duration;

use crate::runtime::TcpStream;
use crate::support::LIMIT;

const PRODUCE: i16 = 0;
const LIST_OFFSETS: i16 = 2;
const METADATA: i16 = 3;
const OFFSET_FETCH: i16 = 9;
const JOIN_GROUP: i16 = 11;
const CREATE_TOPICS: i16 = 19;
const CREATE_ACLS: i16 = 30;
const DELETE_TOPICS: i16 = 20;
const CREATE_PARTITIONS: i16 = 37;
const REPLICA_NOT_AVAILABLE: i16 = 9;
/// Errors of a broker that does not lead the partition yet, or no longer.
const NOT_THE_LEADER: [i16; 3] = [3, 5, 6];

/// The end of a header or structure in flexible versions (KIP-482).
const NO_TAGS: u8 = 0;
/// The length of an array with one item in these versions.
const ONE_ITEM: u8 = 2;

/// Offsets to request with [`BrokerConnection::offset_fetch`].
#[derive(Clone, Copy, Debug)]
pub enum WantedOffsets {
    All,
    None,
    Of(&'static str, i32),
}

pub struct BrokerConnection {
    socket: TcpStream,
}

impl BrokerConnection {
    pub fn open(address: &str) -> io::Result<Self> {
        let socket = TcpStream::connect(address)?;
        socket.set_read_timeout(Some(Duration::from_secs(10)))?;
        Ok(Self { socket })
    }

    /// Returns the partitions of a topic with their leaders, sorted. Fails if the broker reports an error for the
    /// topic.
    pub fn leaders(&mut self, topic: &str) -> io::Result<Vec<(i32, i32)>> {
        let mut body = 1_i32.to_be_bytes().to_vec();
        put_string(&mut body, topic);
        let mut reply = self.exchange(METADATA, 0, &body)?;
        for _ in 0..reply.i32()? {
            reply.i32()?;
            reply.string()?;
            reply.i32()?;
        }
        reply.i32()?;
        check(reply.i16()?)?;
        reply.string()?;
        let mut leaders = Vec::new();
        for _ in 0..reply.i32()? {
            match reply.i16()? {
                REPLICA_NOT_AVAILABLE => {}
                code => check(code)?,
            }
            leaders.push((reply.i32()?, reply.i32()?));
            for _ in 0..2 {
                for _ in 0..reply.i32()? {
                    reply.i32()?;
                }
            }
        }
        leaders.sort_unstable();
        Ok(leaders)
    }

    /// Appends uncompressed messages `(key, value)` and returns the first offset.
    /// Waits for all in-sync replicas.
    ///
    /// # Errors
    /// `NotFound` if the broker does not lead the partition.
    pub fn produce(
        &mut self,
        topic: &str,
        partition: i32,
        messages: &[(Option<&[u8]>, &[u8])],
    ) -> io::Result<i64> {
        let mut set = Vec::new();
        for (key, value) in messages {
            put_message(&mut set, *key, value);
        }
        self.produce_set(topic, partition, &set)
    }

    /// Appends an encoded message set, which may be compressed or invalid.
    pub fn produce_set(&mut self, topic: &str, partition: i32, set: &[u8]) -> io::Result<i64> {
        let mut body = Vec::new();
        put_produce(&mut body, topic, partition, set);
        read_produce(self.exchange(PRODUCE, 0, &body)?)
    }

    /// Appends a batch of message format 2, known to brokers from 0.11 on.
    /// `transaction` is the id of its transaction.
    pub fn produce_batch(
        &mut self,
        topic: &str,
        partition: i32,
        transaction: Option<&str>,
        batch: &[u8],
    ) -> io::Result<i64> {
        let mut body = Vec::new();
        match transaction {
            Some(id) => put_string(&mut body, id),
            None => body.extend_from_slice(&(-1_i16).to_be_bytes()),
        }
        put_produce(&mut body, topic, partition, batch);
        read_produce(self.exchange(PRODUCE, 3, &body)?)
    }

    /// Appends a batch to partition 0, with the first version of Produce that allows zstd.
    pub fn produce_zstd(&mut self, topic: &str, batch: &[u8]) -> io::Result<i64> {
        let mut body = (-1_i16).to_be_bytes().to_vec();
        put_produce(&mut body, topic, 0, batch);
        read_produce(self.exchange(PRODUCE, 7, &body)?)
    }

    /// Returns the offsets that a group has stored in Kafka for partitions 0, 1, and so on.
    /// `None` without an offset, or if this broker is not the group's coordinator.
    pub fn offsets_in_kafka(
        &mut self,
        group: &str,
        topic: &str,
        partitions: i32,
    ) -> io::Result<Vec<Option<i64>>> {
        let mut body = Vec::new();
        put_string(&mut body, group);
        body.extend_from_slice(&1_i32.to_be_bytes());
        put_string(&mut body, topic);
        body.extend_from_slice(&partitions.to_be_bytes());
        for partition in 0..partitions {
            body.extend_from_slice(&partition.to_be_bytes());
        }
        let mut reply = self.exchange(OFFSET_FETCH, 1, &body)?;
        reply.i32()?;
        reply.string()?;
        let mut offsets = Vec::new();
        for _ in 0..reply.i32()? {
            let partition = reply.i32()?;
            let offset = reply.i64()?;
            reply.string()?;
            let is_stored = reply.i16()? == 0 && offset >= 0;
            offsets.push((partition, is_stored.then_some(offset)));
        }
        offsets.sort_unstable();
        Ok(offsets.into_iter().map(|(_, offset)| offset).collect())
    }

    /// Returns the whole OffsetFetch response for one partition, for none, or, from v2 on, for all.
    pub fn offset_fetch(
        &mut self,
        version: i16,
        group: &str,
        wanted: &WantedOffsets,
    ) -> io::Result<Vec<u8>> {
        let mut body = Vec::new();
        put_string(&mut body, group);
        match wanted {
            WantedOffsets::All => body.extend_from_slice(&(-1_i32).to_be_bytes()),
            WantedOffsets::None => body.extend_from_slice(&0_i32.to_be_bytes()),
            WantedOffsets::Of(topic, partition) => put_topic(&mut body, topic, *partition),
        }
        Ok(self.exchange(OFFSET_FETCH, version, &body)?.bytes)
    }

    /// Returns the offset that a group has stored for a partition, or -1, and the error code. Needs Kafka 2.5.
    pub fn group_offset(
        &mut self,
        group: &str,
        (topic, partition): (&str, i32),
        require_stable: bool,
    ) -> io::Result<(i64, i16)> {
        let mut body = vec![NO_TAGS];
        put_compact_string(&mut body, group);
        put_compact_topic(&mut body, topic, partition);
        body.extend([NO_TAGS, u8::from(require_stable), NO_TAGS]);
        let mut reply = self.exchange(OFFSET_FETCH, 7, &body)?;
        reply.skip_to_only_partition()?;
        let offset = reply.i64()?;
        reply.i32()?;
        reply.skip_compact_string()?;
        Ok((offset, reply.i16()?))
    }

    /// Returns the offset and the timestamp that ListOffsets finds for `time`, or -1. Needs Kafka 3.0.
    pub fn list_offset(
        &mut self,
        (topic, partition): (&str, i32),
        time: i64,
        is_read_committed: bool,
    ) -> io::Result<(i64, i64)> {
        let mut body = vec![NO_TAGS];
        // No replica.
        body.extend((-1_i32).to_be_bytes());
        body.push(u8::from(is_read_committed));
        put_compact_topic(&mut body, topic, partition);
        // No leader epoch.
        body.extend((-1_i32).to_be_bytes());
        body.extend(time.to_be_bytes());
        body.extend([NO_TAGS; 3]);
        let mut reply = self.exchange(LIST_OFFSETS, 7, &body)?;
        reply.skip_to_only_partition()?;
        check(reply.i16()?)?;
        let timestamp = reply.i64()?;
        Ok((reply.i64()?, timestamp))
    }

    /// Creates a topic with one replica. Needs Kafka 1.0 or later, like the next three methods.
    pub fn create_topic(&mut self, topic: &str, partitions: i32) -> io::Result<()> {
        self.create_topic_with(topic, partitions, &[])
    }

    pub fn create_topic_with(
        &mut self,
        topic: &str,
        partitions: i32,
        settings: &[(&str, &str)],
    ) -> io::Result<()> {
        let count = i32::try_from(settings.len()).expect("few settings");
        // One replica, no assignment.
        let mut fields = [
            &partitions.to_be_bytes()[..],
            &[0, 1],
            &[0; 4],
            &count.to_be_bytes(),
        ]
        .concat();
        for (key, value) in settings {
            put_string(&mut fields, key);
            put_string(&mut fields, value);
        }
        self.administer(CREATE_TOPICS, 2, topic, &fields)
    }

    /// Creates a topic with these replicas of each partition. The first replica is the leader.
    pub fn create_assigned_topic(&mut self, topic: &str, replicas: &[&[i32]]) -> io::Result<()> {
        let count = |length| i32::try_from(length).expect("few partitions and replicas");
        // The assignment replaces the numbers of partitions and replicas.
        let mut assignment = vec![count(replicas.len())];
        for (partition, brokers) in (0..).zip(replicas) {
            assignment.extend([partition, count(brokers.len())]);
            assignment.extend(*brokers);
        }
        // No settings.
        assignment.push(0);
        let mut fields = vec![0xff; 6];
        fields.extend(assignment.into_iter().flat_map(i32::to_be_bytes));
        self.administer(CREATE_TOPICS, 2, topic, &fields)
    }

    pub fn add_partitions(&mut self, topic: &str, total: i32) -> io::Result<()> {
        let fields = [total, -1].map(i32::to_be_bytes).concat();
        self.administer(CREATE_PARTITIONS, 0, topic, &fields)
    }

    /// Allows `user` an operation on a resource, both by their codes. Needs version 0 before Kafka 2.0, and 1 for 4.0.
    pub fn allow(
        &mut self,
        version: i16,
        user: &str,
        (kind, name): (u8, &str),
        operation: u8,
    ) -> io::Result<()> {
        let (literal, allow) = (3, 3);
        let mut body = 1_i32.to_be_bytes().to_vec();
        body.push(kind);
        put_string(&mut body, name);
        body.extend((version > 0).then_some(literal));
        put_string(&mut body, &format!("User:{user}"));
        put_string(&mut body, "*");
        body.extend([operation, allow]);
        let mut reply = self.exchange(CREATE_ACLS, version, &body)?;
        reply.i32()?;
        reply.i32()?;
        check(reply.i16()?)
    }

    pub fn delete_topic(&mut self, topic: &str) -> io::Result<()> {
        self.administer(DELETE_TOPICS, 1, topic, &[])
    }

    fn administer(&mut self, key: i16, version: i16, topic: &str, fields: &[u8]) -> io::Result<()> {
        let mut body = 1_i32.to_be_bytes().to_vec();
        put_string(&mut body, topic);
        body.extend_from_slice(fields);
        body.extend_from_slice(&100_000_i32.to_be_bytes());
        // `validate_only`
        body.extend((key != DELETE_TOPICS).then_some(0));
        self.socket.set_read_timeout(Some(LIMIT))?;
        let mut reply = self.exchange(key, version, &body)?;
        reply.i32()?;
        reply.i32()?;
        reply.string()?;
        check(reply.i16()?)
    }

    /// Adds a member of any protocol type to a group, for ten minutes.
    pub fn join_group(&mut self, group: &str, protocol_type: &str) -> io::Result<()> {
        let mut body = Vec::new();
        put_string(&mut body, group);
        body.extend_from_slice(&600_000_i32.to_be_bytes());
        put_string(&mut body, "");
        put_string(&mut body, protocol_type);
        body.extend_from_slice(&1_i32.to_be_bytes());
        put_string(&mut body, "default");
        put_bytes(&mut body, Some(&[]));
        check(self.exchange(JOIN_GROUP, 0, &body)?.i16()?)
    }

    pub(super) fn exchange(
        &mut self,
        api_key: i16,
        version: i16,
        body: &[u8],
    ) -> io::Result<Reply> {
        let mut request = api_key.to_be_bytes().to_vec();
        request.extend_from_slice(&version.to_be_bytes());
        request.extend_from_slice(&1_i32.to_be_bytes());
        put_string(&mut request, "test-support");
        request.extend_from_slice(body);
        let mut framed = Vec::new();
        put_bytes(&mut framed, Some(&request));
        self.socket.write_all(&framed)?;

        let mut length = [0; 4];
        self.socket.read_exact(&mut length)?;
        let mut bytes = Vec::new();
        (&self.socket)
            .take(u64::from(u32::from_be_bytes(length)))
            .read_to_end(&mut bytes)?;
        let mut reply = Reply { bytes, position: 0 };
        reply.i32()?;
        Ok(reply)
    }
}

/// Requires acknowledgement by all in-sync replicas.
fn put_produce(body: &mut Vec<u8>, topic: &str, partition: i32, set: &[u8]) {
    body.extend_from_slice(&(-1_i16).to_be_bytes());
    body.extend_from_slice(&10_000_i32.to_be_bytes());
    put_topic(body, topic, partition);
    put_bytes(body, Some(set));
}

/// Returns the offset of the first message.
fn read_produce(mut reply: Reply) -> io::Result<i64> {
    reply.i32()?;
    reply.string()?;
    reply.i32()?;
    reply.i32()?;
    check(reply.i16()?)?;
    reply.i64()
}

pub(super) fn put_topic(body: &mut Vec<u8>, topic: &str, partition: i32) {
    body.extend_from_slice(&1_i32.to_be_bytes());
    put_string(body, topic);
    body.extend_from_slice(&1_i32.to_be_bytes());
    body.extend_from_slice(&partition.to_be_bytes());
}

fn put_compact_topic(body: &mut Vec<u8>, topic: &str, partition: i32) {
    body.push(ONE_ITEM);
    put_compact_string(body, topic);
    body.push(ONE_ITEM);
    body.extend_from_slice(&partition.to_be_bytes());
}

fn put_compact_string(target: &mut Vec<u8>, text: &str) {
    let length = i8::try_from(text.len() + 1).expect("short string");
    target.push(length.cast_unsigned());
    target.extend_from_slice(text.as_bytes());
}

/// Appends an uncompressed message of format 0. The broker fills in the offset.
fn put_message(set: &mut Vec<u8>, key: Option<&[u8]>, value: &[u8]) {
    let mut rest = vec![0, 0];
    put_bytes(&mut rest, key);
    put_bytes(&mut rest, Some(value));
    let mut message = crc32(&rest).to_be_bytes().to_vec();
    message.extend_from_slice(&rest);
    set.extend_from_slice(&0_i64.to_be_bytes());
    put_bytes(set, Some(&message));
}

fn put_bytes(target: &mut Vec<u8>, bytes: Option<&[u8]>) {
    let length = bytes.map_or(-1, |bytes| {
        i32::try_from(bytes.len()).expect("less than 2 GiB")
    });
    target.extend_from_slice(&length.to_be_bytes());
    target.extend_from_slice(bytes.unwrap_or_default());
}

pub(super) fn put_string(target: &mut Vec<u8>, text: &str) {
    let length = i16::try_from(text.len()).expect("short string");
    target.extend_from_slice(&length.to_be_bytes());
    target.extend_from_slice(text.as_bytes());
}

fn crc32(bytes: &[u8]) -> u32 {
    crc(0xedb8_8320, bytes)
}

/// Computes a reflected CRC with this polynomial.
pub(super) fn crc(polynomial: u32, bytes: &[u8]) -> u32 {
    let mut crc = u32::MAX;
    for byte in bytes {
        crc ^= u32::from(*byte);
        for _ in 0..8 {
            crc = (crc >> 1) ^ (polynomial & (crc & 1).wrapping_neg());
        }
    }
    !crc
}

pub(super) fn check(code: i16) -> io::Result<()> {
    match code {
        0 => Ok(()),
        code if NOT_THE_LEADER.contains(&code) => Err(io::Error::new(
            io::ErrorKind::NotFound,
            format!("Kafka error {code}"),
        )),
        code => Err(io::Error::other(format!("Kafka error {code}"))),
    }
}

pub(super) struct Reply {
    bytes: Vec<u8>,
    position: usize,
}

impl Reply {
    fn take(&mut self, count: usize) -> io::Result<&[u8]> {
        let start = self.position;
        self.position += count;
        self.bytes
            .get(start..self.position)
            .ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    /// Skips the start of a flexible response, up to the number of its partition.
    fn skip_to_only_partition(&mut self) -> io::Result<()> {
        // The tags of the header, and the throttle time.
        self.take(5)?;
        if self.take(1)? != [ONE_ITEM] {
            return Err(io::Error::other("the response has no topic"));
        }
        self.skip_compact_string()?;
        self.take(5).map(drop)
    }

    fn skip_compact_string(&mut self) -> io::Result<()> {
        let length = usize::from(self.take(1)?[0]);
        self.take(length.saturating_sub(1)).map(drop)
    }

    pub(super) fn i16(&mut self) -> io::Result<i16> {
        self.take(2)
            .map(|bytes| i16::from_be_bytes(bytes.try_into().expect("two bytes")))
    }

    pub(super) fn i32(&mut self) -> io::Result<i32> {
        self.take(4)
            .map(|bytes| i32::from_be_bytes(bytes.try_into().expect("four bytes")))
    }

    pub(super) fn i64(&mut self) -> io::Result<i64> {
        self.take(8)
            .map(|bytes| i64::from_be_bytes(bytes.try_into().expect("eight bytes")))
    }

    pub(super) fn string(&mut self) -> io::Result<String> {
        let length = self.i16()?;
        let bytes = self.take(usize::try_from(length).unwrap_or(0))?;
        Ok(String::from_utf8_lossy(bytes).into_owned())
    }
}
