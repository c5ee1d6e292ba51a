//! A time or a day without a zone, on hosts in several zones.

use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};

use crate::kit::old_logs::timed_message;
use crate::kit::{KZC, Operator, TOPIC, kzc_command, quick_cluster};

const TAIL: &str = "consume --topic orders --timeout-ms 100 --from-time";
const RESET: &str = "groups reset-offsets g --topic orders --to-datetime";
const ADVICE: &str = "for a local time, write its offset";

#[test]
fn each_option_refuses_a_time_without_a_zone_outside_utc() {
    let (cluster, _) = start();
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path().display();
    for words in [
        TAIL,
        RESET,
        "consume --topic orders --until-time",
        &format!("archive {folder} --topic orders --from-time"),
    ] {
        let (_, stderr) = run_in("EET-2", &cluster, &format!("{words} 2020-10-20T08:30"), 2);
        for advice in ["2020-10-20T08:30Z", "2020-10-20T08:30+02:00"] {
            assert!(stderr.contains(advice), "{words}: {stderr}");
        }
        for day in ["2020-10-20", "today", "yesterday"] {
            let (_, stderr) = run_in("EET-2", &cluster, &format!("{words} {day}"), 2);
            assert!(stderr.contains("TZ=UTC"), "{words} {day}: {stderr}");
        }
    }
}

#[test]
fn the_advised_offset_finds_the_message_of_a_local_time() {
    let (cluster, local) = start();
    let advice = format!("{local}+03:00");
    let (_, stderr) = run_in("MSK-3", &cluster, &format!("{TAIL} {local}"), 2);
    assert!(stderr.contains(&advice), "{stderr}");
    let (stdout, _) = run_in("MSK-3", &cluster, &format!("{TAIL} {advice}"), 0);
    assert_eq!(stdout, "recent\n");
}

