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
    /// The messages whose results would survive a kill. Only a [`Sink`] that buffers needs this.
    pub(super) stored: BTreeSet<Place>,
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

    /// Records a fault that can take partitions from a member without a commit, until `end`.
    pub(super) fn excuse_until(&mut self, end: Instant) {
        self.may_overlap_until = self.may_overlap_until.max(Some(end));
        self.may_repeat = true;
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

    fn finish(&mut self, place: Place, stream: StreamId, may_repeat: bool) {
        let index = self.running.iter().position(|it| *it == (place.0, stream));
        self.running.remove(index.unwrap());
        let may_repeat = may_repeat || self.ending_loops.contains(&stream.0);
        self.finished.insert(place, may_repeat);
    }
}

/// Receives the results of the handlers. `()` drops them.
pub(super) trait Sink: Send + Sync + 'static {
    fn on_begin(&self, _place: Place) {}

    fn put(&self, _places: &[Place]) {}

    /// Runs after each handler of [`Call::Batch`].
    fn after_batch(&self, _stream: &mut MessageStream) {}

    /// Whether a rebalance can repeat finished messages, because the program has not committed them.
    fn may_repeat(&self) -> bool {
        false
    }
}

impl Sink for () {}

/// Joins the group, and handles messages until the shutdown.
pub(super) fn run(
    connector: &ConsumerConnector,
    program: Program,
    start: usize,
    ledger: &Arc<Mutex<Ledger>>,
    sink: &Arc<impl Sink>,
) {
    let streams = loop {
        match connector.create_message_streams([(TOPIC, program.streams)]) {
            Ok(streams) => break streams.into_values().flatten(),
            Err(Error::Closed) => return,
            Err(_) => sleep(seconds(1)),
        }
    };
    let readers = Vec::from_iter(streams.enumerate().map(|(number, stream)| {
        let (ledger, sink) = (Arc::clone(ledger), Arc::clone(sink));
        spawn(move || read(stream, program, (start, number), &ledger, &*sink).unwrap())
    }));
    readers.into_iter().for_each(|it| it.join().unwrap());
}

fn read(
    mut stream: MessageStream,
    program: Program,
    id: StreamId,
    ledger: &Mutex<Ledger>,
    sink: &impl Sink,
) -> Result<(), StreamError> {
    let handle = |batch: &[Message]| {
        let places = Vec::from_iter(batch.iter().map(|it| (it.partition(), it.offset())));
        places.iter().for_each(|it| sink.on_begin(*it));
        let slow = places
            .iter()
            .filter_map(|it| ledger.lock().begin(*it, id))
            .max();
        sleep(slow.unwrap_or(program.work));
        sink.put(&places);
        // `process_concurrently` repeats what it has finished after a message that could not start.
        let may_repeat = program.call == Call::Concurrent || sink.may_repeat();
        for place in places {
            ledger.lock().finish(place, id, may_repeat);
        }
        Ok(())
    };
    let limits = BatchLimits {
        wait: seconds(2),
        ..1000.into()
    };
    match program.call {
        Call::Loop => stream.try_for_each(|it| handle(&[it?])),
        Call::Batches => stream.process_batches(limits, handle),
        Call::Batch => {
            while stream.process_batch(limits, handle)?.is_some() {
                sink.after_batch(&mut stream);
            }
            Ok(())
        }
        Call::Concurrent => stream.process_concurrently(3, |it| handle(std::slice::from_ref(it))),
    }
}
