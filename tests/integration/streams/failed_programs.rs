//! Programs that hold parsed values when they panic or fail. Their last commit must not cover those values.

use std::panic::resume_unwind;
use std::thread;

use kafka_zk_consumer::{BatchLimits, Error, Message};

use crate::kit::*;
use crate::support::*;

#[test]
fn a_panic_ends_all_streams_and_commits_no_parsed_value() {
    type Program = fn(MessageStream);
    let programs: [(&str, Program); 2] = [
        ("a loop", |stream| stream.for_each(|it| parse(&it.unwrap()))),
        ("visit_batch", |mut stream| {
            let limits = BatchLimits {
                messages: Some(2),
                ..LIMIT.into()
            };
            while stream.visit_batch(limits, parse).unwrap().is_some() {}
        }),
    ];
    for (label, program) in programs {
        println!("{label}");
        let cluster = cluster_with_orders(2, 10);
        let connector = connect(without_periodic_commits(&cluster));
        let mut streams = streams(&connector, TOPIC, 2);
        let mut other = streams.remove(1);
        other.by_ref().take(5).for_each(drop);
        other
            .next_batch(BatchLimits {
                messages: Some(0),
                ..LIMIT.into()
            })
            .unwrap();
        let failing = streams.remove(0);
        thread::spawn(move || program(failing)).join().unwrap_err();
        assert!(other.next().is_none());
        let stored = [0, 1].map(|it| stored_offset(&cluster.shell(), GROUP, TOPIC, it));
        assert_eq!(stored, [Some(0); 2]);
    }
}

#[test]
fn a_job_that_cannot_parse_a_value_repeats_all_of_them() {
    let cluster = cluster_with_orders(1, 10);
    let (_connector, stream) = join(without_periodic_commits(&cluster).stop_at_end(true));
    let rows: Result<Vec<i64>, Error> = stream.map(|it| try_parse(&it?)).collect();
    assert!(rows.is_err());
    assert_eq!(stored_offset(&cluster.shell(), GROUP, TOPIC, 0), Some(0));
}

#[test]
fn a_job_that_ends_early_with_a_shutdown_advances() {
    let cluster = cluster_with_orders(1, 10);
    let (connector, mut stream) = join(without_periodic_commits(&cluster).stop_at_end(true));
    for message in &mut stream {
        if message.unwrap().offset() == 7 {
            break;
        }
    }
    connector.shutdown();
    drop(stream);
    assert_eq!(stored_offset(&cluster.shell(), GROUP, TOPIC, 0), Some(7));
}

#[cfg(feature = "async")]
#[tokio::test]
async fn an_async_loop_that_returns_its_error_repeats_its_values() {
    use kafka_zk_consumer::{AsyncMessageStream, ConsumerConfig};

    async fn run(config: ConsumerConfig) -> Result<Vec<i64>, Error> {
        let mut stream = AsyncMessageStream::connect(config, TOPIC).await?;
        let mut rows = Vec::new();
        while let Some(message) = stream.next().await {
            rows.push(try_parse(&message?)?);
        }
        stream.shutdown().await;
        Ok(rows)
    }
    for is_job in [false, true] {
        println!("job: {is_job}");
        let cluster = cluster_with_orders(1, 10);
        let config = without_periodic_commits(&cluster).stop_at_end(is_job);
        assert!(run(config.build().unwrap()).await.is_err());
        assert_eq!(stored_offset(&cluster.shell(), GROUP, TOPIC, 0), Some(0));
    }
}

fn without_periodic_commits(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    steady_config(cluster, GROUP).auto_commit_interval(seconds(3600))
}

fn try_parse(message: &Message) -> Result<i64, Error> {
    match message.offset() {
        7 => Err(Error::Closed),
        offset => Ok(offset),
    }
}

fn parse(message: &Message) {
    if try_parse(message).is_err() {
        resume_unwind(Box::new("on purpose"));
    }
}
