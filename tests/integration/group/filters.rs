//! Members that subscribe with a topic filter.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::monitoring::{Event, Events};
use kafka_zk_consumer::{ConsumerConnector, Error, TopicFilter};

use crate::kit::*;
use crate::support::*;

#[test]
fn streams_of_a_filter_get_partitions_by_thread_number() {
    // KAFKA-550: the streams of a filter were linked to the wrong topics.
    let cluster = quick_cluster()
        .topic("orders-eu", 2, 1)
        .topic("orders-us", 2, 1)
        .topic("bills", 2, 1)
        .start()
        .unwrap();
    let connector = connect(steady_config(&cluster, "g").consumer_id("a"));
    let mut streams = by_whitelist(&connector, "orders-.*", 2);
    assert_eq!(streams.len(), 2);
    for topic in ["orders-eu", "orders-us"] {
        assert_eq!(owner_lines(&cluster, topic), ["0 g_a-0", "1 g_a-1"]);
    }
    assert_eq!(owner_lines(&cluster, "bills"), [""; 0]);
    let session = cluster.zookeeper().local_session();
    let (registration, _) = session.get("/consumers/g/ids/g_a").unwrap();
    let registration = String::from_utf8(registration).unwrap();
    let expected =
        r#"{"version":1,"subscription":{"orders-.*":2},"pattern":"white_list","timestamp":""#;
    assert!(registration.starts_with(expected), "{registration}");

    for topic in ["orders-eu", "orders-us", "bills"] {
        produce_numbers(&cluster, topic, 2, 0..10);
    }
    for (number, stream) in streams.iter_mut().enumerate() {
        let mut seen = BTreeMap::<String, usize>::new();
        while seen.values().sum::<usize>() < 20 {
            let message = stream.next().unwrap().unwrap();
            assert_eq!(usize::try_from(message.partition()).unwrap(), number);
            *seen.entry(message.topic().to_owned()).or_default() += 1;
        }
        assert_eq!(seen.into_values().collect::<Vec<_>>(), [10, 10]);
    }
    match connector.create_message_streams([("bills", 1)]) {
        Err(error @ Error::MessageStreamsExist) => {
            assert!(error.to_string().contains("all topics in one call"));
        }
        other => panic!("{:?}", other.map(|streams| streams.len())),
    }
}

#[test]
fn a_filter_that_backtracks_too_often_names_the_fix() {
    let topic = "a".repeat(40) + "-";
    let selects = |regex| TopicFilter::whitelist(regex).unwrap().selects(&topic, true);
    let error = selects(r"(?=a)(a+)+\1b").unwrap_err().to_string();
    assert!(error.contains("remove the nested repetition"), "{error}");
    assert!(!selects(r"(?=a)(a+)\1b").unwrap());
}

#[test]
fn filter_excludes_internal_topics_as_configured() {
    let cluster = quick_cluster()
        .topic("orders", 1, 1)
        .topic("bills", 1, 1)
        .topic("__consumer_offsets", 1, 1)
        .start()
        .unwrap();
    for (group, excluded, expected) in [
        ("without", true, vec!["orders"]),
        ("with", false, vec!["__consumer_offsets", "orders"]),
    ] {
        println!("group {group:?}, excluded {excluded:?}");
        let connector = connect(steady_config(&cluster, group).exclude_internal_topics(excluded));
        let filter = TopicFilter::blacklist("bills").unwrap();
        let _streams = connector.create_message_streams_by_filter(&filter, 1);
        assert_eq!(owned_topics(&connector), expected);
    }
}

