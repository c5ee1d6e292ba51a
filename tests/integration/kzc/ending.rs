//! Signals and closed pipes.

use std::io::Write;
use std::{fs, io, thread};

use kafka_zk_consumer::embedded::EmbeddedCluster;
use rustix::io::ioctl_fionread;
use rustix::process::Signal;

use super::jobs::{JOB, ranges_file};
use super::running::{Running, cluster, consume, run, words};
use crate::kit::*;
use crate::support::*;

const GROUP: [&str; 3] = ["--group", "g", "--from-beginning"];

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc and GNU env")]
fn signal_ends_consume_after_a_commit() {
    // KAFKA-2585: the console consumer hung at its end.
    let cluster = cluster(1);
    cluster.produce("orders", 0, ["a", "b"]).unwrap();
    let words = words(&cluster, "consume", &GROUP);
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    for (signal, expected) in [
        (Signal::INT, &["a", "b"][..]),
        (Signal::TERM, &["c"]),
        (Signal::HUP, &["c"]),
    ] {
        // Under `nohup`, the tests ignore hangups, and so would the tool.
        let mut running = Running::start_within(&["env", "--default-signal=HUP"], &words);
        let mut lines = running.lines();
        for line in expected {
            assert_eq!(lines.next().unwrap().unwrap(), *line);
        }
        assert_eq!(running.signal(signal), 0);
        assert!(lines.next().is_none());
        let summary = format!("Processed a total of {} messages\n", expected.len());
        assert_eq!(running.stderr(), summary);
        let end = cluster.describe().partition("orders", 0).unwrap().log_end;
        assert_eq!(stored(&cluster, 0), Some(end));
        let shell = cluster.shell();
        assert_eq!(shell.children("/consumers/g/ids").unwrap(), [""; 0]);
        assert!(!shell.exists(&owner_path(0)));
        cluster.produce("orders", 0, ["c"]).unwrap();
    }

    // Closing the terminal killed the tool without a commit. `nohup` must keep working.
    let mut running = Running::start_within(&["nohup"], &words);
    let mut lines = running.lines();
    assert_eq!(lines.next().unwrap().unwrap(), "c");
    running.0.signal(Signal::HUP);
    cluster.produce("orders", 0, ["d"]).unwrap();
    assert_eq!(lines.next().unwrap().unwrap(), "d");
    assert_eq!(running.signal(Signal::TERM), 0);
    assert_eq!(stored(&cluster, 0), Some(6));
}

#[test]
fn failed_last_commit_is_an_error_with_each_cause_once() {
    let mut cluster = cluster_with_orders(1, 1);
    let timeout = ["--property", "zookeeper.session.timeout.ms=20000"];
    let mut running = Running::on(&cluster, "consume", &[&GROUP[..], &timeout].concat());
    let mut lines = running.lines();
    lines.next().unwrap().unwrap();
    cluster.kill_zookeeper();
    assert_eq!(running.signal(Signal::TERM), 1);
    let stderr = running.stderr();
    for part in ["shutdown incomplete", "the next run can repeat messages"] {
        assert_eq!(stderr.matches(part).count(), 1, "{stderr}");
    }
}

#[test]
fn failed_last_commit_at_a_limit_lists_no_partition() {
    let mut cluster = cluster(1);
    // The pipe holds the run back until ZooKeeper is dead.
    cluster
        .produce(TOPIC, 0, vec!["x".repeat(1000); 500])
        .unwrap();
    let (_folder, file) = ranges_file("");
    let more = "--max-messages 400 --property zookeeper.session.timeout.ms=20000 --summary-json";
    let more = Vec::from_iter(JOB.into_iter().chain(more.split(' ')).chain([&*file]));
    let mut running = Running::on(&cluster, "consume", &more);
    let mut lines = running.lines();
    lines.next().unwrap().unwrap();
    cluster.kill_zookeeper();
    assert_eq!(lines.map_while(Result::ok).count(), 399);
    assert_eq!(running.end(), 1);
    let summary: serde_json::Value = fs::read_to_string(&file).unwrap().parse().unwrap();
    assert_eq!(summary["ended_by"], "limit");
    assert_eq!(summary["incomplete"], serde_json::json!([]));
    assert_eq!(
        summary["error"],
        "the last commit may have failed, so the next run can repeat messages"
    );
}

