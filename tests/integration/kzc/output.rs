//! Outputs that block, close or fail: only written messages are consumed.

use std::fs;
use std::io::{self, Seek, SeekFrom};
use std::process::{Command, Stdio};

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use rustix::fs::{Mode, OFlags, open};
use rustix::process::Signal;

use super::jobs::{HEADER, JOB, ranges_file};
use super::running::{Running, cluster, consume, words};
use crate::kit::*;
use crate::support::*;

/// Number of messages that fill a pipe several times.
const COUNT: i64 = 500;

/// Whether a run notices the lines that are left in a closed pipe. It then fails, and consumes none of their batch.
const SEES_UNREAD_LINES: bool = cfg!(target_os = "linux");

#[test]
fn a_join_waits_half_of_the_timeout_for_a_blocked_pipe() {
    let cluster = cluster(1);
    fill(&cluster);
    let more = "--topic orders --group g --timeout-ms 3000 --property consumer.id=z --property rebalance.backoff.ms=200";
    let mut blocked = Running::on(&cluster, "consume", &Vec::from_iter(more.split(' ')));
    let mut lines = blocked.lines();
    // The batches double, and the batch from this offset on blocks in its write.
    lines.nth(254).unwrap().unwrap();
    // Sorted before the first member, so it gets the partition.
    let second = "consume --topic orders --group g --max-messages 1 --property consumer.id=a";
    Operator::of(&cluster).run(second, "", 0);
    blocked.wait_for_error("a wait of 1.5s");
}

#[test]
fn a_closed_pipe_after_a_rebalance_keeps_the_group() {
    let cluster = cluster(1);
    fill(&cluster);
    let (_folder, file) = ranges_file("");
    let more = "--property consumer.id=z --property drain.timeout.ms=50 --ranges-out";
    let more = Vec::from_iter(JOB.into_iter().chain(more.split(' ')).chain([&*file]));
    let mut blocked = Running::on(&cluster, "consume", &more);
    let mut lines = blocked.lines();
    // The batches double, and the batch from this offset on blocks in its write.
    let finished = 254;
    lines.nth(finished).unwrap().unwrap();
    // Sorted before the first worker, so it gets the partition.
    consume(
        &cluster,
        &[&JOB[..], &["--property", "consumer.id=a"]].concat(),
    );
    let shell = cluster.shell();
    wait_until(LIMIT, "the first worker as the owner", || {
        shell.exists(&owner_path(0))
    });
    // More than one block is written after the rebalance.
    lines.by_ref().take(100).for_each(drop);
    drop(lines);
    assert_eq!(blocked.end(), i32::from(SEES_UNREAD_LINES));
    assert_eq!(stored(&cluster, 0), Some(COUNT));
    let text = blocked.stderr();
    assert!(
        text.contains("drain.timeout.ms") && !text.contains("MessageStream"),
        "{text}"
    );
    let written = processed(&text);
    assert!((1..COUNT).contains(&written), "{written}");
    let ranges = match SEES_UNREAD_LINES {
        true => format!("{HEADER}orders,0,0,{finished}\n"),
        false => format!("{HEADER}orders,0,0,{written}\n"),
    };
    assert_eq!(fs::read_to_string(&file).unwrap(), ranges);
}

#[test]
fn a_closed_pipe_skips_nothing_of_a_recreated_topic() {
    let cluster = quick_cluster().version(BrokerVersion::V4_4);
    let cluster = cluster.topic(TOPIC, 1, 1).offsets_topic(1, 1);
    let cluster = cluster.start().unwrap();
    fill(&cluster);
    let servers = cluster.servers();
    let words = format!(
        "consume --bootstrap-server {} --topic orders --group g --from-beginning \
         --property auto.commit.interval.ms=50 --property metadata.max.age.ms=100",
        servers[0]
    );
    let mut blocked = Running::start(&Vec::from_iter(words.split(' ')));
    let mut lines = blocked.lines();
    lines.by_ref().take(100).for_each(drop);
    cluster.delete_topic(TOPIC).unwrap();
    cluster.create_topic(TOPIC, 1, 1).unwrap();
    fill(&cluster);
    blocked.wait_for_error("created again");
    drop(lines);
    assert_eq!(blocked.end(), i32::from(SEES_UNREAD_LINES));
    let committed = coordinated_offsets(&servers, "g", TOPIC, 1);
    assert_eq!(committed[0].unwrap_or(0), 0);
}

