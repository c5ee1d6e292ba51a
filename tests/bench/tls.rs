//! Speed and CPU time over TLS, beside clear text and kcat.

use std::path::Path;

use kafka_zk_consumer::protocol::MessageFormat;

use crate::arguments::Arguments;
use crate::process_usage::MEBIBYTE;
use crate::report::{Goal, Report};
use crate::support::{Cluster, KafkaVersion, RealCluster, SecureListeners, security_fixture};
use crate::workload::Workload;
use crate::{KZC, readers};

pub(crate) fn run(arguments: &Arguments, report: &mut Report) {
    let listeners = SecureListeners::new(&["SSL"]);
    let settings = listeners.settings();
    let mut settings: Vec<_> = settings
        .iter()
        .map(|(key, value)| (*key, value.as_str()))
        .collect();
    settings.push(("ssl.client.auth", "none"));
    let cluster = RealCluster::start_at_full_speed(KafkaVersion::V2_8_2, 1, &settings);
    let mut workload = Workload::all(MessageFormat::V2, arguments)
        .find(|it| it.value_size == 1_000)
        .unwrap();
    workload.messages /= 2;
    workload.fill(&cluster);

    let authority = format!("ssl.ca.location={}", security_fixture("test-ca.pem"));
    let tls = ["security.protocol=SSL", &authority];
    let kzc = |properties| {
        readers::kzc(
            Path::new(KZC),
            &cluster.connect_string(),
            &workload,
            properties,
        )
    };
    // The broker encrypts slowly until the JVM has compiled that code.
    kzc(&tls);
    let size = workload.value_size as f64;
    for _ in 0..arguments.rounds {
        let mut readings = vec![("clear text", kzc(&[])), ("TLS", kzc(&tls))];
        if !arguments.no_other_clients {
            readings.push((
                "kcat over TLS",
                readers::kcat(listeners.address("SSL"), &workload, &tls),
            ));
        }
        for (name, reading) in readings {
            let mut add =
                |unit, value| report.add("tls", &format!("{unit}, {name}"), Goal::Any, value);
            add("MiB/s", reading.speed * size / MEBIBYTE);
            add("CPU ns/byte", reading.cpu * 1e9 / size);
        }
    }
}
