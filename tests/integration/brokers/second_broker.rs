//! Decisions that need a second broker, because the first one can be cut off from its cluster.

use kafka_zk_consumer::embedded::BrokerVersion;

use crate::kit::two_brokers::*;
use crate::kit::*;

#[test]
fn jobs_and_resets_use_the_end_of_the_real_leader() {
    let cluster = split(BrokerVersion::V4_4);
    let kzc = Operator::of_brokers(&cluster.servers());
    for round in 0..ROUNDS {
        let group = format!("g{round}");
        let config = broker_config(&cluster.servers(), &group);
        assert_eq!(run_job_on(config.clone(), TOPIC).0, values(0, 0..5));
        kzc.groups(&format!(
            "reset-offsets {group} --topic orders --to-latest --execute"
        ));
        let stored = coordinated_offsets(&cluster.servers()[1..], &group, TOPIC, 1);
        assert_eq!(stored, [Some(5)]);
    }
}

#[test]
fn produce_finds_the_real_leader() {
    let cluster = split(BrokerVersion::V4_4);
    let kzc = Operator {
        options: format!("--bootstrap-server {}", cluster.servers().join(",")),
    };
    for _ in 0..ROUNDS {
        let (_, stderr) = kzc.run("produce --topic orders", "a\n", 0);
        assert!(!stderr.contains("retrying"), "{stderr}");
    }
    let end = cluster.describe().partition(TOPIC, 0).unwrap().log_end;
    assert_eq!(usize::try_from(end).unwrap(), 5 + ROUNDS);
}
