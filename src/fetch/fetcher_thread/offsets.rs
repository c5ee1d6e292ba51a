//! Requests the offsets at which a fetcher starts and ends.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::config::AutoOffsetReset;
use crate::error::Error;
use crate::events::Event;
use crate::fetch::fetch_failure::FetchFailure;
use crate::fetch::fetcher_thread::{Fetcher, missing_offset};
use crate::fetch::partition_topic_info::PartitionTopicInfo;
use crate::net::{OffsetLookup, means_stale};
use crate::protocol::OffsetTime;
use crate::thread::StopSignal;

impl Fetcher {
    /// Finds positions for partitions without a usable one.
    pub(super) fn resolve(&self, partitions: &[(Arc<PartitionTopicInfo>, u64)], stop: &StopSignal) {
        let configured = self.context.config().auto_offset_reset();
        let mut by_rule: BTreeMap<AutoOffsetReset, Vec<_>> = BTreeMap::new();
        for (info, epoch) in partitions {
            let of_rule = by_rule.entry(info.resets().rule(configured)).or_default();
            of_rule.push((Arc::clone(info), *epoch));
        }
        for (rule, partitions) in by_rule {
            self.resolve_by(rule, &partitions, stop);
        }
    }

    /// Requests the offsets that `rule` chooses from this broker, the leader.
    ///
    /// If the rule is `none`, the streams report the missing offsets. Failed partitions go to the leader finder.
    fn resolve_by(
        &self,
        rule: AutoOffsetReset,
        partitions: &[(Arc<PartitionTopicInfo>, u64)],
        stop: &StopSignal,
    ) {
        let time = match rule {
            AutoOffsetReset::Smallest => OffsetTime::Earliest,
            AutoOffsetReset::Largest => OffsetTime::Latest,
            AutoOffsetReset::None => {
                let consumer = &self.shared.consumer;
                let failed = missing_offset::report(partitions, consumer, &self.context, stop);
                return self.release_and_pause(failed, stop);
            }
        };
        let infos = partitions.iter().map(|(info, _)| info);
        let Some(offsets) = self.look_up(infos, time, stop) else {
            return;
        };
        let mut failed = Vec::new();
        for ((info, epoch), offset) in partitions.iter().zip(offsets) {
            if let Err(reason) = self.take_offset(info, *epoch, offset) {
                failed.push((Arc::clone(info), reason));
            }
        }
        if failed.len() < partitions.len() {
            // A full channel has a message already.
            let _ = self.context.positions_found.try_send(());
        }
        self.release_and_pause(failed, stop);
    }

    /// Requests the ends of logs from this broker, the leader. Failed partitions go to the leader finder.
    pub(super) fn find_ends(&self, infos: &[Arc<PartitionTopicInfo>], stop: &StopSignal) {
        let Some(offsets) = self.look_up(infos.iter(), OffsetTime::Latest, stop) else {
            return;
        };
        let mut failed = Vec::new();
        for (info, offset) in infos.iter().zip(offsets) {
            match offset {
                Ok(offset) => info.ending().set_offset(offset),
                Err(reason) => failed.push((Arc::clone(info), reason)),
            }
        }
        self.release_and_pause(failed, stop);
    }

    /// Requests an offset of each log. If the request fails, returns `None` and passes `infos` to the leader finder.
    fn look_up<'a>(
        &self,
        infos: impl Iterator<Item = &'a Arc<PartitionTopicInfo>> + Clone,
        time: OffsetTime,
        stop: &StopSignal,
    ) -> Option<Vec<Result<i64, FetchFailure>>> {
        let isolation = self.context.config().isolation_level();
        let lookup = OffsetLookup::new(&self.shared.consumer, isolation);
        match lookup.ends(infos.clone().map(|info| info.topic_partition()), time) {
            Ok(offsets) => {
                let offsets = offsets.into_iter();
                let failure = |error| self.lookup_failure(&error);
                Some(offsets.map(|offset| offset.map_err(failure)).collect())
            }
            Err(_) if stop.is_stopped() => None,
            Err(error) => {
                self.release_all(infos.cloned().collect(), &error, stop);
                None
            }
        }
    }

    /// Returns why a log has no offset. Refreshes the metadata if the error means another leader.
    fn lookup_failure(&self, error: &Error) -> FetchFailure {
        let code = match error {
            Error::Partition { code, .. } => Some(*code),
            _ => None,
        };
        if code.is_none_or(means_stale) {
            self.context.metadata.request_refresh();
        }
        match code {
            Some(code) => FetchFailure::new(code, format!("no offset: {code}")),
            None => error.to_string().into(),
        }
    }

    /// Continues at the offset in a response, or returns why the partition must wait first.
    fn take_offset(
        &self,
        info: &Arc<PartitionTopicInfo>,
        epoch: u64,
        offset: Result<i64, FetchFailure>,
    ) -> Result<(), FetchFailure> {
        let offset = offset?;
        let from = info.fetched();
        // The broker has not rejected the offset of a seek during the lookup.
        if info.is_outdated(epoch) {
            return Ok(());
        }
        // A reset chose this offset before, or chooses it again, and it is out of range. A pause avoids a busy loop.
        let is_futile = |from: &i64| *from == offset || info.resets().is_last(*from);
        let futile = from.filter(is_futile);
        if from != Some(offset) {
            self.reset(info, offset, epoch);
        }
        match futile {
            Some(from) => Err(format!("offset {from} is out of range").into()),
            None => Ok(()),
        }
    }

    /// Passes failed partitions to the leader finder, and pauses.
    pub(super) fn release_and_pause(
        &self,
        failed: Vec<(Arc<PartitionTopicInfo>, FetchFailure)>,
        stop: &StopSignal,
    ) {
        if !failed.is_empty() {
            self.release(failed);
            stop.pause(self.context.config().refresh_leader_backoff());
        }
    }

    fn reset(&self, info: &Arc<PartitionTopicInfo>, offset: i64, epoch: u64) {
        let from = info.fetched();
        if !info.resets().apply(offset, epoch) {
            return;
        }
        self.context.stats().offset_resets.increment();
        let topic_partition = info.topic_partition().clone();
        match from {
            Some(from) => self.context.report(Event::OffsetReset {
                topic_partition,
                from,
                to: offset,
            }),
            None => log::debug!("{topic_partition} starts at {offset}"),
        }
    }
}
