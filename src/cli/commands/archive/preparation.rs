//! Checks each topic of a run before anything is written, and records its start.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal};
use std::path::Path;

use kafka_zk_consumer::{Error, TopicPartition};

use crate::cli::commands::archive::advisory_lock::{AdvisoryLock, least_receipts};
use crate::cli::commands::archive::arguments::ArchiveArguments;
use crate::cli::commands::archive::backlog::Backlog;
use crate::cli::commands::archive::chain::{Chain, STATE};
use crate::cli::commands::archive::disk::Disk;
use crate::cli::commands::archive::first_run::first_run;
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
    pub(super) backlogs: BTreeMap<String, Vec<Backlog>>,
    pub(super) starts: BTreeMap<String, TopicStart>,
    /// The errors of the topics that the run omits.
    failed: BTreeMap<String, String>,
}

impl<'a> Preparation<'a> {
    pub(super) fn new(root: &'a Path, source: &'a Source<'a>) -> Self {
        let backlogs = source.topics.keys().map(|it| (it.clone(), Vec::new()));
        Self {
            root,
            source,
            backlogs: backlogs.collect(),
            starts: BTreeMap::new(),
            failed: BTreeMap::new(),
        }
    }

    /// Fills the fields, and returns the logs. `filter` is the text of the filter.
    pub(super) fn run(
        &mut self,
        arguments: &ArchiveArguments,
        filter: Option<&str>,
        lines: LineOptions,
        report: &mut RunReport,
    ) -> Result<LogRanges, ExitError> {
        let (root, source) = (self.root, self.source);
        self.each_topic(Self::read_receipts);
        // Both after the receipts, because another worker can have archived newer messages.
        let mut starts = Starts::read(root).map_err(failure)?;
        self.check_absent(starts.is_empty(), filter)?;
        let logs = source.extents(self.backlogs.values().flatten().map(Backlog::partition));
        self.each_topic(|this, topic| this.read_start(topic, &starts, &logs));
        self.check_options(lines)?;
        self.each_topic(|this, topic| this.check_files(topic, &logs));
        if starts.is_empty() && self.backlogs.is_empty() {
            return Err(self.refusal());
        }

        let new = self
            .backlogs
            .keys()
            .filter(|it| !self.starts.contains_key(*it));
        let new = BTreeSet::from_iter(new.cloned());
        self.starts.extend(first_run(
            arguments, filter, lines, source, &starts, &new, &logs,
        )?);
        free_leftovers(root);
        let names = Vec::from_iter(self.backlogs.keys().map(String::as_str));
        for (topic, error) in prepare_folder(root, &names).map_err(failure)? {
            self.fail(topic, error_text(error));
        }
        report
            .new_topics
            .extend(new.into_iter().filter(|it| self.starts.contains_key(it)));
        announce(arguments, &starts, &report.new_topics);
        self.each_topic(|this, topic| this.settle_start(topic, &starts));
        starts.list(filter, &self.starts).map_err(failure)?;
        self.check_options(lines)?;
        self.report_omitted(report);
        Ok(logs)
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
        self.starts.remove(&topic);
        self.failed.insert(topic, error);
    }

    fn refusal(&self) -> ExitError {
        ExitError::Runtime(Vec::from_iter(self.failed.values().cloned()).join("\n"))
    }

    /// Fails the missing and denied topics. A misspelt name must not begin a new archive.
    fn check_absent(&mut self, is_new: bool, filter: Option<&str>) -> Result<(), ExitError> {
        let is_missing = |it: &Error| matches!(it, Error::UnknownTopic { .. });
        for (topic, error) in &self.source.absent {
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

    /// Reports the omitted topics, with the positions and losses that their receipts still show.
    fn report_omitted(&self, report: &mut RunReport) {
        report.errors.extend(self.failed.values().cloned());
        report.topic_errors = report.errors.len();
        for topic in self
            .source
            .absent
            .keys()
            .filter(|it| !self.failed.contains_key(*it))
        {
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

    fn of(&self, topic: &str) -> impl Iterator<Item = &Backlog> {
        self.backlogs.get(topic).into_iter().flatten()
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

    /// Finds no start if the topic is new, or its folders were moved away.
    fn read_start(&mut self, topic: &str, starts: &Starts, logs: &LogRanges) -> io::Result<()> {
        if self.of(topic).any(|it| it.chain.count() > 0) {
            starts.require(topic)?;
        }
        let has_folders = !chains(self.root, topic)?.is_empty();
        // Version 0.3.0 has created no folder for an idle topic, so there only its log reveals a move.
        let is_kept = |it: &&TopicStart| {
            has_folders || !(starts.had_own(topic) || self.is_replaced(topic, it, logs))
        };
        let listed = || starts.listed(topic).filter(is_kept).cloned();
        let start = starts.own(topic)?.or_else(listed);
        self.starts.extend(start.map(|it| (topic.to_owned(), it)));
        Ok(())
    }

    fn is_replaced(&self, topic: &str, start: &TopicStart, logs: &LogRanges) -> bool {
        let is_shorter = |partition: &TopicPartition| {
            logs.get(partition)
                .is_some_and(|it| Some(it.end) < start.offset(partition.partition()))
        };
        self.source.topics.get(topic).is_some_and(|now| {
            match start
                .log
                .continued_in(now)
                .and_then(|it| it.require_proof())
            {
                Ok(()) => now.partitions.iter().any(is_shorter),
                Err(setback) => matches!(setback, Setback::Replaced(_)),
            }
        })
    }

    fn check_options(&self, ours: LineOptions) -> Result<(), ExitError> {
        for (topic, start) in &self.starts {
            let of_receipts = self
                .of(topic)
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

    /// Lists the files only if the run can add some, because an old archive has many.
    fn check_files(&self, topic: &str, logs: &LogRanges) -> io::Result<()> {
        if self
            .of(topic)
            .all(|it| it.has_reached(logs.get(it.partition())))
        {
            return Ok(());
        }
        refuse_stray_files(&LocalDisk, self.root, topic)
    }

    fn settle_start(&mut self, topic: &str, starts: &Starts) -> io::Result<()> {
        if let Some(start) = self.starts.get_mut(topic) {
            *start = starts.settle(topic, start)?;
            LocalDisk.remove(&deletion_mark(self.root, topic))?;
            for backlog in self.backlogs.get_mut(topic).into_iter().flatten() {
                backlog.start = start.offset(backlog.partition().partition());
            }
        }
        Ok(())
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
    // A scheduler repeats the command of the first run each night.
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
