//! The offsets that a job must read, or has read.

use std::ops::Range;

use crate::protocol::known_range;

/// Ranges of offsets that are sorted, not empty, and do not touch each other.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct OffsetRanges(Vec<Range<i64>>);

impl OffsetRanges {
    /// Adds `range`, and merges it with each range that it touches.
    pub(crate) fn add(&mut self, mut range: Range<i64>) {
        if range.is_empty() {
            return;
        }
        let first = self.0.partition_point(|it| it.end < range.start);
        let after = self.0.partition_point(|it| it.start <= range.end);
        for touched in self.0.drain(first..after) {
            range = range.start.min(touched.start)..range.end.max(touched.end);
        }
        self.0.insert(first, range);
    }

    /// Returns the parts that are within `bounds`.
    pub(crate) fn within(&self, bounds: Range<i64>) -> impl Iterator<Item = Range<i64>> {
        let first = self.0.partition_point(|it| it.end <= bounds.start);
        let rest = known_range(&self.0, first..).iter();
        rest.map(move |it| it.start.max(bounds.start)..it.end.min(bounds.end))
            .take_while(|it| !it.is_empty())
    }

    /// Returns the parts of `bounds` that no range covers.
    pub(super) fn missing_from(&self, bounds: Range<i64>) -> Vec<Range<i64>> {
        let (mut missing, mut start) = (Vec::new(), bounds.start);
        for covered in self.within(bounds.clone()) {
            missing.push(start..covered.start);
            start = covered.end;
        }
        missing.push(start..bounds.end);
        missing.retain(|it| !it.is_empty());
        missing
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Range<i64>> {
        self.0.iter().cloned()
    }

    /// Returns the smallest range that covers all. `None` if there are none.
    pub(crate) fn span(&self) -> Option<Range<i64>> {
        Some(self.0.first()?.start..self.0.last()?.end)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Extend<Range<i64>> for OffsetRanges {
    fn extend<T: IntoIterator<Item = Range<i64>>>(&mut self, ranges: T) {
        ranges.into_iter().for_each(|range| self.add(range));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merges_ranges_that_touch_or_overlap() {
        let mut ranges = OffsetRanges::default();
        ranges.extend([20..30, 0..5, 40..40, 50..60, 5..8, 25..52, 10..12]);
        assert_eq!(Vec::from_iter(ranges.iter()), [0..8, 10..12, 20..60]);
        assert_eq!(Vec::from_iter(ranges.within(7..21)), [7..8, 10..12, 20..21]);
        assert_eq!(ranges.within(12..20).count(), 0);
        assert_eq!(ranges.missing_from(5..70), [8..10, 12..20, 60..70]);
    }
}
