//! Text that is only shown on a terminal.

use std::io::{BufRead, Write};
use std::process::Stdio;

use kafka_zk_consumer::embedded::EmbeddedCluster;

use super::connecting::member;
use super::running::{Pipe, Running, cluster};
use crate::kit::{KZC, KilledOnDrop, Operator, script_command};
use crate::support::{LIMIT, wait_until};

/// Returns the output of a shell command on a terminal of this type.
pub(super) fn on_terminal(kind: &str, command: &str) -> String {
    watch_terminal(kind, command, |_| {})
}

/// As [`on_terminal`], and passes each line to `on_line` while the command runs.
fn watch_terminal(kind: &str, command: &str, on_line: impl Fn(&str)) -> String {
    let command = command.replace("kzc", KZC);
    let command = format!("stty cols 80 rows 30; {command}");
    let script = script_command()
        .env("TERM", kind)
        .args(["--quiet", "--return", "--command", &command, "/dev/null"])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut script = Running(KilledOnDrop(script));
    let mut output = Pipe::buffered(script.child().stdout.take().unwrap());
    let mut shown = String::new();
    while let length @ 1.. = output.read_line(&mut shown).expect(&shown) {
        on_line(&shown[shown.len() - length..]);
    }
    assert_eq!(script.end(), 0, "{shown}");
    shown
}

