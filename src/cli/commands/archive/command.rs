//! Checks a run of `kzc archive` before anything is written, and starts it.

use std::collections::BTreeSet;
use std::io::IsTerminal;
use std::num::NonZero;
use std::path::{self, Path};
use std::{io, thread};

use kafka_zk_consumer::{ConsumerConfig, IsolationLevel, TopicFilter, TopicPartition, Topics};
use parking_lot::Mutex;

use crate::cli::commands::archive::arguments::ArchiveArguments;
use crate::cli::commands::archive::backlog::Backlog;
use crate::cli::commands::archive::first_run::first_run;
use crate::cli::commands::archive::folder::prepare_folder;
use crate::cli::commands::archive::leftovers::free_leftovers;
use crate::cli::commands::archive::local_disk::LocalDisk;
use crate::cli::commands::archive::print::print;
use crate::cli::commands::archive::receipt::LineOptions;
use crate::cli::commands::archive::report::{RunReport, failure};
use crate::cli::commands::archive::source::{LogRanges, Source};
use crate::cli::commands::archive::stage::FileRules;
use crate::cli::commands::archive::starts::Starts;
use crate::cli::commands::archive::stray_files::refuse_stray_files;
use crate::cli::commands::archive::transfer::TransferContext;
use crate::cli::commands::archive::verify::verify;
use crate::cli::commands::archive::worker::Worker;
use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;
use crate::cli::files::summary_file::with_summary;
use crate::cli::message_progress::MessageProgress;
use crate::cli::missing_topics::with_missing_topics;
use crate::cli::{held_lines, standard_output};

/// Number of recent receipts that a run checks, over all partitions. Checking all would make old archives slow.
const CHECKED_RECEIPTS: u64 = 256;

/// The open files of `--by-day`, and its memory for further days. The streams share both.
const OPEN_FILES: usize = 32;
const SPILL_BYTES: u64 = 16 << 20;

/// Stores what is new in the topics, or verifies or prints the folder.
pub(crate) fn archive(arguments: &ArchiveArguments, ending: &Ending) -> Result<(), ExitError> {
    let root = path::absolute(&arguments.folder).map_err(failure)?;
    if arguments.print {
        let output = standard_output::open()?;
        return print(&root, &arguments.topic, arguments.allow_moved, output).map_err(failure);
    }
    if arguments.verify {
        let report = verify(
            &root,
            &arguments.topic,
            &MessageProgress::new(!arguments.quiet, None),
        )
        .map_err(failure)?;
        return report.finish(arguments);
    }
    let other = [("--config", arguments.cluster.config.as_deref())];
    let (path, mut report) = (arguments.summary_json.as_deref(), RunReport::default());
    let result = with_summary(path, &other, &mut report, |report| {
        run(&root, arguments, ending, report)?;
        report.finish(arguments)
    });
    if result.is_err() {
        // The losses must be printed before they count as reported.
        held_lines::release();
    }
    report.acknowledge();
    result
}

fn run(
    root: &Path,
    arguments: &ArchiveArguments,
    ending: &Ending,
    report: &mut RunReport,
) -> Result<(), ExitError> {
    let settings = arguments.cluster.settings()?;
    let config = &settings.config;
    let (topics, filter) = selection(arguments).map_err(|it| ExitError::usage(&it))?;
    let source = Source::connect(&settings, &topics, ending)
        .map_err(|error| with_missing_topics(&error, &arguments.topic, config))?;
    let rules = rules(arguments, config);
    let mut backlogs = open_backlogs(root, &source).map_err(failure)?;
    let mut starts = Starts::read(root).map_err(failure)?;
    check_options(&backlogs, &starts, rules.lines)?;
    // After the receipts, because another worker can have archived newer messages.
    let logs = source.logs(backlogs.iter().map(Backlog::partition))?;
    check_files(root, &backlogs, &logs).map_err(failure)?;

    let new_topics = |starts: &Starts| {
        first_run(
            arguments,
            filter.as_deref(),
            rules.lines,
            &source,
            starts,
            &logs,
        )
    };
    let mut new = new_topics(&starts)?;
    if new.as_ref().is_none_or(|it| it.topics.is_empty()) {
        warn_of_unused_start(arguments);
    }
    free_leftovers(root);
    let names = Vec::from_iter(source.topics.keys().map(String::as_str));
    prepare_folder(root, &names).map_err(failure)?;
    while let Some(run) = new {
        starts.add(&run).map_err(failure)?;
        check_options(&backlogs, &starts, rules.lines)?;
        new = new_topics(&starts)?;
    }

    for backlog in &mut backlogs {
        let (topic, number) = (backlog.partition().topic(), backlog.partition().partition());
        backlog.start = starts
            .of(topic)
            .map(|it| *it.offsets.get(&number).unwrap_or(&0));
    }
    ending.defer_signals();
    let worker = Worker {
        source: &source,
        starts: &starts,
        context: TransferContext {
            rules,
            on_bad_message: config.on_bad_message(),
            ending,
            progress: &MessageProgress::new(!arguments.quiet, None),
            totals: &Mutex::default(),
            undated: Mutex::default(),
        },
        threads: threads(arguments),
    };
    worker.run(backlogs, &logs, report);
    Ok(())
}

