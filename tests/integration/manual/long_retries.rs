//! The handler in the comment of `try_give_up`, which retries until it can give its batch up.

use std::thread;

use crate::kit::*;

mod block {
    include!("blocks/long_retries.rs");

    pub(super) fn start(
        stream: MessageStream,
        store: impl FnMut(&[Message]) -> Outcome,
    ) -> Outcome {
        run(stream, store)
    }
}

#[test]
fn a_shutdown_ends_the_retries_and_the_next_run_stores_all() {
    let cluster = quick_cluster().topic(TOPIC, 1, 1).start().unwrap();
    cluster.produce(TOPIC, 0, ["tea", "rice"]).unwrap();

    let (connector, stream) = join(steady_config(&cluster, GROUP));
    let mut attempts = 0;
    thread::scope(|scope| {
        let result = block::start(stream, |_| {
            attempts += 1;
            if attempts == 2 {
                scope.spawn(|| connector.shutdown());
            }
            Err("the database is down".into())
        });
        result.unwrap();
    });

    // The outage ends after the first attempt of the next run.
    let (_connector, stream) = join(steady_config(&cluster, GROUP).stop_at_end(true));
    let (mut rows, mut is_down) = (Vec::new(), true);
    let result = block::start(stream, |batch| {
        if std::mem::take(&mut is_down) {
            return Err("the database is down".into());
        }
        rows.extend(batch.iter().map(value));
        Ok(())
    });
    result.unwrap();
    assert_eq!(rows, ["tea", "rice"]);
}