#[test]
fn round_robin_reassigns_other_topics_after_a_deletion() {
    let cluster = quick_cluster().topic("a", 1, 1).topic("b", 1, 1);
    let cluster = cluster.start().unwrap();
    let members = ["one", "two"].map(|id| {
        let config = steady_config(&cluster, "g").consumer_id(id);
        let connector = connect(config.set("partition.assignment.strategy", "roundrobin"));
        (by_whitelist(&connector, "a|b", 1), connector)
    });
    let owned = || members.each_ref().map(|(_, it)| owned_topics(it).concat());
    let mut before = owned();
    wait_until(LIMIT, "a topic for each member", || {
        before = owned();
        before == ["a", "b"] || before == ["b", "a"]
    });
    cluster.delete_topic(&before[0]).unwrap();
    wait_until(LIMIT, "the other topic at the first member", || {
        owned() == [before[1].as_str(), ""]
    });
}

#[test]
fn an_idle_stream_names_no_excluded_topic() {
    let cluster = cluster_with_orders(1, 0);
    for (group, filter, named) in [
        ("a", TopicFilter::whitelist("ord.*"), "ord.*"),
        (
            "b",
            TopicFilter::blacklist("bills"),
            "the topics that pass the blacklist",
        ),
    ] {
        println!("group {group:?}");
        let connector = connect(steady_config(&cluster, group));
        let _streams = connector
            .create_message_streams_by_filter(&filter.unwrap(), 2)
            .unwrap();
        wait_for_text(
            &connector,
            &format!("own all partitions of {named}; stream"),
        );
    }
}

#[test]
fn other_topics_cause_no_rebalance() {
    let cluster = quick_cluster().start().unwrap();
    let connector = connect(steady_config(&cluster, "g"));
    let events = connector.events();
    let reading = Reader::start(by_whitelist(&connector, "orders-.*", 2));
    wait_for_event(
        &events,
        "a report without matching topics",
        |event| matches!(event, Event::NoTopics { regex } if regex == "orders-.*"),
    );
    cluster.create_topic("orders-0", 2, 1).unwrap();
    produce_numbers(&cluster, "orders-0", 2, 0..10);
    reading.until_count("orders-0", 20);
    while next_event(&events).is_some() {}
    let settled = connector.stats().rebalances;

    cluster.create_topic("bills", 1, 1).unwrap();
    assert_quiet(&events);
    assert_eq!(connector.stats().rebalances, settled);
}

#[test]
fn consumes_a_topic_whose_partitions_appear_later() {
    let cluster = quick_cluster()
        .brokers(2)
        .topic("t-0", 1, 1)
        .start()
        .unwrap();
    let connector = connect(steady_config(&cluster, "g"));
    let events = connector.events();
    let reading = Reader::start(by_whitelist(&connector, "t-.*", 1));
    let session = cluster.zookeeper().local_session();
    let mode = kafka_zk_consumer::embedded::CreateMode::Persistent;
    session.create("/brokers/topics/t-9", b"", mode).unwrap();
    wait_for_event(
        &events,
        "a report of the empty node",
        |event| matches!(event, Event::UnusableZnode { path, .. } if path == "/brokers/topics/t-9"),
    );
    session.delete("/brokers/topics/t-9", None).unwrap();
    // The only partition has no leader until the broker restarts.
    cluster.create_assigned_topic("t-1", &[vec![1]]).unwrap();
    cluster.stop(1).unwrap();
    wait_until(LIMIT, "the partition without a leader to be owned", || {
        owned_topics(&connector) == ["t-0", "t-1"]
    });
    cluster.restart(1).unwrap();
    produce_numbers(&cluster, "t-1", 1, 0..10);
    produce_numbers(&cluster, "t-0", 1, 0..10);
    reading.until_count("t-1", 10);
    reading.until_count("t-0", 10);
}

#[test]
fn streams_without_topics_end_at_the_shutdown() {
    // Kafka 0.8.2.2: streams without a topic blocked after the shutdown.
    let cluster = quick_cluster().topic("bills", 1, 1).start().unwrap();
    let connector = connect(steady_config(&cluster, "g"));
    let (sender, counts) = mpsc::channel();
    for stream in by_whitelist(&connector, "orders", 3) {
        let sender = sender.clone();
        std::thread::spawn(move || sender.send(stream.count()));
    }
    connector.shutdown();
    for _ in 0..3 {
        assert_eq!(counts.recv_timeout(LIMIT), Ok(0));
    }
}

