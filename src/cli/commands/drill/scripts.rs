//! The steps and rules of each drill.

use std::time::{Duration, Instant};

use kafka_zk_consumer::embedded::{Api, ConnectionFault};
use kafka_zk_consumer::protocol::Codec;
use rustix::process::Signal;

use crate::cli::commands::drill::arguments::Drill;
use crate::cli::commands::drill::drill_cluster::{BROKERS, VICTIM};
use crate::cli::commands::drill::drill_history::DrillRule::{
    self, CommitsAdvance, InOrder, Once, Resumes,
};
use crate::cli::commands::drill::drill_run::{ALL_PARTITIONS, DrillEnd, DrillRun, EXIT_TIME};
use crate::cli::commands::drill::program_copy::{ProgramCopy, ReadSpeed};

/// Messages for each partition in a batch.
const BATCH: usize = 10;

/// Batches in a backlog. Together they are several times as large as a pipe.
const BACKLOG: usize = 5;

/// How often the sharing of the partitions may begin. A correct member can interrupt it with a further rebalance.
const SHARING_ATTEMPTS: usize = 3;

/// Time for a commit that is due: four times `auto.commit.interval.ms`.
const COMMIT_TIME: Duration = Duration::from_secs(2);

/// Time for a commit of a client that keeps the usual default interval of 5 s.
const DEFAULT_COMMIT_TIME: Duration = Duration::from_secs(6);

/// Time for a server to remove a member that has closed its consumer.
const LEAVE_TIME: Duration = Duration::from_secs(1);

