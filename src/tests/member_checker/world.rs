//! Runs a sequence of operations in one thread.
//!
//! Where a thread of the member would wait, the next operations run within its call. So a response can be late.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::rc::Rc;
use std::time::Duration;

use crate::error::{IncompleteReason, StreamError};
use crate::events::Event;
use crate::fetch::tests::PartitionSteps;
use crate::partition::Next;
use crate::stream::{BatchLimits, Message, MessageStream};
use crate::tests::member_checker::book::{Checked, LastCommit};
use crate::tests::member_checker::log::Content;
use crate::tests::member_checker::operation::{Handler, KeptAs, Op};
use crate::tests::member_checker::rig::{Rig, id, number, partition};
use crate::tests::member_checker::servers::{INTERLUDE, Point, Reply, Servers, reach};
use crate::tests::member_checker::setup::Setup;
use crate::tests::simulator;

/// Runs `ops` on short logs, and then lets the member finish without faults.
pub(super) fn run(setup: Setup, ops: &[Op]) -> Checked {
    simulator::alone(|| {
        let servers = Servers::new(setup);
        for book in &servers.books {
            (0..setup.appends()).for_each(|_| book.lock().append(&setup, Content::Messages));
        }
        let (rig, streams) = Rig::new(servers, false);
        let world = Rc::new(World::new(rig, streams, ops));
        let of_interlude = Rc::clone(&world);
        INTERLUDE.set(Some(Rc::new(move |point| of_interlude.wait_at(point))));
        let ran = catch_unwind(AssertUnwindSafe(|| {
            world.apply(Op::Rebalance);
            while !world.ops.borrow().is_empty() {
                world.apply_until_continue();
            }
            world.settle();
        }));
        INTERLUDE.set(None);
        world.servers().require(ran.is_ok(), "panic: see above");
        world.servers().broken.lock().take().map_or(Ok(()), Err)
    })
}

/// The thread of the member that would run an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Actor {
    Fetcher,
    /// A stream that returns its messages at the end of the call.
    Batch,
    Stream,
    Group,
    /// Holds the lock of the committer.
    Commit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Released,
    Owning,
    Releasing,
    ShutDown,
}

/// A message that the application keeps beyond its next request, with `consumed.on=drop`.
struct KeptMessage {
    /// The `Message` or its `Acker`. `None` after the drop, which counts at the next request of the stream.
    handle: Option<Box<dyn Any>>,
    stream: usize,
    line: LineId,
}

/// Identifies a delivered message in the books.
#[derive(Clone, Copy, PartialEq, Eq)]
struct LineId {
    partition: usize,
    offset: i64,
    id: u32,
    stamp: u32,
}

impl LineId {
    fn of(message: &Message, stamp: u32) -> Self {
        Self {
            partition: number(message.topic_partition()),
            offset: message.offset(),
            id: id(message),
            stamp,
        }
    }
}

struct World {
    rig: Rig,
    ops: RefCell<VecDeque<Op>>,
    /// The points at which the next thread waits.
    armed: RefCell<Vec<Point>>,
    /// The threads that are within a call, the running one last.
    actors: RefCell<Vec<Actor>>,
    phase: Cell<Phase>,
    /// `None` during a call, and after the end.
    streams: RefCell<Vec<Option<MessageStream>>>,
    ended_streams: Cell<usize>,
    /// What the application has not processed, with its stream and the stamp of its partition.
    held: RefCell<Vec<(Message, usize, u32)>>,
    kept: RefCell<Vec<KeptMessage>>,
    /// Whether a kept message can have held a commit back, and so have caused repeats or failed a job.
    has_kept: Cell<bool>,
    /// The number of running handlers of `process_batch`.
    handlers: Cell<usize>,
    /// Of the current release.
    last_commit: Cell<LastCommit>,
    has_drain_timed_out: Cell<bool>,
}

