//! Finds where the log of a new leader diverges from the fetched messages (KIP-320).
//!
//! Suppose we have fetched up to 100, and leader epoch 5 began at 80. The fetcher requests where epoch 5 ends. The
//! leader responds with its latest epoch up to 5, and the end of that epoch:
//!
//! | epoch in the log | its end | result |
//! |---|---|---|
//! | 5 | 130 | the logs agree |
//! | 5 | 90 | they diverge at 90 |
//! | 4 | 120 | they diverge at 80, because the leader has none of our messages of epoch 5 |

use crate::partition::ticket::Ticket;

/// A position that was fetched from an earlier leader, whose log may have been longer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UnverifiedPosition {
    pub(crate) ticket: Ticket,
    /// The epoch of the last message before the position.
    pub(crate) last_epoch: EpochStart,
    /// Whether the position and its epoch come from a commit, which does not show where that epoch began.
    pub(in crate::partition) is_stored: bool,
    /// Whether there was an election after that epoch. `None` if only the leader knows, as often before Kafka 2.4.
    pub(crate) follows_election: Option<bool>,
}

/// A leader epoch, and the first offset at which we have seen it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EpochStart {
    pub(crate) leader_epoch: i32,
    pub(in crate::partition) first_offset: i64,
}

impl UnverifiedPosition {
    /// Returns where the logs diverge. `None` if they agree up to the position, or the response has no `end_offset`.
    pub(crate) fn divergence(
        &self,
        epoch_in_log: Option<i32>,
        end_offset: Option<i64>,
    ) -> Option<i64> {
        let mut common_end = end_offset?;
        // Unlike Kafka's own consumer: an earlier epoch may be longer in the new leader's log than in the old one's.
        if self.lacks_last_epoch(epoch_in_log) {
            common_end = common_end.min(self.last_epoch.first_offset);
        }
        (common_end < self.ticket.offset).then_some(common_end)
    }

    /// Whether the log lacks the stored epoch, so that it may diverge at an unknown offset before the position.
    pub(crate) fn lacks_stored_epoch(&self, epoch_in_log: Option<i32>) -> bool {
        self.is_stored && self.ticket.offset > 0 && self.lacks_last_epoch(epoch_in_log)
    }

    fn lacks_last_epoch(&self, epoch_in_log: Option<i32>) -> bool {
        epoch_in_log.is_some_and(|epoch| epoch < self.last_epoch.leader_epoch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_diverges_where_the_epoch_ended_or_began() {
        // Epoch 5 was fetched from 80 up to 99.
        let position = UnverifiedPosition {
            ticket: Ticket {
                offset: 100,
                position_version: 0,
                leader: 1,
            },
            last_epoch: EpochStart {
                leader_epoch: 5,
                first_offset: 80,
            },
            is_stored: false,
            follows_election: None,
        };
        for (leader_epoch, end_offset, diverges_at) in [
            (Some(5), Some(100), None),
            (Some(5), Some(130), None),
            (Some(5), Some(90), Some(90)),
            // The new leader has no message of epoch 5, and more or fewer of epoch 4.
            (Some(4), Some(120), Some(80)),
            (Some(4), Some(60), Some(60)),
            // Version 0 does not name the epoch.
            (None, Some(90), Some(90)),
            (None, Some(120), None),
            (None, None, None),
        ] {
            assert_eq!(
                position.divergence(leader_epoch, end_offset),
                diverges_at,
                "{leader_epoch:?} ends at {end_offset:?}"
            );
        }
    }

    #[test]
    fn only_a_missing_stored_epoch_is_a_possible_loss() {
        for (label, is_stored, offset, epoch_in_log, warns) in [
            ("the log lacks the epoch of the commit", true, 100, 4, true),
            ("the log has it", true, 100, 5, false),
            ("the group has read nothing", true, 0, 4, false),
            ("fetched batches show the divergence", false, 100, 4, false),
        ] {
            let position = UnverifiedPosition {
                ticket: Ticket {
                    offset,
                    position_version: 0,
                    leader: 1,
                },
                last_epoch: EpochStart {
                    leader_epoch: 5,
                    first_offset: offset,
                },
                is_stored,
                follows_election: None,
            };
            assert_eq!(
                position.lacks_stored_epoch(Some(epoch_in_log)),
                warns,
                "{label}"
            );
        }
    }
}