type DrillSteps = fn(&mut DrillRun<'_>) -> Result<(), DrillEnd>;

pub(super) struct DrillScript {
    steps: DrillSteps,
    pub(super) rules: &'static [DrillRule],
    /// The link to the section of the manual that explains a failure.
    pub(super) section: &'static str,
}

impl DrillScript {
    pub(super) fn of(drill: Drill) -> Self {
        let (steps, rules, section): (DrillSteps, &[DrillRule], _) = match drill {
            Drill::Read => (read, &[Once, InOrder], "docs/tour.md#why-two-offsets"),
            Drill::SlowBroker => (
                slow_broker,
                &[],
                "docs/tour.md#why-a-thread-for-each-broker",
            ),
            Drill::Leader => (
                leader,
                &[Once],
                "docs/tour.md#what-happens-when-a-leader-moves",
            ),
            Drill::Crash => (crash, &[Resumes], "docs/tour.md#why-two-offsets"),
            Drill::Join => (join, &[], "docs/tour.md#the-range-rule"),
            Drill::Zombie => (
                zombie,
                &[CommitsAdvance],
                "docs/labs.md#5-fence-the-commits",
            ),
        };
        Self {
            steps,
            rules,
            section,
        }
    }

    /// Runs the steps between the start and the end that all drills share.
    pub(super) fn play(&self, run: &mut DrillRun<'_>) -> Result<(), DrillEnd> {
        run.write(BATCH)?;
        run.write(BATCH)?;
        run.start_copy()?;
        // The logs have grown during the start, and a client can print all of one partition before the next.
        run.reach(ALL_PARTITIONS, run.history.written(), "")?;
        (self.steps)(run)?;
        run.finish()
    }
}

fn read(run: &mut DrillRun<'_>) -> Result<(), DrillEnd> {
    run.codec = Some(Codec::Gzip);
    write_batches(run, ALL_PARTITIONS, 3, "")
}

fn slow_broker(run: &mut DrillRun<'_>) -> Result<(), DrillEnd> {
    let mut others = ALL_PARTITIONS.to_vec();
    others.retain(|partition| partition % usize::from(BROKERS) != usize::from(VICTIM));
    let silence = ConnectionFault::Silence;
    run.cluster.embedded.disturb(VICTIM.into(), silence)?;
    // A single thread can pass the first batches, before its next request to the victim.
    let context = format!(" while broker {VICTIM}, which is not its leader, was silent");
    let result = write_batches(run, &others, 5, &context);
    run.cluster.embedded.heal(VICTIM.into())?;
    result
}

fn leader(run: &mut DrillRun<'_>) -> Result<(), DrillEnd> {
    run.write(BATCH)?;
    run.cluster.embedded.kill(VICTIM.into())?;
    // A write would fail before the election.
    run.trickles = false;
    run.wait(run.patience, |run| run.cluster.has_replaced_victim())?;
    run.trickles = true;
    let context = format!(" after broker {VICTIM} was killed");
    write_batches(run, ALL_PARTITIONS, 2, &context)
}

fn crash(run: &mut DrillRun<'_>) -> Result<(), DrillEnd> {
    // Without a commit the drill continues, because the program can store its offsets elsewhere.
    run.wait(run.patience, |run| run.history.has_committed(1))?;
    block_until_commit(run)?;
    kill(run, 1, "was killed")?;
    run.start_copy()
}

fn join(run: &mut DrillRun<'_>) -> Result<(), DrillEnd> {
    run.start_copy()?;
    // The check needs new messages, so a slow program must first print the old ones.
    write_batches(run, ALL_PARTITIONS, 1, " after copy 2 had joined")?;
    await_sharing(run)?;
    if let Some(story) = run.history.unshared() {
        return Err(DrillEnd::Failed(story));
    }
    // The output cannot show a missing lock, because a correct member can also repeat messages in a rebalance.
    if !run.wait(run.patience / 3, |run| run.cluster.unowned().is_none())?
        && let Some(story) = run.cluster.unowned()
    {
        return Err(DrillEnd::Failed(story));
    }
    run.write(BATCH)?;
    if !terminate(run)? {
        await_session(run)?;
    }
    write_batches(run, ALL_PARTITIONS, 1, " after copy 2 had ended")
}

fn zombie(run: &mut DrillRun<'_>) -> Result<(), DrillEnd> {
    let goal = run.printed(1) + 2 * BATCH;
    write_backlog(run, ReadSpeed::Slow)?;
    // A program with much other output does not reach the goal, but it is in the middle of its work too.
    run.wait(run.patience / 3, |run| run.printed(1) >= goal)?;
    run.signal(1, Signal::STOP, "was stopped");
    run.start_copy()?;
    let end = run.write(BATCH)?;
    run.reach(ALL_PARTITIONS, end, " while copy 1 was stopped")?;
    run.wait(run.patience, |run| run.history.has_committed(end))?;
    run.signal(1, Signal::CONT, "was stopped beyond its session");
    // The slow pipe keeps copy 1 within the backlog, so each commit of its position goes back.
    run.wait(COMMIT_TIME, |run| run.has_ended(1))?;
    run.set_speed(1, ReadSpeed::Full);
    // Copy 1 can also commit in its next rebalance. It need not join again, so a timeout is no failure.
    let has_settled = |run: &DrillRun<'_>| run.has_ended(1) || run.history.unshared().is_none();
    run.wait(run.patience, has_settled).map(drop)
}

/// Writes `count` batches, each after the copies have printed the previous one from `partitions`.
fn write_batches(
    run: &mut DrillRun<'_>,
    partitions: &[usize],
    count: usize,
    context: &str,
) -> Result<(), DrillEnd> {
    for _ in 0..count {
        let end = run.write(BATCH)?;
        run.reach(partitions, end, context)?;
    }
    Ok(())
}

/// Waits until the copies have shared the partitions for a whole batch, or until that is unlikely to happen.
///
/// Two copies that read everything seem to share for a moment, if each is behind in other partitions.
fn await_sharing(run: &mut DrillRun<'_>) -> Result<(), DrillEnd> {
    let is_shared = |run: &DrillRun<'_>| run.history.unshared().is_none();
    for _ in 0..SHARING_ATTEMPTS {
        if !run.wait(run.patience, is_shared)? {
            break;
        }
        let end = run.history.written() + BATCH;
        run.wait(run.patience, |run| {
            !is_shared(run) || run.history.stall(ALL_PARTITIONS, end).is_none()
        })?;
        if is_shared(run) {
            break;
        }
    }
    Ok(())
}

/// Writes a backlog, so that copy 1 fetches more than it can print at `speed`.
fn write_backlog(run: &mut DrillRun<'_>, speed: ReadSpeed) -> Result<(), DrillEnd> {
    run.set_speed(1, speed);
    (0..BACKLOG).try_for_each(|_| run.write(BATCH).map(drop))
}

/// Lets copy 1 fill its pipe, and waits for a commit after its last line, which shows the offset that it stores.
fn block_until_commit(run: &mut DrillRun<'_>) -> Result<(), DrillEnd> {
    let (start, began) = (run.history.written(), Instant::now());
    write_backlog(run, ReadSpeed::Stopped)?;
    let unread = |run: &DrillRun<'_>| run.copy(1).map(ProgramCopy::unread);
    loop {
        let (bytes, commits) = (unread(run), run.history.commits());
        let has_printed = |run: &DrillRun<'_>| unread(run) != bytes;
        let has_committed = |run: &DrillRun<'_>| {
            run.history.commits() > commits && run.history.highest_commit() > Some(start)
        };
        if began.elapsed() >= run.patience {
            // A program that is too slow to fill the pipe is in the middle of a message at any commit.
            return run.wait(DEFAULT_COMMIT_TIME, has_committed).map(drop);
        }
        if run.wait(DEFAULT_COMMIT_TIME, |run| {
            has_printed(run) || has_committed(run)
        })? {
            // The commit can lack some partitions, or have begun before the last line.
            run.wait(COMMIT_TIME / 2, has_printed)?;
        }
        if !has_printed(run) {
            return Ok(());
        }
    }
}

