//! The limit: one thread with one socket that only reads messages and checks them.
//!
//! Uses none of the crate's code. It parses responses in a small buffer while they arrive, so they stay in the cache.

use std::hint::black_box;
use std::io::Write;
use std::mem;
use std::net::TcpStream;
use std::time::Instant;

use bytes::{Buf, BufMut};
use kafka_zk_consumer::protocol::MessageFormat;
use rustix::net::{RecvFlags, recv};
use socket2::SockRef;

use crate::FETCH_SIZE;
use crate::process_usage::thread_cpu_seconds;
use crate::readers::Reading;
use crate::workload::Workload;

/// Offset and size before each entry.
const FRAMING: usize = 12;

/// Size of the buffers for reading and for decompression. No entry of a workload is larger.
const BUFFER: usize = 256 * 1024;

/// The settings of the loop.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    /// `SO_RCVBUF`. `None` lets the kernel choose.
    receive_buffer: Option<usize>,
    /// The flags for reads within a response.
    flags: RecvFlags,
    fetch_size: usize,
}

/// Returns the fastest settings with the default fetch size, and the fastest with any.
pub(crate) fn best_settings(address: &str, workload: &Workload) -> (Settings, Settings) {
    let buffers = [None, Some(512 << 10), Some(2 << 20)].map(|receive_buffer| Settings {
        receive_buffer,
        flags: RecvFlags::empty(),
        fetch_size: FETCH_SIZE,
    });
    let best = fastest(address, workload, buffers);
    let flags = [RecvFlags::empty(), RecvFlags::WAITALL].map(|flags| Settings { flags, ..best });
    let best = fastest(address, workload, flags);
    let sizes = [FETCH_SIZE, 4 << 20, 8 << 20].map(|fetch_size| Settings { fetch_size, ..best });
    (best, fastest(address, workload, sizes))
}

/// Returns the candidate with the highest median speed in three rounds.
fn fastest<const N: usize>(
    address: &str,
    workload: &Workload,
    candidates: [Settings; N],
) -> Settings {
    let rounds = [(); 3].map(|()| candidates.map(|it| read(address, workload, it).speed));
    let median = |index: &usize| {
        let mut speeds = rounds.map(|round| round[*index] as u64);
        speeds.sort_unstable();
        speeds[1]
    };
    candidates[(0..N).max_by_key(median).unwrap()]
}

/// Reads all messages of a workload.
pub(crate) fn read(address: &str, workload: &Workload, settings: Settings) -> Reading {
    let mut fetcher = FetchLoop::connect(address, &workload.topic, workload.partitions);
    if workload.format != MessageFormat::V0 {
        fetcher.version = 4;
    }
    fetcher.fetch_size = settings.fetch_size;
    fetcher.input.flags = settings.flags;
    if let Some(size) = settings.receive_buffer {
        let socket = SockRef::from(&fetcher.input.socket);
        socket.set_recv_buffer_size(size).expect("SO_RCVBUF");
    }
    let (start, cpu) = (Instant::now(), thread_cpu_seconds());
    let mut read = 0;
    while read < workload.messages {
        read += fetcher.fetch();
    }
    assert_eq!(read, workload.messages, "messages of {}", workload.name);
    Reading {
        speed: f64::from(read) / start.elapsed().as_secs_f64(),
        cpu: (thread_cpu_seconds() - cpu) / f64::from(read),
        memory: None,
    }
}

/// Fetches all partitions of a topic, from offset 0 on.
pub(crate) struct FetchLoop {
    input: Input,
    /// The version of Fetch: 0 or 4.
    version: i16,
    fetch_size: usize,
    topic: String,
    offsets: Vec<i64>,
    checker: Checker,
}

