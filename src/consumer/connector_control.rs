//! Controls partitions and positions.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::cluster::TopicPartition;
use crate::consumer::chosen_partitions::ChosenPartitions;
use crate::consumer::connector::ConsumerConnector;
use crate::consumer::rebalance_listener::{RebalanceListener, with_connector};
use crate::coordination::check_topic;
use crate::error::Error;
use crate::fetch::PartitionTopicInfo;
use crate::net::SimpleConsumerOptions;
use crate::offsets::Offsets;
use crate::protocol::OffsetTime;
use crate::stream::{MessageStream, StreamQueues};

impl ConsumerConnector {
    /// Sets the listener for rebalances. Replaces an earlier one.
    ///
    /// # Errors
    /// [`Error::MessageStreamsExist`] if the streams exist, because their partitions are assigned already.
    pub fn set_rebalance_listener(
        &self,
        listener: impl RebalanceListener + 'static,
    ) -> Result<(), Error> {
        self.check_caller()?;
        let group = self.core.group.lock();
        if group.backend.is_none() {
            return Err(Error::MessageStreamsExist);
        }
        let listener = with_connector(listener, &self.core);
        self.core.parts.listener.set(listener);
        Ok(())
    }

    /// Reads these partitions with a number of streams, without joining the group.
    ///
    /// There are no rebalances, and the [`RebalanceListener`] is not called. The partitions are assigned to the
    /// streams in turn. A stream may get none.
    ///
    /// Offsets are still stored for the group, where other consumers of the same partitions overwrite them. The
    /// streams continue after a lost ZooKeeper session, but commits to ZooKeeper fail until it is back. A connector
    /// creates streams only once, with this method or another.
    ///
    /// A broker rejects the commits while it coordinates members of the group, so use another `group.id` there.
    ///
    /// To start at another offset than the stored one, call [`seek`](Self::seek) before reading the streams.
    ///
    /// # Errors
    /// [`Error::MessageStreamsExist`] at the second call. [`Error::InvalidArgument`] without partitions or streams, and
    /// for a partition that does not exist or is named twice. [`Error::UnknownTopic`] if a topic does not exist.
    /// [`Error::TopicDenied`] if a broker denies access to one.
    /// [`Error::ZooKeeper`] if the topics or offsets cannot be read. The call may be repeated after an error.
    pub fn create_message_streams_for(
        &self,
        partitions: impl IntoIterator<Item = TopicPartition>,
        streams: usize,
    ) -> Result<Vec<MessageStream>, Error> {
        let chosen = ChosenPartitions::new(partitions, streams)?;
        let parts = &self.core.parts;
        let queues = StreamQueues::of_all_topics(streams, &parts.context.config);
        self.start(&queues, |backend, delivery| {
            chosen.rebalancer(parts, backend, delivery)
        })?;
        let streams = queues.streams(&self.stream_parts());
        Ok(streams.into_values().flatten().collect())
    }

    /// Pauses all of these partitions until [`resume`](Self::resume).
    ///
    /// They are not fetched, and the streams return none of their messages, except in calls that have already begun.
    ///
    /// Fetched messages are dropped, so that they do not take the room of other partitions, and fetched again after
    /// the resume. Commits and seeks work as usual. A pause survives a change of leader. Any rebalance that changes
    /// this member's partitions ends it, even for partitions that the member keeps.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if this member does not own one of the partitions. Then none is paused.
    pub fn pause(&self, partitions: &[TopicPartition]) -> Result<(), Error> {
        for info in self.owned("pause", partitions)? {
            info.pause();
        }
        Ok(())
    }

    /// Resumes all of these partitions. Has no effect on partitions that are not paused.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if this member does not own one of the partitions. Then none is resumed.
    pub fn resume(&self, partitions: &[TopicPartition]) -> Result<(), Error> {
        for info in self.owned("resume", partitions)? {
            info.resume();
        }
        Ok(())
    }

