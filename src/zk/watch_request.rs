use std::sync::Arc;
use std::time::Instant;

use zookeeper_client::{Client, Error, OneshotWatcher, Stat};

use crate::zk::error::{AttemptError, optional};
use crate::zk::link::Window;
use crate::zk::watches::{Seen, WatchKey, WatchedAspect, Watches};
use crate::zk::znode::Znode;

/// Attempts to watch the children of a node that is created and deleted all the time.
const CHILDREN_ATTEMPTS: usize = 16;

/// Sets the watches of a session over one connection.
#[derive(Clone, Copy)]
pub(super) struct WatchRequests<'a> {
    pub(super) client: &'a Client,
    pub(super) watches: &'a Arc<Watches>,
    pub(super) generation: u64,
}

impl<'a> WatchRequests<'a> {
    /// Watches a node's data and existence. Sends the request before it returns.
    pub(super) fn watch_data(
        self,
        path: &'a str,
    ) -> impl Future<Output = Result<(), AttemptError>> + Send + 'a {
        let key = (WatchedAspect::Data, path.to_owned());
        // An exists-watch works for missing nodes too.
        let is_new = self.watches.reserve(self.generation, &key);
        let watch = is_new.then(|| self.client.check_and_watch_stat(path));
        async move {
            if let Some(watch) = watch {
                self.settle_data_watch(key, watch.await)?;
            }
            Ok(())
        }
    }

    /// Reads a node, and watches it if it exists. Sends the request before it returns, or none if it is watched.
    pub(super) fn get_and_watch(
        self,
        path: &'a str,
    ) -> Option<impl Future<Output = Result<Option<Znode>, AttemptError>> + Send + 'a> {
        let key = (WatchedAspect::Data, path.to_owned());
        let is_new = self.watches.reserve(self.generation, &key);
        let read = is_new.then(|| self.client.get_and_watch_data(path))?;
        Some(async move {
            match read.await {
                Ok((data, stat, watcher)) => {
                    let seen = Seen::data(Some(&stat));
                    self.watches.set(self.generation, key, seen, watcher);
                    Ok(Some(Znode::new(data, &stat)))
                }
                Err(error) => optional(Err(self.not_set(key, error))),
            }
        })
    }

    /// Watches a node's children and lists them. Watches for the creation of a missing node.
    pub(super) async fn watch_children(
        self,
        path: &str,
    ) -> Result<Option<Vec<String>>, AttemptError> {
        for _ in 0..CHILDREN_ATTEMPTS {
            let key = (WatchedAspect::Children, path.to_owned());
            let listed = if self.watches.reserve(self.generation, &key) {
                let listed = self.client.get_and_watch_children(path).await;
                self.settle_children_watch(key, listed)
            } else {
                let listed = self.client.list_children(path).await;
                listed.map_err(|error| AttemptError::new(path, error))
            };
            if let Some(names) = optional(listed)? {
                return Ok(Some(names));
            }
            let key = (WatchedAspect::Data, path.to_owned());
            if !self.watches.reserve(self.generation, &key) {
                // The existing watch reports the creation.
                return Ok(None);
            }
            let watch = self.client.check_and_watch_stat(path).await;
            if self.settle_data_watch(key, watch)? == Seen::Missing {
                return Ok(None);
            }
        }
        Err(AttemptError::Lost)
    }

    /// Restores the unset watches of the session, and reports the changes that they have missed.
    ///
    /// Sends one request per path, because a single request would limit the number of watches.
    pub(super) async fn restore(self) {
        let (mut keys, mut window) = (self.watches.unset(), Window::new());
        while !keys.is_empty() {
            let sent = Instant::now();
            let next = keys.split_off(keys.len().saturating_sub(window.size()));
            self.restore_together(next).await;
            window.adapt(sent.elapsed(), self.client.session_timeout());
        }
    }

    async fn restore_together(self, mut keys: Vec<WatchKey>) {
        keys.retain(|key| self.watches.reserve(self.generation, key));
        let mut data = Vec::new();
        let mut children = Vec::new();
        for key in &keys {
            match key.0 {
                WatchedAspect::Data => data.push((key, self.client.check_and_watch_stat(&key.1))),
                WatchedAspect::Children => {
                    children.push((key, self.client.get_and_watch_children(&key.1)));
                }
            }
        }
        for (key, sent) in data {
            let watch = sent.await;
            if let Err(AttemptError::Refused(error)) = self.settle_data_watch(key.clone(), watch) {
                warn!("cannot restore the watch of {}: {error}", key.1);
            }
        }
        for (key, sent) in children {
            // Errors are handled: the node is gone, or the watch is postponed.
            let _ = self.settle_children_watch(key.clone(), sent.await);
        }
    }

    fn settle_data_watch(
        self,
        key: WatchKey,
        watch: Result<(Option<Stat>, OneshotWatcher), Error>,
    ) -> Result<Seen, AttemptError> {
        match watch {
            Ok((stat, watcher)) => {
                let seen = Seen::data(stat.as_ref());
                self.watches.set(self.generation, key, seen, watcher);
                Ok(seen)
            }
            Err(error) => Err(self.not_set(key, error)),
        }
    }

    fn settle_children_watch(
        self,
        key: WatchKey,
        listed: Result<(Vec<String>, Stat, OneshotWatcher), Error>,
    ) -> Result<Vec<String>, AttemptError> {
        match listed {
            Ok((children, stat, watcher)) => {
                self.watches
                    .set(self.generation, key, Seen::children(&stat), watcher);
                Ok(children)
            }
            Err(error) => Err(self.not_set(key, error)),
        }
    }

    fn not_set(self, key: WatchKey, error: Error) -> AttemptError {
        let failure = AttemptError::new(&key.1, error);
        match &failure {
            AttemptError::Lost => self.watches.postpone(self.generation, &key),
            AttemptError::NoAuth { .. } | AttemptError::Refused(_) => {
                self.watches.forget(self.generation, key)
            }
        }
        failure
    }
}
