//! Waits for reports of a connector.

use std::time::Duration;

use kafka_zk_consumer::ConsumerConnector;
use kafka_zk_consumer::monitoring::{Event, Events};

use crate::runtime::now;
use crate::support::LIMIT;

/// Takes the events reported so far.
pub(crate) fn events_so_far(connector: &ConsumerConnector) -> impl Iterator<Item = Event> {
    let events = connector.events();
    std::iter::from_fn(move || events.next_timeout(Duration::ZERO))
}

/// Waits for the first event that `fits`, and returns its result.
#[track_caller]
pub(crate) fn find_event<T>(
    events: &Events,
    what: &str,
    mut fits: impl FnMut(&Event) -> Option<T>,
) -> T {
    let deadline = now() + LIMIT;
    let mut others = Vec::new();
    loop {
        let left = deadline.saturating_duration_since(now());
        let Some(event) = events.next_timeout(left) else {
            panic!("no {what} within {LIMIT:?}; events: {others:#?}");
        };
        if let Some(found) = fits(&event) {
            return found;
        }
        others.push(event.to_string());
    }
}

/// Waits for the first event that `fits`.
#[track_caller]
pub(crate) fn wait_for_event(events: &Events, what: &str, fits: impl Fn(&Event) -> bool) {
    find_event(events, what, |event| fits(event).then_some(()));
}

#[track_caller]
pub(crate) fn wait_for_failed_attempt(events: &Events) {
    wait_for_event(events, "a failed attempt", |event| {
        matches!(event, Event::RebalanceAttemptFailed { .. })
    });
}

pub(crate) fn wait_for_text(connector: &ConsumerConnector, text: &str) {
    wait_for_event(&connector.events(), text, |event| {
        event.to_string().contains(text)
    });
}
