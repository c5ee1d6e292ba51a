//! Replaces a file with the results of a run, in one step where that is possible.

use std::fs::File;
use std::io::{Seek, SeekFrom, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::fs::fstat;
use uuid::Uuid;

use crate::cli::exit_error::ExitError;
use crate::cli::printable::printable;

/// The most symbolic links in a row, as in Linux.
const MAX_LINKS: usize = 40;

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
    /// A duplicate of standard output or standard error, which is redirected to a regular file.
    Redirected(File),
}

impl ResultFile {
    /// Fails unless the file of `option` can be written. Does not create or change it.
    pub(crate) fn check(option: &str, path: &Path) -> io::Result<Self> {
        let name = printable(&format!("{option} {}", path.display()));
        match find_destination(path) {
            Ok(destination) => Ok(Self { name, destination }),
            Err(error) => Err(cannot_write(&name, &error)),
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

    /// Fails if a write would replace the file of another `option`, which need not exist.
    pub(crate) fn spare(&self, option: &str, other: Option<&Path>) -> Result<(), ExitError> {
        match (&self.destination, other.map(resolve)) {
            (Destination::Regular(path), Some(Ok(other))) if *path == other => {
                Err(ExitError::Usage(format!(
                    "{} would replace the file of {option}; name another file",
                    self.name
                )))
            }
            _ => Ok(()),
        }
    }

    /// Writes the text. A regular file has either all of it or its earlier content, unless it cannot be replaced.
    pub(crate) fn write(&self, text: &str) -> io::Result<()> {
        let written = match &self.destination {
            Destination::Open(file) => (&*file).write_all(text.as_bytes()),
            Destination::Redirected(file) => append(file, text),
            Destination::Regular(path) => {
                replace(path, text).or_else(|error| overwrite(path, text, error))
            }
        };
        written.map_err(|error| cannot_write(&self.name, &error))
    }
}

/// Removes the regular file at `path`, unless it is one of the `spared` files. Returns whether its text is gone.
///
/// A file that only allows a write in place, such as a mount point, becomes empty instead.
pub(super) fn remove_unless_among<'a>(
    path: &Path,
    spared: impl IntoIterator<Item = &'a Path>,
) -> io::Result<bool> {
    let path = resolve(path)?;
    let is_spared = |other| resolve(other).is_ok_and(|it| it == path);
    if !path.is_file() || spared.into_iter().any(is_spared) {
        return Ok(false);
    }
    fs::remove_file(&path).or_else(|error| overwrite(&path, "", error))?;
    Ok(true)
}

/// Adds the option and its file to the text of an error, and keeps its kind.
fn cannot_write(name: &str, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("cannot write {name}: {error}"))
}

fn find_destination(path: &Path) -> io::Result<Destination> {
    let name = path.as_os_str().as_encoded_bytes();
    let taken = |stream| io::Error::other(format!("it is standard {stream}; name another file"));
    if name == b"-" {
        return Err(taken("output"));
    }
    match File::options().append(true).open(path) {
        Ok(file) if !file.metadata()?.is_file() => return Ok(Destination::Open(file)),
        Ok(file) if is_descriptor(path) => return inherited_destination(file),
        // The rename would delete the committed messages, or the log.
        Ok(file) if is_same(&file, io::stdout())? => return Err(taken("output")),
        Ok(file) if is_same(&file, io::stderr())? => return Err(taken("error")),
        Ok(_) => {}
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Err(error) if name.ends_with(b"/") || path.file_name().is_none() => return Err(error),
        Err(_) => {}
    }
    let path = resolve(path)?;
    let temporary = temporary_next_to(&path);
    File::create_new(&temporary).map_err(|error| {
        io::Error::new(
            error.kind(),
            format!("cannot create a file in its folder: {error}"),
        )
    })?;
    fs::remove_file(temporary)?;
    Ok(Destination::Regular(path))
}

