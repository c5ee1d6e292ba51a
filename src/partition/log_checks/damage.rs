//! Confirms damage in a log, and finds the next valid entry after it. So a bad message stops only its partition.
//!
//! An *entry* is a message or a batch. After the application has skipped a damaged entry, the broker can still begin
//! its responses with that entry. Usually `after_damaged` finds the next valid entry in the same response.
//!
//! Otherwise we *search* for the first offset whose fetch does not return the damaged entry. For example, the position
//! is 100, and the broker returns the entry up to offset 108. The steps double, then we bisect, and we continue at 109:
//!
//! ```text
//! fetch at                   100  102  106  114  110  108  109
//! returns the damaged entry  yes  yes  yes  no   no   yes  no
//! ```
//!
//! During the search, the *position* (the next offset to deliver) stays at 100, and only the fetch offset moves.
//!
//! An entry can also be misplaced, with too small an offset, as the third in 4, 5, 2, 7. A broker searches by offset,
//! so a fetch at 6 can begin at 7. We remember the entry, because that response alone would look like a compacted log.

use crate::partition::ticket::Ticket;
use crate::protocol::{EntryHead, OuterEntries, known_range};

/// Maximum number of checksums per search, which limits the time for a malicious response.
const MAX_CHECKSUMS: usize = 100;

/// The damage found in a partition's log.
#[derive(Debug, Default)]
pub(crate) struct Damage {
    /// Offset at which corruption was found once.
    suspect: Option<i64>,
    /// An offset at which an entry is known to begin. An entry that overlaps it is damaged.
    entry_start: Option<i64>,
    /// The last damaged entry that was skipped, while responses may begin with it.
    skipped: Option<Box<SkippedEntry>>,
    /// The offset at which a misplaced entry was expected (6 in the example), and the reason to report.
    misplaced: Option<(i64, String)>,
}

impl Damage {
    /// Records corruption at `offset`. Returns whether it was found there before.
    ///
    /// Once is not enough: an incomplete entry or a race on the broker can look the same.
    pub(super) fn confirms(&mut self, offset: i64) -> bool {
        self.suspect.replace(offset) == Some(offset)
    }

    /// Whether an entry of the log is known to begin at `offset`.
    pub(crate) fn is_entry_start(&self, offset: i64) -> bool {
        self.entry_start == Some(offset)
    }

    /// Returns the usable part of a fetched message `set`, and the next fetch offset.
    ///
    /// `ticket` has the offset of the request. `end` is the readable end of the log, or the partition's limit if lower.
    pub(in crate::partition) fn on_response(
        &mut self,
        ticket: Ticket,
        set: &[u8],
        end: Option<i64>,
    ) -> Continuation {
        let step = match &mut self.skipped {
            Some(skipped) => skipped.search_in(ticket.offset, set, end),
            None => SearchStep::Found {
                position: ticket.offset,
                begin: 0,
            },
        };
        match step {
            SearchStep::Found { position, begin } => {
                if begin == 0 {
                    // Responses have stopped beginning with the skipped entry.
                    self.skipped = None;
                }
                Continuation {
                    fetched: position,
                    is_jump: false,
                    start: self.start_at(ticket.at(position), set, begin),
                }
            }
            SearchStep::LogEnd { position, end } => {
                // We continue at `end`. If this fetch was at another offset, we need a new one at `end`.
                let start = if end == ticket.offset {
                    self.start_at(ticket.at(end), set, 0)
                } else {
                    UsablePart::Searching
                };
                Continuation {
                    fetched: end,
                    is_jump: position != end,
                    start,
                }
            }
            SearchStep::FetchAt(next) => Continuation {
                fetched: next,
                is_jump: false,
                start: UsablePart::Searching,
            },
        }
    }

    /// Returns `set` from byte `begin` on as usable, unless the broker has omitted the misplaced entry.
    fn start_at(&mut self, ticket: Ticket, set: &[u8], begin: usize) -> UsablePart {
        let rest = known_range(set, begin..);
        match self.recheck_misplaced(ticket.offset, rest) {
            Some(reason) => UsablePart::Misplaced(ticket, reason),
            None => UsablePart::At(ticket, begin),
        }
    }

    /// Returns the reason to report if `set`, the response at `offset`, omits the misplaced entry.
    ///
    /// The entry then stays known, because a pause can drop its report. Any other response with entries clears it.
    fn recheck_misplaced(&mut self, offset: i64, set: &[u8]) -> Option<String> {
        let (expected_offset, reason) = self.misplaced.as_ref()?;
        let first = OuterEntries::new(set).next()?;
        let begins_later = first.first_offset().is_some_and(|first| first > offset);
        if *expected_offset == offset && begins_later && first.check().is_ok() {
            return Some(reason.clone());
        }
        self.misplaced = None;
        None
    }

    /// Whether a fetch at `offset` is a step of the search, so that valid messages may be before it.
    pub(in crate::partition) fn is_searching_at(&self, offset: i64) -> bool {
        let search = self.skipped.as_ref().and_then(|skipped| skipped.search);
        search.is_some_and(|search| search.position != offset)
    }

