//! A named group commits a line only after it has left the pipe.

use std::fs;
use std::io::{self, BufRead, BufReader, PipeReader, PipeWriter, Read};
use std::process::{Command, Stdio};

use kafka_zk_consumer::embedded::EmbeddedCluster;
use rustix::io::{ioctl_fionbio, ioctl_fionread};
use rustix::process::Signal;

use super::jobs::{HEADER, ranges_file};
use super::running::{Running, cluster, words};
use crate::kit::*;
use crate::support::*;

/// The bytes of each line.
const WIDTH: usize = 10;

const DROPPED: &str = "kzc: the reader of standard output has closed the pipe";

#[test]
fn lines_that_stay_in_a_closed_pipe_fail_the_run() {
    for (label, count, more, taken) in [
        ("a job that fits into the pipe", 100, "--exit-at-end", 0),
        ("a part of it", 100, "--exit-at-end", 40),
        ("a job that fills the pipe", 20_000, "--exit-at-end", 1_500),
        ("a limit", 100, "--max-messages 50", 49),
        ("a service", 100, "", 40),
    ] {
        println!("{label}");
        let cluster = filled(count);
        let more = format!("{more} --property auto.commit.interval.ms=20");
        let (mut running, mut pipe) = piped(&cluster, &more);
        take_lines(&mut pipe, taken);
        await_lines(&pipe);
        drop(pipe);
        assert_eq!(running.end(), 1);
        let stderr = running.stderr();
        assert!(stderr.contains(DROPPED), "{stderr}");
        assert!(committed(&cluster) <= taken, "{}", committed(&cluster));
    }
}

// The buffer of a script takes all lines that are in the pipe. The batches before its failed line are committed.
#[test]
fn a_reader_that_fails_within_its_buffer_loses_nothing() {
    for (more, failed_line, finished) in [("--exit-at-end", 10, 6), ("--max-messages 100", 90, 62)]
    {
        println!("{more}");
        let cluster = filled(100);
        let more = format!("{more} --property auto.commit.interval.ms=20");
        let (mut running, pipe) = piped(&cluster, &more);
        let mut lines = BufReader::new(pipe).lines();
        lines.nth(failed_line).unwrap().unwrap();
        wait_until(LIMIT, "a commit", || committed(&cluster) >= finished);
        drop(lines);
        assert_eq!((running.end(), committed(&cluster)), (1, finished));
    }
}

#[test]
fn batches_double_and_their_last_lines_come_alone() {
    let batches = [2, 4, 8, 16, 32, 64, 128, 256, 512, 1_000, 1_000];
    let cluster = filled(batches.iter().sum());
    let (mut running, pipe) = piped(&cluster, "--exit-at-end");
    let expected = batches.map(|lines| [(lines - 1) * WIDTH, WIDTH]);
    assert_eq!(sizes_of_reads(pipe), expected.concat());
    assert_eq!(running.end(), 0);
}

#[test]
fn a_message_without_output_is_not_the_last_line() {
    let cluster = cluster(1);
    let values = ["a", "b", "c", "d", "e", ""];
    cluster.produce(TOPIC, 0, values).unwrap();
    let (mut running, pipe) = piped(&cluster, "--exit-at-end --property line.separator=");
    assert_eq!(sizes_of_reads(pipe), [1, 1, 2, 1]);
    assert_eq!((running.end(), committed(&cluster)), (0, 6));
}

// The run fails within its second batch. A script that got both lines of that batch at once could drop the second.
#[test]
fn the_line_before_an_unprintable_message_comes_alone() {
    let cluster = cluster(1);
    let number = "\0\0\0\x01";
    let values = [number, number, number, number, "x", number];
    cluster.produce(TOPIC, 0, values).unwrap();
    let class = "org.apache.kafka.common.serialization.IntegerDeserializer";
    let more = format!("--exit-at-end --value-deserializer {class}");
    let (mut running, pipe) = piped(&cluster, &more);
    assert_eq!(sizes_of_reads(pipe), [2, 2, 2, 2]);
    assert_eq!((running.end(), committed(&cluster)), (1, 4));
}

