//! The requests that ZooKeeper receives from an idle group, and when one more member joins.
//!
//! The count comes from `srvr`, on the ZooKeeper of Kafka 0.8.2.2, with the default timeouts and the range rule. The idle
//! group is measured for 30 s. A join lasts until all nodes exist and nothing was written for 5 s, and the idle requests of
//! that time are subtracted. Its count varies, because a member repeats its attempt if another has not released a partition
//! yet.

use std::any::Any;
use std::thread::sleep;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::arguments::Arguments;
use crate::peers;
use crate::rebalance::OurMember;
use crate::report::Report;
use crate::support::{Cluster, JavaCommand, KafkaVersion, RealCluster, ZooKeeper};

const TOPIC: &str = "requests";
const LIMIT: Duration = Duration::from_mins(10);
/// A group has settled after this many seconds without a write. The original retries after two.
const QUIET_SECONDS: u32 = 5;

/// Starts members with these ids, which run until the result is dropped.
type Start = fn(zookeeper: &str, group: &str, ids: &[String]) -> Box<dyn Any>;

pub(crate) fn run(cluster: &mut RealCluster, arguments: &Arguments, report: &mut Report) {
    let members = usize::try_from(arguments.scaled(30)).expect("fits");
    let partitions = 10 * members;
    cluster.create_topic(TOPIC, partitions.try_into().expect("fits"), 1);
    let address = cluster.connect_string();
    for round in 0..arguments.rounds {
        for (name, start) in [("ours", ours as Start), ("original", original)] {
            let group = format!("requests-{name}-{round}");
            let mut counter = Counter {
                server: cluster.zookeeper(),
                path: format!("/consumers/{group}"),
                partitions,
                commands: 0,
            };
            let ids = Vec::from_iter((0..members).map(|it| format!("m{it:02}")));
            let mut running = vec![start(&address, &group, &ids)];
            counter.settle(members);
            // Includes the pings of the broker.
            let (idle, time) = counter.during(|_| sleep(arguments.seconds(30)));
            report.add(
                "rebalance",
                &format!("idle requests/s, {name}"),
                idle / time,
            );
            // With the range rule, a new first member moves all partitions, and a new last one few.
            for (place, id) in [("last", "z"), ("first", "a")] {
                let (all, took) = counter.during(|counter| {
                    running.push(start(&address, &group, &[id.to_owned()]));
                    counter.settle(members + running.len() - 1);
                });
                let figure = format!("requests for a new {place} member, {name}");
                report.add("rebalance", &figure, all - idle / time * took);
            }
        }
    }
}

/// Reads the counts of a server.
struct Counter<'a> {
    server: &'a ZooKeeper,
    /// The node of the group.
    path: String,
    partitions: usize,
    /// The commands so far, which the server counts as requests.
    commands: u32,
}

impl Counter<'_> {
    /// Returns the requests during `action`, and its seconds.
    fn during(&mut self, action: impl FnOnce(&mut Self)) -> (f64, f64) {
        let (before, began) = (self.requests(), Instant::now());
        action(self);
        (self.requests() - before, began.elapsed().as_secs_f64())
    }

    /// Waits until the nodes of all `members` and partitions exist, and nothing is written.
    fn settle(&mut self, members: usize) {
        let (deadline, mut quiet, mut last) = (Instant::now() + LIMIT, 0, String::new());
        while quiet < QUIET_SECONDS {
            assert!(Instant::now() < deadline, "the group did not settle");
            sleep(Duration::from_secs(1));
            let (nodes, written) = (self.command("dump"), self.field("Zxid: "));
            let count = |folder| nodes.matches(&format!("{}/{folder}/", self.path)).count();
            let is_complete = (count("ids"), count("owners")) == (members, self.partitions);
            quiet = if is_complete && written == last {
                quiet + 1
            } else {
                0
            };
            last = written;
        }
    }

    fn requests(&mut self) -> f64 {
        let received: f64 = self.field("Received: ").parse().expect("a number");
        received - f64::from(self.commands)
    }

    fn field(&mut self, name: &str) -> String {
        let text = self.command("srvr");
        let value = text.lines().find_map(|line| line.strip_prefix(name));
        value.expect(name).to_owned()
    }

    fn command(&mut self, word: &str) -> String {
        self.commands += 1;
        self.server.command(word).expect(word)
    }
}

fn ours(zookeeper: &str, group: &str, ids: &[String]) -> Box<dyn Any> {
    let members = ids.iter().map(|id| {
        let properties = [&format!("consumer.id={id}"), "fetch.wait.max.ms=2000"];
        OurMember::start(zookeeper, group, TOPIC, &properties)
    });
    Box::new(Vec::from_iter(members))
}

/// The members share a JVM, because each would need 100 MB.
fn original(zookeeper: &str, group: &str, ids: &[String]) -> Box<dyn Any> {
    let folder = TempDir::new().expect("temporary folder");
    let class_path = peers::compile(&KafkaVersion::V0_8_2_2.class_path(), &["ScalaMembers.java"]);
    let process = JavaCommand::new("members", &class_path, "ScalaMembers")
        .arguments([zookeeper, group, TOPIC])
        .arguments(ids)
        .heap("1g")
        .log_level("WARN")
        .start(folder.path());
    Box::new((process, folder))
}
