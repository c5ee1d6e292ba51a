//! Calls in separate threads with time limits.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::random_group::CALL_LIMIT;
use crate::random_group::record::Record;

/// How often the limits are checked.
const STEP: Duration = Duration::from_millis(10);

pub(super) struct Jobs {
    record: Arc<Record>,
    running: Arc<Mutex<Running>>,
}

#[derive(Default)]
struct Running {
    jobs: HashMap<u64, Job>,
    next_number: u64,
}

struct Job {
    name: String,
    started: Instant,
    limit: Duration,
}

impl Jobs {
    pub(super) fn new(record: Arc<Record>) -> Self {
        Self {
            record,
            running: Arc::default(),
        }
    }

    pub(super) fn start(&self, name: String, limit: Duration, run: impl FnOnce() + Send + 'static) {
        self.record.note(name.clone());
        let mut running = self.running.lock();
        let number = running.next_number;
        running.next_number += 1;
        let job = Job {
            name,
            started: Instant::now(),
            limit,
        };
        running.jobs.insert(number, job);
        drop(running);
        let (record, running) = (Arc::clone(&self.record), Arc::clone(&self.running));
        std::thread::spawn(move || {
            run();
            if let Some(job) = running.lock().jobs.remove(&number) {
                let took = job.started.elapsed().as_millis();
                record.note(format!("done in {took} ms: {}", job.name));
            }
        });
    }

    /// Starts a call that should return quickly.
    pub(super) fn call(&self, name: String, run: impl FnOnce() + Send + 'static) {
        self.start(name, CALL_LIMIT, run);
    }

    /// Checks the limits during this time.
    pub(super) fn watch(&self, time: Duration) {
        let end = Instant::now() + time;
        loop {
            self.report_overdue();
            let left = end.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return;
            }
            std::thread::sleep(left.min(STEP));
        }
    }

    /// Waits for the end of all jobs, or a violation.
    pub(super) fn finish(&self) {
        while !self.running.lock().jobs.is_empty() && !self.record.is_violated() {
            self.watch(STEP);
        }
    }

    fn report_overdue(&self) {
        let mut running = self.running.lock();
        let is_overdue = |_: &u64, job: &mut Job| job.started.elapsed() > job.limit;
        let overdue: Vec<(u64, Job)> = running.jobs.extract_if(is_overdue).collect();
        drop(running);
        for (_, job) in overdue {
            let violation = format!("{}: not done after {:?}", job.name, job.limit);
            self.record.violation(violation);
        }
    }
}
