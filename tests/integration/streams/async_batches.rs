//! What an async stream repeats, commits and counts of its batches.

use std::assert_matches;
use std::sync::mpsc::{Sender, channel};

use kafka_zk_consumer::{AsyncMessageStream, BatchLimits, Message, StreamError};

use crate::kit::*;
use crate::streams::async_streams::{join, receive, settings};
use crate::support::*;

#[tokio::test]
async fn messages_that_are_put_back_come_again_uncommitted() {
    let cluster = cluster_with_orders(1, 6);
    let mut stream = join(settings(&cluster)).await;
    let batch = full_batch(&mut stream, 5).await;
    stream.put_back(&batch[2..]);
    assert_eq!(stream.commit().await.unwrap(), [(orders(0), 2)]);
    assert_eq!(receive(&mut stream).await.offset(), 2);
    stream.shutdown().await;
    assert_eq!(stored(&cluster, 0), Some(2));
}

#[tokio::test]
async fn the_statistics_count_each_returned_message() {
    let cluster = cluster_with_orders(1, 7);
    let mut stream = join(settings(&cluster)).await;
    full_batch(&mut stream, 3).await;
    assert_eq!(stream.connector().stats().messages, 3);
    let handler = async |_: &[Message]| Ok::<_, StreamError>(());
    stream.process_batch(exactly(2), handler).await.unwrap();
    assert_eq!(stream.connector().stats().messages, 5);
    receive(&mut stream).await;
    assert_eq!(stream.connector().stats().messages, 6);
    stream.shutdown().await;
}

#[tokio::test]
async fn a_spawned_handler_that_owns_its_state_gets_all_batches() {
    struct Database(Sender<usize>);

    impl Database {
        async fn store(&mut self, batch: &[Message]) -> Result<(), StreamError> {
            tokio::task::yield_now().await;
            self.0.send(batch.len()).unwrap();
            Ok(())
        }
    }

    let cluster = cluster_with_orders(1, 10);
    let mut stream = join(settings(&cluster).stop_at_end(true)).await;
    let (sender, sizes) = channel();
    let mut database = Database(sender);
    let task = tokio::spawn(async move {
        let result = stream
            .process_batches(exactly(4), async move |batch| database.store(batch).await)
            .await;
        stream.shutdown().await;
        result
    });
    task.await.unwrap().unwrap();
    assert_eq!(Vec::from_iter(sizes), [4, 4, 2]);
    assert_eq!(stored(&cluster, 0), Some(10));
}

#[tokio::test]
async fn a_failed_handler_ends_the_batches_before_its_own() {
    let cluster = cluster_with_orders(1, 10);
    let mut stream = join(settings(&cluster)).await;
    let result = stream.process_batches(exactly(4), async |batch| match batch[0].offset() {
        0 => Ok(()),
        _ => Err(StreamError::Timeout),
    });
    assert_matches!(result.await, Err(StreamError::Timeout));
    stream.shutdown().await;
    assert_eq!(stored(&cluster, 0), Some(4));
}

#[tokio::test]
async fn a_job_that_has_dropped_its_buffer_gets_that_reason() {
    let cluster = cluster_with_orders(1, 10);
    let mut stream = join(settings(&cluster).stop_at_end(true)).await;
    let mut buffer = Vec::new();
    let error = loop {
        match stream.next().await.unwrap() {
            Ok(message) => buffer.push(message),
            Err(error) => break error.to_string(),
        }
        if buffer.len() == 5 {
            buffer.clear();
        }
    };
    assert!(
        error.contains("counts only if the program reads on"),
        "{error}"
    );
    assert!(error.contains("use process_batches"), "{error}");
}

async fn full_batch(stream: &mut AsyncMessageStream, messages: usize) -> Vec<Message> {
    stream.next_batch(exactly(messages)).await.unwrap().unwrap()
}

fn exactly(messages: usize) -> BatchLimits {
    BatchLimits {
        messages: Some(messages),
        fill: true,
        ..LIMIT.into()
    }
}
