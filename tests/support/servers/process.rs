//! JVM child processes that end with their owner.

use std::cell::RefCell;
use std::fs::File;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::Once;
use std::time::{Duration, Instant};
use std::{fs, io, panic, thread};

use rustix::process::{Pid, Signal, kill_process};

use crate::support::{Components, JAAS_FILE, KRB5_FILE, wait_until};

/// Starts a watchdog, then replaces itself with java, which keeps the process id.
/// The watchdog reads a pipe from the owner. A line dismisses it; end of file means that the owner died, so it kills
/// java.
pub(super) const LAUNCHER: &str = r#"
input=$1
shift
exec 3<&0
(trap "" INT HUP TERM; read -r line <&3 || kill -9 $$) >/dev/null 2>&1 &
exec "$@" <"$input" 3<&-
"#;

/// Command line of a JVM.
pub struct JavaCommand {
    name: String,
    class_path: String,
    options: Vec<String>,
    heap: String,
    main_class: String,
    arguments: Vec<String>,
    log_level: &'static str,
    full_speed: bool,
    piped: bool,
    input: PathBuf,
}

impl JavaCommand {
    /// Creates a command. `name` is the name of the log file.
    pub fn new(name: &str, class_path: &str, main_class: &str) -> Self {
        Self {
            name: name.to_owned(),
            class_path: class_path.to_owned(),
            options: Vec::new(),
            heap: "256m".to_owned(),
            main_class: main_class.to_owned(),
            arguments: Vec::new(),
            log_level: "INFO",
            full_speed: false,
            piped: false,
            input: PathBuf::from("/dev/null"),
        }
    }

    pub fn arguments<S: AsRef<str>>(mut self, arguments: impl IntoIterator<Item = S>) -> Self {
        self.arguments.extend(
            arguments
                .into_iter()
                .map(|argument| argument.as_ref().to_owned()),
        );
        self
    }

    /// Passes the lines of a configuration file that are system properties for logins to the JVM.
    pub fn jaas_of(mut self, file: &Path) -> Self {
        let text = fs::read_to_string(file).expect("read the configuration");
        let prefixes = [JAAS_FILE, KRB5_FILE, "org.apache.kafka.sasl."];
        let lines = text
            .lines()
            .filter(|line| prefixes.iter().any(|it| line.starts_with(it)));
        self.options.extend(lines.map(|line| format!("-D{line}")));
        if text.contains(KRB5_FILE) {
            // Old versions of Kafka read the default realm from a private class.
            let export = "--add-exports=java.security.jgss/sun.security.krb5=ALL-UNNAMED";
            self.options.push(export.into());
        }
        self
    }

    /// Serves JMX on a loopback port.
    pub fn jmx(mut self, port: u16) -> Self {
        let settings = [
            &format!("port={port}"),
            "host=127.0.0.1",
            "authenticate=false",
            "ssl=false",
        ];
        self.options
            .extend(settings.map(|it| format!("-Dcom.sun.management.jmxremote.{it}")));
        self.options
            .push("-Djava.rmi.server.hostname=127.0.0.1".into());
        self
    }

    /// Sets the maximum heap, in the format of `-Xmx`. Default: 256m.
    pub fn heap(mut self, heap: &str) -> Self {
        heap.clone_into(&mut self.heap);
        self
    }

    /// Sets the level of log4j's root logger. Default: INFO.
    pub fn log_level(mut self, level: &'static str) -> Self {
        self.log_level = level;
        self
    }

    /// Enables all JIT compilers, for benchmarks. The JVM starts more slowly.
    pub fn full_speed(mut self) -> Self {
        self.full_speed = true;
        self
    }

    /// Pipes standard output to the owner instead of the log file.
    pub fn piped(mut self) -> Self {
        self.piped = true;
        self
    }

    /// Sets the file for standard input. Default: none.
    pub fn input(mut self, file: &Path) -> Self {
        file.clone_into(&mut self.input);
        self
    }

