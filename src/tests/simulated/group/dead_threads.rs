//! The shutdown after the death of a thread. A real panic would fail a simulation; `tests::panicking_logger` has those.

use std::assert_matches;

use crate::monitoring::ConnectorState;
use crate::sync::random;
use crate::tests::kit::*;
use crate::tests::simulator::{interrupt_after, spawn};
use crate::{Error, StreamError};

#[test]
fn a_death_at_any_step_ends_the_stream_and_loses_nothing() {
    for version in [BrokerVersion::V2_3, BrokerVersion::V4_4] {
        for most_steps in [30, 300, 1000, 3000, 10_000] {
            simulate(move || {
                let cluster = start(modern().version(version), 1);
                let connector = connect(config(&cluster));
                let dying = connector.clone();
                let death = spawn(move || {
                    interrupt_after(random() % most_steps);
                    kill_thread(&dying);
                });
                let mut read = 0;
                let errors = match connector.create_message_stream(TOPIC) {
                    Ok(stream) => {
                        let (messages, errors): (Vec<_>, Vec<_>) = stream.partition(Result::is_ok);
                        read = i64::try_from(messages.len()).unwrap();
                        errors
                            .into_iter()
                            .map(|it| Error::from(it.unwrap_err()))
                            .collect()
                    }
                    Err(error) => vec![error],
                };
                assert_eq!(errors.len(), 1, "{errors:?}");
                assert!(errors[0].chain().contains("thread victim"), "{errors:?}");
                assert!(!errors[0].is_retriable());
                death.join().unwrap();
                cluster.produce(TOPIC, 0, ["2"]).unwrap();
                assert!(first_offset(&cluster) <= read);
                connector.events().for_each(drop);
                assert_eq!(connector.state(), ConnectorState::ShutDown);
            });
        }
    }
}

#[test]
fn chosen_partitions_get_no_commit_after_a_death() {
    simulate(|| {
        let cluster = start(modern().version(BrokerVersion::V2_3), 1);
        let connector = connect(config(&cluster));
        let mut streams = connector
            .create_message_streams_for([orders(0)], 2)
            .unwrap();
        sleep(seconds(1));
        take(&mut streams[0], 2);
        kill_thread(&connector);
        for stream in &mut streams {
            let rest = Vec::from_iter(stream);
            assert_matches!(rest[..], [Err(StreamError::ThreadFailed { .. })]);
        }
        assert_eq!(first_offset(&cluster), 0);
    });
}

#[test]
fn a_death_fails_a_commit_that_is_under_way() {
    for version in [BrokerVersion::V2_3, BrokerVersion::V4_4] {
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            let (connector, mut stream) = join(config(&cluster).auto_commit_enable(false));
            take(&mut stream, 2);
            let dying = connector.clone();
            // No release can precede this commit.
            connector.set_commit_hook(move |_| {
                kill_thread(&dying);
                Ok(())
            });
            stream.commit().unwrap_err();
            connector.shutdown();
            assert_eq!(first_offset(&cluster), 0);
        });
    }
}

fn kill_thread(connector: &ConsumerConnector) {
    let failure = &connector.core.delivery.context.failure;
    failure.record("victim", &"on purpose");
}

/// Returns where the next member starts.
fn first_offset(cluster: &EmbeddedCluster) -> i64 {
    join(config(cluster)).1.next().unwrap().unwrap().offset()
}
