use kafka_zk_consumer::ConsumerConnector;
use kafka_zk_consumer::embedded::EmbeddedCluster;

#[test]
fn reads_all_orders() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = EmbeddedCluster::builder().topic("orders", 1, 1).start()?;
    cluster.produce("orders", 0, ["first", "second"])?;
    // The stream ends after the last message, so the test needs no timeout.
    let config = cluster.consumer_config("billing").stop_at_end(true).build()?;
    let mut offsets = Vec::new();
    for message in ConsumerConnector::connect(config)?.create_message_stream("orders")? {
        offsets.push(message?.offset());
    }
    assert_eq!(offsets, [0, 1]);
    Ok(())
}
