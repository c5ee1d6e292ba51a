//! Compares the files of an archive with their receipts.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::Path;

use crate::cli::commands::archive::format::receipt::Receipt;
use crate::cli::commands::archive::format::starts::Starts;
use crate::cli::commands::archive::reading::reader::{StoredLines, receipts};
use crate::cli::commands::archive::report::{LostRange, VerifyReport};
use crate::cli::commands::archive::storage::chain::Chain;
use crate::cli::commands::archive::storage::disk::failed;
use crate::cli::commands::archive::storage::folder::{
    chains, folders, is_hidden, list_files, require_topics, stored_topics,
};
use crate::cli::commands::archive::storage::local_disk::LocalDisk;
use crate::cli::terminal::message_progress::MessageProgress;

/// Reads `topics`, or the whole archive if there are none. Changes nothing.
pub(crate) fn verify(
    root: &Path,
    topics: &[String],
    progress: &MessageProgress,
) -> io::Result<VerifyReport> {
    require_topics(root, topics)?;
    let is_selected = |name: &String| topics.is_empty() || topics.contains(name);
    let (stored, mut report) = (stored_topics(root)?, VerifyReport::default());
    // Before the receipts, because a worker can add both at any time.
    for name in folders(root)?.into_iter().filter(is_selected) {
        // A topic can have a name such as `_schemas`.
        if name != "lost+found" && (!is_hidden(&name) || stored.contains(&name)) {
            list_files(root, &name, &mut report.unknown)?;
        }
    }
    let (mut with_receipts, mut errors) = (BTreeSet::new(), BTreeSet::new());
    for topic in stored_topics(root)?.into_iter().filter(is_selected) {
        for chain in chains(root, &topic)? {
            for receipt in receipts(&chain)? {
                match receipt {
                    Ok(receipt) => {
                        check_receipt(root, &chain, &receipt, &mut report);
                        receipt.files.iter().for_each(|it| progress.add(it.count));
                        with_receipts.insert(receipt.topic);
                    }
                    Err(error) => _ = errors.insert(error.to_string()),
                }
            }
        }
    }
    match Starts::read(root) {
        Ok(starts) => {
            let check = |topic: String| {
                // Folders that were moved out of an archive have no run files.
                let is_moved = starts.read_topic_file(&topic)?.is_some() && starts.is_empty();
                if is_moved || !with_receipts.contains(&topic) {
                    return Ok(());
                }
                starts.require_listed(&topic)
            };
            let results = stored.into_iter().filter(is_selected).map(check);
            errors.extend(results.filter_map(Result::err).map(|it| it.to_string()));
        }
        Err(error) => _ = errors.insert(error.to_string()),
    }
    report.damaged.extend(errors);
    Ok(report)
}

fn check_receipt(
    root: &Path,
    chain: &Chain<LocalDisk>,
    receipt: &Receipt,
    report: &mut VerifyReport,
) {
    report.totals.add(receipt);
    let lost = receipt.lost.iter();
    report
        .lost
        .extend(lost.map(|it| LostRange::new(&chain.partition, it)));
    for entry in &receipt.files {
        report.unknown.remove(&entry.name);
        let (path, is_staged) = (root.join(&entry.name), LocalDisk.has(&chain.staged(entry)));
        let read = StoredLines::open(&path, receipt, entry).and_then(|mut lines| {
            while lines.advance()?.is_some() {}
            Ok(())
        });
        match read.map_err(failed("read", &path)) {
            Ok(()) => {}
            Err(error) if error.kind() == ErrorKind::InvalidData => {
                report.changed.push(entry.name.clone())
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {
                report.missing.push(entry.name.clone());
                report.staged.extend(is_staged.then(|| entry.name.clone()));
            }
            Err(error) => report.damaged.push(error.to_string()),
        }
    }
}
