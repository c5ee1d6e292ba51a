//! Starts and ends further fetchers, as the rules of their brokers demand.
//!
//! A distant broker can get *further* fetchers in addition to its *first* one, each with its own connection. Its
//! [`ScalingRule`] has the phase that we want, which the fetchers change too. This file owns the [`Resources`] that
//! exist, and the leader finder calls `adjust` repeatedly to make them follow the phase.
//!
//! Suppose that the first fetcher has 8 partitions with a backlog, and the phase becomes `Opening`. One call begins to
//! open 3 connections. A later one starts 3 fetchers on them, moves 2 partitions to each, and sets `Several`. When
//! the phase returns to `One`, the next call ends those fetchers, and gives their partitions back to the first.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::iter;
use std::mem;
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
    /// By broker id. A broker with only its first fetcher has no entry.
    resources: BTreeMap<i32, Resources>,
}

enum Resources {
    Opening(Opening),
    Running(Vec<FetcherThread>),
}

/// Connections that a thread opens, so that the leader finder does not wait for them. A drop closes them.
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
        let is_outdated = match self.resources.get(&id) {
            Some(Resources::Opening(_)) => phase != ScalingPhase::Opening,
            Some(Resources::Running(_)) => phase != ScalingPhase::Several,
            None => false,
        };
        if is_outdated {
            for fetcher in self.take_fetchers(id) {
                fetcher.retire().into_iter().for_each(|it| first.add(it));
            }
        }
        if phase == ScalingPhase::Opening
            && let Err(error) = self.grow(first)
        {
            debug!("no further fetchers for broker {id}: {}", error.chain());
            // The open ones close too. At `max.connections.per.ip`, they would lock other clients of this host out.
            self.resources.remove(&id);
            self.end(id, ScalingEnd::NoConnection);
        }
    }

    pub(crate) fn new(context: FetchContext, rules: ScalingRules) -> Self {
        Self {
            context,
            rules,
            resources: BTreeMap::new(),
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

    /// Takes a partition from the further fetcher that has it, if any.
    pub(crate) fn remove(&self, partition: &TopicPartition) {
        self.all_running().for_each(|it| it.remove(partition));
    }

    pub(crate) fn signal_stop(&self) {
        self.all_running().for_each(FetcherThread::signal_stop);
    }

    /// Ends the further fetchers of a broker whose first one ends. Their partitions become leaderless.
    pub(crate) fn retire(&mut self, broker: i32) {
        for fetcher in self.take_fetchers(broker) {
            self.context.leaderless.add(fetcher.retire());
        }
        self.end(broker, ScalingEnd::Postponed(Duration::ZERO));
    }

    /// Whether further fetchers of the broker have partitions, which will return to the first one.
    pub(crate) fn are_needed(&self, broker: i32) -> bool {
        let further = self.resources.get(&broker).map(Resources::fetchers);
        further.is_some_and(|it| it.iter().any(FetcherThread::is_needed))
    }

    fn all_running(&self) -> impl Iterator<Item = &FetcherThread> {
        self.resources.values().flat_map(Resources::fetchers)
    }

    /// Removes the further fetchers of a broker, or closes the connections that are being opened for them.
    fn take_fetchers(&mut self, broker: i32) -> Vec<FetcherThread> {
        match self.resources.remove(&broker) {
            Some(Resources::Running(fetchers)) => fetchers,
            Some(Resources::Opening(_)) | None => Vec::new(),
        }
    }

    /// Reports a failure or the backlog of running fetchers to the rule, and keeps all busy during a long backlog.
    fn review(&self, first: &FetcherThread) {
        let id = first.broker.id;
        let Some(Resources::Running(further)) = self.resources.get(&id) else {
            return;
        };
        let is_lost =
            |it: &FetcherThread| !it.is_alive() || it.silent_for(LONGEST_SILENCE).is_some();
        if further.iter().any(is_lost) {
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
        let Some(Resources::Opening(opening)) = self.resources.get_mut(&id) else {
            return self.open(first);
        };
        match opening.result.try_recv() {
            Err(TryRecvError::Empty) => return Ok(()),
            Err(TryRecvError::Disconnected) => return Err(Error::Closed),
            Ok(result) => result?,
        }
        // Take the connections out first, because the drop of `Opening` would close them.
        let consumers = mem::take(&mut opening.consumers);
        self.resources.remove(&id);
        // The new handshakes can show that the broker is near: on a busy host, all earlier ones can have been slow.
        if consumers.iter().any(|it| it.is_near()) {
            self.end(id, ScalingEnd::NoGain);
            return Ok(());
        }
        let further = (1..).zip(consumers).map(|(number, consumer)| {
            let is_further = true;
            let meter = self.meter(id, &consumer);
            let meter = meter.map(|it| LoadMeter { is_further, ..it });
            let context = &self.context;
            let broker = &first.broker;
            FetcherThread::start(number, broker, first.version, consumer, meter, context)
        });
        let further = further.collect::<Result<Vec<_>, _>>()?;
        balance(first, &further);
        self.resources.insert(id, Resources::Running(further));
        self.rules.update(id, ScalingRule::on_open);
        Ok(())
    }

    /// Starts the thread that opens as many connections as the limits allow.
    fn open(&mut self, first: &FetcherThread) -> Result<(), Error> {
        let id = first.broker.id;
        let used = self.resources.values().map(Resources::connections).sum();
        let allowed = MAX_PER_MEMBER.saturating_sub(used).min(MAX_PER_BROKER);
        // Each fetcher needs a partition, including the first one.
        let count = allowed.min(first.partitions().len().saturating_sub(1));
        if count == 0 {
            self.end(id, ScalingEnd::Postponed(LIMIT_PAUSE));
            return Ok(());
        }
        let consumers = (0..count).map(|_| self.context.consumer(&first.broker, first.version));
        let consumers = consumers.collect::<Result<Vec<_>, _>>()?;
        let unopened = consumers.clone();
        let leaderless = Arc::clone(&self.context.leaderless);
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
        self.resources.insert(id, Resources::Opening(opening));
        Ok(())
    }

    /// Returns the rule to the phase `One`. It stops no fetcher; `adjust` does that.
    fn end(&self, broker: i32, ending: ScalingEnd) {
        self.rules.update(broker, |rule, now| rule.end(ending, now));
    }
}

impl Resources {
    fn fetchers(&self) -> &[FetcherThread] {
        match self {
            Self::Opening(_) => &[],
            Self::Running(fetchers) => fetchers,
        }
    }

    fn connections(&self) -> usize {
        match self {
            Self::Opening(opening) => opening.consumers.len(),
            Self::Running(fetchers) => fetchers.len(),
        }
    }
}

impl Drop for Opening {
    fn drop(&mut self) {
        self.consumers.iter().for_each(|it| it.close());
    }
}

/// Divides the partitions with a backlog evenly, but only if a fetcher has none.
///
/// A move has a cost: the messages that the old fetcher has already requested are discarded, and fetched again.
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
        // The longest backlogs come last, and `from` keeps as many of them as `to` will have. So of the backlogs
        // 10, 20, 30 and 40, a second fetcher gets 30 and then 10.
        let longest_kept = fewest.len() + 1;
        let info = most.remove(most.len() - 1 - longest_kept);
        from.remove(info.topic_partition());
        to.add(Arc::clone(&info));
        fewest.push(info);
    }
}