/// Runs `kzc top` between two calls of `stty -g`, and types `keys` after its first table.
fn type_into_top(cluster: &EmbeddedCluster, redirection: &str, keys: &str) -> String {
    let zookeeper = cluster.connect_string();
    let command = format!(
        "trap : INT QUIT; ulimit -c 0; stty -g; \
         '{KZC}' top g --zookeeper {zookeeper} {redirection}; echo status $?; stty -g"
    );
    let script = script_command()
        .envs([("TERM", "xterm"), ("SHELL", "/bin/sh")])
        .args(["--quiet", "--return", "--command", &command, "/dev/null"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut script = Running(KilledOnDrop(script));
    let mut input = script.child().stdin.take().unwrap();
    let mut output = Pipe::buffered(script.child().stdout.take().unwrap());
    let mut shown = String::new();
    while !shown.contains("TOPIC") && output.read_line(&mut shown).expect(&shown) > 0 {}
    input.write_all(keys.as_bytes()).unwrap();
    while output.read_line(&mut shown).expect(&shown) > 0 {}
    assert_eq!(script.end(), 0, "{shown}");
    shown
}

/// Runs `kzc consume` on a terminal.
fn consume(cluster: &EmbeddedCluster, more: &str) -> String {
    let of = format!("--zookeeper {}", cluster.connect_string());
    on_terminal("xterm", &format!("kzc consume {of} {more}"))
}

#[test]
fn shows_progress_on_a_terminal() {
    let cluster = cluster(1);
    let of = format!("--zookeeper {} --topic orders", cluster.connect_string());
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("lines");
    let command = format!("seq 5000 > {0}; kzc produce {of} < {0}", file.display());
    let shown = on_terminal("xterm", &command);
    for part in [
        " messages, ",
        "/s",
        "\x1b[2K",
        "Produced a total of 5000 messages",
    ] {
        assert!(shown.contains(part), "no {part:?} in {shown}");
    }
    for command in ["consume --from-beginning --exit-at-end", "perf"] {
        // A run can end before the bar is drawn with its total.
        wait_until(LIMIT, "a bar with the total", || {
            let shown = on_terminal("xterm", &format!("kzc {command} {of} > /dev/null"));
            shown.contains(" of 5,000 messages, ")
        });
    }
}

#[test]
fn shows_no_progress_in_a_pipeline_or_in_the_background() {
    let (cluster, folder) = (cluster(1), tempfile::tempdir().unwrap());
    let of = format!("--zookeeper {} --topic orders", cluster.connect_string());
    let root = folder.path().display();
    for command in [
        format!("seq 5000 | kzc produce {of}"),
        format!("kzc consume {of} --from-beginning --exit-at-end | tail -1"),
        format!("kzc perf {of} --messages 5000 | cat"),
        format!("kzc archive {root} {of} --json | cat"),
        format!("kzc archive {root} --verify --json | cat"),
        format!("set -m; kzc perf {of} --messages 5000 & wait"),
    ] {
        let shown = on_terminal("xterm", &command);
        assert!(shown.contains("5000"), "{command}: {shown:?}");
        assert!(!shown.contains("\x1b[2K"), "{command}: {shown:?}");
    }
}

#[test]
fn produce_explains_that_it_reads_the_terminal() {
    let cluster = cluster(1);
    let of = format!("--zookeeper {} --topic orders", cluster.connect_string());
    for (input, has_hint) in [("", true), ("< /dev/null", false)] {
        let shown = on_terminal("xterm", &format!("kzc produce {of} {input}"));
        assert_eq!(shown.contains("Ctrl-D"), has_hint, "{shown}");
    }
}

#[test]
fn top_hides_typed_keys_and_restores_the_terminal() {
    let cluster = cluster(1);
    Operator::of(&cluster).import("g", "orders,0,0");
    for (redirection, keys, status) in [
        ("", "typed\nq", 0),
        ("< /dev/null", "typed\nq", 0),
        ("", "typed\x03", 0),
        ("", "typed\x1c", 131),
    ] {
        println!("redirection {redirection:?}, keys {keys:?}");
        let shown = type_into_top(&cluster, redirection, keys);
        let modes = shown.lines().next().unwrap();
        let end = format!("status {status}\r\n{modes}\r\n");
        assert!(shown.ends_with(&end) && !shown.contains("typed"), "{shown}");
    }
}

#[test]
fn demo_prints_lines_unless_the_terminal_is_free() {
    let demo = "NO_COLOR=1 kzc demo --seconds 1 --brokers 1 --members 1";
    let cases = [
        ("dumb", demo.to_owned()),
        ("xterm", format!("{demo} | cat")),
        ("xterm", format!("{demo} -v")),
        ("xterm", format!("set -m; {demo} & wait")),
    ];
    std::thread::scope(|scope| {
        for (kind, command) in &cases {
            scope.spawn(move || {
                let shown = on_terminal(kind, command);
                for part in ["member-1 owns 0-1", "/s, lag ", "Verdict\r\n"] {
                    assert!(shown.contains(part), "{command}: no {part:?} in\n{shown}");
                }
                assert!(!shown.contains('\u{1b}'), "{command}: {shown:?}");
            });
        }
    });
}

#[test]
fn consume_reports_why_it_waits() {
    let cluster = cluster(1);
    cluster.create_topic("empty", 1, 1).unwrap();
    cluster.produce("orders", 0, ["a"]).unwrap();
    cluster.create_topic("expired", 1, 1).unwrap();
    cluster.produce("expired", 0, ["a"]).unwrap();
    cluster.set_log_start("expired", 0, 1).unwrap();
    let waiting = "kzc: waiting for new messages; ";
    let zookeeper = cluster.connect_string();
    consume(
        &cluster,
        "--topic orders --group g --from-beginning --exit-at-end",
    );
    for (topic, more, reason) in [
        ("empty", "--from-beginning", "there are none yet"),
        (
            "expired",
            "--group e --from-beginning",
            "there are none yet",
        ),
        (
            "orders",
            "--group g --from-beginning",
            "group g has offsets, where it continues",
        ),
        ("orders", "--group g --no-commit", "group g has offsets"),
        (
            "orders",
            "--group new --no-commit --property auto.offset.reset=largest",
            "--from-beginning also",
        ),
        ("orders", "", "--from-beginning also reads old ones"),
    ] {
        println!("topic {topic:?}, more {more:?}");
        let end = "--max-messages 1 --timeout-ms 120000";
        let command = format!("kzc consume --zookeeper {zookeeper} --topic {topic} {end} {more}");
        let shown = watch_terminal("xterm", &command, |line| {
            if line.contains(waiting) {
                cluster.produce(topic, 0, ["last"]).unwrap();
            }
        });
        assert!(shown.contains(&format!("{waiting}{reason}")), "{shown}");
    }
    let shown = consume(
        &cluster,
        "--topic orders --from-beginning --timeout-ms 3000",
    );
    assert!(!shown.contains(waiting), "{shown}");
}

#[test]
fn consume_reports_that_other_members_own_all_partitions() {
    let cluster = cluster(1);
    let _first = member(&cluster, "consumer.id=a");
    // Sorted after the first member, which keeps the partition.
    let id = "--topic orders --group g --property consumer.id=b";
    let shown = consume(&cluster, &format!("--timeout-ms 1000 {id}"));
    let reason = "other members or streams own all partitions of orders";
    assert!(shown.contains(reason), "{shown}");
    let after_kill = "is idle; a killed member remains in the group until its session expires";
    assert!(shown.contains(after_kill), "{shown}");
}

#[test]
fn several_idle_streams_cause_one_warning() {
    let cluster = cluster(1);
    // For the new member, this one is like its own killed process, whose session has not expired yet.
    let _first = member(&cluster, "consumer.id=a");
    let restart = "--topic orders --group g --streams 3 --property consumer.id=b";
    let shown = consume(&cluster, &format!("--timeout-ms 1000 -v {restart}"));
    let idle = Vec::from_iter(shown.lines().filter(|it| it.contains(" is idle")));
    let warnings = idle.iter().filter(|it| it.contains("warning"));
    assert_eq!((idle.len(), warnings.count()), (3, 1), "{shown}");
}

#[test]
fn uses_colours_unless_no_color_is_set() {
    let cluster = EmbeddedCluster::builder().start().unwrap();
    let of = format!("--zookeeper {} --topic orders", cluster.connect_string());
    let consume = format!("kzc consume {of} --timeout-ms 1000; test $? = 1");
    let demo = "kzc demo --seconds 1 --brokers 1 --members 1";
    let red = "\u{1b}[31m\u{1b}[1mdead";
    let yellow = "\u{1b}[33mwarning";
    for (command, colour) in [(demo, red), (consume.as_str(), yellow)] {
        let shown = on_terminal("xterm", command);
        assert!(shown.contains(colour), "{shown:?}");
        let shown = on_terminal("xterm", &format!("NO_COLOR=1 {command}"));
        assert!(!shown.contains(colour), "{shown:?}");
    }
}
