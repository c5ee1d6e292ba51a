//! Writes results to standard output, and reports every failure.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{OFlags, fcntl_getfl};

use crate::cli::exit_error::ExitError;

/// Returns standard output without a buffer. Fails unless it is open for writing.
///
/// `io::stdout` would report each write to an unwritable descriptor as a success.
pub(crate) fn open() -> Result<File, ExitError> {
    let flags = fcntl_getfl(io::stdout()).map_err(|error| failure(&error.into()))?;
    if !flags.intersects(OFlags::WRONLY | OFlags::RDWR) {
        return Err(ExitError::Runtime(String::from(
            "cannot write to standard output: it is open only for reading; \
             redirect it with > FILE or > /dev/null",
        )));
    }
    let descriptor = io::stdout().as_fd().try_clone_to_owned();
    descriptor.map(File::from).map_err(|error| failure(&error))
}

/// Writes `text`. Returns `false` if the reader has closed the pipe.
pub(crate) fn write(text: impl AsRef<[u8]>) -> Result<bool, ExitError> {
    // The texts of several threads must not mix.
    let _guard = io::stdout().lock();
    match open()?.write_all(text.as_ref()) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
        Err(error) => Err(failure(&error)),
    }
}

/// Returns whether the reader of `output` has closed it.
pub(crate) fn is_closed(output: &File) -> bool {
    let gone = PollFlags::ERR | PollFlags::HUP;
    // macOS ignores a file for which we request no event. A full pipe lacks `OUT` too, so only `gone` counts.
    let mut polled = [PollFd::new(output, PollFlags::OUT)];
    match poll(&mut polled, Some(&Timespec::default())) {
        Ok(_) => polled.iter().any(|fd| fd.revents().intersects(gone)),
        Err(_) => false,
    }
}

/// Returns whether `output` may have been closed at the start of the process.
///
/// Before `main`, Rust replaces a closed descriptor with /dev/null, open for reading and writing. A shell opens it only
/// for writing, but Python's `subprocess.DEVNULL` looks the same.
pub(crate) fn may_have_been_closed(output: &File) -> bool {
    let (Ok(own), Ok(null)) = (output.metadata(), fs::metadata("/dev/null")) else {
        return false;
    };
    own.file_type().is_char_device()
        && own.rdev() == null.rdev()
        && fcntl_getfl(output).is_ok_and(|flags| flags.contains(OFlags::RDWR))
}

/// Wraps the error of a write.
pub(crate) fn failure(error: &io::Error) -> ExitError {
    ExitError::runtime("writing to standard output", error)
}
