//! A real `kzc` on the real disk, whose operations the test can watch, delay and fail.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use rustix::io::Errno;
use rustix::process::Signal;
use tempfile::TempDir;

use crate::kzc::archive::fixture::Archive;
use crate::kzc::running::Running;
use crate::support::LIMIT;

/// The name of the compiled `disk_relay.c`, in `CARGO_TARGET_TMPDIR`.
static LIBRARY: LazyLock<&str> = LazyLock::new(|| {
    let target = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let folder = TempDir::new_in(target).unwrap();
    fs::write(folder.path().join("relay.c"), include_str!("disk_relay.c")).unwrap();
    // `gnu2x` means C23. The tests must pass on Debian 12, whose GCC 12 does not know the spelling `gnu23`.
    let mut cc = Command::new("cc");
    cc.args([
        "-std=gnu2x",
        "-shared",
        "-fPIC",
        "-pthread",
        "relay.c",
        "-ldl",
    ]);
    assert!(cc.current_dir(&folder).status().unwrap().success());
    // Another test process can be using the library, so we replace it in one step.
    let name = "disk_relay.so";
    fs::rename(folder.path().join("a.out"), target.join(name)).unwrap();
    name
});

/// An operation that has not run yet.
#[derive(Debug)]
pub(super) struct Operation {
    /// `create`, `open`, `find`, `list`, `mkdir`, `link`, `rename`, `remove`, `read`, `write` or `sync`.
    pub(super) name: String,
    pub(super) path: PathBuf,
    /// The old name, for a link or a rename.
    pub(super) source: PathBuf,
}

impl Operation {
    /// Compares with a name and the end of a path, such as `link .receipt`. The end can be empty.
    pub(super) fn is(&self, pattern: &str) -> bool {
        let (name, end) = pattern.split_once(' ').unwrap_or((pattern, ""));
        self.name == name && self.path.to_str().unwrap().ends_with(end)
    }
}

/// Iterates over the operations of a run. Each step lets the previous operation run. A drop kills the run.
pub(super) struct SteppedRun {
    run: Running,
    socket: BufReader<UnixStream>,
    is_waiting: bool,
}

impl SteppedRun {
    /// Starts a run with one thread, so that all its work waits with an operation.
    pub(super) fn start(archive: &Archive, more: &[&str]) -> Self {
        let words = archive.words(&[more, &["--streams", "1"]].concat());
        Self::of_words(archive, &Vec::from_iter(words.iter().map(|it| &**it)))
    }

    /// Starts a run, and returns before the first operation that matches `pattern`.
    #[track_caller]
    pub(super) fn until(archive: &Archive, more: &[&str], pattern: &str) -> Self {
        let mut run = Self::start(archive, more);
        run.advance_to(pattern);
        run
    }

    pub(super) fn of_words(archive: &Archive, words: &[&str]) -> Self {
        let (ours, theirs) = UnixStream::pair().unwrap();
        ours.set_read_timeout(Some(LIMIT)).unwrap();
        // An instrumented build can write its own files elsewhere in the temporary folder.
        let parent = archive.folder.path().canonicalize().unwrap();
        let folder = format!("KZC_RELAYED_FOLDER={}", parent.display());
        // The loader would split a path with spaces in `LD_PRELOAD`.
        let search = format!("LD_LIBRARY_PATH={}", env!("CARGO_TARGET_TMPDIR"));
        let wrapper = ["env", &folder, &search, &format!("LD_PRELOAD={}", *LIBRARY)];
        Self {
            run: Running::start_with_input(&wrapper, words, OwnedFd::from(theirs).into()),
            socket: BufReader::new(ours),
            is_waiting: false,
        }
    }

    #[track_caller]
    pub(super) fn advance_to(&mut self, pattern: &str) -> Operation {
        match self.find(|it| it.is(pattern)) {
            Some(operation) => operation,
            None => panic!("no `{pattern}` before the end: {}", self.run.stderr()),
        }
    }

    /// Fails the waiting operation.
    pub(super) fn fail(&mut self, error: Errno) {
        self.respond(error.raw_os_error().try_into().unwrap());
    }

    pub(super) fn signal(&self, signal: Signal) {
        self.run.0.signal(signal);
    }

    /// Lets all further operations run.
    pub(super) fn release(self) -> Running {
        self.run
    }

    /// Lets the run end, and returns its status and standard error.
    pub(super) fn finish(self) -> (i32, String) {
        let mut run = self.release();
        (run.end(), run.stderr())
    }

    /// Lets the run end with this status, and this part of standard error.
    #[track_caller]
    pub(super) fn ends_with(self, status: i32, part: &str) {
        let (found, stderr) = self.finish();
        assert!(
            found == status && stderr.contains(part),
            "{found}: {stderr}"
        );
    }

    fn respond(&mut self, error: u8) {
        self.socket.get_mut().write_all(&[error]).unwrap();
        self.is_waiting = false;
    }
}

impl Iterator for SteppedRun {
    type Item = Operation;

    fn next(&mut self) -> Option<Operation> {
        if self.is_waiting {
            self.respond(0);
        }
        let line = (&mut self.socket).lines().next()?.unwrap();
        self.is_waiting = true;
        let fields = Vec::from_iter(line.split('\t'));
        Some(Operation {
            name: fields[0].to_owned(),
            path: fields[1].into(),
            source: fields[2].into(),
        })
    }
}
