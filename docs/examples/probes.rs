//! A service with the probes `/ready` and `/live`, at `PROBES_ADDRESS` or on a free port.
//!
//! The service is *ready* once its stream exists, and *live* while `process_batch` keeps returning, as it does without
//! messages too. Both probes pass in an outage of the cluster, where a restart would not help, so add `alerts.yml`.
//!
//! Unlike `process_batch`, `process_concurrently` returns only when the stream ends or a handler fails. If your service
//! uses it, watch the metric `oldest_unacknowledged_seconds` instead.
//!
//! Let `/ready` wait for `has_caught_up` only if you serve the topic's content, as a cache does.
//!
//! A copy needs `cargo add env_logger log parking_lot`.
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use kafka_zk_consumer::StreamError::{Corrupt, NoOffset, TooLarge};
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector, Error, Message, MessageStream};
use parking_lot::Mutex;

// Without arguments, this module starts a cluster. In a copy, write `use std::env;` instead.
mod env;

/// Must exceed the wait of `process_batch` plus your slowest batch, with its retries.
const LIVE_LIMIT: Duration = Duration::from_mins(1);

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn main() -> Outcome {
    env_logger::init_from_env(env_logger::Env::new().default_filter_or("warn"));
    let mut args = env::args().skip(1);
    let (Some(properties), Some(topic), None) = (args.next(), args.next(), args.next()) else {
        return Err("usage: probes PROPERTIES TOPIC".into());
    };
    let config = ConsumerConfig::builder()
        .load(properties)?
        // The loop depends on this key, so it overrides the file.
        .auto_commit_enable(true)
        .build()?;
    let is_job = config.stop_at_end();

    // The server starts first, because a join can wait for other members.
    let address = std::env::var("PROBES_ADDRESS").unwrap_or("127.0.0.1:0".into());
    let listener = TcpListener::bind(&address)
        .map_err(|error| format!("cannot listen on {address}: {error}; set PROBES_ADDRESS"))?;
    eprintln!("serving http://{}/ready and /live", listener.local_addr()?);
    let probe = Arc::new(Probe::default());
    let served = Arc::clone(&probe);
    // If your service has an HTTP server, add two routes to it instead.
    thread::spawn(move || {
        for client in listener.incoming() {
            if let Err(error) = client.and_then(|client| respond(&client, &served)) {
                log::warn!("cannot serve a probe: {error}");
            }
        }
    });

    let connector = ConsumerConnector::connect(config)?;
    connector.shutdown_on_signals()?;
    match connector.create_message_stream(topic) {
        Err(Error::Closed) if !is_job => Ok(()), // A signal has ended the join.
        stream => run(stream?, &probe, print),
    }
}

/// The time at which the loop has last called `process_batch`. Give each stream its own.
#[derive(Default)]
struct Probe(Mutex<Option<Instant>>);

impl Probe {
    fn is_ready(&self) -> bool {
        self.0.lock().is_some()
    }

    fn is_live(&self, limit: Duration) -> bool {
        self.0.lock().is_none_or(|last| last.elapsed() < limit)
    }
}

fn run(
    mut stream: MessageStream,
    probe: &Probe,
    mut store: impl FnMut(&[Message]) -> Outcome,
) -> Outcome {
    loop {
        *probe.0.lock() = Some(Instant::now());
        match stream.process_batch(Duration::from_secs(1), &mut store) {
            Ok(Some(_)) => {}
            Ok(None) => return Ok(()),
            Err(error) => match error.downcast_ref() {
                // The library logs a bad message or offset. Other partitions continue, and a job fails at its end.
                Some(Corrupt { .. } | TooLarge { .. } | NoOffset { .. }) => {}
                _ => return Err(error),
            },
        }
    }
}

/// Put your work here, with its retries. An error ends the program, and the next start repeats the batch.
fn print(batch: &[Message]) -> Outcome {
    for message in batch {
        let value = String::from_utf8_lossy(message.value().unwrap_or_default());
        writeln!(io::stdout(), "{value}")?;
    }
    Ok(())
}

fn respond(mut client: &TcpStream, probe: &Probe) -> io::Result<()> {
    // A silent client must not block the next probe.
    client.set_read_timeout(Some(Duration::from_secs(2)))?;
    client.set_write_timeout(Some(Duration::from_secs(2)))?;
    let mut lines = BufReader::new(client.take(8192))
        .lines()
        .map_while(Result::ok);
    let request = lines.next().unwrap_or_default();
    // Closing a socket with an unread request would reset the connection.
    lines.find(String::is_empty);
    let status = match request.split(' ').nth(1) {
        Some("/ready") if probe.is_ready() => "200 OK",
        Some("/live") if probe.is_live(LIVE_LIMIT) => "200 OK",
        Some("/ready" | "/live") => "503 Service Unavailable",
        _ => "404 Not Found",
    };
    write!(client, "HTTP/1.0 {status}\r\n\r\n")
}
