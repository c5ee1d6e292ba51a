//! Carries the uncommitted state of a partition from one assignment of a member to the next.
//!
//! For example, a member of a new group starts at the end of a log, offset 20, and consumes up to 23 without a commit.
//! Only the member knows its *first start*, 20, and its position, 23. If it gets the partition back after a rebalance,
//! it can continue at one of them. Any other member would start at the new end of the log, so we warn of that.

use std::ops::Range;
use std::sync::Arc;

use crate::cluster::LogOrigin;
use crate::context::Context;
use crate::events::Event;
use crate::offsets::starts::start::{KeepPolicy, KeptPosition};
use crate::partition::{FirstStart, PartitionState};
use crate::queue::PartitionTopicInfo;
use crate::topics::TopicStamp;

/// What a released partition knows beyond its stored offset. The default carries nothing over.
#[derive(Clone, Copy, Default)]
pub(super) struct CarryOver {
    /// Identifies the topic to which the offsets belong, in case it is deleted and created again.
    pub(super) stamp: TopicStamp,
    /// `None` once the group has a stored offset.
    pub(super) first_start: Option<FirstStart>,
    /// Where the next assignment continues, if its [`KeepPolicy`] allows that.
    pub(super) position: Option<KeptPosition>,
    /// The leader epoch of the message before that position.
    leader_epoch: Option<i32>,
    /// The lowest target of a seek or a reset since the last commit.
    lowest_move: Option<i64>,
}

impl CarryOver {
    /// Reads the state of a `released` partition. Returns `None` if its position is committed, or its topic is deleted.
    pub(super) fn read(
        released: &Arc<PartitionTopicInfo>,
        policy: KeepPolicy,
        commits_manually: bool,
    ) -> Option<Self> {
        released.with_state(|state| {
            let position = resume_position(state, policy, commits_manually);
            let commits = &state.commits;
            let has_offset = commits.stored().is_some();
            if commits.is_deleted() || (has_offset && commits.covers(position)) {
                return None;
            }
            Some(Self {
                stamp: state.identity.stamp(),
                first_start: if has_offset { None } else { state.first_start },
                position: position.and_then(|offset| KeptPosition::new(commits, offset)),
                leader_epoch: position.and_then(|offset| state.origin(offset).leader_epoch),
                lowest_move: commits.lowest_move,
            })
        })
    }

    /// Builds the state of a partition that continues at `position` instead of the `stored` offset.
    pub(super) fn resume_at(
        &self,
        position: i64,
        stored: Option<i64>,
        stored_origin: LogOrigin,
    ) -> PartitionState {
        let origin = LogOrigin {
            leader_epoch: self.leader_epoch,
            ..stored_origin
        };
        let mut state = PartitionState::new(stored).at(Some(position));
        state.commits.lowest_move = self.lowest_move;
        state.with_origin(origin, None)
    }
}

/// Returns the offset at which a released partition would continue.
fn resume_position(
    state: &PartitionState,
    policy: KeepPolicy,
    commits_manually: bool,
) -> Option<i64> {
    let position = match policy {
        // These are the policies of batch jobs, whose commits omit a message that is finished after the release.
        KeepPolicy::SeekBack | KeepPolicy::Uncommitted => state.released_at?,
        KeepPolicy::Nothing | KeepPolicy::BeforeFirstCommit | KeepPolicy::All => {
            state.committable()?
        }
    };
    // The application may have discarded its uncommitted results, and then needs those messages again. After a seek
    // back, they begin at the target of the seek, so a start at the stored offset would miss some.
    if commits_manually && state.commits.must_repeat() {
        return Some(state.commits.lowest_since_commit(position));
    }
    Some(position)
}

/// Returns the offset that must replace `stored`, if the member had found that void when it `released` the partition.
pub(super) fn lowered_offset(released: &Arc<PartitionTopicInfo>, stored: i64) -> Option<i64> {
    released.with_state(|state| {
        let lowered = state.commits.lowered()?;
        // A higher offset than any of ours is the commit of another member in the new log.
        let is_ours = state.commits.may_exceed(stored - 1);
        (lowered < stored && is_ours).then_some(lowered)
    })
}

/// Returns the offsets of a replaced log that the application may still commit for a `released` partition.
pub(super) fn replaced_offsets(
    released: &Arc<PartitionTopicInfo>,
    is_new_topic: bool,
) -> Option<Range<i64>> {
    released.with_state(|state| {
        let replaced = state.commits.replaced();
        if is_new_topic {
            let end = state.ticket().offset.max(replaced.map(|it| it.end))?;
            return Some(0..end);
        }
        // Once the application has consumed the new log up to there, each of these offsets is valid again.
        replaced.filter(|it| state.committable() < Some(it.end))
    })
}

/// Warns of the partitions that the member gives up before their first commit, if their next owner would skip messages.
pub(crate) fn report_unstored_starts<'a>(
    given_up: impl Iterator<Item = &'a Arc<PartitionTopicInfo>>,
    context: &Context,
) {
    let mut offsets = Vec::new();
    for info in given_up {
        if let Some(start) = info.with_state(|state| unstored_start(state)) {
            offsets.push((info.topic_partition().clone(), start));
        }
    }
    if context.config.auto_offset_reset().can_skip() && !offsets.is_empty() {
        context.events.send(Event::StartNotStored { offsets });
    }
}

fn unstored_start(state: &PartitionState) -> Option<i64> {
    if state.commits.stored().is_some() || state.commits.is_deleted() {
        return None;
    }
    state.first_start?.offset_needing_commit()
}
