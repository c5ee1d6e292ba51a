//! Time from the acknowledgement of a produce request until a waiting reader has the message.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant};

use bytes::{Buf, BufMut};
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector};

use crate::arguments::Arguments;
use crate::report::{Report, percentile};
use crate::support::{BrokerConnection, KRaftNode, LIMIT, RecordBatch, wait_until};
use crate::topic;

/// Lets the reader's next request reach the broker before the next message does.
const PAUSE: Duration = Duration::from_millis(2);

pub(crate) fn run(node: &KRaftNode, arguments: &Arguments, report: &mut Report) {
    let messages = arguments.scaled(1_000) as usize;
    // The first round only warms the broker up.
    for round in 0..=arguments.rounds {
        let topics = ["ours", "socket"].map(|reader| format!("{reader}-{round}"));
        for topic in &topics {
            topic::create(&node.address(), topic, 1);
        }
        let [ours, socket] = measure(&node.address(), &topics, messages);
        if round == 0 {
            continue;
        }
        for percent in [50, 99] {
            let (ours, socket) = (percentile(&ours, percent), percentile(&socket, percent));
            let name = format!("latency: p{percent}");
            report.add(&name, "ms, ours", ours);
            report.add(&name, "ms, ours - socket", ours - socket);
        }
    }
}

/// Writes to the topics of a stream and of a bare socket in turn. Returns the sorted latencies of each in milliseconds.
///
/// A latency is negative if the reader has the message before the producer has the acknowledgement.
fn measure(broker: &str, topics: &[String; 2], messages: usize) -> [Vec<f64>; 2] {
    let config = ConsumerConfig::builder()
        .set("bootstrap.servers", broker)
        .group_id(&topics[0])
        .set("auto.offset.reset", "earliest");
    let connector = ConsumerConnector::connect(config.build().unwrap()).unwrap();
    let mut stream = connector.create_message_stream(topics[0].as_str()).unwrap();
    let mut producer = BrokerConnection::open(broker).unwrap();
    let batch = RecordBatch::of(&[&"x".repeat(100)]).encode(None);
    let mut produce = |topic: &str| producer.produce_batch(topic, 0, None, &batch);
    // The first message waits for the leader and for the member.
    for topic in topics {
        wait_until(LIMIT, "a leader", || produce(topic).is_ok());
    }
    stream.next().unwrap().unwrap();

    let start = Instant::now();
    let now = move || start.elapsed().as_secs_f64() * 1e3;
    let ours = thread::spawn(move || {
        let times = stream.map(|message| message.map(|_| now()).unwrap());
        times.take(messages).collect()
    });
    let (mut connection, topic) = (TcpStream::connect(broker).unwrap(), topics[1].clone());
    let socket = thread::spawn(move || {
        let mut times = Vec::new();
        while times.len() < messages {
            let end = fetch(&mut connection, &topic, 1 + times.len() as u64);
            times.resize(end as usize - 1, now());
        }
        times
    });
    let mut send = |topic: &String| {
        thread::sleep(PAUSE);
        produce(topic).unwrap();
        now()
    };
    let acknowledged = Vec::from_iter((0..messages).map(|_| topics.each_ref().map(&mut send)));
    [(0, ours), (1, socket)].map(|(index, reader)| {
        let times = reader.join().unwrap().into_iter().zip(&acknowledged);
        let mut latencies: Vec<f64> = times.map(|(read, sent)| read - sent[index]).collect();
        latencies.sort_by(f64::total_cmp);
        latencies
    })
}

/// Sends a Fetch v4 for partition 0 without the crate's code. Returns the high watermark of the response.
fn fetch(socket: &mut TcpStream, topic: &str, offset: u64) -> u64 {
    let mut request = Vec::new();
    // Key, version, correlation id, empty client id.
    request.put_slice(&[0, 1, 0, 4, 0, 0, 0, 0, 0, 0]);
    // Replica, longest wait, fewest and most bytes.
    request.extend([-1, 500, 1, 1 << 20].map(i32::to_be_bytes).as_flattened());
    // Isolation level, number of topics.
    request.put_slice(&[0, 0, 0, 0, 1]);
    request.put_u16(topic.len() as u16);
    request.put_slice(topic.as_bytes());
    // Number of partitions, partition.
    request.put_slice(&[0, 0, 0, 1, 0, 0, 0, 0]);
    request.put_u64(offset);
    request.put_i32(1 << 20);
    let mut size = (request.len() as u32).to_be_bytes();
    socket.write_all(&[&size, &request[..]].concat()).unwrap();

    socket.read_exact(&mut size).unwrap();
    let mut response = vec![0; u32::from_be_bytes(size) as usize];
    socket.read_exact(&mut response).unwrap();
    // Correlation id, throttle time, number of topics, name, number of partitions, partition.
    let mut partition = &response[22 + topic.len()..];
    assert_eq!(partition.get_i16(), 0, "the error code of {topic}");
    partition.get_u64()
}