impl World {
    fn apply(&self, op: Op) {
        let (rig, servers) = (&self.rig, self.servers());
        let book = |p: usize| servers.books[p].lock();
        self.follow_topic();
        match op {
            _ if !self.allows(op) => {}
            Op::WaitAt(point) => self.armed.borrow_mut().push(point),
            Op::Continue => {}
            Op::Append(p, content) => self.append(p, content),
            Op::Expire(p) => book(p).log.expire(),
            Op::Compact(p, from_end) => book(p).compact(from_end),
            Op::Elect(p) => book(p).log.leader ^= 1,
            Op::Cut(p) => self.cut(p),
            Op::Recreate(entries) => {
                (0..servers.books.len()).for_each(|p| book(p).recreate(&servers.setup, entries));
            }
            Op::Move(p) => self.move_to_new_leader(p),
            Op::Fetch(p, reply) => self.fetch(p, reply),
            Op::Watch => rig.with_watcher(|watcher, stop| watcher.step(false, stop)),
            Op::Next(p) | Op::Peek(p) | Op::StreamCommit(p) | Op::Process(p, ..) => {
                self.read(p, op)
            }
            Op::Batch(p, _) | Op::FullBatch(p, _) | Op::Visit(p, _) => self.read(p, op),
            Op::Ack(index) => self.acknowledge(index),
            Op::Keep(index, form) => self.keep_held(index, form),
            Op::Drop(index) => self.drop_kept(index),
            Op::Seek(p, offset) => self.seek(p, offset),
            Op::Pause(p) if rig.delivery.pause(&[partition(p)]).is_ok() => book(p).is_paused = true,
            Op::Pause(p) => book(p).on_refusal(),
            Op::Resume(p) => {
                rig.delivery.resume(&[partition(p)]);
                book(p).is_paused = false;
            }
            Op::Skip(p) => {
                _ = rig
                    .info(p)
                    .map(|info| info.with_state(|state| state.skip()))
            }
            Op::Commit => rig.commit(),
            Op::CommitAt(p, offset) => self.commit_at(p, offset),
            Op::Rebalance if self.phase.get() == Phase::Released => self.start(),
            Op::Rebalance | Op::Lose | Op::Shutdown => self.release(op),
            Op::Lease(holds) => servers.faults.lock().is_leased = holds,
            Op::RefuseCommits(count) => servers.faults.lock().commits = count,
            Op::FailListener => servers.faults.lock().listener_fails = true,
        }
        self.follow_topic();
    }

    /// Whether `op` can run now. The thread for it may be waiting, or the books could not follow it.
    fn allows(&self, op: Op) -> bool {
        let is_in = |actor| self.actors.borrow().contains(&actor);
        let setup = &self.servers().setup;
        match op {
            _ if self.phase.get() == Phase::ShutDown => false,
            Op::Compact(..) => !setup.is_tiered,
            // A job of ranges needs all their messages, and ignores the stored offsets.
            Op::Expire(_) | Op::Cut(_) | Op::Seek(..) if setup.ranges != 0 => false,
            Op::Commit | Op::CommitAt(..) | Op::StreamCommit(_) if setup.ranges != 0 => false,
            // These messages count as returned before the seek, but the books learn of them after it.
            Op::Seek(..) if is_in(Actor::Batch) && setup.settings.consumed_on == "return" => false,
            // No stream may be left to read the messages.
            Op::Seek(..) => self.ended_streams.get() == 0,
            // The batch could have messages from before and after the member notices the new topic.
            Op::Fetch(..) if is_in(Actor::Batch) => !self.is_stale(),
            Op::Append(..) | Op::Fetch(..) | Op::WaitAt(_) => true,
            // The books learn of a batch only at its end.
            _ if is_in(Actor::Batch) => false,
            Op::Commit | Op::CommitAt(..) | Op::StreamCommit(_) | Op::Watch => {
                !is_in(Actor::Commit)
            }
            Op::Rebalance | Op::Lose | Op::Shutdown => self
                .actors
                .borrow()
                .iter()
                .all(|actor| *actor == Actor::Fetcher),
            _ => true,
        }
    }

