//! The total lag on the page of `stats`, which must be unknown instead of too low.

use crate::RebalanceListener;
use crate::tests::kit::*;

include!("../../../../tests/integration/manual/blocks/lag.rs");

#[test]
fn the_total_is_unknown_while_zookeeper_is_stopped() {
    for has_listener in [false, true] {
        simulate(move || {
            let cluster = start(modern().version(BrokerVersion::V0_8_2), 2);
            let connector = connect(config(&cluster));
            if has_listener {
                connector.set_rebalance_listener(SlowOnLost).unwrap();
            }
            let _stream = connector.create_message_stream(TOPIC).unwrap();
            sleep(seconds(1));
            print_positions(&connector.stats());

            cluster.sessions.with(|it| it.disconnect(0, 0, 20_000));
            let mut totals = Vec::new();
            for _ in 0..400 {
                totals.push(total_lag(&connector.stats()));
                sleep(millis(100));
            }
            totals.dedup();
            assert_eq!(totals, [Some(4), None, Some(4)], "listener: {has_listener}");
        });
    }
}

#[test]
fn one_partition_without_an_end_makes_the_total_unknown() {
    simulate(|| {
        let cluster = start(modern().brokers(2), 2);
        cluster.stop(1).unwrap();
        let (connector, _stream) = join(config(&cluster));
        sleep(seconds(5));
        assert_eq!(total_lag(&connector.stats()), None);
        cluster.restart(1).unwrap();
        sleep(seconds(15));
        assert_eq!(total_lag(&connector.stats()), Some(4));
    });
}

/// During `on_lost`, the list of partitions is already empty, but `is_consuming` is still true.
struct SlowOnLost;

impl RebalanceListener for SlowOnLost {
    fn on_lost(&mut self, _: &[TopicPartition]) {
        sleep(seconds(2));
    }
}