#[test]
fn an_unwritable_output_fails_and_commits_nothing() {
    let cluster = cluster_with_orders(1, 3);
    let (_folder, file) = ranges_file("");
    for (redirection, reason) in [
        (&*format!("1< {file}"), "open only for reading"),
        #[cfg(target_os = "linux")]
        ("> /dev/full", "No space left"),
    ] {
        for (command, more) in [("consume", &JOB[..]), ("perf", &[]), ("topics", &[])] {
            let mut running = redirected(&cluster, command, more, redirection);
            assert_eq!(running.end(), 1, "{command} {redirection}");
            let stderr = running.stderr();
            assert!(stderr.contains(reason), "{command}: {stderr}");
        }
        assert_eq!(stored(&cluster, 0).unwrap_or(0), 0);
    }
}

#[test]
fn a_closed_descriptor_causes_a_warning() {
    let cluster = cluster_with_orders(1, 3);
    for (more, redirection, warns) in [
        (&JOB[..], ">&-", true),
        (&["--exit-at-end"], ">&-", true),
        (&JOB, "> /dev/null", false),
    ] {
        println!("more {more:?}, redirection {redirection:?}");
        let mut running = redirected(&cluster, "consume", more, redirection);
        assert_eq!(running.end(), 0);
        assert_eq!(running.stderr().contains("output is closed"), warns);
    }
}

#[test]
fn the_ranges_of_a_killed_worker_cover_its_commits() {
    let cluster = cluster(1);
    (0..6).for_each(|_| fill(&cluster));
    let (_folder, file) = ranges_file("earlier");
    let more = [
        "--ranges-out",
        &file,
        "--property",
        "auto.commit.interval.ms=20",
    ];
    let mut running = Running::on(&cluster, "consume", &[&JOB[..], &more].concat());
    let mut lines = running.lines();
    lines.by_ref().take(1_001).for_each(drop);
    wait_until(LIMIT, "a commit", || stored(&cluster, 0) > Some(0));
    running.signal(Signal::KILL);
    let printed = i64::try_from(1_001 + lines.count()).unwrap();
    let ranges = fs::read_to_string(&file).unwrap();
    let end = ranges.strip_prefix(&format!("{HEADER}orders,0,0,"));
    let end: i64 = end.unwrap().trim().parse().unwrap();
    assert!(
        (stored(&cluster, 0).unwrap()..=printed).contains(&end),
        "{end}"
    );
}

#[test]
fn unwritable_ranges_prevent_the_commit() {
    let cluster = cluster(1);
    fill(&cluster);
    let (folder, file) = ranges_file("earlier");
    let more = [&JOB[..], &["--ranges-out", &file]].concat();
    let mut running = Running::on(&cluster, "consume", &more);
    let mut lines = running.lines();
    lines.next().unwrap().unwrap();
    // The first commit may be writing its file.
    wait_until(LIMIT, "the start", || stored(&cluster, 0) == Some(0));
    drop(folder);
    lines.for_each(drop);
    assert_eq!(running.end(), 1);
    assert!(running.stderr().contains("kzc: cannot write --ranges-out"));
    assert_eq!(stored(&cluster, 0), Some(0));
}

#[test]
fn ranges_out_does_not_replace_the_output() {
    let cluster = cluster_with_orders(1, 3);
    let (_folder, file) = ranges_file("");
    let more = [&JOB[..], &["--ranges-out", &file]].concat();
    let mut running = redirected(&cluster, "consume", &more, &format!("> {file}"));
    assert_eq!(running.end(), 2);
}

