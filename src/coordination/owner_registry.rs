//! The owners of partitions: `/consumers/<group>/owners`.

use std::sync::Arc;

use crate::cluster::TopicPartition;
use crate::coordination::consumer_id::ConsumerThreadId;
use crate::coordination::redo::{create_all, redo, replace};
use crate::error::Error;
use crate::zk::{CreateOutcome, NodeLifetime, ZkClient, ZkError, Znode};

/// Attempts to claim a partition whose owner node disappears in between.
const VANISHED_LIMIT: usize = 3;

/// The owner nodes of one group.
pub(crate) struct OwnerRegistry {
    zk: Arc<ZkClient>,
    path: String,
}

/// The result of claiming one partition.
#[derive(Debug)]
pub(crate) enum Claim {
    /// The owner node was created.
    Created,
    /// This session owned the partition already. The node now names the right thread.
    AlreadyMine,
    /// Another session owns the partition.
    Conflict {
        /// The thread id in the node.
        owner: String,
    },
    /// The result is unknown, so the partition must be released.
    Failed(Error),
}

impl Claim {
    #[cfg(all(test, any(feature = "embedded", feature = "real-brokers")))]
    /// Returns whether this session owns the partition.
    pub(crate) fn is_mine(&self) -> bool {
        matches!(self, Self::Created | Self::AlreadyMine)
    }
}

impl OwnerRegistry {
    /// `group` is the node of the group.
    pub(super) fn new(zk: Arc<ZkClient>, group: &str) -> Self {
        Self {
            zk,
            path: format!("{group}/owners"),
        }
    }

    /// Returns the owner node of a partition.
    pub(crate) fn path_of(&self, partition: &TopicPartition) -> String {
        format!("{}/{partition}", self.path)
    }

    /// Returns the parent of the owner nodes of a topic.
    pub(super) fn parent_of(&self, topic: &str) -> String {
        format!("{}/{topic}", self.path)
    }

    /// Reports the next change of an owner node as an event. Returns `false` if it does not exist.
    pub(crate) fn watch(&self, path: &str) -> Result<bool, Error> {
        Ok(self.zk.watch_data(path)?.is_some())
    }

    /// Claims each partition and returns the results in the same order.
    ///
    /// Takes one round trip if all are free, and a few more for conflicts and missing parents.
    pub(crate) fn claim(&self, claims: &[(TopicPartition, ConsumerThreadId)]) -> Vec<Claim> {
        let nodes: Vec<(String, Vec<u8>)> = claims
            .iter()
            .map(|(partition, thread)| (self.path_of(partition), thread.as_str().into()))
            .collect();
        let Some(session) = self.zk.session_id() else {
            return claims
                .iter()
                .map(|_| Claim::Failed(Error::SessionExpired))
                .collect();
        };
        // In a later session, a node that was read as this member's can belong to another one.
        let owner = Self {
            zk: self.zk.in_session(session),
            path: self.path.clone(),
        };
        let mut states = owner.try_claim(&nodes);
        for _ in 0..VANISHED_LIMIT {
            let vanished = |state: &ClaimState| matches!(state, ClaimState::Vanished);
            redo(&nodes, &mut states, vanished, |again| {
                owner.try_claim(again)
            });
        }
        states
            .into_iter()
            .map(|state| match state {
                ClaimState::Settled(claim) => claim,
                ClaimState::Exists | ClaimState::Stale(_) | ClaimState::Vanished => {
                    Claim::Failed(Error::GroupChanged)
                }
            })
            .collect()
    }

    /// Deletes the owner nodes of this session, in two round trips. Keeps those of other sessions.
    ///
    /// Returns for each partition whether its node was deleted.
    pub(crate) fn release(&self, partitions: &[TopicPartition]) -> Vec<Result<bool, Error>> {
        let deleted = self.zk.delete_own(&self.paths_of(partitions));
        deleted.into_iter().map(|it| Ok(it?)).collect()
    }

