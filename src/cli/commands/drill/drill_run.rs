//! One drill in progress: its cluster, its copies, and the waits for them.

use std::ffi::OsString;
use std::process::ExitStatus;
use std::thread;
use std::time::{Duration, Instant};

use kafka_zk_consumer::protocol::Codec;
use rustix::process::Signal;

use crate::cli::commands::drill::arguments::DrillArguments;
use crate::cli::commands::drill::commit_reader::CommitReader;
use crate::cli::commands::drill::drill_cluster::DrillCluster;
use crate::cli::commands::drill::drill_history::{DrillHistory, DrillRule};
use crate::cli::commands::drill::program_copy::{ProgramCopy, ReadSpeed};
use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;
use crate::cli::printable::printable;

pub(super) const ALL_PARTITIONS: &[usize] = &[0, 1, 2, 3, 4, 5];

/// Time for a copy to exit after a signal.
pub(super) const EXIT_TIME: Duration = Duration::from_secs(5);

const BOTH_COPIES: &[usize] = &[1, 2];

/// Pause of the loop while no copy prints.
const TICK: Duration = Duration::from_millis(10);

/// The most that one turn of the loop counts, so that a suspended or overloaded machine fails no drill.
const LONGEST_TICK: Duration = Duration::from_millis(100);

/// Messages for each partition that a wait writes once the copies have printed all earlier ones.
const TRICKLE: usize = 2;
const TRICKLE_PAUSE: Duration = Duration::from_millis(100);

/// Silence after which a wait writes anyway, because only a later message shows that the last ones were skipped.
const SILENCE: Duration = Duration::from_secs(1);

/// The drill cannot distinguish the two causes of a loss after a signal.
const BUFFERED_OUTPUT: &str = "commit a message only after its line is written, which automatic commits may not do; \
    buffered output is lost too, as with Node's console.log, which queues on a full pipe";

/// The reason why a drill ends early.
#[derive(Debug)]
pub(super) enum DrillEnd {
    /// The program has failed, with this story.
    Failed(String),
    /// There is no verdict.
    Aborted(ExitError),
}

impl<E: Into<ExitError>> From<E> for DrillEnd {
    fn from(error: E) -> Self {
        Self::Aborted(error.into())
    }
}

/// Copies are numbered from 1, in the order of their start.
pub(super) struct DrillRun<'a> {
    /// Declared before `cluster`, so that no copy outlives it.
    copies: Vec<ProgramCopy>,
    /// The copy whose exit is no failure.
    may_exit: Option<usize>,
    commits: CommitReader,
    pub(super) cluster: DrillCluster,
    pub(super) history: DrillHistory,
    /// Advice for the report, with any verdict.
    pub(super) notes: Vec<String>,
    /// Time limit without progress.
    pub(super) patience: Duration,
    /// Whether waits write messages.
    pub(super) trickles: bool,
    /// The compression of the next batches.
    pub(super) codec: Option<Codec>,
    last_write: Instant,
    last_print: Instant,
    /// The time between the last two printed messages.
    pace: Duration,
    command: &'a [OsString],
    ending: &'a Ending,
}

impl<'a> DrillRun<'a> {
    pub(super) fn new(
        arguments: &'a DrillArguments,
        rules: &'static [DrillRule],
        patience: Duration,
        ending: &'a Ending,
    ) -> Result<Self, ExitError> {
        let cluster = DrillCluster::start(arguments.kafka_version)?;
        Ok(Self {
            copies: Vec::new(),
            may_exit: None,
            commits: CommitReader::new(&cluster.embedded)?,
            cluster,
            history: DrillHistory::new(rules),
            notes: Vec::new(),
            patience,
            trickles: true,
            codec: None,
            last_write: Instant::now(),
            last_print: Instant::now(),
            pace: Duration::ZERO,
            command: &arguments.command,
            ending,
        })
    }

    /// Writes `count` messages to each partition, and returns their new end.
    pub(super) fn write(&mut self, count: usize) -> Result<usize, DrillEnd> {
        let offsets = self.history.append(count);
        self.cluster.write(&offsets, self.codec)?;
        self.last_write = Instant::now();
        Ok(offsets.end)
    }

    /// Returns the time for a copy to start on its partitions. It covers a slow JVM, and a default session of 45 s.
    pub(super) fn start_limit(&self) -> Duration {
        self.patience * 4
    }