/// `timeout 5 kzc consume` signals the child and then its process group. Counting both ended the run without a
/// commit.
#[test]
fn signals_end_a_producer_that_waits_for_input() {
    let cluster = cluster(1);
    let log_end = || cluster.describe().partition("orders", 0).unwrap().log_end;
    let twice = [Signal::TERM; 2];
    for signals in [&[Signal::INT][..], &twice, &twice, &twice, &twice] {
        let mut running = Running::on(&cluster, "produce", &[]);
        let mut input = running.child().stdin.take().unwrap();
        let before = log_end();
        input.write_all(b"one\n").unwrap();
        wait_until(LIMIT, "a message", || log_end() > before);
        for signal in signals {
            running.0.signal(*signal);
        }
        assert_eq!(running.end(), 0);
        drop(input);
    }
}

#[test]
fn a_signalled_producer_sends_all_lines_that_it_has_read() {
    let cluster = cluster(1);
    let log_end = || cluster.describe().partition("orders", 0).unwrap().log_end;
    // More than a batch and a pipe, and less than the tool reads ahead.
    let lines = format!("{}\n", "x".repeat(999)).repeat(3_000);
    let words = words(&cluster, "produce", &[]);
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    for (rest, status) in [("", 0), ("part", 1)] {
        let before = log_end();
        // On macOS, only the reading end of a pipe reports the unread bytes.
        let (reading_end, mut writing_end) = io::pipe().unwrap();
        let input = reading_end.try_clone().unwrap();
        let mut running = Running::start_with_input(&["env"], &words, input.into());
        // We hold a reading end, so the write would block forever if the tool failed.
        let text = format!("{lines}{rest}");
        let writer = thread::spawn(move || {
            writing_end.write_all(text.as_bytes()).unwrap();
            writing_end
        });
        wait_until(LIMIT, "an empty pipe", || {
            writer.is_finished() && ioctl_fionread(&reading_end) == Ok(0)
        });
        let _still_open = writer.join().unwrap();
        wait_until(LIMIT, "a message", || log_end() > before);
        assert_eq!(running.signal(Signal::TERM), status);
        assert_eq!(log_end() - before, 3_000);
        assert_eq!(running.stderr().contains("from line 3001 on"), status == 1);
    }
}

#[test]
fn a_signalled_producer_fails_if_input_is_waiting() {
    let cluster = cluster(1);
    let log_end = || cluster.describe().partition("orders", 0).unwrap().log_end;
    let mut running = Running::on(&cluster, "produce", &[]);
    let mut input = running.child().stdin.take().unwrap();
    // Each write is a whole line, and the last one fails at the exit.
    let line = format!("{}\n", "x".repeat(1_023));
    let writer = thread::spawn(move || while input.write_all(line.as_bytes()).is_ok() {});
    wait_until(LIMIT, "a message", || log_end() > 0);
    assert_eq!(running.signal(Signal::TERM), 1);
    writer.join().unwrap();
    let rest = format!("the input from line {} on was not sent", log_end() + 1);
    assert!(running.stderr().contains(&rest));
}

#[test]
fn closed_pipe_ends_consume_without_unwritten_messages() {
    // Lines that could not be written must not be committed.
    let cluster = cluster(1);
    let values: Vec<String> = (0..20_000).map(|number| format!("{number:0200}")).collect();
    cluster.produce("orders", 0, &values).unwrap();
    let mut running = Running::on(&cluster, "consume", &GROUP);
    assert_eq!(running.lines().next().unwrap().unwrap(), values[0]);
    // Only on Linux can the run see that lines were left in the pipe.
    assert_eq!(running.end(), i32::from(cfg!(target_os = "linux")));
    // The reader has taken one buffer, and a pipe holds 64 KiB.
    let limit = if cfg!(target_os = "linux") { 0 } else { 1_000 };
    assert!(stored(&cluster, 0).unwrap_or(0) <= limit);
}

