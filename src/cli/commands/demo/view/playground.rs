//! The members that the view shows, and the effect of each key on them and their cluster.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread;

use kafka_zk_consumer::embedded::{ClusterDescription, LocalSession};

use crate::cli::commands::demo::demo_cluster::{DemoCluster, TOPIC};
use crate::cli::commands::demo::ledger::Ledger;
use crate::cli::commands::demo::view::captions::Captions;
use crate::cli::commands::demo::view::partition_row::PartitionRow;
use crate::cli::commands::demo::view::slow_member::{QUEUE_CHUNKS, SESSION_TIMEOUT, SlowMember};
use crate::cli::exit_error::ExitError;
use crate::cli::options::embedded_arguments::MAX_MEMBERS;

/// A group of slow members, one of which is shown.
pub(super) struct Playground<'a> {
    demo: &'a mut DemoCluster,
    pub(super) ledger: &'a Arc<Ledger>,
    zookeeper: LocalSession,
    pub(super) members: Vec<SlowMember>,
    /// Index of the shown member.
    pub(super) shown: usize,
    pub(super) cluster: ClusterDescription,
    pub(super) rows: Vec<PartitionRow>,
    pub(super) captions: Captions,
    /// Whether a caption has explained the full queue of the stopped stream.
    is_full_explained: bool,
}

impl<'a> Playground<'a> {
    pub(super) fn new(demo: &'a mut DemoCluster, ledger: &'a Arc<Ledger>) -> Self {
        Self {
            zookeeper: demo.cluster.zookeeper().local_session(),
            cluster: demo.cluster.describe(),
            demo,
            ledger,
            members: Vec::new(),
            shown: 0,
            rows: Vec::new(),
            captions: Captions::new(),
            is_full_explained: false,
        }
    }

    pub(super) fn member(&self) -> Option<&SlowMember> {
        self.members.get(self.shown)
    }

    /// Returns the partitions that the shown member reads, each with its stream.
    pub(super) fn owned(&self) -> impl Iterator<Item = (usize, &PartitionRow)> {
        let rows = self.rows.iter().filter(|it| it.stats.is_some());
        rows.filter_map(|row| Some((row.stream_of(&self.member()?.name)?, row)))
    }

    /// Returns the message sets in the queue of a stream of the shown member. `None` if it has no partition.
    pub(super) fn queued(&self, stream: usize) -> Option<usize> {
        let (_, row) = self.owned().find(|(it, _)| *it == stream)?;
        Some(row.stats.as_ref()?.queued_chunks)
    }

    /// Returns the broker that the key `b` kills or starts, and whether it runs.
    pub(super) fn victim(&self) -> (i32, bool) {
        if let Some(dead) = self.cluster.brokers.iter().find(|it| !it.is_running) {
            return (dead.id, false);
        }
        // The last stream is never stopped, so its fetcher notices the failure.
        let partition = self.owned().last().map_or(0, |(_, row)| row.number);
        let leader = self
            .cluster
            .partition(TOPIC, partition)
            .and_then(|it| it.leader);
        (leader.unwrap_or(0), true)
    }

    /// Acts on a key, and explains it. Ignores unknown keys.
    pub(super) fn press(&mut self, key: u8) -> Result<(), ExitError> {
        let text = match (key, self.member()) {
            (b'b', _) => self.switch_broker()?,
            (b'm', _) => self.add_member()?,
            (b's' | b'z' | b'c' | b'\t', None) => String::from("no member is left; m adds one"),
            (b's', Some(member)) => switch_stream(member),
            (b'z', Some(member)) => switch_link(member),
            (b'c', _) => self.crash_member(),
            (b'\t', _) => self.show_next(),
            _ => return Ok(()),
        };
        let name = char::from(key).to_string().replace('\t', "Tab");
        self.captions.add_key(&name, &text);
        Ok(())
    }

    pub(super) fn add_member(&mut self) -> Result<String, ExitError> {
        if self.members.len() >= MAX_MEMBERS.into() {
            return Ok(format!("the demo has at most {MAX_MEMBERS} members"));
        }
        let name = self.demo.next_name();
        let text = format!("{name} registers in ZooKeeper, where all members watch the list");
        let port = self.demo.cluster.zookeeper().port();
        self.members
            .push(SlowMember::start(name, port, self.ledger)?);
        Ok(text)
    }

    /// Reads the events and the present values.
    pub(super) fn update(&mut self) {
        let mut members = self.members.iter_mut().enumerate();
        if let Some((number, failure)) = members.find_map(|(at, it)| Some((at, it.take_failure()?)))
        {
            let text = format!("{} ends: {}", self.crash(number), failure.text());
            self.captions.add_step(1, &text);
        }
        // Taken before the rows and explained after them, so the end of a session precedes its rebalance.
        let events = Vec::from_iter(self.members.iter_mut().map(SlowMember::take_events));
        let silent = self.silent_owners();
        self.update_rows();
        for name in silent
            .iter()
            .filter(|name| self.rows.iter().all(|it| it.stream_of(name).is_none()))
        {
            let text = format!("ZooKeeper ends the session of {name}, and deletes its nodes");
            self.captions.add_step(2, &text);
        }
        if let Some((member, events)) = self.members.iter().zip(&events).nth(self.shown) {
            for event in events {
                self.captions
                    .add_event(&member.name, member.link.is_cut(), event);
            }
        }
        let is_stopped = self.member().is_some_and(SlowMember::is_stopped);
        let is_full = is_stopped && self.queued(0) >= Some(QUEUE_CHUNKS);
        if is_full && !self.is_full_explained {
            let text = "queue 0 is full: the fetchers omit its partitions (backpressure)";
            self.captions.add_step(7, text);
        }
        self.is_full_explained = is_full;
    }