    fn new(rig: Rig, streams: Vec<MessageStream>, ops: &[Op]) -> Self {
        Self {
            rig,
            ops: RefCell::new(ops.iter().copied().collect()),
            armed: RefCell::default(),
            actors: RefCell::default(),
            phase: Cell::new(Phase::Released),
            streams: RefCell::new(streams.into_iter().map(Some).collect()),
            ended_streams: Cell::new(0),
            held: RefCell::default(),
            kept: RefCell::default(),
            has_kept: Cell::new(false),
            handlers: Cell::new(0),
            last_commit: Cell::new(LastCommit::None),
            has_drain_timed_out: Cell::new(false),
        }
    }

    fn servers(&self) -> &Servers {
        &self.rig.servers
    }

    fn apply_until_continue(&self) {
        let next = || self.ops.borrow_mut().pop_front();
        while let Some(op) = next().filter(|op| *op != Op::Continue) {
            self.apply(op);
        }
    }

    fn wait_at(&self, point: Point) {
        let position = self.armed.borrow().iter().position(|it| *it == point);
        let Some(position) = position else {
            return;
        };
        self.armed.borrow_mut().remove(position);
        if point == Point::Commit {
            self.last_commit
                .set(self.last_commit.get().min(LastCommit::Slow));
            self.act_as(Actor::Commit, || self.apply_until_continue());
        } else {
            self.apply_until_continue();
        }
    }

    fn act_as<T>(&self, actor: Actor, action: impl FnOnce() -> T) -> T {
        self.actors.borrow_mut().push(actor);
        let result = action();
        self.actors.borrow_mut().pop();
        result
    }

    /// Appends to a log, unless an offset from before a cut would then skip the new messages without a trace.
    fn append(&self, p: usize, content: Content) {
        let is_fetching = self.actors.borrow().contains(&Actor::Fetcher);
        let info = self
            .rig
            .info(p)
            .filter(|it| !is_fetching && it.next_step() != Next::Wait);
        let stats = info.map(|info| info.stats());
        let mut book = self.servers().books[p].lock();
        let offsets = stats.map(|it| [it.fetched, it.position, book.stored, Some(book.given)]);
        let is_before_end = |offsets: [_; 4]| offsets.iter().all(|it| *it <= Some(book.log.end));
        book.is_blind &= !offsets.is_some_and(is_before_end);
        let is_verifiable = self.phase.get() == Phase::Released
            && !self.servers().setup.settings.stops_at_end
            && book.verified_start().is_some();
        if !book.is_blind || is_verifiable {
            book.append(&self.servers().setup, content);
        }
    }

    fn cut(&self, p: usize) {
        let mut book = self.servers().books[p].lock();
        book.cut();
        book.log.leader ^= 1;
    }

    fn move_to_new_leader(&self, p: usize) {
        if let Some((generation, info)) = self.rig.fetchers.generation().zip(self.rig.info(p)) {
            self.apply(Op::Elect(p));
            generation.move_away(info);
            generation.find_leaders();
        }
    }

    fn fetch(&self, p: usize, reply: Reply) {
        let Some(generation) = self.rig.fetchers.generation() else {
            return;
        };
        // Finds the ends as late as possible, so that the operations before can change the logs of a job.
        self.rig.with_watcher(|_, _| ());
        generation.find_leaders();
        let broker = generation.places.lock()[p];
        let Some(mut fetcher) = generation.fetchers.lock()[broker].take() else {
            return;
        };
        self.servers().faults.lock().reply = reply;
        self.act_as(Actor::Fetcher, || fetcher.step(&generation.stop.signal()));
        generation.fetchers.lock()[broker] = Some(fetcher);
        self.follow_events();
        self.follow_topic();
        // As the thread `auto-commit` does.
        let requests = &self.rig.delivery.context.commit_requests.receiver;
        if self.allows(Op::Commit) && requests.try_recv().is_ok() {
            self.rig.commit();
        }
    }