    /// Starts the next copy, and waits for its first message.
    pub(super) fn start_copy(&mut self) -> Result<(), DrillEnd> {
        let copy = ProgramCopy::start(self.cluster.command(self.command));
        let copy = copy.map_err(|error| self.cannot_start(&error.to_string()))?;
        self.copies.push(copy);
        let (copy, limit) = (self.copies.len(), self.start_limit());
        if self.wait(limit, |run| run.printed(copy) > 0)? {
            return Ok(());
        }
        let advice = match copy {
            1 if self.cluster.is_before_fetch() => {
                "it has contacted the brokers, but fetched nothing"
            }
            1 => "print each value in a line on standard output, and flush",
            _ if self.may_exit.is_some() => {
                "the session of copy 1 must expire sooner, and copy 2 must then take over its partitions"
            }
            _ => "it must take over partitions of copy 1",
        };
        Err(DrillEnd::Failed(format!(
            "copy {copy} printed no message within {limit:?}; {advice}"
        )))
    }

    /// Returns the number of different messages that a copy has printed.
    pub(super) fn printed(&self, copy: usize) -> usize {
        self.history.printed(&[copy], usize::MAX)
    }

    pub(super) fn copy(&self, copy: usize) -> Option<&ProgramCopy> {
        self.copies.get(copy - 1)
    }

    pub(super) fn set_speed(&mut self, copy: usize, speed: ReadSpeed) {
        if let Some(copy) = self.copies.get_mut(copy - 1) {
            copy.speed = speed;
        }
    }

    /// Sends a signal to a copy, which may exit from then on. `words` describe that in a story.
    pub(super) fn signal(&mut self, copy: usize, signal: Signal, words: &'static str) {
        self.history.on_fault(copy, words);
        self.may_exit = Some(copy);
        if let Some(copy) = self.copy(copy) {
            copy.signal(signal);
        }
    }

    /// Returns whether a copy has ended, and all its lines are in the history.
    pub(super) fn has_ended(&self, copy: usize) -> bool {
        self.copy(copy).is_none_or(ProgramCopy::is_drained)
    }

    /// Runs until `is_done`, or returns `false` after `limit`. Fails if the program breaks a rule or exits.
    pub(super) fn wait(
        &mut self,
        limit: Duration,
        is_done: impl Fn(&Self) -> bool,
    ) -> Result<bool, DrillEnd> {
        let mut waited = Duration::ZERO;
        while !is_done(self) {
            if waited >= limit {
                return Ok(false);
            }
            let began = Instant::now();
            self.read_copies();
            self.check()?;
            self.trickle()?;
            waited += began.elapsed().min(LONGEST_TICK);
        }
        Ok(true)
    }

    /// Waits until the copies have printed `partitions` up to offset `end`, as long as they make progress.
    ///
    /// `context` is the end of the story if they do not.
    pub(super) fn reach(
        &mut self,
        partitions: &[usize],
        end: usize,
        context: &str,
    ) -> Result<(), DrillEnd> {
        let patience = self.patience;
        let stall = |history: &DrillHistory| history.stall(partitions, end);
        self.follow(end, patience, |history| {
            Some(format!("{} for {patience:?}{context}", stall(history)?))
        })
    }

    /// Writes a last batch, and fails unless the copies print all messages.
    pub(super) fn finish(&mut self) -> Result<(), DrillEnd> {
        let end = self.write(TRICKLE)?;
        self.reach(ALL_PARTITIONS, end, "")?;
        // A pool of threads can print a missing message a little later.
        let result = self.follow(end, self.patience / 5, |history| history.loss(end));
        if self.may_exit.is_some() && self.history.loss(end).is_some() {
            self.notes.push(String::from(BUFFERED_OUTPUT));
        }
        result
    }

    /// Ends all copies, and checks their last lines and commits.
    pub(super) fn stop(&mut self) -> Result<(), DrillEnd> {
        let grace = self.patience / 10;
        for (signal, limit) in [(Signal::TERM, grace), (Signal::KILL, EXIT_TIME)] {
            for copy in &mut self.copies {
                copy.speed = ReadSpeed::Full;
                copy.signal(signal);
                copy.signal(Signal::CONT);
            }
            let mut waited = Duration::ZERO;
            while !self.copies.iter().all(ProgramCopy::is_drained) && waited < limit {
                let began = Instant::now();
                self.read_copies();
                waited += began.elapsed().min(LONGEST_TICK);
            }
        }
        // A process outside the group gets none of the faults, so a wrong program would pass.
        if let Some(copy) = (1..=self.copies.len()).find(|copy| !self.has_ended(*copy)) {
            return Err(DrillEnd::Aborted(ExitError::Runtime(format!(
                "cannot end copy {copy}: a process has left its process group and still runs; \
                 end it, and start the program without `setsid` or `timeout`"
            ))));
        }
        self.check_rules()
    }

