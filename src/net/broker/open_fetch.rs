//! Reads the response to a fetch one partition at a time.

use std::time::{Duration, Instant};

use crate::error::Error;
use crate::net::broker::fetch_session::FetchSession;
use crate::net::broker::request_channel::Call;
use crate::protocol::{ArrivingPartition, ArrivingSet, FetchDecoder, FetchRequest, Reader};
use crate::sync;

/// The longest time between two parts of a message set. A thin link needs minutes for a part of the usual size.
const PART_INTERVAL: Duration = Duration::from_millis(250);

/// A response while it arrives. This is an [`OpenFetch`], except in tests.
///
/// After an error, the partitions and parts before it stay valid.
pub(crate) trait ArrivingResponse {
    /// Reads the next partition up to its message set. Returns `None` at the end of the response.
    fn next_partition(&mut self) -> Result<Option<ArrivingPartition>, Error>;

    /// Reads the message set of that partition into `set`. Returns `true` after a part, and `false` at its end.
    fn read_part(&mut self, set: &mut ArrivingSet) -> Result<bool, Error>;

    /// Returns what it means if the complete response lacks a partition.
    fn absence(&self) -> Absence;
}

/// What it means if a response lacks a requested partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Absence {
    /// A response to a full request must contain every partition, so a missing one is a fault of the broker.
    Unexpected,
    /// The partition has no new messages and the same high watermark. Only within a fetch session.
    Unchanged,
    /// The client is over its quota, so the broker sent no partitions, as from 2.0 on.
    Throttled,
}

/// The response on the connection of a `SimpleConsumer`. Dropping it before its end closes the connection.
pub(crate) struct OpenFetch<'a> {
    pub(super) call: Call<'a>,
    pub(super) session: &'a mut FetchSession,
    pub(super) body: Reader<'static>,
    pub(super) decoder: FetchDecoder,
    /// When the next part is due. `None` until the first read after a part.
    pub(super) next_part: Option<Instant>,
}

impl ArrivingResponse for OpenFetch<'_> {
    fn next_partition(&mut self) -> Result<Option<ArrivingPartition>, Error> {
        let (channel, body) = (&mut self.call.channel, &mut self.body);
        let next = channel.read::<FetchRequest, _>(body, |it| self.decoder.next_partition(it))?;
        match &next {
            Some(it) if it.header.preferred_read_replica.is_some() => self.session.require_leader(),
            Some(_) => {}
            None => channel.end_response::<FetchRequest>(body),
        }
        Ok(next)
    }

    fn read_part(&mut self, set: &mut ArrivingSet) -> Result<bool, Error> {
        let (channel, body) = (&mut self.call.channel, &mut self.body);
        let is_due = || {
            let now = sync::now();
            now >= *self.next_part.get_or_insert(now + PART_INTERVAL)
        };
        let is_part = self.decoder.unread_bytes > 0
            && channel
                .read::<FetchRequest, _>(body, |it| self.decoder.read_part(it, set, is_due))?;
        self.next_part.take_if(|_| is_part);
        Ok(is_part)
    }

    // Refinements and helpers.

    fn absence(&self) -> Absence {
        if !self.decoder.has_partition && !self.body.throttle_time().is_zero() {
            Absence::Throttled
        } else if self.session.was_incremental() {
            Absence::Unchanged
        } else {
            Absence::Unexpected
        }
    }
}
