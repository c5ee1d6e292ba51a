//! Speed of `kzc produce` compared with kcat, on loopback and on a link with a round trip of 20 ms.
//!
//! Unlike a real link, the relay has no TCP window. `kzc` sends each partition at most 1 MB in a round trip, so a topic
//! with one partition would be slower there.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::process::Command;
use std::time::Instant;

use tempfile::NamedTempFile;

use crate::arguments::Arguments;
use crate::report::Report;
use crate::support::KRaftNode;
use crate::{KZC, slow_link, topic};

const TOPIC: &str = "produce";

pub(crate) fn run(node: &KRaftNode, arguments: &Arguments, report: &mut Report) {
    topic::create(&node.address(), TOPIC, 4);
    let (lines, file) = (arguments.scaled(1_000_000), NamedTempFile::new().unwrap());
    let mut writer = BufWriter::new(file.as_file());
    (0..lines).for_each(|number| writeln!(writer, "{number:0100}").unwrap());
    writer.flush().unwrap();
    let speed = |program, words: &[&str]| {
        let (input, start) = (File::open(file.path()).unwrap(), Instant::now());
        let status = Command::new(program).args(words).stdin(input).status();
        assert!(status.is_ok_and(|it| it.success()), "{program} failed");
        f64::from(lines) / start.elapsed().as_secs_f64()
    };
    let kcat = |broker: &str| speed("kcat", &["-P", "-b", broker, "-t", TOPIC]);

    // The broker compiles its code.
    kcat(&node.address());
    let slow = slow_link::start(&node.address()).to_string();
    for (name, broker) in [
        ("produce: loopback", node.address()),
        ("produce: 20 ms", slow),
    ] {
        for _ in 0..arguments.rounds {
            let ours = speed(KZC, &["produce", "--broker", &broker, "--topic", TOPIC]);
            report.add(name, "million lines/s, kzc", ours / 1e6);
            report.add(name, "speed, kzc / kcat", ours / kcat(&broker));
        }
    }
}
