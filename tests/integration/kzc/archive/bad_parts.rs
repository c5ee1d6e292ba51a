//! A bad broker, topic or partition stops only itself, and the error has its cause.

use kafka_zk_consumer::embedded::BrokerVersion::V4_4;

use super::fixture::Archive;
use crate::members::*;

#[test]
fn a_first_run_defers_the_start_of_an_unreachable_log() {
    for (start, offsets) in [
        (&[][..], &[1, 2, 3][..]),
        (&["--from-time", "1970-01-10"], &[2, 3]),
    ] {
        let mut archive = Archive::new(V4_4, 1, 0);
        archive.cluster = quick_cluster().version(V4_4).brokers(3).start().unwrap();
        let cluster = &archive.cluster;
        cluster
            .create_assigned_topic(TOPIC, &[vec![0], vec![2]])
            .unwrap();
        for partition in 0..2 {
            archive.add_days(partition, 4, 100);
            cluster.set_log_start(TOPIC, partition, 1).unwrap();
        }
        cluster.stop(2).unwrap();
        let (status, _, stderr) =
            archive.run(&[start, &["--property", "stop.wait.ms=1000"]].concat());
        assert!(
            status == 1 && stderr.contains("orders/1: no leader"),
            "{stderr}"
        );
        assert_eq!(archive.offsets(0), offsets);
        cluster.restart(2).unwrap();
        assert_eq!((archive.run(&[]).0, archive.verify(&[]).0), (0, 0));
        assert_eq!(archive.offsets(1), offsets);
    }
}
