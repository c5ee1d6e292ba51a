//! Standard output, if it is a regular file.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;

use rustix::fs::{OFlags, fcntl_getfl};

/// The regular file that receives the messages.
#[derive(Debug)]
pub(super) struct OutputFile(File);

impl OutputFile {
    /// Returns another handle of `output`. `None` for a pipe, a terminal or a device.
    pub(super) fn of(output: &File) -> io::Result<Option<Self>> {
        let is_file = output.metadata()?.is_file();
        is_file.then(|| output.try_clone().map(Self)).transpose()
    }

    /// Adds `line_end` to an incomplete last line, if the file is open for appending.
    ///
    /// In any other file, the caller has just written that text, for example as a label.
    pub(super) fn end_last_line(&self, line_end: &[u8]) -> io::Result<()> {
        let mut file = &self.0;
        let length = file.metadata()?.len();
        let appends = fcntl_getfl(file)?.contains(OFlags::APPEND);
        if length == 0 || !appends || line_end.is_empty() {
            return Ok(());
        }
        match self.read_before(length, line_end.len()) {
            Ok(last) if last == line_end || last.ends_with(b"\n") => return Ok(()),
            Ok(_) => {}
            Err(error) => {
                log::info!("cannot read the last line of the output file: {error}");
                return Ok(());
            }
        }
        // Another worker may be within a write. It then extends the file during the sync.
        self.sync()?;
        if file.metadata()?.len() == length {
            file.write_all(line_end)?;
            log::warn!(
                "the output file ended within a line, at byte {length}; added the line end, \
                 but that line may be a part of a message"
            );
        }
        Ok(())
    }

    /// Waits until the written lines would survive a crash of the machine.
    pub(super) fn sync(&self) -> io::Result<()> {
        use io::ErrorKind::{InvalidInput, Unsupported};
        match self.0.sync_data() {
            // Some file systems cannot sync.
            Err(error) if matches!(error.kind(), InvalidInput | Unsupported) => Ok(()),
            result => result,
        }
    }

    /// Returns up to `count` bytes before the position `end`.
    fn read_before(&self, end: u64, count: usize) -> io::Result<Vec<u8>> {
        // The descriptor itself is usually open only for writing.
        let readable = File::open(format!("/dev/fd/{}", self.0.as_raw_fd()))?;
        let mut bytes = vec![0; usize::try_from(end).map_or(count, |end| end.min(count))];
        let start = end - bytes.len() as u64;
        readable.read_exact_at(&mut bytes, start)?;
        Ok(bytes)
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::fs;
    use std::io::{Seek, SeekFrom};

    use super::*;

    #[test]
    fn ends_an_incomplete_line_only_in_append_mode() {
        let path = tempfile::NamedTempFile::new().unwrap();
        for (before, line_end, appends, after) in [
            ("a\nb", "\n", true, "a\nb\n"),
            ("a\n", "\n", true, "a\n"),
            ("", "\n", true, ""),
            ("a\nb", "\n", false, "a\nb"),
            ("a\0", "\0", true, "a\0"),
            ("title\n", "\0", true, "title\n"),
            ("a", "--", true, "a--"),
            ("a", "", true, "a"),
        ] {
            fs::write(&path, before).unwrap();
            let file = File::options().write(true).append(appends).open(&path);
            let file = OutputFile(file.unwrap());
            (&file.0).seek(SeekFrom::End(0)).unwrap();
            file.end_last_line(line_end.as_bytes()).unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), after);
        }
    }
}
