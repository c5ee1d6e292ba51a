//! Runs requests in threads, so that the caller can end them at its deadline. No thread outlives its function.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::bounded;

use crate::admin::{ClusterLeaders, TopicListing};
use crate::cluster::BrokerAddress;
use crate::error::Error;
use crate::net::SyncProducer;
use crate::producer::send_deadline::SendDeadline;
use crate::producer::send_failure::SendFailure;
use crate::protocol::{
    MessageFormat, ProducePartition, ProduceRequest, ProduceResponse, RequiredAcks,
};
use crate::sync;
use crate::thread::{ShutdownableThread, StopSignal, Stopper};

/// Time limit for an append on the broker.
const APPEND: Duration = Duration::from_secs(30);

/// Time limit for a request with messages and its response.
const RESPONSE: Duration = APPEND.saturating_add(Duration::from_secs(5));

/// The message format of a leader, and its response.
pub(super) type LeaderReply = Result<(MessageFormat, ProduceResponse), SendFailure>;

/// One request to a leader. A clone shares the bytes of the messages.
#[derive(Clone)]
pub(super) struct LeaderCall {
    pub(super) leader: BrokerAddress,
    pub(super) connection: Arc<SyncProducer>,
    /// The connection was idle for so long that a firewall may have dropped it.
    pub(super) needs_test: bool,
    pub(super) partitions: Vec<ProducePartition>,
}

impl LeaderCall {
    fn run(self) -> LeaderReply {
        let failed = |error| SendFailure::of_connection(&error);
        if self.needs_test
            && let Some(first) = self.partitions.first()
        {
            // This request replaces a silent connection after a second. Produce would wait for its whole timeout.
            let topic = first.topic_partition.topic();
            self.connection.topic_metadata(topic).map_err(failed)?;
        }
        let format = self.connection.message_format().map_err(failed)?;
        let request = ProduceRequest {
            acks: RequiredAcks::All,
            timeout: APPEND,
            partitions: self.partitions,
            ..ProduceRequest::default()
        };
        match self.connection.send_within(&request, RESPONSE) {
            Ok(response) => Ok((format, response.unwrap_or_default())),
            Err(error) => Err(SendFailure::of_request(&error)),
        }
    }
}

/// Returns the replies that arrive before the deadline, and closes the connections of the other calls.
pub(super) fn call_all(
    calls: &[LeaderCall],
    deadline: &mut SendDeadline,
) -> BTreeMap<BrokerAddress, LeaderReply> {
    let delays = calls.iter().map(|it| it.connection.quota_delay());
    let expected_delay = delays.max().unwrap_or_default();
    let (sender, receiver) = bounded(calls.len());
    let mut threads = Vec::new();
    for call in calls.iter().cloned() {
        let sender = sender.clone();
        threads.extend(start_or_run(move |_| {
            let (leader, connection) = (call.leader.clone(), Arc::clone(&call.connection));
            let reply = call.run();
            let _ = sender.send((leader, reply, connection.quota_delay()));
        }));
    }
    drop(sender);
    let mut replies = BTreeMap::new();
    while let Ok((leader, reply, delay)) = sync::receive(&receiver, deadline.end() + expected_delay)
    {
        if let Ok((_, response)) = &reply {
            if response.partitions.iter().any(|it| it.error.is_none()) {
                deadline.on_acknowledgement(sync::now());
            } else {
                deadline.postpone(delay);
            }
        }
        replies.insert(leader, reply);
    }
    for call in calls.iter().filter(|it| !replies.contains_key(&it.leader)) {
        call.connection.close();
    }
    drop(threads);
    replies
}

/// Requests the metadata of `topic`. Returns `None` if that takes longer than `limit`.
pub(super) fn request_metadata(
    cluster: &Arc<ClusterLeaders>,
    topic: &str,
    known_partitions: usize,
    limit: Duration,
) -> Option<Result<TopicListing, Error>> {
    let (cluster, topic) = (Arc::clone(cluster), topic.to_owned());
    let (sender, receiver) = bounded(1);
    // A silent broker must leave time for the others.
    let first_timeout = (limit / 3).max(Duration::from_millis(1));
    let _thread = start_or_run(move |stop| {
        let _ = sender.send(cluster.find_or_create(&topic, known_partitions, first_timeout, &stop));
    });
    sync::receive(&receiver, sync::now() + limit).ok()
}

/// Runs `body` in the caller if the system has no further thread. Then only its own timeouts apply.
fn start_or_run(
    body: impl FnOnce(StopSignal) + Clone + Send + 'static,
) -> Option<ShutdownableThread> {
    let thread = ShutdownableThread::start("producer", body.clone());
    if thread.is_err() {
        let never = Stopper::new();
        body(never.signal());
    }
    thread.ok()
}
