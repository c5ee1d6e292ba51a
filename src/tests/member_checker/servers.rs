//! The brokers, the offset store and the session of the member.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::Cursor;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

use crate::cluster::{BrokerAddress, LogOrigin, TopicId, TopicPartition};
use crate::error::{Error, ErrorCode};
use crate::fetch::tests::ReplayedResponse;
use crate::net::{Absence, ArrivingResponse, FetchSession, LeaderConnection};
use crate::offsets::offset_store::{OffsetCall, OffsetStore, StartOffset, StoredOffsets};
use crate::offsets::{GroupSession, start_offsets};
use crate::protocol::{
    EpochEndOffset, EpochOfPartition, FetchPartition, FetchRequest, FetchResponse, IsolationLevel,
    MessageFormat, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, OffsetTime, Reader,
    Response,
};
use crate::tests::member_checker::book::{Book, Checked};
use crate::tests::member_checker::log::PRODUCER;
use crate::tests::member_checker::setup::{FETCH_SIZE, Setup};
use crate::tests::simulator;
use crate::thread::{StopSignal, Stopper};
use crate::topics::{Sighting, Sightings};

/// A place where a thread of the member waits, so that others can act.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Point {
    /// The response to a fetch is on its way.
    Response,
    /// A part of a message set has arrived.
    Part,
    /// The response with offsets is on its way.
    Lookup,
    /// A stream opens a chunk, or a rebalance waits for messages in flight. Both check the lease.
    Lease,
    /// `visit_batch` lends a message, or `process_batch` a batch.
    Visit,
    /// A rebalance stops the fetchers.
    Stop,
    Listener,
    /// The store has written offsets, and its response is on its way.
    Commit,
}

/// Runs what happens at a point.
pub(super) type Interlude = Rc<dyn Fn(Point)>;

thread_local!(pub(super) static INTERLUDE: RefCell<Option<Interlude>> = const { RefCell::new(None) });

pub(super) fn reach(point: Point) {
    match INTERLUDE.with_borrow(Clone::clone) {
        Some(interlude) => interlude(point),
        None => simulator::switch(),
    }
}

/// How a broker responds to the next fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    /// With up to this many entries of each partition.
    Entries(usize),
    /// With one entry, which is damaged on its way.
    Garbled,
    /// With a response that breaks off before its last bytes.
    Broken,
    /// Without messages if it has tiered storage.
    Withheld,
}

/// What goes wrong next.
pub(super) struct Faults {
    pub(super) reply: Reply,
    pub(super) is_leased: bool,
    /// Whether the member has found the lease missing.
    pub(super) has_lacked_lease: bool,
    /// The number of commits to refuse.
    pub(super) commits: usize,
    pub(super) listener_fails: bool,
}

impl Faults {
    pub(super) fn end(&mut self) {
        (self.is_leased, self.commits, self.listener_fails) = (true, 0, false);
    }
}

/// The books, and the first broken rule. None of these locks is held while the member runs.
pub(super) struct Servers {
    pub(super) setup: Setup,
    pub(super) books: Vec<Mutex<Book>>,
    pub(super) faults: Mutex<Faults>,
    pub(super) broken: Mutex<Option<String>>,
    /// The number of long polls that have ended.
    pub(super) long_polls: Mutex<usize>,
    cancel: Stopper,
}

impl Servers {
    pub(super) fn new(setup: Setup) -> Self {
        let book = |number| {
            let mut book = Book::default();
            book.stored = setup.stored.filter(|_| !setup.has_added || number == 0);
            book.floor = Some(0);
            let origin = LogOrigin {
                leader_epoch: None,
                topic_id: book.topic_id(),
                partitions: i32::try_from(setup.partitions - usize::from(setup.has_added)).ok(),
                is_mirrored: false,
            };
            book.record = book
                .stored
                .zip(setup.settings.has_origins.then_some(origin));
            Mutex::new(book)
        };
        Self {
            setup,
            books: (0..setup.partitions).map(book).collect(),
            faults: Mutex::new(Faults {
                reply: Reply::Entries(3),
                is_leased: true,
                has_lacked_lease: false,
                commits: 0,
                listener_fails: false,
            }),
            broken: Mutex::default(),
            long_polls: Mutex::default(),
            cancel: Stopper::new(),
        }
    }

