//! Remembers where a partition without a stored offset has started.

/// The start of a partition whose next owner would choose a later one, by `auto.offset.reset=largest`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FirstStart {
    /// The lowest position so far, also in earlier assignments.
    offset: Option<i64>,
    /// Whether the application has chosen the start, as one with its own offset store does.
    is_explicit: bool,
}

impl FirstStart {
    /// Returns the offset that the next owner needs. `None` if the application chooses the starts.
    pub(crate) fn unstored(&self) -> Option<i64> {
        self.offset.filter(|_| !self.is_explicit)
    }

    /// Returns where to start after a lookup has `found` an offset. An earlier start replaces the end of the log.
    pub(super) fn choose(&mut self, found: i64, is_end: bool) -> i64 {
        let earlier = self.offset.filter(|it| is_end && *it < found);
        *self.offset.insert(earlier.unwrap_or(found))
    }

    /// Records a seek from the position `returned`. Before the first message, it replaces the start.
    pub(super) fn on_seek(&mut self, returned: Option<i64>, offset: i64) {
        if returned <= self.offset {
            (self.offset, self.is_explicit) = (Some(offset), true);
        }
    }

    /// Follows a seek or a truncation to an earlier offset.
    pub(super) fn on_move(&mut self, offset: i64) {
        self.offset = self.offset.min(Some(offset));
    }
}
