//! Performs the steps of a [handover](crate::group::handover) in a ZooKeeper group.
//!
//! ZooKeeper has an owner node for each partition, so other members need not know of the handover.

use crate::error::Error;
use crate::group::delivery::{StartKind, ThreadPartition};
use crate::group::handover::{HandoverState, LeavingPartitions, Step};
use crate::group::member::{Member, Rebalanced};

/// Returns whether the owned partitions may continue, and the others of `mine` may start one by one.
pub(super) fn can_hand_over(
    member: &Member,
    mine: &[ThreadPartition],
    session: i64,
) -> Result<bool, Error> {
    let (delivery, owned) = (&member.delivery, member.delivery.owned());
    if !member.handover.is_allowed() || !delivery.can_hand_over(mine) || member.has_denied_topic() {
        return Ok(false);
    }
    if owned.partitions.is_empty() {
        return Ok(true);
    }
    // Without its node, a partition may have had another owner.
    let owners = &member.group.owners;
    Ok(owned.session == Some(session) && owners.first_lost(&owned.threads())?.is_none())
}

/// Moves the member towards the assignment `mine`, as far as that is possible without waiting.
pub(super) fn hand_over(
    member: &mut Member,
    mine: Vec<ThreadPartition>,
    session: i64,
) -> Result<Rebalanced, Error> {
    member.blocking_paths.clear();
    LeavingPartitions::of(&member.delivery, &mut member.handover).stop(mine);
    release_finished(member)?;

    let Claims { free, conflict } = claim_missing(member)?;
    match HandoverState::next_step(&member.delivery.owned(), &free, conflict.is_some()) {
        Step::Complete => {
            member.start_visible(free, session, StartKind::LastPart)?;
            return Ok(member.complete());
        }
        Step::StartFree => member.start_visible(free, session, StartKind::Part)?,
        Step::Wait => {}
    }
    let Some(conflict) = conflict else {
        return Ok(Rebalanced::Leaving);
    };
    if member.group.owners.watch_all(&member.blocking_paths)? {
        return Ok(Rebalanced::Blocked(conflict));
    }
    // An owner has released its partition since our claim, so no event will come.
    Ok(Rebalanced::Blocked(Error::GroupChanged))
}

/// Releases the partitions that have finished since the last attempt. Returns whether another attempt is due.
///
/// This is no part of an attempt, because one that fails early must not keep stopped partitions from their next owners.
pub(in crate::group) fn release_between_attempts(member: &mut Member) -> bool {
    // The nodes of a lost assignment must stay, because a recovery takes them as proof that no other member has read.
    // The application can also have set a commit hook, and the next attempt then revokes all partitions.
    let delivery = &member.delivery;
    if !member.handover.is_open() || delivery.has_lost() || delivery.needs_whole_assignments() {
        return false;
    }
    let owned_before = delivery.owned().partitions.len();
    // After an error, the next call or attempt deletes the remaining nodes.
    _ = release_finished(member);
    member.delivery.owned().partitions.len() < owned_before
}

/// Commits and releases the leaving partitions that are finished or late, and deletes their nodes.
fn release_finished(member: &mut Member) -> Result<(), Error> {
    LeavingPartitions::of(&member.delivery, &mut member.handover).release_finished()?;
    let mine = member.handover.assignment().to_vec();
    member.release_claimed_for(&mine)
}

/// The result of claiming the partitions that the member lacks.
struct Claims {
    /// The partitions whose nodes the member has created.
    free: Vec<ThreadPartition>,
    /// The error of the first partition that another member owns.
    conflict: Option<Error>,
}

/// Claims the missing partitions. Unlike `Member::claim`, keeps the free ones despite a conflict.
fn claim_missing(member: &mut Member) -> Result<Claims, Error> {
    let missing = member.handover.missing(&member.delivery.owned());
    let (mut free, mut conflict) = (Vec::new(), None);
    for (claim, partition) in member.try_claim(&missing).into_iter().zip(missing) {
        match claim {
            Ok(()) => free.push(partition),
            Err(Error::OwnershipConflict { ref path, .. }) => {
                member.blocking_paths.push(path.clone());
                conflict = conflict.or(claim.err());
            }
            Err(error) => {
                // `claimed` keeps the nodes that cannot be deleted now.
                let _ = member.release_claimed();
                return Err(error);
            }
        }
    }
    Ok(Claims { free, conflict })
}
