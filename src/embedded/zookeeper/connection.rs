//! The receiving side of a connection.

use std::io::{BufReader, Read};
use std::sync::Arc;
use std::time::Duration;

use crate::embedded::server_socket::ServerSocket;
use crate::embedded::zookeeper::data::database::Database;
use crate::embedded::zookeeper::data::session::EventSink;
use crate::embedded::zookeeper::data::transaction::NodeError;
use crate::embedded::zookeeper::data::watch_manager::{WatchType, WatcherId};
use crate::embedded::zookeeper::four_letter_word;
use crate::embedded::zookeeper::outbox::Outbox;
use crate::embedded::zookeeper::server::Server;
use crate::embedded::zookeeper::wire::jute::{RecordReader, RecordWriter};
use crate::embedded::zookeeper::wire::reply;
use crate::embedded::zookeeper::wire::request::{ClientRequest, ConnectRequest, op_code};

/// `jute.maxbuffer`: a longer frame closes the connection.
const MAX_FRAME: usize = 0xf_ffff;

#[derive(Debug)]
pub(crate) struct ZkConnection {
    server: Arc<Server>,
    outbox: Arc<Outbox>,
    watcher: WatcherId,
    session: Option<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AfterResponse {
    Continue,
    Close,
}

impl ZkConnection {
    pub(crate) fn new(server: Arc<Server>, outbox: Arc<Outbox>) -> Self {
        let sink = EventSink::Connection(Arc::clone(&outbox));
        let watcher = server.database().watcher(sink);
        Self {
            server,
            outbox,
            watcher,
            session: None,
        }
    }

    /// Handles requests until either side closes the connection. Invalid frames close it too.
    pub(crate) fn serve(mut self, socket: &ServerSocket) {
        let mut input = BufReader::new(socket);
        let mut next = self.handshake(&mut input);
        while next == Some(AfterResponse::Continue) {
            next = read_frame(&mut input).and_then(|frame| self.handle(&frame));
        }
        if next.is_some() {
            self.outbox.finish();
        } else {
            self.outbox.cut();
        }
    }

    /// Handles a connect request or a four-letter word. Returns `None` after a failure.
    fn handshake(&mut self, input: &mut impl Read) -> Option<AfterResponse> {
        let mut length = [0; 4];
        input.read_exact(&mut length).ok()?;
        let connections = self.server.connection_infos();
        let response = four_letter_word::respond(length, &connections, &self.server.database());
        if let Some(response) = response {
            if self.outbox.admit_request() {
                self.outbox.push(response.into_bytes());
            }
            return Some(AfterResponse::Close);
        }
        let frame = read_body(input, length)?;
        let request = ConnectRequest::decode(&frame).ok()?;
        if !self.outbox.admit_request() {
            return None;
        }
        self.connect(&request)
    }

    fn connect(&mut self, request: &ConnectRequest) -> Option<AfterResponse> {
        let wanted = Duration::from_millis(u64::try_from(request.timeout).unwrap_or(0));
        let timeout = self.server.options.negotiate(wanted);
        let mut database = self.server.database();
        // As in ZooKeeper: rejects a client that has seen a newer state than this server.
        if request.last_zxid > database.zxid() {
            return None;
        }
        let mut replaced = None;
        let session = match request.session {
            None => Some(database.open_session(Some(timeout), self.watcher)),
            Some(id) => {
                let resumed = database.resume_session(id, &request.password, timeout, self.watcher);
                resumed.map(|before| {
                    replaced = before;
                    id
                })
            }
        };
        self.session = session;
        let granted = session.map(|id| (id, timeout));
        self.outbox
            .push(reply::connect(granted, request.has_read_only));
        drop(database);
        if let Some(replaced) = replaced {
            replaced.cut();
        }
        Some(match session {
            Some(_) => AfterResponse::Continue,
            None => AfterResponse::Close,
        })
    }

    fn handle(&mut self, frame: &[u8]) -> Option<AfterResponse> {
        let mut reader = RecordReader::new(frame);
        let xid = reader.i32("xid").ok()?;
        let request = reader.i32("type").ok()?;
        let request = ClientRequest::decode(request, &mut reader);
        if !self.outbox.admit_request() {
            return None;
        }
        let session = self.session?;
        let server = Arc::clone(&self.server);
        let mut guard = server.database();
        let is_attached = guard.is_attached(session, self.watcher);
        let database = match guard.isolated(self.watcher) {
            // Only the leader can respond to these.
            Some(_) if request.as_ref().is_ok_and(ClientRequest::needs_leader) => {
                return Some(AfterResponse::Continue);
            }
            Some(isolated) => isolated,
            None if !is_attached => return None,
            None => {
                if let Some(session) = guard.sessions.get_mut(&session) {
                    session.touch();
                }
                &mut *guard
            }
        };
        let Ok(request) = request else {
            let zxid = database.zxid();
            let frame = reply::begin(xid, zxid, reply::MARSHALLING_ERROR);
            self.outbox.push(frame.finish());
            return Some(AfterResponse::Continue);
        };
        let (frame, next) = self.respond(database, session, xid, request);
        // Under the lock, which keeps the order of responses and events.
        self.outbox.push(frame.finish());
        Some(next)
    }

