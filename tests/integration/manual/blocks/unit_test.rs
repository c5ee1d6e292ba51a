use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::{ConsumerConnector, Message, TopicScan};

#[test]
fn reads_all_orders() -> Result<(), Box<dyn std::error::Error>> {
    let (partitions, replicas) = (1, 1);
    let cluster = EmbeddedCluster::builder().topic("orders", partitions, replicas).start()?;
    cluster.produce("orders", 0, ["first", "second"])?;

    // Pass such a stream to your `run`. It ends after the last message, so the test needs no timeout.
    let config = cluster.consumer_config("billing").stop_at_end(true).build()?;
    for message in ConsumerConnector::connect(config)?.create_message_stream("orders")? {
        assert!(message?.value().is_some());
    }

    // To collect messages, use a scan. A group cannot commit messages that are still in a `Vec`.
    let scan = TopicScan::new("orders").open(cluster.consumer_config("test"))?;
    let messages: Vec<Message> = scan.collect::<Result<_, _>>()?;
    assert_eq!(messages[1].value(), Some("second".as_bytes()));
    Ok(())
}
