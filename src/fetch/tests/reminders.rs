//! Tests reports that are repeated while partitions wait for the application.

use crate::fetch::leaders::due_reminders;
use crate::partition::{REPORT_INTERVAL, StoppedAt};

use super::*;

#[test]
fn reports_are_repeated_after_a_minute() {
    let harness = FetchHarness::start(&[Some(0); 3], []);
    let [stopped, unacknowledged, unread] = &harness.infos[..] else {
        panic!("three partitions");
    };
    let bad = Event::BadMessage {
        topic_partition: stopped.topic_partition().clone(),
        offset: 7,
        reason: String::from("damaged"),
    };
    let a_minute_ago = Instant::now() - REPORT_INTERVAL;
    stopped.stop_at(StoppedAt::before(7), &bad, a_minute_ago);
    unacknowledged.with_state(|state| {
        // A message cannot be older than the last check before it.
        state.acks.overdue(a_minute_ago);
        state.on_unacknowledged(crate::partition::MessageId::new(0, 5, 0), a_minute_ago)
    });
    unread.queue().set_dropped(a_minute_ago);
    let mut reports = Vec::new();
    while reports.len() < 3 {
        let is_report = |event: &Event| {
            *event == bad
                || matches!(
                    event,
                    Event::AckOverdue { .. } | Event::StreamDropped { .. }
                )
        };
        reports.push(harness.await_event(is_report));
    }
    let partitions = vec![unread.topic_partition().clone()];
    assert!(reports.contains(&bad));
    assert!(reports.contains(&Event::StreamDropped { partitions }));
    let is_overdue = |event: &Event| matches!(event, Event::AckOverdue { offset: 5, .. });
    assert!(reports.iter().any(is_overdue), "{reports:?}");
}

#[test]
fn reports_end_when_the_application_continues() {
    let harness = FetchHarness::start(&[Some(0)], []);
    let info = &harness.infos[0];
    let event = Event::BadMessage {
        topic_partition: info.topic_partition().clone(),
        offset: 7,
        reason: String::from("damaged"),
    };
    let sent = Instant::now();
    let reports =
        |seconds| due_reminders(&harness.infos, sent + Duration::from_secs(seconds)).len();
    info.stop_at(StoppedAt::before(7), &event, sent);
    assert_eq!([59, 60, 61, 120].map(reports), [0, 1, 0, 1]);
    assert!(info.skip().is_some());
    assert_eq!(reports(1000), 0);
}
