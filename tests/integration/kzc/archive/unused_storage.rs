//! `--from-group` with a group that has an offset in each storage, but uses only one.

use kafka_zk_consumer::embedded::BrokerVersion::V0_8_2;

use super::fixture::Archive;
use crate::kit::kafka_offsets::in_kafka;
use crate::kit::*;

#[test]
fn an_archive_starts_at_the_offset_of_a_member() {
    let only_kafka = ["offsets.storage=kafka", "dual.commit.enabled=false"];
    for (label, properties, kafka_offset, zookeeper_offset, start) in [
        ("the znode is ahead", &only_kafka[..], 2, 9, Some(2)),
        ("the znode is behind", &only_kafka, 9, 2, Some(9)),
        ("dual commits", &["offsets.storage=kafka"], 2, 9, Some(9)),
        ("the group", &["group.id=g"], 9, 2, Some(2)),
        ("no settings", &[], 9, 2, None),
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
        match start {
            Some(start) => {
                assert_eq!((status, &*stderr), (0, ""));
                assert_eq!(archive.offsets(0), Vec::from_iter(start..10));
            }
            None => assert!(
                status == 1 && stderr.contains("offsets.storage"),
                "{stderr}"
            ),
        }
    }
}
