//! CPU time of a member that owns many partitions and has caught up.

use std::thread;

use tempfile::TempDir;

use crate::arguments::Arguments;
use crate::peers;
use crate::reader::Reader;
use crate::report::Report;
use crate::start::WideCluster;
use crate::support::KRaftNode;
use crate::topic::{self, Topic};

/// Messages per second of the slow topic.
const RATE: i32 = 1_000;

pub(crate) fn run(node: &KRaftNode, arguments: &Arguments, report: &mut Report) {
    let topic = Topic {
        label: "quiet",
        partitions: arguments.scaled(1_000),
        ..topic::SMALL
    };
    let (broker, folder) = (node.address(), TempDir::new().unwrap());
    topic::create(&broker, &topic.name(), topic.partitions);
    let writer = topic.writer(&broker, i32::MAX, i32::MAX, RATE);
    let writer = writer.start(folder.path());
    let brokers = format!("bootstrap.servers={broker}");
    let join = |reader: &mut Reader| {
        reader.join(&topic.name(), &[&brokers, "auto.offset.reset=latest"]);
        reader.wait_for(|it| it.messages > 0);
    };
    let mut readers = [
        Reader::ours("loop"),
        peers::java(),
        peers::librdkafka(false),
        peers::franz(),
    ];

    // The JVM and the broker compile their code.
    join(&mut readers[1]);
    thread::sleep(arguments.seconds(15));
    readers[1].leave();

    // The readers take turns, because together they would fill the cores, and then fetch less often.
    let name = format!("quiet: {RATE} messages/s, {} partitions", topic.partitions);
    for _ in 0..arguments.rounds {
        let loads = readers.each_mut().map(|reader| {
            join(reader);
            let [load] = loads([reader], 1, 2, arguments);
            reader.leave();
            load
        });
        add(&name, loads, report);
    }

    readers.iter_mut().for_each(join);
    drop(writer);
    let partitions = arguments.scaled(10_000);
    let cluster = WideCluster::start(partitions);
    let mut wide = cluster.read();
    // The pause covers the last commit. A shorter measurement would miss work that recurs every 5 s.
    let [ours, java, librdkafka, franz] = &mut readers;
    let [idle @ .., wide] = loads([ours, java, librdkafka, franz, &mut wide], 6, 10, arguments);
    add(
        &format!("quiet: idle, {} partitions", topic.partitions),
        idle,
        report,
    );
    let name = format!("quiet: idle, {partitions} partitions");
    report.add(&name, "% of a core, loop", wide);
}

/// Waits for `pause` seconds. Returns the percent of a core that each reader uses in the next `seconds`.
fn loads<const N: usize>(
    mut readers: [&mut Reader; N],
    pause: i32,
    seconds: i32,
    arguments: &Arguments,
) -> [f64; N] {
    let [before, after] = [pause, seconds].map(|seconds| {
        thread::sleep(arguments.seconds(seconds));
        readers.each_mut().map(|it| it.sample())
    });
    std::array::from_fn(|index| after[index].load_since(&before[index]))
}

fn add(name: &str, [ours, java, librdkafka, franz]: [f64; 4], report: &mut Report) {
    report.add(name, "% of a core, loop", ours);
    report.add(name, "% of a core, JVM", java);
    report.add(name, "% of a core, librdkafka", librdkafka);
    report.add(name, "% of a core, franz-go", franz);
    let best = java.min(librdkafka).min(franz);
    report.add(name, "CPU, loop / best peer", ours / best);
}
