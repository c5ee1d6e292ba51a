//! Time and memory of `kzc archive` for 320 small partitions, on a disk whose syncs take 5 ms.
//!
//! A preloaded library replaces each sync by a pause. The broker is embedded.

use std::fs;
use std::num::NonZero;
use std::thread;

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use tempfile::TempDir;

use crate::archive::shell;
use crate::arguments::Arguments;
use crate::report::Report;

pub(crate) const NAME: &str = "archive, slow syncs";

const LIBRARY: &str = "#include <unistd.h>\nint fsync(int file) { return usleep(5000); }\n";

pub(crate) fn run(arguments: &Arguments, report: &mut Report) {
    let partitions = arguments.scaled(320);
    let builder = EmbeddedCluster::builder().version(BrokerVersion::V4_4);
    let cluster = builder.topic("t", partitions, 1).start().unwrap();
    for partition in 0..partitions {
        let values = (0..100).map(|number| format!("{number:0100}"));
        cluster.produce("t", partition, values).unwrap();
    }
    let folder = TempDir::new().unwrap();
    fs::write(folder.path().join("slow.c"), LIBRARY).unwrap();
    shell(&folder, "cc -std=gnu23 -shared -fPIC slow.c -o slow.so");
    // Returns the seconds and the peak KiB.
    let archive = |more: &str| {
        let topic = format!("--bootstrap-server {} --topic t", cluster.bootstrap()[0]);
        let measured = "LD_PRELOAD=$PWD/slow.so command time -f %M -o peak";
        let (seconds, _) = shell(
            &folder,
            &format!("{measured} \"$KZC\" archive files {topic} {more}"),
        );
        let (_, peak) = shell(&folder, "rm -r files && cat peak");
        (seconds, peak.trim().parse::<f64>().unwrap())
    };
    let cores = thread::available_parallelism().map_or(1, NonZero::get);
    for _ in 0..arguments.rounds {
        let (seconds, peak) = archive("");
        let (of_32, _) = archive("--streams 32");
        let (_, of_cores) = archive(&format!("--streams {cores}"));
        report.add(NAME, "s", seconds);
        report.add(NAME, "time, default / 32 streams", seconds / of_32);
        report.add(
            NAME,
            "memory, default / a stream for each core",
            peak / of_cores,
        );
    }
}
