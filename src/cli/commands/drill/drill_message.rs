//! The values of the messages, each of which names its partition and offset.

use memchr::memmem;

pub(super) const TOPIC: &str = "orders";

pub(super) const PARTITIONS: usize = 6;

/// Length of a value. A few dozen must fill a pipe, so that the drill can delay a fast program.
const VALUE_BYTES: usize = 1000;

const PREFIX: &str = "order-";

/// The place of a message in the topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DrillMessage {
    pub(super) partition: usize,
    pub(super) offset: usize,
}

impl DrillMessage {
    /// Returns the first message whose value is in `line`.
    pub(super) fn in_line(line: &[u8]) -> Option<Self> {
        memmem::find_iter(line, PREFIX).find_map(|start| {
            let name = line.get(start + PREFIX.len()..)?.get(..7)?;
            let (partition, offset) = str::from_utf8(name).ok()?.split_once('-')?;
            Some(Self {
                partition: partition.parse().ok().filter(|it| *it < PARTITIONS)?,
                offset: offset.parse().ok()?,
            })
        })
    }

    /// Returns its number in the ledger. All partitions have the same length.
    pub(super) fn number(self) -> usize {
        self.offset * PARTITIONS + self.partition
    }

    pub(super) fn of_number(number: usize) -> Self {
        Self {
            partition: number % PARTITIONS,
            offset: number / PARTITIONS,
        }
    }

    pub(super) fn value(self) -> String {
        let name = format!("{PREFIX}{}-{:05}", self.partition, self.offset);
        format!("{name:.<VALUE_BYTES$}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_a_value_among_any_other_bytes() {
        let id = DrillMessage::of_number(411 * PARTITIONS + 2);
        let value = id.value();
        assert!(value.starts_with("order-2-00411.") && value.len() == VALUE_BYTES);
        let around: [(&[u8], &[u8]); 4] = [
            (b"", b""),
            (b"orders/2 7: ", b"\r"),
            (b"\xff\0order-order-1-", b"\xfe"),
            (b"{\"value\":\"", b"\",\"next\":\"order-3-00001\"}"),
        ];
        for (before, after) in around {
            let line = [before, value.as_bytes(), after].concat();
            assert_eq!(DrillMessage::in_line(&line), Some(id));
        }
    }

    #[test]
    fn ignores_other_lines() {
        for line in ["", "411", "order-2-0041", "order-6-00411", "order-2-0x411"] {
            assert_eq!(DrillMessage::in_line(line.as_bytes()), None, "{line}");
        }
    }
}
