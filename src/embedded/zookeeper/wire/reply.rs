//! Encodes responses and events.

use std::cmp::Ordering;
use std::time::Duration;

use crate::embedded::zookeeper::data::session::password_of;
use crate::embedded::zookeeper::data::transaction::{Rejected, WriteOutcome};
use crate::embedded::zookeeper::data::watch_manager::EventKind;
use crate::embedded::zookeeper::wire::jute::RecordWriter;
use crate::embedded::zookeeper::wire::request::op_code;

pub(crate) const OK: i32 = 0;
/// The code of an operation that was skipped after the failure of another one.
const RUNTIME_INCONSISTENCY: i32 = -2;
pub(crate) const MARSHALLING_ERROR: i32 = -5;
pub(crate) const UNIMPLEMENTED: i32 = -6;
pub(crate) const AUTH_FAILED: i32 = -115;

pub(crate) const PING_XID: i32 = -2;
const EVENT_XID: i32 = -1;
const SYNC_CONNECTED: i32 = 3;

/// Starts a response with its header.
pub(crate) fn begin(xid: i32, zxid: i64, error: i32) -> RecordWriter {
    RecordWriter::new().i32(xid).i64(zxid).i32(error)
}

/// Encodes the response to a connect request, with id and timeout of the session. `None` means that it has expired.
pub(crate) fn connect(session: Option<(i64, Duration)>, has_read_only: bool) -> Vec<u8> {
    let (id, timeout) = session.unwrap_or_default();
    let timeout = i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX);
    let password = session.map_or([0; 16], |(id, _)| password_of(id));
    let writer = RecordWriter::new().i32(0).i32(timeout).i64(id);
    let writer = writer.buffer(Some(&password));
    if has_read_only {
        writer.bool(false).finish()
    } else {
        writer.finish()
    }
}

pub(crate) fn event(kind: EventKind, path: &str) -> Vec<u8> {
    begin(EVENT_XID, -1, OK)
        .i32(kind as i32)
        .i32(SYNC_CONNECTED)
        .string(path)
        .finish()
}

pub(crate) fn outcome(writer: RecordWriter, outcome: &WriteOutcome) -> RecordWriter {
    match outcome {
        WriteOutcome::Created(path) => writer.string(path),
        WriteOutcome::DataSet(stat) | WriteOutcome::AclSet(stat) => writer.stat(stat),
        WriteOutcome::Deleted | WriteOutcome::Checked => writer,
    }
}

pub(crate) fn multi(writer: RecordWriter, outcomes: &[WriteOutcome]) -> RecordWriter {
    let writer = outcomes.iter().fold(writer, |writer, one| {
        let op_code = match one {
            WriteOutcome::Created(_) => op_code::CREATE,
            WriteOutcome::Deleted => op_code::DELETE,
            WriteOutcome::DataSet(_) => op_code::SET_DATA,
            WriteOutcome::AclSet(_) => op_code::SET_ACL,
            WriteOutcome::Checked => op_code::CHECK,
        };
        outcome(multi_header(writer, op_code, false, OK), one)
    });
    end_of_multi(writer)
}

/// Writes the body of the response to a failed multi of `count` operations.
pub(crate) fn rejected_multi(
    writer: RecordWriter,
    count: usize,
    rejected: Rejected,
) -> RecordWriter {
    let writer = (0..count).fold(writer, |writer, index| {
        let code = match index.cmp(&rejected.index) {
            Ordering::Less => OK,
            Ordering::Equal => rejected.error.wire_code(),
            Ordering::Greater => RUNTIME_INCONSISTENCY,
        };
        multi_header(writer, op_code::ERROR, false, code).i32(code)
    });
    end_of_multi(writer)
}

fn end_of_multi(writer: RecordWriter) -> RecordWriter {
    multi_header(writer, op_code::ERROR, true, -1)
}

fn multi_header(writer: RecordWriter, op_code: i32, is_done: bool, error: i32) -> RecordWriter {
    writer.i32(op_code).bool(is_done).i32(error)
}
