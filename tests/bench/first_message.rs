//! Time until a new member has its first message, over TLS and with a round trip of 20 ms.
//!
//! Our member sends 16 requests in turn, because it also probes the first broker, and confirms the cluster, the
//! coordinator and the topics.

use std::time::Instant;

use crate::arguments::Arguments;
use crate::broker::Broker;
use crate::peers;
use crate::reader::Reader;
use crate::report::Report;
use crate::topic::{self, Topic};

pub(crate) const NAME: &str = "first message: TLS, 20 ms";

/// A larger backlog would add the time of a large fetch.
const TOPIC: Topic = Topic {
    label: "first message",
    messages: 100,
    ..topic::SMALL
};

pub(crate) fn run(broker: &Broker, arguments: &Arguments, report: &mut Report) {
    TOPIC.fill(&broker.node.address(), arguments);
    let settings = broker.distant_tls();
    let settings = settings.each_ref().map(String::as_str);
    let milliseconds = |reader: &mut Reader| {
        let begin = Instant::now();
        reader.join(&TOPIC.name(), &settings);
        let (_, first) = reader.wait_for(|it| it.messages > 0);
        reader.leave();
        (first.time - begin).as_secs_f64() * 1e3
    };
    let mut ours = Reader::ours("loop");
    let mut peers = [peers::java(), peers::librdkafka(false), peers::franz()];
    // The JVM and the broker compile their code.
    for _ in 0..=arguments.scaled(20) {
        milliseconds(&mut peers[0]);
    }
    for _ in 0..arguments.rounds {
        let mut measure = |reader: &mut Reader| {
            let time = milliseconds(reader);
            report.add(NAME, &format!("ms, {}", reader.name), time);
            time
        };
        let best = peers.iter_mut().map(&mut measure).fold(f64::MAX, f64::min);
        let ratio = measure(&mut ours) / best;
        report.add(NAME, "time, loop / best peer", ratio);
    }
}
