//! A loop of commits shares its lock with the rebalance. The simulator cannot show whether that lock is fair.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::thread;

use crate::kit::*;
use crate::support::*;

#[test]
fn a_loop_of_commits_does_not_starve_a_rebalance() {
    let cluster = cluster_with_orders(2, 1);
    let config = steady_config(&cluster, GROUP).auto_commit_enable(false);
    let (busy, _stream) = join(config.clone().set("consumer.id", "a"));
    let (commits, is_done) = (AtomicUsize::new(0), AtomicBool::new(false));
    let joined = thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                while !is_done.load(SeqCst) {
                    // An explicit offset is written each time. The call fails while the member owns nothing.
                    if busy.commit_offsets_for([(orders(0), 0)]).is_ok() {
                        commits.fetch_add(1, SeqCst);
                    }
                }
            });
        }
        let _stop = std::mem::DropGuard::new((), |()| is_done.store(true, SeqCst));
        wait_until(LIMIT, "the first commits", || commits.load(SeqCst) > 10);
        join(config.set("consumer.id", "b"))
    });
    assert_eq!(joined.0.owned_partitions(), [orders(1)]);
}