    pub(super) fn check(&self, checked: Checked) {
        if let Err(broken) = checked {
            self.broken.lock().get_or_insert(broken);
        }
    }

    /// Records that the rule `broken` is broken, unless `holds`.
    pub(super) fn require(&self, holds: bool, broken: &str) {
        self.check(if holds {
            Ok(())
        } else {
            Err(broken.to_owned())
        });
    }

    pub(super) fn book(&self, partition: &TopicPartition) -> MutexGuard<'_, Book> {
        self.books[usize::try_from(partition.partition()).unwrap()].lock()
    }

    pub(super) fn sightings(&self) -> Sightings {
        let topic = Sighting::Present {
            stamp: self.books[0].lock().topic_id().into(),
            partitions: (0..).take(self.books.len()).collect(),
        };
        [("t".to_owned(), topic)].into()
    }

    /// Returns the offsets as `KafkaOffsets` does.
    fn offsets_with_origins(&self, partitions: &[TopicPartition]) -> StoredOffsets {
        let topics = self.sightings();
        let record = |number: &i32| {
            let partition = TopicPartition::new("t", *number);
            let record = self.book(&partition).record?;
            Some((partition, record))
        };
        let found = topics["t"].partitions().iter().filter_map(record).collect();
        start_offsets(partitions, &topics, &found)
    }

    fn store(&self, partition: &TopicPartition, offset: i64, call: &OffsetCall) -> Checked {
        if !self.setup.settings.has_origins {
            return self.book(partition).commit(offset, offset);
        }
        let origin = call.origins.get(partition).copied().unwrap_or_default();
        let is_unstarted = |book: &Book| book.recreations == 0 && book.record.is_none();
        let most = if self.setup.has_added && is_unstarted(&self.books[1].lock()) {
            1
        } else {
            2
        };
        if origin.topic_id.is_none() || origin.partitions.is_none_or(|it| it > most) {
            return Err(format!("origin: {offset} is committed with {origin:?}"));
        }
        self.book(partition).commit_with(offset, origin)
    }
}

impl OffsetStore for Servers {
    fn fetch(&self, partitions: &[TopicPartition], _: &OffsetCall) -> Result<StoredOffsets, Error> {
        if self.setup.settings.has_origins {
            return Ok(self.offsets_with_origins(partitions));
        }
        let stored = |partition: &TopicPartition| {
            Some((
                partition.clone(),
                StartOffset::At(self.book(partition).stored?),
            ))
        };
        Ok(partitions.iter().filter_map(stored).collect())
    }

    fn commit(
        &self,
        offsets: &[(TopicPartition, i64)],
        call: &OffsetCall,
    ) -> Result<Vec<Result<(), Error>>, Error> {
        let refusals = self.faults.lock().commits;
        self.faults.lock().commits = refusals.saturating_sub(1);
        // Every second refused commit is stored nevertheless, as after a lost response.
        if refusals.is_multiple_of(2) {
            offsets
                .iter()
                .for_each(|(partition, offset)| self.check(self.store(partition, *offset, call)));
        }
        reach(Point::Commit);
        let result = |(partition, _): &(TopicPartition, i64)| match refusals {
            0 => Ok(()),
            _ => Err(refusal(partition, ErrorCode::RequestTimedOut)),
        };
        Ok(offsets.iter().map(result).collect())
    }
}

impl GroupSession for Servers {
    fn id(&self) -> Option<i64> {
        Some(1)
    }

    fn is_leased(&self, _: i64) -> bool {
        reach(Point::Lease);
        let mut faults = self.faults.lock();
        faults.has_lacked_lease |= !faults.is_leased;
        faults.is_leased
    }

    fn topics(&self, _: &StopSignal) -> Result<Vec<String>, Error> {
        Ok(Vec::new())
    }

    fn partitions(&self, _: &[String], _: &StopSignal) -> Result<Sightings, Error> {
        Ok(Sightings::default())
    }

    fn start_limit(&self, _: Instant) {}

    fn lift_limit(&self) {}

    fn requests_cancelled(&self) -> StopSignal {
        self.cancel.signal()
    }

    fn close(&self) {}
}

