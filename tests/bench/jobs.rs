//! Time of a job with nothing to do, and speed of a job compared with a run without an end.
//!
//! In a broker group, a job with nothing to do joins its group, and waits for the broker's initial delay.

use std::process::{Child, Command, Stdio};
use std::time::Instant;

use crate::KZC;
use crate::arguments::Arguments;
use crate::report::Report;
use crate::support::{Cluster, KafkaVersion, RealCluster};
use crate::topic::SMALL;

pub(crate) fn run(arguments: &Arguments, report: &mut Report) {
    let settings = [
        ("zookeeper.session.timeout.ms", "30000"),
        // Kafka's default. Only a job in a broker group waits for it.
        ("group.initial.rebalance.delay.ms", "3000"),
    ];
    let cluster = RealCluster::start_at_full_speed(KafkaVersion::V2_8_2, 1, &settings);
    let messages = SMALL.fill(&cluster.broker_list(), arguments);
    let of = |option, address| format!("{option} {address} --topic {}", SMALL.name());
    let zookeeper = of("--zookeeper", cluster.connect_string());
    let brokers = of("--bootstrap-server", cluster.broker_list());

    for (name, group, of) in [("with", "a", &zookeeper), ("without", "b", &brokers)] {
        let job = format!("{of} --group {group} --from-beginning --exit-at-end");
        seconds(&job, 1, messages);
        for _ in 0..arguments.rounds {
            for (workers, count) in [("one worker", 1), ("four workers", 4)] {
                let figure = format!("s with nothing to do, {name} ZooKeeper, {workers}");
                report.add("jobs", &figure, seconds(&job, count, 0));
            }
        }
    }

    // With ZooKeeper, because the broker's delay of the first rebalance would hide a difference.
    for round in 0..arguments.rounds {
        let time = |group, end: &str| {
            let words = format!("{zookeeper} --group {group}-{round} --from-beginning {end}");
            seconds(&words, 1, messages)
        };
        let endless = time("endless", &format!("--max-messages {messages}"));
        let job = time("job", "--exit-at-end");
        let figure = "speed, job / run without an end";
        report.add("jobs", figure, endless / job);
    }
}

/// Returns the time until all workers of `kzc consume` have exited. Each must print this number of messages.
fn seconds(words: &str, workers: usize, messages: i32) -> f64 {
    let start = Instant::now();
    let spawn = |_| {
        let mut command = Command::new(KZC);
        command.arg("consume").args(words.split(' '));
        command.stdout(Stdio::null()).stderr(Stdio::piped());
        command.spawn().expect("run kzc")
    };
    let workers: Vec<Child> = (0..workers).map(spawn).collect();
    let outputs = workers.into_iter().map(Child::wait_with_output);
    let outputs: Vec<_> = outputs.map(Result::unwrap).collect();
    let elapsed = start.elapsed();
    let summary = format!("Processed a total of {messages} messages\n");
    for output in outputs {
        let is_complete = output.status.success() && output.stderr.ends_with(summary.as_bytes());
        assert!(is_complete, "kzc consume {words}: {output:?}");
    }
    elapsed.as_secs_f64()
}
