//! Observations of a run, and the rules that they must obey.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::random_group::claims::Claims;
use crate::random_group::delivery::Delivery;
use crate::random_group::topic::{Log, Topic};

/// Longest delay until a member notices that its session was expired early.
const EXPIRY_NOTICED: Duration = Duration::from_millis(2500);

/// Longest delay until an event is recorded.
const EVENT_DELAY: Duration = Duration::from_millis(500);

/// Shared by all threads of a run.
pub(super) struct Record {
    started: Instant,
    seen: Mutex<Seen>,
}

#[derive(Default)]
struct Seen {
    timeline: Vec<(Instant, String)>,
    violations: Vec<String>,
    claims: Claims,
    stored: BTreeMap<Log, i64>,
    /// Unchecked deliveries, and the last one of each member and log.
    deliveries: Vec<Delivery>,
    processed: BTreeSet<(Log, i64)>,
    /// Offset of the first message that was not processed.
    processed_end: BTreeMap<Log, i64>,
    /// Messages that all replicas have.
    acknowledged: BTreeMap<(Log, i64), String>,
    /// When the session of a member was expired early.
    expired: Vec<(String, Instant)>,
    /// When a member reported the end of its lease.
    ended_leases: Vec<(String, Instant)>,
    /// For each delivery of a message to a pool, the time from its return by the stream to its acknowledgement.
    in_pool: BTreeMap<(Log, i64), Vec<Range<Instant>>>,
}

impl Record {
    pub(super) fn new() -> Self {
        Self {
            started: Instant::now(),
            seen: Mutex::default(),
        }
    }

    pub(super) fn note(&self, event: impl Into<String>) {
        let mut seen = self.seen.lock();
        seen.timeline.push((Instant::now(), event.into()));
    }

    pub(super) fn violation(&self, violation: impl Into<String>) {
        let violation = violation.into();
        self.note(format!("VIOLATION {violation}"));
        self.seen.lock().violations.push(violation);
    }

    pub(super) fn is_violated(&self) -> bool {
        !self.seen.lock().violations.is_empty()
    }

    pub(super) fn acknowledged(&self, log: Log, first_offset: i64, values: &[String]) {
        let mut seen = self.seen.lock();
        for (offset, value) in (first_offset..).zip(values) {
            seen.acknowledged.insert((log, offset), value.clone());
        }
    }

    pub(super) fn delivered(&self, batch: impl Iterator<Item = Delivery>) {
        self.seen.lock().deliveries.extend(batch);
    }

    /// Must be called before the message counts as consumed.
    pub(super) fn processed(&self, log: Log, offset: i64) {
        let mut seen = self.seen.lock();
        seen.processed.insert((log, offset));
        let mut end = seen.processed_end.get(&log).copied().unwrap_or(0);
        while seen.processed.contains(&(log, end)) {
            end += 1;
        }
        seen.processed_end.insert(log, end);
    }

    pub(super) fn expired(&self, member: &str) {
        let mut seen = self.seen.lock();
        seen.expired.push((member.to_owned(), Instant::now()));
    }

    pub(super) fn lease_ended(&self, member: &str) {
        let mut seen = self.seen.lock();
        seen.ended_leases.push((member.to_owned(), Instant::now()));
    }

    /// Must be called after the acknowledgement of a message that the stream has `returned` at that time.
    pub(super) fn left_pool(&self, log: Log, offset: i64, returned: Instant) {
        let mut seen = self.seen.lock();
        let times = seen.in_pool.entry((log, offset)).or_default();
        times.push(returned..Instant::now());
    }

    /// See [`Claims::add`].
    pub(super) fn owner_seen(
        &self,
        partition: i32,
        created: i64,
        owner: &str,
        times: (Instant, Instant),
    ) {
        let is_new = self
            .seen
            .lock()
            .claims
            .add(partition, created, owner, times);
        if is_new {
            self.note(format!("{partition} is owned by {owner}"));
        }
    }

    /// Checks an offset that `transaction` stored.
    pub(super) fn offset_seen(&self, topic: &Topic, partition: i32, offset: i64, transaction: i64) {
        let mut seen = self.seen.lock();
        let claim = seen.claims.at(partition, transaction);
        if claim.is_none_or(|claim| claim.created < topic.created) {
            return;
        }
        let log = topic.log(partition);
        let last = seen.stored.insert(log, offset);
        let processed = seen.processed_end.get(&log).copied().unwrap_or(0);
        drop(seen);
        if let Some(last) = last.filter(|last| *last > offset) {
            self.violation(format!("stored offset of {log}: {last}, then {offset}"));
        }
        if offset > processed {
            self.violation(format!(
                "stored offset of {log}: {offset}, processed: {processed}"
            ));
        }
    }

    pub(super) fn stored_offset(&self, log: Log) -> Option<i64> {
        self.seen.lock().stored.get(&log).copied()
    }

