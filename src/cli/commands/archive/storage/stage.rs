//! Collects the files of the next receipt.

use std::{io, mem};

use uuid::Uuid;

use crate::cli::commands::archive::format::compression::FileCompression;
use crate::cli::commands::archive::format::file_name::{UNDATED, day_folder, day_of, file_stem};
use crate::cli::commands::archive::format::log_fingerprint::LogFingerprint;
use crate::cli::commands::archive::format::receipt::{LineOptions, Receipt, ReceiptFile};
use crate::cli::commands::archive::storage::chain::Chain;
use crate::cli::commands::archive::storage::disk::Disk;
use crate::cli::commands::archive::storage::spill::Spill;
use crate::cli::commands::archive::storage::staged_file::{StagedFile, UnsyncedFile};
use crate::cli::commands::consume::record::Record;

/// How a run writes its files.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FileRules {
    pub(crate) lines: LineOptions,
    pub(crate) compression: FileCompression,
    pub(crate) max_bytes: u64,
    /// The days of a stage that get an open file. At least 1.
    pub(crate) open_files: usize,
    /// The memory of a stage for the lines of further days.
    pub(crate) spill_bytes: u64,
}

/// Files that are not visible yet. Each stage ends with [`commit`](Self::commit) or [`discard`](Self::discard).
pub(crate) struct Stage<D: Disk> {
    rules: FileRules,
    pub(crate) receipt: Receipt,
    /// The first files of the receipt in their order, each with its day.
    files: Vec<(Option<i64>, StagedFile<D>)>,
    /// The last finished file. The commit syncs it.
    unsynced: Option<UnsyncedFile<D>>,
    spill: Spill<D>,
    is_full: bool,
    /// The lines of the closed files that have bytes in `value_base64`.
    pub(crate) base64_values: u64,
}

impl<D: Disk> Stage<D> {
    /// Begins the receipt after the last one of `chain`, at the offset `start`.
    pub(crate) fn new(chain: &Chain<D>, rules: FileRules, start: i64, log: LogFingerprint) -> Self {
        let receipt = Receipt {
            id: Uuid::new_v4().simple().to_string(),
            topic: chain.partition.topic().to_owned(),
            partition: chain.partition.partition(),
            number: chain.count(),
            start,
            end: start,
            options: rules.lines,
            log,
            lost: Vec::new(),
            files: Vec::new(),
        };
        let spill = chain
            .staging()
            .join(format!("{}-spill.part", receipt.stem()));
        Self {
            rules,
            spill: Spill::new(spill, rules.spill_bytes),
            receipt,
            files: Vec::new(),
            unsynced: None,
            is_full: false,
            base64_values: 0,
        }
    }

    /// Returns `false` if the next stage must take the next message.
    pub(crate) fn has_room(&self) -> bool {
        !self.is_full
    }

    /// Whether `--by-day` has found no day for a message.
    pub(crate) fn has_undated(&self) -> bool {
        self.receipt
            .files
            .iter()
            .any(|it| it.name.contains(UNDATED))
    }

    pub(crate) fn append(&mut self, chain: &Chain<D>, record: &Record<'_>) -> io::Result<()> {
        let (day, values) = (self.day(record), self.rules.lines.values);
        let place = self.place(day).unwrap_or(self.files.len());
        if place == self.files.len() && place < self.rules.open_files {
            let file = self.open(chain, day)?;
            self.files.push((day, file));
        }
        if let Some((_, file)) = self.files.get_mut(place) {
            file.append(record, values)?;
            self.is_full |= file.buffer.bytes >= self.rules.max_bytes;
        } else {
            let bytes = self.spill.append(&chain.disk, day, record, values)?;
            self.is_full |= bytes >= self.rules.max_bytes || self.spill.is_full();
        }
        self.receipt.end = record.offset.saturating_add(1);
        Ok(())
    }

    /// Moves the end to `offset`, and records that the messages before it could not be read.
    pub(crate) fn lose_until(&mut self, offset: i64) {
        if self.receipt.end < offset {
            self.receipt.lost.push(self.receipt.end..offset);
            self.receipt.end = offset;
            // The log can have an unreadable message after the last archived one.
            self.receipt.log.last_message = None;
        }
    }

    /// Compresses the last lines, so that the commit only waits for the disk. No message may follow.
    pub(crate) fn finish_files(&mut self, chain: &Chain<D>) -> io::Result<()> {
        let finished = self.finish_each_file(chain);
        finished.inspect_err(|_| chain.discard(&self.receipt))
    }

    /// See [`Chain::commit`].
    pub(crate) fn commit(&mut self, chain: &mut Chain<D>) -> io::Result<bool> {
        self.finish_files(chain)?;
        let synced = self.sync_finished(chain);
        synced.inspect_err(|_| chain.discard(&self.receipt))?;
        chain.commit(&self.receipt)
    }

    /// Deletes the files, unless a commit has taken them. They may be committed even if that has failed.
    pub(crate) fn discard(self, chain: &Chain<D>) {
        if !self.files.is_empty() || self.unsynced.is_some() {
            drop((self.files, self.unsynced));
            chain.discard(&self.receipt);
        }
    }

    /// Syncs all files but the last, because `--by-day` could otherwise keep too many open.
    fn finish_each_file(&mut self, chain: &Chain<D>) -> io::Result<()> {
        for (place, (_, file)) in mem::take(&mut self.files).into_iter().enumerate() {
            self.sync_finished(chain)?;
            self.finish_file(file, place)?;
        }
        for day in self.spill.days() {
            self.sync_finished(chain)?;
            let place = self.receipt.files.len();
            let mut file = self.open(chain, day)?;
            self.spill.drain(&chain.disk, day, &mut file)?;
            self.finish_file(file, place)?;
        }
        Ok(())
    }

    /// Finishes the file that has this `place` in the receipt.
    fn finish_file(&mut self, file: StagedFile<D>, place: usize) -> io::Result<()> {
        if let Some(entry) = self.receipt.files.get_mut(place) {
            self.base64_values += file.buffer.base64_values;
            self.unsynced = Some(file.finish(entry)?);
        }
        Ok(())
    }

    fn sync_finished(&mut self, chain: &Chain<D>) -> io::Result<()> {
        self.unsynced
            .take()
            .map_or(Ok(()), |it| it.sync(&chain.disk))
    }

    fn day(&self, record: &Record<'_>) -> Option<i64> {
        let timestamp = record.timestamp.filter(|_| self.rules.lines.by_day)?;
        day_of(timestamp.millis)
    }

    fn place(&self, day: Option<i64>) -> Option<usize> {
        self.files.iter().rposition(|(it, _)| *it == day)
    }

    fn open(&mut self, chain: &Chain<D>, day: Option<i64>) -> io::Result<StagedFile<D>> {
        let Receipt {
            topic,
            partition,
            start,
            ..
        } = &self.receipt;
        let (place, codec) = (self.receipt.files.len(), self.rules.compression);
        let folder = self.rules.lines.by_day.then(|| day_folder(day) + "/");
        let (folder, extension) = (folder.unwrap_or_default(), codec.extension());
        let stem = file_stem(*partition, *start);
        let entry = ReceiptFile {
            staged: format!("{}-{place}.part", self.receipt.stem()),
            name: format!("{topic}/{folder}{stem}.{extension}"),
            count: 0,
            size: 0,
            checksum: 0,
        };
        chain.disk.create_folder(&chain.staging())?;
        let file = StagedFile::create(&chain.disk, chain.staged(&entry), codec)?;
        self.receipt.files.push(entry);
        Ok(file)
    }
}
