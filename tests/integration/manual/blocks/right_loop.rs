use kafka_zk_consumer::MessageStream;

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn run(stream: MessageStream, mut store: impl FnMut(&[i64]) -> Outcome) -> Outcome {
    let (mut rows, mut kept) = (Vec::new(), Vec::new());
    for message in stream {
        let message = message?;
        rows.push(message.offset());
        kept.push(message);
        if rows.len() == 3 {
            store(&rows)?;
            rows.clear();
            kept.clear();
        }
    }
    Ok(())
}
