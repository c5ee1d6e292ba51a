use kafka_zk_consumer::{MessageStream, StreamError};

fn read(mut stream: MessageStream) -> Result<(), StreamError> {
    while let Some(message) = stream.next() {
        println!("{}", message?.offset());
        // A service continues after a failed commit. A job must return the error instead.
        if let Err(error) = stream.commit() {
            eprintln!("{error}");
        }
    }
    Ok(())
}
