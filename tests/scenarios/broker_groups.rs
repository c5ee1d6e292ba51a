//! Groups that a broker coordinates. Each scenario has its own topics and groups.

use std::process::Command;
use std::time::{Duration, Instant};

use kafka_zk_consumer::configuration::AutoOffsetReset;
use kafka_zk_consumer::monitoring::Event;
use kafka_zk_consumer::net::{SyncProducer, SyncProducerOptions};
use kafka_zk_consumer::protocol::{
    Codec, MessageFormat, MessageSetBuilder, ProducePartition, ProduceRequest, RequiredAcks,
};
use kafka_zk_consumer::{ConsumerConfig, TopicFilter, TopicPartition};

use crate::kit::*;
use crate::support::*;

pub(crate) fn reads_every_codec_with_only_bootstrap_servers(cluster: &mut impl Coordinators) {
    cluster.create("codecs", 1);
    produce_first(cluster.servers(), "codecs", 0);
    let server = cluster.servers().remove(0);
    let producer =
        SyncProducer::new(server.parse().unwrap(), SyncProducerOptions::default()).unwrap();
    for (number, codec) in (1..).zip([Codec::Gzip, Codec::Snappy, Codec::Lz4]) {
        let mut set = MessageSetBuilder::compressed(codec).in_format(MessageFormat::V2);
        set.message(0, None, Some(numbered(0, number).as_bytes()))
            .unwrap();
        let request = ProduceRequest {
            acks: RequiredAcks::Leader,
            partitions: vec![ProducePartition {
                topic_partition: TopicPartition::new("codecs", 0),
                message_set: set.build().unwrap(),
            }],
            ..ProduceRequest::default()
        };
        assert_eq!(
            producer.send(&request).unwrap().unwrap().partitions[0].error,
            None
        );
    }
    let mut set = MessageSetBuilder::compressed(Codec::Zstd).in_format(MessageFormat::V2);
    set.message(0, None, Some(b"0/4")).unwrap();
    cluster.produce_zstd("codecs", &set.build().unwrap());

    let file = tempfile::NamedTempFile::new().unwrap();
    let text = format!(
        "bootstrap.servers=127.0.0.1:1,{server}\ngroup.id=codecs\nauto.offset.reset=smallest\n"
    );
    std::fs::write(&file, text).unwrap();
    let (connector, reader) =
        join_reading(ConsumerConfig::builder().load(&file).unwrap(), &["codecs"]);
    reader.until_count("codecs", 5);
    reader.assert_once_in_order(1, 5);
    connector.shutdown();
}

pub(crate) fn hands_partitions_over_without_repeats(cluster: &mut impl Coordinators) {
    let group = BrokerGroup::start(cluster, "hand-over");
    let first = group.join("a");
    group.wait_for_owners(&[&first]);
    let second = group.join("b");
    group.wait_for_owners(&[&first, &second]);
    first.leave();
    let ((), took) = timed(|| wait_until(LIMIT, "all partitions", || consumes(&second, 4)));
    println!("took over in {took:?}");
    group.finish([second]).assert_without_repeats();
}

pub(crate) fn takes_over_after_the_session_of_a_killed_member(cluster: &mut impl Coordinators) {
    let group = BrokerGroup::start(cluster, "killed");
    let survivor = group.join("a");
    let words = "consume --topic killed --group killed --from-beginning --property session.timeout.ms=6000 \
                 --property heartbeat.interval.ms=100 --property auto.commit.interval.ms=100";
    let mut victim = Process::start(&mut kzc(cluster, words));
    victim.wait_for(1);
    let before_last_contact = Instant::now();
    group.wait_for_commits();
    victim.kill();
    group.wait_for_owners(&[&survivor]);
    assert!(before_last_contact.elapsed() >= Duration::from_secs(6));
    let (journal, written) = group.stop();
    journal.wait_for_all(&written);
    survivor.leave();
    let seen = [&numbers(journal_values(&journal)), &numbers(victim.lines())];
    assert_eq!(missing(&seen, &written), Numbers::new());
}

