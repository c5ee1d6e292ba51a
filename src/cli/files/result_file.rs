//! Replaces a file with the results of a run, in one step.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::fs::fstat;
use uuid::Uuid;

use crate::cli::exit_error::ExitError;

/// A file that was writable before the run.
#[derive(Debug)]
pub(crate) struct ResultFile {
    /// The option and its value, for errors.
    name: String,
    destination: Destination,
}

#[derive(Debug)]
enum Destination {
    /// The path of a regular file, which need not exist.
    Regular(PathBuf),
    /// A pipe, a device or an inherited descriptor, which a rename would destroy.
    Open(File),
}

impl ResultFile {
    /// Fails unless the file of `option` can be written. Does not create or change it.
    pub(crate) fn check(option: &str, path: &Path) -> Result<Self, ExitError> {
        let name = format!("{option} {}", path.display());
        match find_destination(path) {
            Ok(destination) => Ok(Self { name, destination }),
            Err(error) => Err(ExitError::Usage(format!("cannot write {name}: {error}"))),
        }
    }

    /// Returns whether each write replaces the one before.
    pub(crate) fn is_regular(&self) -> bool {
        matches!(self.destination, Destination::Regular(_))
    }

    /// Returns whether a write would replace an earlier file.
    pub(crate) fn exists(&self) -> bool {
        matches!(&self.destination, Destination::Regular(path) if path.exists())
    }

    /// Returns whether a write would replace the file at `other`, which need not exist.
    pub(crate) fn replaces(&self, other: &Path) -> bool {
        let other = fs::canonicalize(other).or_else(|_| std::path::absolute(other));
        matches!((&self.destination, other), (Destination::Regular(path), Ok(other)) if *path == other)
    }

    /// Writes the text. A regular file has either all of it or its earlier content.
    pub(crate) fn write(&self, text: &str) -> Result<(), String> {
        let written = match &self.destination {
            Destination::Open(file) => (&*file).write_all(text.as_bytes()),
            Destination::Regular(path) => replace(path, text),
        };
        written.map_err(|error| format!("cannot write {}: {error}", self.name))
    }
}

fn find_destination(path: &Path) -> io::Result<Destination> {
    let name = path.as_os_str().as_encoded_bytes();
    let taken = || io::Error::other("standard output has the messages; name a file other than it");
    if name == b"-" {
        return Err(taken());
    }
    let path = match File::options().append(true).open(path) {
        Ok(file) if is_descriptor(path) || !file.metadata()?.is_file() => {
            return Ok(Destination::Open(file));
        }
        // The rename would delete the committed messages.
        Ok(file) if is_standard_output(&file)? => return Err(taken()),
        // Keeps a symbolic link.
        Ok(_) => fs::canonicalize(path)?,
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Err(error) if name.ends_with(b"/") || path.file_name().is_none() => return Err(error),
        Err(_) => std::path::absolute(path)?,
    };
    let temporary = temporary_beside(&path);
    File::create_new(&temporary)?;
    fs::remove_file(temporary)?;
    Ok(Destination::Regular(path))
}

fn replace(path: &Path, text: &str) -> io::Result<()> {
    let temporary = temporary_beside(path);
    let mut file = File::create_new(&temporary)?;
    let mut fill_and_rename = || {
        if let Ok(earlier) = fs::metadata(path) {
            // Some file systems have no permissions.
            let _ = file.set_permissions(earlier.permissions());
        }
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&temporary, path)
    };
    fill_and_rename().inspect_err(|_| drop(fs::remove_file(&temporary)))?;
    // A crash of the machine could undo the rename. Not every folder can be opened or synced.
    if let Some(Ok(folder)) = path.parent().map(File::open) {
        let _ = folder.sync_all();
    }
    Ok(())
}

fn is_standard_output(file: &File) -> io::Result<bool> {
    let (file, output) = (fstat(file)?, fstat(io::stdout())?);
    Ok((file.st_dev, file.st_ino) == (output.st_dev, output.st_ino))
}

/// Returns whether the path names a descriptor of the process, which can refer to its log file.
fn is_descriptor(path: &Path) -> bool {
    let names = ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc"];
    names.iter().any(|name| path.starts_with(name))
}

fn temporary_beside(path: &Path) -> PathBuf {
    path.with_file_name(format!(".kzc-{}.tmp", Uuid::new_v4().simple()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    #[test]
    fn a_check_leaves_nothing_in_the_folder() {
        let folder = tempfile::tempdir().unwrap();
        let file = ResultFile::check("--out", &folder.path().join("new")).unwrap();
        assert!(!file.exists());
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 0);
    }

    #[test]
    fn a_write_keeps_the_link_and_the_permissions() {
        let folder = tempfile::tempdir().unwrap();
        let (link, target) = (folder.path().join("link"), folder.path().join("target"));
        fs::write(&target, "earlier").unwrap();
        fs::set_permissions(&target, fs::Permissions::from_mode(0o640)).unwrap();
        symlink(&target, &link).unwrap();
        let file = ResultFile::check("--out", &link).unwrap();
        file.write("new").unwrap();
        assert!(link.is_symlink());
        assert_eq!(fs::read_to_string(&target).unwrap(), "new");
        let mode = fs::metadata(&target).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o640);
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 2);
    }
}
