//! Standard output, if it is a regular file.

use std::fs::File;
use std::io::{self, Seek, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;

use rustix::fs::{OFlags, fcntl_getfl};

use crate::cli::warning_kind::{WarningKind, warning};

/// The regular file that receives the messages.
#[derive(Debug)]
pub(super) struct OutputFile(File);

impl OutputFile {
    /// Returns another handle of `output`. `None` for a pipe, a terminal or a device.
    pub(super) fn of(output: &File) -> io::Result<Option<Self>> {
        let is_file = output.metadata()?.is_file();
        is_file.then(|| output.try_clone().map(Self)).transpose()
    }

    /// Adds `line_end` to an incomplete last line, if the next write would continue it.
    ///
    /// Without `>>`, that text can be a label of the script. It stays unless the run `moves_group`, because a
    /// committed message must not be joined to half a line of a killed run.
    pub(super) fn end_last_line(&self, line_end: &[u8], moves_group: bool) -> io::Result<()> {
        let mut file = &self.0;
        let length = file.metadata()?.len();
        let appends = fcntl_getfl(file)?.contains(OFlags::APPEND)
            || (moves_group && file.stream_position()? == length);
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
            warning!(
                WarningKind::Remnant,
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
    use std::io::SeekFrom;

    use super::*;

    #[test]
    fn ends_an_incomplete_line_that_is_not_a_label() {
        let path = tempfile::NamedTempFile::new().unwrap();
        for (before, line_end, redirection, moves_group, after) in [
            ("a\nb", "\n", ">>", false, "a\nb\n"),
            ("a\n", "\n", ">>", false, "a\n"),
            ("", "\n", ">>", false, ""),
            ("a\nb", "\n", ">", false, "a\nb"),
            ("a\nb", "\n", ">", true, "a\nb\n"),
            ("a\nb", "\n", "<>", true, "a\nb"),
            ("a\0", "\0", ">>", false, "a\0"),
            ("title\n", "\0", ">>", false, "title\n"),
            ("a", "--", ">>", false, "a--"),
            ("a", "", ">>", false, "a"),
        ] {
            fs::write(&path, before).unwrap();
            let appends = redirection == ">>";
            let file = File::options().write(true).append(appends).open(&path);
            let file = OutputFile(file.unwrap());
            if redirection == ">" {
                (&file.0).seek(SeekFrom::End(0)).unwrap();
            }
            file.end_last_line(line_end.as_bytes(), moves_group)
                .unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), after);
        }
    }
}
