//! `OffsetStore`, and texts beside offsets.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::protocol::OffsetFetchRequest;
use kafka_zk_consumer::{
    ConsumerConnector, Error, OffsetCall, OffsetStore, OffsetStoreError, OffsetsStorage,
    SimpleConsumer, SimpleConsumerOptions, TopicPartition,
};
use parking_lot::Mutex;

use super::{cluster, committed, config, connect, offset, orders};

type Results = Result<Vec<Result<(), OffsetStoreError>>, OffsetStoreError>;

/// Returns the results of each commit.
type Outcome = fn() -> Results;

#[test]
fn store_replaces_zookeeper() {
    let cluster = cluster(&[("orders", 1)]);
    let (connector, store) = with_store(&cluster, || Ok(vec![Ok(())]));
    let mut stream = connector.create_message_stream("orders").unwrap();
    assert_eq!(offset(stream.next()), 1);
    stream.commit().unwrap();
    let given = [(orders(0), 3, String::from("text"))];
    connector.commit_offsets_with_metadata(given).unwrap();
    assert_eq!(
        *store.commits.lock(),
        ["2 in session: true, []", "3 in session: false, [\"text\"]"]
    );
    assert_eq!(committed(&cluster, "readers"), [0; 0]);
}

#[test]
fn failures_of_the_store_fail_the_commit() {
    let cluster = cluster(&[("orders", 1)]);
    let cases: [(Outcome, &str, usize); 4] = [
        (
            || Err("full".into()),
            "offset store: committing offsets: full",
            2,
        ),
        (
            || panic!("broken"),
            "offset store: committing offsets: panicked: broken",
            2,
        ),
        (
            || Ok(Vec::new()),
            "the offset of orders/0: the store returned no result",
            2,
        ),
        (|| Err(Error::Closed.into()), "closed", 1),
    ];
    for (commit, text, attempts) in cases {
        println!("text {text:?}, attempts {attempts:?}");
        let (connector, store) = with_store(&cluster, commit);
        let error = connector.commit_offsets_for([(orders(0), 1)]).unwrap_err();
        assert!(error.chain().ends_with(text), "{error:?}");
        assert_eq!(store.commits.lock().len(), attempts, "{text}");
    }
}

#[test]
fn single_commit_is_not_retried() {
    let cluster = cluster(&[("orders", 1)]);
    let (connector, store) = with_store(&cluster, || Err("full".into()));
    let _stream = connector.create_message_stream("orders").unwrap();
    assert!(matches!(
        connector.commit_offsets_once(),
        Err(Error::OffsetStore { .. })
    ));
    assert_eq!(store.commits.lock().len(), 1);
}

#[test]
fn kafka_stores_the_text_beside_each_offset() {
    let cluster = cluster(&[("orders", 2)]);
    let config = config(&cluster).offsets_storage(OffsetsStorage::Kafka);
    let config = config.offsets_channel_backoff(Duration::from_millis(20));
    let given = [
        (orders(1), 2, String::from("b")),
        (orders(0), 1, String::from("a")),
    ];
    connect(config.offsets_commit_max_retries(1000))
        .commit_offsets_with_metadata(given)
        .unwrap();
    let broker = SimpleConsumer::new(
        cluster.bootstrap().remove(0),
        SimpleConsumerOptions::default(),
    );
    let request = OffsetFetchRequest {
        group: String::from("readers"),
        partitions: Some(vec![orders(0), orders(1)]),
    };
    let response = broker
        .unwrap()
        .fetch_offsets(&request, OffsetsStorage::Kafka)
        .unwrap();
    let texts = Vec::from_iter(response.partitions.iter().map(|it| it.metadata.as_deref()));
    assert_eq!(texts, [Some("a"), Some("b")]);
    assert_eq!(committed(&cluster, "readers"), [1, 2]);
}

/// Starts each partition at offset 1, and records each commit.
struct Store {
    commits: Mutex<Vec<String>>,
    results: Outcome,
}

impl OffsetStore for Store {
    fn fetch(
        &self,
        partitions: &[TopicPartition],
        call: &OffsetCall,
    ) -> Result<HashMap<TopicPartition, i64>, OffsetStoreError> {
        assert!(!call.is_cancelled() && call.pause(Duration::ZERO));
        Ok(partitions.iter().map(|it| (it.clone(), 1)).collect())
    }

    fn commit(&self, offsets: &[(TopicPartition, i64)], call: &OffsetCall) -> Results {
        let (offset, has_session) = (offsets[0].1, call.session().is_some());
        self.commits.lock().push(format!(
            "{offset} in session: {has_session}, {:?}",
            call.metadata()
        ));
        (self.results)()
    }
}

fn with_store(cluster: &EmbeddedCluster, results: Outcome) -> (ConsumerConnector, Arc<Store>) {
    let commits = Mutex::default();
    let store = Arc::new(Store { commits, results });
    let config = config(cluster)
        .auto_commit_enable(false)
        .offsets_commit_max_retries(1)
        .offsets_channel_backoff(Duration::from_millis(1));
    let connector =
        ConsumerConnector::connect_with_offset_store(config.build().unwrap(), Arc::clone(&store));
    (connector.unwrap(), store)
}
