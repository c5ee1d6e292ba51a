//! Jobs that had nothing to do, and join their group later.

use crate::monitoring::ConnectorState;
use crate::tests::kit::*;
use crate::tests::simulator::spawn;

#[test]
fn a_second_seek_waits_for_the_join() {
    simulate(|| {
        let cluster = start(modern().version(BrokerVersion::V2_3), 2);
        let config = config(&cluster).stop_at_end(true);
        assert_eq!(join(config.clone()).1.count(), 4);
        let (connector, stream) = join(config);
        assert_eq!(connector.state(), ConnectorState::Created);
        cluster.sessions.with(|it| it.round_trip = millis(20));
        let seeks = [0, 1].map(|partition| {
            let connector = connector.clone();
            spawn(move || connector.seek(&orders(partition), 0))
        });
        for seek in seeks {
            seek.join().unwrap().unwrap();
        }
        assert_eq!(stream.map(Result::unwrap).count(), 4);
    });
}
