//! Faults of a broker, caused on demand.

use std::collections::VecDeque;
use std::num::NonZeroU32;
use std::time::Duration;

use parking_lot::Mutex;

use crate::error::ErrorCode;
use crate::sync::Condvar;
use crate::thread::StopSignal;

/// A type of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Api {
    /// Appends messages.
    Produce,
    /// Reads messages.
    Fetch,
    /// Finds the offsets of log ends and timestamps.
    ListOffsets,
    /// Lists brokers, topics and leaders.
    Metadata,
    /// Stores the offsets of a group.
    OffsetCommit,
    /// Reads the offsets of a group.
    OffsetFetch,
    /// Finds the coordinator of a group.
    FindCoordinator,
    /// Selects the mechanism of a login.
    SaslHandshake,
    /// Sends a token of a login.
    SaslAuthenticate,
    /// Lists the supported requests.
    ApiVersions,
    /// Finds the end offset of a leader epoch.
    OffsetForLeaderEpoch,
    /// Joins the next generation of a group.
    JoinGroup,
    /// Distributes the assignments of a generation.
    SyncGroup,
    /// Keeps a member in its group.
    Heartbeat,
    /// Removes a member from its group.
    LeaveGroup,
    /// Lists the groups of a broker.
    ListGroups,
    /// Returns the members of groups.
    DescribeGroups,
    /// Deletes groups.
    DeleteGroups,
    /// Deletes offsets of a group.
    OffsetDelete,
    /// Returns the members of groups with `group.protocol=consumer`.
    ConsumerGroupDescribe,
    /// Returns an id for an idempotent producer.
    InitProducerId,
    /// Returns the retention of topics.
    DescribeConfigs,
}

/// A fault of one response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ResponseFault {
    /// Every partition or topic gets this error code, and the request has no effect.
    Error(ErrorCode),
    /// The connection closes in the middle of the response.
    HalfFrame,
    /// The length field of the response has this value.
    WrongLength(i32),
    /// The response has the correlation id of another request.
    WrongCorrelationId,
    /// The broker executes the request, and closes the connection without a response.
    NoResponse,
}

/// A fault of all connections of a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConnectionFault {
    /// Closes all connections, and refuses new ones.
    Refuse,
    /// Delays every response.
    Delay(Duration),
    /// Holds back all responses until the fault ends.
    Silence,
}

/// The faults of one broker. Connection threads check them before each response.
#[derive(Debug, Default)]
pub(crate) struct BrokerFaults {
    active: Mutex<ActiveFaults>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct ActiveFaults {
    connections: Option<ConnectionFault>,
    /// Faults of the next responses, in order.
    responses: VecDeque<(Api, ResponseFault)>,
    /// Bytes of messages per second, for each connection.
    quota: Option<NonZeroU32>,
    /// The throttle time of each next fetch, in a cycle. A response that has one is emptied.
    #[cfg(test)]
    emptied_fetches: VecDeque<Option<Duration>>,
    /// The bytes that a fetch adds to the limit of each partition.
    #[cfg(test)]
    fetch_excess: i32,
}

impl BrokerFaults {
    pub(crate) fn set_connections(&self, fault: Option<ConnectionFault>) {
        self.active.lock().connections = fault;
        self.changed.notify_all();
    }

    pub(crate) fn set_quota(&self, bytes_per_second: Option<NonZeroU32>) {
        self.active.lock().quota = bytes_per_second;
    }

    pub(crate) fn quota(&self) -> Option<NonZeroU32> {
        self.active.lock().quota
    }

    #[cfg(test)]
    pub(crate) fn set_emptied_fetches(&self, cycle: &[Option<Duration>]) {
        self.active.lock().emptied_fetches = cycle.iter().copied().collect();
    }

    /// Counts a fetch. Returns its throttle time if the response must be empty.
    #[cfg(test)]
    pub(crate) fn take_emptied_fetch(&self) -> Option<Duration> {
        let cycle = &mut self.active.lock().emptied_fetches;
        let throttle_time = cycle.pop_front()?;
        cycle.push_back(throttle_time);
        throttle_time
    }

    #[cfg(test)]
    pub(crate) fn set_fetch_excess(&self, bytes: i32) {
        self.active.lock().fetch_excess = bytes;
    }

    #[cfg(test)]
    pub(crate) fn fetch_excess(&self) -> i32 {
        self.active.lock().fetch_excess
    }

    pub(crate) fn add_response(&self, api: Api, fault: ResponseFault) {
        self.active.lock().responses.push_back((api, fault));
    }

    /// Returns the number of responses that will still be faulty.
    pub(crate) fn responses_left(&self) -> usize {
        self.active.lock().responses.len()
    }

    /// Removes and returns the fault of the next response of `api`.
    pub(crate) fn take_response(&self, api: Api) -> Option<ResponseFault> {
        let mut active = self.active.lock();
        let mut faults = active.responses.iter();
        let position = faults.position(|(faulty, _)| *faulty == api)?;
        active.responses.remove(position).map(|(_, fault)| fault)
    }

    /// Waits until the response may be sent. Returns `false` if the connection must close instead.
    pub(crate) fn wait_to_respond(&self, stop: &StopSignal) -> bool {
        let mut active = self.active.lock();
        while active.connections == Some(ConnectionFault::Silence) && !stop.is_stopped() {
            self.changed.wait(&mut active);
        }
        let fault = active.connections;
        drop(active);
        match fault {
            Some(ConnectionFault::Delay(time)) => stop.wait(time),
            _ => !stop.is_stopped(),
        }
    }

    /// Wakes waiting connection threads, which then check their stop signals.
    pub(crate) fn wake(&self) {
        // Without the lock, a thread that has just checked its signal would miss the notification.
        drop(self.active.lock());
        self.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::thread::{ShutdownableThread, Stopper};
    use crossbeam_channel::bounded;
    use std::sync::Arc;

    #[test]
    fn a_fault_applies_to_the_next_response_of_its_api() {
        let faults = BrokerFaults::default();
        faults.add_response(Api::Fetch, ResponseFault::HalfFrame);
        faults.add_response(Api::Metadata, ResponseFault::NoResponse);
        assert_eq!(faults.take_response(Api::Produce), None);
        assert_eq!(
            faults.take_response(Api::Metadata),
            Some(ResponseFault::NoResponse)
        );
        assert_eq!(
            faults.take_response(Api::Fetch),
            Some(ResponseFault::HalfFrame)
        );
        assert_eq!(faults.responses_left(), 0);
    }

    #[test]
    fn silence_ends_when_the_fault_or_the_server_ends() {
        for is_healed in [true, false] {
            let faults = Arc::new(BrokerFaults::default());
            faults.set_connections(Some(ConnectionFault::Silence));
            let (responded, has_responded) = bounded(1);
            let held = Arc::clone(&faults);
            let thread = ShutdownableThread::start("silent", move |stop| {
                responded.send(held.wait_to_respond(&stop)).unwrap();
            })
            .unwrap();
            assert!(has_responded.is_empty());
            if is_healed {
                faults.set_connections(None);
            } else {
                thread.signal_stop();
                faults.wake();
            }
            assert_eq!(has_responded.recv().unwrap(), is_healed);
        }
    }

    #[test]
    fn a_stop_ends_a_delay_early() {
        let faults = BrokerFaults::default();
        faults.set_connections(Some(ConnectionFault::Delay(Duration::from_hours(1))));
        let stopper = Stopper::new();
        stopper.stop();
        assert!(!faults.wait_to_respond(&stopper.signal()));
    }
}
