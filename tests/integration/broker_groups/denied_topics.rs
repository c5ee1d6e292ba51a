//! Brokers that deny access to a topic.

use kafka_zk_consumer::embedded::{AccessRight, Api, BrokerVersion};
use kafka_zk_consumer::monitoring::Event;

use super::{fault, kafka_4};
use crate::kit::*;
use crate::support::{LIMIT, wait_until};

#[test]
fn denied_topic_is_not_reported_as_missing() {
    let cluster = kafka_4().topic(TOPIC, 1, 1).start().unwrap();
    for _ in 0..1000 {
        cluster.spoil_response(0, Api::Metadata, fault(29)).unwrap();
    }
    let kzc = Operator::of_brokers(&cluster.servers());
    for words in [
        "consume --topic orders --exit-at-end",
        "consume --topic orders --partition 0",
        "groups reset-offsets g --topic orders --to-latest",
        "topics orders",
    ] {
        let (_, stderr) = kzc.run(words, "", 1);
        let reason = "deny access to topic orders; grant READ";
        assert!(stderr.contains(reason), "{words}: {stderr}");
    }
    let connector = connect(broker_config(&cluster.servers(), GROUP));
    let _stream = only_stream(&connector, TOPIC);
    assert!(events_so_far(&connector).any(|it| matches!(it, Event::TopicDenied { .. })));
}

#[test]
fn a_timeout_fails_if_a_denial_has_left_nothing_to_read() {
    let cluster = kafka_4()
        .topic(TOPIC, 1, 1)
        .topic("open", 1, 1)
        .start()
        .unwrap();
    cluster.produce("open", 0, ["a"]).unwrap();
    let kzc = Operator::of_brokers(&cluster.servers());
    let run = |words: &str, status| {
        let words = format!("{words} --topic orders --property consumer.timeout.ms=2000");
        let (_, stderr) = kzc.run(&words, "", status);
        assert_eq!(stderr.contains("read no message"), status == 1, "{stderr}");
    };
    run("consume", 0);
    cluster.set_denied(AccessRight::ReadTopic, TOPIC, true);
    for words in ["consume", "consume --partition 0"] {
        run(words, 1);
    }
    cluster.produce(TOPIC, 0, ["a"]).unwrap();
    run("perf", 1);
    run("perf --group g", 1);
    let both = "consume --topic open --topic orders --from-beginning --timeout-ms 2000";
    let (stdout, stderr) = kzc.run(both, "", 1);
    assert!(
        stdout == "a\n" && stderr.contains("kzc: orders/0 "),
        "{stderr}"
    );
    cluster.set_denied(AccessRight::DescribeTopic, TOPIC, true);
    run("consume", 1);
}

#[test]
fn a_group_with_a_filter_passes_a_topic_that_it_cannot_read() {
    let cluster = quick_cluster().version(BrokerVersion::V4_4);
    let cluster = cluster.topic("ours", 1, 1).topic("theirs", 1, 1);
    let cluster = cluster.start().unwrap();
    cluster.set_denied(AccessRight::ReadTopic, "theirs", true);
    let kzc = Operator::of_brokers(&cluster.servers());
    std::thread::scope(|scope| {
        for (filter, status) in [("ours|theirs --group a", 0), ("theirs --group b", 1)] {
            let (kzc, words) = (
                &kzc,
                format!("consume --whitelist {filter} --timeout-ms 2000 --quiet"),
            );
            scope.spawn(move || {
                let (_, stderr) = kzc.run(&words, "", status);
                assert_eq!(stderr.is_empty(), status == 0, "{words}: {stderr}");
            });
        }
    });
}

#[test]
fn a_timeout_with_a_filter_fails_only_if_all_is_denied() {
    let cluster = quick_cluster().version(BrokerVersion::V2_3);
    let cluster = cluster
        .topic("ours", 2, 1)
        .topic("theirs", 2, 1)
        .start()
        .unwrap();
    cluster.set_denied(AccessRight::DescribeTopic, "theirs", true);
    let kzc = Operator::of(&cluster);
    std::thread::scope(|scope| {
        for (topics, status) in [
            ("--whitelist ours|theirs", 0),
            ("--blacklist other", 0),
            ("--whitelist theirs", 1),
            ("--topic ours --topic theirs", 1),
        ] {
            let (kzc, words) = (&kzc, format!("consume {topics} --timeout-ms 2000 --quiet"));
            scope.spawn(move || {
                let (_, stderr) = kzc.run(&words, "", status);
                assert_eq!(stderr.is_empty(), status == 0, "{words}: {stderr}");
            });
        }
    });
}

#[test]
fn a_timeout_succeeds_after_the_denial_has_ended() {
    let cluster = kafka_4().topic(TOPIC, 1, 1).start().unwrap();
    cluster.set_denied(AccessRight::ReadTopic, TOPIC, true);
    let kzc = Operator::of_brokers(&cluster.servers());
    std::thread::scope(|scope| {
        scope.spawn(|| kzc.run("consume --topic orders --timeout-ms 5000", "", 0));
        wait_until(LIMIT, "a denied fetch", || {
            cluster.take_requests().iter().any(|it| it.0 == Api::Fetch)
        });
        cluster.set_denied(AccessRight::ReadTopic, TOPIC, false);
    });
}
