//! Without further options, `kzc consume` skips nothing, and reports each loss even with `--quiet`.

use kafka_zk_consumer::embedded::BrokerVersion;

use crate::kit::*;

const SERVICE: &str = "--max-messages 10 --timeout-ms 60000";

#[test]
fn a_run_with_a_group_or_an_end_reads_the_backlog() {
    let cluster = cluster_with_orders(1, 13);
    cluster.set_log_start(TOPIC, 0, 3).unwrap();
    let kzc = Operator::of(&cluster);
    for (options, messages) in [
        ("--group job --exit-at-end", 10),
        ("--group job --exit-at-end", 0),
        ("--exit-at-end", 10),
        ("--property stop.at.end=true", 10),
        ("--partition 0 --exit-at-end", 10),
        ("--partition 0 --exit-at-end --offset 8", 5),
        ("--partition 0 --exit-at-end --offset latest", 0),
        (&format!("--group service {SERVICE}"), 10),
        // Tails.
        ("--timeout-ms 1000", 0),
        ("--partition 0 --timeout-ms 1000", 0),
    ] {
        let expected = (messages, String::new());
        assert_eq!(quiet(&kzc, options, 0), expected, "{options}");
    }
}

#[test]
fn expired_messages_fail_a_job_and_pass_quiet() {
    let rows = [
        ("--exit-at-end", 1),
        ("--exit-at-end --fail-on-data-loss", 1),
        ("--exit-at-end --fail-on-data-loss=false", 0),
        ("--exit-at-end --property fail.on.data.loss=false", 0),
        (SERVICE, 0),
        (
            &format!("{SERVICE} --property auto.offset.reset=largest"),
            0,
        ),
    ];
    let cluster = cluster_with_orders(1, 30);
    let kzc = Operator::of(&cluster);
    for group in 0..rows.len() {
        kzc.import(&format!("g{group}"), "orders,0,5");
    }
    cluster.set_log_start(TOPIC, 0, 20).unwrap();
    for (group, (options, status)) in rows.into_iter().enumerate() {
        println!("{options}");
        let (count, stderr) = quiet(&kzc, &format!("--group g{group} {options}"), status);
        assert_eq!(count, 10);
        assert!(stderr.contains("skips up to 15 messages"), "{stderr}");
        assert_eq!(stderr.contains("has committed the rest"), status == 1);
        let next_run = quiet(&kzc, &format!("--group g{group} --exit-at-end"), 0);
        assert_eq!(next_run, (0, String::new()));
    }
}

#[test]
fn a_tail_reports_a_skipped_message_despite_quiet() {
    let cluster = cluster_with_orders(1, 11);
    cluster.corrupt(TOPIC, 0, 3).unwrap();
    let options = format!("--from-beginning --skip-message-on-error {SERVICE}");
    let (count, stderr) = quiet(&Operator::of(&cluster), &options, 0);
    assert_eq!(count, 10);
    assert!(stderr.contains("corrupt message"), "{stderr}");
    assert!(stderr.contains("skipped 1 bad message"), "{stderr}");
}

// Nearly every real log is shortened, so the warning would come with each run that wants all remaining messages.
#[test]
fn a_time_before_the_log_is_quiet_in_a_tail_or_with_false() {
    let cluster = with_numbers(quick_cluster().version(BrokerVersion::V2_3), 1, 13);
    cluster.set_log_start(TOPIC, 0, 3).unwrap();
    let kzc = Operator::of(&cluster);
    for options in [SERVICE, "--exit-at-end --fail-on-data-loss=false"] {
        let result = quiet(&kzc, &format!("--from-time 2020-01-01 {options}"), 0);
        assert_eq!(result, (10, String::new()), "{options}");
    }
    let (count, stderr) = quiet(&kzc, "--from-time 2020-01-01 --exit-at-end", 1);
    assert_eq!(count, 10);
    assert!(stderr.contains("--fail-on-data-loss=false"), "{stderr}");
}

/// Runs `kzc consume --quiet`, and checks its status. Returns the number of messages, and standard error.
#[track_caller]
fn quiet(kzc: &Operator, options: &str, status: i32) -> (usize, String) {
    let words = format!("consume --topic orders --quiet {options}");
    let (stdout, stderr) = kzc.run(&words, "", status);
    (stdout.lines().count(), stderr)
}
