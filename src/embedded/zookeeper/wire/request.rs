//! Decodes requests.

use crate::embedded::zookeeper::data::transaction::Operation;
use crate::embedded::zookeeper::data::watch_manager::KnownWatches;
use crate::embedded::zookeeper::wire::jute::{MalformedRecord, RecordReader};

/// Types of requests, and of operations in a multi.
pub(crate) mod op_code {
    pub(crate) const CREATE: i32 = 1;
    pub(crate) const DELETE: i32 = 2;
    pub(crate) const EXISTS: i32 = 3;
    pub(crate) const GET_DATA: i32 = 4;
    pub(crate) const SET_DATA: i32 = 5;
    pub(crate) const GET_ACL: i32 = 6;
    pub(crate) const SET_ACL: i32 = 7;
    pub(crate) const GET_CHILDREN: i32 = 8;
    pub(crate) const SYNC: i32 = 9;
    pub(crate) const PING: i32 = 11;
    pub(crate) const GET_CHILDREN_2: i32 = 12;
    pub(crate) const CHECK: i32 = 13;
    pub(crate) const MULTI: i32 = 14;
    pub(crate) const AUTH: i32 = 100;
    pub(crate) const SET_WATCHES: i32 = 101;
    pub(crate) const CLOSE_SESSION: i32 = -11;
    /// An error in the response to a multi, or the end of a multi.
    pub(crate) const ERROR: i32 = -1;
}

/// The first frame of a connection.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ConnectRequest {
    /// The last transaction that the client has seen.
    pub(crate) last_zxid: i64,
    /// Milliseconds.
    pub(crate) timeout: i32,
    /// The session to resume. `None` opens a new one.
    pub(crate) session: Option<i64>,
    pub(crate) password: Vec<u8>,
    /// Whether request and response have the read-only field, which ZooKeeper 3.4 added.
    pub(crate) has_read_only: bool,
}

impl ConnectRequest {
    pub(crate) fn decode(frame: &[u8]) -> Result<Self, MalformedRecord> {
        let mut reader = RecordReader::new(frame);
        reader.i32("protocolVersion")?;
        Ok(Self {
            last_zxid: reader.i64("lastZxidSeen")?,
            timeout: reader.i32("timeOut")?,
            session: Some(reader.i64("sessionId")?).filter(|id| *id != 0),
            password: reader.buffer("passwd")?.unwrap_or_default().to_vec(),
            has_read_only: !reader.is_empty(),
        })
    }
}

/// A request of ZooKeeper 3.4.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ClientRequest {
    Write(Operation),
    Multi(Vec<Operation>),
    /// A request for the state, data, children or access list of a node.
    Read {
        op_code: i32,
        path: String,
        watch: bool,
    },
    Sync {
        path: String,
    },
    Ping,
    Auth {
        scheme: String,
    },
    SetWatches(KnownWatches),
    CloseSession,
    Unknown,
}

impl ClientRequest {
    /// Returns whether a follower must forward the request to the leader.
    pub(crate) fn needs_leader(&self) -> bool {
        matches!(
            self,
            Self::Write(_) | Self::Multi(_) | Self::Sync { .. } | Self::CloseSession
        )
    }

    pub(crate) fn decode(
        op_code: i32,
        reader: &mut RecordReader<'_>,
    ) -> Result<Self, MalformedRecord> {
        Ok(match op_code {
            op_code::CREATE | op_code::DELETE | op_code::SET_DATA | op_code::CHECK => {
                Self::Write(operation(op_code, reader)?)
            }
            op_code::SET_ACL => Self::Write(Operation::SetAcl {
                path: reader.string("path")?,
                acl: reader.acl("acl")?,
                version: version(reader)?,
            }),
            op_code::MULTI => Self::Multi(multi(reader)?),
            op_code::EXISTS
            | op_code::GET_DATA
            | op_code::GET_CHILDREN
            | op_code::GET_CHILDREN_2 => Self::Read {
                op_code,
                path: reader.string("path")?,
                watch: reader.bool("watch")?,
            },
            op_code::GET_ACL => Self::Read {
                op_code,
                path: reader.string("path")?,
                watch: false,
            },
            op_code::SYNC => Self::Sync {
                path: reader.string("path")?,
            },
            op_code::PING => Self::Ping,
            op_code::AUTH => {
                reader.i32("type")?;
                Self::Auth {
                    scheme: reader.string("scheme")?,
                }
            }
            op_code::SET_WATCHES => Self::SetWatches(KnownWatches {
                zxid: reader.i64("relativeZxid")?,
                data: reader.strings("dataWatches")?,
                exists: reader.strings("existWatches")?,
                children: reader.strings("childWatches")?,
            }),
            op_code::CLOSE_SESSION => Self::CloseSession,
            _ => Self::Unknown,
        })
    }
}

/// Reads an operation that can also be part of a multi.
fn operation(op_code: i32, reader: &mut RecordReader<'_>) -> Result<Operation, MalformedRecord> {
    let path = reader.string("path")?;
    Ok(match op_code {
        op_code::CREATE => Operation::Create {
            path,
            data: data(reader)?,
            acl: reader.acl("acl")?,
            flags: reader.i32("flags")?,
        },
        op_code::DELETE => Operation::Delete {
            path,
            version: version(reader)?,
        },
        op_code::SET_DATA => Operation::SetData {
            path,
            data: data(reader)?,
            version: version(reader)?,
        },
        op_code::CHECK => Operation::Check {
            path,
            version: version(reader)?,
        },
        _ => return Err(MalformedRecord { field: "type" }),
    })
}

fn multi(reader: &mut RecordReader<'_>) -> Result<Vec<Operation>, MalformedRecord> {
    let mut operations = Vec::new();
    loop {
        let op_code = reader.i32("type")?;
        let is_done = reader.bool("done")?;
        reader.i32("err")?;
        if is_done {
            return Ok(operations);
        }
        operations.push(operation(op_code, reader)?);
    }
}

fn data(reader: &mut RecordReader<'_>) -> Result<Option<Vec<u8>>, MalformedRecord> {
    Ok(reader.buffer("data")?.map(<[u8]>::to_vec))
}

/// Reads a version. -1 means any.
fn version(reader: &mut RecordReader<'_>) -> Result<Option<i32>, MalformedRecord> {
    Ok(Some(reader.i32("version")?).filter(|version| *version != -1))
}
