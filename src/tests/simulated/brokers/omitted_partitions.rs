//! Jobs, lookups and resets that begin while the brokers omit partitions. Broker 0 lists the partitions 0 and 3.

use std::assert_matches;

use super::starting_clusters::{PHASE, SKIPPING_LIST, count, outcome, starting, without_zookeeper};
use crate::admin::{GroupAdmin, ResetPlan, ResetTarget, TopicSelection};
use crate::consumer::Topics;
use crate::job::LeftOut;
use crate::protocol::MetadataResponse;
use crate::scan::list;
use crate::tests::kit::old_logs::system_time;
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::tests::simulator::{StartPhase, edit_responses};
use crate::{Error, TopicFilter, TopicScan};

/// `stop.wait.ms`.
const WAIT: Duration = seconds(40);

const WAITING: &str = "the brokers omit orders/1, as they do at their start; waiting";
const CONTINUING: &str = "continuing without orders/1";

#[test]
fn a_job_and_a_lookup_wait_until_the_list_is_whole() {
    let log = warnings_of(|| {
        simulate(|| {
            let cluster = with_omitted_partitions();
            let [job, other] = [0; 2].map(|_| connect(job_config(&cluster)));
            let reader = spawn(move || count(job.create_message_stream(TOPIC).unwrap()));
            let lookup = spawn(move || other.describe_topics(TOPIC).unwrap());
            sleep(WAIT - seconds(2));
            cluster.finish_start();
            assert_eq!(reader.join().unwrap(), 12);
            assert_eq!(lookup.join().unwrap()[TOPIC].partitions.len(), 6);
        });
    });
    assert!(log.contains(WAITING) && !log.contains(CONTINUING), "{log}");
}

#[test]
fn a_filter_gets_the_topics_that_appear_during_the_wait() {
    simulate(|| {
        let cluster = with_omitted_partitions();
        cluster.create_assigned_topic("other", &[vec![2]]).unwrap();
        cluster.produce("other", 0, ["0"]).unwrap();
        let connector = connect(job_config(&cluster));
        let reader = spawn(move || {
            let filter = TopicFilter::whitelist("o.*").unwrap();
            let streams = connector.create_message_streams_by_filter(&filter, 1);
            count(streams.unwrap().remove(0))
        });
        sleep(PHASE);
        cluster.finish_start();
        assert_eq!(reader.join().unwrap(), 13);
    });
}

#[test]
fn a_partition_that_stays_omitted_delays_a_connector_once() {
    for limit in [seconds(5), seconds(90)] {
        println!("stop.wait.ms: {limit:?}");
        let log = warnings_of(|| {
            simulate(move || {
                let cluster = with_omitted_partitions();
                let connector = connect(job_config(&cluster).stop_wait(limit));
                let (topics, took) = timed(|| connector.describe_topics(TOPIC).unwrap());
                assert_eq!(topics[TOPIC].partitions, [orders(0), orders(3)]);
                assert!((limit..limit + seconds(1)).contains(&took), "{took:?}");
                let (stream, took) = timed(|| connector.create_message_stream(TOPIC).unwrap());
                assert!(took < seconds(10), "{took:?}");
                assert_eq!(outcome(stream), (4, vec![orders(1)]));
            });
        });
        assert!(log.contains(CONTINUING), "{log}");
        assert!(
            log.contains("start its broker, or exclude the topic"),
            "{log}"
        );
    }
}

#[test]
fn the_advice_after_a_slow_start_reads_the_omitted_messages() {
    let log = warnings_of(|| {
        simulate(|| {
            let cluster = with_omitted_partitions();
            let run_job = || {
                let connector = connect(job_config(&cluster));
                let messages = outcome(connector.create_message_stream(TOPIC).unwrap());
                connector.shutdown();
                messages
            };
            assert_eq!(run_job(), (4, vec![orders(1)]));
            cluster.finish_start();
            assert_eq!(run_job(), (8, vec![]));
        });
    });
    let advice = "if they were starting, run again";
    assert!(log.contains(advice), "{log}");
}

#[test]
fn a_job_that_accepts_losses_only_warns() {
    let log = warnings_of(|| {
        simulate(|| {
            let cluster = with_omitted_partitions();
            let (_connector, stream) = join(job_config(&cluster).fail_on_data_loss(false));
            assert_eq!(count(stream), 4);
        });
    });
    assert!(log.contains(CONTINUING), "{log}");
}

