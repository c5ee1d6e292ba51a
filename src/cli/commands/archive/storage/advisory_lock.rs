//! The file `lock` of a partition. The lock only saves work, so every failure to take it counts as a success.
//!
//! The file has the number of receipts, and the offset of its writer. Other workers watch it for progress, and the
//! number shows if the newest receipts are deleted.

use std::fs::{self, File, TryLockError};
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::cli::commands::archive::storage::disk::Disk;
use crate::cli::commands::archive::storage::local_disk::LocalDisk;

/// The open file of a partition in work. Dropping it releases the lock.
#[derive(Debug)]
pub(crate) struct AdvisoryLock {
    file: Option<File>,
    pub(crate) is_busy: bool,
}

impl AdvisoryLock {
    /// Takes the lock of the partition with this `folder`, unless it is busy.
    pub(crate) fn request(folder: &Path) -> Self {
        let _ = fs::create_dir_all(folder);
        let mut options = File::options();
        let options = options.write(true).create(true).truncate(false);
        let file = options.open(folder.join("lock")).ok();
        let locked = file.as_ref().map(File::try_lock);
        let is_busy = matches!(locked, Some(Err(TryLockError::WouldBlock)));
        Self { file, is_busy }
    }

    /// Records progress. The `receipts` must be synced.
    pub(crate) fn write_progress(&self, receipts: u64, offset: i64) {
        if let Some(file) = &self.file {
            let _ = file.write_all_at(format!("{receipts:020} {offset:020}\n").as_bytes(), 0);
        }
    }
}

/// Returns a text that changes while a worker makes progress.
pub(crate) fn sign_of_progress(folder: &Path) -> String {
    let sign = LocalDisk.confirm(&folder.join("lock"), |it| fs::read_to_string(it));
    sign.unwrap_or_default()
}

/// Returns a number of receipts that have existed.
pub(crate) fn least_receipts(folder: &Path) -> u64 {
    let sign = sign_of_progress(folder);
    let number = sign.split_once(' ').and_then(|(it, _)| it.parse().ok());
    number.unwrap_or(0)
}
