//! Decodes a Fetch response while it arrives.

use std::mem;
use std::ops::Range;
use std::time::Duration;

use crate::error::ErrorCode;
use crate::protocol::decode_error::DecodeError;
use crate::protocol::fetch::PartitionHeader;
use crate::protocol::field::{Field, read_topic};
use crate::protocol::known_range::known_range;
use crate::protocol::message_set::{Arrival, FRAMING, is_one_entry};
use crate::protocol::reader::{Reader, THROTTLE_TIME};

/// The first version whose responses may contain one message above all limits (KIP-74).
pub(crate) const FIRST_WITH_ONE_MESSAGE: i16 = 3;

/// Receives each partition of a Fetch response as soon as it is decoded.
pub(crate) trait FetchSink {
    /// Returns a buffer for a message set, which according to the broker has `size` bytes.
    ///
    /// A used buffer is faster than an empty one, since it needs no zeroing. It grows while bytes arrive, so the sink
    /// need not trust `size`.
    fn buffer(
        &mut self,
        topic: &str,
        partition: i32,
        header: &PartitionHeader,
        size: usize,
    ) -> ArrivingSet;

    /// Returns whether the next [`part`](Self::part) is due before it has its size. Called after each read.
    fn is_part_due(&mut self) -> bool {
        false
    }

    /// Receives an incomplete `message_set` that has reached its [`part_size`](ArrivingSet::part_size), or is due.
    ///
    /// The sink can split off its front, or raise the size. Otherwise the next call is [`partition`](Self::partition).
    fn part(&mut self, _: &str, _: i32, _: &PartitionHeader, _message_set: &mut ArrivingSet) {}

    /// Receives a partition, with the rest of its message set.
    fn partition(
        &mut self,
        topic: &str,
        partition: i32,
        header: PartitionHeader,
        message_set: ArrivingSet,
    );
}

/// The buffer for a message set, and the checks to run while its bytes are in the CPU's cache.
#[derive(Default)]
pub(crate) struct ArrivingSet {
    pub(crate) bytes: Vec<u8>,
    /// The position of the received bytes in `bytes`.
    pub(crate) range: Range<usize>,
    pub(crate) arrival: Option<Arrival>,
    /// The size at which the sink receives a part of the set. `None` if it needs the complete set.
    pub(crate) part_size: Option<usize>,
}

impl ArrivingSet {
    pub(crate) fn received(&self) -> &[u8] {
        known_range(&self.bytes, self.range.clone())
    }

    /// Returns the received bytes.
    pub(crate) fn into_vec(mut self) -> Vec<u8> {
        self.bytes.truncate(self.range.end);
        self.bytes.drain(..self.range.start.min(self.bytes.len()));
        self.bytes
    }

    /// Moves the bytes after the first `size` to `buffer`. Returns the old buffer, and the range of the first bytes.
    pub(crate) fn split_off(
        &mut self,
        size: usize,
        mut buffer: Vec<u8>,
    ) -> (Vec<u8>, Range<usize>) {
        let rest = known_range(self.received(), size..);
        let (start, end) = (self.range.start, self.range.start + rest.len());
        buffer.resize(buffer.len().max(end), 0);
        if let Some(target) = buffer.get_mut(start..end) {
            target.copy_from_slice(rest);
        }
        self.range.end = end;
        (mem::replace(&mut self.bytes, buffer), start..start + size)
    }

    /// Returns how many bytes the current part lacks. `None` if the sink wants no more parts.
    fn missing_in_part(&self) -> Option<usize> {
        let missing = self.part_size?.checked_sub(self.range.len())?;
        (missing > 0).then_some(missing)
    }

    /// Reads and checks the next `size` bytes, or fewer once a part `is_due`. Returns their number.
    fn read(
        &mut self,
        body: &mut Reader<'_>,
        size: usize,
        mut is_due: impl FnMut() -> bool,
    ) -> Result<usize, DecodeError> {
        let Range { start, end } = &mut self.range;
        let before = *end;
        self.bytes.resize(self.bytes.len().max(*end), 0);
        let mut check = |front: &[u8]| {
            if let Some(arrival) = &mut self.arrival {
                arrival.advance(known_range(front, *start..));
            }
            !is_due()
        };
        body.fill_from(end, "message_set", size, &mut self.bytes, Some(&mut check))?;
        Ok(*end - before)
    }
}

/// The fields of a Fetch response before its partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FetchResponseHeader {
    /// `None` in version 0.
    pub(crate) throttle_time: Option<Duration>,
    /// The error of the whole request. From version 7 on.
    pub(crate) error: Option<ErrorCode>,
    /// `None` without a session, and before version 7.
    pub(crate) session_id: Option<i32>,
}

/// Decodes a Fetch response, passes each partition to `sink`, and returns the header.
///
/// No message set may have more than `most` bytes, except one with a single message. After an error, the partitions
/// that the sink has received are valid.
pub(super) fn read_fields(
    most: usize,
    body: &mut Reader<'_>,
    sink: &mut dyn FetchSink,
) -> Result<FetchResponseHeader, DecodeError> {
    let version = body.version;
    let mut header = FetchResponseHeader::default();
    if version >= 1 {
        header.throttle_time = Some(body.milliseconds(THROTTLE_TIME)?);
    }
    if version >= 7 {
        header.error = ErrorCode::from_wire(body.i16("error_code")?);
        header.session_id = Some(body.i32("session_id")?).filter(|id| *id != 0);
    }
    let mut limit = SetLimit {
        most,
        allows_one_message: version >= FIRST_WITH_ONE_MESSAGE,
    };
    for _ in 0..body.length("topics")? {
        let topic = read_topic(body)?;
        for _ in 0..body.length("partitions")? {
            read_partition(&topic, &mut limit, body, sink)?;
        }
        body.tags()?;
    }
    body.tags()?;
    Ok(header)
}

/// The maximum size of a message set.
struct SetLimit {
    most: usize,
    /// Whether one larger message is still allowed.
    allows_one_message: bool,
}

impl SetLimit {
    /// Accepts one oversized set per response, if it is a single message. `front` begins the set.
    fn allow_larger(&mut self, front: &[u8], size: usize) -> Result<(), DecodeError> {
        if mem::take(&mut self.allows_one_message) && is_one_entry(front, size) {
            return Ok(());
        }
        Err(DecodeError::Oversized {
            field: "message_set",
            size,
            most: self.most,
        })
    }
}

fn read_partition(
    topic: &str,
    limit: &mut SetLimit,
    body: &mut Reader<'_>,
    sink: &mut dyn FetchSink,
) -> Result<(), DecodeError> {
    let partition = body.i32("partition")?;
    let header = PartitionHeader::read("header", body)?;
    let size = body.length("message_set")?;
    let mut set = sink.buffer(topic, partition, &header, size);
    // These brokers send a message of any size, so the sink must not report one as too large.
    if body.version >= FIRST_WITH_ONE_MESSAGE
        && let Some(arrival) = &mut set.arrival
    {
        arrival.limit_entries(usize::MAX);
    }
    let mut left = size;
    if size > limit.most {
        left -= set.read(body, size.min(FRAMING), || false)?;
        limit.allow_larger(set.received(), size)?;
    }
    loop {
        let wanted = set.missing_in_part().map_or(left, |it| it.min(left));
        left -= set.read(body, wanted, || sink.is_part_due())?;
        if left == 0 {
            break;
        }
        sink.part(topic, partition, &header, &mut set);
    }
    sink.partition(topic, partition, header, set);
    body.tags()
}