#[test]
fn a_shutdown_or_a_time_limit_fails_the_wait() {
    type Ending = fn(&ConsumerConnector);
    let rows: [(&str, Ending); 2] = [
        ("a shutdown", ConsumerConnector::shutdown),
        ("a time limit", |it| it.stop_after(seconds(1)).unwrap()),
    ];
    for (label, end) in rows {
        println!("{label}");
        simulate(move || {
            let cluster = with_omitted_partitions();
            let connector = connect(job_config(&cluster));
            let (job, other) = (connector.clone(), connector.clone());
            let start = spawn(move || job.create_message_stream(TOPIC).unwrap_err());
            let lookup = spawn(move || other.describe_topics(TOPIC).unwrap_err());
            sleep(PHASE);
            let (errors, took) = timed(|| {
                end(&connector);
                [start, lookup].map(|it| it.join().unwrap())
            });
            assert_matches!(errors, [Error::Closed, Error::Closed]);
            assert!(took < seconds(2), "{took:?}");
        });
    }
}

#[test]
fn a_listing_names_what_it_leaves_out_after_one_wait() {
    simulate(|| {
        let cluster = with_omitted_partitions();
        let connector = connect(job_config(&cluster));
        let topics = Topics::from([TOPIC, "missing"]);
        let known = |_: &str, _: &_| vec![orders(3), orders(5)];
        let (listing, took) = timed(|| list(&connector, &topics, &[], known).unwrap());
        assert!((WAIT..WAIT + seconds(1)).contains(&took), "{took:?}");
        assert_eq!(listing.partitions(), [orders(0), orders(3)]);
        let [LeftOut::Missing(topic, _), LeftOut::Omitted(first)] = &listing.left_out[..] else {
            panic!("{listing:?}");
        };
        assert_eq!((topic.as_str(), first), ("missing", &orders(1)));
    });
}

#[test]
fn a_reader_of_ranges_never_waits() {
    simulate(|| {
        let cluster = with_omitted_partitions();
        let config = without_zookeeper(&cluster).build().unwrap();
        let connector = ConsumerConnector::connect_without_group(config).unwrap();
        let ((), took) = timed(|| {
            let streams = connector.create_message_streams_for_ranges([(orders(3), 0..2)], 1);
            connector.describe_topics(TOPIC).unwrap();
            assert_eq!(count(streams.unwrap().remove(0)), 2);
        });
        assert!(took < seconds(5), "{took:?}");
    });
}

#[test]
fn a_scan_outlasts_an_election_after_a_futile_wait() {
    simulate(|| {
        let cluster = with_omitted_partitions();
        cluster.finish_start();
        let _tap = edit_responses(|response: &mut MetadataResponse| {
            for topic in &mut response.topics {
                topic.partitions.retain(|it| it.partition != 1);
            }
        });
        let config = without_zookeeper(&cluster).stop_wait(WAIT);
        let scan = TopicScan::new(TOPIC).since(system_time(0));
        let reader = spawn(move || outcome(scan.open(config).unwrap()));
        sleep(PHASE);
        cluster.stop(2).unwrap();
        sleep(WAIT);
        cluster.restart(2).unwrap();
        assert_eq!(reader.join().unwrap(), (10, vec![orders(1)]));
    });
}

#[test]
fn a_reset_of_a_new_group_needs_all_or_named_partitions() {
    simulate(|| {
        let cluster = with_omitted_partitions();
        let admin = GroupAdmin::connect(&without_zookeeper(&cluster).build().unwrap()).unwrap();
        let error = plan(&admin, "orders").unwrap_err().to_string();
        assert!(error.contains("the brokers omit orders/1"), "{error}");
        admin.reset(&plan(&admin, "orders:0,3").unwrap()).unwrap();

        cluster.finish_start();
        admin.reset(&plan(&admin, "orders").unwrap()).unwrap();
        let connector = connect(job_config(&cluster).set("auto.offset.reset", "largest"));
        assert_eq!(count(connector.create_message_stream(TOPIC).unwrap()), 12);
    });
}

fn with_omitted_partitions() -> SimulatedCluster {
    starting(SKIPPING_LIST, StartPhase::OwnPartitions)
}

fn job_config(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    without_zookeeper(cluster).stop_at_end(true).stop_wait(WAIT)
}

/// Plans to reset a `selection`, as `--topic` has it, to the start of its logs.
fn plan(admin: &GroupAdmin, selection: &str) -> Result<ResetPlan, Error> {
    let topics: [TopicSelection; 1] = [selection.parse().unwrap()];
    admin.plan_reset_or_create(GROUP, &topics, &ResetTarget::Earliest, false)
}