    /// Runs the JVM to its end and returns its standard output.
    ///
    /// # Panics
    /// If it fails or exceeds `limit`.
    #[track_caller]
    pub fn run(self, folder: &Path, limit: Duration) -> String {
        let mut process = self.piped().start(folder);
        let mut stdout = process.take_stdout().expect("standard output is piped");
        let reader = thread::spawn(move || {
            let mut text = Vec::new();
            stdout
                .read_to_end(&mut text)
                .map(|_| String::from_utf8_lossy(&text).into_owned())
        });
        let status = process.wait_for_exit(limit);
        let text = reader
            .join()
            .expect("reader does not panic")
            .expect("read standard output");
        assert!(
            status.success(),
            "{} failed: {text}\n{}",
            process.name,
            process.log_tail()
        );
        text
    }

    /// Starts the JVM. Its output is appended to `<folder>/<name>.log`.
    pub fn start(self, folder: &Path) -> JavaProcess {
        record_panics();
        let log = folder.join(format!("{}.log", self.name));
        let log_file = File::options()
            .create(true)
            .append(true)
            .open(&log)
            .expect("open log file");
        let output = if self.piped {
            Stdio::piped()
        } else {
            Stdio::from(log_file.try_clone().expect("share log file"))
        };
        let mut child = Command::new("sh")
            .args(["-c", LAUNCHER, "launcher"])
            .arg(&self.input)
            .arg(Components::java(&self.class_path))
            .args(self.jvm_options(folder))
            .args(["-cp", &self.class_path, &self.main_class])
            .args(&self.arguments)
            .current_dir(folder)
            .stdin(Stdio::piped())
            .stdout(output)
            .stderr(log_file)
            .spawn()
            .expect("start sh, which starts java");
        let lifeline = child.stdin.take();
        JavaProcess {
            name: self.name,
            stdout: child.stdout.take(),
            child,
            lifeline,
            log,
        }
    }

    fn jvm_options(&self, folder: &Path) -> Vec<String> {
        let mut options = self.options.clone();
        options.push(format!("-Xmx{}", self.heap));
        if !self.full_speed {
            options.extend(
                [
                    "-XX:+UseSerialGC",
                    "-XX:TieredStopAtLevel=1",
                    "-Xshare:auto",
                    // Verifying the classes costs a sixth of a broker's start.
                    "-XX:+UnlockDiagnosticVMOptions",
                    "-XX:-BytecodeVerificationRemote",
                ]
                .map(str::to_owned),
            );
            if let Some(archive) = self.class_archive() {
                options.push(format!("-XX:SharedArchiveFile={}", archive.display()));
                // The JVM ignores an outdated archive, but would warn on standard output.
                options.push("-Xlog:disable".to_owned());
            }
        }
        let file = folder.join(format!("{}.log4j.properties", self.name));
        fs::write(&file, log4j_properties(self.log_level)).expect("write log4j.properties");
        options.push(format!("-Dlog4j.configuration=file:{}", file.display()));
        options.push("-Dzookeeper.jmx.log4j.disable=true".to_owned());
        options
    }

    /// The file that `tests/archive_classes.sh` has made for the first folder of the class path.
    fn class_archive(&self) -> Option<PathBuf> {
        let (jars, _) = self.class_path.split_once("/*")?;
        Some(Path::new(jars).join("classes.jsa")).filter(|file| file.exists())
    }
}

fn log4j_properties(level: &str) -> String {
    format!(
        "log4j.rootLogger={level}, stderr\n\
         log4j.appender.stderr=org.apache.log4j.ConsoleAppender\n\
         log4j.appender.stderr.target=System.err\n\
         log4j.appender.stderr.layout=org.apache.log4j.PatternLayout\n\
         log4j.appender.stderr.layout.ConversionPattern=%d %p %m (%c{{1}})%n\n"
    )
}

/// A running JVM. Killed on drop, and when its owner dies.
pub struct JavaProcess {
    name: String,
    child: Child,
    /// Pipe to the watchdog.
    lifeline: Option<ChildStdin>,
    stdout: Option<ChildStdout>,
    log: PathBuf,
}

