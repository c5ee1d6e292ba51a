//! With `consumed.on=ack`, killing a program with a thread pool loses no message.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;
use std::{env, thread};

use kafka_zk_consumer::Message;
use kafka_zk_consumer::configuration::ConsumedOn;
use kafka_zk_consumer::embedded::EmbeddedCluster;

use crate::kit::{KilledOnDrop, connect, quick_cluster, stored, zookeeper_config};
use crate::support::Random;

/// ZooKeeper address for the child process that runs [`member_with_a_thread_pool`].
const MEMBER_OF: &str = "KZC_TEST_POOL_OF";

const PARTITIONS: i32 = 2;
/// Messages per partition before each start, so that the pool is always busy.
const MESSAGES: i64 = 300;
const KILLS: i64 = 20;

/// Partition and offset.
type Place = (i32, i64);

#[test]
fn killed_thread_pools_lose_no_message() {
    if let Ok(zookeeper) = env::var(MEMBER_OF) {
        return member_with_a_thread_pool(&zookeeper);
    }
    let cluster = quick_cluster()
        .topic("orders", PARTITIONS, 1)
        .start()
        .unwrap();
    let mut random = Random::new(7);
    let mut handled = BTreeSet::new();
    let mut committed = BTreeMap::new();
    for _ in 0..KILLS {
        for partition in 0..PARTITIONS {
            let values = (0..MESSAGES).map(|number| number.to_string());
            let values: Vec<String> = values.collect();
            cluster.produce("orders", partition, &values).unwrap();
        }
        let mut member = PoolProcess::start(&cluster);
        member.run(1 + random.below(300), &committed, &mut handled);
        member.kill(&cluster);
        member.run(usize::MAX, &committed, &mut handled);
        for partition in 0..PARTITIONS {
            let next = stored(&cluster, partition).unwrap_or(0);
            let lost = (0..next).find(|offset| !handled.contains(&(partition, *offset)));
            assert_eq!(lost, None, "{next} of partition {partition} was committed");
            committed.insert(partition, next);
        }
    }
    assert!(committed.values().all(|next| *next > 0), "{committed:?}");
    let all = (0..PARTITIONS).flat_map(|it| (0..KILLS * MESSAGES).map(move |offset| (it, offset)));
    let all: BTreeSet<Place> = all.collect();
    let mut member = PoolProcess::start(&cluster);
    while handled != all {
        member.run(1, &committed, &mut handled);
    }
    member.kill(&cluster);
}

/// A child process that is killed.
struct PoolProcess {
    process: KilledOnDrop,
    lines: Box<dyn Iterator<Item = String>>,
    /// Partitions that have delivered a message.
    started: BTreeSet<i32>,
}

impl PoolProcess {
    fn start(cluster: &EmbeddedCluster) -> Self {
        let mut process = Command::new(env::current_exe().unwrap())
            .args([
                "group::killed_pools::killed_thread_pools_lose_no_message",
                "--exact",
            ])
            .args(["--nocapture", "--test-threads=1"])
            .env(MEMBER_OF, cluster.connect_string())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let output = BufReader::new(process.stdout.take().unwrap());
        Self {
            process: KilledOnDrop(process),
            lines: Box::new(output.lines().map_while(Result::ok)),
            started: BTreeSet::new(),
        }
    }

    /// Reads the output until the member has handled `count` more messages or has ended.
    fn run(&mut self, count: usize, committed: &BTreeMap<i32, i64>, handled: &mut BTreeSet<Place>) {
        let mut left = count;
        while left > 0 {
            let Some(line) = self.lines.next() else {
                assert_eq!(count, usize::MAX, "the member ended early");
                return;
            };
            let words: Vec<&str> = line.split(' ').collect();
            let [.., step, partition, offset] = words[..] else {
                continue;
            };
            let (Ok(partition), Ok(offset)) = (partition.parse(), offset.parse()) else {
                continue;
            };
            if step == "handled" {
                handled.insert((partition, offset));
                left -= 1;
            } else if self.started.insert(partition) {
                let expected = committed.get(&partition).copied().unwrap_or(0);
                assert_eq!(offset, expected, "first offset of partition {partition}");
            }
        }
    }

    fn kill(&mut self, cluster: &EmbeddedCluster) {
        self.process.0.kill().unwrap();
        self.process.0.wait().unwrap();
        let session = cluster.zookeeper().local_session();
        let node = session.exists("/consumers/g/ids/g_pool").unwrap().unwrap();
        let owner = node.ephemeral_owner.unwrap();
        assert!(cluster.zookeeper().expire_session(owner));
    }
}

/// Runs in the child process.
fn member_with_a_thread_pool(zookeeper: &str) {
    let config = zookeeper_config(zookeeper, "g")
        .consumer_id("pool")
        .zookeeper_session_timeout(Duration::from_mins(1))
        .auto_commit_interval(Duration::from_millis(2))
        .consumed_on(ConsumedOn::Ack)
        .ack_max_pending(100)
        // Short message sets keep messages of both partitions in the pool.
        .fetch_message_max_bytes(1000);
    let (sender, receiver) = mpsc::channel::<Message>();
    let receiver = Arc::new(Mutex::new(receiver));
    for _ in 0..4 {
        let receiver = Arc::clone(&receiver);
        thread::spawn(move || {
            loop {
                let message = receiver.lock().unwrap().recv().unwrap();
                // Varying delays let later messages overtake earlier ones.
                thread::sleep(Duration::from_micros(
                    message.offset().unsigned_abs() % 7 * 200,
                ));
                println!("handled {} {}", message.partition(), message.offset());
                message.ack();
            }
        });
    }
    for message in connect(config).create_message_stream("orders").unwrap() {
        let message = message.unwrap();
        println!("received {} {}", message.partition(), message.offset());
        sender.send(message).unwrap();
    }
}