    /// Whether the next response may begin with a known damaged entry, or after one.
    pub(crate) fn is_known(&self) -> bool {
        self.skipped.is_some() || self.misplaced.is_some()
    }

    pub(in crate::partition) fn set_entry_start(&mut self, offset: Option<i64>) {
        self.entry_start = offset;
    }

    pub(in crate::partition) fn set_misplaced(&mut self, offset: i64, reason: String) {
        self.misplaced = Some((offset, reason));
    }

    pub(in crate::partition) fn set_skipped(&mut self, head: Option<EntryHead>) {
        self.skipped = head.map(|head| Box::new(SkippedEntry { head, search: None }));
    }

    /// Restarts the search after a skipped entry, because the position has moved.
    pub(in crate::partition) fn restart_search(&mut self) {
        if let Some(skipped) = &mut self.skipped {
            skipped.search = None;
        }
    }

    /// Forgets damage that the log may not have after a reset.
    pub(in crate::partition) fn forget(&mut self) {
        (self.suspect, self.skipped) = (None, None);
    }
}

/// Where a partition continues after a response.
pub(crate) struct Continuation {
    /// The new fetch offset.
    pub(crate) fetched: i64,
    /// Whether the stream's position must move to `fetched`, because the log has no messages in between.
    pub(crate) is_jump: bool,
    pub(crate) start: UsablePart,
}

/// Where the usable part of a fetched message set begins.
#[derive(Debug)]
pub(crate) enum UsablePart {
    /// From this byte on, the set is a response to the ticket.
    At(Ticket, usize),
    /// No part is usable. The next fetch continues the search for the end of a skipped entry.
    Searching,
    /// The broker has left out a damaged entry at the ticket's offset. The text describes the damage.
    Misplaced(Ticket, String),
}

/// A damaged entry that was skipped. Responses may still begin with it.
///
/// Its header may be damaged, too, so its end is unknown. Even the broker returns it for each offset in the range that
/// the header claims.
#[derive(Clone, Copy, Debug)]
struct SkippedEntry {
    /// The first bytes of the entry, by which we recognize it in a response.
    head: EntryHead,
    search: Option<Search>,
}

/// Fetches at later offsets until a response has a valid entry after the damaged one.
#[derive(Clone, Copy, Debug)]
struct Search {
    /// The next offset to deliver.
    position: i64,
    /// The last offset whose fetch is known to return the damaged entry.
    inside: i64,
    /// The first offset whose fetch is known to skip it. `i64::MAX` until we find one.
    after: i64,
}

/// The result of one response in the search for the end of a skipped entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SearchStep {
    /// The part from byte `begin` on is a valid response to a fetch at `position`.
    Found { position: i64, begin: usize },
    /// There are no messages from `position` to `end`, where the messages of the log end.
    LogEnd { position: i64, end: i64 },
    /// The response is not usable. Fetch at this offset next.
    FetchAt(i64),
}

impl SkippedEntry {
    /// Evaluates the response to a fetch at `offset`. The last message is before `end`.
    fn search_in(&mut self, offset: i64, set: &[u8], end: Option<i64>) -> SearchStep {
        let mut search = self.search.take().unwrap_or_else(|| Search::at(offset));
        let position = search.position;
        if EntryHead::of(set) == self.head {
            if let Some(begin) = after_damaged(set, position, end) {
                return SearchStep::Found { position, begin };
            }
            search.inside = search.inside.max(offset);
        } else if !set.is_empty() {
            search.after = search.after.min(offset);
            if search.is_over() {
                return SearchStep::Found { position, begin: 0 };
            }
        }
        // The damaged entry can be the last one. No fetch returns a later entry then, so `end` must limit the search.
        if let Some(end) = end
            && search.inside < end
            && end <= search.after
        {
            search.after = end;
            if search.is_over() {
                return SearchStep::LogEnd { position, end };
            }
        }
        self.search = Some(search);
        SearchStep::FetchAt(search.next())
    }
}

impl Search {
    fn at(position: i64) -> Self {
        Self {
            position,
            inside: position.saturating_sub(1),
            after: i64::MAX,
        }
    }

    fn is_over(&self) -> bool {
        self.after.saturating_sub(self.inside) <= 1
    }

    /// Returns the next offset to try. The steps double until one skips the entry, then they are halved.
    fn next(&self) -> i64 {
        let bisecting_step = self.after.saturating_sub(self.inside) / 2;
        // In the example, `inside` is 100, 102 and 106, so this step is 2, 4 and 8.
        let doubling_step = self.inside.saturating_sub(self.position).saturating_add(2);
        let step = bisecting_step.min(doubling_step).max(1);
        self.inside.saturating_add(step)
    }
}

