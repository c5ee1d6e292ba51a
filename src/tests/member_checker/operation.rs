//! The operations of a sequence, and their random choice.

use std::mem::discriminant;

use crate::support::Random;
use crate::tests::member_checker::log::Content;
use crate::tests::member_checker::servers::{Point, Reply};

/// One step of a broker, the member or the application. The first number is a partition, or the stream that reads it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Op {
    /// The next thread that reaches the point waits there until [`Continue`](Self::Continue).
    WaitAt(Point),
    Continue,

    Append(usize, Content),
    Expire(usize),
    /// Removes the entry with this distance from the end.
    Compact(usize, usize),
    /// The other broker becomes the leader.
    Elect(usize),
    /// The same with the loss of the last entry.
    Cut(usize),
    /// An election, after which the leader finder takes the partition from its fetcher, as from a silent broker.
    Move(usize),
    /// The topic is deleted with its offsets, and created again with this many entries in each partition.
    Recreate(usize),
    /// The fetcher of the partition takes one step.
    Fetch(usize, Reply),
    /// The watcher of a job runs one round.
    Watch,

    Next(usize),
    Peek(usize),
    /// With the number of messages.
    Batch(usize, usize),
    FullBatch(usize, usize),
    Visit(usize, usize),
    Process(usize, usize, Handler),
    StreamCommit(usize),

    /// Acknowledges the held message with this index.
    Ack(usize),
    /// Keeps the held message with this index beyond the next request, with `consumed.on=drop`.
    Keep(usize, KeptAs),
    /// Drops the kept message with this index.
    Drop(usize),
    Seek(usize, i64),
    Pause(usize),
    Resume(usize),
    Skip(usize),
    Commit,
    /// Calls `commit_offsets_for`.
    CommitAt(usize, i64),

    /// Revokes the partitions if the member has them, and assigns them otherwise.
    Rebalance,
    Lose,
    Shutdown,
    Lease(bool),
    RefuseCommits(usize),
    FailListener,
}

/// How a handler of `process_batch` ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Handler {
    Succeeds,
    Fails,
    Panics,
    /// It succeeds, and leaves the work to clones that outlive it.
    PassesOn,
}

/// The value by which the application keeps a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeptAs {
    Message,
    Acker,
}

/// Returns a sequence. It lacks some kinds of operations, so that the others meet more often.
pub(super) fn random_sequence(random: &mut Random, partitions: usize) -> Vec<Op> {
    let omitted: Vec<_> = (0..random.below(30))
        .map(|_| discriminant(&random_op(random, 1)))
        .collect();
    let is_kept = |op: &Op| {
        matches!(op, Op::Fetch(..) | Op::Continue | Op::Watch)
            || !omitted.contains(&discriminant(op))
    };
    let mut ops = Vec::new();
    if random.is_one_in(4) {
        ops.extend(lead_to(Point::Lookup, 0, random));
    }
    while ops.len() < 50 {
        let (op, p) = (random_op(random, partitions), random.below(partitions));
        match op {
            _ if !is_kept(&op) => {}
            Op::WaitAt(point) => ops.extend(lead_to(point, p, random)),
            // Little can happen while the member owns nothing.
            Op::Rebalance | Op::Lose if random.is_one_in(2) => ops.extend([op, Op::Rebalance]),
            op => ops.push(op),
        }
    }
    // An early shutdown would waste the rest.
    if random.is_one_in(4) {
        ops.insert(ops.len() - random.below(6), Op::Shutdown);
    }
    ops
}

/// Returns a sequence whose application keeps some messages, or passes them on from a handler.
pub(super) fn random_keeping(random: &mut Random, partitions: usize) -> Vec<Op> {
    let mut ops = random_sequence(random, partitions);
    for _ in 0..=random.below(6) {
        let (p, count) = (random.below(partitions), 1 + random.below(4));
        let form = [KeptAs::Message, KeptAs::Acker][random.below(2)];
        let mut steps = vec![Op::Fetch(p, Reply::Entries(4))];
        steps.extend(match random.below(4) {
            0 => vec![Op::Next(p), Op::Keep(0, form), Op::Next(p)],
            1 => vec![Op::Batch(p, count), Op::Keep(random.below(count), form)],
            2 => vec![Op::Visit(p, count), Op::Keep(random.below(count), form)],
            _ => vec![Op::Process(p, count, Handler::PassesOn)],
        });
        let at = random.below(ops.len());
        ops.splice(at..at, steps);
        for op in [Op::Drop(random.below(2)), Op::Commit] {
            ops.insert(at + random.below(ops.len() - at), op);
        }
    }
    ops
}