impl FetchLoop {
    pub(crate) fn connect(address: &str, topic: &str, partitions: i32) -> Self {
        let socket = TcpStream::connect(address).expect("connect to the broker");
        socket.set_nodelay(true).expect("TCP_NODELAY");
        Self {
            input: Input {
                socket,
                buffer: vec![0; BUFFER],
                start: 0,
                end: 0,
                due: 0,
                flags: RecvFlags::empty(),
            },
            version: 0,
            fetch_size: FETCH_SIZE,
            topic: topic.to_owned(),
            offsets: vec![0; partitions as usize],
            checker: Checker {
                gzip: libdeflater::Decompressor::new(),
                content: vec![0; BUFFER],
            },
        }
    }

    /// Sends one request, checks the messages of its response, and returns their number.
    pub(crate) fn fetch(&mut self) -> i32 {
        self.send_request();
        let (throttle_time, transactions) = if self.version == 0 { (0, 0) } else { (4, 12) };
        let input = &mut self.input;
        input.due = input.take(4).get_u32() as usize - (input.end - input.start);
        // Correlation id, number of topics, name.
        input.take(10 + throttle_time + self.topic.len());
        let mut count = 0;
        for _ in 0..input.take(4).get_i32() {
            let mut header = input.take(18 + transactions);
            let partition = header.get_u32() as usize;
            assert_eq!(header.get_i16(), 0, "error of partition {partition}");
            header.advance(8 + transactions);
            let mut left = header.get_u32() as usize;
            while left >= FRAMING {
                let size = entry_size(input.peek(FRAMING));
                if size > left {
                    break;
                }
                let messages = self.checker.entry(input.take(size));
                self.offsets[partition] += i64::from(messages);
                count += messages;
                left -= size;
            }
            input.take(left);
        }
        count
    }

    fn send_request(&mut self) {
        let mut body = Vec::new();
        body.put_i16(1);
        body.put_i16(self.version);
        // Correlation id and client id, then replica, maximum wait and minimum bytes.
        body.put_bytes(0, 6);
        body.extend([-1_i32, 100, 1].map(i32::to_be_bytes).concat());
        if self.version > 0 {
            // Maximum bytes and isolation level.
            body.put_i32(i32::MAX);
            body.put_i8(0);
        }
        body.put_i32(1);
        body.put_u16(self.topic.len() as u16);
        body.put_slice(self.topic.as_bytes());
        body.put_u32(self.offsets.len() as u32);
        for (partition, offset) in (0..).zip(&self.offsets) {
            body.put_i32(partition);
            body.put_i64(*offset);
            body.put_u32(self.fetch_size as u32);
        }
        let frame = [&(body.len() as u32).to_be_bytes(), &body[..]].concat();
        self.input.socket.write_all(&frame).expect("send a request");
    }
}

/// A socket whose unread bytes are `buffer[start..end]`.
struct Input {
    socket: TcpStream,
    buffer: Vec<u8>,
    start: usize,
    end: usize,
    /// The bytes of the response that are still to be received. 0 until its size is known.
    due: usize,
    flags: RecvFlags,
}

impl Input {
    #[inline]
    fn peek(&mut self, size: usize) -> &[u8] {
        if self.end - self.start < size {
            self.fill(size);
        }
        &self.buffer[self.start..][..size]
    }

    #[inline]
    fn take(&mut self, size: usize) -> &[u8] {
        self.peek(size);
        self.start += size;
        &self.buffer[self.start - size..self.start]
    }

    #[cold]
    fn fill(&mut self, size: usize) {
        self.buffer.copy_within(self.start..self.end, 0);
        self.end -= mem::take(&mut self.start);
        while self.end < size {
            let (end, flags) = match self.due {
                0 => (BUFFER, RecvFlags::empty()),
                due => (BUFFER.min(self.end + due), self.flags),
            };
            let (read, _) = recv(&self.socket, &mut self.buffer[self.end..end], flags).unwrap();
            assert!(read > 0, "the broker closed the connection");
            self.end += read;
            self.due = self.due.saturating_sub(read);
        }
    }
}