    /// Moves a partition to `offset`, forwards or backwards. Works from any thread.
    ///
    /// Drops fetched messages. Messages that a stream has already returned no longer count as consumed: the next
    /// commit stores `offset`.
    ///
    /// An offset outside the log is corrected by `auto.offset.reset`. A paused partition stays paused. If the
    /// partition is revoked, the last commit stores `offset`.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if this member does not own the partition or is releasing it, and for a negative
    /// `offset`. Then nothing changes.
    pub fn seek(&self, topic_partition: &TopicPartition, offset: i64) -> Result<(), Error> {
        let refused = |reason| Error::InvalidArgument {
            name: "seek",
            reason,
        };
        if offset < 0 {
            return Err(refused(format!(
                "offset {offset} of {topic_partition} is negative"
            )));
        }
        let owned = self.core.parts.committer.owned();
        if !owned
            .info(topic_partition)
            .is_some_and(|info| info.seek(offset))
        {
            return Err(refused(format!(
                "{topic_partition} is not owned by this consumer"
            )));
        }
        Ok(())
    }

    /// Continues after the bad message that stops a partition. Works from any thread.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if this member does not own the partition, or if its stream has not reported a
    /// bad message yet. The stream returns the messages before it first.
    pub fn skip_bad_message(&self, topic_partition: &TopicPartition) -> Result<(), Error> {
        let owned = self.owned("skip_bad_message", std::slice::from_ref(topic_partition))?;
        let skipped = owned.first().and_then(|info| info.bad_messages().skip());
        skipped.map(drop).ok_or_else(|| Error::InvalidArgument {
            name: "skip_bad_message",
            reason: format!("no bad message stops {topic_partition}"),
        })
    }

    /// Finds the offsets for given times, also in partitions that this member does not own.
    ///
    /// The result is sorted. If a partition is named twice, the last time counts.
    ///
    /// A time is the beginning or the end of the log, or milliseconds since 1970. For the latter, brokers from
    /// 0.10.1 on return the first message with that timestamp or a later one (KIP-79), or the end of the log.
    ///
    /// Brokers that register with version 1 or 2, and logs in message format 0, know only when each segment file was
    /// last written. They return the start of the newest segment that was not written after the time, or of the log.
    /// This is never after the first matching message, but may be days before it with the default `log.segment.bytes`
    /// of 1 GiB. Copying a log to another broker makes the result earlier. The request is for one second earlier,
    /// because many brokers know these times only to the second. Filter the messages by their own timestamps.
    ///
    /// Sends the requests from the calling thread, each within `socket.timeout.ms`. Repeats them once if a leader
    /// has moved.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] for an illegal topic, and for a negative partition or time. [`Error::NoLeader`]
    /// if a partition has no leader or its topic does not exist. [`Error::Broker`] and [`Error::Partition`] if the
    /// request fails. [`Error::Closed`] after the shutdown.
    pub fn offsets_for_times(
        &self,
        times: impl IntoIterator<Item = (TopicPartition, OffsetTime)>,
    ) -> Result<Offsets, Error> {
        let stop = self.open()?;
        let times: BTreeMap<TopicPartition, OffsetTime> = times.into_iter().collect();
        times.iter().try_for_each(check_time)?;
        let config = &self.core.parts.context.config;
        let options = SimpleConsumerOptions::of(config);
        let metadata = &self.core.parts.metadata;
        let found = metadata.offsets_for_times(&times, &options, &stop)?;
        Ok(found.into_iter().collect())
    }

    /// Returns the positions of owned partitions. `call` names the method in the error.
    fn owned(
        &self,
        call: &'static str,
        partitions: &[TopicPartition],
    ) -> Result<Vec<Arc<PartitionTopicInfo>>, Error> {
        let owned = self.core.parts.committer.owned();
        let info = |partition: &TopicPartition| {
            let owned = owned.partitions.get(partition);
            let owned = owned.filter(|owned| !owned.info.is_revoked());
            let owned = owned.ok_or_else(|| Error::InvalidArgument {
                name: call,
                reason: format!("{partition} is not owned by this consumer"),
            })?;
            Ok(Arc::clone(&owned.info))
        };
        partitions.iter().map(info).collect()
    }
}

/// Fails for a negative time, which has another meaning for a broker.
fn check_time((partition, time): (&TopicPartition, &OffsetTime)) -> Result<(), Error> {
    let refused = |reason| {
        Err(Error::InvalidArgument {
            name: "time",
            reason,
        })
    };
    check_topic(partition.topic())?;
    match time {
        _ if partition.partition() < 0 => {
            refused(format!("{partition} has a negative partition number"))
        }
        OffsetTime::Timestamp(time) if *time < 0 => {
            refused(format!("{time} ms for {partition} is negative"))
        }
        _ => Ok(()),
    }
}