// The second batch has the lines 2 to 5, and its last line does not fit into the pipe. A script that has taken the
// other three can still have them in its buffer.
#[test]
fn a_failed_write_repeats_its_whole_batch() {
    let cluster = filled(5);
    cluster.produce(TOPIC, 0, ["x".repeat(300_000)]).unwrap();
    let (reader, writer) = io::pipe().unwrap();
    ioctl_fionbio(&writer, true).unwrap();
    let (mut running, mut pipe) = piped_into(&cluster, "--exit-at-end", reader, writer);
    take_lines(&mut pipe, 5);
    // Read in small steps, so that the pipe fills.
    wait_until(LIMIT, "the end of the output", || {
        pipe.read(&mut [0; 4096]).unwrap() == 0
    });
    assert_eq!((running.end(), committed(&cluster)), (1, 2));
    let stderr = running.stderr();
    assert!(stderr.contains("writing to standard output"), "{stderr}");
}

// The reader may have read ahead, as `head` does, so the lines that it has taken prove nothing.
#[test]
fn an_emptied_pipe_that_is_closed_fails_the_run() {
    for taken in [1, 2, 100] {
        println!("{taken} lines");
        let cluster = filled(100);
        let (mut running, mut pipe) = piped(&cluster, "");
        take_lines(&mut pipe, taken);
        drop(pipe);
        assert_eq!((running.end(), committed(&cluster)), (1, 0));
        let stderr = running.stderr();
        assert!(stderr.contains(DROPPED), "{stderr}");
    }
}

// The fifth batch has the lines 30 to 61. The run finds the pipe empty, and only its next write finds it closed.
#[test]
fn the_ranges_omit_a_batch_whose_write_finds_the_pipe_closed() {
    let cluster = filled(100);
    let (_folder, file) = ranges_file("");
    let (mut running, mut pipe) = piped(&cluster, &format!("--exit-at-end --ranges-out {file}"));
    take_lines(&mut pipe, 40);
    running.0.signal(Signal::STOP);
    take_lines(&mut pipe, 21);
    drop(pipe);
    assert_eq!(running.signal(Signal::CONT), 1);
    let ranges = fs::read_to_string(&file).unwrap();
    assert_eq!(ranges, format!("{HEADER}orders,0,0,30\n"));
}

// Ctrl-C signals the reader too, which can end first.
#[test]
fn a_signal_to_the_whole_pipeline_is_no_failure() {
    for taken in [40, 100] {
        println!("{taken} lines");
        let cluster = filled(100);
        let (mut running, mut pipe) = piped(&cluster, "");
        take_lines(&mut pipe, taken);
        running.0.signal(Signal::STOP);
        drop(pipe);
        running.0.signal(Signal::INT);
        assert_eq!(running.signal(Signal::CONT), 0, "{}", running.stderr());
        assert_eq!(committed(&cluster), 0);
    }
}

#[test]
fn a_reader_that_takes_all_lines_commits_all() {
    for more in ["--exit-at-end", "--exit-at-end --streams 3"] {
        let cluster = cluster(3);
        (0..3).for_each(|partition| fill(&cluster, partition, 8_000));
        let (mut running, pipe) = piped(&cluster, more);
        assert_eq!(io::read_to_string(pipe).unwrap().lines().count(), 24_000);
        assert_eq!(running.end(), 0, "{more}");
        assert_eq!([0, 1, 2].map(|it| stored(&cluster, it)), [Some(8_000); 3]);
    }
}

#[test]
fn a_limit_commits_an_emptied_pipe_that_is_closed() {
    let cluster = filled(100);
    let (mut running, mut pipe) = piped(&cluster, "--max-messages 60");
    take_lines(&mut pipe, 60);
    drop(pipe);
    assert_eq!(running.end(), 0, "{}", running.stderr());
    assert_eq!(committed(&cluster), 60);
}

