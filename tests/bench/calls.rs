//! CPU time of the application's thread for each way to read a stream.

use std::hint::black_box;
use std::time::Duration;

use kafka_zk_consumer::protocol::MessageFormat;
use kafka_zk_consumer::{ConsumerConnector, Message, MessageStream};

use crate::arguments::Arguments;
use crate::process_usage::thread_cpu_seconds;
use crate::report::{Goal, Report};
use crate::support::RealCluster;
use crate::workload::{Workload, connector};

/// The longest wait for a batch.
const WAIT: Duration = Duration::from_secs(5);

/// Reads the 100-byte messages of a topic in `format` with each call in turn.
pub(crate) fn run(
    cluster: &RealCluster,
    format: MessageFormat,
    arguments: &Arguments,
    report: &mut Report,
) {
    let workload = Workload::all(format, arguments).next().unwrap();
    workload.fill(cluster);
    let name = format!("calls, {}", workload.name);
    for round in 0..arguments.rounds {
        let member = |call| connector(cluster, &format!("{call}-{round}"), "next");
        let visit = nanoseconds(&member("visit_batch"), &workload, |stream| {
            stream.visit_batch(WAIT, read).unwrap().unwrap()
        });
        let batch = nanoseconds(&member("next_batch"), &workload, |stream| {
            let batch = stream.next_batch(WAIT).unwrap().unwrap();
            batch.iter().for_each(read);
            batch.len()
        });
        let next = nanoseconds(&member("next"), &workload, |stream| {
            read(&stream.next().unwrap().unwrap());
            1
        });
        let acknowledging = connector(cluster, &format!("ack-{round}"), "ack");
        let ack = nanoseconds(&acknowledging, &workload, |stream| {
            let message = stream.next().unwrap().unwrap();
            read(&message);
            message.ack();
            1
        });
        let mut add = |figure, value| report.add(&name, figure, Goal::Any, value);
        add("CPU ns, visit_batch", visit);
        add("CPU, next_batch / visit_batch", batch / visit);
        add("CPU, next / visit_batch", next / visit);
        add("CPU, next and ack / visit_batch", ack / visit);
    }
}

/// Reads a workload, and returns the CPU time per message. `call` returns how many it has read.
fn nanoseconds(
    connector: &ConsumerConnector,
    workload: &Workload,
    call: impl Fn(&mut MessageStream) -> usize,
) -> f64 {
    let topic = workload.topic.as_str();
    let mut stream = connector.create_message_stream(topic).unwrap();
    let (start, mut left) = (thread_cpu_seconds(), workload.messages as usize);
    while left > 0 {
        let count = call(&mut stream);
        assert!(count > 0, "{left} messages of {topic} are missing");
        left -= count;
    }
    (thread_cpu_seconds() - start) * 1e9 / f64::from(workload.messages)
}

/// Can panic, like the code of most applications. That affects what the compiler inlines.
fn read(message: &Message) {
    black_box(message.value().unwrap());
}
