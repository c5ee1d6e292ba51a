use kafka_zk_consumer::Message;

#[derive(serde::Deserialize)]
struct Order {
    id: u64,
}

fn decode(message: &Message) -> Result<Order, String> {
    serde_json::from_slice(message.value().unwrap_or_default()).map_err(|error| {
        format!("offset {} of {}: {error}", message.offset(), message.topic_partition())
    })
}