    fn respond(
        &self,
        database: &mut Database,
        session: i64,
        xid: i32,
        request: ClientRequest,
    ) -> (RecordWriter, AfterResponse) {
        use AfterResponse::Close;
        let frame = match request {
            ClientRequest::Ping => reply::begin(reply::PING_XID, database.zxid(), reply::OK),
            ClientRequest::Auth { scheme } if scheme == "digest" || scheme == "ip" => {
                reply::begin(xid, 0, reply::OK)
            }
            ClientRequest::Auth { .. } => {
                return (reply::begin(xid, 0, reply::AUTH_FAILED), Close);
            }
            // As in ZooKeeper 3.4: an unknown request closes the connection.
            ClientRequest::Unknown => {
                return (reply::begin(xid, -1, reply::UNIMPLEMENTED), Close);
            }
            ClientRequest::CloseSession => {
                database.close_session(session);
                return (reply::begin(xid, database.zxid(), reply::OK), Close);
            }
            ClientRequest::SetWatches(known) => {
                database.set_watches(known, self.watcher);
                reply::begin(xid, database.zxid(), reply::OK)
            }
            ClientRequest::Write(operation) => {
                let outcome = database.write(session, operation);
                response(xid, database.zxid(), outcome, |frame, outcome| {
                    reply::outcome(frame, &outcome)
                })
            }
            ClientRequest::Multi(operations) => {
                let count = operations.len();
                let outcomes = database.write_all(session, operations);
                // The body contains the errors.
                let frame = reply::begin(xid, database.zxid(), reply::OK);
                match outcomes {
                    Ok(outcomes) => reply::multi(frame, &outcomes),
                    Err(rejected) => reply::rejected_multi(frame, count, rejected),
                }
            }
            ClientRequest::Read {
                op_code,
                path,
                watch,
            } => self.read(database, xid, op_code, &path, watch),
            ClientRequest::Sync { path } => {
                reply::begin(xid, database.zxid(), reply::OK).string(&path)
            }
        };
        (frame, AfterResponse::Continue)
    }

    fn read(
        &self,
        database: &mut Database,
        xid: i32,
        op_code: i32,
        path: &str,
        watch: bool,
    ) -> RecordWriter {
        let zxid = database.zxid();
        let watcher = watch.then_some(self.watcher);
        if op_code == op_code::EXISTS {
            let stat = database.exists(path, watcher);
            return response(xid, zxid, stat, |frame, stat| frame.stat(&stat));
        }
        let kind = match op_code {
            op_code::GET_DATA => WatchType::Data,
            _ => WatchType::Children,
        };
        let node = database.read(path, kind, watcher);
        response(xid, zxid, node, |frame, node| match op_code {
            op_code::GET_DATA => {
                let data = self.server.faults.data_read(path, node.data.clone());
                frame.buffer(data.as_deref()).stat(&node.stat())
            }
            op_code::GET_ACL => frame.acl(&node.acl).stat(&node.stat()),
            op_code::GET_CHILDREN => frame.strings(node.children.iter()),
            _ => frame.strings(node.children.iter()).stat(&node.stat()),
        })
    }
}

impl Drop for ZkConnection {
    fn drop(&mut self) {
        self.server.database().detach(self.watcher, self.session);
    }
}

fn response<T>(
    xid: i32,
    zxid: i64,
    result: Result<T, NodeError>,
    body: impl FnOnce(RecordWriter, T) -> RecordWriter,
) -> RecordWriter {
    match result {
        Ok(value) => body(reply::begin(xid, zxid, reply::OK), value),
        Err(error) => reply::begin(xid, zxid, error.wire_code()),
    }
}

/// Reads a frame. Returns `None` if the connection ended or the frame is too long.
fn read_frame(input: &mut impl Read) -> Option<Vec<u8>> {
    let mut length = [0; 4];
    input.read_exact(&mut length).ok()?;
    read_body(input, length)
}

fn read_body(input: &mut impl Read, length: [u8; 4]) -> Option<Vec<u8>> {
    let length = usize::try_from(i32::from_be_bytes(length)).ok()?;
    if length > MAX_FRAME {
        return None;
    }
    let mut frame = Vec::new();
    let limit = u64::try_from(length).ok()?;
    input.by_ref().take(limit).read_to_end(&mut frame).ok()?;
    (frame.len() == length).then_some(frame)
}
