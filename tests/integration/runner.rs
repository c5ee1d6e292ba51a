//! `tests/runner.sh` hides the state of its caller from tests, but not from the programs of `cargo run`.

use std::os::unix::fs::symlink;
use std::process::Command;

use crate::kit::script_command;

const RUNNER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/runner.sh");

const TEST: &str = "a=b-0123456789abcdef";

const STATE: &str = "echo $(umask) $TZ $ZOOKEEPER $KZC_RANDOM_SEED; \
                     for it in 0 1 2; do [ ! -t $it ] || echo terminal; done";

#[test]
fn test_gets_no_variable_mask_or_terminal_of_the_caller() {
    assert_eq!(output_of(TEST, STATE), "0022 UTC 7");
}

#[test]
fn test_gets_signals_that_the_caller_ignores_or_blocks() {
    let script = "for it in HUP INT QUIT TERM; do trap \"echo $it\" $it; kill -$it $$; done";
    assert_eq!(output_of(TEST, script), "HUP INT QUIT TERM");
}

#[test]
fn other_program_keeps_the_state_of_the_caller() {
    let expected = "0077 Asia/Tokyo unused 7 terminal terminal terminal";
    assert_eq!(output_of("kzc", STATE), expected);
}

#[test]
fn only_tests_without_jvms_get_more_threads() {
    let (real, ignored) = ("real-0123456789abcdef", "--include-ignored");
    for (case, name, flag, processors, chosen, expected) in [
        ("small machine", TEST, "", 2, None, "8"),
        ("large machine", TEST, "", 16, None, ""),
        ("user's choice", TEST, "", 2, Some("1"), "1"),
        ("real servers", real, "", 2, None, ""),
        ("only ignored tests", TEST, "--ignored", 2, None, ""),
        ("also ignored tests", TEST, ignored, 2, None, ""),
    ] {
        println!("{case}");
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join(name);
        symlink("/bin/sh", &program).unwrap();
        let script = format!(r#"nproc() {{ echo {processors}; }}; source "$0""#);
        let output = Command::new("bash")
            .args(["-c", &script, RUNNER])
            .arg(program)
            .args(["-c", "echo threads=$RUST_TEST_THREADS", flag])
            .env_remove("RUST_TEST_THREADS")
            .envs(chosen.map(|it| ("RUST_TEST_THREADS", it)))
            .output();
        let text = String::from_utf8(output.unwrap().stdout).unwrap();
        assert_eq!(text, format!("threads={expected}\n"), "{case}");
    }
}

/// Starts the runner on a terminal, with a shell of this `name`. Returns the words that `script` prints.
fn output_of(name: &str, script: &str) -> String {
    let folder = tempfile::tempdir().unwrap();
    symlink("/bin/sh", folder.path().join(name)).unwrap();
    symlink(RUNNER, folder.path().join("runner")).unwrap();
    // The pipe keeps the terminal open until all processes of the runner have ended.
    let command = format!(
        "umask 077; exec 3>&1; env --ignore-signal=HUP,INT,QUIT --block-signal=TERM \
         ./runner ./{name} -c '{script}' 4>&1 >&3 | cat"
    );
    let output = script_command()
        .envs([("SHELL", "/bin/sh"), ("TZ", "Asia/Tokyo")])
        .envs([("ZOOKEEPER", "unused"), ("KZC_RANDOM_SEED", "7")])
        .args(["--quiet", "--command", &command, "/dev/null"])
        .current_dir(&folder)
        .output();
    let text = String::from_utf8(output.unwrap().stdout).unwrap();
    Vec::from_iter(text.split_whitespace()).join(" ")
}
