use kafka_zk_consumer::Message;

fn describe(message: &Message) -> String {
    let key = message.key().map(String::from_utf8_lossy); // `None` if the producer sent null.
    let millis = message.timestamp().map(|timestamp| timestamp.millis); // Since 1970.
    let header = message.headers().find(|header| header.name == "trace");
    let trace = header.and_then(|header| header.value).map(String::from_utf8_lossy);
    format!("{} at {}: {key:?} {millis:?} {trace:?}", message.topic_partition(), message.offset())
}
