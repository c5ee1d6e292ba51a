//! What an async stream repeats, commits and counts of its batches.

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
