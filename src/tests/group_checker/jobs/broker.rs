//! The only broker: decodes requests, applies faults, and serves the logs.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::cluster::{Broker, BrokerAddress, TopicPartition};
use crate::error::ErrorCode;
use crate::net::memory_socket::{MemoryBroker, MemorySocket};
use crate::protocol::group::{
    HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, SyncGroupRequest,
};
use crate::protocol::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse, FetchPartition, FetchRequest,
    FetchResponse, FetchedPartition, FindCoordinatorRequest, FindCoordinatorResponse,
    FullCommitRequest, FullMetadata, FullMetadataRequest, FullOffsetFetchRequest,
    ListOffsetsRequest, ListOffsetsResponse, MessageSetBuilder, OffsetTime, PartitionHeader,
    PartitionMetadata, PartitionOffsets, Reader, Request, RequestHeader, TopicMetadata,
    response_frame,
};
use crate::tests::group_checker::jobs::coordinator::Coordinator;
use crate::tests::group_checker::jobs::history::History;
use crate::tests::group_checker::jobs::rules::Ledger;
use crate::tests::group_checker::jobs::topics::{Topics, number};
use crate::tests::simulation::{now, sleep};

/// The requests that a fault can wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Api {
    Metadata,
    ListOffsets,
    Fetch,
    Join,
    Sync,
    Heartbeat,
    Leave,
    Commit,
    OffsetFetch,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum BrokerFault {
    LostRequest,
    LostResponse,
    /// The request arrives this many milliseconds late.
    Delay(u64),
}

/// What goes wrong next. A worker is known by its client id, which is the number of its process.
#[derive(Default)]
pub(super) struct Faults {
    pub(super) traps: Vec<(usize, Api, BrokerFault)>,
    /// Until when the requests of a worker get no response, and until when they fail.
    pub(super) outages: BTreeMap<usize, (Instant, Instant)>,
    /// The number of responses with an end after which that log grows.
    pub(super) writes: usize,
    /// The number of requests for an end that fail.
    pub(super) refusals: usize,
}

/// No lock is held across a point where the thread can change.
pub(super) struct ModelBroker {
    pub(super) faults: Mutex<Faults>,
    pub(super) coordinator: Coordinator,
    ledger: Arc<Mutex<Ledger>>,
    latency: Duration,
    has_topic_ids: bool,
}

/// A request whose body is not decoded yet.
struct Call<'a> {
    header: RequestHeader,
    body: Reader<&'a [u8]>,
    process: usize,
    socket: &'a MemorySocket,
}

impl MemoryBroker for ModelBroker {
    fn respond(&self, request: &[u8], socket: &MemorySocket) -> io::Result<Vec<u8>> {
        let mut body = Reader::new(&request[4..]);
        let header = RequestHeader::decode(&mut body).unwrap();
        let process = header.client_id.as_ref().unwrap().parse().unwrap();
        let call = Call {
            header,
            body,
            process,
            socket,
        };
        let group = &self.coordinator;
        match call.header.api_key {
            ApiVersionsRequest::KEY => self.serve(None, call, api_versions),
            FindCoordinatorRequest::KEY => self.serve(None, call, find_coordinator),
            FullMetadataRequest::KEY => {
                self.serve(Some(Api::Metadata), call, |it| Ok(self.metadata(it)))
            }
            ListOffsetsRequest::KEY => self.serve(Some(Api::ListOffsets), call, |it| {
                Ok(self.list_offsets(it, process))
            }),
            FetchRequest::KEY => self.serve(Some(Api::Fetch), call, |it| self.fetch(it, socket)),
            JoinGroupRequest::KEY => {
                self.serve(Some(Api::Join), call, |it| group.join(it, process, socket))
            }
            SyncGroupRequest::KEY => self.serve(Some(Api::Sync), call, |it| group.sync(it, socket)),
            HeartbeatRequest::KEY => {
                self.serve(Some(Api::Heartbeat), call, |it| Ok(group.heartbeat(it)))
            }
            LeaveGroupRequest::KEY => self.serve(Some(Api::Leave), call, |it| Ok(group.leave(it))),
            FullCommitRequest::KEY => {
                self.serve(Some(Api::Commit), call, |it| Ok(group.commit(it, process)))
            }
            FullOffsetFetchRequest::KEY => {
                self.serve(Some(Api::OffsetFetch), call, |it| Ok(group.offsets(it)))
            }
            key => panic!("unsupported request {key}"),
        }
    }
}

