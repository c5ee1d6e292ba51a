//! A real Kerberos KDC with its own realm.

use std::fs;
use std::io::Write;
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

use crate::support::servers::process::LAUNCHER;
use crate::support::{Components, LIMIT, free_port, wait_until};

/// The key that names a `krb5.conf`, in the configuration of servers and clients.
pub const KRB5_FILE: &str = "java.security.krb5.conf";

/// MIT's KDC for the realm `KZC.TEST` on a loopback port. Uses neither DNS nor a file of the system.
pub struct Kdc {
    port: u16,
    process: Option<Child>,
    folder: TempDir,
}

impl Kdc {
    /// Starts a KDC without accounts.
    pub fn start() -> Self {
        let folder = tempfile::Builder::new().prefix("kzc-kdc-").tempdir();
        let mut kdc = Self {
            port: free_port(),
            process: None,
            folder: folder.expect("temporary folder"),
        };
        kdc.write("krb5.conf", &kdc.client_configuration());
        kdc.write("kdc.conf", &kdc.server_configuration());
        kdc.run(&program("kdb5_util"), &["create", "-s", "-P", "test-key"]);
        kdc.restart();
        kdc
    }

    /// Creates a principal with options of `addprinc`, and adds its key to `<keytab>.keytab`.
    pub fn add(&self, keytab: &str, principal: &str, options: &[&str]) {
        self.administer(&[&["addprinc", "-randkey"], options, &[principal]].concat());
        let keytab = self.path(&format!("{keytab}.keytab"));
        self.administer(&["ktadd", "-k", &keytab, principal]);
    }

    /// Runs a command of `kadmin`.
    pub fn administer(&self, arguments: &[&str]) {
        self.run(&program("kadmin.local"), arguments);
    }

    /// Runs a program of Kerberos to its end. The default ticket cache is the file `tickets`.
    pub fn run(&self, program: &str, arguments: &[&str]) {
        let output = self.command(program).args(arguments).output();
        let output = output.expect("run a program of Kerberos; tests/setup.sh installs them");
        assert!(output.status.success(), "{program}: {output:?}");
    }

    /// Returns the path of a file in the KDC's folder.
    pub fn path(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    /// Writes a file in the KDC's folder, and returns its path.
    pub fn write(&self, name: &str, text: &str) -> String {
        fs::write(self.path(name), text).expect("write a file");
        self.path(name)
    }

    /// One line for each request.
    pub fn log(&self) -> String {
        fs::read_to_string(self.path("kdc.log")).expect("read the log")
    }

    pub fn kill(&mut self) {
        if let Some(mut child) = self.process.take() {
            let lifeline = child.stdin.take();
            // All three fail if the process has already ended.
            let _ = child.kill();
            let _ = child.wait();
            let _ = lifeline.map(|mut pipe| pipe.write_all(b"dismissed\n"));
        }
    }

    /// Starts a killed KDC with the same port and accounts.
    pub fn restart(&mut self) {
        let mut command = self.command("sh");
        command.args(["-c", LAUNCHER, "launcher", "/dev/null"]);
        command.args([&program("krb5kdc"), "-n"]);
        let child = command.stdin(Stdio::piped()).stderr(Stdio::null()).spawn();
        self.process = Some(child.expect("start sh, which starts the KDC"));
        wait_until(LIMIT, "the KDC to serve", || {
            TcpStream::connect(("127.0.0.1", self.port)).is_ok()
        });
    }

    /// The text of `krb5.conf`. Tickets can be forwarded, as with Debian's default file.
    pub fn client_configuration(&self) -> String {
        format!(
            "[libdefaults]\n\
             default_realm = KZC.TEST\n\
             dns_canonicalize_hostname = false\n\
             dns_lookup_kdc = false\n\
             dns_lookup_realm = false\n\
             dns_uri_lookup = false\n\
             rdns = false\n\
             qualify_shortname = \"\"\n\
             forwardable = true\n\
             udp_preference_limit = 1\n\
             [realms]\n\
             KZC.TEST = {{\nkdc = 127.0.0.1:{}\n}}\n\
             [domain_realm]\n\
             localhost = KZC.TEST\n",
            self.port
        )
    }

    fn server_configuration(&self) -> String {
        let (port, folder) = (self.port, self.folder.path().display());
        format!(
            "[kdcdefaults]\n\
             kdc_listen = 127.0.0.1:{port}\n\
             kdc_tcp_listen = 127.0.0.1:{port}\n\
             [realms]\n\
             KZC.TEST = {{\n\
             database_name = {folder}/principals\n\
             key_stash_file = {folder}/stash\n\
             default_principal_flags = +preauth\n\
             }}\n\
             [dbmodules]\n\
             db_module_dir = {}\n\
             [logging]\n\
             default = FILE:{folder}/kdc.log\n",
            Components::kdc().display()
        )
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command
            .env("KRB5_CONFIG", self.path("krb5.conf"))
            .env("KRB5_KDC_PROFILE", self.path("kdc.conf"))
            .env("KRB5CCNAME", self.path("tickets"));
        command
    }
}

impl Drop for Kdc {
    fn drop(&mut self) {
        self.kill();
    }
}

fn program(name: &str) -> String {
    Components::kdc().join(name).display().to_string()
}
