//! Members that have begun their group, and lose its offsets.

use std::assert_matches;

use crate::configuration::AutoOffsetReset;
use crate::events::POSSIBLE_LOSS;
use crate::support::observe_log;
use crate::tests::kit::*;

#[test]
fn the_first_member_reports_once_what_it_skips() {
    in_each_kind_of_group(|cluster, config| {
        let config = config.auto_offset_reset(AutoOffsetReset::Largest);
        let (connector, mut stream) = begin_group(named(config.clone(), "a"));
        during_outage(cluster, || {
            delete_offset(cluster);
            cluster.produce(TOPIC, 0, ["2", "3", "4"]).unwrap();
        });
        let counts = vec![(orders(0), 3)];
        assert_eq!(
            skips(&connector),
            [Event::BacklogSkipped {
                counts,
                is_possible_loss: true
            }]
        );
        let _second = join(named(config, "b"));
        sleep(seconds(10));
        // An operator may have deleted the offsets to skip those messages.
        cluster.produce(TOPIC, 0, ["5"]).unwrap();
        assert_eq!(take(&mut stream, 1), ["5"]);
        assert_eq!(skips(&connector), []);
    });
}

#[test]
fn a_member_reports_a_partition_that_it_had_given_up() {
    in_each_kind_of_group(|cluster, config| {
        let config = config.auto_offset_reset(AutoOffsetReset::Largest);
        let (connector, _stream) = begin_group(named(config.clone(), "b"));
        let (other, _other_stream) = join(named(config.clone(), "a"));
        sleep(seconds(10));
        assert_eq!(connector.owned_partitions(), []);
        during_outage(cluster, || {
            other.shutdown();
            delete_offset(cluster);
            cluster.produce(TOPIC, 0, ["2"]).unwrap();
        });
        let counts = vec![(orders(0), 1)];
        assert_eq!(
            skips(&connector),
            [Event::BacklogSkipped {
                counts,
                is_possible_loss: true
            }]
        );
    });
}

#[test]
fn a_strict_job_reports_a_possible_loss_and_succeeds() {
    in_each_kind_of_group(|cluster, config| {
        let config = config
            .auto_offset_reset(AutoOffsetReset::Largest)
            .stop_at_end(true)
            .fail_on_data_loss(true);
        let connector = connect(config.stop_wait(seconds(600)));
        connector.commit_offsets_for([(orders(0), 1)]).unwrap();
        let stream = connector.create_message_stream(TOPIC).unwrap();
        sleep(seconds(1));
        let (sender, losses) = crossbeam_channel::unbounded();
        let record_loss = move |record: &log::Record<'_>| {
            if record.target() == POSSIBLE_LOSS {
                sender.send(record.args().to_string()).unwrap();
            }
        };
        observe_log(record_loss, || {
            during_outage(cluster, || delete_offset(cluster))
        });
        assert_eq!(stream.map(Result::unwrap).count(), 0);
        let losses = Vec::from_iter(losses.try_iter());
        assert_matches!(&losses[..], [it] if it.contains("passes over 1 messages"));
    });
}

#[test]
fn a_quiet_log_has_no_skip_to_report() {
    in_each_kind_of_group(|cluster, config| {
        let config = config.auto_offset_reset(AutoOffsetReset::Largest);
        let (connector, mut stream) = begin_group(config);
        during_outage(cluster, || delete_offset(cluster));
        cluster.produce(TOPIC, 0, ["2"]).unwrap();
        assert_eq!(take(&mut stream, 1), ["2"]);
        assert_eq!(skips(&connector), []);
    });
}

#[test]
fn an_outage_that_keeps_the_offsets_skips_nothing() {
    in_each_kind_of_group(|cluster, config| {
        let config = config.auto_offset_reset(AutoOffsetReset::Largest);
        let (connector, mut stream) = begin_group(config);
        during_outage(cluster, || _ = cluster.produce(TOPIC, 0, ["2"]).unwrap());
        assert_eq!(take(&mut stream, 1), ["2"]);
        assert_eq!(skips(&connector), []);
    });
}

/// Starts the first member, which skips the two old messages without a report, and stores that start.
fn begin_group(config: ConsumerConfigBuilder) -> (ConsumerConnector, MessageStream) {
    let (connector, stream) = join(config);
    sleep(seconds(5));
    assert_no_warning(&connector);
    (connector, stream)
}

/// Deletes the offset in ZooKeeper, or lets that in Kafka expire.
fn delete_offset(cluster: &SimulatedCluster) {
    let session = cluster.zookeeper().local_session();
    if session.delete(&offset_path(GROUP, TOPIC, 0), None).is_err() {
        cluster.age_offsets(seconds(8 * 24 * 3600)).unwrap();
    }
}

fn skips(connector: &ConsumerConnector) -> Vec<Event> {
    let mut warnings = warnings(connector);
    warnings.retain(|it| matches!(it, Event::BacklogSkipped { .. }));
    warnings
}
