//! Finds the streams that an assignment leaves without partitions.

use std::collections::BTreeSet;

use crate::coordination::{Assignment, TopicCount};
use crate::events::Event;

/// Returns an event for each thread of `member` that is idle.
///
/// Topics by name count one by one. With a filter, a thread is idle only if it gets no partition of any topic,
/// because many small topics have fewer partitions than there are threads.
pub(super) fn idle_threads(
    assignment: &Assignment,
    member: &str,
    topic_count: &TopicCount,
    exists: impl Fn(&str) -> bool,
) -> Vec<Event> {
    let busy: BTreeSet<&str> = assignment.busy().map(|thread| thread.as_str()).collect();
    let mut reported = BTreeSet::new();
    let mut idle = Vec::new();
    for (topic, thread) in assignment.idle() {
        if thread.member() != member {
            continue;
        }
        let topic = match topic_count.regex() {
            None if exists(topic) => topic,
            Some(regex) if !busy.contains(thread.as_str()) && reported.insert(thread) => regex,
            _ => continue,
        };
        idle.push(Event::IdleThread {
            thread: thread.to_string(),
            topic: topic.to_owned(),
        });
    }
    idle
}
