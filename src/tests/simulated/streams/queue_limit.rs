//! The meaning of `queued.max.message.chunks`.

use crate::tests::kit::*;

#[test]
fn one_response_exceeds_the_limit_and_then_fetching_stops() {
    simulate(|| {
        let cluster = modern().brokers(1).topic(TOPIC, 50, 1).start().unwrap();
        let config = config(&cluster)
            .queued_max_message_chunks(2)
            .set("fetch.min.bytes", "1000000")
            .set("fetch.wait.max.ms", "400");
        let (connector, _stream) = join(config);
        // The fetcher gets its partitions one by one, so its first request can lack some. Write during a later request.
        sleep(seconds(1));
        for partition in 0..50 {
            cluster.produce(TOPIC, partition, ["0", "1"]).unwrap();
        }
        let queued = || connector.stats().partitions[0].queued_chunks;
        sleep(seconds(1));
        assert_eq!(queued(), 50);
        cluster.produce(TOPIC, 0, ["2"]).unwrap();
        sleep(seconds(1));
        assert_eq!(queued(), 50);
    });
}
