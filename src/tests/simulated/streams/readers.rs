//! The loops and handlers of a program that reads a stream to its end, behind one interface.

use std::ops::RangeInclusive;
use std::slice;

use crate::tests::kit::*;
use crate::{Error, Message};

const BATCH: usize = 10;
const THREADS: usize = 4;

pub(crate) type Outcome = Result<(), Error>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reader {
    Loop,
    BatchLoop,
    Batches,
    Concurrent,
    #[cfg(feature = "async")]
    AsyncLoop,
    #[cfg(feature = "async")]
    AsyncBatches,
    #[cfg(feature = "async")]
    AsyncConcurrent,
}

pub(crate) const READERS: &[Reader] = &[
    Reader::Loop,
    Reader::BatchLoop,
    Reader::Batches,
    Reader::Concurrent,
    #[cfg(feature = "async")]
    Reader::AsyncLoop,
    #[cfg(feature = "async")]
    Reader::AsyncBatches,
    #[cfg(feature = "async")]
    Reader::AsyncConcurrent,
];

impl Reader {
    /// Passes each batch to `store`, until the stream ends or either fails. A single message is a batch of one.
    pub(crate) fn run(
        self,
        mut stream: MessageStream,
        store: impl Fn(&[Message]) -> Outcome + Sync,
    ) -> Outcome {
        match self {
            Self::Loop => stream.try_for_each(|it| store(&[it?])),
            Self::BatchLoop => {
                while let Some(batch) = stream.next_batch(BATCH)? {
                    if !batch.is_empty() {
                        store(&batch)?;
                    }
                }
                Ok(())
            }
            Self::Batches => stream.process_batches(BATCH, store),
            Self::Concurrent => {
                stream.process_concurrently(THREADS, |it| store(slice::from_ref(it)))
            }
            #[cfg(feature = "async")]
            _ => self.run_async(stream.into(), store),
        }
    }

    pub(crate) fn is_handler(self) -> bool {
        match self {
            Self::Loop | Self::BatchLoop => false,
            #[cfg(feature = "async")]
            Self::AsyncLoop => false,
            _ => true,
        }
    }

    /// Returns how many messages the reader can store if it stops after `count`, a multiple of the size of a batch.
    pub(crate) fn counts_for(self, count: usize) -> RangeInclusive<usize> {
        match self {
            // The other threads can have a message already.
            Self::Concurrent => count..=count + THREADS - 1,
            _ => count..=count,
        }
    }

    #[cfg(feature = "async")]
    fn run_async(
        self,
        mut stream: crate::AsyncMessageStream,
        store: impl Fn(&[Message]) -> Outcome,
    ) -> Outcome {
        let program = async {
            if self == Self::AsyncBatches {
                return stream.process_batches(BATCH, async |it| store(it)).await;
            }
            if self == Self::AsyncConcurrent {
                let handler = async |it: &Message| store(slice::from_ref(it));
                return stream.process_concurrently(THREADS, handler).await;
            }
            while let Some(message) = stream.next().await {
                store(&[message?])?;
            }
            Ok(())
        };
        let executor = crate::tests::simulator::Executor::default();
        let outcome = executor.run_within(FOREVER, program).unwrap();
        // The drop of an async stream could move its shutdown to a thread outside the simulator.
        stream.connector().shutdown();
        outcome
    }
}

/// Returns the number of messages before the group's offsets.
pub(crate) fn committed(cluster: &SimulatedCluster, partitions: i32) -> usize {
    let offsets = (0..partitions).filter_map(|it| stored(cluster, it));
    usize::try_from(offsets.sum::<i64>()).unwrap()
}