    /// Returns the end of each copy's standard error, as lines for the report.
    pub(super) fn last_errors(&self) -> Vec<String> {
        let copies = self.copies.iter().zip(1..);
        let lines = copies.flat_map(|(copy, number)| {
            let lines = copy.last_errors().into_iter();
            lines.map(move |line| format!("stderr of copy {number}: {line}"))
        });
        lines.collect()
    }

    /// Waits until there is no `problem`. Fails with it after `limit` without a new message before offset `end`.
    fn follow(
        &mut self,
        end: usize,
        limit: Duration,
        problem: impl Fn(&DrillHistory) -> Option<String>,
    ) -> Result<(), DrillEnd> {
        let progress = |run: &Self| run.history.printed(BOTH_COPIES, end);
        while let Some(story) = problem(&self.history) {
            let before = progress(self);
            let has_changed =
                |run: &Self| progress(run) > before || problem(&run.history).is_none();
            if !self.wait(limit, has_changed)? {
                return Err(DrillEnd::Failed(story));
            }
        }
        Ok(())
    }

    /// Reads the output that is ready, or pauses if there is none.
    fn read_copies(&mut self) {
        let mut has_output = false;
        for (copy, number) in self.copies.iter_mut().zip(1..) {
            has_output |= copy.read(|id| {
                self.history.on_print(number, id);
                self.pace = self.last_print.elapsed();
                self.last_print = Instant::now();
            });
        }
        if !has_output {
            thread::sleep(TICK);
        }
    }

    fn check(&mut self) -> Result<(), DrillEnd> {
        if self.ending.is_due() {
            let text = String::from("interrupted before the drills had ended");
            return Err(ExitError::Runtime(text).into());
        }
        self.check_rules()?;
        let copies = self.copies.iter_mut().zip(1..);
        let mut copies = copies.filter(|(_, number)| Some(*number) != self.may_exit);
        match copies.find_map(|(copy, number)| Some((number, copy.status()?))) {
            Some((copy, status)) => Err(self.early_exit(copy, status)),
            None => Ok(()),
        }
    }

    fn check_rules(&mut self) -> Result<(), DrillEnd> {
        self.cluster.record_requests();
        for commit in self.commits.take(&self.cluster.embedded)? {
            self.history.on_commit(commit);
        }
        let violation = self.history.violation().map(String::from);
        violation.map_or(Ok(()), |story| Err(DrillEnd::Failed(story)))
    }

    fn early_exit(&mut self, copy: usize, status: ExitStatus) -> DrillEnd {
        // The pipes can still contain messages, and the reason.
        if let Err(end) = self.stop() {
            return end;
        }
        let count = self.printed(copy);
        // A shell exits like this if it cannot run a command.
        if matches!(status.code(), Some(126 | 127)) && self.printed(1) == 0 {
            let reason = [vec![status.to_string()], self.last_errors()].concat();
            return self.cannot_start(&reason.join("\n")).into();
        }
        DrillEnd::Failed(format!(
            "copy {copy} exited after {count} messages ({status}); it must run until it gets a signal"
        ))
    }

    fn cannot_start(&self, reason: &str) -> ExitError {
        let words = Vec::from_iter(self.command.iter().map(|word| word.to_string_lossy()));
        ExitError::Runtime(format!(
            "cannot start `{}`: {reason}",
            printable(&words.join(" "))
        ))
    }

    /// Writes as fast as the program reads, for programs that rebalance or commit only between messages.
    fn trickle(&mut self) -> Result<(), DrillEnd> {
        // A write after each message of a slow program would grow its backlog without end.
        let silence = (self.pace * 2).min(self.patience * 2 / 3).max(SILENCE);
        let is_due = match self.history.stall(ALL_PARTITIONS, self.history.written()) {
            None => self.last_write.elapsed() >= TRICKLE_PAUSE,
            Some(_) => self.last_write.max(self.last_print).elapsed() >= silence,
        };
        if is_due && self.trickles {
            self.write(TRICKLE)?;
        }
        Ok(())
    }
}
