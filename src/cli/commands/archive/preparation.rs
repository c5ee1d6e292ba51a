//! Checks each topic of a run before anything is written, and records its start.
//!
//! A bad topic stops only itself. If 1 of 3 topics has a damaged *receipt* (the record of a commit), we omit that
//! topic, and the run archives the other 2 before it fails. A mistake in the command stops the whole run instead.
//!
//! Other workers can prepare the same folder at the same time. `starts.rs` explains the files on which they agree.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal};
use std::path::Path;

use kafka_zk_consumer::{Error, TopicPartition};

use crate::cli::commands::archive::advisory_lock::{AdvisoryLock, least_receipts};
use crate::cli::commands::archive::arguments::ArchiveArguments;
use crate::cli::commands::archive::backlog::Backlog;
use crate::cli::commands::archive::chain::{Chain, STATE};
use crate::cli::commands::archive::disk::Disk;
use crate::cli::commands::archive::first_run::choose_starts;
use crate::cli::commands::archive::folder::{chains, deletion_mark, folders, prepare_folder};
use crate::cli::commands::archive::local_disk::LocalDisk;
use crate::cli::commands::archive::receipt::LineOptions;
use crate::cli::commands::archive::report::{RunReport, error_text, failure};
use crate::cli::commands::archive::setback::Setback;
use crate::cli::commands::archive::source::{LogRanges, Source};
use crate::cli::commands::archive::starts::{Starts, TopicStart};
use crate::cli::commands::archive::stray_files::refuse_stray_files;
use crate::cli::exit_error::ExitError;
use crate::cli::printable::printable;
use crate::cli::status_line::print_status;
use crate::cli::warning_kind::{WarningKind, warning};

/// Number of recent receipts that a run checks, over all partitions. Checking all would make old archives slow.
const CHECKED_RECEIPTS: u64 = 256;

/// The topics of a run, on their way through the checks.
pub(super) struct Preparation<'a> {
    root: &'a Path,
    source: &'a Source<'a>,
    /// The partitions of each topic that has passed all checks so far.
    pub(super) backlogs: BTreeMap<String, Vec<Backlog>>,
    /// The starts of those topics. A new topic has none until we have chosen it.
    pub(super) topic_starts: BTreeMap<String, TopicStart>,
    /// The error of each selection that the run omits: a topic by its name, or a filter without matches by its text.
    failed: BTreeMap<String, String>,
}

impl<'a> Preparation<'a> {
    pub(super) fn new(root: &'a Path, source: &'a Source<'a>) -> Self {
        let backlogs = source.topics.keys().map(|it| (it.clone(), Vec::new()));
        Self {
            root,
            source,
            backlogs: backlogs.collect(),
            topic_starts: BTreeMap::new(),
            failed: BTreeMap::new(),
        }
    }

    /// Fills `backlogs` and `topic_starts`, and returns the offsets of the logs. `filter` is the text of the filter.
    pub(super) fn run(
        &mut self,
        arguments: &ArchiveArguments,
        filter: Option<&str>,
        lines: LineOptions,
        report: &mut RunReport,
    ) -> Result<LogRanges, ExitError> {
        let (mut starts, logs) = self.read_and_check(filter, lines)?;

        let mut new = BTreeSet::from_iter(self.backlogs.keys().cloned());
        new.retain(|it| !self.topic_starts.contains_key(it));
        let chosen = choose_starts(arguments, filter, lines, self.source, &starts, &new, &logs)?;
        self.topic_starts.extend(chosen);

        // The first writes follow, so a run that was refused above leaves the folder unchanged.
        free_leftovers(self.root);
        let names = Vec::from_iter(self.backlogs.keys().map(String::as_str));
        for (topic, error) in prepare_folder(self.root, &names).map_err(failure)? {
            self.fail(topic, error_text(error));
        }
        // A topic that has just failed has lost its start, and must not be reported as new.
        new.retain(|it| self.topic_starts.contains_key(it));
        report.new_topics.extend(new);
        announce(arguments, &starts, &report.new_topics);

        self.each_topic(|this, topic| this.store_start(topic, &starts));
        starts
            .append_run_file(filter, &self.topic_starts)
            .map_err(failure)?;
        // Another worker can have stored a start before us, with other options than ours.
        self.check_options(lines)?;
        self.report_omitted(report);
        Ok(logs)
    }

