//! Reports the jumps of partitions, and the messages that `auto.offset.reset=largest` has skipped.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::config::AutoOffsetReset;
use crate::context::Context;
use crate::events::Event;
use crate::partition::{JumpCause, SkipReport};
use crate::queue::partition_topic_info::PartitionTopicInfo;

/// Reports each jump once. A commit calls this too, because no later run could find a loss that it has passed.
pub(crate) fn report_jumps<'a>(
    infos: impl IntoIterator<Item = &'a Arc<PartitionTopicInfo>>,
    context: &Context,
) {
    let (mut partitions, mut events) = (Vec::new(), Vec::new());
    for info in infos {
        for jump in info.with_state(|state| state.jumps.take_unreported()) {
            match jump.event(info.topic_partition().clone()) {
                Event::TopicRecreated { partitions: more } => partitions.extend(more),
                event => {
                    let is_stored = jump.cause == JumpCause::PastEnd { is_stored: true };
                    events.push((event, is_stored));
                }
            }
        }
    }
    partitions.sort();
    if !partitions.is_empty() {
        events.insert(0, (Event::TopicRecreated { partitions }, true));
    }
    context.events.send_all(events);
}

/// The time for the lookups of other leaders, and for a seek that replaces the start.
const DELAY: Duration = Duration::from_secs(1);

/// A moment at which the skipped messages can be reported.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SkipOccasion {
    /// A commit makes the starts final, and the process can be killed after it.
    Commit,
    /// A regular check at this time.
    Timer(Instant),
    /// The assignment or the job ends.
    End,
}

/// Reports the partitions that are not reported yet, if that is due.
pub(crate) fn report_skipped<'a>(
    infos: impl IntoIterator<Item = &'a Arc<PartitionTopicInfo>>,
    occasion: SkipOccasion,
    context: &Context,
) {
    if context.config.auto_offset_reset() != AutoOffsetReset::Largest {
        return;
    }
    let (mut unreported, mut times, mut is_complete) = (Vec::new(), Vec::new(), true);
    let mut may_be_old = false;
    for info in infos {
        let start = info
            .with_state(|state| state.first_start)
            .unwrap_or_default();
        is_complete &= !start.needs_count();
        if let Some((_, time)) = start.skipped {
            unreported.push(info);
            may_be_old |= matches!(
                start.report,
                Some(SkipReport::AsLoss | SkipReport::AtEnd { is_old: true })
            );
            let soon = start
                .report
                .filter(|it| !matches!(it, SkipReport::AtEnd { .. }));
            times.extend(soon.map(|_| time));
        }
    }
    let is_due = match occasion {
        SkipOccasion::Commit => is_complete && !times.is_empty(),
        SkipOccasion::Timer(now) => times.iter().any(|it| *it + DELAY <= now),
        SkipOccasion::End => true,
    };
    if !is_due {
        return;
    }
    let counts = Vec::from_iter(unreported.into_iter().filter_map(|info| {
        let (count, _) = info.with_state(|state| state.first_start.as_mut()?.skipped.take())?;
        Some((info.topic_partition().clone(), count))
    }));
    if counts.is_empty() {
        return;
    }
    let event = Event::BacklogSkipped { counts };
    context.events.send_with_evidence(event, may_be_old);
}
