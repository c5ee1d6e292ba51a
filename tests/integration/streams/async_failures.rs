//! Async programs whose own code fails: none hangs, and none looks healthy.

use std::process::{self, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{env, thread};

use futures_lite::future::{block_on, poll_once, yield_now};
use kafka_zk_consumer::configuration::ConsumedOn;
use kafka_zk_consumer::monitoring::{Event, IncompleteReason, prometheus_text};
use kafka_zk_consumer::{
    AsyncMessageStream, BatchLimits, ConsumerConfigBuilder, Message, StreamError,
};

use crate::kit::*;
use crate::streams::async_streams::{join, receive, settings, wait_for_shutdown};
use crate::support::*;

/// ZooKeeper address for the child process that runs [`failing_main`].
const MEMBER_OF: &str = "KZC_TEST_FAILING_MAIN_OF";

#[test]
fn a_failed_assertion_ends_its_test() {
    // As `#[tokio::test]`.
    #[tokio::main(flavor = "current_thread")]
    async fn failing_test(config: ConsumerConfigBuilder) {
        let mut stream = join(config.consumed_on(ConsumedOn::Ack)).await;
        assert_eq!(receive(&mut stream).await.offset(), 7, "on purpose");
    }
    let cluster = cluster_with_orders(1, 1);
    let config = settings(&cluster).consumer_id("a");
    let test = thread::spawn(move || failing_test(config));
    wait_until(LIMIT, "the end of the test", || test.is_finished());
    assert!(test.join().is_err());
    assert!(cluster.shell().get(&id_path("a")).is_err());
}

#[test]
fn an_error_of_main_ends_the_process_and_the_member() {
    let name = "an_error_of_main_ends_the_process_and_the_member";
    run_failing_main(name, Ending::Drop);
}

#[test]
fn a_shutdown_after_an_error_commits_despite_a_hung_task() {
    let name = "a_shutdown_after_an_error_commits_despite_a_hung_task";
    run_failing_main(name, Ending::ShutdownWithHungTask);
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    Drop,
    /// A task never acknowledges its message, so a drop would not wait for the commit.
    ShutdownWithHungTask,
}

/// Runs [`failing_main`] in a new process of the test `name`, and checks that its member has committed and left.
fn run_failing_main(name: &str, ending: Ending) {
    if let Ok(zookeeper) = env::var(MEMBER_OF) {
        // As the return from `main`.
        process::exit(if failing_main(&zookeeper, ending).is_err() {
            3
        } else {
            0
        });
    }
    repeat_after_stall(|| {
        let cluster = cluster_with_orders(1, 3);
        let name = format!("streams::async_failures::{name}");
        let child = Command::new(env::current_exe().unwrap())
            .args([&name, "--exact"])
            .env(MEMBER_OF, cluster.connect_string())
            .stdout(Stdio::null())
            .spawn();
        let mut child = KilledOnDrop(child.unwrap());
        let status = wait_for(LIMIT, "the exit", || child.0.try_wait().unwrap());
        assert_eq!(status.code(), Some(3));
        assert!(cluster.shell().get(&id_path("a")).is_err());
        assert_eq!(stored(&cluster, 0), Some(1));
    });
}

/// Fails after one finished message. Only a shutdown commits or ends the session within the test.
#[tokio::main]
async fn failing_main(zookeeper: &str, ending: Ending) -> Result<(), Box<dyn std::error::Error>> {
    let config = zookeeper_config(zookeeper, GROUP)
        .consumer_id("a")
        .zookeeper_session_timeout(Duration::from_mins(1))
        .consumed_on(ConsumedOn::Ack);
    let mut stream = join(config).await;
    receive(&mut stream).await.ack();
    let message = receive(&mut stream).await;
    let result = value(&message).parse::<u32>();
    if ending == Ending::ShutdownWithHungTask {
        tokio::spawn(async move {
            std::future::pending::<()>().await;
            message.ack();
        });
        stream.shutdown().await;
    }
    result?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_waits_for_a_handler_in_a_task() {
    let cluster = cluster_with_orders(1, 3);
    // The usual wait is over at once.
    let config = steady_config(&cluster, GROUP).rebalance_backoff(Duration::from_millis(1));
    let mut stream = join(config).await;
    let connector = stream.connector().clone();
    let task = tokio::spawn(async move {
        let limits = BatchLimits {
            messages: Some(3),
            fill: true,
            ..LIMIT.into()
        };
        let mut shutdown = None;
        let handler = async |_: &[Message]| {
            shutdown = Some(thread::spawn(move || connector.shutdown()));
            tokio::time::sleep(Duration::from_millis(300)).await;
            Ok::<_, StreamError>(())
        };
        stream.process_batch(limits, handler).await.unwrap();
        shutdown.unwrap()
    });
    task.await.unwrap().join().unwrap();
    assert_eq!(stored(&cluster, 0), Some(3));
}

#[test]
fn a_handler_that_has_changed_its_thread_can_shut_down() {
    let cluster = cluster_with_orders(1, 1);
    let mut stream = block_on(join(settings(&cluster)));
    let (connector, has_begun) = (stream.connector().clone(), AtomicBool::new(false));
    let mut call = Box::pin(stream.process_batch(LIMIT, async |_: &[Message]| {
        has_begun.store(true, Ordering::SeqCst);
        yield_now().await;
        connector.shutdown();
        Ok::<_, StreamError>(())
    }));
    wait_until(LIMIT, "the handler", || {
        assert!(block_on(poll_once(&mut call)).is_none());
        has_begun.load(Ordering::SeqCst)
    });
    thread::scope(|scope| _ = scope.spawn(|| block_on(call).unwrap()));
    assert!(!events_so_far(&connector).any(|it| it == Event::DrainTimedOut));
}

#[tokio::test]
async fn a_handler_that_panics_is_reported_and_fails_the_job() {
    let cluster = cluster_with_orders(2, 10);
    let config = with_8_handlers(settings(&cluster)).stop_at_end(true);
    let mut stream = join(config).await;
    let mut errors = Vec::new();
    while let Some(next) = stream.next().await {
        match next {
            Ok(message) => drop(tokio::spawn(async move {
                assert_ne!(value(&message), "1/4", "on purpose");
                message.ack();
            })),
            Err(error) => errors.push(error),
        }
    }
    assert_eq!(abandoned(&stream), [(1, 4)]);
    let reasons = Vec::from_iter(errors.iter().map(|it| it.incomplete_reason()));
    assert_eq!(reasons, [Some(IncompleteReason::Abandoned)], "{errors:?}");
    stream.shutdown().await;
    assert_eq!([0, 1].map(|it| stored(&cluster, it)), [Some(10), Some(4)]);
}

#[tokio::test]
async fn handlers_that_stop_a_stream_show_in_its_health() {
    let cluster = cluster_with_orders(1, 10);
    let mut stream = join(with_8_handlers(settings(&cluster))).await;
    for _ in 0..8 {
        assert!(stream.connector().stats().is_consuming);
        drop(receive(&mut stream).await);
    }
    assert_eq!(abandoned(&stream), Vec::from_iter((0..8).map(|it| (0, it))));
    let stats = stream.connector().stats();
    assert!(!stats.is_consuming);
    let text = prometheus_text(&[(&[], &stats)]);
    for sample in [
        "kzc_consuming{} 0\n",
        "kzc_abandoned_messages{topic=\"orders\",partition=\"0\"} 8\n",
        "kzc_unacknowledged_messages{topic=\"orders\",partition=\"0\"} 8\n",
        "kzc_oldest_unacknowledged_seconds{topic=\"orders\",partition=\"0\"} ",
    ] {
        assert!(text.contains(sample), "{sample} is not in {text}");
    }

    stream.connector().seek(&orders(0), 0).unwrap();
    assert!(stream.connector().stats().is_consuming);
    assert_eq!(receive(&mut stream).await.offset(), 0);
    stream.shutdown().await;
}

#[tokio::test]
async fn a_panic_that_drops_one_stream_ends_the_others() {
    let cluster = cluster_with_orders(2, 1);
    let connector = connect(settings(&cluster));
    let streams = connector.create_message_streams([(TOPIC, 2)]).unwrap();
    let mut streams = streams
        .into_values()
        .flatten()
        .map(AsyncMessageStream::from);
    let (mut failing, mut other) = (streams.next().unwrap(), streams.next().unwrap());
    receive(&mut failing).await;
    receive(&mut other).await;
    tokio::spawn(async move {
        let _stream = failing;
        panic!("on purpose");
    });
    assert!(other.next().await.is_none());
    wait_for_shutdown(&connector);
}

#[tokio::test]
async fn a_dropped_stream_reports_while_its_member_runs() {
    let cluster = cluster_with_orders(2, 1);
    let connector = connect(with_8_handlers(settings(&cluster)));
    let streams = connector.create_message_streams([(TOPIC, 2)]).unwrap();
    let mut streams = streams
        .into_values()
        .flatten()
        .map(AsyncMessageStream::from);
    let (mut dropped, mut other) = (streams.next().unwrap(), streams.next().unwrap());
    let message = receive(&mut dropped).await;
    // After a commit, the drop does not shut the member down.
    dropped.commit().await.unwrap();
    drop((dropped, message));
    assert_eq!(abandoned(&other), [(0, 0)]);
    other.shutdown().await;
}

fn with_8_handlers(config: ConsumerConfigBuilder) -> ConsumerConfigBuilder {
    config.consumed_on(ConsumedOn::Ack).ack_max_pending(8)
}

/// Returns partition and offset of each message that was reported as abandoned.
fn abandoned(stream: &AsyncMessageStream) -> Vec<(i32, i64)> {
    let place = |event| match event {
        Event::MessageAbandoned {
            topic_partition,
            offset,
        } => Some((topic_partition.partition(), offset)),
        _ => None,
    };
    events_so_far(stream.connector())
        .filter_map(place)
        .collect()
}
