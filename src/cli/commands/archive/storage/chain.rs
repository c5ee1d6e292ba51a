//! The protocol of one partition.
//!
//! A worker stages files and the draft of a receipt, and links the draft to the next number. That link is the commit,
//! and the only fence: it fails if another worker was first. Then any worker gives the files their final names.
//! A rename consumes its source, so it cannot bring back a file that the user has moved away.
//!
//! A suspended worker can continue at any time. So a run deletes another worker's staged files only after it has taken
//! the name of that worker's draft receipt, which makes its commit fail. A lock could not replace the link, because a
//! suspended worker would continue after its lock was given to another.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use kafka_zk_consumer::TopicPartition;

use crate::cli::commands::archive::format::file_name::CODEC_ENDINGS;
use crate::cli::commands::archive::format::receipt::{Receipt, ReceiptFile};
use crate::cli::commands::archive::format::sealed::{RESTORE, read_sealed, seal};
use crate::cli::commands::archive::storage::disk::Disk;

/// The folder within an archive that has everything except the visible files.
pub(crate) const STATE: &str = "_kzc";

/// Ends the name of an empty staged file, which stays until a run has ended with the losses of its receipt.
const UNREPORTED: &str = ".unreported";

/// The receipts of a partition that this worker has found. An outdated view only loses the next commit.
#[derive(Clone, Debug)]
pub(crate) struct Chain<D> {
    pub(crate) disk: D,
    pub(crate) partition: TopicPartition,
    root: PathBuf,
    last: Option<Receipt>,
}

impl<D: Disk> Chain<D> {
    /// Creates a view without receipts.
    pub(crate) fn new(disk: D, root: &Path, partition: TopicPartition) -> Self {
        let (root, last) = (root.to_owned(), None);
        Self {
            disk,
            partition,
            root,
            last,
        }
    }

    /// Finds the last receipt, and writes nothing. Fails if one is missing, given that `least` have existed.
    ///
    /// Reads only the first and the last receipt.
    pub(crate) fn refresh(&mut self, least: u64) -> io::Result<()> {
        let numbers = self.numbers()?;
        let count = numbers.last().map_or(0, |it| it.saturating_add(1));
        let count = count.max(least).max(self.count());
        // The listing can omit a receipt that another worker has just added.
        for number in (0..count).filter(|it| *it == 0 || numbers.binary_search(it).is_err()) {
            self.receipt(number)?;
        }
        self.last = count
            .checked_sub(1)
            .map(|it| self.receipt(it))
            .transpose()?;
        Ok(())
    }

    /// Fails if one of the `count` receipts before the last is damaged.
    pub(crate) fn check_recent(&self, count: u64) -> io::Result<()> {
        let last = self.count().saturating_sub(1);
        (last.saturating_sub(count)..last).try_for_each(|it| self.receipt(it).map(drop))
    }

    /// Publishes the files of the last receipt, and deletes staged files that can never be committed.
    ///
    /// Must succeed before the next commit, because only the last receipt is ever completed.
    pub(crate) fn finish(&self) -> io::Result<()> {
        let Some(last) = &self.last else {
            return Ok(());
        };
        if self.is_pending(last)? {
            self.publish(last)?;
        }
        for name in self.disk.list(&self.staging())? {
            let number = number_of(&name);
            // A file without a receipt of its number can belong to a slow worker, even if it is old.
            let Some(number) = number.filter(|it| *it <= last.number) else {
                continue;
            };
            let winner = self.receipt(number)?;
            if !name.starts_with(&winner.stem()) {
                self.disk.remove(&self.staging().join(name))?;
            } else if !name.ends_with(UNREPORTED) {
                // A power loss has brought its draft back.
                self.publish(&winner)?;
            }
        }
        Ok(())
    }

    /// Commits the next receipt, whose files are staged and synced. Returns `false` if another worker was first.
    ///
    /// [`finish`](Self::finish) must follow.
    pub(crate) fn commit(&mut self, receipt: &Receipt) -> io::Result<bool> {
        debug_assert_eq!(receipt.number, self.count());
        self.prepare(receipt)
            .inspect_err(|_| self.discard(receipt))?;
        let path = self.path(receipt.number);
        // NFS can report a failure for a link that it has made, so only the receipt shows the winner.
        let linked = self.disk.link(&self.draft(receipt), &path);
        if !self.disk.exists(&path)? {
            linked?;
        }
        let winner = self.receipt(receipt.number)?;
        Ok(self.last.insert(winner).id == receipt.id)
    }

