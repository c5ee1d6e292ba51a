//! `kzc drill` with right, wrong and broken programs. The tests of the labs have more wrong ones.

use std::fs;
use std::path::Path;
use std::thread;

use rustix::process::Signal;

use super::kzc;
use super::running::Running;
use crate::kit::{KZC, kzc_command};
use crate::support::*;

/// A right program. `$0` is `kzc`.
const CONSUME: &str =
    r#""$0" consume --config "$CONSUMER_PROPERTIES" --topic "$TOPIC" --group "$GROUP""#;

#[test]
fn kzc_consume_passes_all_drills() {
    // Two runs at once halve the time.
    let stdout: String = thread::scope(|scope| {
        let runs = ["read slow-broker leader crash", "join zombie"];
        let runs = runs.map(|names| scope.spawn(|| drill(names, CONSUME, 0)));
        runs.map(|run| run.join().unwrap()).concat()
    });
    let names = stdout.lines().map(|line| line.split_once(" passed in "));
    let names = Vec::from_iter(names.map(|parts| parts.unwrap().0.trim()));
    assert_eq!(names.join(" "), "read slow-broker leader crash join zombie");
}

#[test]
fn a_group_without_zookeeper_passes_with_its_commits() {
    let script = format!(r#"[ -z "$ZOOKEEPER" ] && {CONSUME} --print partition,offset,value"#);
    let stdout = drill("join --kafka-version 4.4", &script, 0);
    assert!(!stdout.contains(" 0 commits"), "{stdout}");
    assert!(!stdout.contains("note: "), "{stdout}");
}

#[test]
fn read_fails_after_a_repeated_line() {
    let stdout = drill("read", &format!("{CONSUME} | sed -u /order-3-00025/p"), 3);
    let story = "\n  orders/3: copy 1 printed 25 twice, the second time after 25\n";
    assert_has(&stdout, &[story, "see docs/tour.md#why-two-offsets"]);
}

#[test]
fn leader_fails_if_the_new_leader_is_not_found() {
    let script = format!("{CONSUME} --property refresh.leader.backoff.ms=600000");
    let stdout = drill("leader", &script, 3);
    assert_has(&stdout, &["orders/2: stalled at ", "broker 2 was killed"]);
}

#[test]
fn crash_fails_if_committed_lines_are_still_in_a_buffer() {
    // `kzc consume` commits the lines that `dd` has only read.
    let buffer = "dd bs=64k 2>/dev/null";
    let script = format!("{CONSUME} | {buffer} | {buffer} | {buffer} | {buffer}");
    let stdout = drill("crash", &script, 3);
    let parts = [", committed ", "and was killed; copy 2 began at ", " lost"];
    assert_has(&stdout, &parts);
    assert_has(&stdout, &["buffered output is lost too"]);
}

#[test]
fn join_fails_if_each_copy_has_its_own_group() {
    let script = r#""$0" consume --topic "$TOPIC" --from-beginning"#;
    let stdout = drill("join", script, 3);
    assert_has(&stdout, &["copies 1 and 2 both print its messages"]);
}

#[test]
fn join_fails_if_the_copies_only_lag_in_other_partitions() {
    // Once both copies run, each prints half of the partitions up to 13 messages late.
    let folder = tempfile::tempdir().unwrap();
    let script = format!(
        r#"cd '{}'; late=[012]; mkdir first 2>/dev/null || {{ late=[345]; touch second; }}
        "$0" consume --topic "$TOPIC" --from-beginning | while read -r line; do
            case $line in order-$late-*) ;; *) echo "$line"; continue ;; esac
            held="$held $line" offset=${{line#order-?-}}
            if [ ! -e second ] || [ $((1${{offset%%.*}} % 14)) = 0 ]; then printf '%s\n' $held; held=; fi
        done"#,
        folder.path().display()
    );
    let stdout = drill("join", &script, 3);
    // The sharing ends when a copy catches up, or when it falls behind in all partitions.
    let stories = ["both print its messages", "has no partition"];
    assert!(stories.iter().any(|it| stdout.contains(it)), "{stdout}");
}

#[test]
fn join_waits_for_the_session_of_a_copy_that_does_not_leave() {
    // The shell turns SIGTERM into SIGKILL. The session is longer than the limit without progress.
    let consume = format!("env --block-signal=TERM {CONSUME} --property session.timeout.ms=17000");
    let script = format!("trap 'kill -9 $!' TERM; {consume} & wait");
    let stdout = drill("join --kafka-version 4.4", &script, 0);
    assert_has(
        &stdout,
        &["the end of its session", "close the consumer on SIGTERM"],
    );
}

#[test]
fn an_early_exit_fails_with_the_end_of_standard_error() {
    let stdout = drill("", r"printf 'no \033[2Jluck\n' >&2; exit 7", 3);
    let story = "copy 1 exited after 0 messages (exit status: 7)";
    assert_has(&stdout, &[story, "stderr of copy 1: no %1B[2Jluck\n"]);
    assert!(!stdout.contains("slow-broker"), "{stdout}");
}

#[test]
fn a_modern_client_on_old_brokers_learns_the_version() {
    // Sends the header of ApiVersions 3, and exits when the broker closes the connection.
    let script = r#"bash -c 'exec 3<>/dev/tcp/127.0.0.1/${BROKERS##*:}
        printf "\0\0\0\12\0\22\0\3\0\0\0\1\0\0" >&3; cat <&3'"#;
    let note = "note: the embedded Kafka 0.8.2 does not serve ApiVersions v3\n";
    assert_has(
        &drill("read", script, 3),
        &[note, "needs `--kafka-version 4.4`"],
    );
}

#[test]
fn a_command_that_cannot_start_has_status_1() {
    for command in [&["no-such-program"][..], &["sh", "-c", "no-such-program"]] {
        let (status, stdout, stderr) = kzc(&[&["drill", "--"], command].concat(), "");
        assert_eq!((status, stdout.as_str()), (1, ""), "{stderr}");
        assert_has(&stderr, &["cannot start `", "no-such-program`: "]);
    }
}

#[test]
fn a_process_outside_the_group_prevents_a_verdict() {
    // `timeout` starts its own process group. The loop ends with the pipe.
    let outside = "timeout 600 sh -c 'while echo; do sleep 1; done'";
    let script = format!("{outside} & {CONSUME}");
    let (status, stdout, stderr) = kzc(&words("read", &script), "");
    assert_eq!((status, stdout.as_str()), (1, ""), "{stderr}");
    assert_has(&stderr, &["cannot end copy 1: a process has left"]);
}

#[test]
fn the_property_file_has_an_absolute_path() {
    let script = r#"cd / && [ -f "$CONSUMER_PROPERTIES" ] && exit 7"#;
    let folder = tempfile::tempdir().unwrap();
    let output = kzc_command()
        .args(words("read", script))
        .current_dir(folder.path())
        .env("TMPDIR", ".")
        .output();
    let stdout = String::from_utf8(output.unwrap().stdout).unwrap();
    assert_has(&stdout, &["(exit status: 7)"]);
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
}

#[test]
fn no_process_is_left_after_a_signal_during_sigstop() {
    for (signal, status) in [(Signal::INT, 1), (Signal::KILL, -1)] {
        let folder = tempfile::tempdir().unwrap();
        let (mut running, ids) = start_with_children("zombie", folder.path());
        let is_stopped = || ids().first().is_some_and(|id| state(id) == Some('T'));
        wait_until(LIMIT, "SIGSTOP", is_stopped);
        let id = running.child().id().to_string();
        wait_until(LIMIT, "two copies and their guards", || children(&id) == 4);
        assert_eq!(running.signal(signal), status);
        wait_until(LIMIT, "the children to end", || have_ended(&ids()));
    }
}

#[test]
fn a_closed_output_ends_the_drills_and_their_processes() {
    let folder = tempfile::tempdir().unwrap();
    let (mut running, ids) = start_with_children("read zombie", folder.path());
    drop(running.lines());
    assert_eq!(running.end(), 1);
    assert_has(&running.stderr(), &["was closed; 1 more not run"]);
    wait_until(LIMIT, "the children to end", || have_ended(&ids()));
}

fn words<'a>(options: &'a str, script: &'a str) -> Vec<&'a str> {
    let command = ["--", "sh", "-c", script, KZC];
    let options = options.split_whitespace();
    ["drill"]
        .into_iter()
        .chain(options)
        .chain(command)
        .collect()
}

/// Runs drills on a shell script, checks the exit status, and returns standard output.
#[track_caller]
fn drill(options: &str, script: &str, status: i32) -> String {
    let mut running = Running::start(&words(options, script));
    let stdout = String::from_iter(running.lines().map(|line| line.unwrap() + "\n"));
    assert_eq!(running.end(), status, "{stdout}{}", running.stderr());
    stdout
}

/// Starts drills whose copies each leave a child that ignores SIGTERM. The function returns their process ids.
fn start_with_children(drills: &str, folder: &Path) -> (Running, impl Fn() -> Vec<String>) {
    let file = folder.join("ids");
    let child = "(trap '' HUP TERM; exec sleep 600) & echo $! $$";
    let script = format!("{child} >> '{}'; {CONSUME}", file.display());
    // SIGKILL leaves the property file behind.
    let temporary = format!("TMPDIR={}", folder.display());
    let running = Running::start_within(&["env", &temporary], &words(drills, &script));
    let ids = move || {
        let text = fs::read_to_string(&file).unwrap_or_default();
        text.split_whitespace().map(String::from).collect()
    };
    (running, ids)
}

/// Returns a field after the name in the status of a process, if the process exists.
fn field(id: &str, index: usize) -> Option<String> {
    let stat = fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
    let mut fields = stat.rsplit_once(") ")?.1.split(' ');
    fields.nth(index).map(String::from)
}

fn state(id: &str) -> Option<char> {
    field(id, 0)?.chars().next()
}

fn children(parent: &str) -> usize {
    let entries = fs::read_dir("/proc").unwrap().flatten();
    let parents = entries.filter_map(|it| field(it.file_name().to_str()?, 1));
    parents.filter(|id| id == parent).count()
}

fn have_ended(ids: &[String]) -> bool {
    !ids.is_empty() && ids.iter().all(|id| matches!(state(id), None | Some('Z')))
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in {text}");
    }
}
