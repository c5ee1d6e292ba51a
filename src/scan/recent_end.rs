//! Waits for the messages that are still on their way into a window that has just ended.
//!
//! A producer stamps a message at 10:59:59, and sends it two seconds later. A run at 11:00 would read its window up to
//! the end of the log, without that message. The next window starts at the first message of 11:00 or later, which
//! follows it in the log. So no window would have it.
//!
//! A partition that has a message of 11:00 or later needs no wait, because the next window starts there.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::cluster::TopicPartition;
use crate::consumer::ConnectorCore;
use crate::error::Error;
use crate::job::JobSelection;
use crate::net::{OffsetMap, TimeLookup};
use crate::protocol::OffsetTime;
use crate::scan::unreachable::may_recover;
use crate::sync;

/// How long we expect a message to take from its timestamp to the log.
const MAX_DELAY: Duration = Duration::from_mins(1);

/// The pause between two searches for later messages.
const PAUSE: Duration = Duration::from_secs(1);

/// Waits until the end of the window is a minute old, or each partition has a later message. Fails at a shutdown.
///
/// A run that `is_sample` or accepts losses only warns. Returns whether it has waited.
pub(super) fn await_late_messages(
    core: &ConnectorCore,
    partitions: &[TopicPartition],
    since: i64,
    is_sample: bool,
) -> Result<bool, Error> {
    let config = core.config();
    let Some(until) = config.stop_at_time() else {
        return Ok(false);
    };
    let age = u64::try_from(sync::unix_millis().saturating_sub(until)).unwrap_or(0);
    let wait = MAX_DELAY.saturating_sub(Duration::from_millis(age));
    // The next scan of a chain reads the late messages.
    if wait.is_zero() || since >= until || core.continued.is_some() {
        return Ok(false);
    }
    let deadline = sync::now() + wait;
    let open = without_later_message(core, partitions, until);
    let Some(first) = open.first() else {
        return Ok(false);
    };
    let cause =
        format!("the time window ended less than a minute ago, and {first} has no later message");
    if is_sample || !config.fail_on_data_loss() {
        warn_once(&cause);
        return Ok(false);
    }
    warn!(
        "{cause}; waiting up to {} s for messages that producers have stamped but not yet sent; to read only what has \
         arrived, omit the end time (kzc: replace --until-time by --exit-at-end)",
        wait.as_millis().div_ceil(1000)
    );
    core.awaits_late_messages.store(true, Ordering::Relaxed);
    let result = poll_until(core, open, until, deadline);
    core.awaits_late_messages.store(false, Ordering::Relaxed);
    result.map(|()| true)
}

/// Returns at the `deadline`, or once each `open` partition has a message from `until` on.
fn poll_until(
    core: &ConnectorCore,
    mut open: Vec<TopicPartition>,
    until: i64,
    deadline: Instant,
) -> Result<(), Error> {
    while !open.is_empty() && sync::now() < deadline {
        if !core
            .delivery
            .shutdown_begun
            .wait_until(deadline.min(sync::now() + PAUSE))
        {
            return Err(Error::Closed);
        }
        open = without_later_message(core, &open, until);
    }
    Ok(())
}

/// Returns the `partitions` that may lack a message from `time` on. Omits those for which the job fails anyway.
fn without_later_message(
    core: &ConnectorCore,
    partitions: &[TopicPartition],
    time: i64,
) -> Vec<TopicPartition> {
    let logs = core.logs(JobSelection::Partitions(Vec::new()));
    let leaders = logs.leaders(&core.delivery.shutdown_begun);
    let results = leaders.send(partitions, |leader, led| {
        let times = led
            .iter()
            .map(|it| (it.clone(), OffsetTime::Timestamp(time)));
        let lookup = TimeLookup::new(leader, core.config().isolation_level());
        lookup.ends(&times.collect(), &OffsetMap::new())
    });
    let (found, failed) = match results {
        Ok(results) => (results.found, results.failed),
        Err(error) => (Default::default(), vec![(partitions.to_vec(), error)]),
    };
    let at_end = found.into_iter().filter(|(_, it)| it.is_log_end);
    let unknown = failed.into_iter().filter(|it| may_recover(core, &it.1));
    at_end
        .map(|(partition, _)| partition)
        .chain(unknown.flat_map(|(partitions, _)| partitions))
        .collect()
}

/// Warns once in a process, because a loop of scans has a new connector for each window.
///
/// Nothing shows that a message is on its way, so the warning does not pass the `--quiet` of `kzc`.
fn warn_once(cause: &str) {
    static IS_REPORTED: AtomicBool = AtomicBool::new(false);
    if !IS_REPORTED.swap(true, Ordering::Relaxed) {
        warn!(
            "{cause}; a message that a producer has stamped but not yet sent can be missing from this window and from \
             the next; end each window well in the past"
        );
    }
}
