//! Hands partitions over one by one, so that a slow handler stops only its own partition.
//!
//! Suppose we own the partitions 0 to 2, a handler is in a slow message of 2, and the new assignment is 0 and 3. The
//! classic rebalance stops all three until that handler has finished. In a *handover*, 0 never stops, 1 is released at
//! once, and 3 starts as soon as its former owner has released it. Only 2 waits: it is *leaving* from its stop to its
//! release.
//!
//! Each attempt stops, releases and starts what it can. None waits for a handler, because the same thread must react
//! to the group and to the end of the lease. No release waits for a start, so two members cannot block each other.
//!
//! In the classic rebalance, one slow handler stops all partitions of its member, and each member that waits for one of
//! them. But ZooKeeper has an owner node for each partition, so a handover runs the steps for each partition by itself,
//! even in a group with JVM members.
//!
//! A broker group hands over only under `cooperative-sticky`. It has no owner nodes, so a member that has released a
//! partition joins again, and the next generation assigns it. The member reads on during a join, however long the
//! coordinator waits for the others.
//!
//! Some members keep the whole rebalance, and `Delivery::needs_whole_assignments` has the reasons. A listener that is
//! not incremental may ignore its argument, and discard or commit all partitions in `on_revoke`. After a lost node, or
//! a denied, deleted or recreated topic, even a partition that stays needs a new start.
//!
//! The first rebalance is whole too, because its caller expects all assigned partitions, or an error. For the same
//! reason, only the first rebalance gives up; later ones retry forever, because their partitions would have no reader
//! otherwise.
//!
//! - `handover_state`: decides the next step, as plain state
//! - `leaving_partitions`: stops, commits and releases the partitions that leave

mod handover_state;
mod leaving_partitions;

pub(crate) use handover_state::{HandoverState, Step};
pub(crate) use leaving_partitions::{LEAVING_PAUSE, LeavingPartitions};
