//! Limits on the value of a single key. Each returns the text to use, or an error.

use crate::cluster::{BrokerAddress, refuse_login};
use crate::config::assignors;
use crate::config::choices::GroupCoordination;
use crate::config::connect_string::ConnectString;
use crate::config::value::invalid;
use crate::error::Error;

/// Longest string in a request to a broker.
const LONGEST_NAME: usize = 32_767;

/// Describes a limit in the documentation of a key.
macro_rules! describe {
    (at_least($least:literal)) => {
        concat!("at least ", $least)
    };
    (raised_to($least:literal)) => {
        concat!("less than ", $least, " counts as ", $least)
    };
    (first_assignor) => {
        "also accepts a list of Java's classes with `RangeAssignor` or `RoundRobinAssignor`"
    };
    (not_empty) => {
        "not empty"
    };
    (name) => {
        "only `a-z A-Z 0-9 . _ -`"
    };
    (id($has_zookeeper:expr)) => {
        "with `zookeeper.connect` only `a-z A-Z 0-9 . _ -`"
    };
    (node($has_zookeeper:expr)) => {
        "and then neither `.` nor `..`"
    };
    (brokers) => {
        "`host:port[,host:port]`"
    };
    (servers) => {
        "`host:port[,host:port][/chroot]`"
    };
}

pub(super) use describe;

pub(super) fn at_least(key: &str, text: String, least: i64) -> Result<String, Error> {
    match text.parse::<i64>() {
        Ok(number) if number < least => Err(invalid(key, format!("{number} is less than {least}"))),
        _ => Ok(text),
    }
}

pub(super) fn raised_to(_: &str, text: String, least: i64) -> Result<String, Error> {
    match text.parse() {
        Ok(number) if (0..least).contains(&number) => Ok(least.to_string()),
        _ => Ok(text),
    }
}

/// Turns a list of assignors into the first one of a ZooKeeper group. A list of other clients fails only at the join.
pub(super) fn first_assignor(_key: &str, text: String) -> Result<String, Error> {
    match assignors::supported(&text, GroupCoordination::ZooKeeper).first() {
        Some(first) => Ok(first.to_string()),
        None if assignors::is_of_other_clients(&text) => Ok(String::from("range")),
        None => Err(assignors::unsupported(&text)),
    }
}

pub(super) fn not_empty(key: &str, text: String) -> Result<String, Error> {
    if text.is_empty() {
        return Err(invalid(key, "is empty"));
    }
    Ok(text)
}

/// Accepts a [`name`], and in a broker group any text that fits into a request.
pub(super) fn id(key: &str, text: String, has_zookeeper: bool) -> Result<String, Error> {
    if has_zookeeper {
        return name(key, text);
    }
    fitting(key, text)
}

fn fitting(key: &str, text: String) -> Result<String, Error> {
    if text.len() > LONGEST_NAME {
        let reason = format!("{} bytes are more than {LONGEST_NAME}", text.len());
        return Err(invalid(key, reason));
    }
    Ok(text)
}

/// Accepts the characters that paths in ZooKeeper and names of metrics can contain.
pub(super) fn name(key: &str, text: String) -> Result<String, Error> {
    let text = fitting(key, text)?;
    let is_illegal = |c: char| !c.is_ascii_alphanumeric() && !matches!(c, '.' | '_' | '-');
    match text.chars().find(|c| is_illegal(*c)) {
        None => Ok(text),
        Some(found) => {
            let reason = format!("`{text}` contains {found:?}; only a-z A-Z 0-9 . _ - may be used");
            Err(invalid(key, reason))
        }
    }
}

/// Rejects names that a ZooKeeper node cannot have.
pub(super) fn node(key: &str, text: String, has_zookeeper: bool) -> Result<String, Error> {
    if has_zookeeper && (text == "." || text == "..") {
        return Err(invalid(
            key,
            format!("`{text}` cannot name a ZooKeeper node"),
        ));
    }
    Ok(text)
}

pub(super) fn servers(key: &str, text: String) -> Result<String, Error> {
    // A chroot can contain `@` or `;`, as in `host:2181/team@prod`. But a slash in a password starts a chroot too, as in
    // `alice:12/34@host:2181`. So we check the whole text if it is invalid, or if its chroot has a port or a query.
    match ConnectString::parse(&text) {
        Ok(it) if !it.chroot().contains([':', '?']) => check_no_login(key, &it.hosts()),
        parsed => check_no_login(key, &text).and(parsed.map(drop)),
    }?;
    Ok(text)
}

pub(super) fn brokers(key: &str, text: String) -> Result<String, Error> {
    check_no_login(key, &text)?;
    broker_addresses(key, &text).map(|_| text)
}

fn check_no_login(key: &str, text: &str) -> Result<(), Error> {
    refuse_login(text).map_err(|reason| invalid(key, reason))
}

/// Parses at least one address. As in Kafka, each may start with its protocol.
pub(super) fn broker_addresses(key: &str, text: &str) -> Result<Vec<BrokerAddress>, Error> {
    let parse = |part: &str| {
        let address = part
            .split_once("://")
            .map_or(part, |(_, rest)| rest)
            .trim()
            .parse();
        address.map_err(|_| invalid(key, format!("`{part}` is not host:port")))
    };
    text.trim_end_matches(',').split(',').map(parse).collect()
}
