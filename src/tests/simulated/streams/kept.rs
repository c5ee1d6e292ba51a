//! Programs that keep messages beyond their next request, or beyond a handler.

use crate::configuration::ConsumedOn;
use crate::monitoring::IncompleteReason;
use crate::tests::kit::*;
use crate::{BatchLimits, Message, StreamError};

const END: i64 = 10;

type Outcome = Result<(), StreamError>;
type Program = fn(&mut MessageStream) -> Outcome;
type Settings = fn(ConsumerConfigBuilder) -> ConsumerConfigBuilder;

#[test]
fn a_job_fails_if_kept_messages_stop_its_last_commit() {
    let default: Settings = |it| it;
    let jobs: [(&str, Settings, Program, i64); 8] = [
        ("collect", default, |it| collect(it).map(drop), 0),
        ("a last chunk", default, in_chunks, 8),
        // The last message belongs to the run that the third one has begun.
        ("last", default, |it| it.last().unwrap().map(drop), 2),
        ("collected batches", default, collected_batches, 0),
        ("an outer batch", default, outer_batch, END),
        (
            "a plain loop",
            default,
            |it| it.try_for_each(|it| it.map(drop)),
            END,
        ),
        (
            "next",
            |it| it.consumed_on(ConsumedOn::Next),
            in_chunks,
            END,
        ),
        (
            "a manual commit",
            |it| it.auto_commit_enable(false),
            collect_and_commit,
            END,
        ),
    ];
    for (label, settings, program, committed) in jobs {
        println!("{label}");
        simulate(move || {
            let cluster = cluster();
            let (connector, mut stream) = join(settings(config(&cluster).stop_at_end(true)));
            let (outcome, took) = timed(|| program(&mut stream));
            connector.shutdown();
            let reason = outcome.err().map(|it| it.incomplete_reason().unwrap());
            assert_eq!(reason, (committed < END).then_some(IncompleteReason::Kept));
            assert_eq!(stored(&cluster, 0), Some(committed));
            assert!(took < seconds(1), "it has waited for {took:?}");
        });
    }
}

#[test]
fn a_time_limit_fails_a_job_that_keeps_messages() {
    simulate(|| {
        let cluster = cluster();
        let (connector, stream) = join(config(&cluster).stop_at_end(true));
        connector.stop_after(millis(4500)).unwrap();
        let items = Vec::from_iter(stream.inspect(|_| sleep(seconds(1))));
        let errors = Vec::from_iter(items.into_iter().filter_map(Result::err));
        let reasons = Vec::from_iter(errors.iter().map(StreamError::incomplete_reason));
        assert_eq!(reasons, [Some(IncompleteReason::Kept)]);
        let text = errors[0].to_string();
        assert!(
            text.starts_with("orders/0 was committed up to 0 of 10"),
            "{text}"
        );
        assert!(text.contains("has kept these messages until"), "{text}");
        let fixes = ["process_batches", "process_concurrently", "consumed.on=ack"];
        assert_eq!(fixes.map(|it| text.matches(it).count()), [1; 3], "{text}");
        assert_eq!(stored(&cluster, 0), Some(0));
    });
}

#[test]
fn a_job_without_a_group_may_collect() {
    simulate(|| {
        let cluster = cluster();
        let config = config(&cluster).stop_at_end(true).build().unwrap();
        let connector = ConsumerConnector::connect_without_group(config).unwrap();
        let mut streams = connector
            .create_message_streams_for([orders(0)], 1)
            .unwrap();
        assert_eq!(collect(&mut streams[0]).unwrap().len(), 10);
    });
}

#[test]
fn a_cache_of_messages_is_overdue_unless_it_sets_next() {
    for consumed_on in [ConsumedOn::Drop, ConsumedOn::Next] {
        simulate(move || {
            let cluster = cluster();
            let (connector, mut stream) = join(config(&cluster).consumed_on(consumed_on));
            let _cache = Vec::from_iter(stream.by_ref().take(10));
            stream.next_batch(seconds(100)).unwrap();
            let texts = Vec::from_iter(warnings(&connector).iter().map(Event::to_string));
            assert_eq!(texts.len(), usize::from(consumed_on == ConsumedOn::Drop));
            for text in texts {
                assert!(text.starts_with("message 0 of orders/0"), "{text}");
                assert!(text.contains("consumed.on=next"), "{text}");
            }
        });
    }
}

