//! Streams that wait for `consumer.timeout.ms`.

use std::assert_matches;

use crate::StreamError;
use crate::tests::kit::*;

const TIMEOUT: Duration = seconds(5);

/// The silence outlasts a connection of the fetcher, and in a broker group also the lease.
#[test]
fn a_silent_broker_causes_timeouts_until_it_heals() {
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V4_4] {
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            let (_connector, mut stream) = join(config(&cluster).consumer_timeout(Some(TIMEOUT)));
            assert_eq!(take(&mut stream, 2), ["0", "1"]);
            // A member that has lost its lease continues at the stored offset.
            stream.commit().unwrap();

            cluster.disturb(0, ConnectionFault::Silence).unwrap();
            let end = now() + seconds(60);
            while now() < end {
                let (result, took) = timed(|| stream.next());
                assert_matches!(
                    result,
                    Some(Err(StreamError::Timeout)),
                    "{version:?}: {result:?}"
                );
                let on_time = TIMEOUT..TIMEOUT + millis(100);
                assert!(on_time.contains(&took), "{version:?}: {took:?}");
            }

            cluster.heal(0).unwrap();
            cluster.produce(TOPIC, 0, ["2"]).unwrap();
            // The member can need several timeouts to connect and join again.
            let message = stream.take(12).find_map(Result::ok).unwrap();
            assert_eq!(message.offset(), 2, "{version:?}");
        });
    }
}