impl JavaProcess {
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Takes standard output, if the command was [`piped`](JavaCommand::piped).
    pub fn take_stdout(&mut self) -> Option<ChildStdout> {
        self.stdout.take()
    }

    pub fn is_running(&mut self) -> bool {
        self.exit_status().is_none()
    }

    /// Exit status. `None` while it runs.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        let status = self.child.try_wait().expect("wait for a child");
        if status.is_some() {
            self.dismiss_watchdog();
        }
        status
    }

    /// Sends SIGKILL and waits for the exit.
    pub fn kill(&mut self) {
        if self.is_running() {
            self.child.kill().expect("kill a child");
            self.child.wait().expect("wait for a killed child");
            self.dismiss_watchdog();
        }
    }

    /// Sends SIGTERM without waiting. The JVM runs its shutdown hooks.
    pub fn terminate(&mut self) {
        self.signal(Signal::TERM);
    }

    /// Sends SIGSTOP. Sockets stay open without responses.
    pub fn pause(&mut self) {
        self.signal(Signal::STOP);
        if cfg!(target_os = "linux") {
            // A thread that still runs could send one more response.
            let threads = format!("/proc/{}/task", self.id());
            wait_until(Duration::from_secs(10), "all threads to stop", || {
                fs::read_dir(&threads).is_ok_and(|mut threads| threads.all(is_stopped))
            });
        }
    }

    /// Sends SIGCONT.
    pub fn resume(&mut self) {
        self.signal(Signal::CONT);
    }

    /// # Panics
    /// If it still runs after `limit`.
    #[track_caller]
    pub fn wait_for_exit(&mut self, limit: Duration) -> ExitStatus {
        let deadline = Instant::now() + limit;
        loop {
            if let Some(status) = self.exit_status() {
                return status;
            }
            assert!(
                Instant::now() < deadline,
                "{} still runs after {limit:?}; its log ends with\n{}",
                self.name,
                self.log_tail()
            );
            thread::sleep(Duration::from_millis(10));
        }
    }

    /// Last lines of the log, for failure messages.
    pub fn log_tail(&self) -> String {
        let text = self.log();
        let lines = text.lines().collect::<Vec<_>>();
        lines[lines.len().saturating_sub(40)..].join("\n")
    }

    /// The whole log.
    pub fn log(&self) -> String {
        let bytes = fs::read(&self.log).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    fn signal(&mut self, signal: Signal) {
        assert!(
            self.is_running(),
            "{} has ended; its log ends with\n{}",
            self.name,
            self.log_tail()
        );
        send_signal(&self.child, signal);
    }

    fn dismiss_watchdog(&mut self) {
        if let Some(mut lifeline) = self.lifeline.take() {
            // Fails if the watchdog has already ended.
            let _ = lifeline.write_all(b"dismissed\n");
        }
    }
}

impl Drop for JavaProcess {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("--- end of the log of {}\n{}", self.name, self.log_tail());
            // A truncated report keeps only its last lines.
            LAST_PANIC.with_borrow(|text| eprintln!("--- the test {text}"));
        }
        self.kill();
    }
}

thread_local! {
    /// Location and first lines of this thread's last panic.
    static LAST_PANIC: RefCell<String> = const { RefCell::new(String::new()) };
}

fn record_panics() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            LAST_PANIC.set(Vec::from_iter(info.to_string().lines().take(8)).join("\n"));
            previous(info);
        }));
    });
}

/// Sends a signal to a child that has not been waited for, so its id is still valid.
///
/// Does not use `kill`, which a minimal Debian lacks.
#[track_caller]
pub fn send_signal(child: &Child, signal: Signal) {
    kill_process(Pid::from_child(child), signal).expect("send a signal to a child");
}

/// Also true for a thread that has ended.
fn is_stopped(thread: io::Result<fs::DirEntry>) -> bool {
    let status = thread.and_then(|thread| fs::read_to_string(thread.path().join("status")));
    status.map_or(true, |status| status.contains("State:\tT"))
}
