//! The whole classic design: a ZooKeeper group, a leader finder, fetchers, and fenced commits.
//!
//! ```text
//! claim --> find_leaders --> run_fetcher --> queue --> process --> commit --> release
//!   ^            ^-- a fetch fails --'                                           |
//!   '--------------------------- the members change -----------------------------'
//! ```
//!
//! This is the solution of docs/labs.md. Each member has one stream of the same topic. A new group
//! starts at offset 0. An expired offset, or a damaged or oversized message, stalls the fetcher.
use std::collections::{BTreeMap, HashSet};
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicI64, Ordering::SeqCst};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::{env, thread, time::Duration};

use futures_lite::future::block_on;
use kafka_zk_consumer::net::{Broker, BrokerAddress, SimpleConsumer, SimpleConsumerOptions};
use kafka_zk_consumer::protocol::{FetchRequest, MessageAndOffset};
use kafka_zk_consumer::{TopicPartition, embedded::EmbeddedCluster};
use zookeeper_client::{Acls, Client, CreateMode, CreateOptions, Error, WatchedEvent};

const TIMEOUT: Duration = Duration::from_secs(4);
const PAUSE: Duration = Duration::from_millis(200);
const NO_LEADER: i32 = -1;
const PERSISTENT: CreateOptions = CreateMode::Persistent.with_acls(Acls::anyone_all());
const EPHEMERAL: CreateOptions = CreateMode::Ephemeral.with_acls(Acls::anyone_all());

type Result<T, E = Box<dyn std::error::Error + Send + Sync>> = std::result::Result<T, E>;
type Queue<'a> = SyncSender<Vec<(&'a Partition, MessageAndOffset)>>;
type Watch = thread::JoinHandle<WatchedEvent>;

struct Partition {
    name: TopicPartition,
    leader: AtomicI32,   // The leader finder sets it, and the fetcher resets it.
    fetched: AtomicI64,  // The next offset to request. The fetcher moves it.
    consumed: AtomicI64, // The first offset that is not finished. A commit stores it.
}

/// The partitions of a member from one rebalance to the next.
#[derive(Default)]
struct Assignment {
    partitions: Vec<Partition>,
    is_revoked: AtomicBool,
}

fn main() -> Result<()> {
    // `kzc drill` sets these variables.
    let variables = ["ZOOKEEPER", "BROKERS", "TOPIC", "GROUP"].map(env::var);
    while let [Ok(zookeeper), Ok(brokers), Ok(topic), Ok(group)] = &variables {
        // After an error, the partitions may have other owners, so start again as a new member.
        if let Err(error) = Member::join(zookeeper, brokers, topic, group).and_then(Member::run) {
            eprintln!("joining again: {error}");
            thread::sleep(PAUSE);
        }
    }
    let cluster = EmbeddedCluster::builder().topic("orders", 4, 1).start()?;
    for number in 1..=20 {
        cluster.produce("orders", number % 4, [format!("order {number}")])?;
    }
    let broker = cluster.bootstrap().pop().ok_or("no broker")?.to_string();
    Member::join(&cluster.connect_string(), &broker, "orders", "printers")?.rebalance(20)
}

/// A member of the group. It lasts as long as its ZooKeeper session.
struct Member<'a> {
    zk: Client, // Its paths are relative to `/consumers/<group>`.
    brokers: &'a str,
    topic: &'a str,
}

