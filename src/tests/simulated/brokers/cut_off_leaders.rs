//! Leaders that are cut off from their cluster, and too old for leader epochs.

use crate::tests::simulated::harness::*;

#[test]
fn an_offset_past_the_log_of_a_cut_off_leader_is_not_reset() {
    simulate(|| {
        let cluster =
            SimulatedCluster::start(EmbeddedCluster::builder().brokers(3).topic(TOPIC, 1, 2));
        cluster.produce(TOPIC, 0, ["0"]).unwrap();
        let (connector, mut stream) = join(config(&cluster));
        assert_eq!(take(&mut stream, 1), ["0"]);
        cluster.set_isolated(0, true).unwrap();
        cluster.produce(TOPIC, 0, ["1", "2"]).unwrap();
        connector.seek(&orders(0), 2).unwrap();
        assert_eq!(take(&mut stream, 1), ["2"]);
    });
}