// The fifth batch has the lines 30 to 61. A script that has taken all but the last can still have them in its buffer.
#[test]
fn a_signal_commits_only_the_batches_that_were_read() {
    for (taken, signal) in [(40, Signal::TERM), (61, Signal::INT)] {
        println!("{taken} lines");
        let cluster = filled(100);
        let (mut running, mut pipe) = piped(&cluster, "");
        take_lines(&mut pipe, taken);
        await_lines(&pipe);
        assert_eq!(running.signal(signal), 0, "{}", running.stderr());
        assert_eq!(committed(&cluster), 30);
    }
}

#[test]
fn a_rebalance_repeats_the_batch_of_a_slow_reader() {
    let cluster = filled(100);
    let more = "--property consumer.id=z --property drain.timeout.ms=3600000";
    let (_running, mut pipe) = piped(&cluster, more);
    take_lines(&mut pipe, 40);
    // This member is sorted first, so it gets the partition.
    let second = "consume --topic orders --group g --max-messages 1 --property consumer.id=a";
    let (line, _) = Operator::of(&cluster).run(second, "", 0);
    assert_eq!(line, "000000030\n");
}

#[test]
fn a_rebalance_takes_no_line_from_the_limit() {
    let cluster = filled(100);
    let (mut running, mut pipe) = piped(&cluster, "--max-messages 10 --property consumer.id=z");
    take_lines(&mut pipe, 7);
    await_lines(&pipe);
    let second = "consume --topic orders --group g --max-messages 1 --property consumer.id=a";
    Operator::of(&cluster).run(second, "", 0);
    assert_eq!(io::read_to_string(pipe).unwrap().lines().count(), 3);
    assert_eq!(running.end(), 0);
}

#[test]
fn a_run_without_commits_does_not_wait_for_the_reader() {
    let cluster = filled(100);
    let (mut running, pipe) = piped(&cluster, "--exit-at-end --no-commit");
    assert_eq!(running.end(), 0);
    assert_eq!(io::read_to_string(pipe).unwrap().lines().count(), 100);
}

fn filled(count: usize) -> EmbeddedCluster {
    let cluster = cluster(1);
    fill(&cluster, 0, count);
    cluster
}

fn fill(cluster: &EmbeddedCluster, partition: i32, count: usize) {
    let values = (0..count).map(|number| format!("{number:09}"));
    cluster.produce(TOPIC, partition, values).unwrap();
}

/// Starts a member of the group `g`. Returns it with the reading end of its output, which has no buffer.
fn piped(cluster: &EmbeddedCluster, more: &str) -> (Running, PipeReader) {
    let (reader, writer) = io::pipe().unwrap();
    piped_into(cluster, more, reader, writer)
}

fn piped_into(
    cluster: &EmbeddedCluster,
    more: &str,
    reader: PipeReader,
    writer: PipeWriter,
) -> (Running, PipeReader) {
    let more = Vec::from_iter(["--group", "g"].into_iter().chain(more.split_whitespace()));
    let child = Command::new(KZC)
        .args(words(cluster, "consume", &more))
        .stdout(writer)
        .stderr(Stdio::piped())
        .spawn();
    let running = Running(KilledOnDrop(child.unwrap()));
    await_lines(&reader);
    (running, reader)
}

fn await_lines(pipe: &PipeReader) {
    wait_until(LIMIT, "a line", || ioctl_fionread(pipe).unwrap() > 0);
}

fn take_lines(pipe: &mut PipeReader, count: usize) {
    pipe.read_exact(&mut vec![0; count * WIDTH]).unwrap();
}

/// Empties the pipe until its end. Returns the bytes of each read.
fn sizes_of_reads(mut pipe: PipeReader) -> Vec<usize> {
    let mut buffer = vec![0; 64 * 1024];
    let sizes = std::iter::repeat_with(|| pipe.read(&mut buffer).unwrap());
    sizes.take_while(|size| *size > 0).collect()
}

fn committed(cluster: &EmbeddedCluster) -> usize {
    stored(cluster, 0).unwrap_or(0).try_into().unwrap()
}
