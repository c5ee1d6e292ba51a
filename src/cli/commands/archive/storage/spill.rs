//! Keeps the lines of the days that have no open file, until their commit.
//!
//! An open file needs a descriptor and the memory of a compressor. Closing it and appending later would give it
//! several frames, of which some readers return only the first.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::mem;
use std::path::PathBuf;

use crate::cli::commands::archive::storage::disk::{Disk, failed};
use crate::cli::commands::archive::storage::staged_file::{StagedFile, StagedLines};
use crate::cli::commands::consume::json_lines::ValueForm;
use crate::cli::commands::consume::record::Record;

/// Limits the temporary file, and the passes that `--print` needs for one receipt.
const MAX_BYTES: u64 = 256 << 20;

/// Limit the size of a receipt, and the memory for the positions of the pieces.
const MAX_DAYS: usize = 10_000;
const MAX_PIECES: usize = 100_000;

/// Lines in memory, and beyond `capacity` bytes in one temporary file.
pub(super) struct Spill<D: Disk> {
    path: PathBuf,
    file: Option<D::File>,
    days: BTreeMap<Option<i64>, SpilledDay>,
    capacity: u64,
    buffered: u64,
    written: u64,
    pieces: usize,
}

#[derive(Default)]
struct SpilledDay {
    /// The position and the length of its earlier lines in the file.
    pieces: Vec<(u64, usize)>,
    buffer: StagedLines,
}

impl<D: Disk> Spill<D> {
    pub(super) fn new(path: PathBuf, capacity: u64) -> Self {
        Self {
            path,
            file: None,
            days: BTreeMap::new(),
            capacity,
            buffered: 0,
            written: 0,
            pieces: 0,
        }
    }

    /// Adds a line. Returns the bytes of all lines of its day.
    pub(super) fn append(
        &mut self,
        disk: &D,
        day: Option<i64>,
        record: &Record<'_>,
        values: ValueForm,
    ) -> io::Result<u64> {
        let buffer = &mut self.days.entry(day).or_default().buffer;
        self.buffered += buffer.append(record, values);
        let bytes = buffer.bytes;
        if self.buffered >= self.capacity {
            self.flush(disk)?;
        }
        Ok(bytes)
    }

    pub(super) fn is_full(&self) -> bool {
        self.written >= MAX_BYTES || self.days.len() >= MAX_DAYS || self.pieces >= MAX_PIECES
    }

    pub(super) fn days(&self) -> Vec<Option<i64>> {
        self.days.keys().copied().collect()
    }

    /// Moves the lines of `day` to an empty file.
    pub(super) fn drain(
        &mut self,
        disk: &D,
        day: Option<i64>,
        target: &mut StagedFile<D>,
    ) -> io::Result<()> {
        let day = self.days.remove(&day).unwrap_or_default();
        if let Some(file) = &self.file {
            for (position, length) in day.pieces {
                target.buffer.lines.resize(length, 0);
                let read = disk.read_at(file, position, &mut target.buffer.lines);
                read.map_err(failed("read", &self.path))?;
                target.flush()?;
            }
        }
        target.buffer = day.buffer;
        Ok(())
    }

    fn flush(&mut self, disk: &D) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            empty => {
                let file = disk.create(&self.path)?;
                // A file without a name frees its space after a kill.
                disk.remove(&self.path)?;
                empty.insert(file)
            }
        };
        for day in self
            .days
            .values_mut()
            .filter(|it| !it.buffer.lines.is_empty())
        {
            let lines = mem::take(&mut day.buffer.lines);
            file.write_all(&lines)
                .map_err(failed("write", &self.path))?;
            day.pieces.push((self.written, lines.len()));
            self.written += lines.len() as u64;
            self.pieces += 1;
        }
        self.buffered = 0;
        Ok(())
    }
}
