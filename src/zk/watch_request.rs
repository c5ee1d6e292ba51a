use std::sync::Arc;

use zookeeper_client::{Error, OneshotWatcher, Stat};

use crate::zk::client::Znode;
use crate::zk::link::Link;
use crate::zk::request::{Attempt, AttemptError, Children, Get, Sent, ZkRequest, optional, sorted};
use crate::zk::watches::{Seen, WatchKey, WatchedAspect};

/// Attempts to watch the children of a node that is created and deleted all the time.
const CHILDREN_ATTEMPTS: usize = 16;

/// Watches a node's data and existence and reads it, in one round trip.
pub(super) struct WatchData;

impl ZkRequest for WatchData {
    type Response = Option<Znode>;

    fn send<'a>(&'a self, path: &'a str, attempt: Attempt<'a>) -> Sent<'a, Self::Response> {
        let link = attempt.link;
        let key = (WatchedAspect::Data, path.to_owned());
        // An exists-watch works for missing nodes too.
        let claimed = link.watches.claim(link, &key);
        let watch = claimed.then(|| link.client.check_and_watch_stat(path));
        let read = Get.send(path, attempt);
        Box::pin(async move {
            if let Some(watch) = watch {
                settle_data_watch(link, key, watch.await)?;
            }
            read.await
        })
    }
}

/// Watches a node's children and lists them. Watches for the creation of a missing node.
pub(super) struct WatchChildren;

impl ZkRequest for WatchChildren {
    type Response = Option<Vec<String>>;

    fn send<'a>(&'a self, path: &'a str, attempt: Attempt<'a>) -> Sent<'a, Self::Response> {
        let link = attempt.link;
        Box::pin(async move {
            for _ in 0..CHILDREN_ATTEMPTS {
                let key = (WatchedAspect::Children, path.to_owned());
                let listed = if link.watches.claim(link, &key) {
                    let listed = link.client.get_and_watch_children(path).await;
                    optional(settle_children_watch(link, key, listed))?.map(sorted)
                } else {
                    Children.send(path, attempt).await?
                };
                if listed.is_some() {
                    return Ok(listed);
                }
                let key = (WatchedAspect::Data, path.to_owned());
                if !link.watches.claim(link, &key) {
                    // The existing watch reports the creation.
                    return Ok(None);
                }
                let watch = link.client.check_and_watch_stat(path).await;
                if settle_data_watch(link, key, watch)? == Seen::Missing {
                    return Ok(None);
                }
            }
            Err(AttemptError::Lost)
        })
    }
}

/// Restores the watches of the session on a new link and reports changes in between.
///
/// Sends one request per path, because a single request would limit the number of watches.
pub(super) async fn restore(link: Arc<Link>) {
    let mut data = Vec::new();
    let mut children = Vec::new();
    let keys = link.watches.claim_unset(&link);
    for key in &keys {
        match key.0 {
            WatchedAspect::Data => data.push((key, link.client.check_and_watch_stat(&key.1))),
            WatchedAspect::Children => {
                children.push((key, link.client.get_and_watch_children(&key.1)));
            }
        }
    }
    for (key, sent) in data {
        let watch = sent.await;
        if let Err(AttemptError::Refused(error)) = settle_data_watch(&link, key.clone(), watch) {
            log::warn!("cannot restore the watch of {}: {error}", key.1);
        }
    }
    for (key, sent) in children {
        // Errors are handled: the node is gone, or the next link tries again.
        let _ = settle_children_watch(&link, key.clone(), sent.await);
    }
}

fn settle_data_watch(
    link: &Link,
    key: WatchKey,
    watch: Result<(Option<Stat>, OneshotWatcher), Error>,
) -> Result<Seen, AttemptError> {
    match watch {
        Ok((stat, watcher)) => {
            let seen = Seen::data(stat.as_ref());
            link.watches.set(link, key, seen, watcher);
            Ok(seen)
        }
        Err(error) => Err(not_set(link, key, error)),
    }
}

fn settle_children_watch(
    link: &Link,
    key: WatchKey,
    listed: Result<(Vec<String>, Stat, OneshotWatcher), Error>,
) -> Result<Vec<String>, AttemptError> {
    match listed {
        Ok((children, stat, watcher)) => {
            link.watches.set(link, key, Seen::children(&stat), watcher);
            Ok(children)
        }
        Err(error) => Err(not_set(link, key, error)),
    }
}

fn not_set(link: &Link, key: WatchKey, error: Error) -> AttemptError {
    let failure = AttemptError::new(&key.1, error);
    match &failure {
        AttemptError::Lost => link.watches.postpone(link, &key),
        AttemptError::NoAuth { .. } | AttemptError::Refused(_) => link.watches.forget(link, key),
    }
    failure
}