#[test]
fn rejects_a_filter_that_cannot_be_evaluated() {
    for regex in ["a{1,3}", "*abc", "(", r"\R", "(?x) a"] {
        for refused in [TopicFilter::whitelist(regex), TopicFilter::blacklist(regex)] {
            let error = refused.unwrap_err().to_string();
            let quoted = regex.replace(',', "|").replace(' ', "");
            assert!(
                error.contains(&format!("topic filter: regex `{quoted}`")),
                "{error}"
            );
        }
    }
    let long = format!("{}x", "a".repeat(200));
    let cluster = quick_cluster()
        .topic(&long, 1, 1)
        .topic("orders", 1, 1)
        .start()
        .unwrap();
    let connector = connect(steady_config(&cluster, "g"));
    let orders = TopicFilter::whitelist("orders").unwrap();
    let endless = TopicFilter::whitelist(r"(?=(a|aa|b\1)+$)a+(?!b)").unwrap();
    for (filter, streams, part) in [
        (&orders, 0, "0 streams"),
        (&orders, 2_000_000, "2000000 streams"),
        (&endless, 1, long.as_str()),
    ] {
        println!("streams {streams:?}, part {part:?}");
        match connector.create_message_streams_by_filter(filter, streams) {
            Err(error @ Error::InvalidArgument { .. }) => {
                assert!(error.to_string().contains(part), "{error}");
            }
            other => panic!("{:?}", other.map(|streams| streams.len())),
        }
    }
    let session = cluster.zookeeper().local_session();
    assert_eq!(session.children("/consumers/g/ids").unwrap(), [""; 0]);
    let reading = Reader::start(by_whitelist(&connector, "orders", 1));
    produce_numbers(&cluster, "orders", 1, 0..10);
    reading.until_count("orders", 10);
}

#[test]
fn members_by_name_and_by_filter_share_topics() {
    let cluster = quick_cluster()
        .topic("orders-eu", 4, 1)
        .topic("orders-us", 4, 1)
        .topic("bills", 2, 1)
        .start()
        .unwrap();
    let by_name = connect(steady_config(&cluster, "g").consumer_id("b"));
    let _named = by_name.create_message_streams([("orders-eu", 1), ("bills", 1)]);
    let white = connect(steady_config(&cluster, "g").consumer_id("a"));
    let whites = Reader::start(by_whitelist(&white, "orders-.*", 2));
    let black = connect(steady_config(&cluster, "g").consumer_id("c"));
    let filter = TopicFilter::blacklist("orders-eu").unwrap();
    let blacks = black.create_message_streams_by_filter(&filter, 1).unwrap();
    let blacks = Reader::start(blacks);

    let settles = |topic: &str, expected: &[&str]| {
        wait_until(LIMIT, &format!("the owners of {topic}"), || {
            owner_lines(&cluster, topic) == expected
        });
    };
    settles("orders-eu", &["0 g_a-0", "1 g_a-0", "2 g_a-1", "3 g_b-0"]);
    settles("orders-us", &["0 g_a-0", "1 g_a-0", "2 g_a-1", "3 g_c-0"]);
    settles("bills", &["0 g_b-0", "1 g_c-0"]);

    cluster.create_topic("orders-asia", 2, 1).unwrap();
    settles("orders-asia", &["0 g_a-0", "1 g_a-1"]);
    cluster.create_topic("returns", 2, 1).unwrap();
    settles("returns", &["0 g_c-0", "1 g_c-0"]);
    for topic in ["orders-asia", "returns"] {
        produce_numbers(&cluster, topic, 2, 0..10);
    }
    whites.until_count("orders-asia", 20);
    blacks.until_count("returns", 20);

    white.shutdown();
    settles("orders-asia", &["0 g_c-0", "1 g_c-0"]);
    settles("orders-eu", &["0 g_b-0", "1 g_b-0", "2 g_b-0", "3 g_b-0"]);
}

