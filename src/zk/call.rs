use std::mem;
use std::sync::Arc;
use std::time::Instant;

use crossbeam_channel::{Receiver, bounded, select};
use parking_lot::Mutex;

use crate::thread::Never;
use crate::zk::access::denied;
use crate::zk::error::ZkError;
use crate::zk::link::Link;
use crate::zk::request::{Attempt, AttemptError, READ, ZkRequest};
use crate::zk::session::{AbortReason, Caller, ZkSession};

/// Sends requests, each with its path, in a pipeline. Returns the results in the same order.
///
/// When a link breaks, the requests without a response are sent again over the next link.
/// This ends at the deadline, or when `caller` stops.
pub(super) fn call_all<R: ZkRequest>(
    session: &Arc<ZkSession>,
    caller: &Caller,
    requests: Vec<(String, R)>,
) -> Vec<Result<R::Response, ZkError>> {
    let writes = R::PERMISSION != READ;
    let default = session.timeout().max(session.config.connection_timeout);
    let deadline = Instant::now() + caller.timeout.unwrap_or(default);
    let mut results: Vec<_> = requests.iter().map(|_| None).collect();
    let requests = Arc::new(requests);
    let mut todo: Vec<usize> = (0..requests.len()).collect();
    // Whether an earlier attempt has sent the rest.
    let mut uncertain = false;
    let mut failed = None;
    // A write must not move to a later session, where its node may belong to another member.
    let mut fence = if writes {
        caller.session.or_else(|| session.id())
    } else {
        None
    };
    let stop = loop {
        if todo.is_empty() {
            break AbortReason::Deadline;
        }
        let link = match session.link(failed, fence, deadline, caller) {
            Ok(link) => link,
            Err(stop) => break stop,
        };
        failed = Some(link.generation);
        if writes {
            fence = Some(link.session);
        }
        let (responses, done) = send(session, link, &requests, todo.clone(), uncertain);
        let cancelled = session.cancel_signal();
        let waited = select! {
            recv(done) -> _ => Ok(()),
            recv(cancelled.receiver()) -> _ => Err(AbortReason::Cancelled),
            recv(caller.stop.receiver()) -> _ => Err(AbortReason::Cancelled),
            recv(crossbeam_channel::at(deadline)) -> _ => Err(AbortReason::Deadline),
        };
        for (index, response) in mem::take(&mut *responses.lock()) {
            if let Some(result) = results.get_mut(index) {
                *result = Some(response);
            }
        }
        todo.retain(|index| matches!(results.get(*index), Some(None)));
        uncertain = true;
        if let Err(stop) = waited {
            break stop;
        }
    };
    let results = results.into_iter().zip(requests.iter());
    results
        .map(|(result, (path, _))| {
            result.unwrap_or_else(|| Err(stop_error(path, stop, writes && uncertain)))
        })
        .collect()
}

fn stop_error(path: &str, stop: AbortReason, uncertain: bool) -> ZkError {
    let path = String::from(path);
    match stop {
        AbortReason::Cancelled => ZkError::Cancelled,
        AbortReason::Expired => ZkError::SessionExpired,
        AbortReason::Deadline if uncertain => ZkError::ConnectionLost { path },
        AbortReason::Deadline => ZkError::Timeout { path },
    }
}

/// Responses by the index of the request.
type Responses<T> = Arc<Mutex<Vec<(usize, Result<T, ZkError>)>>>;

/// Sends the requests `todo` over one link. The receiver disconnects when all responses have arrived or the link broke.
///
/// Their task runs to its end even if the caller stops waiting, because a server 3.4 closes the connection when the
/// watcher in a late response is dropped.
fn send<R: ZkRequest>(
    session: &Arc<ZkSession>,
    link: Arc<Link>,
    requests: &Arc<Vec<(String, R)>>,
    todo: Vec<usize>,
    uncertain: bool,
) -> (Responses<R::Response>, Receiver<Never>) {
    let (finished, done) = bounded(0);
    let responses: Responses<R::Response> = Arc::default();
    let (received, supervised) = (Arc::clone(&responses), Arc::clone(session));
    let requests = Arc::clone(requests);
    let work = async move {
        let sent_at = Instant::now();
        let attempt = Attempt {
            link: &link,
            uncertain,
        };
        let mut sent = Vec::with_capacity(todo.len());
        for index in todo {
            if let Some((path, request)) = requests.get(index) {
                sent.push((index, request.send(path, attempt)));
            }
        }
        for (index, response) in sent {
            let response = match response.await {
                Ok(response) => Ok(response),
                Err(AttemptError::Refused(error)) => Err(error),
                Err(AttemptError::NoAuth { path }) => {
                    Err(denied(&link, supervised.connect.chroot(), &path, R::PERMISSION).await)
                }
                Err(AttemptError::Lost) => continue,
            };
            if R::PERMISSION != READ && response.is_ok() {
                supervised.contact(&link, sent_at);
            }
            received.lock().push((index, response));
        }
        drop(finished);
    };
    session.executor.spawn(work).detach();
    (responses, done)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_write_fails_with_an_unknown_outcome() {
        assert!(matches!(
            stop_error("/a", AbortReason::Deadline, true),
            ZkError::ConnectionLost { path } if path == "/a"
        ));
        assert!(matches!(
            stop_error("/a", AbortReason::Deadline, false),
            ZkError::Timeout { path } if path == "/a"
        ));
        assert!(matches!(
            stop_error("/a", AbortReason::Cancelled, true),
            ZkError::Cancelled
        ));
        assert!(matches!(
            stop_error("/a", AbortReason::Expired, true),
            ZkError::SessionExpired
        ));
    }
}
