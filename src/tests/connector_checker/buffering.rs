//! An application whose streams each collect messages, store their results, and then commit.

use std::sync::Arc;

use crate::stream::{BatchLimits, Message, MessageStream};
use crate::tests::connector_checker::history::BufferStep;
use crate::tests::connector_checker::worker::{POLL, Worker, WorkerState};
use crate::tests::simulator::FOREVER;

/// One stream of such an application, which has its own thread.
pub(super) struct BufferingStream<'a> {
    worker: &'a Arc<Worker>,
    number: usize,
    stream: MessageStream,
    /// The consumed messages whose results are not stored.
    buffer: Vec<Message>,
    has_ended: bool,
}

impl<'a> BufferingStream<'a> {
    pub(super) fn new(worker: &'a Arc<Worker>, number: usize, stream: MessageStream) -> Self {
        Self {
            worker,
            number,
            stream,
            buffer: Vec::new(),
            has_ended: false,
        }
    }

    /// Runs the steps of the history, and then reads to the end. Returns the stream, unless its store has failed.
    pub(super) fn run(mut self) -> Option<MessageStream> {
        while let Some(step) = self.next_step() {
            match step {
                BufferStep::Collect(count) => self.collect(count),
                BufferStep::Store => self.store_and_commit(),
                BufferStep::Fail => {
                    self.fail();
                    return None;
                }
            }
        }
        loop {
            self.collect(2);
            if self.has_ended || !self.buffer.is_empty() {
                self.store_and_commit();
            }
            if self.has_ended {
                return Some(self.stream);
            }
        }
    }

    /// Returns `None` once the faults have ended, or the worker leaves.
    fn next_step(&self) -> Option<BufferStep> {
        let number = self.number;
        let find = move |it: &WorkerState| it.buffer_steps.iter().position(|it| it.0 == number);
        self.worker
            .wait(FOREVER, move |it| find(it).is_some() || is_finishing(it));
        let mut state = self.worker.state.lock();
        let position = find(&state)?;
        Some(state.buffer_steps.remove(position).1)
    }

    fn collect(&mut self, count: usize) {
        let (worker, process) = (self.worker, self.worker.process);
        let limits = |messages| BatchLimits {
            messages: Some(messages),
            ..POLL.into()
        };
        match self.stream.next_batch(limits(count)) {
            Ok(Some(batch)) => {
                let may_repeat = worker.note_assignments();
                for message in batch {
                    worker.record(|ledger, _| ledger.receive(process, &message, may_repeat));
                    self.buffer.push(message);
                }
                // Consumes the batch, so that no rebalance waits for it.
                let _ = self.stream.next_batch(limits(0));
            }
            Ok(None) => {
                self.has_ended = true;
                worker.state.lock().has_closed_stream = true;
            }
            Err(error) => worker.record(|ledger, _| ledger.on_error(process, error)),
        }
    }

    fn store_and_commit(&mut self) {
        let (worker, process) = (self.worker, self.worker.process);
        let batch = std::mem::take(&mut self.buffer);
        for message in &batch {
            worker.record(|ledger, _| ledger.store_result(process, message));
        }
        let outcome = self.stream.commit();
        let may_repeat = worker.note_assignments();
        worker.record(|ledger, _| match outcome {
            Ok(_) if may_repeat => {}
            Ok(_) => ledger.check_covered(process, &batch),
            Err(_) => ledger.check_commit(process, &outcome),
        });
    }

    /// Drops the stream with its buffer. The other streams continue until the faults end.
    fn fail(self) {
        self.worker.state.lock().has_closed_stream = true;
        drop(self.stream);
        self.worker.wait(FOREVER, is_finishing);
        self.worker.leave();
    }
}

fn is_finishing(state: &WorkerState) -> bool {
    state.credit == usize::MAX || state.is_leaving
}
