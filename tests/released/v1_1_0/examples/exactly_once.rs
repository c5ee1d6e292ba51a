// Stores each order, such as `{"id":1,"item":"tea"}`, exactly once in the PostgreSQL at `DATABASE_URL`.
//
// The group commits as usual, so it can only repeat messages. The table `seen` recognises a repeat.
use std::error::Error as _;
use std::str::FromStr;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::Duration;
use std::{io, process, thread};

use kafka_zk_consumer::StreamError::{Corrupt, NoOffset, TooLarge};
use kafka_zk_consumer::configuration::IsolationLevel;
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector, Error, Message};
use postgres::{Client, NoTls, Statement, Transaction};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

// Without arguments, this module starts a cluster. In a copy, write `use std::env;` instead.
mod env;

type Failure = Box<dyn std::error::Error>;

const NO_DATABASE: &str = "DATABASE_URL is not set. On Debian, these commands start a server:
    sudo apt-get install postgresql && sudo service postgresql start
    sudo -u postgres createuser $(whoami) && sudo -u postgres createdb -O $(whoami) shop
    export DATABASE_URL=postgresql:///shop?host=/var/run/postgresql";

const SET_UP: &str = "
    set statement_timeout = '60s';
    set idle_in_transaction_session_timeout = '10s'; -- Releases the locks of a suspended member.
    select pg_advisory_xact_lock(hashtext('orders')); -- Members can start at the same time.
    create table if not exists orders (id bigint not null, item text not null);
    create table if not exists dead_letters (source text, position bigint, key bytea, value bytea, error text);
    create table if not exists seen (source text, position bigint, hash bytea, primary key (source, position, hash))";

#[derive(serde::Deserialize)]
struct Order {
    id: i64,
    item: String,
}

fn main() -> Result<(), Failure> {
    let Ok(url) = std::env::var("DATABASE_URL") else {
        eprintln!("{NO_DATABASE}");
        process::exit(1);
    };
    env_logger::init_from_env(env_logger::Env::new().default_filter_or("warn"));
    let mut args = env::args().skip(1);
    let (Some(properties), Some(topic), None) = (args.next(), args.next(), args.next()) else {
        return Err("usage: exactly_once PROPERTIES TOPIC".into());
    };
    let config = ConsumerConfig::builder()
        .isolation_level(IsolationLevel::ReadCommitted) // No effect before Kafka 0.11.
        .max_poll_records(100)
        .load(properties)?
        .auto_commit_enable(true)
        .build()?;
    let is_job = config.stop_at_end();

    let mut signals = Signals::new([SIGINT, SIGTERM])?;
    let connector = ConsumerConnector::connect(config)?;
    let handle = connector.clone();
    thread::spawn(move || {
        signals.forever().next();
        handle.shutdown();
        // `main` normally ends first, but a call to a frozen server never returns.
        thread::sleep(Duration::from_secs(5));
        log::warn!("the database does not respond; the next owner repeats the batch");
        process::exit(i32::from(is_job));
    });
    let mut stream = match connector.create_message_stream(topic) {
        Err(Error::Closed) if !is_job => return Ok(()), // A signal has ended the join.
        stream => stream?,
    };
    let (progress, watched) = sync_channel(1);
    if is_job {
        thread::spawn(move || exit_without_progress(&watched));
    }

    let mut connection = None;
    match connect(&url) {
        Ok(client) => connection = Some(client),
        Err(error) => wait_or_fail(&error)?,
    }
    loop {
        // An error drops the connection, and the next call gets the batch again.
        let handler = |batch: &[Message]| -> Result<(), Failure> {
            let mut client = connection.take().map_or_else(|| connect(&url), Ok)?;
            store(&mut client, batch)?;
            connection = Some(client);
            Ok(())
        };
        match stream.process_batch(Duration::from_secs(1), handler) {
            Ok(Some(_)) => _ = progress.try_send(()),
            Ok(None) => return Ok(()),
            Err(error) => match error.downcast_ref() {
                // The library logs a bad message or offset. Other partitions continue, and a job fails at its end.
                Some(Corrupt { .. } | TooLarge { .. } | NoOffset { .. }) => {}
                Some(_) => return Err(error),
                None => wait_or_fail(&*error.downcast()?)?,
            },
        }
    }
}

