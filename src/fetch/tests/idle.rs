//! Counts the work of rounds with many partitions.

use super::*;
use crate::fetch::Fetcher;
use crate::fetch::request::{FetcherPartitions, Plan, ResponseKind};
use crate::fetch::response::ResponseHandler;
use crate::net::{Absence, FetchSession};
use crate::partition::SetSize;
use crate::protocol::{Reader, response_frame};
use crate::queue::{Chunk, UPDATES};
use crate::sync;

const ROOM: usize = 64 << 20;

/// The last version of Fetch without sessions, and the first with them.
const VERSIONS: [i16; 2] = [6, 7];

#[test]
fn a_round_touches_no_idle_partition() {
    for version in VERSIONS {
        let mut rounds = Rounds::idle(version, 200, ROOM);
        assert_eq!(updates(|| rounds.fetch()), 0);
        assert_eq!(rounds.session_of_broker.len(), 200);
        assert_eq!(rounds.infos[0].queue().bytes(), 0);
        assert_eq!(rounds.named, if version == 7 { 0 } else { 200 });
    }
}

#[test]
fn a_message_costs_the_same_with_more_partitions() {
    let cost = |count| {
        let mut rounds = Rounds::idle(7, count, ROOM);
        rounds.ends[1] = 2;
        let cost = updates(|| (0..4).for_each(|_| rounds.fetch()));
        assert_eq!(rounds.take(), [(1, 0)]);
        assert_eq!(updates(|| rounds.fetch()), 0, "it is idle again");
        cost
    };
    assert_eq!(cost(2), cost(200));
}

#[test]
fn partitions_at_an_open_transaction_use_long_polls() {
    for (version, position) in [(6, 0), (7, 0), (7, 3)] {
        let mut rounds = Rounds::new(version, 100, ROOM);
        let (context, _) = Context::with(&[("isolation.level", "read_committed")]);
        (rounds.context, rounds.open) = (unconnected_context(context), 5);
        rounds.infos.iter().for_each(|it| _ = it.seek(position));
        (0..20).for_each(|_| rounds.fetch());
        let wait = rounds.context.config().fetch_wait_max();
        assert!(matches!(rounds.plan(), Plan::Fetch { request, .. } if request.max_wait == wait));
        assert_eq!(rounds.infos[0].queue().bytes(), 0, "no room is reserved");
        rounds.ends[9] = 5;
        rounds.fetch();
        assert_eq!(rounds.take(), [(9, position)]);
    }
}

#[test]
fn only_backlogs_count_towards_the_size_of_a_response() {
    for (most, last, fitting) in [("1", 1000, 1), ("3500", 1000, 3), ("3500", 9, 5)] {
        println!("most {most:?}, last {last:?}");
        let mut rounds = Rounds::new(7, 2000, usize::MAX);
        rounds.context = unconnected_context(Context::with(&[("fetch.max.bytes", most)]).0);
        rounds.fetch();
        assert_eq!(rounds.named, 2000);
        for info in &rounds.infos[..5] {
            info.seek(1);
            info.with_state(|state| {
                state.on_log_end(state.ticket().at(1), Some(9), Some(9), sync::now())
            });
            let config = rounds.context.config();
            info.with_state(|state| state.size.on_response(SetSize::Memory(last), config));
        }
        let plan = rounds.plan();
        assert!(matches!(plan, Plan::Fetch { request, .. } if request.partitions.len() == fitting));
    }
}

#[test]
fn a_round_touches_no_paused_partition() {
    let mut rounds = Rounds::idle(7, 100, ROOM);
    rounds.infos[1..].iter().for_each(|info| info.pause());
    rounds.fetch();
    assert_eq!(updates(|| rounds.fetch()), 0);
    assert_eq!(rounds.session_of_broker.len(), 1);
    rounds.ends[7] = 2;
    rounds.infos[7].resume();
    rounds.fetch();
    assert_eq!(rounds.take(), [(7, 0)]);
}

#[test]
fn the_next_request_follows_a_seek_of_an_idle_partition() {
    for version in VERSIONS {
        let mut rounds = Rounds::idle(version, 3, ROOM);
        rounds.ends[2] = 10;
        rounds.infos[2].seek(4);
        rounds.fetch();
        assert_eq!(rounds.take(), [(2, 4)]);
    }
}

