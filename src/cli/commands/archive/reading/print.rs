//! Prints the lines of topics, each partition in the order of its offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufWriter, ErrorKind, Write};
use std::path::Path;

use kafka_zk_consumer::for_kzc::counted;

use crate::cli::commands::archive::checks::stray_files::refuse_stray_files;
use crate::cli::commands::archive::format::receipt::{Receipt, ReceiptFile};
use crate::cli::commands::archive::reading::reader::{StoredLines, receipts};
use crate::cli::commands::archive::report::LostRange;
use crate::cli::commands::archive::storage::chain::Chain;
use crate::cli::commands::archive::storage::disk::{failed, if_found};
use crate::cli::commands::archive::storage::folder::{chains, require_topics};
use crate::cli::commands::archive::storage::local_disk::LocalDisk;
use crate::cli::terminal::warning_kind::{LISTED_MISSING_OUTPUTS, WarningKind, warning};

/// The files of a receipt that are open together. A run limits the total size of the further ones.
const MERGED_FILES: usize = 32;

/// The memory for lines of the further files, and the cost of a line in addition to its bytes.
const WINDOW_BYTES: usize = 48 << 20;
const LINE_COST: usize = 80;

/// Checks all files of `topics`, and only then prints them, because half a restore is hard to undo.
pub(crate) fn print(
    root: &Path,
    topics: &[String],
    allows_moved: bool,
    output: impl Write,
) -> io::Result<()> {
    require_topics(root, topics)?;
    let mut partitions = Vec::new();
    for topic in BTreeSet::from_iter(topics) {
        refuse_stray_files(&LocalDisk, root, topic)?;
        let stored = chains(root, topic)?;
        if stored
            .iter()
            .all(|chain| chain.numbers().is_ok_and(|it| it.is_empty()))
        {
            warning!(
                WarningKind::Content,
                "the archive has no messages of topic {topic}"
            );
        }
        partitions.extend(stored);
    }
    let for_each = |visit: &mut dyn FnMut(ReceiptReader<'_>) -> io::Result<()>| {
        partitions.iter().try_for_each(|chain| {
            receipts(chain)?.try_for_each(|receipt| {
                visit(ReceiptReader {
                    root,
                    chain,
                    receipt: receipt?,
                    allows_moved,
                })
            })
        })
    };
    let (mut moved, mut lost) = (0, 0);
    for_each(&mut |reader| {
        moved += reader.check()?;
        lost += reader.receipt.lost.len();
        Ok(())
    })?;
    if lost > LISTED_MISSING_OUTPUTS {
        warning!(
            WarningKind::MissingOutputCount,
            "the output omits {lost} lost ranges"
        );
    }
    if moved > 0 {
        warning!(
            WarningKind::MovedFiles,
            "the output omits {}",
            counted(moved, "moved file")
        );
    }
    let mut output = BufWriter::with_capacity(1 << 16, output);
    match for_each(&mut |it| it.print(&mut output)).and_then(|()| output.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(failed("print", root)(error)),
        _ => Ok(()),
    }
}

/// The files of one receipt. With `--by-day`, their offsets interleave.
struct ReceiptReader<'a> {
    root: &'a Path,
    chain: &'a Chain<LocalDisk>,
    receipt: Receipt,
    allows_moved: bool,
}

impl ReceiptReader<'_> {
    /// Warns of the losses, and returns the number of moved files.
    fn check(&self) -> io::Result<u64> {
        for range in &self.receipt.lost {
            warning!(
                WarningKind::MissingOutput,
                "{}",
                LostRange::new(&self.chain.partition, range)
            );
        }
        let files = self.receipt.files.iter();
        files
            .map(|it| self.open(it).map(|lines| u64::from(lines.is_none())))
            .sum()
    }

    fn print(&self, output: &mut impl Write) -> io::Result<()> {
        let mut merged = Vec::new();
        for entry in self.receipt.files.iter().take(MERGED_FILES) {
            if let Some(mut lines) = self.open(entry)? {
                merged.push((lines.advance()?, lines));
            }
        }
        let mut start = self.receipt.start;
        while start < self.receipt.end {
            let (window, end) = self.window(start)?;
            for (offset, line) in window {
                merge_until(offset, &mut merged, output)?;
                output.write_all(&line)?;
            }
            start = end;
        }
        merge_until(self.receipt.end, &mut merged, output)
    }

    /// Returns the lines of the further files from `start` on that fit in memory, and the next start.
    fn window(&self, start: i64) -> io::Result<(BTreeMap<i64, Vec<u8>>, i64)> {
        let (mut window, mut bytes, mut end) = (BTreeMap::new(), 0, self.receipt.end);
        for entry in self.receipt.files.iter().skip(MERGED_FILES) {
            let Some(mut lines) = self.open(entry)? else {
                continue;
            };
            while let Some(offset) = lines.advance()?.filter(|it| *it < end) {
                if offset < start {
                    continue;
                }
                let mut line = Vec::new();
                lines.copy(&mut line)?;
                bytes += line.capacity() + LINE_COST;
                window.insert(offset, line);
                while bytes > WINDOW_BYTES
                    && window.len() > 1
                    && let Some((last, line)) = window.pop_last()
                {
                    bytes -= line.capacity() + LINE_COST;
                    end = last;
                }
            }
        }
        Ok((window, end))
    }

    /// Returns `None` for a moved file.
    fn open(&self, entry: &ReceiptFile) -> io::Result<Option<StoredLines>> {
        let path = self.root.join(&entry.name);
        // A committed file can still be staged, and a worker can rename it between two attempts.
        for path in [&path, &self.chain.staged(entry), &path] {
            let opened = if_found(StoredLines::open(path, &self.receipt, entry));
            if let Some(lines) = opened.map_err(failed("read", path))? {
                return Ok(Some(lines));
            }
        }
        if self.allows_moved {
            return Ok(None);
        }
        Err(io::Error::other(format!(
            "{} is missing; --verify lists all missing files; copy them back, or omit them with --allow-moved",
            path.display()
        )))
    }
}

/// Prints the lines before `end`. Each of the `files` has the offset of its next line.
fn merge_until(
    end: i64,
    files: &mut [(Option<i64>, StoredLines)],
    output: &mut impl Write,
) -> io::Result<()> {
    loop {
        let due = files
            .iter_mut()
            .filter(|(next, _)| next.is_some_and(|it| it < end));
        let Some((next, lines)) = due.min_by_key(|(next, _)| *next) else {
            return Ok(());
        };
        lines.copy(output)?;
        *next = lines.advance()?;
    }
}
