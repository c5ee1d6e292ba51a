//! Starts and ends further fetchers, as the rules of their brokers demand.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::iter;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::{Receiver, TryRecvError, bounded};

use crate::cluster::TopicPartition;
use crate::error::Error;
use crate::fetch::fetch_context::FetchContext;
use crate::fetch::fetcher_thread::FetcherThread;
use crate::fetch::scaling::backlog::{BrokerBacklog, unfetched};
use crate::fetch::scaling::load_meter::{LoadMeter, ScalingRules};
use crate::fetch::scaling::scaling_rule::{ScalingEnd, ScalingPhase, ScalingRule};
use crate::net::SimpleConsumer;
use crate::thread::ShutdownableThread;

const MAX_PER_BROKER: usize = 3;
const MAX_PER_MEMBER: usize = 16;

/// The time between two attempts while other brokers have all further fetchers of the member.
const LIMIT_PAUSE: Duration = Duration::from_secs(2);

/// How long a further connection may send nothing after a response was due.
const LONGEST_SILENCE: Duration = Duration::from_secs(3);

/// The fetchers that the brokers have in addition to their first ones. A part of the leader finder.
pub(crate) struct FurtherFetchers {
    context: FetchContext,
    rules: ScalingRules,
    opening: BTreeMap<i32, Opening>,
    running: BTreeMap<i32, Vec<FetcherThread>>,
}

/// Connections that a thread opens, so that the leader finder does not wait for them.
struct Opening {
    consumers: Vec<Arc<SimpleConsumer>>,
    result: Receiver<Result<(), Error>>,
    _thread: ShutdownableThread,
}

impl FurtherFetchers {
    /// Applies the rule of the broker whose first fetcher is `first`.
    pub(in crate::fetch) fn adjust(&mut self, first: &FetcherThread) {
        let id = first.broker.id;
        self.review(first);
        let phase = self.rules.update(id, |rule, _| rule.phase());
        if phase != ScalingPhase::Several {
            let further = self.running.remove(&id).into_iter().flatten();
            further
                .flat_map(FetcherThread::retire)
                .for_each(|it| first.add(it));
        }
        if phase != ScalingPhase::Opening {
            self.opening.remove(&id);
        } else if let Err(error) = self.grow(first) {
            log::debug!("no further fetchers for broker {id}: {}", error.chain());
            // The open ones close too. At `max.connections.per.ip`, they would lock other clients of this host out.
            self.opening.remove(&id);
            self.end(id, ScalingEnd::NoConnection);
        }
    }

    pub(crate) fn new(context: FetchContext, rules: ScalingRules) -> Self {
        Self {
            context,
            rules,
            opening: BTreeMap::new(),
            running: BTreeMap::new(),
        }
    }

    /// Returns the meter for a first fetcher. `None` if the number of fetchers is fixed.
    pub(crate) fn meter(&self, broker: i32, consumer: &Arc<SimpleConsumer>) -> Option<LoadMeter> {
        let is_fixed = self.context.config().fixed_fetchers().is_some();
        (!is_fixed).then(|| LoadMeter {
            rules: self.rules.clone(),
            broker,
            consumer: Arc::clone(consumer),
            leaderless: Arc::clone(&self.context.leaderless),
            is_further: false,
            bytes: Cell::new(0),
        })
    }

    pub(crate) fn remove(&self, partition: &TopicPartition) {
        self.running
            .values()
            .flatten()
            .for_each(|it| it.remove(partition));
    }

    pub(crate) fn signal_stop(&self) {
        self.running
            .values()
            .flatten()
            .for_each(FetcherThread::signal_stop);
    }

    /// Ends the further fetchers of a broker whose first one ends. Their partitions become leaderless.
    pub(crate) fn retire(&mut self, broker: i32) {
        self.opening.remove(&broker);
        for fetcher in self.running.remove(&broker).into_iter().flatten() {
            self.context.leaderless.add(fetcher.retire());
        }
        self.end(broker, ScalingEnd::Postponed(Duration::ZERO));
    }

    /// Whether further fetchers of the broker have partitions, which will return to the first one.
    pub(crate) fn are_needed(&self, broker: i32) -> bool {
        self.running
            .get(&broker)
            .into_iter()
            .flatten()
            .any(FetcherThread::is_needed)
    }

