//! The functions of `TopicProducer`'s page for the dead letters of `process_concurrently`.

use std::assert_matches;
use std::collections::BTreeSet;

use kafka_zk_consumer::net::{Partitioner, TopicProducer};

use crate::kit::*;

mod block {
    use kafka_zk_consumer::{AsyncMessageStream, MessageStream};

    include!("blocks/dead_letters.rs");

    pub(super) fn share(producer: TopicProducer) -> DeadLetters {
        Arc::new(Mutex::new(Ok(producer)))
    }

    /// Rejects the messages with an odd offset.
    pub(super) fn start(mut stream: MessageStream, dead: DeadLetters, is_async: bool) -> Outcome {
        if !is_async {
            return stream.process_concurrently(4, |message| match message.offset() % 2 {
                0 => Ok(()),
                _ => reject(&dead, message),
            });
        }
        let handler = async move |message: &Message| match message.offset() % 2 {
            0 => Ok(()),
            _ => reject_async(&dead, message).await,
        };
        let runtime = tokio::runtime::Runtime::new()?;
        runtime.block_on(runtime.spawn(async move {
            let mut stream = AsyncMessageStream::from(stream);
            let result = stream.process_concurrently(4, handler).await;
            stream.shutdown().await;
            result
        }))?
    }
}

#[test]
fn a_second_run_sends_the_letter_that_a_broker_has_refused() {
    for is_async in [false, true] {
        println!("async: {is_async}");
        let cluster = with_numbers(quick_cluster().topic("dead", 1, 1), 1, 20);
        let job = |group| steady_config(&cluster, group).stop_at_end(true);
        let run = || {
            let config = job(GROUP).build().unwrap();
            let dead = TopicProducer::connect(&config, "dead", Partitioner::Murmur2).unwrap();
            block::start(join(job(GROUP)).1, block::share(dead), is_async)
        };
        let denial = one_coordinator::fault(29); // TOPIC_AUTHORIZATION_FAILED
        cluster.spoil_response(0, Api::Produce, denial).unwrap();
        let error = run().unwrap_err().to_string();
        assert!(error.contains(" of orders/0: "), "{error}");
        run().unwrap();
        assert_eq!(stored(&cluster, 0), Some(20));

        let letters = connect(job("reader"))
            .create_message_stream("dead")
            .unwrap();
        let letters = BTreeSet::from_iter(letters.map(|it| value(&it.unwrap())));
        let odd = (1..20).step_by(2).map(|it| numbered(0, it));
        assert_eq!(letters, odd.collect());
    }
}

#[test]
fn only_one_handler_waits_for_the_timeout_of_an_outage() {
    let cluster = with_numbers(quick_cluster().topic("dead", 1, 1), 1, 20);
    let job = || steady_config(&cluster, GROUP).stop_at_end(true);
    let config = job().build().unwrap();
    let mut producer = TopicProducer::connect(&config, "dead", Partitioner::Murmur2).unwrap();
    producer.set_timeout(millis(500));
    let dead = block::share(producer);
    cluster.delete_topic("dead").unwrap();
    block::start(join(job()).1, dead.clone(), false).unwrap_err();

    // Later handlers fail although a `send` would succeed now, so they have not tried one.
    cluster.create_topic("dead", 1, 1).unwrap();
    block::start(join(job()).1, dead, false).unwrap_err();
    assert_matches!(stored(&cluster, 0), None | Some(0 | 1));
}