#[test]
fn the_work_of_a_start_grows_linearly() {
    // The larger number exceeds what the queue could hold with the smallest reservation for each partition.
    let cost = |count| {
        let mut rounds = Rounds::new(7, count, 4 << 20);
        let mut read_by_broker = 0;
        let updates = updates(|| {
            while rounds.session_of_broker.len() < count {
                rounds.fetch();
                read_by_broker += rounds.session_of_broker.len();
            }
        });
        [updates, read_by_broker]
    };
    let (small, large) = (cost(400), cost(1600));
    for (small, large) in small.into_iter().zip(large) {
        assert!(large < 5 * small, "{small} and {large}");
    }
}

#[test]
fn a_burst_of_idle_partitions_stays_within_the_queue() {
    let mut rounds = Rounds::idle(7, 100, 10_000);
    rounds.ends.fill(100);
    let mut delivered = Vec::new();
    while delivered.len() < 100 {
        rounds.fetch();
        assert!(rounds.infos[0].queue().bytes() <= 10_000);
        delivered.extend(rounds.take());
    }
    delivered.sort_unstable();
    assert_eq!(delivered, Vec::from_iter((0..100).map(|it| (it, 0))));
}

#[test]
fn idle_partitions_of_a_full_queue_cause_no_request() {
    // During a long poll, the fetcher would not notice that the stream has made room.
    let mut rounds = Rounds::idle(7, 5, ROOM);
    rounds.ends[..2].fill(2);
    rounds.fetch();
    assert!(matches!(rounds.plan(), Plan::Wait));
    assert_eq!(rounds.take().len(), 2);
    assert!(matches!(rounds.plan(), Plan::Fetch { .. }));
}

#[test]
fn an_idle_partition_fails_if_a_full_response_lacks_it() {
    let mut rounds = Rounds::idle(6, 3, ROOM);
    rounds.ends.pop();
    rounds.fetch();
    let failed = rounds.partitions.lock().take_failed();
    let failed = Vec::from_iter(failed.iter().map(|(it, _)| it.topic_partition()));
    assert_eq!(failed, [&TopicPartition::new(TOPIC, 2)]);
}

#[test]
fn a_removed_idle_partition_leaves_the_session() {
    let mut rounds = Rounds::idle(7, 3, ROOM);
    rounds
        .partitions
        .lock()
        .remove(&TopicPartition::new(TOPIC, 1));
    assert_eq!(updates(|| rounds.fetch()), 0);
    assert_eq!(Vec::from_iter(rounds.session_of_broker.keys()), [&0, &2]);
}

#[test]
fn a_fetcher_without_a_connection_does_not_wake_itself() {
    let mut rounds = Rounds::new(7, 1, ROOM);
    let (wake, woken) = bounded(1);
    *rounds.partitions.lock() = FetcherPartitions::new(wake);
    rounds.partitions.lock().add(Arc::clone(&rounds.infos[0]));
    rounds.infos[0].pause();
    woken.try_recv().unwrap();
    for _ in 0..2 {
        rounds.partitions.lock().record_new_leader();
        assert!(matches!(rounds.plan(), Plan::Wait));
    }
    assert!(woken.is_empty());
    rounds.infos[0].resume();
    assert!(!woken.is_empty());
}

#[test]
fn lookups_use_up_no_turns() {
    let mut rounds = Rounds::new(7, 200, ROOM);
    let (partition, queue) = (TopicPartition::new(TOPIC, 200), rounds.infos[0].queue());
    let without_start = PartitionTopicInfo::at(partition.clone(), Arc::clone(queue), None);
    rounds.partitions.lock().add(without_start);
    for _ in 0..2 {
        assert!(matches!(rounds.plan(), Plan::LookUp(_)));
    }
    rounds.partitions.lock().remove(&partition);
    assert!(matches!(rounds.plan(), Plan::Fetch { .. }));
}

#[test]
fn a_failed_check_of_topic_ids_lets_the_others_fetch() {
    let mut rounds = Rounds::new(7, 2, ROOM);
    rounds.infos[0].with_state(|state| {
        let id = crate::cluster::TopicId::new(1);
        state.identity.set_stamp_if_unknown(id.into());
        state.on_new_leader();
    });
    let Plan::LookUp(check) = rounds.plan() else {
        panic!("a new leader needs a check");
    };
    rounds.partitions.lock().postpone(&check, Duration::ZERO);
    let Plan::Fetch { request, .. } = rounds.plan() else {
        panic!("the check has taken another turn");
    };
    assert_eq!(request.partitions.len(), 1);
}

/// Returns how often `work` has locked the state of a partition.
fn updates(work: impl FnOnce()) -> usize {
    UPDATES.set(0);
    work();
    UPDATES.get()
}

