//! Passes responses to a fetcher in smaller parts than it requests.

use crate::error::Error;
use crate::fetch::tests::{PlannedFetch, ReplayedResponse};
use crate::protocol::Reader;

pub(super) struct SmallParts {
    part_size: usize,
    /// The number of parts that the fetcher has split off.
    pub(super) parts: usize,
}

impl SmallParts {
    pub(super) fn new(part_size: usize) -> Self {
        Self {
            part_size,
            parts: 0,
        }
    }

    /// Responds to `plan` with the message set of `orders/0`.
    pub(super) fn respond(
        &mut self,
        plan: PlannedFetch,
        high_watermark: i64,
        set: &[u8],
    ) -> Result<usize, Error> {
        // Throttle time, one topic, one partition without an error.
        let header = b"\0\0\0\0\0\0\0\x01\0\x06orders\0\0\0\x01\0\0\0\0\0\0";
        let size = u32::try_from(set.len()).unwrap().to_be_bytes();
        let body = [header, &high_watermark.to_be_bytes()[..], &size, set].concat();
        let mut response = ReplayedResponse::new(3, usize::MAX, Reader::new(&body))?;
        response.part_size = Some(self.part_size);
        response.on_part = Box::new(|is_split| self.parts += usize::from(is_split));
        plan.receive(&mut response)
    }
}
