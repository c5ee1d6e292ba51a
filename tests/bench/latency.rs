//! Time from the acknowledgement of a produce request until a waiting reader has the message.

use std::thread;
use std::time::{Duration, Instant};

use kafka_zk_consumer::protocol::MessageSetBuilder;

use crate::arguments::Arguments;
use crate::limit::FetchLoop;
use crate::report::{Goal, Report, percentile};
use crate::support::{Cluster, RealCluster};
use crate::workload::{connector, produce, producer};

/// Lets the reader's next request reach the broker before the next message does.
const PAUSE: Duration = Duration::from_millis(2);

pub(crate) fn run(cluster: &RealCluster, arguments: &Arguments, report: &mut Report) {
    let messages = arguments.scaled(1_000) as usize;
    // The first round only warms the broker up.
    for round in 0..=arguments.rounds {
        let topics = ["ours", "limit"].map(|reader| format!("{reader}-{round}"));
        for topic in &topics {
            cluster.create_topic(topic, 1, 1);
        }
        let [ours, limit] = measure(cluster, &topics, messages);
        if round == 0 {
            continue;
        }
        for (percent, goal) in [(50, 0.1), (99, 0.5)] {
            let (ours, limit) = (percentile(&ours, percent), percentile(&limit, percent));
            let name = format!("latency, p{percent}");
            report.add(&name, "ms, ours", Goal::Any, ours);
            report.add(&name, "ms, ours - limit", Goal::AtMost(goal), ours - limit);
        }
    }
}

/// Writes to the topics of a stream and of a fetch loop in turn. Returns the sorted latencies of each in milliseconds.
///
/// A latency is negative if the reader has the message before the producer has the acknowledgement.
fn measure(cluster: &RealCluster, topics: &[String; 2], messages: usize) -> [Vec<f64>; 2] {
    let connector = connector(cluster, &topics[0], "next");
    let stream = connector.create_message_stream(topics[0].as_str()).unwrap();
    let mut fetcher = FetchLoop::connect(&cluster.broker_list(), &topics[1], 1);
    let start = Instant::now();
    let now = move || start.elapsed().as_secs_f64() * 1e3;
    let ours = thread::spawn(move || {
        let times = stream.map(|message| message.map(|_| now()).unwrap());
        times.take(messages).collect()
    });
    let limit = thread::spawn(move || {
        let mut times = Vec::new();
        while times.len() < messages {
            times.extend((0..fetcher.fetch()).map(|_| now()));
        }
        times
    });
    let producer = producer(cluster);
    let send = |topic: &String| {
        let mut set = MessageSetBuilder::new();
        set.message(0, None, Some(&[0; 100])).unwrap();
        thread::sleep(PAUSE);
        produce(&producer, topic, 0, set.build().unwrap());
        now()
    };
    let acknowledged: Vec<_> = (0..messages).map(|_| topics.each_ref().map(send)).collect();
    [(0, ours), (1, limit)].map(|(index, reader)| {
        let times = reader.join().unwrap().into_iter().zip(&acknowledged);
        let mut latencies: Vec<f64> = times.map(|(read, sent)| read - sent[index]).collect();
        latencies.sort_by(f64::total_cmp);
        latencies
    })
}
