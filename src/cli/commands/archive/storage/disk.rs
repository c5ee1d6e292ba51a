//! The file operations that the protocol needs.

use std::io::{self, ErrorKind, Write};
use std::path::Path;

use rustix::io::Errno;

/// A file system. A change survives a power loss only after a sync, and an error does not prove that it has failed.
pub(crate) trait Disk {
    type File: Write;

    /// Creates a file that must not exist.
    fn create(&self, path: &Path) -> io::Result<Self::File>;

    /// Fills `bytes` from an open file.
    fn read_at(&self, file: &Self::File, position: u64, bytes: &mut [u8]) -> io::Result<()>;

    /// Syncs the contents of a file, but not its name.
    fn sync(&self, file: Self::File) -> io::Result<()>;

    /// Creates a folder and its parents, unless they exist.
    fn create_folder(&self, path: &Path) -> io::Result<()>;

    /// Syncs the names in a folder, if it exists.
    fn sync_folder(&self, path: &Path) -> io::Result<()>;

    /// Gives a file a second name. Fails if that exists.
    fn link(&self, from: &Path, to: &Path) -> io::Result<()>;

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes a file, if it exists.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Fails for a missing name. Like the next two methods, it can miss one that another host has added.
    fn look_up(&self, path: &Path) -> io::Result<()>;

    fn read_file(&self, path: &Path) -> io::Result<Vec<u8>>;

    fn read_folder(&self, path: &Path) -> io::Result<Vec<String>>;

    /// Begins to list a folder, after which this host finds its new names. Returns `false` if it is missing.
    fn refresh(&self, folder: &Path) -> bool;

    /// Repeats an `operation` that does not find `path`, because NFS remembers a missing name for a minute.
    fn confirm<T>(&self, path: &Path, operation: impl Fn(&Path) -> io::Result<T>) -> io::Result<T> {
        operation(path).or_else(|error| {
            if error.kind() == ErrorKind::NotFound && self.refresh_parent(path) {
                return operation(path);
            }
            Err(error)
        })
    }

    /// Returns whether the folder of `path` exists. The remembered name can be that of any folder above it.
    fn refresh_parent(&self, path: &Path) -> bool {
        path.parent()
            .is_some_and(|it| self.refresh(it) || (self.refresh_parent(it) && self.refresh(it)))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        let found = if_found(self.confirm(path, |it| self.look_up(it)));
        Ok(found.map_err(failed("find", path))?.is_some())
    }

    /// Returns `None` if the file does not exist.
    fn read(&self, path: &Path) -> io::Result<Option<Vec<u8>>> {
        if_found(self.confirm(path, |it| self.read_file(it))).map_err(failed("read", path))
    }

    /// Returns the names in a folder, if it exists. Can omit names that are added during the call.
    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        let names = if_found(self.confirm(path, |it| self.read_folder(it)));
        Ok(names.map_err(failed("list", path))?.unwrap_or_default())
    }

    /// Creates, writes and syncs a file.
    fn store(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let mut file = self.create(path)?;
        file.write_all(bytes).map_err(failed("write", path))?;
        self.sync(file).map_err(failed("sync", path))
    }
}

/// Returns a function that adds the action and the path to an error.
pub(crate) fn failed(action: &str, path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| {
        let advice = match error.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => "; free some space",
            ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => {
                "; check the permissions and the mount of the folder"
            }
            _ if error.raw_os_error() == Some(Errno::MFILE.raw_os_error()) => {
                "; lower --streams, or raise ulimit -n"
            }
            _ => "",
        };
        let text = format!("cannot {action} {}: {error}{advice}", path.display());
        io::Error::new(error.kind(), text)
    }
}

/// Replaces the error for a missing file by `None`.
pub(crate) fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