    /// Whether the member has not noticed the new topic in some partition.
    fn is_stale(&self) -> bool {
        self.servers().books.iter().any(|book| book.lock().is_stale)
    }

    /// Enters how far the member has read, and where it has noticed a new topic.
    fn follow_topic(&self) {
        if !self.servers().setup.settings.has_origins {
            return;
        }
        for (p, book) in self.servers().books.iter().enumerate() {
            let Some(info) = self.rig.info(p) else {
                continue;
            };
            let (id, consumed) =
                info.with_state(|state| (state.identity.id(), state.committable()));
            book.lock().reach(consumed);
            if book.lock().is_stale && id == book.lock().topic_id() {
                // The events so far concern the offsets of the deleted topic.
                self.follow_events();
                let mut book = book.lock();
                book.follow_topic();
                // A rebalance ends the pauses of a deleted topic.
                book.is_paused &= info.stats().paused;
            }
        }
    }

    /// Enters the causes of gaps and repeats that the member has reported.
    fn follow_events(&self) {
        while let Some(event) = self.rig.events.next_timeout(Duration::ZERO) {
            match event {
                Event::OffsetReset {
                    topic_partition,
                    from,
                    to,
                    ..
                } if to > from => {
                    let checked = self.servers().book(&topic_partition).reset_over(from..to);
                    self.servers().check(checked);
                }
                Event::OffsetReset {
                    topic_partition,
                    from,
                    ..
                }
                | Event::LogTruncated {
                    topic_partition,
                    from,
                    ..
                } => {
                    let stats = self.rig.info(number(&topic_partition)).unwrap().stats();
                    let mut book = self.servers().book(&topic_partition);
                    book.go_back(from, stats.fetched.unwrap_or(0), stats.consumed.unwrap());
                }
                Event::CommitFailed { .. } | Event::ListenerFailed { .. } => {
                    self.last_commit.set(LastCommit::None);
                }
                Event::MessageAbandoned { .. } => {
                    self.servers().check(Err(format!("abandon: {event}")));
                }
                Event::DrainTimedOut => self.has_drain_timed_out.set(true),
                _ => {}
            }
        }
        // The first position of a partition without a stored offset has no event.
        for (p, book) in self.servers().books.iter().enumerate() {
            if book.lock().lacks_start
                && let Some(start) = self.rig.info(p).and_then(|info| info.stats().fetched)
            {
                book.lock().begin_at(start);
            }
        }
    }

    fn seek(&self, p: usize, offset: i64) {
        let offset = offset.min(self.servers().books[p].lock().log.end);
        if self.rig.info(p).is_some_and(|info| info.seek(offset)) {
            self.servers().books[p].lock().seek(offset);
        }
    }

    fn commit_at(&self, p: usize, offset: i64) {
        let offset = offset.min(self.servers().books[p].lock().log.end);
        self.servers().books[p].lock().waive(offset);
        let (delivery, floor) = (&self.rig.delivery, self.servers().books[p].lock().floor);
        // The committer can refuse the offset.
        let _ = delivery.committer.commit(
            &[(partition(p), offset)],
            &Default::default(),
            1,
            &delivery.shutdown_begun,
        );
        let mut book = self.servers().books[p].lock();
        if offset <= book.replaced_until {
            book.floor = book.floor.min(floor);
        }
    }

    fn start(&self) {
        for book in &self.servers().books {
            let mut book = book.lock();
            // `auto.offset.reset` must not skip the first messages of a new topic or partition.
            let is_new = book.recreations > 0 || self.servers().setup.has_added;
            book.lacks_start = book.stored.is_none() && !is_new;
        }
        self.phase.set(Phase::Owning);
        if self.act_as(Actor::Group, || self.rig.start()).is_err() {
            self.end_ownership(LastCommit::None, Phase::Released);
        }
    }

