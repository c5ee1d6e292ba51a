//! Processes the messages of a stream in its thread or in a pool.

use std::sync::mpsc::{Receiver, Sender};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use kafka_zk_consumer::Message;
use parking_lot::Mutex;

use crate::random_group::member::Orders;
use crate::random_group::record::Record;
use crate::random_group::topic::Log;

const THREADS: usize = 4;

/// A message, and when the stream has returned it.
pub(super) type Task = (Message, Instant);

/// Processing of the messages of a stream.
#[derive(Clone)]
pub(super) struct Work {
    pub(super) stream: usize,
    /// Time for each message.
    pub(super) pace: Duration,
    pub(super) orders: Arc<Orders>,
    pub(super) record: Arc<Record>,
}

impl Work {
    pub(super) fn process(&self, message: &Message) {
        std::thread::sleep(self.pace);
        self.record.processed(Log::of(message), message.offset());
    }

    /// Starts threads for `consumed.on=ack` that acknowledge each processed message. They end with the sender.
    pub(super) fn start_pool(&self) -> (Sender<Task>, Vec<JoinHandle<()>>) {
        let (sender, receiver) = mpsc::channel();
        let receiver = Arc::new(Mutex::new(receiver));
        let start = |_| {
            let (work, receiver) = (self.clone(), Arc::clone(&receiver));
            std::thread::spawn(move || work.run(&receiver))
        };
        (sender, (0..THREADS).map(start).collect())
    }

    fn run(&self, receiver: &Mutex<Receiver<Task>>) {
        loop {
            let next = receiver.lock().recv();
            let Ok((message, returned)) = next else {
                return;
            };
            // Varying delays let later messages overtake earlier ones.
            let parts = u32::try_from(message.offset() % 4).unwrap();
            std::thread::sleep(self.pace * parts);
            while self.orders.is_stalled(self.stream) && !self.orders.is_crashed() {
                std::thread::sleep(Duration::from_millis(2));
            }
            if !self.orders.is_crashed() {
                self.process(&message);
                message.ack();
            }
            self.record
                .left_pool(Log::of(&message), message.offset(), returned);
        }
    }
}