pub(crate) fn follows_new_topics_partitions_and_deletions(cluster: &mut impl Coordinators) {
    let config = broker_config(&cluster.servers(), "filter");
    let connector = connect(config.metadata_max_age(Duration::from_millis(200)));
    let filter = TopicFilter::whitelist("filter-.*").unwrap();
    let reader = Reader::start([connector.create_message_stream(filter).unwrap()]);
    assert!(events_so_far(&connector).any(|it| matches!(it, Event::NoTopics { .. })));
    for topic in ["filter-a", "filter-b"] {
        cluster.create(topic, 1);
        produce_first(cluster.servers(), topic, 0);
        reader.until_count(topic, 1);
    }
    cluster.grow("filter-a", 2);
    produce_first(cluster.servers(), "filter-a", 1);
    reader.until("new partition", |it| it.values("filter-a", 1) == ["1/0"]);
    cluster.delete("filter-a");
    wait_until(LIMIT, "the release of a deleted topic", || {
        connector.owned_partitions() == [TopicPartition::new("filter-b", 0)]
    });
    connector.shutdown();
    assert_eq!(reader.errors(), []);
}

pub(crate) fn next_job_reads_an_added_partition_from_its_start(cluster: &mut impl Coordinators) {
    cluster.create("grown", 1);
    produce_batches(cluster.servers(), "grown", 0, 0..3);
    let config = ConsumerConfig::builder()
        .bootstrap_servers(cluster.servers().join(","))
        .group_id("grown")
        .auto_offset_reset(AutoOffsetReset::Largest);
    assert_eq!(run_job_on(config.clone(), "grown").0, [""; 0]);
    cluster.grow("grown", 2);
    produce_batches(cluster.servers(), "grown", 1, 0..5);
    assert_eq!(run_job_on(config, "grown").0, values(1, 0..5));
}

pub(crate) fn running_member_reads_a_recreated_topic_whole(cluster: &mut impl Coordinators) {
    cluster.create("phoenix", 1);
    let config = broker_config(&cluster.servers(), "phoenix")
        .auto_offset_reset(AutoOffsetReset::Largest)
        .metadata_max_age(Duration::from_secs(5));
    let connector = connect(config);
    connector
        .commit_offsets_for([(TopicPartition::new("phoenix", 0), 0)])
        .unwrap();
    produce_batches(cluster.servers(), "phoenix", 0, 0..5);
    let reader = Reader::start([only_stream(&connector, "phoenix")]);
    reader.until_count("phoenix", 5);
    cluster.delete("phoenix");
    cluster.create("phoenix", 1);
    produce_batches(cluster.servers(), "phoenix", 0, 100..108);
    // Messages of the new topic can come before its first one, if no request has failed in between.
    reader.until("the new topic", |it| {
        it.values("phoenix", 0).ends_with(&values(0, 100..108))
    });
    wait_for_event(&connector.events(), "the report", |it| {
        matches!(it, Event::TopicRecreated { .. })
    });
    println!("read {:?}", reader.values("phoenix", 0));
    connector.shutdown();
    assert_eq!(reader.errors(), []);
}

pub(crate) fn rejects_commits_from_outside_a_live_group(cluster: &mut impl Coordinators) {
    let group = BrokerGroup::start(cluster, "chosen");
    let member = group.join_with("a", connect(group.config("a").auto_commit_enable(false)));
    let outsider = connect(group.config("b"));
    let choose =
        |number| outsider.create_message_streams_for([TopicPartition::new("chosen", number)], 1);
    let error = choose(4).err().unwrap().to_string();
    assert!(error.contains("the last partition is 3"), "{error}");
    let _reader = Reader::start(choose(0).unwrap());
    wait_for_event(&outsider.events(), "rejected commit", is_rejected_commit);
    assert_eq!(group.offsets(), [None; 4]);
    member.leave();
    wait_until(LIMIT, "a stored offset", || group.offsets()[0] > Some(0));
    outsider.shutdown();
    group.stop();
}

