//! A real PostgreSQL server, and its connection pool.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use postgres::{Client, NoTls};
use rustix::process::{Signal, geteuid};
use tempfile::TempDir;

use crate::support::servers::process::LAUNCHER;
use crate::support::{Components, LIMIT, free_port, send_signal, wait_until};

/// The user and group that replace root, as whom PostgreSQL does not run.
const UNPRIVILEGED: u32 = 65534;

/// A server in a temporary folder and on a loopback port. The user `tester` has the password `secret`.
pub struct Postgres {
    port: u16,
    process: Option<Child>,
    pool: Option<Child>,
    folder: TempDir,
}

impl Postgres {
    pub fn start() -> Self {
        // The unprivileged user may have no access to TMPDIR or to the checkout.
        let folder = TempDir::with_prefix_in("kzc-postgres-", "/tmp").expect("temporary folder");
        let mut copy = Command::new("cp");
        run(copy
            .arg("-RP")
            .arg(Components::postgresql())
            .arg(folder.path()));
        fs::write(folder.path().join("password"), "secret").expect("write the password");
        if geteuid().is_root() {
            let owner = UNPRIVILEGED.to_string();
            run(Command::new("chown")
                .args(["-hR", &owner])
                .arg(folder.path()));
        }
        let mut server = Self {
            port: free_port(),
            process: None,
            pool: None,
            folder,
        };
        run(server
            .command("env")
            .args(["postgresql/initdb", "-D", "data", "--no-sync"])
            .args(["--encoding=UTF8", "--locale=C"])
            .args(["--username=tester", "--pwfile=password", "--auth=md5"]));
        server.restart();
        server
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    pub fn url(&self) -> String {
        Self::url_at(self.port)
    }

    /// Returns the URL for a port that leads to a server.
    pub fn url_at(port: u16) -> String {
        format!("postgresql://tester:secret@127.0.0.1:{port}/postgres")
    }

    pub fn connect(&self) -> Client {
        Client::connect(&self.url(), NoTls).expect("connect to PostgreSQL")
    }

    /// Ends all processes of the server at once, so that its next start is a recovery.
    pub fn crash(&mut self) {
        stop(self.process.take(), Signal::QUIT);
    }

    /// Starts a crashed server with the same port and data.
    pub fn restart(&mut self) {
        let (log, url) = (self.folder.path().join("log"), self.url());
        let child = self
            .command("sh")
            .args(["-c", LAUNCHER, "launcher", "/dev/null"])
            .args(["postgresql/postgres", "-D", "data", "-k", ""])
            .args(["-h", "127.0.0.1", "-p", &self.port.to_string()])
            // A minimal system has neither LLVM nor /dev/shm.
            .args(["--jit=off", "--dynamic_shared_memory_type=mmap"])
            .arg("--fsync=off")
            .stdin(Stdio::piped())
            .stderr(File::create(&log).expect("create the log"))
            .spawn();
        let child = self.process.insert(child.expect("start PostgreSQL"));
        await_start(child, &url, &log);
    }

    /// Starts a PgBouncer, and returns its URL. Transactions alternate between up to two sessions.
    pub fn start_pool(&mut self) -> String {
        let (folder, port) = (self.folder.path(), free_port());
        let settings = format!(
            "[databases]\npostgres = host=127.0.0.1 port={} user=tester password=secret\n\
             [pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\nauth_type = any\n\
             pool_mode = transaction\ndefault_pool_size = 2\nserver_round_robin = 1\n",
            self.port
        );
        fs::write(folder.join("pool.ini"), settings).expect("write the settings");
        run(Command::new("install")
            .arg(Components::pgbouncer())
            .arg(folder));
        let (log, url) = (folder.join("pool.log"), Self::url_at(port));
        let child = self
            .command("sh")
            .args(["-c", LAUNCHER, "launcher", "/dev/null"])
            .args(["./pgbouncer", "pool.ini"])
            .stdin(Stdio::piped())
            .stderr(File::create(&log).expect("create the log"))
            .spawn();
        let child = self.pool.insert(child.expect("start PgBouncer"));
        await_start(child, &url, &log);
        url
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.folder);
        if geteuid().is_root() {
            command.uid(UNPRIVILEGED).gid(UNPRIVILEGED);
        }
        command
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        stop(self.pool.take(), Signal::KILL);
        self.crash();
    }
}

fn stop(process: Option<Child>, signal: Signal) {
    if let Some(mut child) = process {
        let lifeline = child.stdin.take();
        if let Ok(None) = child.try_wait() {
            send_signal(&child, signal);
        }
        // Both fail if the process has already ended.
        let _ = child.wait();
        let _ = lifeline.map(|mut pipe| pipe.write_all(b"dismissed\n"));
    }
}

fn await_start(child: &mut Child, url: &str, log: &Path) {
    wait_until(LIMIT, "PostgreSQL to serve", || {
        let status = child.try_wait().expect("wait for a child");
        assert_eq!(status, None, "{:?}", fs::read_to_string(log));
        Client::connect(url, NoTls).is_ok()
    });
}

#[track_caller]
fn run(command: &mut Command) {
    let output = command.output().expect("run a program");
    assert!(output.status.success(), "{command:?}: {output:?}");
}
