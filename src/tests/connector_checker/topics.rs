//! The topics of a cluster, also the deleted ones, and what has happened to their messages.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use crate::cluster::TopicPartition;

pub(super) const NAMES: [&str; 2] = ["t", "u"];

/// The value of the messages of another cluster.
pub(super) const FOREIGN: u8 = u8::MAX;

/// In the order of their creation. The index of a topic is the value of its messages.
#[derive(Clone, Debug, Default)]
pub(super) struct Topics(pub(super) Vec<Topic>);

#[derive(Clone, Debug)]
pub(super) struct Topic {
    pub(super) name: &'static str,
    pub(super) index: usize,
    pub(super) is_deleted: bool,
    pub(super) logs: Vec<Log>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Log {
    pub(super) start: i64,
    pub(super) end: i64,
    /// The end when the log was created.
    pub(super) first_end: i64,
    /// The end after the backlog of a load was written.
    pub(super) backlog_end: i64,
    /// The group's offset, unless its metadata names an earlier topic.
    pub(super) stored: Option<i64>,
    /// Whether it was added after the group had stored an offset of its topic.
    pub(super) is_added: bool,
    pub(super) processed: BTreeSet<i64>,
    /// The worker of each processed message that no other one has received.
    pub(super) only_by: BTreeMap<i64, usize>,
    /// When a worker has last received one of its messages.
    pub(super) served: Option<Instant>,
    /// The deleted messages that a commit has passed unread, with the worker of that commit.
    pub(super) skipped: BTreeMap<i64, usize>,
}

impl Topics {
    pub(super) fn existing(&self) -> impl Iterator<Item = &Topic> {
        self.0.iter().filter(|it| !it.is_deleted)
    }

    pub(super) fn find(&self, name: &str) -> Option<&Topic> {
        self.existing().find(|it| it.name == name)
    }

    pub(super) fn find_mut(&mut self, name: &str) -> Option<&mut Topic> {
        let index = self.find(name)?.index;
        self.0.get_mut(index)
    }

    pub(super) fn log(&self, partition: &TopicPartition) -> Option<&Log> {
        self.find(partition.topic())?.logs.get(number(partition))
    }

    pub(super) fn log_mut(&mut self, name: &str, partition: usize) -> Option<&mut Log> {
        self.find_mut(name)?.logs.get_mut(partition)
    }

    /// Returns a log of the topic with that `index`, unless the topic is deleted.
    pub(super) fn log_at(&self, index: usize, partition: usize) -> Option<&Log> {
        let topic = self.0.get(index).filter(|it| !it.is_deleted);
        topic?.logs.get(partition)
    }

    pub(super) fn create(&mut self, name: &'static str, partitions: usize, messages: i64) {
        self.0.push(Topic {
            name,
            index: self.0.len(),
            is_deleted: false,
            logs: vec![Log::new(messages); partitions],
        });
    }
}

impl Log {
    pub(super) fn new(messages: i64) -> Self {
        Self {
            end: messages,
            first_end: messages,
            ..Self::default()
        }
    }

    pub(super) fn has_backlog(&self) -> bool {
        (self.start..self.end).any(|it| !self.processed.contains(&it))
    }

    /// Returns the offsets before `end` that no worker has processed, and no commit has passed.
    pub(super) fn unread_before(&self, end: i64) -> impl Iterator<Item = i64> {
        (0..end).filter(|it| !self.processed.contains(it) && !self.skipped.contains_key(it))
    }
}

pub(super) fn number(partition: &TopicPartition) -> usize {
    partition.partition().try_into().unwrap()
}