impl<'a> Member<'a> {
    /// Opens a session and registers, which starts a rebalance in all members.
    fn join(zookeeper: &str, brokers: &'a str, topic: &'a str, group: &str) -> Result<Self> {
        let _spawner = spawns_core::enter(&Threads);
        let connector = Client::connector().with_server_version(3, 4, 6);
        let zk = block_on(connector.with_session_timeout(TIMEOUT).connect(zookeeper))?;
        let root = format!("/consumers/{group}");
        block_on(zk.mkdir(&format!("{root}/ids"), &PERSISTENT))?;
        block_on(zk.mkdir(&format!("{root}/owners/{topic}"), &PERSISTENT))?;
        block_on(zk.mkdir(&format!("{root}/offsets/{topic}"), &PERSISTENT))?;
        let zk = zk.chroot(root).map_err(|_| "invalid group name")?;
        let path = format!("/ids/{}", zk.session_id());
        let node = format!(r#"{{"version":1,"subscription":{{"{topic}":1}},"pattern":"static"}}"#);
        block_on(zk.create(&path, node.as_bytes(), &EPHEMERAL))?;
        Ok(Self { zk, brokers, topic })
    }

    fn run(self) -> Result<()> {
        loop {
            self.rebalance(usize::MAX)?;
        }
    }

    /// Owns this member's share until the members change, or for `limit` messages.
    fn rebalance(&self, limit: usize) -> Result<()> {
        // One request reads the list and sets the watch, so no change can come between them.
        let (members, _, watcher) = block_on(self.zk.get_and_watch_children("/ids"))?;
        let watch = thread::spawn(|| block_on(watcher.changed()));
        let mut owned = Assignment::default();
        for name in self.share(members)? {
            owned.partitions.extend(self.claim(name, &watch)?);
        }
        self.consume(&owned, &watch, limit)?;
        // Commit first, because the next owner reads the offset as soon as it has the owner node.
        self.commit(&owned)?;
        for it in &owned.partitions {
            block_on(self.zk.delete(&format!("/owners/{}", it.name), None))?;
        }
        Ok(())
    }

    /// The range rule. All members compute the same ranges, so the group needs no coordinator.
    fn share(&self, mut members: Vec<String>) -> Result<Vec<TopicPartition>> {
        members.sort();
        let place = members.binary_search(&self.zk.session_id().to_string());
        let place = place.map_err(|_| "this member is not registered")?;
        let all = self.leaders()?.into_keys();
        let (each, extra) = (all.len() / members.len(), all.len() % members.len());
        let first = place * each + place.min(extra);
        let count = each + usize::from(place < extra);
        Ok(all.skip(first).take(count).collect())
    }

    /// Creates the owner node, and then reads the offset. `None` if the members change first.
    fn claim(&self, name: TopicPartition, watch: &Watch) -> Result<Option<Partition>> {
        let stream = format!("{}-0", self.zk.session_id());
        while !self.create(&format!("/owners/{name}"), &stream, &EPHEMERAL)? {
            // The previous owner must still commit, or it has crashed and its session must expire.
            thread::sleep(PAUSE);
            if watch.is_finished() {
                return Ok(None);
            }
        }
        let path = format!("/offsets/{name}");
        self.create(&path, "0", &PERSISTENT)?;
        let offset = String::from_utf8(block_on(self.zk.get_data(&path))?.0)?.parse()?;
        Ok(Some(Partition {
            name,
            leader: AtomicI32::new(NO_LEADER),
            fetched: AtomicI64::new(offset),
            consumed: AtomicI64::new(offset),
        }))
    }

    /// Creates a node. Returns `false` if it exists already.
    fn create(&self, path: &str, data: &str, mode: &CreateOptions) -> Result<bool> {
        match block_on(self.zk.create(path, data.as_bytes(), mode)) {
            Err(Error::NodeExists) => Ok(false),
            created => Ok(created.map(|_| true)?),
        }
    }

    /// Runs the leader finder and the application, and commits periodically.
    fn consume(&self, owned: &Assignment, watch: &Watch, limit: usize) -> Result<()> {
        let (queue, stream) = sync_channel(2);
        thread::scope(|scope| {
            scope.spawn(|| self.find_leaders(owned, queue));
            let messages = stream.into_iter().flatten().take(limit);
            let messages = messages.take_while(|_| !owned.is_revoked.load(SeqCst));
            let application = scope.spawn(|| messages.for_each(process));
            let mut committed = Ok(());
            while committed.is_ok() && !watch.is_finished() && !application.is_finished() {
                thread::sleep(PAUSE);
                committed = self.commit(owned);
            }
            // The queued messages are dropped, and the next owner fetches them again.
            owned.is_revoked.store(true, SeqCst);
            committed
        })
    }

    /// Stores the consumed offsets. The session is the fence: the owner nodes last as long as it
    /// does, and ZooKeeper rejects the requests of an expired one.
    fn commit(&self, owned: &Assignment) -> Result<()> {
        for it in &owned.partitions {
            let (path, offset) = (format!("/offsets/{}", it.name), it.consumed.load(SeqCst));
            block_on(self.zk.set_data(&path, offset.to_string().as_bytes(), None))?;
        }
        Ok(())
    }

    /// The leader finder's thread. Gives each partition without a leader to a fetcher.
    fn find_leaders<'b>(&self, owned: &'b Assignment, queue: Queue<'b>) {
        let mut fetchers = HashSet::new();
        thread::scope(|scope| {
            while !owned.is_revoked.load(SeqCst) {
                let leaderless = owned.led_by(NO_LEADER);
                let mut leaders = BTreeMap::new();
                if !leaderless.is_empty() {
                    leaders = self.leaders().unwrap_or_default();
                }
                for partition in leaderless {
                    // A partition has no leader during an election, and waits for the next round.
                    if let Some(Some(leader)) = leaders.remove(&partition.name) {
                        partition.leader.store(leader.id, SeqCst);
                        if fetchers.insert(leader.id) {
                            scope.spawn(|| run_fetcher(leader, owned, &queue));
                        }
                    }
                }
                thread::sleep(PAUSE);
            }
        });
    }

