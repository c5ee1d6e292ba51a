//! What a scheduler learns of a run: `--quiet` and `--summary-json`.

use super::jobs::JOB;
use super::running::run;
use crate::members::*;

#[test]
fn quiet_prints_warnings_only_after_a_failure() {
    let cluster = cluster_with_orders(1, 3);
    cluster.corrupt("orders", 0, 1).unwrap();
    let (status, stdout, stderr) = run(&cluster, "consume", &[&JOB[..], &["--quiet"]].concat());
    assert_eq!((status, stdout.lines().count()), (1, 1));
    for part in [
        "corrupt message",
        "total of 1 messages",
        "kzc: orders/0 was read up to 1",
    ] {
        assert!(stderr.contains(part), "no {part:?} in {stderr}");
    }
    let more = [&JOB[..], &["-q", "-v", "--skip-message-on-error"]].concat();
    let (status, stdout, stderr) = run(&cluster, "consume", &more);
    assert_eq!((status, stdout.lines().count(), &*stderr), (0, 1, ""));
}
