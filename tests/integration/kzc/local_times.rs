//! A local time without its zone, which is in the future in UTC.

use jiff::{SignedDuration, Timestamp};
use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};

use crate::kit::old_logs::timed_message;
use crate::kit::{Operator, TOPIC, quick_cluster};

const CONSUME: &str = "consume --topic orders --timeout-ms 100 --from-time";
const CAUSE: &str = "the default zone is UTC";

#[test]
fn a_local_time_warns_and_has_the_result_of_utc() {
    let (_cluster, operator, local) = start();
    let (stdout, stderr) = operator.run(&format!("{CONSUME} {local}"), "", 0);
    let warning = format!("{local} is in the future, because {CAUSE}");
    assert_eq!(stderr.matches(&warning).count(), 1, "{stderr}");
    let (in_utc, _) = operator.run(&format!("{CONSUME} {local}Z"), "", 0);
    assert_eq!(stdout, in_utc);
    let (with_zone, _) = operator.run(&format!("{CONSUME} {local}+03:00"), "", 0);
    assert_eq!(with_zone, "recent\n");
}

#[test]
fn an_intended_time_causes_no_warning() {
    let (_cluster, operator, local) = start();
    let in_utc: Timestamp = format!("{local}Z").parse().unwrap();
    for (time, status) in [
        ("now", 0),
        ("2099-01-01", 0),
        (&in_utc.to_string(), 0),
        (&in_utc.as_millisecond().to_string(), 0),
        ("tomorrow", 2),
    ] {
        let (_, stderr) = operator.run(&format!("{CONSUME} {time}"), "", status);
        assert!(!stderr.contains("warning"), "{time}: {stderr}");
    }
}

#[test]
fn quiet_hides_the_warning() {
    let (_cluster, operator, local) = start();
    let words = format!("{CONSUME} {local} --quiet");
    assert_eq!(operator.run(&words, "", 0).1, "");
}

#[test]
fn a_run_with_an_end_refuses_a_local_time_with_the_cause() {
    let (_cluster, operator, local) = start();
    for more in [
        format!("1h --until-time {local}"),
        format!("{local} --exit-at-end"),
    ] {
        let (_, stderr) = operator.run(&format!("{CONSUME} {more}"), "", 2);
        assert!(stderr.lines().last().unwrap().contains(CAUSE), "{stderr}");
    }
}

#[test]
fn an_archive_refuses_a_local_time_with_the_cause() {
    let (_cluster, operator, local) = start();
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path().display();
    let words = format!("archive {folder} --topic orders --from-time {local}");
    let (_, stderr) = operator.run(&words, "", 2);
    assert!(stderr.contains(CAUSE), "{stderr}");
}

/// Returns a cluster with one recent message, and what a clock in the zone +03:00 showed an hour ago.
fn start() -> (EmbeddedCluster, Operator, String) {
    let builder = quick_cluster().version(BrokerVersion::V2_3);
    let cluster = builder.topic(TOPIC, 1, 1).start().unwrap();
    let now = Timestamp::now();
    let message = timed_message("recent", now.as_millisecond());
    cluster.produce_messages(TOPIC, 0, [message]).unwrap();
    let local = (now + SignedDuration::from_hours(2)).strftime("%FT%T");
    let operator = Operator::of(&cluster);
    (cluster, operator, local.to_string())
}
