//! The example `probes` under faults, compared with the two values of the statistics that make bad probes.

use std::sync::Arc;

use crate::runtime::{JoinHandle, spawn};
use crate::tests::kit::*;

const LIMIT: Duration = seconds(10);

#[test]
fn a_service_without_a_stream_is_live_but_not_ready() {
    let probe = block::SharedProbe::default();
    assert!(probe.is_live() && !probe.is_ready());
}

#[test]
fn both_probes_pass_in_a_backlog_with_slow_batches() {
    in_each_kind_of_group(|cluster, config| {
        cluster.produce(TOPIC, 0, ["late"; 20]).unwrap();
        let service = ProbedService::start(config.max_poll_records(1), LIMIT - seconds(2));
        service.assert_healthy_for(LIMIT * 3);
        assert!(!service.connector.stats().has_caught_up());
        service.stop();
    });
}

#[test]
fn both_probes_pass_despite_an_offline_partition() {
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V4_4] {
        simulate(move || {
            let cluster = start(modern().version(version).brokers(2), 2);
            cluster.stop(1).unwrap();
            let service = ProbedService::start(config(&cluster), Duration::ZERO);
            service.assert_healthy_for(LIMIT * 3);
            let stats = service.connector.stats();
            assert_eq!((stats.messages, stats.has_caught_up()), (2, false));
            service.stop();
        });
    }
}

#[test]
fn both_probes_pass_throughout_an_outage() {
    in_each_kind_of_group(|cluster, config| {
        let service = ProbedService::start(config, Duration::ZERO);
        let connector = service.connector.clone();
        let checks = spawn(move || {
            service.assert_healthy_for(seconds(120));
            service.stop();
        });
        sleep(seconds(1));
        during_outage(cluster, || assert!(!connector.stats().is_consuming));
        checks.join().unwrap();
    });
}

#[test]
fn a_handler_that_hangs_in_its_first_batch_is_not_live() {
    in_each_kind_of_group(|_, config| {
        let service = ProbedService::start(config, LIMIT * 2);
        service.assert_healthy_for(LIMIT - seconds(1));
        sleep(seconds(3));
        assert!(!service.probe.is_live());
        assert!(service.connector.stats().is_consuming);
        service.stop();
    });
}

struct ProbedService {
    connector: ConsumerConnector,
    probe: block::SharedProbe,
    thread: JoinHandle<()>,
}

impl ProbedService {
    fn start(config: ConsumerConfigBuilder, batch_time: Duration) -> Self {
        let (connector, stream) = join(config.consumer_timeout(None));
        let probe = block::SharedProbe::default();
        let shared = probe.clone();
        let thread = spawn(move || shared.run(stream, batch_time));
        Self {
            connector,
            probe,
            thread,
        }
    }

    #[track_caller]
    fn assert_healthy_for(&self, time: Duration) {
        for second in 0..time.as_secs() {
            sleep(seconds(1));
            assert!(self.probe.is_ready(), "in second {second}");
            assert!(self.probe.is_live(), "in second {second}");
        }
    }

    fn stop(self) {
        self.connector.shutdown();
        self.thread.join().unwrap();
    }
}

mod block {
    include!("../../../../tests/integration/manual/blocks/probes.rs");

    /// Exports the private items of the block.
    #[derive(Clone, Default)]
    pub(super) struct SharedProbe(super::Arc<Probe>);

    impl SharedProbe {
        pub(super) fn run(&self, stream: MessageStream, batch_time: Duration) {
            let store = |_: &[Message]| {
                super::sleep(batch_time);
                Ok(())
            };
            run(stream, &self.0, store).unwrap();
        }

        pub(super) fn is_ready(&self) -> bool {
            self.0.is_ready()
        }

        pub(super) fn is_live(&self) -> bool {
            self.0.is_live(super::LIMIT)
        }
    }

    /// Shadows the standard library, so that the unchanged block reads the simulated clock.
    mod std {
        pub(super) use ::std::error;

        pub(super) mod time {
            pub(crate) use std::time::Duration;

            #[derive(Clone, Copy)]
            pub(crate) struct Instant(std::time::Instant);

            impl Instant {
                pub(crate) fn now() -> Self {
                    Self(crate::sync::now())
                }

                pub(crate) fn elapsed(self) -> Duration {
                    crate::sync::now() - self.0
                }
            }
        }
    }
}