    /// Deletes what was staged for a receipt that was never linked. The next commit deletes what remains.
    pub(crate) fn discard(&self, receipt: &Receipt) {
        let files = receipt.files.iter().map(|it| self.staged(it));
        for path in files.chain([self.draft(receipt), self.reminder(receipt)]) {
            let _ = self.disk.remove(&path);
        }
        // A power loss must not bring them back: after a restart of the topic, no commit has their number for long.
        let _ = self.disk.sync_folder(&self.staging());
    }

    /// Returns the names of the staged files that have messages.
    pub(crate) fn parts(&self) -> io::Result<Vec<String>> {
        let mut names = self.disk.list(&self.staging())?;
        names.retain(|it| it.ends_with(".part"));
        Ok(names)
    }

    /// Deletes the staged files of workers that have not begun their commit. Needs no free block.
    ///
    /// Such a worker may be alive. An empty file takes the name of its draft first, so that its commit fails.
    pub(crate) fn evict(&self) -> io::Result<()> {
        let mut fenced = BTreeSet::new();
        for name in &self.parts()? {
            let Some((number, (stem, _))) = number_of(name).zip(name.rsplit_once('-')) else {
                continue;
            };
            if fenced.contains(stem)
                || (!self.disk.exists(&self.path(number))?
                    && self.disk.create(&self.draft_of(stem)).is_ok())
            {
                fenced.insert(stem.to_owned());
                self.disk.remove(&self.staging().join(name))?;
            }
        }
        Ok(())
    }

    /// Returns the receipts with losses from the number `first` on, and earlier ones that have a reminder.
    pub(crate) fn losses(&self, first: u64) -> io::Result<Vec<Receipt>> {
        let names = self.disk.list(&self.staging())?;
        let reminders = names.iter().filter(|it| it.ends_with(UNREPORTED));
        let earlier = reminders
            .filter_map(|it| number_of(it))
            .filter(|it| *it < first);
        let mut receipts = Vec::new();
        for number in BTreeSet::from_iter(earlier.chain(first..self.count())) {
            receipts.extend(Some(self.receipt(number)?).filter(|it| !it.lost.is_empty()));
        }
        Ok(receipts)
    }

    /// Returns the file to remove once the losses of `receipt` are reported.
    pub(crate) fn reminder(&self, receipt: &Receipt) -> PathBuf {
        self.staging().join(receipt.stem() + UNREPORTED)
    }

    /// Whether another worker has committed the next receipt.
    pub(crate) fn is_overtaken(&self) -> bool {
        self.disk.exists(&self.path(self.count())).unwrap_or(false)
    }

    pub(crate) fn last(&self) -> Option<&Receipt> {
        self.last.as_ref()
    }

    pub(crate) fn count(&self) -> u64 {
        self.last().map_or(0, |it| it.number.saturating_add(1))
    }