    fn release(&self, op: Op) {
        let was_owning = self.phase.replace(Phase::Releasing) == Phase::Owning;
        self.follow_events();
        // A kept message also holds back the earlier messages of its batch, which then come again.
        self.last_commit.set(if self.kept.borrow().is_empty() {
            LastCommit::Prompt
        } else {
            LastCommit::Slow
        });
        self.has_drain_timed_out.set(false);
        let (delivery, losses) = (
            &self.rig.delivery,
            &self.rig.delivery.context.stats.sessions_lost,
        );
        let (losses_before, was_held) = (
            losses.get(),
            self.holds_messages() || self.handlers.get() > 0,
        );
        let is_revoked = self.act_as(Actor::Group, || match op {
            Op::Rebalance => delivery.revoke().is_ok(),
            Op::Lose => {
                delivery.lose();
                false
            }
            _ => {
                self.rig.shut_down();
                losses.get() == losses_before
            }
        });
        self.follow_events();
        if op == Op::Rebalance && is_revoked {
            let is_held = self.holds_messages() || self.handlers.get() > 0;
            let has_waited = self.has_drain_timed_out.get();
            let may_skip = self.servers().faults.lock().has_lacked_lease;
            self.servers().require(
                !is_held || has_waited || may_skip,
                "drain: it ended too early",
            );
            let is_idle = !was_held && self.servers().setup.settings.consumed_on == "ack";
            self.servers()
                .require(!(is_idle && has_waited), "drain: it waited for nothing");
        } else {
            self.servers()
                .books
                .iter()
                .for_each(|book| book.lock().is_paused = false);
        }
        let next = if op == Op::Shutdown {
            Phase::ShutDown
        } else {
            Phase::Released
        };
        let commit = (was_owning && is_revoked).then(|| self.last_commit.get());
        self.end_ownership(commit.unwrap_or(LastCommit::None), next);
    }

    fn end_ownership(&self, commit: LastCommit, next: Phase) {
        let is_job = self.servers().setup.settings.stops_at_end;
        for book in &self.servers().books {
            self.servers().check(book.lock().release(commit, is_job));
        }
        self.phase.set(next);
    }

    /// Whether the application has a message that counts, and has not processed it.
    fn holds_messages(&self) -> bool {
        let held = self.held.borrow();
        held.iter()
            .any(|(it, _, stamp)| self.servers().book(it.topic_partition()).stamp == *stamp)
    }

    fn read(&self, p: usize, op: Op) {
        let index = p % self.servers().setup.streams;
        let Some(mut stream) = self.streams.borrow_mut()[index].take() else {
            return;
        };
        self.finish_kept(index, op);
        if matches!(self.servers().setup.settings.consumed_on, "drop" | "next") {
            let held: Vec<_> = self
                .held
                .borrow_mut()
                .extract_if(.., |it| it.1 == index)
                .collect();
            held.iter()
                .for_each(|(message, _, stamp)| self.process(message, *stamp));
        }
        let actor = if matches!(op, Op::Batch(..) | Op::FullBatch(..) | Op::Process(..)) {
            Actor::Batch
        } else {
            Actor::Stream
        };
        match self.act_as(actor, || self.call(&mut stream, index, op)) {
            Ok(Some(())) | Err(StreamError::Timeout) => {}
            Ok(None) => return self.check_end(index, &[]),
            Err(first @ StreamError::Incomplete { .. }) => {
                let errors: Vec<_> = stream.filter_map(Result::err).chain([first]).collect();
                return self.check_end(index, &errors);
            }
            Err(
                StreamError::Corrupt {
                    topic_partition,
                    offset,
                    ..
                }
                | StreamError::TooLarge {
                    topic_partition,
                    offset,
                    ..
                },
            ) => self
                .servers()
                .check(self.servers().book(&topic_partition).give_up(offset)),
            Err(error) => self.servers().check(Err(format!("error: {error}"))),
        }
        self.streams.borrow_mut()[index] = Some(stream);
    }

