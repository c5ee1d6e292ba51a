//! The cache of the guide, on logs that end without a message.

use std::process::Command;
use std::{env, fs};

use super::gaps::{append, leave_gap};
use crate::kit::*;
use crate::support::*;

/// The variable that makes `child_process` run the cache.
const RUNS_CACHE: &str = "KZC_RUNS_CACHE";

mod on_4_4_0 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn a_cache_fills_past_gaps_markers_and_open_transactions() {
        let mut node = KRaftNode::start("4.4.0");
        // Partition 4 stays empty.
        node.create("orders", 5);
        append(&node, &["old/0", "old/1"]);
        let log = node.partition_folder("orders", 0);
        node.bounce(|| leave_gap(&log));
        let begin = |partition, value| {
            Transaction::of(
                &node.address(),
                value,
                "orders",
                partition,
                &RecordBatch::of(&[value]),
            )
        };
        begin(1, "committed/0").commit();
        begin(2, "aborted/0").abort();
        let open = begin(3, "open/0");

        let folder = tempfile::tempdir().unwrap();
        let keys = format!("bootstrap.servers={}\ngroup.id=g\n", node.address());
        fs::write(folder.path().join("consumer.properties"), keys).unwrap();
        let mut cache = Process::start(
            Command::new(env::current_exe().unwrap())
                .args([
                    "brokers::cache::block::child_process",
                    "--exact",
                    "--nocapture",
                ])
                .env(RUNS_CACHE, "1")
                .current_dir(&folder),
        );
        cache.wait_for(3);
        open.commit();
        cache.wait_for(5);
        append(&node, &["new/0"]);
        cache.wait_for(6);
        let mut lines = cache.lines();
        lines[..3].sort();
        assert_eq!(
            lines,
            [
                "committed/0",
                "old/0",
                "old/1",
                "open/0",
                "cache/full",
                "new/0"
            ]
        );
    }
}

mod block {
    include!("../../integration/manual/blocks/cache.rs");

    /// Does nothing unless the test above has started the process.
    #[test]
    fn child_process() {
        if std::env::var_os(super::RUNS_CACHE).is_some() {
            run(
                |it| println!("{}", super::value(it)),
                || println!("cache/full"),
            )
            .unwrap();
        }
    }
}
