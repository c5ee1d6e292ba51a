//! `tests/packages.sh` on a host that has none of the tools, with fakes of `id`, `sudo` and `apt-get`.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

const INSTALL: &str = "apt-get install -y --no-install-recommends gcc libc6-dev git shellcheck";

const ROOT: (&str, &str) = ("id", "echo 0");
const USER: (&str, &str) = ("id", "echo 1000");
const APT: (&str, &str) = ("apt-get", "echo apt-get $* >>calls");

#[test]
fn a_user_with_the_tools_needs_no_package_manager() {
    let outcome = run(&[USER, ("cc", ""), ("git", ""), ("shellcheck", "")]);
    assert_eq!(outcome, Ok(String::new()));
}

#[test]
fn root_installs_all_packages_at_once() {
    let calls = format!("apt-get update\n{INSTALL}\n");
    assert_eq!(run(&[ROOT, APT]), Ok(calls));
}

#[test]
fn a_broken_repository_does_not_stop_the_installation() {
    let script = "[ $1 != update ] || exit 100; echo apt-get $* >>calls";
    let outcome = run(&[ROOT, ("apt-get", script)]);
    assert_eq!(outcome, Ok(format!("{INSTALL}\n")));
}

#[test]
fn a_user_installs_through_sudo() {
    let sudo = ("sudo", "[ $1 = -n ] || { printf 'sudo ' >>calls; $*; }");
    let calls = format!("sudo apt-get update\nsudo {INSTALL}\n");
    assert_eq!(run(&[USER, APT, sudo]), Ok(calls));
}

#[test]
fn lists_once_what_it_cannot_install() {
    let list = format!(
        "missing: a C compiler, git, shellcheck\n\
         On Debian or Ubuntu, run this as root, and try again:\n    apt-get update; {INSTALL}\n"
    );
    for host in [&[ROOT][..], &[USER, APT], &[USER, APT, ("sudo", "exit 1")]] {
        assert_eq!(run(host), Err(list.clone()), "{host:?}");
    }
}

/// Runs the script with only these programs. Returns the calls that they have recorded, or its error.
fn run(programs: &[(&str, &str)]) -> Result<String, String> {
    let folder = tempfile::tempdir().unwrap();
    for (name, script) in programs {
        let file = folder.path().join(format!("{name}.sh"));
        fs::write(&file, format!("#!/bin/sh\n{script}\n")).unwrap();
        fs::set_permissions(file, fs::Permissions::from_mode(0o755)).unwrap();
    }
    // A child of another test can inherit an open file, which then cannot run. So these are copies.
    let script = r#"for file in *.sh; do cp $file ${file%.sh}; done
        ln -s $(type -P bash cat env) . && PATH=$PWD "$0" compiler lints compiler"#;
    let packages = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/packages.sh");
    let mut bash = Command::new("bash");
    let output = bash.args(["-c", script, packages]).current_dir(&folder);
    let output = output.output().unwrap();
    if output.status.success() {
        Ok(fs::read_to_string(folder.path().join("calls")).unwrap_or_default())
    } else {
        Err(String::from_utf8(output.stderr).unwrap())
    }
}
