//! A committer with a store that records its calls.

use super::*;

pub(super) const SESSION: i64 = 7;

type Outcome = Result<Vec<Result<(), Error>>, Error>;

type Interruption = Box<dyn FnOnce() + Send>;

/// Records the offsets of commits that have no prepared outcome.
#[derive(Default)]
pub(super) struct Notebook {
    /// Runs in the middle of the next commit.
    interruption: Mutex<Option<Interruption>>,
    pub(super) written: Mutex<Offsets>,
    outcomes: Mutex<VecDeque<Outcome>>,
    /// The start and end of each commit.
    pub(super) times: Mutex<Vec<(Instant, Instant)>>,
    is_permanent: bool,
}

impl OffsetStore for Notebook {
    fn may_expire(&self) -> bool {
        !self.is_permanent
    }

    fn fetch(
        &self,
        _partitions: &[TopicPartition],
        _call: &OffsetCall,
    ) -> Result<StoredOffsets, Error> {
        Ok(StoredOffsets::default())
    }

    fn commit(
        &self,
        offsets: &[(TopicPartition, i64)],
        _call: &OffsetCall,
    ) -> Result<Vec<Result<(), Error>>, Error> {
        let begun = now();
        let interruption = self.interruption.lock().take();
        interruption.into_iter().for_each(|interrupt| interrupt());
        self.times.lock().push((begun, now()));
        if let Some(outcome) = self.outcomes.lock().pop_front() {
            return outcome;
        }
        self.written.lock().extend(offsets.iter().cloned());
        Ok(offsets.iter().map(|_| Ok(())).collect())
    }
}

pub(super) struct CommitHarness {
    pub(super) committer: Arc<Committer>,
    pub(super) notebook: Arc<Notebook>,
    pub(super) session: Arc<Mutex<Option<i64>>>,
    pub(super) events: Events,
    pub(super) stop: Stopper,
}

impl CommitHarness {
    pub(super) fn new() -> Self {
        Self::with(&[], false)
    }

    /// Sets `properties`. A store that `is_permanent` never expires offsets, like ZooKeeper.
    pub(super) fn with(properties: &[(&str, &str)], is_permanent: bool) -> Self {
        let notebook = Arc::new(Notebook {
            is_permanent,
            ..Notebook::default()
        });
        let session = Arc::new(Mutex::new(Some(SESSION)));
        let present = Arc::clone(&session);
        let (context, events) =
            Context::with(&[&[("offsets.channel.backoff.ms", "1")], properties].concat());
        let store: Arc<dyn OffsetStore> = notebook.clone();
        let committer = Committer::new(context, store, Box::new(move || *present.lock()));
        Self {
            committer: Arc::new(committer),
            notebook,
            session,
            events,
            stop: Stopper::new(),
        }
    }

    /// Assigns partition 0 at offset 5.
    pub(super) fn own(&self) -> Arc<PartitionTopicInfo> {
        self.own_in(Some(SESSION))
    }

    pub(super) fn own_in(&self, session: Option<i64>) -> Arc<PartitionTopicInfo> {
        self.committer.publish(|_| owning(session, 5).into());
        Arc::clone(self.committer.owned().info(&partition(0)).unwrap())
    }

    pub(super) fn commit_owned(&self, attempts: u32) -> Result<Offsets, Error> {
        self.committer.commit_owned(attempts, &self.stop.signal())
    }

    pub(super) fn commit(&self, offsets: &[(TopicPartition, i64)]) -> Result<Offsets, Error> {
        self.committer
            .commit(offsets, &Default::default(), 1, &self.stop.signal())
    }

    pub(super) fn written(&self) -> Offsets {
        std::mem::take(&mut *self.notebook.written.lock())
    }

    /// Takes the events so far.
    pub(super) fn reported(&self) -> Vec<Event> {
        std::iter::from_fn(|| self.events.next_timeout(Duration::ZERO)).collect()
    }

    pub(super) fn interrupt(&self, by: impl FnOnce() + Send + 'static) {
        *self.notebook.interruption.lock() = Some(Box::new(by));
    }

    pub(super) fn fail(&self, outcome: Outcome) {
        self.notebook.outcomes.lock().push_back(outcome);
    }
}

/// Returns a retriable error.
pub(super) fn unreachable_store() -> Error {
    Error::ZooKeeper {
        doing: String::from("writing"),
        source: "out of reach".into(),
    }
}

pub(super) fn partition(number: i32) -> TopicPartition {
    TopicPartition::new("orders", number)
}

/// Returns an assignment of partition 0 at `offset`.
pub(super) fn owning(session: Option<i64>, offset: i64) -> OwnedPartitions {
    let owned = OwnedPartition {
        info: PartitionTopicInfo::at(partition(0), ChunkQueue::without_acks(1, 1), Some(offset)),
        thread: ConsumerThreadId::new("g_m", 0),
    };
    OwnedPartitions {
        generation: 1,
        session,
        partitions: BTreeMap::from([(partition(0), owned)]),
        ..OwnedPartitions::default()
    }
}
