//! Speed of each reader and of `kzc` on a link with a round trip.
//!
//! The link delays the packets of real TCP in its own network namespace, without loss or a limit on the rate. It takes up
//! to half of a core, and the archive 70 to 90 % of one.
//!
//! Each reader runs for 7 s from the start of its join, so the first response and the start of the fetchers count. Its best
//! average after 3.5 s is the result, because the peers deliver only whole responses.

use std::cell::LazyCell;

use tempfile::TempDir;

use crate::archive::{KCAT_QUEUE, archive, shell};
use crate::arguments::Arguments;
use crate::broker::Broker;
use crate::peers;
use crate::reader::Reader;
use crate::report::Report;
use crate::topic::{JSON, SMALL, Topic};
use crate::tunnel::Namespace;

const PLAIN: Topic = Topic {
    label: "network, 100 B",
    partitions: 64,
    messages: 30_000_000,
    fill_seconds: 90,
    ..SMALL
};

const ZSTD: Topic = Topic {
    label: "network, zstd",
    messages: 20_000_000,
    fill_seconds: 90,
    settings: &["compression.type=zstd"],
    ..JSON
};

/// One connection needs about 8 s for it.
const OF_TOOLS: Topic = Topic {
    label: "network, tools",
    messages: 5_000_000,
    ..PLAIN
};

pub(crate) fn run(namespace: &Namespace, arguments: &Arguments, report: &mut Report) {
    let mut broker = Broker::start();
    let address = broker.node.address();
    let (clear, tls) = (broker.clear_text(), broker.tls());
    let [plain, zstd] =
        [&PLAIN, &ZSTD].map(|it| LazyCell::new(|| (it.name(), it.fill(&address, arguments))));
    let mut readers = [
        peers::java(),
        peers::librdkafka(true),
        peers::franz(),
        Reader::ours("loop"),
    ];
    if arguments.selects("network: 2 ms, kzc", false) {
        let messages = OF_TOOLS.fill(&address, arguments);
        let _tunnel = namespace.delay(&address, 2);
        (0..arguments.rounds).for_each(|_| tools(&address, messages, report));
    }
    for (name, round_trip, topic, settings) in [
        ("network: 2 ms, 100 B", 2, &plain, &clear[..]),
        ("network: 2 ms, zstd", 2, &zstd, &clear),
        ("network: 2 ms, TLS", 2, &plain, &tls),
        ("network: 20 ms, 100 B", 20, &plain, &clear),
        ("network: 20 ms, large buffer", 20, &plain, &clear),
    ] {
        if !arguments.selects(name, false) {
            continue;
        }
        let (topic, messages) = &**topic;
        if name.ends_with("large buffer") {
            broker.node.restart_with("socket.send.buffer.bytes=-1\n");
        }
        let settings = Vec::from_iter(settings.iter().map(String::as_str));
        // The JVM and the broker compile their code for this kind of topic.
        readers[0].read_from_join(topic, &settings, *messages, arguments.seconds(5));
        let _tunnel = namespace.delay(settings[0], round_trip);
        for _ in 0..arguments.rounds {
            let [java, librdkafka, franz, ours] = readers.each_mut().map(|it| {
                let reading = it.read_from_join(topic, &settings, *messages, arguments.seconds(7));
                report.add(
                    name,
                    &format!("million messages/s, {}", it.name),
                    reading.speed / 1e6,
                );
                report.add(name, &format!("CPU ns, {}", it.name), reading.cpu);
                report.add(name, &format!("MiB, {}", it.name), reading.mebibytes);
                reading.speed
            });
            report.add(
                name,
                "speed, loop / best peer",
                ours / java.max(librdkafka).max(franz),
            );
        }
    }
}

/// Measures one round of whole processes.
fn tools(broker: &str, messages: i32, report: &mut Report) {
    let (folder, topic) = (TempDir::new().unwrap(), OF_TOOLS.name());
    let print = |command: &str| {
        let (seconds, lines) = shell(&folder, &format!("{command} | wc -l"));
        assert_eq!(lines.trim(), messages.to_string(), "{command}");
        seconds
    };
    let kcat = format!("kcat -C -e -q -b {broker} -t {topic} -X check.crcs=true {KCAT_QUEUE}");
    let job = format!(
        "\"$KZC\" consume --bootstrap-server {broker} --topic {topic} --from-beginning --exit-at-end"
    );
    let pipe = format!("{kcat} -J | zstd > lines.zst && sync lines.zst");
    for (name, ours, theirs) in [
        ("network: 2 ms, kzc consume", print(&job), print(&kcat)),
        (
            "network: 2 ms, kzc archive",
            archive(&folder, broker, &OF_TOOLS, "", messages).0,
            shell(&folder, &pipe).0,
        ),
    ] {
        report.add(name, "million messages/s", f64::from(messages) / ours / 1e6);
        report.add(name, "speed, kzc / kcat", theirs / ours);
    }
}
