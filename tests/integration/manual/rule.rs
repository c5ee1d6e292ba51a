//! The wrong loop of the guide and its corrected form, with the output that it states for each.

use std::error::Error;
use std::sync::mpsc::channel;

use kafka_zk_consumer::{ConsumerConnector, MessageStream};

use crate::kit::{GROUP, TOPIC, connect, quick_cluster, steady_config};

const PAGE: &str = include_str!("../../../docs/guide.md");

type Outcome = Result<(), Box<dyn Error>>;
type Store = Box<dyn FnMut(&[i64]) -> Outcome>;

mod wrong_loop {
    include!("blocks/wrong_loop.rs");

    #[test]
    fn loses_the_copied_values_of_a_failed_store() {
        assert_eq!(super::two_starts(run), super::stated_output(0));
    }
}

mod right_batches {
    include!("blocks/right_batches.rs");

    #[test]
    fn repeats_the_batch_of_a_failed_store() {
        assert_eq!(super::two_starts(run), super::stated_output(1));
    }
}

#[test]
fn runs_of_one_message_advance_after_a_stop_or_a_commit() {
    type Ending = fn(&ConsumerConnector, MessageStream);
    #[rustfmt::skip]
    let rows: [(&str, Ending, [i64; 2]); 4] = [
        ("stop", |connector, stream| { connector.stop().unwrap(); assert_eq!(stream.count(), 0) }, [0, 1]),
        ("commit", |_, mut stream| drop(stream.commit().unwrap()), [0, 1]),
        ("shutdown", |connector, _stream| connector.shutdown(), [0, 0]),
        ("break", |_, stream| drop(stream), [0, 0]),
    ];
    for (label, end, expected) in rows {
        let cluster = quick_cluster().topic(TOPIC, 1, 1).start().unwrap();
        cluster.produce(TOPIC, 0, ["order"; 2]).unwrap();
        let offsets = [(); 2].map(|()| {
            let connector = connect(steady_config(&cluster, GROUP));
            let mut stream = connector.create_message_stream(TOPIC).unwrap();
            let offset = stream.next().unwrap().unwrap().offset();
            end(&connector, stream);
            offset
        });
        assert_eq!(offsets, expected, "{label}");
    }
}

/// Runs a service whose store fails, and then a job whose store works. Returns the lines of both.
fn two_starts(run: fn(MessageStream, Store) -> Outcome) -> Vec<String> {
    let cluster = quick_cluster().topic(TOPIC, 1, 1).start().unwrap();
    cluster.produce(TOPIC, 0, ["order"; 6]).unwrap();
    let join = |is_job| {
        let connector = connect(steady_config(&cluster, GROUP).stop_at_end(is_job));
        let stream = connector.create_message_stream(TOPIC).unwrap();
        (connector, stream)
    };

    let (connector, stream) = join(false);
    let store = move |_: &[i64]| {
        // This call commits the same offsets as the periodic commit would.
        connector.commit_offsets()?;
        Err("disk full".into())
    };
    let error = run(stream, Box::new(store)).unwrap_err();
    let (sender, stored) = channel();
    let store = move |rows: &[i64]| Ok(sender.send(rows.to_vec())?);
    run(join(true).1, Box::new(store)).unwrap();

    let mut lines = vec![format!("start 1: {error}")];
    lines.extend(stored.iter().map(|it| format!("start 2: stored {it:?}")));
    lines
}

/// Returns the lines of the first or the second output in the guide.
fn stated_output(index: usize) -> Vec<&'static str> {
    let blocks = PAGE.split("```").filter_map(|it| it.strip_prefix("text\n"));
    let mut outputs = blocks.filter(|it| it.starts_with("start 1"));
    outputs.nth(index).unwrap().lines().collect()
}
