//! Async streams on several runtimes, while nothing fails.

use std::assert_matches;
use std::cell::Cell;
use std::pin::pin;
use std::time::Duration;

use futures_lite::StreamExt;
use futures_lite::future::{block_on, poll_once};
use kafka_zk_consumer::configuration::ConsumedOn;
use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::monitoring::{ConnectorState, IncompleteReason};
use kafka_zk_consumer::{
    AsyncMessageStream, BatchLimits, ConsumerConfigBuilder, ConsumerConnector, Error, Message,
    StreamError,
};

use crate::kit::*;
use crate::support::*;

#[tokio::test]
async fn runs_on_tokio_with_one_thread() {
    read_commit_and_shut_down().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn runs_on_tokio_with_several_threads() {
    tokio::spawn(read_commit_and_shut_down()).await.unwrap();
}

#[tokio::test]
async fn debug_output_names_the_member() {
    let cluster = cluster_with_orders(1, 0);
    let mut stream = join(settings(&cluster).consumer_id("a")).await;
    assert!(format!("{stream:?}").contains("g_a"), "{stream:?}");
    stream.shutdown().await;
}

#[test]
fn runs_without_a_runtime() {
    block_on(read_commit_and_shut_down());
}

async fn read_commit_and_shut_down() {
    let cluster = cluster_with_orders(1, 3);
    let mut stream = join(settings(&cluster)).await;
    assert_eq!(receive(&mut stream).await.offset(), 0);
    assert_eq!(receive(&mut stream).await.offset(), 1);
    assert_eq!(stream.connector().stats().partitions[0].consumed, Some(1));
    assert_eq!(stream.commit().await.unwrap(), [(orders(0), 2)]);
    assert_eq!(receive(&mut stream).await.offset(), 2);

    // A cancelled call loses nothing, and a new message wakes the next one.
    assert!(poll_once(stream.next()).await.is_none());
    produce_numbers(&cluster, TOPIC, 1, 3..5);
    assert_eq!(receive(&mut stream).await.offset(), 3);
    stream.connector().seek(&orders(0), 1).unwrap();
    assert_eq!(receive(&mut stream).await.offset(), 1);

    // The shutdown neither waits for the last message nor commits it.
    stream.shutdown().await;
    assert_eq!(stored(&cluster, 0), Some(1));
    assert!(stream.next().await.is_none());
}

#[tokio::test]
async fn only_a_finished_batch_is_committed() {
    let cluster = cluster_with_orders(1, 5);
    let mut stream = join(settings(&cluster)).await;
    let within = |wait| BatchLimits {
        wait,
        fill: true,
        messages: Some(3),
        ..BatchLimits::default()
    };
    let task = tokio::spawn(async move {
        let first = stream.next_batch(within(Duration::MAX)).await;
        assert_eq!(first.unwrap().unwrap().len(), 3);
        // Only the timer can end this batch.
        let short = within(Duration::from_millis(20));
        while stream.next_batch(short).await.unwrap().unwrap().is_empty() {}
        stream.shutdown().await;
        assert!(stream.next_batch(short).await.unwrap().is_none());
    });
    task.await.unwrap();
    assert_eq!(stored(&cluster, 0), Some(3));
}

#[tokio::test]
async fn a_cancelled_or_forgotten_handler_consumes_nothing() {
    for mode in [ConsumedOn::Next, ConsumedOn::Return, ConsumedOn::Ack] {
        let cluster = cluster_with_orders(1, 5);
        let mut stream = join(settings(&cluster).consumed_on(mode).stop_at_end(true)).await;
        for (forgets, commits) in [(false, false), (true, false), (false, true), (true, true)] {
            let has_begun = Cell::new(false);
            let mut call = Box::pin(stream.process_batch(Duration::MAX, async |_| {
                has_begun.set(true);
                std::future::pending::<Result<(), StreamError>>().await
            }));
            while !has_begun.get() {
                assert!(poll_once(&mut call).await.is_none());
                tokio::task::yield_now().await;
            }
            if forgets {
                std::mem::forget(call);
            } else {
                drop(call);
            }
            if commits {
                stream.commit().await.unwrap();
                assert_eq!(stored(&cluster, 0).unwrap_or(0), 0);
            }
        }
        // The handler borrows its state, and the loop is `Send`.
        let task = tokio::spawn(async move {
            let mut offsets = Vec::new();
            while stream
                .process_batch(Duration::MAX, async |rows| store(&mut offsets, rows).await)
                .await?
                .is_some()
            {}
            stream.shutdown().await;
            Ok::<_, StreamError>(offsets)
        });
        assert_eq!(task.await.unwrap().unwrap(), [0, 1, 2, 3, 4]);
        assert_eq!(stored(&cluster, 0), Some(5));
    }
}

async fn store(offsets: &mut Vec<i64>, rows: &[Message]) -> Result<(), StreamError> {
    tokio::task::yield_now().await;
    offsets.extend(rows.iter().map(Message::offset));
    Ok(())
}

#[tokio::test]
async fn a_converted_stream_reads_ranges_with_combinators() {
    let cluster = cluster_with_orders(1, 9);
    let streams =
        connect(settings(&cluster)).create_message_streams_for_ranges([(orders(0), 2..5)], 1);
    let stream = AsyncMessageStream::from(streams.unwrap().remove(0));
    let connector = stream.connector().clone();
    let offsets: Vec<i64> = stream.map(|it| it.unwrap().offset()).collect().await;
    assert_eq!(offsets, [2, 3, 4]);
    assert_eq!(connector.ranges_read(), [(orders(0), 2..5)]);
    wait_for_shutdown(&connector);
}

#[tokio::test]
async fn a_job_without_zookeeper_ends_after_its_commit() {
    let cluster = quick_cluster()
        .version(BrokerVersion::V4_4)
        .offsets_topic(1, 1);
    let cluster = cluster.topic(TOPIC, 1, 1).start().unwrap();
    cluster.produce(TOPIC, 0, values(0, 0..300)).unwrap();
    let mut stream = join(cluster.consumer_config(GROUP).stop_at_end(true)).await;
    for offset in 0..300 {
        assert_eq!(receive(&mut stream).await.offset(), offset);
    }
    assert!(stream.next().await.is_none());
    assert_eq!(
        stream.connector().stats().partitions[0].committed,
        Some(300)
    );
    stream.shutdown().await;
}

#[tokio::test]
async fn a_job_ends_without_an_error_at_its_time_limit() {
    let cluster = cluster_with_orders(1, 3);
    let mut stream = join(settings(&cluster).stop_at_end(true)).await;
    assert_eq!(receive(&mut stream).await.offset(), 0);
    // Without the commit, the shutdown would wait for this message.
    stream.commit().await.unwrap();
    stream.connector().stop_after(Duration::ZERO).unwrap();
    wait_for_shutdown(stream.connector());

    let end = tokio::time::timeout(LIMIT, stream.next()).await.unwrap();
    assert!(end.is_none(), "{end:?}");
    assert_eq!(stream.connector().stats().remaining, Some(2));
    assert_eq!(stored(&cluster, 0), Some(1));
}

#[test]
fn timers_end_a_wait_without_a_runtime() {
    let (cluster, short) = (cluster_with_orders(1, 0), Duration::from_millis(100));
    block_on(async {
        let mut stream = join(settings(&cluster).consumer_timeout(Some(short))).await;
        assert_eq!(
            stream.next().await.unwrap().unwrap_err(),
            StreamError::Timeout
        );
        stream.shutdown().await;

        produce_numbers(&cluster, TOPIC, 1, 0..1);
        cluster.stop(0).unwrap();
        let mut stream = join(settings(&cluster).stop_at_end(true).stop_wait(short)).await;
        let error = stream.next().await.unwrap().unwrap_err();
        assert_eq!(error.incomplete_reason(), Some(IncompleteReason::Stalled));
        stream.shutdown().await;
    });
}

#[tokio::test]
async fn a_rebalance_waits_only_for_a_received_message() {
    let cluster = cluster_with_orders(1, 3);
    let mut first = join(settings(&cluster).consumer_id("b")).await;
    assert_eq!(receive(&mut first).await.offset(), 0);
    let config = settings(&cluster)
        .consumer_id("a")
        .rebalance_max_retries(1000);
    let second = tokio::spawn(join(config));
    while !matches!(
        first.connector().state(),
        ConnectorState::Rebalancing { .. }
    ) {
        tokio::time::sleep(POLL).await;
    }
    assert_eq!(first.connector().owned_partitions(), [orders(0)]);
    // The poll consumes message 0. It finds another one only if the delivery has not stopped yet.
    let mut next = 1;
    while let Some(message) = poll_once(first.next()).await {
        next = message.unwrap().unwrap().offset() + 1;
    }
    let mut second = second.await.unwrap();
    produce_numbers(&cluster, TOPIC, 1, 3..4);
    assert_eq!(receive(&mut second).await.offset(), next);
    second.shutdown().await;
    first.shutdown().await;
}

#[tokio::test]
async fn a_drop_and_a_shutdown_let_the_only_thread_run_other_tasks() {
    for is_dropped in [true, false] {
        let cluster = cluster_with_orders(1, 1);
        let mut stream = join(settings(&cluster).consumed_on(ConsumedOn::Ack)).await;
        let (message, connector) = (receive(&mut stream).await, stream.connector().clone());
        let handler = tokio::spawn(async move { message.ack() });
        if is_dropped {
            drop(stream);
        } else {
            stream.shutdown().await;
        }
        handler.await.unwrap();
        wait_for_shutdown(&connector);
        assert_eq!(stored(&cluster, 0), Some(1));
    }
}

#[tokio::test]
async fn a_slow_commit_can_be_cancelled() {
    let cluster = cluster_with_orders(1, 2);
    let mut stream = join(settings(&cluster)).await;
    receive(&mut stream).await;
    let (release, released) = crossbeam_channel::bounded::<()>(0);
    stream.connector().set_commit_hook(move |_| {
        let _ = released.recv_timeout(LIMIT);
        Ok(())
    });
    assert!(poll_once(stream.commit()).await.is_none());
    assert_eq!(receive(&mut stream).await.offset(), 1);
    drop(release);
    assert_eq!(stream.commit().await.unwrap(), [(orders(0), 2)]);
    stream.shutdown().await;
}

#[tokio::test]
async fn a_cancelled_or_failed_join_leaves_no_member() {
    let cluster = cluster_with_orders(1, 0);
    let shell = cluster.shell();
    let is_member = || shell.get(&id_path("b")).is_ok();
    let config = settings(&cluster).consumer_id("b");
    let job = config.clone().stop_at_end(true).build().unwrap();
    let error = AsyncMessageStream::connect(job, "missing")
        .await
        .unwrap_err();
    assert_matches!(error, Error::UnknownTopic { .. });

    // The other member keeps the partition until its message is consumed, so the join cannot end.
    produce_numbers(&cluster, TOPIC, 1, 0..1);
    let mut owner = join(settings(&cluster).consumer_id("c")).await;
    receive(&mut owner).await;
    {
        let mut joining = pin!(join(config.rebalance_max_retries(10_000)));
        while !is_member() {
            assert!(poll_once(&mut joining).await.is_none());
            tokio::time::sleep(POLL).await;
        }
    }
    wait_until(LIMIT, "the end of the member", || !is_member());
    owner.shutdown().await;
}

/// Commits only when partitions are revoked. A wait for messages in flight outlasts the test.
pub(super) fn settings(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    steady_config(cluster, GROUP)
        .auto_commit_interval(10 * LIMIT)
        .drain_timeout(2 * LIMIT)
}

pub(super) async fn join(config: ConsumerConfigBuilder) -> AsyncMessageStream {
    let joining = AsyncMessageStream::connect(config.build().unwrap(), TOPIC);
    joining.await.unwrap()
}

pub(super) async fn receive(stream: &mut AsyncMessageStream) -> Message {
    stream.next().await.unwrap().unwrap()
}

#[track_caller]
pub(super) fn wait_for_shutdown(connector: &ConsumerConnector) {
    wait_until(LIMIT, "the shutdown", || {
        connector.state() == ConnectorState::ShutDown
    });
}
