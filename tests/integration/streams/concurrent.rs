//! `process_concurrently` with real threads, real panics, and tokio.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use kafka_zk_consumer::{Message, StreamError};

use crate::kit::*;
use crate::support::*;

type Outcome = Result<(), StreamError>;

#[test]
fn a_panic_continues_in_the_caller_after_the_other_handlers() {
    let cluster = cluster_with_orders(1, 2);
    let (connector, mut stream) = join(steady_config(&cluster, GROUP));
    let [is_running, has_panicked] = [false; 2].map(AtomicBool::new);
    let handler = |message: &Message| -> Outcome {
        if message.offset() == 0 {
            is_running.store(true, Ordering::SeqCst);
            wait_until(LIMIT, "the panic", || has_panicked.load(Ordering::SeqCst));
            return Ok(());
        }
        wait_until(LIMIT, "the first handler", || {
            is_running.load(Ordering::SeqCst)
        });
        has_panicked.store(true, Ordering::SeqCst);
        resume_unwind(Box::new("on purpose"));
    };
    let panic = catch_unwind(AssertUnwindSafe(|| stream.process_concurrently(4, handler)));
    assert_eq!(panic.unwrap_err().downcast_ref(), Some(&"on purpose"));
    connector.shutdown();
    assert_eq!(stored_offset(&cluster.shell(), GROUP, TOPIC, 0), Some(1));
}

#[test]
fn many_threads_handle_each_message_of_a_job_once() {
    let cluster = cluster_with_orders(3, 500);
    let (_connector, mut stream) = join(steady_config(&cluster, GROUP).stop_at_end(true));
    let handled = Mutex::new(Vec::new());
    let outcome: Outcome = stream.process_concurrently(50, |message| {
        handled
            .lock()
            .unwrap()
            .push((message.partition(), message.offset()));
        Ok(())
    });
    assert_eq!(outcome, Ok(()));
    let mut handled = handled.into_inner().unwrap();
    handled.sort_unstable();
    let all = (0..3).flat_map(|partition| (0..500).map(move |it| (partition, it)));
    assert!(handled.into_iter().eq(all));
}

#[cfg(feature = "async")]
mod on_tokio {
    use std::time::Duration;

    use kafka_zk_consumer::AsyncMessageStream;
    use tokio::time::{sleep, timeout};

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_spawned_task_can_lend_its_state_to_the_handler() {
        let cluster = cluster_with_orders(2, 100);
        // Neither the timeout nor the idle start may end the call.
        let config = steady_config(&cluster, GROUP).consumer_timeout(Some(Duration::ZERO));
        let config = config.stop_at_end(true).build().unwrap();
        let mut stream = AsyncMessageStream::connect(config, TOPIC).await.unwrap();
        let task = tokio::spawn(async move {
            let offsets = Mutex::new(Vec::new());
            let store = async |message: &Message| -> Outcome {
                sleep(Duration::from_millis(5)).await;
                offsets.lock().unwrap().push(message.offset());
                Ok(())
            };
            let handling = stream.process_concurrently(50, async |message| store(message).await);
            handling.await.unwrap();
            offsets.into_inner().unwrap().len()
        });
        assert_eq!(task.await.unwrap(), 200);
        assert_eq!(stored_offset(&cluster.shell(), GROUP, TOPIC, 1), Some(100));
    }

    #[tokio::test]
    async fn a_panic_lets_the_running_futures_finish() {
        let cluster = cluster_with_orders(1, 2);
        let mut stream = connect_async(&cluster).await;
        let task = tokio::spawn(async move {
            let has_panicked = AtomicBool::new(false);
            let handling = stream.process_concurrently(4, async |message| -> Outcome {
                if message.offset() == 1 {
                    has_panicked.store(true, Ordering::SeqCst);
                    resume_unwind(Box::new("on purpose"));
                }
                while !has_panicked.load(Ordering::SeqCst) {
                    sleep(Duration::from_millis(1)).await;
                }
                Ok(())
            });
            handling.await
        });
        assert!(task.await.unwrap_err().is_panic());
        assert_eq!(stored_offset(&cluster.shell(), GROUP, TOPIC, 0), Some(1));
    }

    #[tokio::test]
    async fn a_leaked_call_commits_no_unfinished_message() {
        let cluster = cluster_with_orders(1, 3);
        let config = steady_config(&cluster, GROUP).drain_timeout(Duration::from_millis(1));
        let mut stream = AsyncMessageStream::connect(config.build().unwrap(), TOPIC)
            .await
            .unwrap();
        let has_last = AtomicBool::new(false);
        let mut call = Box::pin(stream.process_concurrently(4, async |message| -> Outcome {
            has_last.store(message.offset() == 2, Ordering::SeqCst);
            if message.offset() == 1 {
                std::future::pending::<()>().await;
            }
            Ok(())
        }));
        while !has_last.load(Ordering::SeqCst) {
            assert!(timeout(POLL, &mut call).await.is_err());
        }
        std::mem::forget(call);
        assert_eq!(stream.commit().await.unwrap(), [(orders(0), 1)]);
    }

    async fn connect_async(cluster: &EmbeddedCluster) -> AsyncMessageStream {
        let config = steady_config(cluster, GROUP).build().unwrap();
        AsyncMessageStream::connect(config, TOPIC).await.unwrap()
    }
}