/// Returns the destination for a regular `file` that was opened by the name of a descriptor.
///
/// On Linux, that file has its own position, so the next line of a stream with `2>log` would overwrite the result.
/// A duplicate of the stream shares its position.
fn inherited_destination(file: File) -> io::Result<Destination> {
    for stream in [io::stderr().as_fd(), io::stdout().as_fd()] {
        if is_same(&file, stream)? {
            return Ok(Destination::Redirected(stream.try_clone_to_owned()?.into()));
        }
    }
    Ok(Destination::Open(file))
}

/// Writes at the end, because the other stream can have extended the same file, as with `>>log 2>log`.
fn append(mut file: &File, text: &str) -> io::Result<()> {
    file.seek(SeekFrom::End(0))?;
    file.write_all(text.as_bytes())
}

fn replace(path: &Path, text: &str) -> io::Result<()> {
    let temporary = temporary_next_to(path);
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

/// Writes in place, if the `error` of a replacement means a mount point, or another user's file in a sticky folder.
fn overwrite(path: &Path, text: &str, error: io::Error) -> io::Result<()> {
    use io::ErrorKind::{CrossesDevices, PermissionDenied, ResourceBusy};
    if !matches!(
        error.kind(),
        ResourceBusy | CrossesDevices | PermissionDenied
    ) || !path.exists()
    {
        return Err(error);
    }
    let mut file = File::options().write(true).truncate(true).open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

/// Returns the path without symbolic links, which a write must keep. The file need not exist.
fn resolve(path: &Path) -> io::Result<PathBuf> {
    let mut path = std::path::absolute(path)?;
    for _ in 0..MAX_LINKS {
        let Ok(target) = fs::read_link(&path) else {
            break;
        };
        path.pop();
        path.push(target);
    }
    match path.parent().zip(path.file_name()) {
        Some((folder, name)) => Ok(fs::canonicalize(folder)?.join(name)),
        None => Ok(path),
    }
}

fn is_same(file: &File, stream: impl AsFd) -> io::Result<bool> {
    let (file, stream) = (fstat(file)?, fstat(stream)?);
    Ok((file.st_dev, file.st_ino) == (stream.st_dev, stream.st_ino))
}

/// Returns whether the path names a descriptor of the process, which can refer to its log file.
fn is_descriptor(path: &Path) -> bool {
    let names = ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc"];
    names.iter().any(|name| path.starts_with(name))
}

fn temporary_next_to(path: &Path) -> PathBuf {
    path.with_file_name(format!(".kzc-{}.tmp", Uuid::new_v4().simple()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    #[test]
    fn a_mount_point_is_overwritten_but_not_a_full_disk() {
        use io::ErrorKind::{ResourceBusy, StorageFull};
        let file = tempfile::NamedTempFile::new().unwrap();
        for (kind, after) in [(ResourceBusy, "new"), (StorageFull, "earlier")] {
            fs::write(&file, "earlier").unwrap();
            let result = overwrite(file.path(), "new", kind.into());
            assert_eq!(result.is_ok(), kind == ResourceBusy);
            assert_eq!(fs::read_to_string(&file).unwrap(), after);
        }
    }

    #[test]
    fn a_check_leaves_nothing_in_the_folder() {
        let folder = tempfile::tempdir().unwrap();
        let file = ResultFile::check("--out", &folder.path().join("new")).unwrap();
        assert!(!file.exists());
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 0);
    }

    #[test]
    fn a_new_file_is_recognized_under_any_name() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name| folder.path().join(name);
        fs::create_dir(path("inner")).unwrap();
        symlink("inner/../new", path("link")).unwrap();
        let file = ResultFile::check("--out", &path("link")).unwrap();
        for (other, is_spared) in [("new", false), ("inner/../new", false), ("inner/new", true)] {
            assert_eq!(
                file.spare("--in", Some(&path(other))).is_ok(),
                is_spared,
                "{other}"
            );
        }
        file.write("text").unwrap();
        assert!(path("link").is_symlink());
        assert_eq!(fs::read_to_string(path("new")).unwrap(), "text");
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