/// Verifies checksums, decompresses, and finds the key and value of each message.
struct Checker {
    gzip: libdeflater::Decompressor,
    content: Vec<u8>,
}

impl Checker {
    /// Checks an outer entry, and returns the number of its messages.
    #[inline]
    fn entry(&mut self, entry: &[u8]) -> i32 {
        if entry[16] == 2 {
            assert_eq!(crc32c::crc32c(&entry[21..]), (&entry[17..]).get_u32());
            return match entry[22] & 7 {
                0 => records(&entry[61..]),
                codec => {
                    let size = self.decompress(codec, &entry[61..]);
                    records(&self.content[..size])
                }
            };
        }
        let (value, codec) = (Self::message(entry), entry[17] & 7);
        if codec == 0 {
            return 1;
        }
        let size = self.decompress(codec, value);
        let (mut set, mut count) = (&self.content[..size], 0);
        while !set.is_empty() {
            Self::message(set.split_off(..entry_size(set)).unwrap());
            count += 1;
        }
        count
    }

    /// Checks a message of format 0 or 1, and returns its value.
    #[inline]
    fn message(entry: &[u8]) -> &[u8] {
        assert_eq!(
            libdeflater::crc32(&entry[16..]),
            (&entry[FRAMING..]).get_u32()
        );
        let mut fields = &entry[if entry[16] == 0 { 18 } else { 26 }..];
        black_box(field(fields.get_i32().into(), &mut fields));
        black_box(field(fields.get_i32().into(), &mut fields))
    }

    /// Decompresses into `content`, and returns the size.
    fn decompress(&mut self, codec: u8, payload: &[u8]) -> usize {
        let mut size = 0;
        match codec {
            1 => {
                size = self
                    .gzip
                    .gzip_decompress(payload, &mut self.content)
                    .unwrap()
            }
            2 => {
                let mut blocks = &payload[16..];
                while !blocks.is_empty() {
                    let block = field(blocks.get_i32().into(), &mut blocks);
                    let out = &mut self.content[size..];
                    size += snap::raw::Decoder::new().decompress(block, out).unwrap();
                }
            }
            _ => {
                let mut blocks = &payload[7..];
                while let length @ 1.. = blocks.get_u32_le() {
                    let block = field(length.into(), &mut blocks);
                    let out = &mut self.content[size..];
                    size += lz4_flex::block::decompress_into(block, out).unwrap();
                }
            }
        }
        size
    }
}

/// Reads the records of a batch, and returns their number.
fn records(mut batch: &[u8]) -> i32 {
    let mut count = 0;
    while !batch.is_empty() {
        let record = &mut &field(varint(&mut batch), &mut batch)[1..];
        // Timestamp and offset, then key and value.
        black_box((varint(record), varint(record)));
        black_box((field(varint(record), record), field(varint(record), record)));
        count += 1;
    }
    count
}

#[inline]
fn entry_size(entry: &[u8]) -> usize {
    FRAMING + (&entry[8..]).get_u32() as usize
}

/// Splits `length` bytes from the front of `bytes`. A null field is empty.
#[inline]
fn field<'a>(length: i64, bytes: &mut &'a [u8]) -> &'a [u8] {
    bytes.split_off(..length.max(0) as usize).unwrap()
}

#[inline]
fn varint(bytes: &mut &[u8]) -> i64 {
    let bits;
    (bits, *bytes) = match *bytes {
        [only @ ..0x80, rest @ ..] => (i64::from(*only), rest),
        [low, high @ ..0x80, rest @ ..] => (i64::from(low & 0x7f) | i64::from(*high) << 7, rest),
        [low, middle, high @ ..0x80, rest @ ..] => {
            let low = i64::from(low & 0x7f) | i64::from(middle & 0x7f) << 7;
            (low | i64::from(*high) << 14, rest)
        }
        _ => panic!("no workload has a number of more than three bytes"),
    };
    (bits >> 1) ^ -(bits & 1)
}