#[test]
fn consumes_and_releases_a_thousand_topics() {
    // ZooKeeper never responds to a single request with more than 128 KiB of watched paths, so a client that restores
    // its watches that way reconnects forever.
    const TOPICS: usize = 1_000;
    let name = |number: usize| format!("t-{number}-{}", "long".repeat(55));
    let mut builder = quick_cluster();
    for number in 0..TOPICS {
        builder = builder.topic(name(number), 1, 1);
    }
    let cluster = builder.start().unwrap();
    let connector = connect(steady_config(&cluster, "g"));
    let joining = Instant::now();
    let reading = Reader::start(by_whitelist(&connector, "t-.*", 2));
    println!("joined in {:?}", joining.elapsed());
    assert_eq!(connector.owned_partitions().len(), TOPICS);
    for number in (0..TOPICS).step_by(100) {
        produce_numbers(&cluster, &name(number), 1, 0..2);
    }
    let reading_some = Instant::now();
    for number in (0..TOPICS).step_by(100) {
        reading.until_count(&name(number), 2);
    }
    println!(
        "read some of each hundredth in {:?}",
        reading_some.elapsed()
    );

    let come_and_go = |number: usize| {
        let created = Instant::now();
        cluster.create_topic(&name(number), 1, 1).unwrap();
        produce_numbers(&cluster, &name(number), 1, 0..2);
        reading.until_count(&name(number), 2);
        println!(
            "a new topic was read {:?} after its creation",
            created.elapsed()
        );
        let deleted = Instant::now();
        cluster.delete_topic(&name(number - TOPICS)).unwrap();
        wait_until(LIMIT, "the release of the deleted topic", || {
            owner_lines(&cluster, &name(number - TOPICS)).is_empty()
                && connector.owned_partitions().len() == TOPICS
        });
        println!(
            "a topic was released {:?} after its deletion",
            deleted.elapsed()
        );
    };
    come_and_go(TOPICS);
    let disconnects = connector.stats().zookeeper_disconnects;
    cluster.zookeeper().stop();
    wait_until(LIMIT, "a lost connection", || {
        connector.stats().zookeeper_disconnects == disconnects + 1
    });
    cluster.zookeeper().restart().unwrap();
    come_and_go(TOPICS + 1);
    assert_eq!(connector.stats().sessions_lost, 0);
    while let Some(event) = connector.events().next_timeout(Duration::ZERO) {
        if matches!(event, Event::RebalanceFinished { .. }) {
            println!("{event}");
        }
    }
}

/// Topics with partitions owned by this member.
fn owned_topics(connector: &ConsumerConnector) -> Vec<String> {
    let owned = connector.owned_partitions();
    let topics: BTreeSet<&str> = owned.iter().map(|partition| partition.topic()).collect();
    topics.into_iter().map(str::to_owned).collect()
}

/// `<partition> <thread>` for each owner node of a topic.
fn owner_lines(cluster: &EmbeddedCluster, topic: &str) -> Vec<String> {
    let owners = owners(&cluster.shell(), "g", topic).into_iter();
    owners
        .map(|(partition, thread)| format!("{partition} {thread}"))
        .collect()
}

fn is_start(event: &Event) -> bool {
    matches!(event, Event::RebalanceStarted { .. })
}

/// Waits long enough to notice a rebalance. Counts short waits, because a stall would end a single one early.
fn next_event(events: &Events) -> Option<Event> {
    (0..14).find_map(|_| events.next_timeout(Duration::from_millis(50)))
}

/// Checks that no rebalance starts.
#[track_caller]
fn assert_quiet(events: &Events) {
    while let Some(event) = next_event(events) {
        assert!(!is_start(&event), "{event}");
    }
}