    fn review(&self, first: &FetcherThread) {
        let id = first.broker.id;
        let Some(further) = self.running.get(&id) else {
            return;
        };
        if further
            .iter()
            .any(|it| !it.is_alive() || it.silent_for(LONGEST_SILENCE).is_some())
        {
            return self.end(id, ScalingEnd::Lost);
        }
        let all = iter::once(first).chain(further);
        let backlog = BrokerBacklog::of(&Vec::from_iter(all.flat_map(FetcherThread::partitions)));
        let needs_all = self.rules.update(id, |rule, now| {
            rule.review(backlog, now);
            rule.phase() == ScalingPhase::Several && rule.is_long(backlog)
        });
        if needs_all {
            balance(first, further);
        }
    }

    /// Opens the connections, and starts their fetchers once all are open.
    fn grow(&mut self, first: &FetcherThread) -> Result<(), Error> {
        let id = first.broker.id;
        let Some(opening) = self.opening.get_mut(&id) else {
            return self.open(first);
        };
        match opening.result.try_recv() {
            Err(TryRecvError::Empty) => return Ok(()),
            result => result.unwrap_or(Err(Error::Closed))?,
        }
        let consumers = opening.consumers.split_off(0);
        self.opening.remove(&id);
        // On a busy host, the earlier handshakes can all have been slow.
        if consumers.iter().any(|it| it.is_near()) {
            self.end(id, ScalingEnd::NoGain);
            return Ok(());
        }
        let further = (1..).zip(consumers).map(|(number, consumer)| {
            let is_further = true;
            let meter = self
                .meter(id, &consumer)
                .map(|it| LoadMeter { is_further, ..it });
            FetcherThread::start(
                number,
                &first.broker,
                first.version,
                consumer,
                meter,
                &self.context,
            )
        });
        let further = further.collect::<Result<Vec<_>, _>>()?;
        balance(first, &further);
        self.running.insert(id, further);
        self.rules.update(id, ScalingRule::on_open);
        Ok(())
    }

    fn open(&mut self, first: &FetcherThread) -> Result<(), Error> {
        let (id, opening) = (
            first.broker.id,
            self.opening.values().map(|it| it.consumers.len()),
        );
        let used = opening.chain(self.running.values().map(Vec::len)).sum();
        let allowed = MAX_PER_MEMBER.saturating_sub(used).min(MAX_PER_BROKER);
        let count = allowed.min(first.partitions().len().saturating_sub(1));
        if count == 0 {
            self.end(id, ScalingEnd::Postponed(LIMIT_PAUSE));
            return Ok(());
        }
        let consumers = (0..count).map(|_| self.context.consumer(&first.broker, first.version));
        let consumers = consumers.collect::<Result<Vec<_>, _>>()?;
        let (unopened, leaderless) = (consumers.clone(), Arc::clone(&self.context.leaderless));
        let (sender, result) = bounded(1);
        let thread = ShutdownableThread::start(format!("dialer-{id}"), move |_| {
            // One at a time, because several logins with an outdated password could lock the account.
            let _ = sender.try_send(unopened.iter().try_for_each(|it| it.connect_optionally()));
            leaderless.nudge();
        })?;
        let opening = Opening {
            consumers,
            result,
            _thread: thread,
        };
        self.opening.insert(id, opening);
        Ok(())
    }

    fn end(&self, broker: i32, ending: ScalingEnd) {
        self.rules.update(broker, |rule, now| rule.end(ending, now));
    }
}

impl Drop for Opening {
    fn drop(&mut self) {
        self.consumers.iter().for_each(|it| it.close());
    }
}

/// Divides the partitions with a backlog evenly, but only if a fetcher has none: a move discards a requested set.
fn balance(first: &FetcherThread, further: &[FetcherThread]) {
    let mut by_fetcher = Vec::from_iter(iter::once(first).chain(further).map(|fetcher| {
        let mut infos = fetcher.partitions();
        infos.retain(|it| unfetched(it) > 0);
        infos.sort_by_cached_key(unfetched);
        (fetcher, infos)
    }));
    if by_fetcher.iter().all(|(_, infos)| !infos.is_empty()) {
        return;
    }
    loop {
        by_fetcher.sort_by_key(|(_, infos)| infos.len());
        let [(to, fewest), .., (from, most)] = by_fetcher.as_mut_slice() else {
            return;
        };
        if most.len() <= fewest.len() + 1 {
            return;
        }
        // Leaves the giver as many of the longest backlogs as each other fetcher gets.
        let info = most.remove(most.len() - fewest.len() - 2);
        from.remove(info.topic_partition());
        to.add(Arc::clone(&info));
        fewest.push(info);
    }
}
