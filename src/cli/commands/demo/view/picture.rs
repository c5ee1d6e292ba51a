//! Arranges the picture of the tour, the table of offsets, the captions and the keys.

use console::{Alignment, pad_str, style};
use kafka_zk_consumer::embedded::BrokerDescription;
use kafka_zk_consumer::monitoring::ConnectorState;

use crate::cli::commands::demo::partition_list::ranges;
use crate::cli::commands::demo::view::partition_row::PartitionRow;
use crate::cli::commands::demo::view::playground::Playground;
use crate::cli::commands::demo::view::slow_member::{Holder, QUEUE_CHUNKS, STREAMS, SlowMember};

const STEPS: &str = "                   fetchers (tour, steps 4-6)      queues (7) application (8)";

/// Width of a broker with its fetcher.
const FETCHER_WIDTH: usize = 45;

/// Lines for captions that a long table must leave.
const MIN_CAPTIONS: usize = 4;

/// Returns at most `height` lines. A small terminal loses rows of the table first, and the keys last.
pub(super) fn picture(
    playground: &Playground,
    hint: &str,
    width: usize,
    height: usize,
) -> Vec<String> {
    let keys = keys(playground, hint);
    let height = height.saturating_sub(keys.len());
    let mut lines = vec![title(playground), style(STEPS).dim().to_string()];
    lines.extend(threads(playground));
    lines.extend([session(playground.member()), String::new()]);
    lines.push(PartitionRow::heading());
    let room = height.saturating_sub(lines.len() + MIN_CAPTIONS);
    lines.extend(table(playground, width, room));
    // Spare lines first separate the captions from the table, and then from the keys.
    let spare = height.saturating_sub(lines.len() + MIN_CAPTIONS);
    lines.extend((spare > 0).then(String::new));
    let count = height.saturating_sub(lines.len() + usize::from(spare > 1));
    lines.extend(playground.captions.last(count));
    lines.resize(height, String::new());
    lines.extend(keys);
    lines
}

fn title(playground: &Playground) -> String {
    let (number, count) = (playground.shown + 1, playground.members.len());
    let member = playground.member();
    let member = member.map_or(String::from("no member"), |member| {
        format!("{} ({number} of {count})", member.name)
    });
    let counts = playground.ledger.counts();
    format!(
        "{} {}   written {}   unread {}   repeated {}",
        style(" kzc demo ").reverse(),
        style(member).bold(),
        counts.written,
        counts.unread,
        counts.repeated
    )
}

/// Draws the brokers with their fetchers on the left, and the queues with their streams on the right.
fn threads(playground: &Playground) -> Vec<String> {
    let brokers = &playground.cluster.brokers;
    let line = |number| {
        let left = brokers.get(number).map(|it| fetcher(playground, it));
        let (left, has_thread) = left.unwrap_or_default();
        let left = pad_str(&left, FETCHER_WIDTH, Alignment::Left, Some(""));
        let joint = if has_thread { " -+" } else { "  |" };
        match playground.member() {
            Some(member) if number < STREAMS => {
                let joint = joint.replace('|', "+");
                format!("{left}{joint}-> {}", stream(playground, member, number))
            }
            Some(_) => format!("{left}{joint}"),
            None => left.into_owned(),
        }
    };
    (0..brokers.len().max(STREAMS)).map(line).collect()
}

/// Returns the line of a broker, and whether the member has a fetcher for it.
fn fetcher(playground: &Playground, broker: &BrokerDescription) -> (String, bool) {
    let id = broker.id;
    let held = |holder| {
        let holders = playground.member().map(|it| &it.holders);
        let is_held =
            |row: &PartitionRow| holders.and_then(|it| it.get(&row.number)) == Some(&holder);
        Vec::from_iter(playground.owned().filter(|(_, row)| is_held(row)))
    };
    let (fetched, lost) = (held(Holder::Fetcher(id)), held(Holder::LeaderFinder(id)));
    let has_room = |(stream, _): &(usize, _)| playground.queued(*stream) < Some(QUEUE_CHUNKS);
    let activity = if !lost.is_empty() {
        let lost = ranges(lost.iter().map(|(_, row)| row.number).collect());
        style(format!("-x- the leader finder has {lost}")).red()
    } else if fetched.is_empty() {
        style(String::from("    no fetcher")).dim()
    } else if fetched.iter().any(|(_, row)| row.was_just_fetched()) {
        style(format!(">>> fetcher-{id}-0 fetches")).green()
    } else if fetched.iter().any(has_room) {
        style(format!("--- fetcher-{id}-0 waits for data"))
    } else {
        style(format!("--- fetcher-{id}-0 waits for room")).yellow()
    };
    let state = if broker.is_running {
        style("up  ").green()
    } else {
        style("dead").red().bold()
    };
    (
        format!(" broker {id} {state} {activity}"),
        !fetched.is_empty(),
    )
}

