//! The commands for monitoring.

use std::fmt::Write;

use crate::embedded::zookeeper::data::database::Database;
use crate::embedded::zookeeper::outbox::ConnectionInfo;

const VERSION: &str = "3.4.6-embedded, built on demand";

/// Responds to a four-letter word, which a client sends instead of a frame length.
pub(crate) fn respond(
    word: [u8; 4],
    connections: &[ConnectionInfo],
    database: &Database,
) -> Option<String> {
    Some(match &word {
        b"ruok" => String::from("imok"),
        b"isro" => String::from("rw"),
        b"srvr" => format!(
            "Zookeeper version: {VERSION}\n{}",
            state(connections, database)
        ),
        b"stat" => format!(
            "Zookeeper version: {VERSION}\nClients:\n{}\n{}",
            clients(connections),
            state(connections, database)
        ),
        b"cons" => clients(connections),
        b"dump" => dump(database),
        _ => return None,
    })
}

fn state(connections: &[ConnectionInfo], database: &Database) -> String {
    let sum = |count: fn(&ConnectionInfo) -> u64| connections.iter().map(count).sum::<u64>();
    format!(
        "Latency min/avg/max: 0/0/0\nReceived: {}\nSent: {}\nConnections: {}\nOutstanding: 0\n\
         Zxid: {:#x}\nMode: standalone\nNode count: {}\n",
        sum(|connection| connection.received),
        sum(|connection| connection.sent),
        connections.len(),
        database.zxid(),
        // As in ZooKeeper: the root counts twice, because it has two names.
        database.tree.len() + 1,
    )
}

fn clients(connections: &[ConnectionInfo]) -> String {
    let mut text = String::new();
    for connection in connections {
        // Writing to a string does not fail.
        let _ = writeln!(
            text,
            " /{}[1](queued={},recved={},sent={})",
            connection.peer, connection.waiting, connection.received, connection.sent
        );
    }
    text
}

fn dump(database: &Database) -> String {
    let sessions = database.session_infos();
    let mut text = format!("SessionTracker dump:\nSession Sets ({}):\n", sessions.len());
    for session in &sessions {
        let timeout = session.timeout.map_or(0, |timeout| timeout.as_millis());
        let _ = writeln!(text, "\t{:#x}\t{timeout}ms", session.id);
    }
    let owners = sessions
        .iter()
        .filter(|session| !session.ephemerals.is_empty());
    let _ = writeln!(
        text,
        "ephemeral nodes dump:\nSessions with Ephemerals ({}):",
        owners.clone().count()
    );
    for session in owners {
        let _ = writeln!(text, "{:#x}:", session.id);
        for path in &session.ephemerals {
            let _ = writeln!(text, "\t{path}");
        }
    }
    text
}
