//! The meaning of `queued.max.message.chunks`.

use crate::tests::kit::*;

#[test]
fn one_response_exceeds_the_limit_and_then_fetching_stops() {
    simulate(|| {
        let cluster = start(modern(), 50);
        let (connector, _stream) = join(config(&cluster).queued_max_message_chunks(2));
        let queued = || connector.stats().partitions[0].queued_chunks;
        sleep(seconds(1));
        assert_eq!(queued(), 50);
        cluster.produce(TOPIC, 0, ["2"]).unwrap();
        sleep(seconds(1));
        assert_eq!(queued(), 50);
    });
}