/// Ends copy 2 with SIGTERM, and returns `false` if its session remains in the group.
fn terminate(run: &mut DrillRun<'_>) -> Result<bool, DrillEnd> {
    let sessions = run.cluster.ephemerals().len();
    run.cluster.served.remove(&Api::LeaveGroup);
    run.signal(2, Signal::TERM, "got SIGTERM");
    run.wait(EXIT_TIME, |run| run.has_ended(2))?;
    kill(run, 2, "got SIGTERM")?;
    // A client can exit before the server has handled its last request.
    run.wait(LEAVE_TIME, |run| {
        if run.cluster.served.contains(&Api::JoinGroup) {
            run.cluster.served.contains(&Api::LeaveGroup)
        } else {
            sessions == 0 || run.cluster.ephemerals().len() < sessions
        }
    })
}

/// Waits until copy 1 prints all partitions, which it cannot before the session of copy 2 has expired.
fn await_session(run: &mut DrillRun<'_>) -> Result<(), DrillEnd> {
    let (end, began) = (run.write(BATCH)?, Instant::now());
    let has_taken_over = run.wait(run.start_limit(), |run| {
        run.history.stall(ALL_PARTITIONS, end).is_none()
    })?;
    let seconds = (began.elapsed() + LEAVE_TIME).as_secs();
    let result = if has_taken_over { "had" } else { "had not" };
    run.notes.push(format!(
        "copy 2 did not leave the group, so its partitions had to wait for the end of its session, \
         and copy 1 {result} caught up after {seconds} s; close the consumer on SIGTERM, or shorten the session timeout"
    ));
    Ok(())
}

/// Kills a copy, and reads the lines that are still in its pipe. They count as processed.
fn kill(run: &mut DrillRun<'_>, copy: usize, words: &'static str) -> Result<(), DrillEnd> {
    run.signal(copy, Signal::KILL, words);
    // Linux completes a blocked write if the pipe gets room before the killed process runs again.
    run.wait(EXIT_TIME, |run| {
        run.copy(copy).is_none_or(ProgramCopy::has_closed_output)
    })?;
    run.set_speed(copy, ReadSpeed::Full);
    run.wait(EXIT_TIME, |run| run.has_ended(copy)).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_zombie_drill_links_a_section_about_zombies() {
        // A guard checks that each link has its heading.
        let section = DrillScript::of(Drill::Zombie).section;
        assert_eq!(section, "docs/labs.md#5-fence-the-commits");
        let labs = include_str!("../../../../docs/labs.md");
        let (_, rest) = labs.split_once("\n## 5. Fence the commits\n").unwrap();
        let (lab, _) = rest.split_once("\n## ").unwrap();
        assert!(lab.contains("*zombie*"), "{lab}");
    }
}
