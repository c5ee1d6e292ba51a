//! The application of a member, and the record of all handlers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;

use crate::tests::handover_checker::history::{Call, Program};
use crate::tests::kit::*;
use crate::{BatchLimits, Error, Message, StreamError};

/// A partition and an offset.
pub(super) type Place = (i32, i64);

/// The number of a member's start, and of one of its streams.
type StreamId = (usize, usize);

/// What the handlers of all members have done.
#[derive(Default)]
pub(super) struct Ledger {
    /// The messages whose first handler is slow.
    pub(super) slow: BTreeMap<Place, Duration>,
    /// The partition of each message in a running handler or batch.
    running: Vec<(i32, StreamId)>,
    /// The finished messages, and whether each may come again without a fault.
    pub(super) finished: BTreeMap<Place, bool>,
    /// The starts of the members whose loops are shutting down. That waits only two seconds for a message.
    pub(super) ending_loops: BTreeSet<usize>,
    /// Until this time, a lost session or a short wait can move a partition away from a running handler.
    pub(super) may_overlap_until: Option<Instant>,
    /// Whether such a fault, or a failed commit, has ever been possible.
    pub(super) may_repeat: bool,
    pub(super) failure: Option<String>,
}

impl Ledger {
    pub(super) fn fail(&mut self, failure: String) {
        self.failure.get_or_insert(failure);
    }

    /// Whether the member of that `start` has a message of the `partition` in a handler.
    pub(super) fn is_running(&self, partition: i32, start: usize) -> bool {
        self.running
            .iter()
            .any(|(it, stream)| *it == partition && stream.0 == start)
    }

    /// Records the start of a handler, and returns its time if it is slow.
    fn begin(&mut self, place: Place, stream: StreamId) -> Option<Duration> {
        let is_beside = |it: &(i32, StreamId)| {
            it.0 == place.0 && it.1 != stream && !self.ending_loops.contains(&it.1.0)
        };
        let may_overlap = self.may_overlap_until.is_some_and(|it| now() < it);
        if self.running.iter().any(is_beside) && !may_overlap {
            self.fail(format!("overlap: {place:?} starts during another handler"));
        }
        if self.finished.get(&place) == Some(&false) && !self.may_repeat {
            self.fail(format!("repeat: {place:?} comes again"));
        }
        self.running.push((place.0, stream));
        self.slow.remove(&place)
    }

    fn finish(&mut self, place: Place, stream: StreamId, call: Call) {
        let index = self.running.iter().position(|it| *it == (place.0, stream));
        self.running.remove(index.unwrap());
        // `process_concurrently` repeats what it has finished after a message that could not start.
        let may_repeat = call == Call::Concurrent || self.ending_loops.contains(&stream.0);
        self.finished.insert(place, may_repeat);
    }
}

/// Joins the group, and handles messages until the shutdown.
pub(super) fn run(
    connector: &ConsumerConnector,
    program: Program,
    start: usize,
    ledger: &Arc<Mutex<Ledger>>,
) {
    let streams = loop {
        match connector.create_message_streams([(TOPIC, program.streams)]) {
            Ok(streams) => break streams.into_values().flatten(),
            Err(Error::Closed) => return,
            Err(_) => sleep(seconds(1)),
        }
    };
    let readers = Vec::from_iter(streams.enumerate().map(|(number, stream)| {
        let ledger = Arc::clone(ledger);
        spawn(move || read(stream, program, (start, number), &ledger).unwrap())
    }));
    readers.into_iter().for_each(|it| it.join().unwrap());
}

fn read(
    mut stream: MessageStream,
    program: Program,
    id: StreamId,
    ledger: &Mutex<Ledger>,
) -> Result<(), StreamError> {
    let handle = |batch: &[Message]| {
        let places = Vec::from_iter(batch.iter().map(|it| (it.partition(), it.offset())));
        let slow = places
            .iter()
            .filter_map(|it| ledger.lock().begin(*it, id))
            .max();
        sleep(slow.unwrap_or(program.work));
        for place in places {
            ledger.lock().finish(place, id, program.call);
        }
        Ok(())
    };
    match program.call {
        Call::Loop => stream.try_for_each(|it| handle(&[it?])),
        Call::Batches => {
            let limits = BatchLimits {
                wait: seconds(2),
                ..1000.into()
            };
            stream.process_batches(limits, handle)
        }
        Call::Concurrent => stream.process_concurrently(3, |it| handle(std::slice::from_ref(it))),
    }
}
