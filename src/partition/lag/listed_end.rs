//! The end of a log that the member does not fetch at present.
//!
//! Each fetch response has the high watermark, but a partition with a full queue or a pause gets no response. The
//! member then *lists* the end with the request ListOffsets. Only the statistics read the result: the rules of fetching
//! need the end that came with the messages.

/// The high watermark from a lookup, until a fetch returns a newer one.
#[derive(Debug, Default)]
pub(crate) struct ListedEnd {
    offset: Option<i64>,
    /// Increases whenever the member learns the end, so that a lookup from before cannot overwrite it.
    version: u64,
    /// Whether a fetch response has covered the partition since the last `begin_interval`.
    was_fetched: bool,
}

/// What was known of the end when a lookup began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EndTicket(u64);

impl ListedEnd {
    /// Begins the next interval. Returns the ticket for a lookup if the last interval had no fetch response.
    pub(crate) fn begin_interval(&mut self) -> Option<EndTicket> {
        let ticket = (!self.was_fetched).then_some(EndTicket(self.version));
        self.was_fetched = false;
        ticket
    }

    /// Records the result of a lookup, unless a fetch or another lookup has returned the end since its `ticket`.
    pub(crate) fn on_listed(&mut self, ticket: EndTicket, offset: i64) {
        if ticket == EndTicket(self.version) {
            self.replace(Some(offset));
        }
    }

    /// Records a fetch response. It has no `high_watermark` if a fetch session omits an unchanged partition.
    pub(in crate::partition) fn on_fetched(&mut self, high_watermark: Option<i64>) {
        self.was_fetched = true;
        if high_watermark.is_some() {
            self.forget();
        }
    }

    /// Discards the end, and the result of any lookup that is under way.
    pub(in crate::partition) fn forget(&mut self) {
        self.replace(None);
    }

    pub(in crate::partition) fn offset(&self) -> Option<i64> {
        self.offset
    }

    fn replace(&mut self, offset: Option<i64>) {
        self.offset = offset;
        self.version += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_interval_without_a_response_needs_a_lookup() {
        let mut end = ListedEnd::default();
        end.on_fetched(None);
        assert_eq!(end.begin_interval(), None);
        assert!(end.begin_interval().is_some());
    }

    #[test]
    fn a_fetched_end_replaces_the_listed_one() {
        let mut end = ListedEnd::default();
        let ticket = end.begin_interval().unwrap();
        end.on_listed(ticket, 10);
        end.on_fetched(None);
        assert_eq!(end.offset(), Some(10));
        end.on_fetched(Some(8));
        assert_eq!(end.offset(), None);
    }

    #[test]
    fn a_result_after_a_fetch_changes_nothing() {
        let mut end = ListedEnd::default();
        let late = end.begin_interval().unwrap();
        end.on_fetched(Some(8));
        end.begin_interval();
        end.on_listed(late, 10);
        assert_eq!(end.offset(), None);
    }

    #[test]
    fn a_result_after_that_of_a_later_lookup_changes_nothing() {
        let mut end = ListedEnd::default();
        let late = end.begin_interval().unwrap();
        let next = end.begin_interval().unwrap();
        end.on_listed(next, 20);
        end.on_listed(late, 10);
        assert_eq!(end.offset(), Some(20));
    }
}
