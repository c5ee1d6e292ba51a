//! The leader's assignment under `cooperative-sticky` (KIP-429). Members are numbered from 0.
//!
//! Each partition begins with its owner, or else with the subscriber that has the fewest. Each *improvement* then takes
//! one from a member, and gives one to a member with at least two fewer. With equal subscriptions, that is one move.
//! Otherwise it can be a chain: A gives B a partition of one topic, and B gives C a partition of another. If there is
//! no such chain, no assignment is more even.
//!
//! We improve with the free partitions first, and move owned ones only if that is not enough. Members that give up all
//! partitions before a join free theirs in each generation, so any other order could move partitions forever.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

use crate::cluster::TopicPartition;
use crate::protocol::group::consumer_protocol::Claim;

/// Computes one assignment.
pub(super) struct StickyAssignor {
    /// The member with the newest claim to each partition. `None` if several have the same generation.
    owners: HashMap<TopicPartition, Option<usize>>,
    /// An *audience* is the list of a topic's subscribers. In most groups, all topics have the same one.
    audiences: Vec<Vec<usize>>,
    shares: Vec<Share>,
}

/// The partitions of one member.
#[derive(Default)]
struct Share {
    count: usize,
    /// By the number of their audience.
    piles: BTreeMap<usize, Pile>,
}

/// Partitions of one member that can move to the same other members.
#[derive(Default)]
struct Pile {
    free: Vec<TopicPartition>,
    owned: Vec<TopicPartition>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Movable {
    Free,
    All,
}

/// A member that can pass on a partition, and the audience of that partition.
#[derive(Clone, Copy)]
struct Link {
    giver: usize,
    audience: usize,
}

impl StickyAssignor {
    /// Begins with the `claims` of all members.
    pub(super) fn new<'a>(claims: impl Iterator<Item = &'a Claim>) -> Self {
        let mut claims = Vec::from_iter(claims.enumerate());
        // A member that was cut off from the group can claim partitions that have a newer owner.
        claims.sort_by_key(|(_, claim)| claim.generation.unwrap_or(i32::MIN));
        let mut owners = HashMap::new();
        for equally_old in claims.chunk_by(|a, b| a.1.generation == b.1.generation) {
            let mut newer = HashMap::new();
            for &(member, claim) in equally_old {
                for partition in &claim.partitions {
                    let owner = newer.entry(partition.clone()).or_insert(Some(member));
                    owner.take_if(|other| *other != member);
                }
            }
            owners.extend(newer);
        }
        Self {
            owners,
            audiences: Vec::new(),
            shares: claims.iter().map(|_| Share::default()).collect(),
        }
    }

    /// Gives each partition of a topic to its owner, or else to the emptiest of the sorted `subscribers`.
    pub(super) fn add_topic(&mut self, topic: &str, numbers: &[i32], subscribers: Vec<usize>) {
        let known = self.audiences.iter().position(|it| *it == subscribers);
        let audience = known.unwrap_or(self.audiences.len());
        let topic = Arc::<str>::from(topic);
        for number in numbers {
            let partition = TopicPartition::new(Arc::clone(&topic), *number);
            let owner = self.owners.get(&partition).copied().flatten();
            let owner = owner.filter(|it| subscribers.binary_search(it).is_ok());
            if let Some(member) = owner.or_else(|| self.emptiest(&subscribers)) {
                self.give(member, audience, partition);
            }
        }
        if known.is_none() {
            self.audiences.push(subscribers);
        }
    }

    /// Returns the sorted partitions of each member.
    pub(super) fn assign(mut self) -> Vec<Vec<TopicPartition>> {
        // The last partitions of a pile move first. In this order, a newcomer gets a part of each topic.
        for pile in self.shares.iter_mut().flat_map(|it| it.piles.values_mut()) {
            pile.owned.sort_by_key(TopicPartition::partition);
        }
        while self.improve(Movable::Free) {}
        while self.improve(Movable::All) {}
        let of_member = |(member, share): (usize, Share)| {
            let piles = share.piles.into_values();
            let mut all = Vec::from_iter(piles.flat_map(|it| it.free.into_iter().chain(it.owned)));
            // Another member may still read a partition that it claims. It joins again after its release.
            all.retain(|it| {
                self.owners
                    .get(it)
                    .is_none_or(|owner| *owner == Some(member))
            });
            all.sort();
            all
        };
        self.shares.into_iter().enumerate().map(of_member).collect()
    }

    /// Makes one improvement, from the fullest member that allows one. Returns `false` if there is none.
    fn improve(&mut self, movable: Movable) -> bool {
        let Some(chain) = self.find_chain(movable) else {
            return false;
        };
        for (Link { giver, audience }, taker) in chain {
            if let Some(partition) = self.take(giver, audience) {
                self.give(taker, audience, partition);
            }
        }
        true
    }

    /// Searches breadth first for the moves of an improvement. Returns each with its taker.
    fn find_chain(&self, movable: Movable) -> Option<Vec<(Link, usize)>> {
        let mut sources = Vec::from_iter(0..self.shares.len());
        sources.sort_by_key(|it| Reverse(self.count(*it)));
        // An audience without a taker for a fuller source has none for an emptier one, so all sources share these.
        let (mut searched, mut links) = (BTreeSet::new(), BTreeMap::new());
        for source in sources {
            links.insert(source, None);
            let mut givers = VecDeque::from([source]);
            while let Some(giver) = givers.pop_front() {
                for (&audience, pile) in &self.shares.get(giver)?.piles {
                    if !pile.has(movable) || !searched.insert(audience) {
                        continue;
                    }
                    let (link, takers) = (Link { giver, audience }, self.audiences.get(audience)?);
                    let taker = self.emptiest(takers)?;
                    if self.count(taker) + 1 < self.count(source) {
                        let earlier = |(last, _): &(Link, usize)| {
                            Some(((*links.get(&last.giver)?)?, last.giver))
                        };
                        return Some(std::iter::successors(Some((link, taker)), earlier).collect());
                    }
                    for &taker in takers {
                        links.entry(taker).or_insert_with(|| {
                            givers.push_back(taker);
                            Some(link)
                        });
                    }
                }
            }
        }
        None
    }

    fn take(&mut self, member: usize, audience: usize) -> Option<TopicPartition> {
        let share = self.shares.get_mut(member)?;
        let pile = share.piles.get_mut(&audience)?;
        let partition = pile.free.pop().or_else(|| pile.owned.pop())?;
        share.count -= 1;
        Some(partition)
    }

    fn give(&mut self, member: usize, audience: usize, partition: TopicPartition) {
        let Some(share) = self.shares.get_mut(member) else {
            return;
        };
        share.count += 1;
        let pile = share.piles.entry(audience).or_default();
        if self.owners.get(&partition) == Some(&Some(member)) {
            pile.owned.push(partition);
        } else {
            pile.free.push(partition);
        }
    }

    fn emptiest(&self, members: &[usize]) -> Option<usize> {
        members.iter().copied().min_by_key(|it| self.count(*it))
    }

    fn count(&self, member: usize) -> usize {
        self.shares.get(member).map_or(0, |it| it.count)
    }
}

impl Pile {
    fn has(&self, movable: Movable) -> bool {
        !self.free.is_empty() || (movable == Movable::All && !self.owned.is_empty())
    }
}

#[cfg(test)]
mod tests;
