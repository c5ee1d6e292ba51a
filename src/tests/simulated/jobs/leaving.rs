//! Workers that end while others still run.

use crate::tests::kit::job_cluster::*;
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;

#[test]
fn a_shutdown_while_a_worker_leaves_causes_no_warning() {
    for pause in (0..=300).step_by(30) {
        simulate(move || {
            let cluster = cluster_with_orders(2, 1);
            let config = steady_config(&cluster, GROUP).stop_at_end(true);
            let workers = [config.clone(), config].map(worker);
            wait_until(LIMIT, "a share for each worker", || {
                workers
                    .iter()
                    .all(|(it, _)| it.owned_partitions().len() == 1)
            });
            cluster.sessions.with(|it| it.round_trip = millis(20));
            let warnings = warnings_of(|| {
                let threads = workers.map(|(connector, mut stream)| {
                    spawn(move || {
                        stream.by_ref().for_each(|it| drop(it.unwrap()));
                        sleep(millis(pause));
                        connector.shutdown();
                    })
                });
                threads.into_iter().for_each(|it| it.join().unwrap());
            });
            assert_eq!(warnings, "", "after {pause} ms");
        });
    }
}