/// Returns a sequence in which the topic is created again, or a log is replaced between two owners.
pub(super) fn random_log_changes(random: &mut Random, partitions: usize) -> Vec<Op> {
    let mut ops = random_sequence(random, partitions);
    for _ in 0..=random.below(3) {
        let p = random.below(partitions);
        let (fetch, append) = (
            Op::Fetch(p, Reply::Entries(4)),
            Op::Append(p, Content::Messages),
        );
        // The check of the topic id and the lookup of an offset each take a step.
        let mut change = vec![fetch; random.below(5)];
        change.push(Op::Batch(p, 1 + random.below(6)));
        change.extend(match random.below(4) {
            0 => vec![Op::Rebalance, Op::Cut(p), append, append, Op::Rebalance],
            1 => vec![Op::Commit, Op::Cut(p), Op::Lose, append, Op::Rebalance],
            _ => Vec::new(),
        });
        let at = random.below(ops.len());
        ops.splice(at..at, change);
    }
    for _ in 0..random.below(3) {
        ops.insert(random.below(ops.len()), Op::Recreate(random.below(7)));
    }
    ops
}

/// As [`random_log_changes`], for an application that commits its stream after about every second operation.
pub(super) fn random_commits(random: &mut Random, partitions: usize) -> Vec<Op> {
    let mut ops = random_log_changes(random, partitions);
    for _ in 0..ops.len() / 2 {
        let commit = Op::StreamCommit(random.below(partitions));
        ops.insert(random.below(ops.len()), commit);
    }
    ops
}

/// Returns operations after which a thread probably waits at `point`.
fn lead_to(point: Point, p: usize, random: &mut Random) -> Vec<Op> {
    let (wait, fetch) = (Op::WaitAt(point), |entries| {
        Op::Fetch(p, Reply::Entries(entries))
    });
    let is_first = random.is_one_in(2);
    match point {
        Point::Lookup if is_first => vec![wait, fetch(4), Op::Move(p)],
        Point::Response | Point::Part | Point::Lookup => vec![wait, fetch(4)],
        Point::Visit if is_first => vec![fetch(2), wait, process(p, 4, random)],
        Point::Visit => vec![wait, Op::Visit(p, 4)],
        Point::Lease if is_first => {
            vec![fetch(1), fetch(1), Op::Next(p), wait, Op::FullBatch(p, 6)]
        }
        Point::Commit if is_first => vec![wait, [Op::Commit, Op::Watch][random.below(2)]],
        Point::Lease | Point::Stop | Point::Listener | Point::Commit => vec![wait, Op::Rebalance],
    }
}

fn process(p: usize, count: usize, random: &mut Random) -> Op {
    use Handler::*;
    Op::Process(
        p,
        count,
        [Succeeds, Succeeds, Fails, Panics][random.below(4)],
    )
}

fn random_op(random: &mut Random, partitions: usize) -> Op {
    use Content::{Aborted, Bad, Committed, Messages};
    use Point::{Commit, Lease, Listener, Lookup, Part, Response, Stop, Visit};
    let (p, count) = (random.below(partitions), 1 + random.below(3));
    let offset = i64::try_from(random.below(9)).unwrap();
    let points = [
        Response, Response, Part, Lookup, Lookup, Lease, Visit, Stop, Listener, Commit,
    ];
    let contents = [
        Messages, Messages, Messages, Messages, Bad, Bad, Committed, Aborted,
    ];
    match random.below(72) {
        0..5 => Op::WaitAt(points[random.below(points.len())]),
        5..8 => Op::Continue,
        8..13 => Op::Append(p, contents[random.below(contents.len())]),
        13 => Op::Expire(p),
        14 => Op::Compact(p, count - 1),
        15 => Op::Elect(p),
        16 => Op::Cut(p),
        17..19 => Op::Move(p),
        19..31 => Op::Fetch(p, Reply::Entries(1 + random.below(4))),
        31..34 => Op::Fetch(
            p,
            [Reply::Garbled, Reply::Broken, Reply::Withheld][count - 1],
        ),
        34..38 => Op::Next(p),
        38 => Op::Peek(p),
        39..41 => Op::Batch(p, 2 * count),
        41 => Op::FullBatch(p, 3 * count),
        42..44 => Op::Visit(p, 2 * count),
        44 => Op::StreamCommit(p),
        45..48 => Op::Ack(count - 1),
        48..50 => Op::Seek(p, offset),
        50 => Op::Pause(p),
        51 => Op::Resume(p),
        52 => Op::Skip(p),
        53 => Op::Commit,
        54 => Op::CommitAt(p, offset),
        55..58 => Op::Rebalance,
        58 => Op::Lose,
        59 => Op::Lease(count > 1),
        60 => Op::RefuseCommits(count),
        61 => Op::FailListener,
        62..68 => process(p, 2 * count, random),
        _ => Op::Watch,
    }
}
