//! Logs that are replaced or added while a member gets no error.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::TopicFilter;
use crate::cluster::TopicId;
use crate::configuration::AutoOffsetReset;
use crate::protocol::{ApiVersionsResponse, MetadataResponse};
use crate::tests::kit::two_brokers::*;
use crate::tests::kit::*;
use crate::tests::simulator::edit_responses;

#[test]
fn a_partition_that_was_not_fetched_notices_a_new_topic() {
    simulate(|| {
        let cluster = cluster_on(&[0]);
        write(&cluster, 0..5);
        let connector = connect(settings(&cluster));
        let mut stream = only_stream(&connector, TOPIC);
        take(&mut stream, 5);
        connector.pause(&[orders(0)]).unwrap();
        sleep(seconds(1));
        recreate(&cluster, 100..108);
        connector.resume(&[orders(0)]).unwrap();
        assert_eq!(take(&mut stream, 8), values(0, 100..108));
    });
}

#[test]
fn a_failed_check_of_the_topic_id_skips_and_repeats_nothing() {
    let omit: fn(&mut MetadataResponse) = |it| it.topics.clear();
    let outdate = |it: &mut MetadataResponse| {
        it.topic_ids = [(TOPIC.into(), TopicId::new(7).unwrap())].into()
    };
    for (label, edit, is_new) in [("no topic", omit, true), ("an old id", outdate, false)] {
        println!("{label}");
        simulate(move || {
            let cluster = cluster_on(&[0]);
            write(&cluster, 0..5);
            // As with Kafka 2.8 and 3.0, topics have ids, and a fetch has only their names.
            let _tap = edit_responses(|response: &mut ApiVersionsResponse| {
                for api in &mut response.api_versions {
                    api.max_version = api.max_version.min(12);
                }
            });
            let (connector, mut stream) = join(settings(&cluster));
            take(&mut stream, 5);
            connector.pause(&[orders(0)]).unwrap();
            sleep(millis(1500));
            if is_new {
                recreate(&cluster, 100..108);
            } else {
                write(&cluster, 100..108);
            }
            let is_first = AtomicBool::new(true);
            let _tap = edit_responses(move |response: &mut MetadataResponse| {
                if is_first.swap(false, Ordering::SeqCst) {
                    edit(response);
                }
            });
            connector.resume(&[orders(0)]).unwrap();
            assert_eq!(take(&mut stream, 8), values(0, 100..108));
        });
    }
}

#[test]
fn a_member_leaves_a_leader_that_is_cut_off() {
    simulate(|| {
        let cluster = cluster_on(&[1, 0]);
        write(&cluster, 0..1);
        let config = settings(&cluster).metadata_max_age(millis(500));
        let mut stream = only_stream(&connect(config), TOPIC);
        take(&mut stream, 1);
        cluster.set_isolated(1, true).unwrap();
        write(&cluster, 1..5);
        assert_eq!(take(&mut stream, 4), values(0, 1..5));
    });
}

#[test]
fn a_leader_that_is_cut_off_resets_no_offset() {
    simulate(|| {
        let cluster = cluster_on(&[1, 0]);
        write(&cluster, 0..10);
        cluster.set_isolated(1, true).unwrap();
        write(&cluster, 10..20);
        let healthy = |group| broker_config(&cluster.servers()[..1], group);
        let stale_first = Vec::from_iter(cluster.servers().into_iter().rev());
        // The member chooses the broker for its metadata at random.
        for (round, group) in (20..).zip(["a", "b", "c", "d", "e", "f", "g", "h"]) {
            if round % 2 == 0 {
                run_job(healthy(group));
            } else {
                // This offset has no leader epoch.
                connect(healthy(group))
                    .commit_offsets_for([(orders(0), round.into())])
                    .unwrap();
            }
            let connector = connect(broker_config(&stale_first, group));
            let mut stream = only_stream(&connector, TOPIC);
            write(&cluster, round..round + 1);
            assert_eq!(take(&mut stream, 1), values(0, round..round + 1));
        }
    });
}

#[test]
fn a_running_member_reads_a_recreated_topic_from_its_start() {
    // The new log is shorter, as long, and longer than the position.
    for (count, reset) in [(3, "largest"), (5, "none"), (8, "largest")] {
        println!("{count} new messages, auto.offset.reset={reset}");
        simulate(move || {
            let cluster = cluster_on(&[0]);
            write(&cluster, 0..5);
            let config = settings(&cluster).set("auto.offset.reset", reset);
            let connector = connect(config.metadata_max_age(seconds(1)));
            connector.commit_offsets_for([(orders(0), 0)]).unwrap();
            let mut stream = only_stream(&connector, TOPIC);
            assert_eq!(take(&mut stream, 5), values(0, 0..5));
            recreate(&cluster, 100..100 + count);
            // Messages of the new topic can come before its first one, if no request has failed in between.
            let first = numbered(0, 100);
            while value(&next(&mut stream).unwrap()) != first {}
            assert_eq!(
                take(&mut stream, usize::try_from(count - 1).unwrap()),
                values(0, 101..100 + count)
            );
            wait_for_event(&connector.events(), "the report", is_recreated);
        });
    }
}

#[test]
fn a_running_member_reads_new_partitions_and_topics_whole() {
    simulate(|| {
        let cluster = cluster_on(&[0]);
        write(&cluster, 0..3);
        let config = settings(&cluster)
            .auto_offset_reset(AutoOffsetReset::Largest)
            .auto_commit_enable(false);
        let connector = connect(config.metadata_max_age(millis(500)));
        let filter = TopicFilter::whitelist("orders.*").unwrap();
        let reader = Reader::start([connector.create_message_stream(filter).unwrap()]);
        cluster.add_partitions(TOPIC, 2).unwrap();
        cluster.produce(TOPIC, 1, values(1, 0..5)).unwrap();
        cluster.create_topic("orders2", 1, 1).unwrap();
        cluster.produce("orders2", 0, values(0, 0..4)).unwrap();
        reader.until_count("orders2", 4);
        reader.until_count(TOPIC, 5);
        assert_eq!(
            (reader.offsets(TOPIC, 0), reader.offsets(TOPIC, 1)[0]),
            (vec![], 0)
        );
    });
}
