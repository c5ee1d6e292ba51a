//! Stores each order, such as `{"id":1,"item":"tea"}`, exactly once in the PostgreSQL at `DATABASE_URL`.
//!
//! The group commits as usual, so it can only repeat messages. The column `origin` has a unique hash of the message, its
//! partition and its offset, so the insert skips repeats.
//!
//! To use your own table or an upsert, change `Order`, `SET_UP` and `insert`.
//! A copy needs `cargo add env_logger log postgres serde serde_json signal-hook -F serde/derive`.
//!
//! # Messages that the database refuses
//!
//! - A message that does not fit `Order` or the type of a column goes to the table `dead_letters`, with a warning.
//!   **A job still succeeds**, so watch that table: one wrong type can send every message there. After a correction,
//!   rewind the group with `kzc groups reset-offsets` and `--to-earliest`.
//! - At a violated constraint, the program stores the earlier messages, fails, and names the message, such as 574 of
//!   `orders/2`. Change the constraint. Or to skip the message, stop the group, and reset only that partition, with
//!   `--topic orders:2 --to-offset 575`.
//! - PostgreSQL refuses an upsert that has a key twice. The program then halves the batch, so the last message wins.
//!   Do not add a plain `distinct on`, which keeps any one of them.
//!
//! # Limits of the hash in `origin`
//!
//! - **If a message has several rows, add the number of each row to its hash**, or all but one are dropped as repeats.
//! - A deleted row takes its hash with it. So if you update or delete results, write the hashes to a separate table in
//!   the same transaction, and keep them until Kafka deletes their messages.
//! - The database can lose rows that the group has committed, in a restore or a failover to an asynchronous standby.
//!   Then rewind the group to before those rows.
//! - Without timestamps, an equal message at the same offset of a recreated topic counts as a repeat.
//!
//! # The connection
//!
//! The program works through `PgBouncer`, and overrides `synchronous_commit=off` for its own transactions.
//! For `sslmode=require`, run `cargo add native-tls postgres-native-tls`, and replace the argument `NoTls`:
//!
//! ```text
//! postgres_native_tls::MakeTlsConnector::new(native_tls::TlsConnector::new().expect("TLS library"))
//! ```
//!
//! Unlike psql, this verifies the certificate and host name. On Linux, `SSL_CERT_FILE` names a private CA.
//!
//! # Tables without the column `origin`
//!
//! The program fails on the tables of this crate's version 1.1, before it stores anything. Stop all members, run the
//! old program with `stop.at.end=true` until it succeeds, and then add the column. A rewind to before this step repeats
//! rows.
//!
//! ```sql
//! begin;
//! alter table orders add origin bytea unique;
//! alter table dead_letters add origin bytea unique;
//! commit;
//! ```
use std::error::Error as _;
use std::str::FromStr;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::Duration;
use std::{io, process, thread};

use kafka_zk_consumer::StreamError::{Corrupt, NoOffset, TooLarge};
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector, Error, Message};
use postgres::types::{ToSql, Type};
use postgres::{Client, NoTls};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

// Without arguments, this module starts a cluster. In a copy, write `use std::env;` instead.
mod env;

type Failure = Box<dyn std::error::Error>;

const NO_DATABASE: &str = "DATABASE_URL is not set. On Debian, these commands start a server:
    sudo apt-get install postgresql && sudo service postgresql start
    sudo -u postgres createuser $(whoami) && sudo -u postgres createdb -O $(whoami) shop
    export DATABASE_URL=postgresql:///shop?host=/var/run/postgresql";

/// Without the privilege to create tables, even `if not exists` fails for an existing one.
const SET_UP: &str = "do $$ begin
    perform pg_advisory_xact_lock(hashtext('orders')); -- Members can start at the same time.
    if to_regclass(format('%I.orders', current_schema())) is null then
        create table if not exists orders (origin bytea primary key, id bigint not null, item text not null);
    end if;
    if to_regclass(format('%I.dead_letters', current_schema())) is null then
        create table if not exists dead_letters
            (origin bytea primary key, source text, position bigint, key bytea, value bytea, error text);
    end if;
end $$";

/// The settings are local, because a pool such as PgBouncer passes the session to other clients.
const BEGIN: &str = "begin;
    set local statement_timeout = '60s';
    set local idle_in_transaction_session_timeout = '10s'; -- Releases the locks of a suspended member.
    -- With 'off', a crash of the server loses rows whose messages the group has committed.
    select set_config('synchronous_commit', 'on', true) where current_setting('synchronous_commit') = 'off'";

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
        .max_poll_records(100)
        .load(properties)?
        .auto_commit_enable(true)
        .build()?;
    let is_job = config.stop_at_end();

    let connector = ConsumerConnector::connect(config)?;
    // Unlike `shutdown_on_signals`, this thread also ends a process whose database has frozen.
    let handle = connector.clone();
    let mut signals = Signals::new([SIGINT, SIGTERM])?;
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
        .connect(NoTls)?; // The top of this file has the change for TLS.
    execute(&mut client, SET_UP, &[])?;
    Ok(client)
}

