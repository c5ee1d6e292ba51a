//! Standard output, if it is a regular file.

use std::fs::File;
use std::io;

/// The regular file that receives the messages.
#[derive(Debug)]
pub(super) struct OutputFile(File);

impl OutputFile {
    /// Returns another handle of `output`. `None` for a pipe, a terminal or a device.
    pub(super) fn of(output: &File) -> io::Result<Option<Self>> {
        let is_file = output.metadata()?.is_file();
        is_file.then(|| output.try_clone().map(Self)).transpose()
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
}
