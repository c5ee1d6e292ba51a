use kafka_zk_consumer::MessageStream;

fn run(mut stream: MessageStream) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    stream.process_concurrently(16, |message| {
        println!("{}", message.offset()); // Make your slow call here.
        Ok(())
    })
}
