//! The control characters of a message reach a terminal only escaped.

use super::running::{cluster, consume};
use super::terminal::on_terminal;
use crate::kit::*;

const VALUE: &str = "\x1b[31mred\t\u{9b}32mgreen\x07 gr\u{f6}\u{df}er";
const IN_JSON: &str = "\\u001b[31mred\\t\\u009b32mgreen\\u0007 gr\u{f6}\u{df}er";

#[test]
fn a_terminal_gets_escapes_and_a_pipe_each_byte() {
    let cluster = cluster(1);
    cluster.produce(TOPIC, 0, [VALUE]).unwrap();
    let options = Operator::of(&cluster).options;
    let as_text = IN_JSON.replace("\\t", "\t");
    for (more, expected) in [
        ("", &*as_text),
        ("--print offset,value", &as_text),
        ("--json", IN_JSON),
        ("--json --values text", IN_JSON),
        ("| cat", VALUE),
    ] {
        let command = format!("kzc consume {options} --topic orders --exit-at-end -q {more}");
        let shown = on_terminal("xterm", &command);
        assert!(shown.contains(expected), "{more}: {shown:?}");
    }
    assert_eq!(consume(&cluster, &["--exit-at-end"]).0, [VALUE]);
}

#[test]
fn an_archive_prints_escapes_on_a_terminal() {
    let cluster = cluster(1);
    cluster.produce(TOPIC, 0, [VALUE]).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let archive = format!("archive {} --topic orders", folder.path().display());
    Operator::of(&cluster).run(&archive, "", 0);
    let shown = on_terminal("xterm", &format!("kzc {archive} --print"));
    assert!(shown.contains(IN_JSON), "{shown:?}");
    let piped = on_terminal("xterm", &format!("kzc {archive} --print | cat"));
    assert!(piped.contains('\u{9b}'), "{piped:?}");
}
