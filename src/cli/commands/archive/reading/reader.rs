//! Reads the receipts and the files of an archive, and checks them.

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Seek, Write};
use std::ops::Range;
use std::path::Path;

use crate::cli::commands::archive::format::compression::FileCompression;
use crate::cli::commands::archive::format::receipt::{Receipt, ReceiptFile};
use crate::cli::commands::archive::storage::advisory_lock::least_receipts;
use crate::cli::commands::archive::storage::chain::Chain;
use crate::cli::commands::archive::storage::disk::Disk;
use crate::cli::commands::archive::storage::local_disk::LocalDisk;
use crate::cli::commands::archive::storage::staged_file::Measured;

/// The lines of a file. An error of the kind `InvalidData` means that the file differs from its receipt.
pub(super) struct StoredLines {
    input: BufReader<Box<dyn Read>>,
    /// The text of each line before its offset.
    prefix: String,
    /// The next line up to its offset. The rest is only copied, because it can be large.
    head: Vec<u8>,
    /// The offsets that the next line can have.
    allowed: Range<i64>,
    remaining_lines: u64,
}

impl StoredLines {
    pub(super) fn open(path: &Path, receipt: &Receipt, entry: &ReceiptFile) -> io::Result<Self> {
        let mut file = LocalDisk.confirm(path, |it| File::open(it))?;
        let mut measured = Measured::new(io::sink());
        io::copy(&mut file, &mut measured)?;
        if (measured.size, measured.checksum.finalize()) != (entry.size, entry.checksum) {
            return Err(changed());
        }
        file.rewind()?;
        let codec = FileCompression::of_file(&entry.name);
        let codec = codec.ok_or_else(|| io::Error::other("this build of kzc lacks its codec"))?;
        let (topic, partition) = (&receipt.topic, receipt.partition);
        Ok(Self {
            input: BufReader::with_capacity(1 << 16, codec.decoder(file)?),
            prefix: format!("{{\"topic\":\"{topic}\",\"partition\":{partition},\"offset\":"),
            head: Vec::new(),
            allowed: receipt.start..receipt.end,
            remaining_lines: entry.count,
        })
    }

    /// Moves to the next line, and returns its offset.
    pub(super) fn advance(&mut self) -> io::Result<Option<i64>> {
        if !self.head.is_empty() {
            self.copy(&mut io::sink())?;
        }
        // The offset is the third field, and has at most 20 characters.
        let mut input = self.input.by_ref().take(self.prefix.len() as u64 + 21);
        for _ in 0..3 {
            input.read_until(b',', &mut self.head)?;
        }
        if self.head.is_empty() && self.remaining_lines == 0 {
            return Ok(None);
        }
        let digits = self.head.strip_circumfix(self.prefix.as_bytes(), b",");
        let offset = digits.and_then(|it| str::from_utf8(it).ok()?.parse::<i64>().ok());
        let offset = offset
            .filter(|it| self.allowed.contains(it))
            .ok_or_else(changed)?;
        self.remaining_lines = self.remaining_lines.checked_sub(1).ok_or_else(changed)?;
        self.allowed.start = offset + 1;
        Ok(Some(offset))
    }

    /// Writes the line that [`advance`](Self::advance) has found.
    pub(super) fn copy(&mut self, output: &mut impl Write) -> io::Result<()> {
        output.write_all(&self.head)?;
        self.head.clear();
        loop {
            let bytes = self.input.fill_buf()?;
            let end = memchr::memchr(b'\n', bytes);
            let length = end.map_or(bytes.len(), |it| it + 1);
            output.write_all(bytes.split_at(length).0)?;
            self.input.consume(length);
            match end {
                Some(_) => return Ok(()),
                None if length == 0 => return Err(changed()),
                None => {}
            }
        }
    }
}

/// Returns the receipts of a partition one at a time, and the errors of their chain.
pub(crate) fn receipts(
    chain: &Chain<LocalDisk>,
) -> io::Result<impl Iterator<Item = io::Result<Receipt>>> {
    let chain_error = chain.clone().refresh(least_receipts(&chain.folder())).err();
    let mut before = None;
    let all = chain.numbers()?.into_iter().flat_map(move |number| {
        let receipt = chain.receipt(number);
        let is_detached = receipt.as_ref().is_ok_and(|receipt| {
            let (start, end, options) = (receipt.start, receipt.end, receipt.options);
            let expected = before.replace((number.saturating_add(1), (end, options)));
            expected.is_some_and(|(next, link)| next == number && link != (start, options))
        });
        let error = is_detached.then(|| {
            let partition = &chain.partition;
            io::Error::other(format!(
                "receipt {number} of {partition} does not continue the one before it"
            ))
        });
        error.map(Err).into_iter().chain([receipt])
    });
    Ok(chain_error.map(Err).into_iter().chain(all))
}

fn changed() -> io::Error {
    io::Error::new(
        ErrorKind::InvalidData,
        "the file was changed; restore it from a backup",
    )
}
