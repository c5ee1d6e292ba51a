//! Passes responses to a fetcher's sink in smaller parts than it requests.

use crate::protocol::{ArrivingSet, FetchSink, PartitionHeader, Reader, read_fetch_response};

pub(super) struct SmallParts {
    part_size: usize,
    /// The number of parts that the sink has split off.
    pub(super) parts: usize,
}

impl SmallParts {
    pub(super) fn new(part_size: usize) -> Self {
        Self {
            part_size,
            parts: 0,
        }
    }

    /// Passes a response with the message set of `orders/0` to `sink`.
    pub(super) fn respond(&mut self, sink: &mut dyn FetchSink, high_watermark: i64, set: &[u8]) {
        // Throttle time, one topic, one partition without an error.
        let header = b"\0\0\0\0\0\0\0\x01\0\x06orders\0\0\0\x01\0\0\0\0\0\0";
        let size = u32::try_from(set.len()).unwrap().to_be_bytes();
        let body = [header, &high_watermark.to_be_bytes()[..], &size, set].concat();
        let mut sink = Sink { sink, of: self };
        read_fetch_response(3, usize::MAX, &mut Reader::new(&body), &mut sink).unwrap();
    }
}

struct Sink<'a> {
    sink: &'a mut dyn FetchSink,
    of: &'a mut SmallParts,
}

impl FetchSink for Sink<'_> {
    fn buffer(
        &mut self,
        topic: &str,
        partition: i32,
        header: &PartitionHeader,
        size: usize,
    ) -> ArrivingSet {
        let mut set = self.sink.buffer(topic, partition, header, size);
        set.part_size = set.part_size.map(|_| self.of.part_size);
        set
    }

    fn part(
        &mut self,
        topic: &str,
        partition: i32,
        header: &PartitionHeader,
        set: &mut ArrivingSet,
    ) {
        let size = set.received().len();
        self.sink.part(topic, partition, header, set);
        self.of.parts += usize::from(set.received().len() < size);
    }

    fn partition(
        &mut self,
        topic: &str,
        partition: i32,
        header: PartitionHeader,
        set: ArrivingSet,
    ) {
        self.sink.partition(topic, partition, header, set);
    }
}