/// One of two brokers. It computes each response at once, and the response can then be late.
///
/// It has a fetch session if its logs have message format 2.
pub(super) struct ModelBroker {
    pub(super) id: usize,
    pub(super) servers: Arc<Servers>,
    pub(super) session: Mutex<Vec<SessionPartition>>,
}

/// A requested partition, and the end of its log in the last response.
type SessionPartition = (FetchPartition, Option<i64>);

impl ModelBroker {
    /// Returns the body of a response in version 4, and whether it has an error or messages.
    ///
    /// `session` gets the changes of the request. The response omits the partitions that have not changed since.
    fn response(
        &self,
        request: &FetchRequest,
        session: &mut Vec<SessionPartition>,
        reply: Reply,
    ) -> (Vec<u8>, bool) {
        let is_incremental = request.metadata.is_incremental();
        session
            .retain(|(it, _)| is_incremental && !request.forgotten.contains(&it.topic_partition));
        for wanted in &request.partitions {
            let mut known = session.iter_mut().map(|(it, _)| it);
            match known.find(|it| it.topic_partition == wanted.topic_partition) {
                Some(known) => known.clone_from(wanted),
                None => session.push((wanted.clone(), None)),
            }
        }
        let (mut partitions, mut has_data) = (Vec::new(), false);
        for (wanted, reported) in session {
            let mut partition = Vec::new();
            let is_data = self.respond(wanted, reply, &mut partition);
            let end = self.servers.book(&wanted.topic_partition).log.end;
            // The error code follows the number of the partition. A response with an error reports no end.
            let end = (partition[4..6] == [0, 0]).then_some(end);
            if std::mem::replace(reported, end) != end || is_data {
                partitions.push(partition);
            }
            has_data |= is_data;
        }
        // The throttle time, and the topic `t`.
        let front = b"\0\0\0\0\0\0\0\x01\0\x01t";
        let body = [&front[..], &length(&partitions), &partitions.concat()];
        (body.concat(), has_data)
    }

    /// Appends a partition of a response in version 4 to `body`. Returns whether it has an error or messages.
    fn respond(&self, wanted: &FetchPartition, reply: Reply, body: &mut Vec<u8>) -> bool {
        let mut book = self.servers.book(&wanted.topic_partition);
        let error: i16 = match book.log.contains(wanted.fetch_offset) {
            _ if book.log.leader != self.id => 6,
            is_within => i16::from(!is_within),
        };
        let count = match reply {
            _ if error != 0 => 0,
            Reply::Withheld if self.servers.setup.is_tiered => 0,
            Reply::Entries(count) => count,
            Reply::Garbled => 1,
            Reply::Broken | Reply::Withheld => 4,
        };
        let has_parts = self.servers.setup.has_parts && count > 1;
        let (mut set, aborted) = book
            .log
            .read(wanted.fetch_offset, if has_parts { 20 } else { count });
        if let Some(last) = set.last_mut().filter(|_| reply == Reply::Garbled) {
            *last ^= 2;
            book.is_disturbed |= std::mem::replace(&mut book.was_garbled, true);
        }
        body.extend(wanted.topic_partition.partition().to_be_bytes());
        body.extend(error.to_be_bytes());
        body.extend(book.log.end.to_be_bytes().repeat(2));
        body.extend(length(&aborted));
        for first in aborted {
            body.extend([PRODUCER.to_be_bytes(), first.to_be_bytes()].concat());
        }
        body.extend(length(&set));
        body.extend_from_slice(&set);
        error != 0 || !set.is_empty()
    }
}

