//! Continues the stored checkpoints of scans. `tests/fixtures/README.md` describes them.

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::{Checkpoint, Error, TopicScan};

use crate::stored_data::{WITH_IDS, open, read};

/// Earlier folders have no id of their cluster, so each start is another cluster.
const WITH_ZOOKEEPER: (BrokerVersion, &str) = (BrokerVersion::V2_3, "v0_4_0/data-dir-2.3");

#[test]
fn a_stored_checkpoint_keeps_its_offsets_and_its_topic() {
    for (fixture, file) in [
        (WITH_ZOOKEEPER, "checkpoint-2.3.json"),
        (WITH_IDS, "checkpoint-4.4.json"),
    ] {
        println!("{file}");
        let (_folder, cluster) = open(fixture);
        let checkpoint = serde_json::from_str(&read(&format!("v2_0_0/{file}"))).unwrap();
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
fn stored_cures_and_the_default_keep_their_meaning() {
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