#[cfg(target_os = "linux")]
#[test]
fn appending_to_half_a_line_ends_it_with_a_warning() {
    let cluster = cluster(1);
    cluster.produce(TOPIC, 0, ["whole"]).unwrap();
    let (_folder, file) = ranges_file("who");
    let mut running = redirected(&cluster, "consume", &JOB, &format!(">> {file}"));
    assert_eq!(running.end(), 0);
    assert!(
        running
            .stderr()
            .contains("warning: the output file ended within a line")
    );
    assert_eq!(fs::read_to_string(&file).unwrap(), "who\nwhole\n");
    assert_eq!(stored(&cluster, 0), Some(1));
}

/// The text is from a killed run of a loop, or a label. Only a commit would make a joined message final.
#[cfg(target_os = "linux")]
#[test]
fn only_a_run_that_commits_ends_the_line_of_its_script() {
    let cluster = cluster(1);
    cluster.produce(TOPIC, 0, ["whole"]).unwrap();
    let (_folder, file) = ranges_file("");
    let script = format!(r#"{{ printf who; "$0" "$@"; }} > {file}"#);
    for (more, expected) in [
        ("--from-beginning", "whowhole\n"),
        ("--from-beginning --group g --no-commit", "whowhole\n"),
        ("--from-beginning --group g", "who\nwhole\n"),
    ] {
        let more = Vec::from_iter(more.split(' ').chain(["--exit-at-end"]));
        let words = words(&cluster, "consume", &more);
        let words = Vec::from_iter(words.iter().map(String::as_str));
        assert_eq!(
            Running::start_within(&["sh", "-c", &script], &words).end(),
            0
        );
        assert_eq!(fs::read_to_string(&file).unwrap(), expected);
    }
}

#[test]
fn a_run_fails_before_it_commits_to_a_deleted_file() {
    let delete: fn(&str) = |file| fs::remove_file(file).unwrap();
    let rename: fn(&str) = |file| fs::rename(file, format!("{file}.1")).unwrap();
    for (label, rotate, commits, status, committed) in [
        ("deleted", delete, true, 1, Some(1)),
        ("renamed", rename, true, 0, Some(2)),
        ("deleted, without commits", delete, false, 0, None),
    ] {
        println!("{label}");
        let cluster = cluster(1);
        let (_folder, file) = ranges_file("");
        let more = format!(
            "--group g --max-messages 2 --quiet --property auto.commit.interval.ms=20 \
             --property auto.commit.enable={commits}"
        );
        let more = Vec::from_iter(more.split(' '));
        let mut running = redirected(&cluster, "consume", &more, &format!(">> {file}"));
        cluster.produce(TOPIC, 0, ["1"]).unwrap();
        wait_until(LIMIT, "the line and its commit", || {
            let is_written = fs::metadata(&file).unwrap().len() == 2;
            is_written && stored(&cluster, 0) == commits.then_some(1)
        });
        rotate(&file);
        cluster.produce(TOPIC, 0, ["2"]).unwrap();
        assert_eq!((running.end(), stored(&cluster, 0)), (status, committed));
        let stderr = running.stderr();
        match status {
            0 => assert_eq!(stderr, ""),
            _ => assert!(
                stderr.contains("kzc: the output file was deleted"),
                "{stderr}"
            ),
        }
    }
}

// A loop keeps its `>>` open, even after a rotation has deleted the file.
#[test]
fn a_run_that_commits_refuses_an_unreadable_deleted_file() {
    let cluster = cluster_with_orders(1, 3);
    for (redirection, more, status, committed) in [
        (">>", "--group g", 1, None),
        (">", "--group g", 1, None),
        (">>", "--group g --no-commit", 0, None),
        (">>", "", 0, None),
        ("1<>", "--group g", 0, Some(3)),
    ] {
        println!("{redirection} {more}");
        let (_folder, file) = ranges_file("");
        let script =
            format!(r#"{{ rm {file}; "$0" "$@" --exit-at-end {more}; }} {redirection} {file}"#);
        let words = words(&cluster, "consume", &[]);
        let words = Vec::from_iter(words.iter().map(String::as_str));
        let mut running = Running::start_within(&["sh", "-c", &script], &words);
        assert_eq!((running.end(), stored(&cluster, 0)), (status, committed));
        assert_eq!(running.stderr().contains("1<>"), status == 1);
    }
}

#[test]
fn a_run_that_commits_overwrites_no_line() {
    let cluster = cluster(1);
    cluster.produce(TOPIC, 0, ["c"]).unwrap();
    let [write, both] = [OFlags::WRONLY, OFlags::RDWR];
    let [add, empty] = [write | OFlags::APPEND, write | OFlags::TRUNC];
    for (label, flags, position, group, after) in [
        ("start", write, 0, "--group a", "a\nb\nc\n"),
        ("middle", write, 2, "--group b", "a\nb\nc\n"),
        ("end", write, 4, "--group c", "a\nb\nc\n"),
        (">>", add, 0, "--group d", "a\nb\nc\n"),
        (">", empty, 0, "--group e", "c\n"),
        ("<>", both, 0, "--group f", "c\nb\n"),
        ("dry", write, 0, "--group g --no-commit", "c\nb\n"),
        ("no group", write, 0, "", "c\nb\n"),
    ] {
        println!("{label}");
        let (_folder, path) = ranges_file("a\nb\n");
        let mut file = fs::File::from(open(&path, flags | OFlags::CLOEXEC, Mode::empty()).unwrap());
        file.seek(SeekFrom::Start(position)).unwrap();
        let more = format!("{group} --from-beginning --exit-at-end --quiet");
        let more = Vec::from_iter(more.split_whitespace());
        let mut command = Command::new(KZC);
        command.args(words(&cluster, "consume", &more));
        // `kzc_command` would replace the file by a pipe.
        command.stdout(file).stderr(Stdio::piped());
        let mut child = KilledOnDrop(command.spawn().unwrap());
        let status = wait_for(LIMIT, "kzc to end", || child.0.try_wait().unwrap());
        let stderr = io::read_to_string(child.0.stderr.take().unwrap()).unwrap();
        assert!(status.success() && stderr.is_empty(), "{label}: {stderr}");
        assert_eq!(fs::read_to_string(&path).unwrap(), after, "{label}");
    }
}

// systemd passes one descriptor for both outputs.
#[test]
fn an_early_warning_overwrites_no_line() {
    let cluster = cluster_with_orders(1, 1);
    let (_properties_folder, properties) = ranges_file("group.id=filed\n");
    for group in [["--group", "g"], ["--consumer.config", &properties]] {
        let (_folder, path) = ranges_file("committed\n");
        let file = fs::File::options().write(true).open(&path).unwrap();
        let more = [
            &group[..],
            &["--exit-at-end", "--property", "no.such.key=1"],
        ]
        .concat();
        let mut command = Command::new(KZC);
        command.args(words(&cluster, "consume", &more));
        command.stdout(file.try_clone().unwrap()).stderr(file);
        assert_eq!(Running(KilledOnDrop(command.spawn().unwrap())).end(), 0);
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.starts_with("committed\nwarning: "), "{text}");
    }
}

/// Starts a command with a redirection of the shell.
fn redirected(cluster: &EmbeddedCluster, command: &str, more: &[&str], to: &str) -> Running {
    let words = words(cluster, command, more);
    let shell = ["sh", "-c", &format!(r#"exec "$0" "$@" {to}"#)];
    Running::start_within(&shell, &Vec::from_iter(words.iter().map(String::as_str)))
}

fn fill(cluster: &EmbeddedCluster) {
    let values = (0..COUNT).map(|number| format!("{number:01000}"));
    cluster.produce(TOPIC, 0, values).unwrap();
}

/// Returns the number in the last line of standard error.
fn processed(stderr: &str) -> i64 {
    let (_, rest) = stderr.split_once("Processed a total of ").unwrap();
    rest.split(' ').next().unwrap().parse().unwrap()
}