impl ModelBroker {
    pub(super) fn new(history: &History, ledger: &Arc<Mutex<Ledger>>) -> Self {
        Self {
            faults: Mutex::default(),
            coordinator: Coordinator::new(Arc::clone(ledger)),
            ledger: Arc::clone(ledger),
            latency: Duration::from_micros(history.latency),
            has_topic_ids: !history.has_zookeeper,
        }
    }

    fn serve<Q: Request + std::fmt::Debug>(
        &self,
        api: Option<Api>,
        mut call: Call<'_>,
        execute: impl FnOnce(&Q) -> io::Result<Q::Response>,
    ) -> io::Result<Vec<u8>> {
        let (process, version) = (call.process, call.header.api_version);
        let request = Q::decode(version, &mut call.body).unwrap();
        let fault = api.and_then(|api| self.spring_trap(process, api));
        if let Some(BrokerFault::Delay(time)) = fault {
            sleep(Duration::from_millis(time));
        }
        if api.is_some() {
            log::trace!("{request:?}");
            sleep(self.latency);
        }
        self.check_link(&call)?;
        if let Some(BrokerFault::LostRequest) = fault {
            return Err(ErrorKind::ConnectionReset.into());
        }
        let response = execute(&request)?;
        self.check_link(&call)?;
        if let Some(BrokerFault::LostResponse) = fault {
            return Err(ErrorKind::ConnectionReset.into());
        }
        Ok(response_frame(&response, version, call.header.correlation_id, Vec::new()).unwrap())
    }

    fn spring_trap(&self, process: usize, api: Api) -> Option<BrokerFault> {
        let traps = &mut self.faults.lock().traps;
        let due = traps.iter().position(|it| (it.0, it.1) == (process, api))?;
        Some(traps.remove(due).2)
    }

    fn check_link(&self, call: &Call<'_>) -> io::Result<()> {
        let outage = self.faults.lock().outages.get(&call.process).copied();
        let Some((noticed, _)) = outage.filter(|(_, back)| now() < *back) else {
            return Ok(());
        };
        call.socket.wait(noticed, || false)?;
        Err(ErrorKind::ConnectionReset.into())
    }

    fn metadata(&self, FullMetadataRequest(request): &FullMetadataRequest) -> FullMetadata {
        let topics = &self.ledger.lock().topics;
        let all = || topics.existing().map(|it| it.name.to_owned()).collect();
        let mut response = FullMetadata::default();
        response.basic.brokers = vec![broker()];
        for name in request.topics.clone().unwrap_or_else(all) {
            let topic = topics.find(&name);
            let numbers = (0..).take(topic.map_or(0, |it| it.logs.len()));
            let id = topic.and_then(|it| it.id()).filter(|_| self.has_topic_ids);
            response.topic_ids.extend(id.map(|id| (name.clone(), id)));
            let epoch = |number| (TopicPartition::new(name.as_str(), number), 0);
            response.leader_epochs.extend(numbers.clone().map(epoch));
            let partition = |partition| PartitionMetadata {
                error: None,
                partition,
                leader: Some(0),
                replicas: vec![0],
                isr: vec![0],
                offline_replicas: Vec::new(),
            };
            response.basic.topics.push(TopicMetadata {
                error: topic
                    .is_none()
                    .then_some(ErrorCode::UnknownTopicOrPartition),
                topic: name,
                is_internal: false,
                partitions: numbers.map(partition).collect(),
            });
        }
        response
    }

