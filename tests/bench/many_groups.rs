//! Time of `kzc groups` for many groups at a round trip of 20 ms, and the CPU time of their deletion.
//!
//! The servers are embedded. The slow link leads only to the server with the groups: ZooKeeper, or else the broker.

use std::fs;

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use tempfile::TempDir;

use crate::archive::shell;
use crate::arguments::Arguments;
use crate::produce_json::cpu_seconds;
use crate::report::Report;
use crate::slow_link;

pub(crate) const NAME: &str = "many groups";

const IMPORT: &str = "groups reset-offsets --execute --from-file offsets";
const DELETE: &str = "groups delete --execute --all-groups";

pub(crate) fn run(arguments: &Arguments, report: &mut Report) {
    for _ in 0..arguments.rounds {
        for (place, version) in [
            ("ZooKeeper", BrokerVersion::V0_8_2),
            ("brokers", BrokerVersion::V4_4),
        ] {
            let (one, many) = (on_a_link(version, 1), on_a_link(version, 50));
            let name = format!("{NAME}: {place}, 20 ms");
            for ((command, one), (_, many)) in one.into_iter().zip(many) {
                report.add(&name, &format!("s, {command} of 50"), many);
                report.add(&name, &format!("time, {command} of 50 / of 1"), many / one);
            }
        }
        let [few, many] = [100, 1000].map(|it| deletion(arguments.scaled(it)));
        let name = format!("{NAME}: deletion");
        report.add(&name, "CPU s, 1,000 groups", many);
        report.add(&name, "CPU, ten times the groups", many / few);
    }
}

/// Returns the seconds of each command for groups with ten offsets each.
fn on_a_link(version: BrokerVersion, groups: i32) -> [(&'static str, f64); 4] {
    let builder = EmbeddedCluster::builder().version(version);
    let cluster = builder.topic("t", 10, 1).start().unwrap();
    let (option, server) = match version {
        BrokerVersion::V0_8_2 => ("--zookeeper", cluster.connect_string()),
        _ => ("--bootstrap-server", cluster.bootstrap()[0].to_string()),
    };
    let (link, folder) = (slow_link::start(&server), TempDir::new().unwrap());
    let offsets = (0..10 * groups).map(|it| format!("g{},t,{},0\n", it / 10, it % 10));
    fs::write(folder.path().join("offsets"), String::from_iter(offsets)).unwrap();
    // The first import creates the offsets topic.
    shell(&folder, &format!("\"$KZC\" {IMPORT} {option} {server}"));
    [
        ("import", IMPORT),
        ("list", "groups list"),
        ("export", "groups export-offsets"),
        ("delete", DELETE),
    ]
    .map(|(name, words)| {
        (
            name,
            shell(&folder, &format!("\"$KZC\" {words} {option} {link}")).0,
        )
    })
}

/// Returns the CPU seconds to delete broker groups, each of which has its own topic.
fn deletion(groups: i32) -> f64 {
    let builder = EmbeddedCluster::builder().version(BrokerVersion::V4_4);
    let builder = (0..groups).fold(builder, |builder, it| {
        builder.topic(format!("t{it}"), 10, 1)
    });
    let (cluster, folder) = (builder.start().unwrap(), TempDir::new().unwrap());
    let offsets = (0..groups).map(|it| format!("g{it},t{it},0,0\n"));
    fs::write(folder.path().join("offsets"), String::from_iter(offsets)).unwrap();
    let server = format!("--bootstrap-server {}", cluster.bootstrap()[0]);
    shell(&folder, &format!("\"$KZC\" {IMPORT} {server}"));
    cpu_seconds(&folder, &format!("{DELETE} {server}"))
}
