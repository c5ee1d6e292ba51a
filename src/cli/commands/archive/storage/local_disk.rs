//! The file system of the machine.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::cli::commands::archive::storage::disk::{Disk, failed, if_found};

#[derive(Clone, Copy, Debug)]
pub(crate) struct LocalDisk;

impl LocalDisk {
    /// As [`exists`](Disk::exists), but an error counts as a missing name.
    pub(crate) fn has(self, path: &Path) -> bool {
        self.exists(path).unwrap_or(false)
    }
}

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
        let removed = if_found(self.confirm(path, |it| fs::remove_file(it)));
        removed.map(drop).map_err(failed("remove", path))
    }

    fn look_up(&self, path: &Path) -> io::Result<()> {
        fs::metadata(path).map(drop)
    }

    fn read_file(&self, path: &Path) -> io::Result<Vec<u8>> {
        fs::read(path)
    }

    fn read_folder(&self, path: &Path) -> io::Result<Vec<String>> {
        let names =
            fs::read_dir(path)?.map(|it| Ok(it?.file_name().to_string_lossy().into_owned()));
        names.collect()
    }

    fn refresh(&self, folder: &Path) -> bool {
        // An old archive has too many names to read them all.
        let first = fs::read_dir(folder).map(|mut it| it.next());
        !first.is_err_and(|it| it.kind() == ErrorKind::NotFound)
    }
}
