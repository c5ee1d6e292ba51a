//! The logs of a job, which grow while a worker requests their ends.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::bounded;
use parking_lot::Mutex;

use crate::cluster::{BrokerAddress, TopicPartition};
use crate::config::IsolationLevel;
use crate::error::{Error, ErrorCode};
use crate::fetch::tests::PartitionSteps;
use crate::job::{JobLogs, TopicStamp};
use crate::net::OffsetMap;
use crate::partition::Next;
use crate::protocol::{MessageSetBuilder, OffsetTime};
use crate::queue::{BufferPool, Chunk, PartitionTopicInfo, PooledBuffer};
use crate::tests::group_checker::rules::{Ledger, TOPIC, number};
use crate::tests::simulation::sleep;
use crate::thread::StopSignal;

/// The requests of one worker to the leaders.
#[derive(Clone)]
pub(super) struct ModelLogs {
    pub(super) process: usize,
    /// The time for each partition of a request.
    pub(super) latency: Duration,
    pub(super) ledger: Arc<Mutex<Ledger>>,
}

impl JobLogs for ModelLogs {
    fn partitions(&self, _: &StopSignal) -> Result<Vec<TopicPartition>, Error> {
        sleep(self.latency);
        let numbers = (0..).take(self.ledger.lock().partitions);
        Ok(numbers.map(|it| TopicPartition::new(TOPIC, it)).collect())
    }

    fn topics(
        &self,
        topics: &[String],
        _: &StopSignal,
    ) -> Result<BTreeMap<String, TopicStamp>, Error> {
        Ok(topics
            .iter()
            .map(|it| (it.clone(), TopicStamp::Unknown))
            .collect())
    }

    fn offsets(
        &self,
        partitions: &[TopicPartition],
        time: OffsetTime,
        _: IsolationLevel,
        _: &StopSignal,
    ) -> Result<OffsetMap, Error> {
        // The leaders respond to each worker in another order.
        let in_order = partitions.iter().cycle().skip(self.process);
        let mut offsets = OffsetMap::new();
        for of in in_order.take(partitions.len()) {
            sleep(self.latency);
            let offset = match time {
                OffsetTime::Earliest => Some(0),
                _ => self.ledger.lock().job.request_end(self.process, number(of)),
            };
            offsets.insert(of.clone(), offset.ok_or_else(|| no_leader(of))?);
        }
        // The starts are the last request of a worker that starts.
        if time == OffsetTime::Earliest {
            self.ledger.lock().job.fix_limits(self.process);
        }
        Ok(offsets)
    }
}

impl ModelLogs {
    /// Queues up to `count` messages, as a fetcher does. They can be after the worker's limit.
    pub(super) fn fetch(&self, info: &Arc<PartitionTopicInfo>, count: i64) {
        if let Next::FindStart(ticket) = info.next_step() {
            info.update(|state| state.on_start(ticket, 0));
        }
        let Next::Fetch(ticket) = info.next_step() else {
            return;
        };
        let end = self.ledger.lock().job.ends[number(info.topic_partition())];
        let (next, mut set) = (end.min(ticket.offset + count), MessageSetBuilder::new());
        for offset in ticket.offset..next {
            set.message(offset, None, None).unwrap();
        }
        let bytes = set.build().unwrap().as_bytes().to_vec();
        if let Ok(charge) = info.queue().reserve(bytes.len(), &bounded(1).0) {
            let set = PooledBuffer::whole(bytes, &BufferPool::new(0));
            info.enqueue(Chunk::new(Arc::clone(info), ticket, set, charge), next);
        }
    }
}

fn no_leader(of: &TopicPartition) -> Error {
    Error::Partition {
        address: BrokerAddress::new("broker", 9092),
        api: "ListOffsets",
        topic_partition: of.clone(),
        code: ErrorCode::NotLeaderOrFollower,
    }
}