    /// Calls the stream. Returns `None` at its end.
    fn call(
        &self,
        stream: &mut MessageStream,
        index: usize,
        op: Op,
    ) -> Result<Option<()>, StreamError> {
        let limits = |count, fill| BatchLimits {
            wait: Duration::from_millis(u64::from(fill)),
            messages: Some(count),
            fill,
            ..BatchLimits::default()
        };
        let receive = |message: &Message| self.receive(message, index);
        match op {
            Op::Next(_) => Ok(stream.next().transpose()?.as_ref().map(receive)),
            Op::Peek(_) => Ok(stream.peek()?.map(drop)),
            Op::Batch(_, count) | Op::FullBatch(_, count) => {
                let batch = stream.next_batch(limits(count, matches!(op, Op::FullBatch(..))))?;
                Ok(batch.map(|batch| batch.iter().for_each(receive)))
            }
            Op::Visit(_, count) => {
                let visit = |message: &Message| {
                    receive(message);
                    reach(Point::Visit);
                };
                Ok(stream.visit_batch(limits(count, false), visit)?.map(drop))
            }
            Op::Process(_, count, handler) => {
                let handle = |rows: &[Message]| self.handle(rows, index, handler);
                let call = || stream.process_batch(limits(count, count == 6), handle);
                match catch_unwind(AssertUnwindSafe(call)) {
                    Ok(processed) => Ok(processed?.map(drop)),
                    Err(panic) if panic.is::<Handler>() => Ok(Some(())),
                    Err(panic) => resume_unwind(panic),
                }
            }
            // A commit can fail on purpose.
            _ => {
                if self
                    .commit_stream(stream)
                    .is_err_and(|error| error.is_retriable())
                {
                    let _ = self.commit_stream(stream);
                }
                Ok(Some(()))
            }
        }
    }

    /// Commits a stream, and checks that Kafka has the offsets of the result.
    fn commit_stream(&self, stream: &mut MessageStream) -> Result<(), crate::Error> {
        let servers = self.servers();
        let topic_id = servers.books[0].lock().topic_id();
        for (partition, offset) in stream.commit()? {
            let book = servers.book(&partition);
            // The broker deletes the offsets together with their topic.
            let is_deleted = book.is_stale || book.topic_id() != topic_id;
            let stored = book.record.map(|(stored, _)| stored);
            if servers.setup.settings.has_origins && !is_deleted && stored != Some(offset) {
                servers.check(Err(format!("listed: {offset}, but Kafka has {stored:?}")));
            }
        }
        Ok(())
    }

    /// Runs a handler of `process_batch`, during which any other operation can run.
    fn handle(&self, rows: &[Message], stream: usize, handler: Handler) -> Result<(), StreamError> {
        let stamps = Vec::from_iter(rows.iter().map(|it| self.deliver(it)));
        let actor = self.actors.borrow_mut().pop();
        self.handlers.set(self.handlers.get() + 1);
        reach(Point::Visit);
        self.handlers.set(self.handlers.get() - 1);
        self.actors.borrow_mut().extend(actor);
        for (message, stamp) in rows.iter().zip(stamps) {
            let book = || self.servers().book(message.topic_partition());
            if handler == Handler::Succeeds {
                self.process(message, stamp);
            } else if handler == Handler::PassesOn {
                self.pass_on(message.clone(), stream, stamp);
            } else if book().stamp == stamp {
                book().fail(message.offset(), id(message));
            }
        }
        match handler {
            Handler::Succeeds | Handler::PassesOn => Ok(()),
            Handler::Fails => Err(StreamError::Timeout),
            Handler::Panics => resume_unwind(Box::new(handler)),
        }
    }