#[test]
fn closed_pipe_ends_consume_without_new_messages() {
    // `kzc consume | head -1` hung until the next message arrived.
    let cluster = cluster(1);
    cluster.produce("orders", 0, ["one", "two"]).unwrap();
    let mut running = Running::on(&cluster, "consume", &["--from-beginning"]);
    assert_eq!(running.lines().next().unwrap().unwrap(), "one");
    assert_eq!(running.end(), 0);
    let stderr = running.stderr();
    assert!(
        stderr.ends_with("Processed a total of 2 messages\n"),
        "{stderr}"
    );
}

#[test]
fn exit_at_end_fails_after_a_timeout_or_a_signal() {
    let mut cluster = cluster_with_orders(1, 10);
    cluster.pause_broker(0);
    let (status, _, stderr) = run(
        &cluster,
        "consume",
        &["--exit-at-end", "--timeout-ms", "200"],
    );
    assert_eq!(status, 1, "{stderr}");
    assert!(stderr.contains("before the end: timed out"), "{stderr}");

    // The job joins after its request for the ends has timed out.
    let job = "--exit-at-end --group g --property socket.timeout.ms=500";
    let mut running = Running::on(&cluster, "consume", &Vec::from_iter(job.split(' ')));
    let shell = cluster.shell();
    wait_until(LIMIT, "the member", || shell.exists(&owner_path(0)));
    assert_eq!(running.signal(Signal::TERM), 1);
    assert!(running.stderr().contains("before the end: interrupted"));
}

#[test]
fn exit_at_end_succeeds_after_a_limit_or_a_closed_pipe() {
    let cluster = cluster(1);
    cluster
        .produce("orders", 0, vec!["x".repeat(200); 20_000])
        .unwrap();
    let job = ["--exit-at-end", "--from-beginning"];
    let (lines, _) = consume(&cluster, &[job, ["--max-messages", "3"]].concat());
    assert_eq!(lines.len(), 3);
    let mut running = Running::on(&cluster, "consume", &job);
    running.lines().next().unwrap().unwrap();
    assert_eq!(running.end(), 0);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn a_job_fails_if_its_pipe_closes_after_a_signal() {
    let cluster = cluster(1);
    let mut running = blocked_job(&cluster, &[]);
    // The signal must be handled before the pipe closes. The thread `signals` ends soon after that.
    let threads = format!("/proc/{}/task", running.child().id());
    let awaits_signal = || {
        let mut threads = fs::read_dir(&threads).unwrap().flatten();
        threads.any(|it| fs::read(it.path().join("comm")).is_ok_and(|name| name == b"signals\n"))
    };
    wait_until(LIMIT, "the thread for signals", awaits_signal);
    running.0.signal(Signal::TERM);
    wait_until(LIMIT, "the handling of the signal", || !awaits_signal());
    drop(running.lines());
    assert_eq!(running.end(), 1);
    assert!(running.stderr().contains("before the end: interrupted"));
    assert_eq!(stored(&cluster, 0).unwrap_or(0), 0);
}

#[test]
fn a_limit_does_not_hide_a_deleted_topic() {
    let cluster = cluster(1);
    let more = ["--max-messages", "1", "--property", "drain.timeout.ms=100"];
    let mut running = blocked_job(&cluster, &more);
    cluster.delete_topic(TOPIC).unwrap();
    // The job releases the partition once it has noticed the deletion.
    let shell = cluster.shell();
    wait_until(LIMIT, "the release", || !shell.exists(&owner_path(0)));
    assert_eq!(running.lines().map(Result::unwrap).count(), 1);
    let (status, stderr) = (running.end(), running.stderr());
    assert!(
        status == 1 && stderr.contains("the topic was deleted"),
        "{status}: {stderr}"
    );
}

/// Starts a job, and returns while it writes the first of two lines, which is larger than the pipe.
fn blocked_job(cluster: &EmbeddedCluster, more: &[&str]) -> Running {
    let large = "x".repeat(200_000);
    cluster.produce(TOPIC, 0, [&*large, "last"]).unwrap();
    let mut running = Running::on(cluster, "consume", &[&JOB, more].concat());
    let output = running.child().stdout.as_ref().unwrap();
    wait_until(LIMIT, "the output", || ioctl_fionread(output).unwrap() > 0);
    running
}
