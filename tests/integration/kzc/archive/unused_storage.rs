//! `--from-group` with a group that has an offset in each storage, but uses only one.

use kafka_zk_consumer::embedded::BrokerVersion::V0_8_2;

use super::fixture::Archive;
use crate::kit::kafka_offsets::in_kafka;
use crate::kit::*;

#[test]
fn a_start_in_the_unused_storage_passes_quiet() {
    let warning = "warning: group g in orders/0: starting from offset 9 in the unused storage, \
                   not from 2; -v lists any other such partitions of the topic\n";
    let only_kafka = ["offsets.storage=kafka", "dual.commit.enabled=false"];
    for (label, properties, kafka_offset, zookeeper_offset, expected) in [
        ("the znode is ahead", &only_kafka[..], 2, 9, warning),
        ("the znode is behind", &only_kafka, 9, 2, ""),
        ("dual commits", &["offsets.storage=kafka"], 2, 9, ""),
        ("no explicit storage", &[], 9, 2, ""),
    ] {
        println!("{label}");
        let archive = Archive::new(V0_8_2, 1, 10);
        for (config, offset) in [
            (in_kafka(&archive.cluster), kafka_offset),
            (steady_config(&archive.cluster, "g"), zookeeper_offset),
        ] {
            connect(config)
                .commit_offsets_for([(orders(0), offset)])
                .unwrap();
        }
        let mut words = vec!["--from-group", "g", "--quiet"];
        words.extend(properties.iter().flat_map(|it| ["--property", it]));
        let (status, _, stderr) = archive.run(&words);
        assert_eq!((status, &*stderr), (0, expected));
        assert_eq!(archive.offsets(0), [9]);
    }
}