    /// Enters a delivery, and returns the stamp of its partition.
    fn deliver(&self, message: &Message) -> u32 {
        let mut book = self.servers().book(message.topic_partition());
        let (offset, stamp) = (message.offset(), book.stamp);
        self.servers().check(match self.phase.get() {
            Phase::Owning if !book.is_paused => book.deliver(offset, id(message)),
            _ => Err(format!(
                "stopped: {offset} came during a pause or a rebalance"
            )),
        });
        stamp
    }

    fn receive(&self, message: &Message, stream: usize) {
        let stamp = self.deliver(message);
        match self.servers().setup.settings.consumed_on {
            "return" => self.process(message, stamp),
            _ => self
                .held
                .borrow_mut()
                .push((message.clone(), stream, stamp)),
        }
    }

    fn process(&self, message: &Message, stamp: u32) {
        self.finish(LineId::of(message, stamp));
    }

    fn finish(&self, line: LineId) {
        // After a reset, the application can hold a message twice.
        let is_held = self
            .held
            .borrow()
            .iter()
            .any(|it| LineId::of(&it.0, it.2) == line)
            || self.kept.borrow().iter().any(|it| it.line == line);
        let mut book = self.servers().books[line.partition].lock();
        if book.stamp == line.stamp && !is_held {
            book.process(line.offset, line.id);
        }
    }

    /// Takes a clone that outlives its handler.
    fn pass_on(&self, message: Message, stream: usize, stamp: u32) {
        match self.servers().setup.settings.consumed_on {
            "drop" => self.keep((message, stream, stamp), KeptAs::Message),
            "ack" => self.held.borrow_mut().push((message, stream, stamp)),
            _ => self.process(&message, stamp),
        }
    }

    fn keep_held(&self, index: usize, form: KeptAs) {
        if self.servers().setup.settings.consumed_on == "drop" && index < self.held.borrow().len() {
            let held = self.held.borrow_mut().remove(index);
            self.keep(held, form);
        }
    }

    fn keep(&self, (message, stream, stamp): (Message, usize, u32), form: KeptAs) {
        let line = LineId::of(&message, stamp);
        let handle: Box<dyn Any> = match form {
            KeptAs::Message => Box::new(message),
            KeptAs::Acker => Box::new(message.acker()),
        };
        self.has_kept.set(true);
        self.last_commit
            .set(self.last_commit.get().min(LastCommit::Slow));
        self.kept.borrow_mut().push(KeptMessage {
            handle: Some(handle),
            stream,
            line,
        });
    }

    fn drop_kept(&self, index: usize) {
        let mut kept = self.kept.borrow_mut();
        if let Some(message) = kept.iter_mut().filter(|it| it.handle.is_some()).nth(index) {
            message.handle = None;
        }
    }

    /// Finishes the dropped messages of a stream before its next call `op`, and all kept ones before its commit.
    fn finish_kept(&self, stream: usize, op: Op) {
        let is_commit = matches!(op, Op::StreamCommit(_));
        let is_finished =
            |it: &mut KeptMessage| it.stream == stream && (is_commit || it.handle.is_none());
        let finished = Vec::from_iter(self.kept.borrow_mut().extract_if(.., is_finished));
        finished.iter().for_each(|it| self.finish(it.line));
    }

    fn acknowledge(&self, index: usize) {
        if self.servers().setup.settings.consumed_on == "ack" && index < self.held.borrow().len() {
            let (message, _, stamp) = self.held.borrow_mut().remove(index);
            self.process(&message, stamp);
            message.ack();
        }
    }