pub(crate) fn streams_stop_at_the_end_alone_and_in_a_group(cluster: &mut impl Coordinators) {
    cluster.create("bounded", 4);
    (0..4).for_each(|partition| produce_first(cluster.servers(), "bounded", partition));
    for (group, count) in [("alone", 1), ("pair", 2)] {
        let config = broker_config(&cluster.servers(), group).stop_at_end(true);
        let members: Vec<_> = (0..count).map(|_| connect(config.clone())).collect();
        let streams: Vec<_> = members
            .iter()
            .map(|it| only_stream(it, "bounded"))
            .collect();
        let job = Reader::read_to_the_end(streams);
        assert_eq!(
            (numbers(job.all_values()), job.errors()),
            (each(4, 0, 1), vec![])
        );
        assert_eq!(
            coordinated_offsets(&cluster.servers(), group, "bounded", 4),
            [Some(1); 4]
        );
    }
}

pub(crate) fn failed_program_commits_no_buffered_value(cluster: &mut impl Coordinators) {
    use super::failed_programs::{PARTITIONS, TOPIC, assert_all_repeat};

    cluster.create(TOPIC, PARTITIONS);
    (0..PARTITIONS).for_each(|partition| produce_first(cluster.servers(), TOPIC, partition));
    assert_all_repeat(1, |group| broker_config(&cluster.servers(), group));
}

pub(crate) fn kzc_works_with_bootstrap_server(cluster: &mut impl Coordinators) {
    cluster.create("tool", 1);
    let run = |words: &str, input: &str| {
        let mut command = assert_cmd::Command::from_std(kzc(cluster, words));
        let result = command
            .args(["--topic", "tool"])
            .write_stdin(input)
            .timeout(LIMIT)
            .assert();
        String::from_utf8(result.success().get_output().stdout.clone()).unwrap()
    };
    run("produce", "a\nb\nc\n");
    assert_eq!(
        run("consume --group tool --from-beginning --max-messages 2", ""),
        "a\nb\n"
    );
    assert_eq!(run("consume --group tool --exit-at-end", ""), "c\n");
    assert_eq!(
        run("consume --partition 0 --offset 1 --exit-at-end", ""),
        "b\nc\n"
    );
    let report = run("perf --json --property consumer.timeout.ms=100000", "");
    let report: serde_json::Value = serde_json::from_str(&report).unwrap();
    assert_eq!(report["messages"], 3, "{report}");
}

pub(crate) fn survives_a_coordinator_restart_without_rebalance(cluster: &mut impl Coordinators) {
    let group = BrokerGroup::start(cluster, "restart");
    // On a busy machine, a starting broker can omit its topics for seconds.
    let member = group.join_with("a", connect(group.config("a").rebalance_backoff(LIMIT / 4)));
    group.wait_for_commits();
    let since = Instant::now();
    let is_lost = |event: &Event| matches!(event, Event::CoordinatorLost { .. });
    let lost = cluster.bounce(|| member.wait_for_event(since, "the loss", is_lost));
    member.wait_for_event(lost, "the coordinator", |it| {
        matches!(it, Event::CoordinatorFound { .. })
    });
    group.wait_for_commits();
    assert_eq!(member.rebalances(), 1);
    group.finish([member]).assert_without_repeats();
}

pub(super) fn is_rejected_commit(event: &Event) -> bool {
    matches!(event, Event::CommitFailed { reason, .. } if reason.contains("(code 25)"))
}

fn kzc(cluster: &impl Coordinators, words: &str) -> Command {
    let mut command = Command::new(KZC);
    command.args(words.split(' '));
    command.args(["--bootstrap-server", &cluster.servers().join(",")]);
    command
}