    /// Returns the sorted numbers of the receipts.
    pub(crate) fn numbers(&self) -> io::Result<Vec<u64>> {
        let names = self.disk.list(&self.folder())?;
        let number = |name: &String| {
            let digits = name.strip_suffix(".receipt").filter(|it| it.len() >= 10)?;
            digits.parse().ok()
        };
        let mut numbers = Vec::from_iter(names.iter().filter_map(number));
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// Reads a receipt that must exist.
    pub(crate) fn receipt(&self, number: u64) -> io::Result<Receipt> {
        let (path, partition) = (self.path(number), &self.partition);
        let place = (partition.topic(), partition.partition(), number);
        let problem = match read_sealed::<Receipt>(&self.disk, &path)? {
            None => "is missing",
            Some(it) if (&*it.topic, it.partition, it.number) != place || !it.has_own_files() => {
                "is damaged: it belongs to another place"
            }
            Some(receipt) => return Ok(receipt),
        };
        let text = format!("{} {problem}; {RESTORE}", path.display());
        Err(io::Error::other(text))
    }

    pub(crate) fn folder(&self) -> PathBuf {
        let topic = self.root.join(STATE).join(self.partition.topic());
        topic.join(self.partition.partition().to_string())
    }

    pub(crate) fn staging(&self) -> PathBuf {
        self.folder().join("tmp")
    }

    pub(crate) fn staged(&self, file: &ReceiptFile) -> PathBuf {
        self.staging().join(&file.staged)
    }

    /// Stages the draft, and syncs all that the receipt will rely on.
    fn prepare(&self, receipt: &Receipt) -> io::Result<()> {
        // An earlier run can have had another codec.
        let names = receipt
            .files
            .iter()
            .filter_map(|it| it.name.rsplit_once(".jsonl"));
        let names = names.flat_map(|(it, _)| CODEC_ENDINGS.map(|end| format!("{it}.jsonl{end}")));
        for path in names.map(|it| self.root.join(it)) {
            if self.disk.exists(&path)? && !self.is_overtaken() {
                return Err(without_receipt(&path));
            }
        }
        self.disk.create_folder(&self.staging())?;
        self.disk.store(&self.draft(receipt), &seal(receipt)?)?;
        // If the folder is moved after this check, the link finds no draft.
        if !self.is_in_place(receipt)? && !self.is_overtaken() {
            let folder = self.folder();
            return Err(io::Error::other(format!(
                "{} was moved or changed during the run; run again",
                folder.display()
            )));
        }
        if !receipt.lost.is_empty() {
            self.disk.store(&self.reminder(receipt), &[])?;
        }
        match receipt.number {
            0 => self.sync_up_to_root(&self.staging()),
            _ => self.disk.sync_folder(&self.staging()),
        }
    }

    /// Whether the folder still has the staged files, and the receipt before them.
    fn is_in_place(&self, receipt: &Receipt) -> io::Result<bool> {
        for file in &receipt.files {
            if !self.disk.exists(&self.staged(file))? {
                return Ok(false);
            }
        }
        self.last().map_or(Ok(true), |last| {
            let found = read_sealed::<Receipt>(&self.disk, &self.path(last.number))?;
            Ok(found.is_some_and(|it| it.id == last.id))
        })
    }

    /// The draft stays until the renames are synced, so a run with nothing to do needs no sync.
    fn is_pending(&self, receipt: &Receipt) -> io::Result<bool> {
        self.disk.exists(&self.draft(receipt))
    }

    fn publish(&self, receipt: &Receipt) -> io::Result<()> {
        // Otherwise a power loss could keep the files and drop their receipt.
        self.disk.sync_folder(&self.folder())?;
        for file in &receipt.files {
            let path = self.root.join(&file.name);
            let folder = path.parent().unwrap_or(&self.root);
            self.reveal(&self.staged(file), folder, &path)?;
            self.sync_up_to_root(folder)?;
        }
        self.disk.sync_folder(&self.staging())?;
        self.disk.remove(&self.draft(receipt))
    }

    /// Renames a file, unless another worker has.
    fn reveal(&self, staged: &Path, folder: &Path, path: &Path) -> io::Result<()> {
        let mut attempts = 0;
        // "Not found" can also mean that the user has just removed the empty folder.
        while self.disk.exists(staged)? {
            attempts += 1;
            let created = self.disk.create_folder(folder);
            match created.and_then(|()| self.disk.rename(staged, path)) {
                Ok(()) => break,
                Err(error) if attempts == 3 => return Err(error),
                Err(_) => {}
            }
        }
        Ok(())
    }

    /// Another worker may have created the folders, and been killed before its sync.
    fn sync_up_to_root(&self, folder: &Path) -> io::Result<()> {
        let mut folders = folder
            .ancestors()
            .take_while(|it| it.starts_with(&self.root));
        folders.try_for_each(|it| self.disk.sync_folder(it))
    }

    fn path(&self, number: u64) -> PathBuf {
        self.folder().join(format!("{number:010}.receipt"))
    }

    fn draft(&self, receipt: &Receipt) -> PathBuf {
        self.draft_of(&receipt.stem())
    }

    fn draft_of(&self, stem: &str) -> PathBuf {
        self.staging().join(format!("{stem}.draft"))
    }
}

/// Returns the error for a visible file whose messages a run would archive again.
fn without_receipt(path: &Path) -> io::Error {
    let text = format!("the receipt of {} is missing; {RESTORE}", path.display());
    io::Error::other(text)
}

/// Returns the number of the receipt for which a file was staged.
fn number_of(staged: &str) -> Option<u64> {
    staged.split('-').next()?.parse().ok()
}