/// The rounds of a fetcher whose partitions share a queue, with a broker in the same thread.
struct Rounds {
    context: FetchContext,
    infos: Vec<Arc<PartitionTopicInfo>>,
    partitions: sync::Mutex<FetcherPartitions>,
    session: FetchSession,
    version: i16,
    /// The readable end of each log.
    ends: Vec<i64>,
    /// The number of messages in an open transaction after each end.
    open: i64,
    /// The fetch offset of each partition, and the end that the broker has reported.
    session_of_broker: BTreeMap<i32, (i64, Option<i64>)>,
    /// The number of partitions in the last request.
    named: usize,
}

impl Rounds {
    fn new(version: i16, count: usize, room: usize) -> Self {
        let queue = ChunkQueue::without_acks(2, room);
        let info =
            |it| PartitionTopicInfo::at(TopicPartition::new(TOPIC, it), queue.clone(), Some(0));
        let infos: Vec<_> = (0..).take(count).map(info).collect();
        let mut partitions = FetcherPartitions::new(bounded(1).0);
        infos
            .iter()
            .for_each(|info| partitions.add(Arc::clone(info)));
        Self {
            context: unconnected_context(Context::with(&[]).0),
            infos,
            partitions: sync::Mutex::new(partitions),
            session: FetchSession::new(),
            version,
            ends: vec![0; count],
            open: 0,
            session_of_broker: BTreeMap::new(),
            named: 0,
        }
    }

    /// Fetches until all partitions are idle.
    fn idle(version: i16, count: usize, room: usize) -> Self {
        let mut rounds = Self::new(version, count, room);
        while updates(|| rounds.fetch()) > 0 {}
        rounds
    }

    fn plan(&mut self) -> Plan {
        let config = self.context.config();
        self.partitions.lock().plan(config, &mut self.session)
    }

    fn fetch(&mut self) {
        let Plan::Fetch {
            request: wanted, ..
        } = self.plan()
        else {
            panic!("nothing to fetch");
        };
        let absence = self.receive(&wanted);
        let mut response = FetchResponse::default();
        for (&partition, (offset, reported)) in &mut self.session_of_broker {
            let Some(&end) = self.ends.get(usize::try_from(partition).unwrap()) else {
                continue;
            };
            if reported.replace(end) != Some(end) || *offset < end {
                let header = PartitionHeader {
                    high_watermark: Some(end + self.open),
                    last_stable_offset: Some(end),
                    ..PartitionHeader::default()
                };
                response.partitions.push(FetchedPartition {
                    topic_partition: TopicPartition::new(TOPIC, partition),
                    header,
                    message_set: messages(*offset..end),
                });
            }
        }
        let frame = response_frame(&response, 4, 0, Vec::new()).unwrap();
        let mut response = ReplayedResponse::new(4, usize::MAX, Reader::new(&frame[8..])).unwrap();
        let mut handler = ResponseHandler::new(&self.partitions, &self.context, None);
        Fetcher::receive(&mut response, &mut handler).unwrap();
        handler.finish(&Ok(absence));
        self.partitions.lock().end_cycle(ResponseKind::Data);
    }

    /// Applies the next request to the session of the broker.
    fn receive(&mut self, wanted: &FetchRequest) -> Absence {
        let request = &self.session.request(self.version, wanted);
        let (session, is_incremental) = (
            &mut self.session_of_broker,
            request.metadata.is_incremental(),
        );
        if !is_incremental {
            session.clear();
        }
        for it in &request.partitions {
            session.entry(it.topic_partition.partition()).or_default().0 = it.fetch_offset;
        }
        for partition in &request.forgotten {
            assert!(session.remove(&partition.partition()).is_some());
        }
        self.named = request.partitions.len();
        self.session.handle_response(&FetchResponse {
            session_id: (self.version >= 7).then_some(1),
            ..FetchResponse::default()
        });
        if is_incremental {
            Absence::Unchanged
        } else {
            Absence::Unexpected
        }
    }

    /// Empties the queue. Returns the partition and the offset of each chunk.
    fn take(&self) -> Vec<(i32, i64)> {
        let (queue, mut taken) = (self.infos[0].queue(), Vec::new());
        while let Ok(Some(QueueEntry::Messages(Chunk { info, ticket, .. }))) =
            queue.take(Some(Instant::now()))
        {
            taken.push((info.topic_partition().partition(), ticket.offset));
        }
        taken
    }
}
