use kafka_zk_consumer::MessageStream;

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn run(stream: MessageStream, mut store: impl FnMut(&[i64]) -> Outcome) -> Outcome {
    let mut rows = Vec::new();
    for message in stream {
        rows.push(message?.offset()); // Wrong: this drops the message.
        if rows.len() == 3 {
            store(&rows)?;
            rows.clear();
        }
    }
    Ok(())
}