    /// Checks a stream that has ended with these errors. The last one covers all partitions.
    fn check_end(&self, index: usize, errors: &[StreamError]) {
        let (servers, is_shut_down) = (self.servers(), self.phase.get() == Phase::ShutDown);
        servers.require(servers.setup.settings.stops_at_end, "end: there is no job");
        for error in errors {
            let StreamError::Incomplete {
                topic_partition, ..
            } = error
            else {
                return servers.check(Err(format!("error: {error}")));
            };
            let mut book = servers.book(topic_partition);
            let is_missing = error.incomplete_reason() == Some(IncompleteReason::MissingMessages);
            let is_kept = error.incomplete_reason() == Some(IncompleteReason::Kept);
            let has_cause = book.may_be_bad()
                || book.recreations > 0
                || (is_missing && book.has_loss())
                || (is_kept && self.has_kept.get());
            if !has_cause && !is_shut_down {
                servers.check(Err(format!("end: there is no cause for {error}")));
            }
            book.is_incomplete = true;
        }
        self.ended_streams.set(self.ended_streams.get() + 1);
        let is_last = self.ended_streams.get() == servers.setup.streams;
        let queues = self.rig.delivery.queues();
        let (owned, queue) = (self.rig.delivery.owned(), queues.all().nth(index).unwrap());
        self.follow_topic();
        for (p, book) in servers.books.iter().enumerate() {
            // The last stream reports the partitions of a deleted topic.
            if !is_last && book.lock().recreations > 0 {
                continue;
            }
            if is_last
                || owned
                    .infos_of(queue)
                    .any(|it| number(it.topic_partition()) == p)
            {
                self.rig.check_result(p);
                // Ranges need no commit, so the application can finish them after the shutdown has closed the books.
                if !is_shut_down || servers.setup.ranges == 0 {
                    servers.check(book.lock().check_processed());
                }
            }
        }
    }

    /// Lets time pass before a round without faults.
    fn begin_round(&self, round: usize) {
        // After each pause, a fetcher spends a step on the topic id. So the next rounds must follow at once.
        if !self.servers().setup.settings.has_origins || round.is_multiple_of(4) {
            simulator::sleep(Duration::from_millis(250));
        }
        // As the thread `job` does every three seconds, even if no stream waits for the group.
        if round % 12 == 11 {
            self.rig
                .with_watcher(|watcher, stop| watcher.step(true, stop));
        }
        // As the leader finder does after `metadata.max.age.ms`.
        for (p, book) in self.servers().books.iter().enumerate() {
            if round == 20 && book.lock().is_stale {
                self.apply(Op::Move(p));
            }
        }
    }

    /// Ends the faults. Then each message must be processed, or the streams must end.
    fn settle(&self) {
        let (servers, partitions) = (self.servers(), 0..self.servers().setup.partitions);
        self.armed.borrow_mut().clear();
        servers.faults.lock().end();
        if self.phase.get() == Phase::Released {
            self.apply(Op::Rebalance);
        }
        let first_open = || {
            servers
                .books
                .iter()
                .find_map(|it| it.lock().first_open(i64::MAX, |_| true))
        };
        let is_over = || match servers.setup.settings.stops_at_end {
            _ if self.phase.get() == Phase::ShutDown || servers.broken.lock().is_some() => true,
            true => self.streams.borrow().iter().all(Option::is_none),
            false => first_open().is_none() && !self.is_stale(),
        };
        let rounds = if servers.setup.settings.has_origins {
            400
        } else {
            100
        };
        for round in (0..rounds).take_while(|_| !is_over()) {
            self.begin_round(round);
            for p in partitions.clone() {
                let ops = [
                    Op::Resume(p),
                    Op::Fetch(p, Reply::Entries(4)),
                    Op::Batch(p, 20),
                    Op::Skip(p),
                    Op::Watch,
                ];
                ops.into_iter().for_each(|op| self.apply(op));
            }
            let held = self.held.borrow().len();
            (0..held).for_each(|_| self.apply(Op::Ack(0)));
            let kept = self.kept.borrow().len();
            (0..kept).for_each(|_| self.apply(Op::Drop(0)));
        }
        if !is_over() {
            servers.check(Err(format!(
                "stall: {:?} or the end never came",
                first_open()
            )));
        }
        self.apply(Op::Shutdown);
        if servers.setup.settings.stops_at_end {
            (0..servers.setup.streams).for_each(|it| self.read(it, Op::Next(it)));
        }
        self.streams.borrow_mut().clear();
        self.rig.check_leaks();
    }
}