fn connect(url: &str) -> Result<Client, postgres::Error> {
    let mut client = postgres::Config::from_str(url)?
        .connect_timeout(Duration::from_secs(10))
        .keepalives_idle(Duration::from_secs(10))
        .tcp_user_timeout(Duration::from_secs(30))
        .connect(NoTls)?; // For TLS, see the crate postgres-native-tls.
    client.batch_execute(SET_UP)?;
    Ok(client)
}

fn store(client: &mut Client, batch: &[Message]) -> Result<(), postgres::Error> {
    let mut tx = client.transaction()?;
    // The hash is needed because a recreated or truncated log has other messages at the same offsets.
    let seen = tx.prepare(
        "insert into seen values ($1, $2, sha256(sha256($3) || sha256($4) || int8send($5)))
         on conflict (source, position, hash) do nothing",
    )?;
    let orders = tx.prepare("insert into orders (id, item) values ($1::bigint, $2::text)")?;
    let dead_letters = tx.prepare("insert into dead_letters values ($1, $2, $3, $4, $5)")?;
    for message in batch {
        let (source, offset) = (message.topic_partition().to_string(), message.offset());
        let key = message.key().unwrap_or_default();
        let value = message.value().unwrap_or_default();
        let time = message.timestamp().map_or(-1, |time| time.millis);
        // If the previous owner is still storing this message, the statement waits for its result.
        if tx.execute(&seen, &[&source, &offset, &key, &value, &time])? == 0 {
            continue;
        }
        let rejection = match serde_json::from_slice(value) {
            Ok(order) => insert(&mut tx, &orders, &order)?,
            // The error can quote characters that the database rejects.
            Err(error) => Some(error.to_string().escape_default().to_string()),
        };
        if let Some(reason) = rejection {
            log::warn!("message {offset} of {source} is a dead letter: {reason}");
            tx.execute(&dead_letters, &[&source, &offset, &key, &value, &reason])?;
        }
    }
    tx.commit()
}

/// Stores an order, or returns why the database rejects its values (SQLSTATE class 22).
fn insert(
    tx: &mut Transaction,
    statement: &Statement,
    order: &Order,
) -> Result<Option<String>, postgres::Error> {
    let mut savepoint = tx.transaction()?;
    let Err(error) = savepoint.execute(statement, &[&order.id, &order.item]) else {
        return savepoint.commit().map(|()| None);
    };
    match error.as_db_error() {
        Some(cause) if cause.code().code().starts_with("22") => Ok(Some(cause.message().into())),
        // This includes a violated constraint, because a changed schema must not set every order aside.
        _ => Err(error),
    }
}

/// Waits a second in an outage. Fails if a retry cannot help, as with a wrong password or table.
fn wait_or_fail(error: &postgres::Error) -> Result<(), String> {
    // SQLSTATE: connection, standby, idle transaction, deadlock, resources, lock, shutdown or timeout.
    const TEMPORARY: [&str; 7] = ["08", "25006", "25P03", "40", "53", "55P03", "57"];
    let cause = error.source().unwrap_or(error);
    let is_temporary = match error.code() {
        Some(state) => TEMPORARY.iter().any(|it| state.code().starts_with(it)),
        None => error.is_closed() || cause.is::<io::Error>(),
    };
    if !is_temporary {
        return Err(format!("{cause}; check DATABASE_URL and the tables"));
    }
    log::warn!("cannot use the database: {cause}; retrying");
    thread::sleep(Duration::from_secs(1));
    Ok(())
}

/// Runs in its own thread, because a call to a frozen server never returns.
fn exit_without_progress(progress: &Receiver<()>) {
    loop {
        match progress.recv_timeout(Duration::from_secs(180)) {
            Ok(()) => {}
            Err(RecvTimeoutError::Disconnected) => return,
            Err(RecvTimeoutError::Timeout) => break,
        }
    }
    log::error!("the database has stored nothing for 3 minutes; check it, and run the job again");
    process::exit(1);
}