fn open_backlogs(root: &Path, source: &Source<'_>) -> io::Result<Vec<Backlog>> {
    let partitions = Vec::from_iter(source.topics.values().flat_map(|it| &it.partitions));
    let recent = CHECKED_RECEIPTS / partitions.len().max(1) as u64;
    let open = |partition: &TopicPartition| {
        let backlog = Backlog::open(root, partition.clone())?;
        backlog.chain.check_recent(recent).map(|()| backlog)
    };
    partitions.into_iter().map(open).collect()
}

/// Warns only on a terminal, because a scheduler repeats the command of the first run each night.
fn warn_of_unused_start(arguments: &ArchiveArguments) {
    let has_start = arguments.from_time.is_some() || arguments.from_group.is_some();
    if has_start && io::stderr().is_terminal() {
        log::warn!("the folder already has a position, so the run ignores its start option");
    }
}

/// Returns the topics, and the text of their filter.
fn selection(
    arguments: &ArchiveArguments,
) -> Result<(Topics, Option<String>), kafka_zk_consumer::Error> {
    let (option, filter) = match (&arguments.whitelist, &arguments.blacklist) {
        (Some(regex), _) => ("whitelist", TopicFilter::whitelist(regex)?),
        (None, Some(regex)) => ("blacklist", TopicFilter::blacklist(regex)?),
        (None, None) => {
            let names = Vec::from_iter(BTreeSet::from_iter(&arguments.topic));
            return Ok((names.into(), None));
        }
    };
    let text = format!("{option} {}", filter.regex());
    Ok((filter.into(), Some(text)))
}

fn threads(arguments: &ArchiveArguments) -> usize {
    let cores = || thread::available_parallelism().map_or(1, NonZero::get);
    arguments.streams.unwrap_or_else(cores)
}

fn rules(arguments: &ArchiveArguments, config: &ConsumerConfig) -> FileRules {
    FileRules {
        lines: LineOptions {
            by_day: arguments.by_day,
            values: arguments.values,
            read_committed: config.isolation_level() == IsolationLevel::ReadCommitted,
        },
        compression: arguments.compression,
        max_bytes: arguments.max_file_bytes,
        open_files: (OPEN_FILES / threads(arguments)).clamp(1, 8),
        spill_bytes: SPILL_BYTES / threads(arguments).max(4) as u64,
    }
}

fn check_options(
    backlogs: &[Backlog],
    starts: &Starts,
    ours: LineOptions,
) -> Result<(), ExitError> {
    for backlog in backlogs {
        let topic = backlog.partition().topic();
        let of_receipt = backlog.chain.last().map(|it| it.options);
        if of_receipt.is_some() {
            starts.require(topic).map_err(failure)?;
        }
        let first = of_receipt.or(starts.of(topic).map(|it| it.options));
        if let Some(first) = first.filter(|it| *it != ours) {
            return Err(ExitError::Usage(format!(
                "the archive of {topic} was begun with `{first}`, and this run has `{ours}`; \
                 pass the same options, or use a new folder"
            )));
        }
    }
    Ok(())
}

/// Lists only the topics that the run can write to, because an old archive has many files.
fn check_files(root: &Path, backlogs: &[Backlog], logs: &LogRanges) -> io::Result<()> {
    let behind = backlogs
        .iter()
        .filter(|it| !it.has_reached(logs.get(it.partition())));
    let topics = BTreeSet::from_iter(behind.map(|it| it.partition().topic()));
    topics
        .iter()
        .try_for_each(|it| refuse_stray_files(&LocalDisk, root, it))
}
