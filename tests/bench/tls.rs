//! Speed and CPU time over TLS, beside clear text.

use crate::arguments::Arguments;
use crate::reader::Reader;
use crate::report::Report;
use crate::support::{Cluster, KafkaVersion, RealCluster, SecureListeners, security_fixture};
use crate::topic::LARGE;

pub(crate) fn run(arguments: &Arguments, report: &mut Report) {
    let listeners = SecureListeners::new(&["SSL"]);
    let settings = listeners.settings();
    let mut settings: Vec<_> = settings
        .iter()
        .map(|(key, value)| (*key, value.as_str()))
        .collect();
    settings.push(("ssl.client.auth", "none"));
    let cluster = RealCluster::start_at_full_speed(KafkaVersion::V2_8_2, 1, &settings);
    let messages = LARGE.fill(&cluster.broker_list(), arguments);

    let zookeeper = format!("zookeeper.connect={}", cluster.connect_string());
    let authority = format!("ssl.ca.location={}", security_fixture("test-ca.pem"));
    let clear = [&zookeeper, "auto.offset.reset=smallest"];
    let tls = [clear, ["security.protocol=SSL", &authority]].concat();
    let read = |settings| Reader::ours("loop").read(&LARGE.name(), settings, messages);
    // The broker encrypts slowly until the JVM has compiled that code.
    for _ in 0..3 {
        read(&tls);
    }
    let size: f64 = LARGE.value.parse().unwrap();
    for _ in 0..arguments.rounds {
        for (name, reading) in [("tls: off", read(&clear)), ("tls: on", read(&tls))] {
            report.add(name, "MiB/s", reading.speed * size / f64::from(1 << 20));
            report.add(name, "CPU ns/byte", reading.cpu / size);
        }
    }
}