#[test]
fn each_advice_for_a_date_starts_at_its_midnight() {
    // The messages are an hour before and at the midnights of Tokyo and of UTC.
    let cluster = with_hours("2020-10-20T00:00Z".parse().unwrap(), &[-10, -9, -1, 0]);
    let (_, stderr) = run_in("JST-9", &cluster, &format!("{TAIL} 2020-10-20"), 2);
    for (zone, time, advice, values) in [
        ("JST-9", "2020-10-20T00:00:00+09:00", true, "-9\n-1\n0\n"),
        ("JST-9", "2020-10-20T00:00:00Z", true, "0\n"),
        ("JST-9", "2020-10-20Z", false, "0\n"),
        ("UTC", "2020-10-20", false, "0\n"),
    ] {
        println!("{time} in {zone}");
        assert!(!advice || stderr.contains(time), "{stderr}");
        let (stdout, _) = run_in(zone, &cluster, &format!("{TAIL} {time}"), 0);
        assert_eq!(stdout, values);
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs GNU date")]
fn the_advised_date_command_starts_at_the_local_midnight() {
    // The host's clock shows about noon, so that its day cannot end during the test.
    let now = Timestamp::now();
    let hours_west = match TimeZone::UTC.to_datetime(now).hour() - 12 {
        0 => 1,
        hours => hours,
    };
    let zone = format!("XXX{hours_west}");
    let host = TimeZone::posix(&zone).unwrap();
    let midnight = host.to_timestamp(host.to_datetime(now).date().into());
    let cluster = with_hours(midnight.unwrap(), &[-25, -24, -1, 0]);
    for (day, values) in [("yesterday", "-24\n-1\n0\n"), ("today", "0\n")] {
        let (_, stderr) = run_in(&zone, &cluster, &format!("{TAIL} {day}"), 2);
        let command = format!("\"$(date -d '{day} 00:00' -Iseconds)\"");
        assert!(stderr.contains(&command), "{stderr}");
        assert!(include_str!("../../../docs/jobs.md").contains(&command));
        let options = Operator::of(&cluster).options;
        assert_cmd::Command::new("sh")
            .env("TZ", &zone)
            .args(["-c", &format!("'{KZC}' {TAIL} {command} {options}")])
            .assert()
            .success()
            .stdout(values);
    }
}

#[test]
fn the_help_of_consume_shows_a_window_that_any_host_accepts() {
    let (cluster, _) = start();
    let (help, _) = run_in("MSK-3", &cluster, "consume --help", 0);
    let (_, example) = help.split_once("orders --from-time ").expect(&help);
    // The host's clock may be before the example.
    let window = example.lines().next().unwrap().replace("2026", "2020");
    run_in("MSK-3", &cluster, &format!("{TAIL} {window}"), 0);
}

#[test]
fn a_host_in_utc_needs_no_zone() {
    let (cluster, _) = start();
    // Without zone data, `Etc/UTC` is as unknown as the last name.
    for zone in ["UTC0", "", "Etc/UTC", "No/Such/UTC"] {
        for time in ["2020-10-20T08:30", "2020-10-20", "yesterday"] {
            run_in(zone, &cluster, &format!("{RESET} {time}"), 0);
        }
    }
}

#[test]
fn a_host_in_an_unknown_zone_needs_a_zone() {
    let (cluster, _) = start();
    for zone in ["CET-1CEST", "No/Where"] {
        for (time, advice) in [
            ("2020-10-20T08:30", "2020-10-20T08:30Z"),
            ("2020-10-20", "2020-10-20T00:00:00Z"),
        ] {
            println!("{time} in {zone}");
            let (_, stderr) = run_in(zone, &cluster, &format!("{RESET} {time}"), 2);
            assert!(stderr.contains(advice), "{stderr}");
            assert!(stderr.contains("by your offset"), "{stderr}");
            assert!(!stderr.contains("+00:00"), "{stderr}");
            run_in(zone, &cluster, &format!("{RESET} {advice}"), 0);
        }
        let (_, stderr) = run_in(zone, &cluster, &format!("{RESET} today"), 2);
        assert!(stderr.contains("date -d 'today 00:00'"), "{stderr}");
        run_in(zone, &cluster, &format!("{RESET} 6h"), 0);
    }
}

// A container is often in UTC, although its user is further east.
#[test]
fn a_local_time_in_the_future_is_refused_with_advice() {
    let (cluster, local) = start();
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path().display();
    for words in [
        format!("{TAIL} {local}"),
        format!("{TAIL} {local} --exit-at-end"),
        format!("{RESET} {local}"),
        format!("{TAIL} 1h --until-time {local}"),
        format!("archive {folder} --topic orders --from-time {local}"),
    ] {
        let (_, stderr) = run_in("UTC0", &cluster, &words, 2);
        assert!(stderr.contains(ADVICE), "{words}: {stderr}");
    }
}

#[test]
fn the_help_of_a_reset_shows_a_time_that_any_host_accepts() {
    let (cluster, _) = start();
    let (help, _) = run_in("MSK-3", &cluster, "groups reset-offsets --help", 0);
    let (_, example) = help.split_once("this past time:").expect(&help);
    let example = example.split_whitespace().next().unwrap();
    // The host's clock may be before the example.
    let example = example.replace("2026", "2020");
    run_in("MSK-3", &cluster, &format!("{RESET} {example}"), 0);
}

#[test]
fn a_tail_can_start_now_but_not_later() {
    let (cluster, _) = start();
    for (time, status) in [("now", 0), ("2099-01-01Z", 2)] {
        run_in("MSK-3", &cluster, &format!("{TAIL} {time}"), status);
    }
}

/// Returns a cluster with one recent message, and what a clock in the zone +03:00 showed an hour ago.
fn start() -> (EmbeddedCluster, String) {
    let builder = quick_cluster().version(BrokerVersion::V2_3);
    let cluster = builder.topic(TOPIC, 1, 1).start().unwrap();
    let now = Timestamp::now();
    let message = timed_message("recent", now.as_millisecond());
    cluster.produce_messages(TOPIC, 0, [message]).unwrap();
    let local = (now + SignedDuration::from_hours(2)).strftime("%FT%T");
    (cluster, local.to_string())
}

/// Returns a cluster with a message at each of these `hours` after `start`. The number is also its value.
fn with_hours(start: Timestamp, hours: &[i64]) -> EmbeddedCluster {
    let builder = quick_cluster().version(BrokerVersion::V2_3);
    let cluster = builder.topic(TOPIC, 1, 1).start().unwrap();
    for hour in hours {
        let value = hour.to_string();
        let time = start + SignedDuration::from_hours(*hour);
        let message = timed_message(&value, time.as_millisecond());
        cluster.produce_messages(TOPIC, 0, [message]).unwrap();
    }
    cluster
}

/// Runs `kzc` on a host in `zone`, and checks the exit status. Returns standard output and standard error.
#[track_caller]
fn run_in(zone: &str, cluster: &EmbeddedCluster, words: &str, status: i32) -> (String, String) {
    let words = format!("{words} {}", Operator::of(cluster).options);
    let mut command = kzc_command();
    let output = command.env("TZ", zone).args(words.split(' ')).output();
    let output = output.unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    assert_eq!(output.status.code(), Some(status), "{words}\n{stderr}");
    (stdout, stderr)
}
