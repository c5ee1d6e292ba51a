//! The file system of the machine.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::cli::commands::archive::disk::{Disk, failed};

#[derive(Clone, Copy, Debug)]
pub(super) struct LocalDisk;

impl Disk for LocalDisk {
    type File = File;

    fn create(&self, path: &Path) -> io::Result<File> {
        File::create_new(path).map_err(failed("create", path))
    }

    fn read_at(&self, file: &File, position: u64, bytes: &mut [u8]) -> io::Result<()> {
        file.read_exact_at(bytes, position)
    }

    fn sync(&self, file: File) -> io::Result<()> {
        file.sync_all()
    }

    fn create_folder(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path).map_err(failed("create the folder", path))
    }

    fn sync_folder(&self, path: &Path) -> io::Result<()> {
        match File::open(path).and_then(|it| it.sync_all()) {
            // Some network file systems cannot sync folders, because their server stores each change at once.
            Err(error) if error.kind() == ErrorKind::InvalidInput => Ok(()),
            result => if_found(result).map(drop).map_err(failed("sync", path)),
        }
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::hard_link(from, to).map_err(failed("create the hard link", to))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to).map_err(failed("move a staged file to", to))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let removed = if_found(fs::remove_file(path));
        removed.map(drop).map_err(failed("remove", path))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        fs::exists(path).map_err(failed("find", path))
    }

    fn read(&self, path: &Path) -> io::Result<Option<Vec<u8>>> {
        if_found(fs::read(path)).map_err(failed("read", path))
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        let names = fs::read_dir(path).and_then(|entries| {
            let names = entries.map(|it| Ok(it?.file_name().to_string_lossy().into_owned()));
            names.collect()
        });
        let names = if_found(names).map_err(failed("list", path))?;
        Ok(names.unwrap_or_default())
    }
}

/// Replaces the error for a missing file by `None`.
pub(super) fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