    /// Ends all members and starts the dead broker, so that another member can read the rest at once.
    pub(super) fn finish(mut self) -> Result<(), ExitError> {
        while let Some(number) = self.members.iter().position(|it| it.link.is_cut()) {
            self.crash(number);
        }
        // Together, because each member that leaves would start a rebalance in the others.
        thread::scope(|scope| {
            for member in self.members.drain(..) {
                // Without a thread, the member is dropped in this one.
                let _ = thread::Builder::new().spawn_scoped(scope, move || drop(member));
            }
        });
        let zookeeper = self.demo.cluster.zookeeper();
        for crashed in zookeeper
            .sessions()
            .iter()
            .filter(|it| it.timeout.is_some())
        {
            zookeeper.expire_session(crashed.id);
        }
        if let (_, false) = self.victim() {
            self.switch_broker()?;
        }
        Ok(())
    }

    /// Returns the owners of partitions that have crashed or are cut off.
    fn silent_owners(&self) -> BTreeSet<String> {
        let is_connected = |name: &String| {
            self.members
                .iter()
                .any(|it| it.name == *name && !it.link.is_cut())
        };
        let owners = self
            .rows
            .iter()
            .filter_map(|row| Some(&row.owner.as_ref()?.0));
        owners.filter(|name| !is_connected(name)).cloned().collect()
    }

    fn update_rows(&mut self) {
        let stats = Vec::from_iter(
            self.members
                .iter()
                .map(|it| (&it.name, it.connector.stats())),
        );
        self.cluster = self.demo.cluster.describe();
        let all = self.cluster.partitions.iter();
        let all = Vec::from_iter(all.filter(|it| it.topic_partition.topic() == TOPIC));
        self.rows.resize_with(all.len(), PartitionRow::default);
        for (row, partition) in self.rows.iter_mut().zip(all) {
            row.update(partition, &self.zookeeper, |member| {
                let (_, stats) = stats.iter().find(|(name, _)| *name == member)?;
                let mut owned = stats.partitions.iter();
                owned
                    .find(|it| it.topic_partition == partition.topic_partition)
                    .cloned()
            });
        }
    }

    fn switch_broker(&mut self) -> Result<String, ExitError> {
        let (id, is_running) = self.victim();
        let cluster = &self.demo.cluster;
        let failed = |error| ExitError::runtime("switching a broker", &error);
        let text = if is_running {
            cluster.kill(id).map_err(failed)?;
            match self.cluster.brokers.len() {
                1 => format!("broker {id} is killed, and no other broker can take over"),
                _ => format!("broker {id} is killed; the other brokers elect new leaders"),
            }
        } else {
            cluster.restart(id).map_err(failed)?;
            let partitions = self.cluster.partitions.iter();
            for it in partitions.filter(|it| it.replicas.first() == Some(&id)) {
                // A partition that cannot move keeps its leader.
                let _ = cluster.move_leader(TOPIC, it.topic_partition.partition(), id);
            }
            format!("broker {id} restarts, and leads its partitions again")
        };
        self.cluster = cluster.describe();
        Ok(text)
    }

    fn show_next(&mut self) -> String {
        self.shown = (self.shown + 1)
            .checked_rem(self.members.len())
            .unwrap_or(0);
        let name = self.member().map(|it| it.name.as_str()).unwrap_or_default();
        format!("this is {name}, with its own fetchers and queues")
    }

    fn crash_member(&mut self) -> String {
        let (name, seconds) = (self.crash(self.shown), SESSION_TIMEOUT.as_secs());
        format!("{name} crashes without a commit; its session expires in {seconds} s")
    }

    /// Removes a member so that ZooKeeper gets neither a commit nor the end of the session. Returns its name.
    fn crash(&mut self, number: usize) -> String {
        let member = self.members.remove(number);
        let shown = self.shown - usize::from(number < self.shown);
        self.shown = shown.checked_rem(self.members.len()).unwrap_or(0);
        member.link.set_cut(true);
        let name = member.name.clone();
        // The shutdown waits some seconds for ZooKeeper. Without a thread, the member is dropped in this one.
        let _ = thread::Builder::new().spawn(move || drop(member));
        name
    }
}

fn switch_stream(member: &SlowMember) -> String {
    member.set_stopped(!member.is_stopped());
    String::from(if member.is_stopped() {
        "the application stops reading stream 0; watch its queue fill"
    } else {
        "the application reads stream 0 again, which makes room for fetches"
    })
}

fn switch_link(member: &SlowMember) -> String {
    member.link.set_cut(!member.link.is_cut());
    if member.link.is_cut() {
        format!(
            "{} is cut off from ZooKeeper, but not from the brokers",
            member.name
        )
    } else {
        format!("{} can reach ZooKeeper again", member.name)
    }
}
