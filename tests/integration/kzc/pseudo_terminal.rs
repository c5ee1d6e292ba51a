//! Runs `kzc demo` in a pseudo-terminal, and interprets what it draws.

use std::io::{BufReader, Read, Write};
use std::process::{ChildStdin, ChildStdout, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use super::running::{Pipe, Running};
use crate::kit::{KZC, KilledOnDrop, script_command};

pub(super) const ENTER: &str = "\x1b[?1049h\x1b[?25l\x1b[?7l";
pub(super) const LEAVE: &str = "\x1b[?7h\x1b[?25h\x1b[?1049l";
const HOME: &str = "\x1b[1;1H";

/// A shell with job control, which prints the modes of the terminal whenever the demo has stopped or ended.
pub(super) struct PseudoTerminal {
    script: Running,
    input: ChildStdin,
    output: BufReader<Pipe<ChildStdout>>,
    device: String,
    modes: String,
    demo: Pid,
}

impl PseudoTerminal {
    /// Starts the demo at 80 by 24, without colours. After Ctrl-Z, a line of input continues it.
    pub(super) fn start(arguments: &str) -> Self {
        let command = format!(
            "set -m; trap : INT QUIT; ulimit -c 0; stty cols 80 rows 24; tty; stty -g; \
             sh -c 'echo $$; exec \"$0\" demo {arguments}' '{KZC}'; status=$?; \
             if [ $status = 147 ]; then echo stopped $(stty -g); read line; fg; status=$?; fi; \
             echo status $status $(stty -g)"
        );
        let script = script_command()
            .envs([("TERM", "xterm"), ("SHELL", "/bin/sh"), ("NO_COLOR", "1")])
            .env_remove("RUST_LOG")
            .args(["--quiet", "--command", &command, "/dev/null"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn();
        let mut script = Running(KilledOnDrop(script.unwrap()));
        let input = script.child().stdin.take().unwrap();
        let mut output = Pipe::buffered(script.child().stdout.take().unwrap());
        let [device, modes, pid] = [(); 3].map(|()| read_until(&mut output, "\r\n"));
        let demo = Pid::from_raw(pid.parse().unwrap()).unwrap();
        Self {
            script,
            input,
            output,
            device,
            modes,
            demo,
        }
    }

    pub(super) fn press(&mut self, keys: &str) {
        self.input.write_all(keys.as_bytes()).unwrap();
    }

    pub(super) fn signal(&self, signal: Signal) {
        kill_process(self.demo, signal).unwrap();
    }

    pub(super) fn resize(&self, width: usize, height: usize) {
        let size = ["cols", &width.to_string(), "rows", &height.to_string()];
        let stty = Command::new("stty")
            .args(["-F", &self.device])
            .args(size)
            .status();
        assert!(stty.unwrap().success());
    }

    /// Returns the output before `text`.
    #[track_caller]
    pub(super) fn read_until(&mut self, text: &str) -> String {
        read_until(&mut self.output, text)
    }

    /// Returns the lines of the next frame for which `is_wanted` holds.
    #[track_caller]
    pub(super) fn frame(&mut self, is_wanted: impl Fn(&[String]) -> bool) -> Vec<String> {
        loop {
            let text = format!("{HOME}{}", self.read_until(HOME).replace("\x1b[K", ""));
            let rows = text.split("\x1b[").skip(1);
            let lines = rows.map(|row| Some(row.split_once(";1H")?.1.to_owned()));
            // A frame with any other sequence, such as a colour, never counts.
            if let Some(lines) = lines.collect::<Option<Vec<_>>>().filter(|it| is_wanted(it)) {
                return lines;
            }
        }
    }

    /// Returns the next frame that contains all `parts`.
    #[track_caller]
    pub(super) fn shows(&mut self, parts: &[&str]) -> Vec<String> {
        self.frame(|lines| {
            parts
                .iter()
                .all(|part| lines.iter().any(|it| it.contains(part)))
        })
    }

    /// Waits until the view has restored the screen, and the shell prints `word` with the original modes.
    #[track_caller]
    pub(super) fn restored(&mut self, word: &str) -> String {
        self.read_until(LEAVE);
        let after = self.read_until(&format!("{word} "));
        assert_eq!(self.read_until("\r\n"), self.modes);
        assert!(!after.contains('\x1b'), "{after:?}");
        after
    }

    /// Waits for a successful end.
    #[track_caller]
    pub(super) fn ends_without_loss(mut self) {
        let verdict = self.restored("status 0");
        assert_eq!(self.script.end(), 0);
        let count = |name| {
            let line = verdict.lines().find_map(|it| it.strip_prefix(name));
            line.expect(&verdict).trim().parse::<u64>().unwrap()
        };
        assert_eq!(count("  lost"), 0, "{verdict}");
        assert!(count("  read") >= count("  written"), "{verdict}");
    }
}

#[track_caller]
fn read_until(output: &mut impl Read, text: &str) -> String {
    let (mut read, mut byte) = (Vec::new(), [0]);
    while !read.ends_with(text.as_bytes()) {
        if let Err(error) = output.read_exact(&mut byte) {
            let last = String::from_utf8_lossy(&read[read.len().saturating_sub(4000)..]);
            panic!("{error}: no {text:?} after {last:?}");
        }
        read.extend(byte);
    }
    read.truncate(read.len() - text.len());
    String::from_utf8(read).unwrap()
}