    /// Compares the folder with the cluster and the options. Writes nothing.
    fn read_and_check(
        &mut self,
        filter: Option<&str>,
        lines: LineOptions,
    ) -> Result<(Starts, LogRanges), ExitError> {
        // Another worker can commit at any time, so we read the receipts first. Beside a newer receipt, the starts
        // would seem to lack its topic, and its log would seem truncated.
        self.each_topic(Self::read_receipts);
        let starts = Starts::read(self.root).map_err(failure)?;
        let is_new_archive = starts.is_empty();
        self.check_absent(is_new_archive, filter)?;
        let partitions = self.backlogs.values().flatten().map(Backlog::partition);
        let logs = self.source.extents(partitions);

        self.each_topic(|this, topic| this.read_start(topic, &starts, &logs));
        self.check_options(lines)?;
        self.each_topic(|this, topic| this.check_files(topic, &logs));
        if is_new_archive && self.backlogs.is_empty() {
            return Err(self.refusal());
        }
        Ok((starts, logs))
    }

    /// Takes a step for each topic, and omits those for which it fails.
    fn each_topic(&mut self, step: impl Fn(&mut Self, &str) -> io::Result<()>) {
        for topic in Vec::from_iter(self.backlogs.keys().cloned()) {
            if let Err(error) = step(self, &topic) {
                self.fail(topic, error_text(error));
            }
        }
    }

    fn fail(&mut self, topic: String, error: String) {
        self.backlogs.remove(&topic);
        self.topic_starts.remove(&topic);
        self.failed.insert(topic, error);
    }

    /// Returns an error for the whole run, which lists all failures so far.
    fn refusal(&self) -> ExitError {
        ExitError::Runtime(Vec::from_iter(self.failed.values().cloned()).join("\n"))
    }

    fn read_receipts(&mut self, topic: &str) -> io::Result<()> {
        let topics = &self.source.topics;
        let count: usize = topics.values().map(|it| it.partitions.len()).sum();
        let recent = CHECKED_RECEIPTS / count.max(1) as u64;
        let open = |partition: &TopicPartition| {
            let backlog = Backlog::open(self.root, partition.clone())?;
            backlog.chain.check_recent(recent).map(|()| backlog)
        };
        let partitions = topics.get(topic).into_iter().flat_map(|it| &it.partitions);
        let backlogs = partitions.map(open).collect::<io::Result<_>>()?;
        self.backlogs.insert(topic.to_owned(), backlogs);
        Ok(())
    }

    /// Fails the missing and denied topics. In a new archive, a missing name may be misspelt, so it fails the run.
    fn check_absent(&mut self, is_new: bool, filter: Option<&str>) -> Result<(), ExitError> {
        let is_missing = |it: &Error| matches!(it, Error::UnknownTopic { .. });
        for (topic, error) in &self.source.absent {
            // The topics of a filter may come and go, so `report_omitted` only warns of a deleted one.
            if filter.is_none() || !is_missing(error) {
                self.fail(topic.clone(), printable(&error.chain()));
            }
        }
        if let Some((filter, error)) = filter.zip(self.source.unmatched.as_ref()) {
            self.fail(filter.to_owned(), printable(&error.chain()));
        }
        if is_new && filter.is_none() && self.source.absent.values().any(is_missing) {
            return Err(self.refusal());
        }
        Ok(())
    }

    fn backlogs_of(&self, topic: &str) -> impl Iterator<Item = &Backlog> {
        self.backlogs.get(topic).into_iter().flatten()
    }

    /// Reads the stored start of `topic`. Finds none if the topic is new, or its folders were moved away.
    fn read_start(&mut self, topic: &str, starts: &Starts, logs: &LogRanges) -> io::Result<()> {
        if self.backlogs_of(topic).any(|it| it.chain.count() > 0) {
            starts.require_listed(topic)?;
        }
        let has_folders = !chains(self.root, topic)?.is_empty();
        if let Some(start) = starts.read_topic_file(topic)? {
            self.topic_starts.insert(topic.to_owned(), start);
            return Ok(());
        }
        // Without a topic file, we use the start in a run file, unless the user has moved the topic away.
        let Some(listed) = starts.listed(topic) else {
            return Ok(());
        };
        let was_moved = if has_folders {
            false
        } else if starts.had_topic_file(topic) {
            true
        } else {
            // Version 0.3.0 created no folder for an idle topic, so missing folders prove nothing. But users move a
            // topic away because its log was replaced, and we can check that.
            self.is_replaced(topic, listed, logs)
        };
        if !was_moved {
            self.topic_starts.insert(topic.to_owned(), listed.clone());
        }
        Ok(())
    }

    /// Whether `topic` was created again since `start`, or one of its logs ends before that start.
    fn is_replaced(&self, topic: &str, start: &TopicStart, logs: &LogRanges) -> bool {
        let Some(current) = self.source.topics.get(topic) else {
            return false;
        };
        let mark = start.log.continued_in(current);
        if let Err(setback) = mark.and_then(|it| it.require_proof()) {
            return matches!(setback, Setback::Replaced(_));
        }
        current.partitions.iter().any(|partition| {
            match (logs.get(partition), start.offset(partition.partition())) {
                (Some(log), Some(first_offset)) => log.end < first_offset,
                _ => false,
            }
        })
    }