#[test]
fn with_acks_a_copy_of_a_handler_needs_its_ack() {
    type Handler = fn(&Message) -> Option<Message>;
    let handlers: [(&str, Handler, i64); 5] = [
        ("no copy", |_| None, END),
        (
            "a copy within the handler",
            |it| Some(it.clone()).and(None),
            END,
        ),
        (
            "a copy that outlives it",
            |it| (it.offset() == 3).then(|| it.clone()),
            3,
        ),
        (
            "an acknowledged copy",
            |it| Some(it.clone()).inspect(Message::ack),
            END,
        ),
        ("a failed copy among acks", acknowledge_all_but_3, 3),
    ];
    for (label, handler, committed) in handlers {
        println!("{label}");
        simulate(move || {
            let cluster = cluster();
            let (connector, mut stream) = join(config(&cluster).consumed_on(ConsumedOn::Ack));
            let mut copies = Vec::new();
            let count = stream.process_batch(limits(10), |batch| -> Outcome {
                copies.extend(batch.iter().filter_map(handler));
                Ok(())
            });
            assert_eq!(count.unwrap(), Some(10));
            connector.shutdown();
            assert_eq!(stored(&cluster, 0), Some(committed));
        });
    }
}

#[test]
fn with_acks_a_shutdown_does_not_wait_for_its_own_handler() {
    simulate(|| {
        let cluster = cluster();
        let (connector, mut stream) = join(config(&cluster).consumed_on(ConsumedOn::Ack));
        let handler = |_: &[Message]| -> Outcome {
            let ((), took) = timed(|| connector.shutdown());
            assert!(took < seconds(1), "{took:?}");
            Ok(())
        };
        stream.process_batch(limits(10), handler).unwrap();
        assert_eq!(stored(&cluster, 0), Some(0));
    });
}

fn acknowledge_all_but_3(message: &Message) -> Option<Message> {
    let copy = message.clone();
    if copy.offset() != 3 {
        copy.ack();
    }
    None
}

fn collect(stream: &mut MessageStream) -> Result<Vec<Message>, StreamError> {
    stream.collect()
}

fn collect_and_commit(stream: &mut MessageStream) -> Outcome {
    let _messages = collect(stream)?;
    stream.commit().unwrap();
    Ok(())
}

fn in_chunks(stream: &mut MessageStream) -> Outcome {
    let mut chunk = Vec::new();
    for message in stream {
        chunk.push(message?);
        if chunk.len() == 4 {
            chunk.clear();
        }
    }
    Ok(())
}

fn collected_batches(stream: &mut MessageStream) -> Outcome {
    let mut batches = Vec::new();
    while let Some(batch) = stream.next_batch(limits(4))? {
        assert!(!batch.is_empty(), "an empty batch could look like the end");
        batches.push(batch);
    }
    Ok(())
}

fn outer_batch(stream: &mut MessageStream) -> Outcome {
    let mut sizes = Vec::new();
    let mut batch = stream.next_batch(limits(4))?;
    while let Some(messages) = &batch {
        sizes.push(messages.len());
        batch = stream.next_batch(limits(4))?;
    }
    assert_eq!(sizes, [4, 4, 2, 0]);
    Ok(())
}

fn limits(messages: usize) -> BatchLimits {
    BatchLimits {
        messages: Some(messages),
        fill: true,
        ..seconds(10).into()
    }
}

/// Starts a cluster with one partition of [`END`] messages, whose groups use ZooKeeper.
fn cluster() -> SimulatedCluster {
    let cluster = start(modern().version(BrokerVersion::V2_3), 1);
    cluster.produce(TOPIC, 0, ["order"; 8]).unwrap();
    cluster
}
