//! Hands partitions over one by one, so that a slow handler stops only its own partition.
//!
//! Suppose we own the partitions 0 to 2, a handler is in a slow message of 2, and the new assignment is 0 and 3. The
//! classic rebalance stops all three until that handler has finished. In a *handover*, 0 never stops, 1 is released at
//! once, and 3 starts as soon as its former owner has deleted its node. Only 2 waits: it is *leaving* from its stop to
//! its release. ZooKeeper has an owner node for each partition, so other members need not know of the difference.
//!
//! Each attempt stops, releases, claims and starts what it can, and none waits for a handler: this thread must also stop
//! the delivery when the lease ends. No release waits for a claim, so two members cannot block each other. Between the
//! attempts, the thread repeats [`release_between_attempts`]. [`HandoverState`] has the rules.

use crate::error::Error;
use crate::group::delivery::{LeavingPartitions, StartKind, ThreadPartition};
use crate::group::member::handover_state::{HandoverState, Leaving};
use crate::group::member::{Member, Rebalanced};
use crate::offsets::OwnedPartition;
use crate::sync;

/// Returns whether the owned partitions may continue, and the others of `mine` may start one by one.
pub(super) fn can_hand_over(
    member: &Member,
    mine: &[ThreadPartition],
    session: i64,
) -> Result<bool, Error> {
    let (delivery, owned) = (&member.delivery, member.delivery.owned());
    if !member.handover.is_allowed() || delivery.needs_whole_assignments() {
        return Ok(false);
    }
    // After these changes of a topic, even the partitions that stay need a new start.
    let has_recreated_topic = delivery
        .topics
        .with(|topics| mine.iter().any(|(it, _)| topics.is_recreated(it.topic())));
    if has_recreated_topic || owned.has_deleted_topic() || member.has_denied_topic() {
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
///
/// Fails with a conflict while another member owns one of these partitions, after it has started the free ones.
pub(super) fn hand_over(
    member: &mut Member,
    mine: Vec<ThreadPartition>,
    session: i64,
) -> Result<Rebalanced, Error> {
    member.handover.begin_attempt(mine);
    LeavingPartitions::of(&member.delivery).stop(|it| member.handover.must_leave(it));
    release_finished(member)?;

    let Claims { free, conflict } = claim_missing(member)?;
    if conflict.is_none() && !member.delivery.owned().has_leaving() {
        member.start_visible(free, session, StartKind::LastPart)?;
        return Ok(member.complete());
    }
    if !free.is_empty() {
        member.start_visible(free, session, StartKind::Part)?;
    }
    let Some(conflict) = conflict else {
        return Ok(Rebalanced::Leaving);
    };
    let owners = &member.group.owners;
    if !owners.watch_all(member.handover.blocking_paths())? {
        // An owner has released its partition since our claim, so no event will come.
        return Err(Error::GroupChanged);
    }
    Err(conflict)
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

/// Commits and releases the leaving partitions that are finished or overdue, and deletes their nodes.
fn release_finished(member: &mut Member) -> Result<(), Error> {
    let (delivery, handover) = (&member.delivery, &mut member.handover);
    // A shutdown also stops partitions, and releases them itself.
    if delivery.shutdown_begun.is_stopped() {
        return Err(Error::Closed);
    }
    let (leaving, config) = (LeavingPartitions::of(delivery), &delivery.context.config);
    let (wait, now) = (leaving.longest_wait(), sync::now());
    let progress = |it: &OwnedPartition| {
        let waited = now.saturating_duration_since(it.info.stopped_at()?);
        Some(HandoverState::leaving(waited, wait, it.info.is_in_flight()))
    };
    let owned = delivery.owned();
    let due = owned.filtered(|it| progress(it).is_some_and(Leaving::is_due));
    // A partition is revoked at its first commit. One that becomes due later gets all its retries too.
    if due.infos().any(|it| !it.is_revoked()) {
        handover.restart_retries();
    }
    if !due.partitions.is_empty() && handover.may_commit(now) {
        let overdue = due.filtered(|it| progress(it) == Some(Leaving::Overdue));
        leaving.report_overdue(&overdue, wait);
        // The retries of this commit are later calls. A pause between them could outlast the lease.
        if !leaving.release(&due, handover.has_retry(config.commit_attempts()))? {
            handover.on_failed_commit(sync::now() + config.offsets_channel_backoff());
        }
    }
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

/// Claims the missing partitions. Unlike `Member::claim`, keeps the free ones beside a conflict.
fn claim_missing(member: &mut Member) -> Result<Claims, Error> {
    let missing = member.handover.missing(&member.delivery.owned());
    let (mut free, mut conflict) = (Vec::new(), None);
    for (claim, partition) in member.try_claim(&missing).into_iter().zip(missing) {
        match claim {
            Ok(()) => free.push(partition),
            Err(Error::OwnershipConflict { ref path, .. }) => {
                member.handover.on_conflict(path);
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
