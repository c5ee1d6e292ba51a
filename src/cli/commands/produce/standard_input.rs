//! Reads standard input ahead, until its end or a signal.

use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::ioctl_fionread;

use crate::cli::exit_error::ExitError;

/// Size of a read.
pub(super) const PIECE: usize = 64 * 1024;

/// Number of pieces that are read ahead.
const PIECES: usize = 64;

/// Longest wait for input before the thread checks for a signal.
const SLICE: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 50_000_000,
};

/// The bytes of one read. Empty at the end of the input.
pub(super) type Piece = Result<Vec<u8>, String>;

/// Reads standard input in a new thread, until `is_interrupted` is set. The receiver gets every byte that was read.
pub(super) fn read_ahead(is_interrupted: Arc<AtomicBool>) -> Result<Receiver<Piece>, ExitError> {
    let (sender, pieces) = sync_channel(PIECES);
    thread::Builder::new()
        .name(String::from("stdin"))
        .spawn(move || read_pieces(PolledInput, &sender, &is_interrupted))
        .map_err(|error| ExitError::runtime("starting a thread for standard input", &error))?;
    Ok(pieces)
}

/// Returns whether standard input has unread bytes.
pub(super) fn has_unread_bytes() -> bool {
    ioctl_fionread(io::stdin()).is_ok_and(|count| count > 0)
}

/// Sends the input until its end, its first error, a signal, or the end of the receiver.
pub(super) fn read_pieces(
    mut input: impl Read,
    sender: &SyncSender<Piece>,
    is_interrupted: &AtomicBool,
) {
    let mut buffer = vec![0; PIECE];
    while !is_interrupted.load(Ordering::Relaxed) {
        let piece = match input.read(&mut buffer) {
            // The signal may also have ended the writer, within a line.
            Ok(0) if is_interrupted.load(Ordering::Relaxed) => return,
            Ok(count) => Ok(buffer.get(..count).unwrap_or_default().to_vec()),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => Err(format!("cannot read standard input: {error}")),
        };
        let is_last = piece.as_ref().map_or(true, Vec::is_empty);
        if sender.send(piece).is_err() || is_last {
            return;
        }
    }
}

/// Standard input whose reads fail with `Interrupted` after [`SLICE`]. A signal does not end a blocked read.
struct PolledInput;

impl Read for PolledInput {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut input = io::stdin();
        if poll(&mut [PollFd::new(&input, PollFlags::IN)], Some(&SLICE))? == 0 {
            return Err(io::ErrorKind::Interrupted.into());
        }
        // A read of a whole piece bypasses the buffer of `Stdin`, whose bytes the poll would miss.
        input.read(buffer)
    }
}