/// Returns where the messages from `position` on begin in `set`, whose first entry is damaged.
///
/// `None` if the next entry is damaged, too, since it must be reported.
fn after_damaged(set: &[u8], position: i64, end: Option<i64>) -> Option<usize> {
    let is_wanted = |last| last >= position && end.is_none_or(|end| last < end);
    // First trust the size of the damaged entry, and pass over the valid entries that we do not want.
    let mut entries = OuterEntries::new(set).skip(1);
    let next = entries.find(|entry| is_wanted(entry.last_offset()) || entry.check().is_err());
    if let Some(next) = next.filter(|next| is_wanted(next.last_offset())) {
        return next.check().is_ok().then_some(next.position);
    }
    // The size may be damaged, too, so the next entry can begin at any byte.
    let entry_at = |begin| OuterEntries::new(set.get(begin..)?).next();
    let (begin, entry) = (1..set.len())
        .filter_map(|begin| Some((begin, entry_at(begin)?)))
        .filter(|(_, entry)| is_wanted(entry.last_offset()))
        .take(MAX_CHECKSUMS)
        .find(|(_, entry)| entry.check().is_ok())?;
    // LZ4 and Snappy can leave an inner message of the damaged entry uncompressed, with a valid checksum but a wrong
    // offset. So we accept a plain message only if the log continues properly after it.
    let rest = known_range(set, begin + entry.size()..);
    (!entry.is_plain_message() || continues_after(entry.offset, rest)).then_some(begin)
}

/// Whether `rest` is what a log has after the message at `offset`.
fn continues_after(offset: i64, rest: &[u8]) -> bool {
    match OuterEntries::new(rest).next() {
        Some(next) => next.check().is_ok() && next.first_offset().is_some_and(|it| it > offset),
        // The response ends here, or within the next entry, which begins with its offset.
        None => rest.is_empty() || rest.starts_with(&offset.saturating_add(1).to_be_bytes()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::{Codec, MessageFormat, MessageSetBuilder};

    #[test]
    fn a_skip_continues_at_the_next_intact_entry() {
        for (label, following, next) in [
            ("the next message is intact", [plain(6), plain(7)], Some(6)),
            ("it needs its own report", [damaged(6), plain(7)], None),
            ("it is consumed already", [plain(5), plain(6)], Some(6)),
            ("it is after the end", [plain(20), plain(21)], None),
            ("it precedes other damage", [plain(6), damaged(7)], Some(6)),
        ] {
            assert_eq!(next_after(&damaged(5), &following), next, "{label}");
        }
    }

    #[test]
    fn after_a_damaged_size_a_message_needs_a_successor() {
        // Otherwise it can be a piece of a compressed entry, whose offset is wrong.
        let cut = |offset| plain(offset)[..10].to_vec();
        let batch = entry(MessageSetBuilder::new().in_format(MessageFormat::V2), 6);
        let wrapper = entry(MessageSetBuilder::compressed(Codec::Gzip), 6);
        for (label, following, next) in [
            ("the log continues", [plain(6), plain(7)], Some(6)),
            ("the response ends", [plain(6), Vec::new()], Some(6)),
            ("the next message is cut", [plain(6), cut(7)], Some(6)),
            ("other bytes follow", [plain(9), cut(7)], None),
            ("damage follows", [plain(9), damaged(10)], None),
            ("a lower offset follows", [plain(9), plain(7)], None),
            ("the same offset follows", [plain(9), plain(9)], None),
            ("a batch is no such piece", [batch, damaged(7)], Some(6)),
            ("nor is a wrapper", [wrapper, damaged(7)], Some(6)),
        ] {
            assert_eq!(next_after(&[0xff; 40], &following), next, "{label}");
        }
    }

    #[test]
    fn a_misplaced_entry_is_reported_if_the_broker_omits_it() {
        for (label, offset, response, is_reported) in [
            ("the broker omits message 6", 6, plain(7), true),
            ("it arrives intact", 6, plain(6), false),
            ("a seek has led to a gap", 9, plain(12), false),
            ("it arrives with other damage", 6, damaged(7), false),
        ] {
            let mut damage = Damage::default();
            damage.set_misplaced(6, String::new());
            let reason = damage.recheck_misplaced(offset, &response);
            assert_eq!(reason.is_some(), is_reported, "{label}");
        }
    }

    /// Returns the offset at which a reader of the offsets 6 to 19 continues in a response.
    fn next_after(skipped: &[u8], following: &[Vec<u8>]) -> Option<i64> {
        let set = [skipped, &following.concat()].concat();
        let begin = after_damaged(&set, 6, Some(20))?;
        Some(OuterEntries::new(&set[begin..]).next().unwrap().offset)
    }

    fn entry(mut set: MessageSetBuilder, offset: i64) -> Vec<u8> {
        set.message(offset, None, Some(b"value")).unwrap();
        set.build().unwrap().as_bytes().to_vec()
    }

    fn plain(offset: i64) -> Vec<u8> {
        entry(MessageSetBuilder::new(), offset)
    }

    fn damaged(offset: i64) -> Vec<u8> {
        let mut bytes = plain(offset);
        *bytes.last_mut().unwrap() ^= 1;
        bytes
    }
}
