//! Writes the lines of one file, and counts what its receipt states.

use std::io::{self, Write};
use std::path::PathBuf;

use crate::cli::commands::archive::format::compression::{FileCompression, FileEncoder};
use crate::cli::commands::archive::format::receipt::ReceiptFile;
use crate::cli::commands::archive::storage::disk::{Disk, failed};
use crate::cli::commands::consume::json_lines::{ValueForm, ends_with_base64};
use crate::cli::commands::consume::record::Record;

/// Bytes of lines that are compressed at once.
const PIECE: usize = 128 << 10;

pub(super) struct StagedFile<D: Disk> {
    path: PathBuf,
    encoder: FileEncoder<Measured<D::File>>,
    pub(super) buffer: StagedLines,
}

/// A complete file that a power loss could still damage.
pub(super) struct UnsyncedFile<D: Disk> {
    path: PathBuf,
    file: D::File,
}

/// The newest lines of a file, and the totals of all its lines.
#[derive(Default)]
pub(super) struct StagedLines {
    pub(super) lines: Vec<u8>,
    count: u64,
    pub(super) base64_values: u64,
    /// The bytes of all lines.
    pub(super) bytes: u64,
}

/// A writer with the size and the checksum of what has passed through it.
pub(crate) struct Measured<W> {
    inner: W,
    pub(crate) size: u64,
    pub(crate) checksum: crc32fast::Hasher,
}

impl<D: Disk> StagedFile<D> {
    pub(super) fn create(disk: &D, path: PathBuf, codec: FileCompression) -> io::Result<Self> {
        Ok(Self {
            encoder: codec.encoder(Measured::new(disk.create(&path)?))?,
            path,
            buffer: StagedLines::default(),
        })
    }

    pub(super) fn append(&mut self, record: &Record<'_>, values: ValueForm) -> io::Result<()> {
        self.buffer.append(record, values);
        if self.buffer.lines.len() >= PIECE {
            self.flush()?;
        }
        Ok(())
    }

    /// Passes the buffered lines to the encoder.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        let written = self.encoder.write_all(&self.buffer.lines);
        self.buffer.lines.clear();
        written.map_err(failed("write", &self.path))
    }

    /// Writes the rest of the file, frees its encoder, and completes its `entry`.
    pub(super) fn finish(mut self, entry: &mut ReceiptFile) -> io::Result<UnsyncedFile<D>> {
        self.flush()?;
        let file = self.encoder.finish().map_err(failed("write", &self.path))?;
        (entry.count, entry.size) = (self.buffer.count, file.size);
        entry.checksum = file.checksum.finalize();
        Ok(UnsyncedFile {
            path: self.path,
            file: file.inner,
        })
    }
}

impl<D: Disk> UnsyncedFile<D> {
    pub(super) fn sync(self, disk: &D) -> io::Result<()> {
        disk.sync(self.file).map_err(failed("sync", &self.path))
    }
}

impl StagedLines {
    /// Adds a line, and returns its length.
    pub(super) fn append(&mut self, record: &Record<'_>, values: ValueForm) -> u64 {
        let before = self.lines.len();
        values.append(record, &mut self.lines);
        let length = (self.lines.len() - before) as u64;
        self.count += 1;
        self.base64_values += u64::from(ends_with_base64(&self.lines));
        self.bytes += length;
        length
    }
}

impl<W> Measured<W> {
    pub(crate) fn new(inner: W) -> Self {
        Self {
            inner,
            size: 0,
            checksum: crc32fast::Hasher::new(),
        }
    }
}

impl<W: Write> Write for Measured<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.inner.write(bytes)?;
        self.checksum.update(bytes.get(..count).unwrap_or(bytes));
        self.size += count as u64;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}