    fn list_offsets(&self, request: &ListOffsetsRequest, process: usize) -> ListOffsetsResponse {
        // Different leaders would respond to each worker in another order.
        let in_order = request.partitions.iter().cycle().skip(process);
        let partitions = in_order.take(request.partitions.len()).map(|wanted| {
            let found = self.offset(&wanted.topic_partition, wanted.time);
            sleep(self.latency);
            PartitionOffsets {
                topic_partition: wanted.topic_partition.clone(),
                error: found.err(),
                timestamp: None,
                offsets: found.into_iter().collect(),
                leader_epoch: None,
            }
        });
        ListOffsetsResponse {
            partitions: partitions.collect(),
            throttle_time: None,
        }
    }

    fn offset(&self, of: &TopicPartition, time: OffsetTime) -> Result<i64, ErrorCode> {
        let (mut faults, mut ledger) = (self.faults.lock(), self.ledger.lock());
        let log = ledger.topics.log_mut(of.topic(), number(of));
        let log = log.ok_or(ErrorCode::UnknownTopicOrPartition)?;
        if time != OffsetTime::Latest {
            return Ok(log.start);
        }
        if faults.refusals > 0 {
            faults.refusals -= 1;
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let end = log.end;
        log.end += i64::from(faults.writes > 0);
        faults.writes = faults.writes.saturating_sub(1);
        Ok(end)
    }

    fn fetch(&self, request: &FetchRequest, socket: &MemorySocket) -> io::Result<FetchResponse> {
        socket.wait(now() + request.max_wait, || {
            let topics = &self.ledger.lock().topics;
            let end = |it: &FetchPartition| Some(topics.log(&it.topic_partition)?.end);
            let mut wanted = request.partitions.iter();
            wanted.any(|it| end(it) != Some(it.fetch_offset))
        })?;
        let topics = &self.ledger.lock().topics;
        let partitions = request.partitions.iter().map(|it| read(topics, it));
        Ok(FetchResponse {
            partitions: partitions.collect(),
            ..FetchResponse::default()
        })
    }
}

/// Returns one message, so that a log can lose the others before the worker has them.
fn read(topics: &Topics, wanted: &FetchPartition) -> FetchedPartition {
    let (of, offset) = (&wanted.topic_partition, wanted.fetch_offset);
    let (mut header, mut set) = (PartitionHeader::default(), MessageSetBuilder::new());
    match topics.find(of.topic()).zip(topics.log(of)) {
        None => header.error = Some(ErrorCode::UnknownTopicOrPartition),
        Some((topic, log)) if (log.start..=log.end).contains(&offset) => {
            (header.high_watermark, header.last_stable_offset) = (Some(log.end), Some(log.end));
            header.log_start_offset = Some(log.start);
            if offset < log.end {
                let value = [u8::try_from(topic.index).unwrap()];
                set.message(offset, None, Some(&value)).unwrap();
            }
        }
        Some(_) => header.error = Some(ErrorCode::OffsetOutOfRange),
    }
    FetchedPartition {
        topic_partition: of.clone(),
        header,
        message_set: set.build().unwrap(),
    }
}

fn api_versions(_: &ApiVersionsRequest) -> io::Result<ApiVersionsResponse> {
    fn of<Q: Request>() -> ApiVersion {
        ApiVersion {
            api_key: Q::KEY,
            min_version: *Q::VERSIONS.start(),
            max_version: *Q::VERSIONS.end(),
        }
    }
    let api_versions = vec![
        of::<FindCoordinatorRequest>(),
        of::<FullMetadataRequest>(),
        of::<ListOffsetsRequest>(),
        of::<FetchRequest>(),
        of::<JoinGroupRequest>(),
        of::<SyncGroupRequest>(),
        of::<HeartbeatRequest>(),
        of::<LeaveGroupRequest>(),
        of::<FullCommitRequest>(),
        of::<FullOffsetFetchRequest>(),
    ];
    Ok(ApiVersionsResponse {
        api_versions,
        ..ApiVersionsResponse::default()
    })
}

fn find_coordinator(_: &FindCoordinatorRequest) -> io::Result<FindCoordinatorResponse> {
    Ok(FindCoordinatorResponse {
        throttle_time: None,
        error: None,
        error_message: None,
        coordinator: Some(broker()),
    })
}

fn broker() -> Broker {
    let address = BrokerAddress::new("memory", 9092);
    Broker { id: 0, address }
}