/// Halves a rejected batch until each bad message is alone, and stores that as a dead letter.
///
/// The halves keep their order, so the last message of a key wins an upsert.
fn store(client: &mut Client, batch: &[Message]) -> Result<(), postgres::Error> {
    let Some(reason) = insert(client, batch)? else {
        return Ok(());
    };
    let [message] = batch else {
        let mut halves = batch.chunks(batch.len().div_ceil(2));
        return halves.try_for_each(|half| store(client, half));
    };
    let (source, offset) = (message.topic_partition().to_string(), message.offset());
    log::warn!("message {offset} of {source} is a dead letter: {reason}");
    execute(
        client,
        "insert into dead_letters (origin, source, position, key, value, error)
         values (sha256($1), $2, $3, $4, $5, $6) on conflict (origin) do nothing",
        &[
            (&origin(message), Type::BYTEA),
            (&source, Type::TEXT),
            (&offset, Type::INT8),
            (&message.key(), Type::BYTEA),
            (&message.value(), Type::BYTEA),
            (&reason, Type::TEXT),
        ],
    )
}

/// Stores all orders, or returns why the parser or the database rejects the batch.
fn insert(client: &mut Client, batch: &[Message]) -> Result<Option<String>, postgres::Error> {
    let (mut origins, mut ids, mut items) = (Vec::new(), Vec::new(), Vec::new());
    for message in batch {
        let order: Order = match serde_json::from_slice(message.value().unwrap_or_default()) {
            Ok(order) => order,
            // The error can quote characters that the database rejects.
            Err(error) => return Ok(Some(error.to_string().escape_default().to_string())),
        };
        origins.push(origin(message));
        ids.push(order.id);
        items.push(order.item);
    }
    // `on conflict` names its column, so that a table without the unique index fails instead of storing repeats.
    let Err(error) = execute(
        client,
        "insert into orders (origin, id, item)
         select sha256(origin), id, item from unnest($1, $2, $3) as batch (origin, id, item)
         on conflict (origin) do nothing",
        &[
            (&origins, Type::BYTEA_ARRAY),
            (&ids, Type::INT8_ARRAY),
            (&items, Type::TEXT_ARRAY),
        ],
    ) else {
        return Ok(None);
    };
    let Some(cause) = error.as_db_error() else {
        return Err(error);
    };
    // SQLSTATE classes: 21 is a key that occurs twice in an upsert, 22 a bad value, and 23 a violated constraint.
    match (cause.code().code().get(..2), batch) {
        (Some("22"), _) | (Some("21" | "23"), [_, _, ..]) => Ok(Some(cause.message().into())),
        // No dead letter, because a changed schema must not set every order aside.
        (Some("23"), [message]) => {
            let (source, offset) = (message.topic_partition(), message.offset());
            log::error!("message {offset} of {source} violates a constraint");
            Err(error)
        }
        _ => Err(error),
    }
}

/// Returns the input of the hash. It has the content, because a recreated or truncated log reuses offsets.
///
/// If a message has several rows, add the number of each row, or all but one are dropped as repeats.
fn origin(message: &Message) -> Vec<u8> {
    let (source, offset) = (message.topic_partition(), message.offset());
    let time = message.timestamp().map_or(-1, |time| time.millis);
    let key = message.key().unwrap_or_default();
    let place = format!("{source} {offset} {time} {} ", key.len());
    [place.as_bytes(), key, message.value().unwrap_or_default()].concat()
}

/// Runs a statement in its own transaction. Unlike `query`, `query_typed` leaves no named statement in the session.
fn execute(
    client: &mut Client,
    statement: &str,
    values: &[(&(dyn ToSql + Sync), Type)],
) -> Result<(), postgres::Error> {
    client.batch_execute(BEGIN)?;
    let result = client.query_typed(statement, values);
    let end = client.batch_execute(if result.is_ok() { "commit" } else { "rollback" });
    result.and(end)
}

/// Waits a second in an outage. Fails if a retry cannot help, as with a wrong password or table.
///
/// PgBouncer reports a wrong password as a failed connection, so the program retries there.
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
        match progress.recv_timeout(Duration::from_mins(3)) {
            Ok(()) => {}
            Err(RecvTimeoutError::Disconnected) => return,
            Err(RecvTimeoutError::Timeout) => break,
        }
    }
    log::error!("the database has stored nothing for 3 minutes; check it, and run the job again");
    process::exit(1);
}