    /// The number of acknowledged messages of a topic that were not processed, and the first of them.
    pub(super) fn missing(&self, topic: &Topic) -> Option<(usize, Log, i64)> {
        let seen = self.seen.lock();
        let mut missing = seen
            .acknowledged
            .keys()
            .filter(|at| at.0.topic == topic.number && !seen.processed.contains(at));
        let (log, offset) = *missing.next()?;
        Some((missing.count() + 1, log, offset))
    }

    pub(super) fn check_deliveries(&self) {
        let mut seen = self.seen.lock();
        let mut violations = Vec::new();
        let mut last: BTreeMap<(String, Log), Delivery> = BTreeMap::new();
        for delivery in std::mem::take(&mut seen.deliveries) {
            violations.extend(seen.check_owner(&delivery));
            violations.extend(seen.check_value(&delivery));
            let stream = (delivery.member.clone(), delivery.log);
            if let Some(before) = last.insert(stream, delivery.clone()) {
                violations.extend(seen.check_order(&before, &delivery));
            }
        }
        seen.deliveries = last.into_values().collect();
        drop(seen);
        for violation in violations.into_iter().take(20) {
            self.violation(violation);
        }
    }

    pub(super) fn summary(&self) -> String {
        let seen = self.seen.lock();
        let topics = seen.acknowledged.last_key_value();
        format!(
            "{} messages, {} processed, {} claims, {} topics",
            seen.acknowledged.len(),
            seen.processed.len(),
            seen.claims.count(),
            topics.map_or(0, |((log, _), _)| log.topic + 1)
        )
    }

    /// The violations, and everything that happened before them.
    pub(super) fn transcript(&self) -> String {
        let mut seen = self.seen.lock();
        seen.timeline.sort_by_key(|(at, _)| *at);
        let mut transcript = String::from("timeline:\n");
        for (at, event) in &seen.timeline {
            let millis = at.duration_since(self.started).as_millis();
            transcript.push_str(&format!("{millis:>7} ms  {event}\n"));
        }
        transcript.push_str("violations:\n");
        for violation in &seen.violations {
            transcript.push_str(&format!("  {violation}\n"));
        }
        transcript
    }
}

impl Seen {
    /// Fails if another member owned the partition during the whole call.
    fn check_owner(&self, delivery: &Delivery) -> Option<String> {
        let Delivery { member, log, .. } = delivery;
        let (called, returned) = (delivery.called, delivery.returned);
        let mut claims = self.claims.during(log.partition, called, returned);
        let other = claims.find(|claim| claim.member != *member)?;
        let is_excused = self.expired.iter().any(|(expired, at)| {
            expired == member && (*at..*at + EXPIRY_NOTICED).contains(&returned)
        });
        let late = called.duration_since(other.from);
        (!is_excused).then(|| {
            format!(
                "{member} receives {log}@{} {late:?} after the claim of {}",
                delivery.offset, other.member
            )
        })
    }

    /// Fails if another message was acknowledged for this offset.
    fn check_value(&self, delivery: &Delivery) -> Option<String> {
        let Delivery { log, offset, .. } = delivery;
        let written = self.acknowledged.get(&(*log, *offset))?;
        (*written != delivery.value).then(|| {
            format!(
                "{} receives {} for {written} at {log}@{offset}",
                delivery.member, delivery.value
            )
        })
    }

    /// Fails if a message is missing or repeated between two deliveries of one owner.
    fn check_order(&self, before: &Delivery, delivery: &Delivery) -> Option<String> {
        let Delivery { member, log, .. } = delivery;
        let (from, until) = (before.called, delivery.returned);
        let mut claims = self.claims.during(log.partition, from, until);
        let is_owner = claims.any(|claim| claim.member == *member);
        let is_in_order =
            delivery.offset == before.offset + 1 || self.follows_late_ack(before, delivery);
        (is_owner && !is_in_order).then(|| {
            format!(
                "{member} receives {log}@{} after @{}",
                delivery.offset, before.offset
            )
        })
    }

    /// Whether a lease has ended between two deliveries, and the second repeats a message that was still in the pool.
    ///
    /// The end of the lease releases the partition, so later acknowledgements have no effect. If the session survives,
    /// the member keeps its claim, and continues at the first unacknowledged message.
    fn follows_late_ack(&self, before: &Delivery, delivery: &Delivery) -> bool {
        let Some(times) = self.in_pool.get(&(delivery.log, delivery.offset)) else {
            return false;
        };
        let was_in_pool = |lease_end: Instant| {
            let mut earlier = times.iter().filter(|it| it.start <= before.returned);
            earlier.any(|it| before.called <= it.end && lease_end <= it.end + EVENT_DELAY)
        };
        let between = before.called..delivery.returned + EVENT_DELAY;
        let is_ack_late = self.ended_leases.iter().any(|(member, at)| {
            *member == delivery.member && between.contains(at) && was_in_pool(*at)
        });
        is_ack_late && delivery.offset <= before.offset
    }
}
