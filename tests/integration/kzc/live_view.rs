//! The live view of `kzc demo`, with keys, signals and resizes.

use rustix::process::Signal;

use super::pseudo_terminal::{ENTER, PseudoTerminal};

/// Starts a demo whose script does nothing for minutes, and waits until member 1 reads.
fn demo(more: &str) -> PseudoTerminal {
    let mut terminal = PseudoTerminal::start(&format!("--seconds 3600 {more}"));
    terminal.shows(&["or watch", "member-1-0", "member-1-1", "fetcher-0-0"]);
    terminal
}

/// Returns the committed, consumed and fetched offsets of partition 0, and the end of its log.
fn offsets(frame: &[String]) -> Option<[i64; 4]> {
    let row = frame.iter().find(|it| it.starts_with(">   0 "))?;
    let numbers = row
        .split_whitespace()
        .skip(4)
        .map_while(|it| it.parse().ok());
    Vec::from_iter(numbers).try_into().ok()
}

#[test]
fn stopped_stream_fills_its_queue_and_ends_the_fetches() {
    let mut terminal = demo("--members 1");
    terminal.press("s");
    let full = [
        "[########] stream 0 stopped",
        "fetcher-0-0 waits for room",
        "step 7",
    ];
    let frame = terminal.shows(&full);
    assert!(!frame.concat().contains("or watch"), "{frame:#?}");
    let frame = terminal.frame(|it| offsets(it).is_some_and(|[.., at, end]| at + 9 < end));
    let [committed, consumed, fetched, end] = offsets(&frame).unwrap();
    assert!(committed <= consumed && consumed < fetched, "{frame:#?}");
    let later = terminal.frame(|it| offsets(it).is_some_and(|it| it[3] > end));
    assert_eq!(offsets(&later).unwrap()[1..3], [consumed, fetched]);
    terminal.press("s");
    terminal.frame(|it| offsets(it).is_some_and(|it| it[1] > fetched));
    terminal.press("q");
    terminal.ends_without_loss();
}

#[test]
fn partitions_follow_their_leaders_and_a_new_member() {
    let mut terminal = demo("--members 1");
    terminal.shows(&["kill broker 2", "fetcher-2-0"]);
    terminal.press("b");
    terminal.shows(&["broker 2 dead     no fetcher", "step 4", "start broker 2"]);
    terminal.press("b");
    terminal.shows(&["broker 2 up", "fetcher-2-0"]);
    terminal.press("m");
    terminal.shows(&["member-1 (1 of 2)", "member-2-0", "member-1 owns 0-1"]);
    terminal.press("\t");
    terminal.shows(&["member-2 (2 of 2)", ">   2      2 member-2-0"]);
    terminal.press("q");
    terminal.ends_without_loss();
}

#[test]
fn cut_off_or_crashed_member_loses_its_partitions() {
    let mut terminal = demo("--members 2");
    terminal.shows(&["member-1-0", "member-2-0", "member-2-1"]);
    terminal.press("z");
    terminal.shows(&["member-1 waits for ZooKeeper, and gets no partition"]);
    terminal.shows(&["ends the session of member-1"]);
    terminal.shows(&["-x- lease over", "    0      0 member-2-0"]);
    terminal.press("z");
    terminal.shows(&[">   0      0 member-1-0"]);
    terminal.press("c");
    // The owner node outlives the crash.
    terminal.shows(&["member-2 (1 of 1)", "    0      0 member-1-0"]);
    terminal.frame(|lines| {
        let mut lines = lines.iter();
        ["key c", "ends the session", "member-2 rebalances"]
            .iter()
            .all(|part| lines.any(|it| it.contains(part)))
    });
    terminal.shows(&[">   0      0 member-2-0", "member-2 owns 0-5"]);
    terminal.press("q");
    terminal.ends_without_loss();
}

#[test]
fn verdict_holds_without_any_broker_or_member() {
    // The unread messages are not lost, so the demo must read them after `q`.
    let mut terminal = demo("--members 1 --brokers 1");
    terminal.frame(|it| offsets(it).is_some_and(|[committed, at, ..]| committed < at));
    terminal.press("sb");
    terminal.shows(&["no other broker can take over"]);
    terminal.press("ccsz\t");
    let frame = terminal.shows(&["broker 0 dead", "no member reads", "no member is left"]);
    assert!(offsets(&frame).is_none(), "{frame:#?}");
    terminal.press("q");
    terminal.ends_without_loss();
}

#[test]
fn view_fits_each_size_of_the_terminal() {
    let mut terminal = demo("--members 2 --brokers 9");
    for (width, height) in [(120, 40), (1, 1), (30, 5), (60, 17), (80, 24)] {
        terminal.resize(width, height);
        terminal.frame(|it| it.len() == height && it.iter().all(|line| line.len() <= width));
    }
    let parts = [
        "broker 8",
        "stream 1",
        ">   0",
        "more partitions",
        "step",
        " q  end",
    ];
    terminal.shows(&parts);
    terminal.press("q");
    terminal.ends_without_loss();
}

#[test]
fn escape_sequences_press_no_keys() {
    // Also shows that the keys come from the terminal if standard input is another file.
    let mut terminal = demo("--members 1 < /dev/null");
    terminal.press("\x1b[B\x1b[C\x1bOS\x1bOQ\x1b[Z\x1bq\x1bm\t");
    let frame = terminal.shows(&["key Tab"]).concat();
    for part in ["(1 of 1)", "stop stream", "kill broker", "cut ZooKeeper"] {
        assert!(frame.contains(part), "no {part:?} in {frame}");
    }
    terminal.press("q");
    terminal.ends_without_loss();
}

#[test]
fn script_ends_by_itself() {
    let mut terminal = PseudoTerminal::start("--seconds 1");
    terminal.shows(&["key c", "member-1 crashes"]);
    terminal.ends_without_loss();
}

#[test]
fn signals_restore_the_terminal() {
    let small = "--members 1 --brokers 1";
    for signal in [Signal::TERM, Signal::HUP] {
        let terminal = demo(small);
        terminal.signal(signal);
        terminal.ends_without_loss();
    }
    let mut terminal = demo(small);
    terminal.press("\x1c");
    terminal.restored("status 131");
    let mut terminal = demo(small);
    terminal.press("\x1a");
    terminal.restored("stopped");
    terminal.press("\n");
    terminal.read_until(ENTER);
    terminal.press("s");
    terminal.shows(&["stream 0 stopped"]);
    terminal.press("\x03");
    terminal.ends_without_loss();
}
