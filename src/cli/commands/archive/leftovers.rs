//! Frees the staged files of killed runs. The next commit would too, but they can take the space that it needs.

use std::io;
use std::path::Path;

use crate::cli::commands::archive::advisory_lock::{AdvisoryLock, least_receipts};
use crate::cli::commands::archive::chain::{Chain, STATE};
use crate::cli::commands::archive::folder::{chains, folders};
use crate::cli::commands::archive::local_disk::LocalDisk;

/// Covers all topics, because a deleted one has no next commit. Warns of each file that stays.
pub(super) fn free_leftovers(root: &Path) {
    // The run reports the unreadable folders of the selected topics.
    let topics = folders(&root.join(STATE)).unwrap_or_default();
    for mut chain in topics
        .iter()
        .flat_map(|it| chains(root, it).unwrap_or_default())
    {
        if chain.parts().is_ok_and(|it| !it.is_empty())
            && let Err(error) = free(&mut chain)
        {
            log::warn!(
                "the staged files in {} stay: {error}",
                chain.staging().display()
            );
        }
    }
}

fn free(chain: &mut Chain<LocalDisk>) -> io::Result<()> {
    let lock = AdvisoryLock::request(&chain.folder());
    if lock.is_busy {
        return Ok(());
    }
    chain.refresh(least_receipts(&chain.folder()))?;
    chain.evict()?;
    chain.finish()?;
    for name in chain.parts()? {
        log::warn!(
            "{} stays until the next commit of its partition, because a suspended run could still commit it; \
             you can delete it if no other run exists",
            chain.staging().join(name).display()
        );
    }
    Ok(())
}