fn stream(playground: &Playground, member: &SlowMember, number: usize) -> String {
    let queued = playground.queued(number);
    // Responses that were under way can exceed the limit.
    let chunks = queued.unwrap_or(0).min(QUEUE_CHUNKS);
    let bar = style("#".repeat(chunks));
    let bar = if chunks == QUEUE_CHUNKS {
        bar.red()
    } else {
        bar.yellow()
    };
    let mut owned = playground.owned().filter(|(stream, _)| *stream == number);
    let state = if number == 0 && member.is_stopped() {
        style("stopped").red().bold()
    } else if queued.is_none() {
        style("idle").dim()
    } else if owned.any(|(_, row)| {
        row.stats
            .as_ref()
            .is_some_and(|it| it.consumed < it.fetched)
    }) {
        style("reads").green()
    } else {
        style("waits")
    };
    let free = style(".".repeat(QUEUE_CHUNKS - chunks)).dim();
    format!("[{bar}{free}] stream {number} {state}")
}

fn session(member: Option<&SlowMember>) -> String {
    let Some(member) = member else {
        return format!(
            " ZooKeeper     {}",
            style("no member reads: press m").red().bold()
        );
    };
    let state = match member.connector.state() {
        ConnectorState::Consuming {
            generation,
            partitions,
        } => style(format!("partitions: {partitions}, generation {generation}")),
        ConnectorState::Disconnected => style("still reads, until its lease ends".into()).yellow(),
        ConnectorState::SessionLost => style("lease over: reads nothing".into()).red(),
        ConnectorState::Rebalancing { .. } => style("rebalancing".into()).yellow(),
        state => style(state.to_string()).yellow(),
    };
    let link = if member.link.is_cut() {
        style("-x-").red().bold()
    } else {
        style("---")
    };
    format!(" ZooKeeper     {link} {state}")
}

/// Returns at most `room` lines. If not all partitions fit, those of the shown member do.
fn table(playground: &Playground, width: usize, room: usize) -> Vec<String> {
    let rows = &playground.rows;
    let is_shown = |row: &PartitionRow| {
        playground
            .member()
            .is_some_and(|it| row.stream_of(&it.name).is_some())
    };
    let count = if rows.len() > room {
        room.saturating_sub(1)
    } else {
        rows.len()
    };
    let first = rows
        .iter()
        .position(is_shown)
        .unwrap_or(0)
        .min(rows.len() - count);
    let lines = rows.iter().skip(first).take(count);
    let mut lines = Vec::from_iter(lines.map(|row| row.line(is_shown(row), width)));
    if count < rows.len() && room > 0 {
        let more = format!("      and {} more partitions", rows.len() - count);
        lines.push(style(more).dim().to_string());
    }
    lines
}

fn keys(playground: &Playground, hint: &str) -> [String; 2] {
    let member = playground.member();
    let key = |key: &str, text: &str| format!("{} {text:<16}", style(format!(" {key} ")).reverse());
    let either = |is_so, this, other| if is_so { this } else { other };
    let is_stopped = member.is_some_and(SlowMember::is_stopped);
    let is_cut = member.is_some_and(|it| it.link.is_cut());
    let (id, is_running) = playground.victim();
    let first = [
        key("s", either(is_stopped, "resume stream 0", "stop stream 0")),
        key(
            "b",
            &format!("{} broker {id}", either(is_running, "kill", "start")),
        ),
        key("z", either(is_cut, "mend ZooKeeper", "cut ZooKeeper")),
        key("Tab", "next member"),
    ];
    let name = member.map_or("a member", |it| &it.name);
    let second = [
        key("c", &format!("crash {name}")),
        key("m", "add a member"),
        key("q", "end"),
    ]
    .concat();
    let hint = style(format!("{hint:>31}")).cyan();
    [first.concat(), format!("{}{hint}", second.trim_end())]
}
