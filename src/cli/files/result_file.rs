//! Replaces a file at the end of a run, in one step.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::{fs, io};

use uuid::Uuid;

/// A file that was writable before the run.
#[derive(Debug)]
pub(crate) enum ResultFile {
    /// The path of a regular file, which need not exist.
    Regular(PathBuf),
    /// A pipe, a device or an inherited descriptor, which a rename would destroy.
    Open(File),
}

impl ResultFile {
    /// Fails unless the file can be written. Does not create or change it.
    pub(crate) fn check(path: &Path) -> io::Result<Self> {
        let name = path.as_os_str().as_encoded_bytes();
        if name == b"-" {
            return Err(io::Error::other(
                "standard output has the messages; name a file",
            ));
        }
        let path = match File::options().append(true).open(path) {
            Ok(file) if is_descriptor(path) || !file.metadata()?.is_file() => {
                return Ok(Self::Open(file));
            }
            // Keeps a symbolic link.
            Ok(_) => fs::canonicalize(path)?,
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Err(error) if name.ends_with(b"/") || path.file_name().is_none() => return Err(error),
            Err(_) => path.to_owned(),
        };
        let temporary = temporary_beside(&path);
        File::create_new(&temporary)?;
        fs::remove_file(temporary)?;
        Ok(Self::Regular(path))
    }

    /// Returns whether a write would replace an earlier file.
    pub(crate) fn exists(&self) -> bool {
        matches!(self, Self::Regular(path) if path.exists())
    }

    /// Writes the text. A regular file has either all of it or its earlier content.
    pub(crate) fn write(self, text: &str) -> io::Result<()> {
        let path = match self {
            Self::Open(mut file) => return file.write_all(text.as_bytes()),
            Self::Regular(path) => path,
        };
        let temporary = temporary_beside(&path);
        let mut file = File::create_new(&temporary)?;
        let mut replace = || {
            if let Ok(earlier) = fs::metadata(&path) {
                // Some file systems have no permissions.
                let _ = file.set_permissions(earlier.permissions());
            }
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::rename(&temporary, &path)
        };
        replace().inspect_err(|_| drop(fs::remove_file(&temporary)))
    }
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
        let file = ResultFile::check(&folder.path().join("new")).unwrap();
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
        ResultFile::check(&link).unwrap().write("new").unwrap();
        assert!(link.is_symlink());
        assert_eq!(fs::read_to_string(&target).unwrap(), "new");
        let mode = fs::metadata(&target).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o640);
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 2);
    }
}
