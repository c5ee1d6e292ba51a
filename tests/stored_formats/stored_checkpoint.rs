//! Continues the stored checkpoints of scans. `tests/fixtures/README.md` describes them.

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::{Checkpoint, ConsumerConfig, Error, TopicScan};

use crate::stored_data::{WITH_IDS, open, read};

/// Earlier folders have no id of their cluster, so each start is another cluster.
const WITH_ZOOKEEPER: (BrokerVersion, &str) = (BrokerVersion::V2_3, "v0_4_0/data-dir-2.3");

#[test]
fn a_stored_checkpoint_keeps_its_offsets_and_its_topic() {
    for (fixture, file) in [
        (WITH_ZOOKEEPER, "v2_0_0/checkpoint-2.3.json"),
        (WITH_IDS, "v2_0_0/checkpoint-4.4.json"),
        (WITH_ZOOKEEPER, "v3_0_0/checkpoint-2.3.json"),
        (WITH_IDS, "v3_0_0/checkpoint-4.4.json"),
    ] {
        println!("{file}");
        let (_folder, cluster) = open(fixture);
        let checkpoint = serde_json::from_str(&read(file)).unwrap();
        cluster.produce("orders", 0, ["new"]).unwrap();
        assert_eq!(scan(&cluster, &checkpoint, true).unwrap(), ["new"]);

        cluster.delete_topic("orders").unwrap();
        cluster.create_topic("orders", 2, 1).unwrap();
        let error = scan(&cluster, &checkpoint, true).unwrap_err().to_string();
        assert!(
            error.contains("the topic was deleted and created again"),
            "{error}"
        );
    }
}

#[test]
fn a_total_that_has_begun_in_version_1_continues_exactly() {
    for (fixture, file) in [
        (WITH_ZOOKEEPER, "checkpoint-2.3.json"),
        (WITH_IDS, "checkpoint-4.4.json"),
    ] {
        println!("{file}");
        let (_folder, cluster) = open(fixture);
        let mut stored = read(&format!("v2_0_0/{file}"));
        for new in [&[][..], &["a", "b"], &[], &["c"]] {
            for value in new {
                cluster.produce("orders", 0, [value]).unwrap();
            }
            let scan = TopicScan::new("orders").after(serde_json::from_str(&stored).unwrap());
            let mut stream = scan.open(cluster.consumer_config("unused")).unwrap();
            let values = stream
                .by_ref()
                .map(|it| it.unwrap().value().unwrap().to_vec());
            assert!(values.eq(new.iter().map(|it| it.as_bytes())), "{stored}");
            stored = serde_json::to_string(&stream.checkpoint().unwrap()).unwrap();
            assert!(stored.starts_with("\"checkpoint v2; "), "{stored}");
        }
    }
}

/// Without ZooKeeper, Kafka 2.3 shows no identity of a topic.
#[test]
fn a_stored_last_message_reveals_a_recreated_topic() {
    let (_folder, cluster) = open(WITH_ZOOKEEPER);
    let checkpoint = serde_json::from_str(&read("v3_0_0/checkpoint-2.3.json")).unwrap();
    let scan = TopicScan::new("orders").after(checkpoint);
    let config = ConsumerConfig::builder().bootstrap_servers(cluster.bootstrap()[0].to_string());
    assert_eq!(scan.open(config.clone()).unwrap().count(), 0);

    cluster.delete_topic("orders").unwrap();
    cluster.create_topic("orders", 1, 1).unwrap();
    cluster.produce("orders", 0, ["a", "b"]).unwrap();
    let error = scan.open(config).unwrap_err().to_string();
    assert!(error.contains("the log has other messages"), "{error}");
}

#[test]
fn stored_fixes_and_the_default_keep_their_meaning() {
    let builder = EmbeddedCluster::builder().version(BrokerVersion::V4_4);
    let cluster = builder.topic("orders", 2, 1).start().unwrap();
    cluster.produce("orders", 0, ["a", "b"]).unwrap();
    let text = read("v2_0_0/checkpoints.txt");
    let lines = Vec::from_iter(text.lines().map(|it| it.parse::<Checkpoint>().unwrap()));
    let [default, forgotten, accepted] = lines.try_into().unwrap();
    assert_eq!(default, Checkpoint::default());
    assert_ne!(forgotten, default);
    assert_eq!(scan(&cluster, &forgotten, true).unwrap(), ["a", "b"]);
    // Only an accepted topic can continue in partition 1, which is too short.
    assert_eq!(scan(&cluster, &accepted, false).unwrap(), ["b"]);
}

fn scan(
    cluster: &EmbeddedCluster,
    checkpoint: &Checkpoint,
    fails_on_data_loss: bool,
) -> Result<Vec<String>, Error> {
    let scan = TopicScan::new("orders").after(checkpoint.clone());
    let stream = scan
        .fail_on_data_loss(fails_on_data_loss)
        .open(cluster.consumer_config("unused"))?;
    let mut values = Vec::new();
    for message in stream {
        values.push(String::from_utf8_lossy(message?.value().unwrap()).into_owned());
    }
    Ok(values)
}