    /// Fails if a topic was archived with other options, because one query must be able to read all its files.
    fn check_options(&self, ours: LineOptions) -> Result<(), ExitError> {
        for (topic, start) in &self.topic_starts {
            let of_receipts = self
                .backlogs_of(topic)
                .filter_map(|it| Some(it.chain.last()?.options));
            if let Some(first) = of_receipts.chain([start.options]).find(|it| *it != ours) {
                return Err(ExitError::Usage(format!(
                    "the archive of {topic} was begun with `{first}`, and this run has `{ours}`; \
                     pass the same options, or use a new folder"
                )));
            }
        }
        Ok(())
    }

    /// Fails if `topic` has files without a receipt, whose messages we would store twice.
    ///
    /// Lists the files only if the run can add some, because an old archive has many.
    fn check_files(&self, topic: &str, logs: &LogRanges) -> io::Result<()> {
        if self
            .backlogs_of(topic)
            .all(|it| it.has_reached(logs.get(it.partition())))
        {
            return Ok(());
        }
        refuse_stray_files(&LocalDisk, self.root, topic)
    }

    /// Stores the start of `topic`, or adopts its stored start, and passes it to the partitions.
    fn store_start(&mut self, topic: &str, starts: &Starts) -> io::Result<()> {
        if let Some(start) = self.topic_starts.get_mut(topic) {
            *start = starts.create_topic_file(topic, start)?;
            // The topic exists, so a later run must report its next deletion.
            LocalDisk.remove(&deletion_mark(self.root, topic))?;
            for backlog in self.backlogs.get_mut(topic).into_iter().flatten() {
                backlog.start = start.offset(backlog.partition().partition());
            }
        }
        Ok(())
    }

    /// Reports the omitted topics, with the positions and losses that their receipts still show.
    fn report_omitted(&self, report: &mut RunReport) {
        report.errors.extend(self.failed.values().cloned());
        report.topic_errors = report.errors.len();
        let absent = self.source.absent.keys();
        for topic in absent.filter(|it| !self.failed.contains_key(*it)) {
            warning!(
                WarningKind::DeletedTopic,
                "topic {topic} was deleted, with any messages since the last run; its files stay"
            );
            report.deleted_topics.push(topic.clone());
        }
        for topic in folders(&self.root.join(STATE)).unwrap_or_default() {
            if self.failed.contains_key(&topic) || self.source.absent.contains_key(&topic) {
                let partitions = chains(self.root, &topic).into_iter().flatten();
                let backlogs = partitions.flat_map(|it| Backlog::open(self.root, it.partition));
                backlogs.for_each(|it| it.close(None, report));
            }
        }
    }
}

/// Reports each start, because lost receipts would otherwise repeat all messages unnoticed.
fn announce(arguments: &ArchiveArguments, starts: &Starts, new: &[String]) {
    if starts.is_empty() {
        let folder = arguments.folder.display();
        print_status(&format!("kzc: this run begins a new archive in {folder}"));
    }
    for topic in new.iter().filter(|it| starts.listed(it).is_some()) {
        warning!(
            WarningKind::RestartedTopic,
            "topic {topic} starts again at its oldest message, because its folders are gone"
        );
    }
    // A scheduler repeats the command of the first run each night, so we warn only on a terminal.
    let has_start = arguments.from_time.is_some() || arguments.from_group.is_some();
    if has_start && new.is_empty() && io::stderr().is_terminal() {
        warning!(
            WarningKind::Setting,
            "the folder already has a position, so the run ignores its start option"
        );
    }
}

/// Frees the staged files of killed runs. The next commit would too, but they can take the space that it needs.
///
/// Covers all topics, because a deleted one has no next commit. Warns of each file that stays.
fn free_leftovers(root: &Path) {
    // The run reports the unreadable folders of the selected topics.
    let topics = folders(&root.join(STATE)).unwrap_or_default();
    for mut chain in topics
        .iter()
        .flat_map(|it| chains(root, it).unwrap_or_default())
    {
        if chain.parts().is_ok_and(|it| !it.is_empty())
            && let Err(error) = free(&mut chain)
        {
            warning!(
                WarningKind::Remnant,
                "the staged files in {} stay: {error}",
                chain.staging().display()
            );
        }
    }
}

/// Deletes the staged files of one partition, unless a worker has its lock.
fn free(chain: &mut Chain<LocalDisk>) -> io::Result<()> {
    let lock = AdvisoryLock::request(&chain.folder());
    if lock.is_busy {
        return Ok(());
    }
    chain.refresh(least_receipts(&chain.folder()))?;
    chain.evict()?;
    chain.finish()?;
    for name in chain.parts()? {
        warning!(
            WarningKind::Remnant,
            "{} stays until the next commit of its partition, because a suspended run could still commit it; \
             you can delete it if no other run exists",
            chain.staging().join(name).display()
        );
    }
    Ok(())
}
