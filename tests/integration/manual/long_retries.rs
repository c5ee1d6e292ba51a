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
    let cluster = quick_cluster().topic(TOPIC, 3, 1).start().unwrap();
    produce(&cluster, TOPIC, 3, 0, 300);

    let (connector, stream) = join(steady_config(&cluster, GROUP));
    let (mut rows, mut attempts) = (Vec::new(), 0);
    thread::scope(|scope| {
        // The outage begins after the first batch.
        let result = block::start(stream, |batch| {
            attempts += 1;
            if attempts == 1 {
                rows.extend(batch.iter().map(value));
                return Ok(());
            }
            if attempts == 3 {
                scope.spawn(|| connector.shutdown());
            }
            Err("the database is down".into())
        });
        result.unwrap();
    });

    produce(&cluster, TOPIC, 3, 300, 310);

    // The outage ends after the first attempt of the next run.
    let (_connector, stream) = join(steady_config(&cluster, GROUP).stop_at_end(true));
    let mut is_down = true;
    let result = block::start(stream, |batch| {
        if std::mem::take(&mut is_down) {
            return Err("the database is down".into());
        }
        rows.extend(batch.iter().map(value));
        Ok(())
    });
    result.unwrap();
    assert_eq!(numbers(rows), each(3, 0, 310));
}