    /// Returns the first node of `claims` that is missing, belongs to another session, or names another thread.
    ///
    /// Watches the nodes, so the next call sends no request unless one of them or the connection has changed.
    pub(crate) fn first_lost(
        &self,
        claims: &[(TopicPartition, ConsumerThreadId)],
    ) -> Result<Option<String>, Error> {
        let paths = self.paths_of(claims.iter().map(|(partition, _)| partition));
        let nodes = self.zk.get_watched(&paths);
        for ((path, node), (_, thread)) in paths.into_iter().zip(nodes).zip(claims) {
            let is_held = |node: Option<Znode>| {
                node.is_some_and(|it| self.zk.owns(&it) && it.data == thread.as_str().as_bytes())
            };
            // Read again, because one response may be damaged.
            if !is_held(node?) && !is_held(self.zk.get(&path)?) {
                return Ok(Some(path));
            }
        }
        Ok(None)
    }

    fn try_claim(&self, nodes: &[(String, Vec<u8>)]) -> Vec<ClaimState> {
        let mut states: Vec<ClaimState> = create_all(&self.zk, nodes, NodeLifetime::Ephemeral)
            .into_iter()
            .map(|outcome| match outcome {
                Ok(CreateOutcome::Created) => ClaimState::Settled(Claim::Created),
                Ok(CreateOutcome::Exists) => ClaimState::Exists,
                Err(error) => ClaimState::failed(error),
            })
            .collect();
        let exists = |state: &ClaimState| matches!(state, ClaimState::Exists);
        redo(nodes, &mut states, exists, |taken| self.find_owners(taken));
        self.rewrite(nodes, &mut states);
        states
    }

    /// Finds out which session owns each existing node.
    fn find_owners(&self, taken: &[(String, Vec<u8>)]) -> Vec<ClaimState> {
        let paths: Vec<String> = taken.iter().map(|(path, _)| path.clone()).collect();
        taken
            .iter()
            .zip(self.zk.get_all(&paths))
            .map(|((_, wanted), node)| match node {
                Ok(None) => ClaimState::Vanished,
                Ok(Some(node)) if !self.zk.owns(&node) => {
                    let owner = text(&node);
                    ClaimState::Settled(Claim::Conflict { owner })
                }
                Ok(Some(node)) if node.data == *wanted => ClaimState::Settled(Claim::AlreadyMine),
                Ok(Some(node)) => ClaimState::Stale(node.version),
                Err(error) => ClaimState::failed(error),
            })
            .collect()
    }

    /// Corrects the thread in nodes of this session from an earlier attempt.
    ///
    /// Kafka 0.8.2.2 does not, and remains in conflict with itself forever.
    fn rewrite(&self, nodes: &[(String, Vec<u8>)], states: &mut [ClaimState]) {
        let stale: Vec<(String, Vec<u8>, Option<i32>)> = nodes
            .iter()
            .zip(states.iter())
            .filter_map(|((path, wanted), state)| match state {
                ClaimState::Stale(version) => Some((path.clone(), wanted.clone(), Some(*version))),
                _ => None,
            })
            .collect();
        if stale.is_empty() {
            return;
        }
        let results = self
            .zk
            .set_all(&stale)
            .into_iter()
            .map(|result| match result {
                Ok(_) => ClaimState::Settled(Claim::AlreadyMine),
                Err(ZkError::NoNode { .. } | ZkError::BadVersion { .. }) => ClaimState::Vanished,
                Err(error) => ClaimState::failed(error),
            });
        let stale = |state: &ClaimState| matches!(state, ClaimState::Stale(_));
        replace(states, stale, results.collect());
    }

    pub(super) fn paths_of<'a>(
        &self,
        of: impl IntoIterator<Item = &'a TopicPartition>,
    ) -> Vec<String> {
        of.into_iter()
            .map(|partition| self.path_of(partition))
            .collect()
    }
}

/// The state of a claim.
enum ClaimState {
    Settled(Claim),
    /// A node exists; its owner is unknown.
    Exists,
    /// A node of this session, with this version, names another thread.
    Stale(i32),
    /// The node disappeared or changed in between.
    Vanished,
}

impl ClaimState {
    fn failed(error: ZkError) -> Self {
        Self::Settled(Claim::Failed(error.into()))
    }
}

pub(super) fn text(node: &Znode) -> String {
    String::from_utf8_lossy(&node.data).into_owned()
}
