//! Speed of `kzc produce` beside kcat, on loopback and on a link with a round trip of 20 ms.

use std::fs::File;
use std::io::{BufWriter, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use tempfile::NamedTempFile;

use crate::arguments::Arguments;
use crate::report::Report;
use crate::support::KRaftNode;
use crate::{KZC, topic};

const TOPIC: &str = "produce";

/// The delay of the slow link in each direction.
const DELAY: Duration = Duration::from_millis(10);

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
    let slow = slow_link(node.address().parse().unwrap()).to_string();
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

/// Returns the address of a relay that delays all bytes without limiting their rate.
fn slow_link(broker: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let relay = listener.local_addr().unwrap();
    let encode = |it: SocketAddr| [b"127.0.0.1\0\0", &it.port().to_be_bytes()[..]].concat();
    thread::spawn(move || {
        for client in listener.incoming().map(Result::unwrap) {
            let server = TcpStream::connect(broker).unwrap();
            forward(&client, &server, |_| {});
            // Clients would bypass the relay if the metadata named the broker's port.
            let (old, new) = (encode(broker), encode(relay));
            forward(&server, &client, move |bytes| {
                if let Some(at) = bytes.windows(old.len()).position(|it| it == old) {
                    bytes[at..at + new.len()].copy_from_slice(&new);
                }
            });
        }
    });
    relay
}

fn forward(from: &TcpStream, to: &TcpStream, edit: impl Fn(&mut [u8]) + Send + 'static) {
    let (mut from, mut to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
    to.set_nodelay(true).unwrap();
    let (sender, pieces) = mpsc::channel();
    thread::spawn(move || {
        let mut buffer = vec![0; 1 << 20];
        while let Ok(count @ 1..) = from.read(&mut buffer) {
            edit(&mut buffer[..count]);
            let _ = sender.send((Instant::now() + DELAY, buffer[..count].to_vec()));
        }
    });
    thread::spawn(move || {
        let _ = pieces.iter().try_for_each(|(due, bytes)| {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            to.write_all(&bytes)
        });
        let _ = to.shutdown(Shutdown::Write);
    });
}