impl LeaderConnection for ModelBroker {
    fn begin_fetch<'a>(
        &'a self,
        session: &'a mut FetchSession,
        wanted: &FetchRequest,
    ) -> Result<Box<dyn ArrivingResponse + 'a>, Error> {
        let reply = self.servers.faults.lock().reply;
        let has_session = self.servers.setup.format == MessageFormat::V2;
        let request = &session.request(if has_session { 7 } else { 4 }, wanted);
        let (mut body, has_data) = self.response(request, &mut self.session.lock(), reply);
        let absence = if request.metadata.is_incremental() {
            Absence::Unchanged
        } else {
            Absence::Unexpected
        };
        if !has_data {
            // Without a round trip, a request that does not wait would stop the clock.
            simulator::sleep(request.max_wait + Duration::from_micros(100));
            *self.servers.long_polls.lock() +=
                usize::from(request.max_wait == Duration::from_millis(100));
        }
        reach(Point::Response);
        let size = body.len();
        let is_broken = reply == Reply::Broken;
        body.truncate(size - if is_broken { 3 } else { 0 });
        session.handle_response(&FetchResponse {
            session_id: (has_session && !is_broken).then_some(1),
            ..FetchResponse::default()
        });
        let body = Reader::of_frame(Cursor::new(body), size);
        let mut response = ReplayedResponse::new(4, FETCH_SIZE, body)?;
        // A part is split off only if less than an eighth of it must be copied.
        let has_parts = self.servers.setup.has_parts;
        response.part_size = has_parts.then(|| 9 * self.servers.books[0].lock().log.entry_size);
        response.on_part = Box::new(|_| reach(Point::Part));
        response.absence = absence;
        Ok(Box::new(response))
    }

    fn fetch_alone(&self, request: &FetchRequest) -> Result<FetchResponse, Error> {
        let (body, _) = self.response(request, &mut Vec::new(), Reply::Withheld);
        reach(Point::Lookup);
        Ok(FetchResponse::decode(4, &mut Reader::new(&body)).unwrap())
    }

    /// All messages are in tiered storage.
    fn local_starts(
        &self,
        partitions: &[&TopicPartition],
    ) -> Result<Vec<Result<i64, Error>>, Error> {
        let partitions: Vec<_> = partitions.iter().map(|it| (*it, None)).collect();
        self.list_offsets(&partitions, OffsetTime::Latest, IsolationLevel::default())
    }

    fn list_offsets(
        &self,
        partitions: &[(&TopicPartition, Option<i32>)],
        time: OffsetTime,
        _: IsolationLevel,
    ) -> Result<Vec<Result<i64, Error>>, Error> {
        let offset = |(partition, _): &(&TopicPartition, _)| match &self.servers.book(partition).log
        {
            log if log.leader != self.id => Err(refusal(partition, ErrorCode::NotLeaderOrFollower)),
            log if time == OffsetTime::Earliest => Ok(log.start),
            log => Ok(log.end),
        };
        let offsets = partitions.iter().map(offset).collect();
        reach(Point::Lookup);
        Ok(offsets)
    }

    fn topic_ids(
        &self,
        topics: Vec<String>,
    ) -> Result<BTreeMap<String, Result<Option<TopicId>, ErrorCode>>, Error> {
        let id = self.servers.books[0].lock().topic_id();
        reach(Point::Lookup);
        Ok(topics.into_iter().map(|it| (it, Ok(id))).collect())
    }

    fn epoch_end_offsets(
        &self,
        request: &OffsetForLeaderEpochRequest,
    ) -> Result<OffsetForLeaderEpochResponse, Error> {
        let end = |wanted: &EpochOfPartition| {
            let log = &self.servers.book(&wanted.topic_partition).log;
            EpochEndOffset {
                topic_partition: wanted.topic_partition.clone(),
                error: (log.leader != self.id).then_some(ErrorCode::NotLeaderOrFollower),
                leader_epoch: Some(wanted.leader_epoch),
                end_offset: Some(log.end_of_leader_epoch(wanted.leader_epoch)),
            }
        };
        let partitions = request.partitions.iter().map(end).collect();
        reach(Point::Lookup);
        Ok(OffsetForLeaderEpochResponse {
            throttle_time: None,
            partitions,
        })
    }

    fn needs_connection(&self) -> bool {
        false
    }

    fn may_have_tiered_storage(&self) -> bool {
        self.servers.setup.is_tiered
    }
}

fn length<T>(items: &[T]) -> [u8; 4] {
    u32::try_from(items.len()).unwrap().to_be_bytes()
}

pub(super) fn address() -> BrokerAddress {
    BrokerAddress::new("broker", 9092)
}

fn refusal(partition: &TopicPartition, code: ErrorCode) -> Error {
    Error::Partition {
        address: address(),
        api: "any",
        topic_partition: partition.clone(),
        code,
    }
}
