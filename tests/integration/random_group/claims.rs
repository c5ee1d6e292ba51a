//! Observed owners of each partition over time.

use std::collections::BTreeMap;
use std::time::Instant;

/// An owner znode. While it exists, no other member owns the partition.
#[derive(Clone, Debug)]
pub(super) struct Claim {
    /// The ZooKeeper transaction that created it.
    pub(super) created: i64,
    pub(super) member: String,
    /// It existed at this time.
    pub(super) from: Instant,
    /// It still existed at this time.
    until: Instant,
}

/// The claims of each partition in their order.
#[derive(Default)]
pub(super) struct Claims(BTreeMap<i32, Vec<Claim>>);

impl Claims {
    /// Adds an owner znode that existed at some time between `before` and `after`. `false` if it is known.
    pub(super) fn add(
        &mut self,
        partition: i32,
        created: i64,
        owner: &str,
        (before, after): (Instant, Instant),
    ) -> bool {
        let claims = self.0.entry(partition).or_default();
        if let Some(last) = claims.last_mut()
            && last.created == created
        {
            last.until = before;
            return false;
        }
        // Cut off the thread number.
        let member = owner.rsplit_once('-').map_or(owner, |(member, _)| member);
        claims.push(Claim {
            created,
            member: member.to_owned(),
            from: after,
            until: before,
        });
        true
    }

    /// The claim under which `transaction` wrote an offset of the partition.
    pub(super) fn at(&self, partition: i32, transaction: i64) -> Option<&Claim> {
        let mut claims = self.0.get(&partition)?.iter();
        claims.rfind(|claim| claim.created < transaction)
    }

    /// The claims of a partition that lasted all the time between `from` and `until`.
    pub(super) fn during(
        &self,
        partition: i32,
        from: Instant,
        until: Instant,
    ) -> impl Iterator<Item = &Claim> {
        let claims = self.0.get(&partition).into_iter().flatten();
        claims.filter(move |claim| claim.from <= from && until <= claim.until)
    }

    pub(super) fn count(&self) -> usize {
        self.0.values().map(Vec::len).sum()
    }
}