    /// Requests all partitions of the topic, and their leaders, from any live broker.
    fn leaders(&self) -> Result<BTreeMap<TopicPartition, Option<Broker>>> {
        let addresses = self.brokers.split(',').flat_map(str::parse);
        let metadata = addresses
            .flat_map(connect)
            .flat_map(|broker| broker.topic_metadata(&[self.topic]))
            .find(|response| response.topics.iter().all(|it| it.error.is_none()))
            .ok_or_else(|| format!("no live broker has the topic {}", self.topic))?;
        let mut leaders = BTreeMap::new();
        for it in metadata.topics.iter().flat_map(|topic| &topic.partitions) {
            let name = TopicPartition::new(self.topic, it.partition);
            let leader = metadata.brokers.iter().find(|b| Some(b.id) == it.leader);
            leaders.insert(name, leader.cloned());
        }
        Ok(leaders)
    }
}

impl Assignment {
    fn led_by(&self, broker: i32) -> Vec<&Partition> {
        let all = self.partitions.iter();
        all.filter(|it| it.leader.load(SeqCst) == broker).collect()
    }
}

/// The thread of one broker. After an error, it returns its partitions to the leader finder.
fn run_fetcher<'a>(broker: Broker, owned: &'a Assignment, queue: &Queue<'a>) -> Result<()> {
    let leader = connect(broker.address)?;
    while !owned.is_revoked.load(SeqCst) {
        let partitions = owned.led_by(broker.id);
        if partitions.is_empty() {
            thread::sleep(PAUSE);
        } else if let Err(error) = fetch(&leader, &partitions, queue) {
            eprintln!("broker {}: {error}", broker.id);
            for it in partitions {
                it.leader.store(NO_LEADER, SeqCst);
            }
        }
    }
    Ok(())
}

/// Sends one request for all partitions that a broker leads, and queues their messages.
fn fetch<'a>(leader: &SimpleConsumer, led: &[&'a Partition], queue: &Queue<'a>) -> Result<()> {
    let mut request = FetchRequest::default();
    (request.min_bytes, request.max_wait) = (1, PAUSE);
    for it in led {
        request = request.fetch(it.name.clone(), it.fetched.load(SeqCst), 1 << 20);
    }
    for response in leader.fetch(&request)?.partitions {
        let partition = led.iter().find(|it| it.name == response.topic_partition);
        let partition = *partition.ok_or("partition was not requested")?;
        if let Some(code) = response.header.error {
            return Err(format!("cannot fetch {}: {code}", partition.name).into());
        }
        let mut messages: Vec<_> = response.message_set.messages().collect::<Result<_, _>>()?;
        // A compressed batch arrives whole, so it can begin before the requested offset.
        messages.retain(|it| it.offset >= partition.fetched.load(SeqCst));
        if let Some(last) = messages.last() {
            partition.fetched.store(last.offset + 1, SeqCst);
            // Fails only if the assignment is revoked.
            let _ = queue.send(messages.into_iter().map(|it| (partition, it)).collect());
        }
    }
    Ok(())
}

/// The application. A message counts as consumed only after its work is done.
fn process((partition, message): (&Partition, MessageAndOffset)) {
    let value = String::from_utf8_lossy(message.value.as_deref().unwrap_or_default());
    println!("{}: {value}", partition.name);
    partition.consumed.store(message.offset + 1, SeqCst);
}

fn connect(address: BrokerAddress) -> Result<SimpleConsumer> {
    let options = SimpleConsumerOptions {
        socket_timeout: TIMEOUT,
        ..Default::default()
    };
    Ok(SimpleConsumer::new(address, options)?)
}

/// Gives zookeeper-client a thread for its session, in place of an async runtime.
struct Threads;

impl spawns_core::Spawn for Threads {
    fn spawn(&self, task: spawns_core::Task) {
        thread::spawn(|| block_on(Box::into_pin(task.future)));
    }
}
