//! Partitions without an offset that a commit of the application does not cover.

use crate::configuration::AutoOffsetReset::Largest;
use crate::tests::kit::*;

#[test]
fn each_kind_of_commit_stores_the_start_of_another_stream() {
    type Commit = fn(&ConsumerConnector, &mut MessageStream) -> Vec<(TopicPartition, i64)>;
    let commits: [(&str, Commit); 2] = [
        ("of a stream", |_, stream| stream.commit().unwrap()),
        ("of explicit offsets", |connector, _| {
            connector.commit_offsets_for([(orders(0), 2)]).unwrap()
        }),
    ];
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V4_4] {
        for (label, commit) in commits {
            println!("{version:?}, a commit {label}");
            simulate(move || {
                let cluster = start(modern().version(version), 2);
                let (connector, [mut first, mut second]) = at_the_ends(&cluster);
                // The second stream may still hold the result of this message.
                cluster.produce(TOPIC, 1, ["2"]).unwrap();
                take(&mut second, 1);
                consume(&mut second);
                assert_eq!(commit(&connector, &mut first), [(orders(0), 2)]);
                connector.shutdown();

                cluster.produce(TOPIC, 1, ["3"]).unwrap();
                let (_connector, mut stream) = join(manual(&cluster));
                assert_eq!(take(&mut stream, 2), ["2", "3"]);
            });
        }
    }
}

#[test]
fn a_commit_keeps_the_offset_of_another_stream() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let (connector, [mut first, mut second]) = at_the_ends(&cluster);
        cluster.produce(TOPIC, 1, ["2"]).unwrap();
        take(&mut second, 1);
        second.commit().unwrap();
        first.commit().unwrap();
        assert_eq!(next_start(&connector, 1), Some(3));
    });
}

#[test]
fn a_start_that_a_commit_fails_to_store_joins_the_next_one() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let (connector, [mut first, _second]) = at_the_ends(&cluster);
        let refusal = refuse_commits();
        first.commit().unwrap_err();
        drop(refusal);
        first.commit().unwrap();
        assert_eq!(next_start(&connector, 1), Some(2));
    });
}

#[test]
fn a_program_that_never_commits_stores_no_start() {
    simulate(|| {
        let cluster = start(modern(), 2);
        at_the_ends(&cluster).0.shutdown();
        let connector = connect(manual(&cluster));
        assert_eq!([0, 1].map(|it| next_start(&connector, it)), [None; 2]);
    });
}

fn manual(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    config(cluster)
        .auto_commit_enable(false)
        .auto_offset_reset(Largest)
}

/// Returns a member of a new group, with one stream for each partition.
fn at_the_ends(cluster: &EmbeddedCluster) -> (ConsumerConnector, [MessageStream; 2]) {
    let connector = connect(manual(cluster));
    let streams = streams(&connector, TOPIC, 2).try_into().unwrap();
    sleep(seconds(1));
    (connector, streams)
}
