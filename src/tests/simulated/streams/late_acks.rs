//! Acknowledgements of messages that `process_batch` has consumed.

use std::error::Error;

use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::{BatchLimits, ConsumedOn, Message};

type Program = fn(&ConsumerConnector, &mut MessageStream);

const WARNING: &str =
    "the ack of offset 0 of orders/0 has no effect, because process_batch has already consumed";

#[test]
fn a_late_ack_causes_one_warning() {
    let programs: [(&str, Program); 3] = [
        ("clones", |_, stream| {
            for _ in 0..2 {
                let clones = process(stream, Message::clone);
                clones.iter().for_each(Message::ack);
            }
        }),
        ("ackers", |_, stream| {
            for acker in process(stream, Message::acker) {
                acker.clone().ack();
            }
        }),
        ("after the shutdown", |connector, stream| {
            let clones = process(stream, Message::clone);
            connector.shutdown();
            clones.iter().for_each(Message::ack);
        }),
    ];
    for (label, program) in programs {
        println!("{label}");
        let log = run(program);
        assert!(log.starts_with(WARNING), "{log}");
        assert_eq!(log.lines().count(), 1, "{log}");
    }
}

#[test]
fn an_ack_in_time_causes_no_warning() {
    let programs: [(&str, Program); 4] = [
        ("within the handler", |_, stream| {
            process(stream, Message::ack);
            process(stream, Message::ack);
        }),
        ("clones without an ack", |_, stream| {
            process(stream, Message::clone);
        }),
        ("a loop after a batch, with repeated acks", |_, stream| {
            process(stream, |_| ());
            let messages = Vec::from_iter(stream.take(3).map(Result::unwrap));
            messages.iter().chain(&messages).for_each(Message::ack);
        }),
        ("a failed batch", |_, stream| {
            let mut clones = Vec::new();
            let failed = stream.process_batch(limits(), |batch| -> Result<(), Box<dyn Error>> {
                clones = batch.to_vec();
                Err("the database is down".into())
            });
            assert!(failed.is_err());
            clones.iter().for_each(Message::ack);
        }),
    ];
    for (label, program) in programs {
        println!("{label}");
        assert_eq!(run(program), "");
    }
}

/// Returns the warnings of a program with `consumed.on=ack`, which must get no event for them.
fn run(program: Program) -> String {
    let (sender, logs) = unbounded();
    simulate(move || {
        let cluster = cluster_with_orders(1, 20);
        let (connector, mut stream) = join(config(&cluster).consumed_on(ConsumedOn::Ack));
        sender
            .send(warnings_of(|| program(&connector, &mut stream)))
            .unwrap();
        assert_no_warning(&connector);
    });
    logs.recv().unwrap()
}

/// Processes one batch, and returns the result of `handle` for each message.
fn process<T>(stream: &mut MessageStream, handle: fn(&Message) -> T) -> Vec<T> {
    let mut results = Vec::new();
    let count = stream.process_batch(limits(), |batch| -> Result<(), Box<dyn Error>> {
        results.extend(batch.iter().map(handle));
        Ok(())
    });
    assert_eq!(count.unwrap(), Some(5));
    results
}

fn limits() -> BatchLimits {
    BatchLimits {
        messages: Some(5),
        ..seconds(10).into()
    }
}
