//! Writes results to standard output, and reports every failure.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;

use rustix::fs::{OFlags, fcntl_getfl};

use crate::cli::exit_error::ExitError;

/// Returns standard output without a buffer. Fails unless it is open for writing.
///
/// `io::stdout` would report each write to an unwritable descriptor as a success.
pub(crate) fn open() -> Result<File, ExitError> {
    let flags = fcntl_getfl(io::stdout()).map_err(|error| failure(&error.into()))?;
    if !flags.intersects(OFlags::WRONLY | OFlags::RDWR) {
        return Err(unwritable("open only for reading"));
    }
    let descriptor = io::stdout().as_fd().try_clone_to_owned();
    descriptor.map(File::from).map_err(|error| failure(&error))
}

/// Writes `text`. Returns `false` if the reader has closed the pipe.
pub(crate) fn write(text: impl AsRef<[u8]>) -> Result<bool, ExitError> {
    // The texts of several threads must not mix.
    let _turn = io::stdout().lock();
    match open()?.write_all(text.as_ref()) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
        Err(error) => Err(failure(&error)),
    }
}

/// Wraps the error of a write.
pub(crate) fn failure(error: &io::Error) -> ExitError {
    ExitError::runtime("writing to standard output", error)
}

fn unwritable(state: &str) -> ExitError {
    ExitError::Runtime(format!(
        "cannot write to standard output: it is {state}; redirect it with > FILE or > /dev/null"
    ))
}
