//! Checks that run all the time in another thread.

use std::collections::BTreeMap;
use std::time::Duration;

use crossbeam_channel::{RecvTimeoutError, Sender, unbounded};
use kafka_zk_consumer::TopicPartition;

use super::{Member, offset_path};
use crate::runtime::{JoinHandle, receive_within, spawn};
use crate::support::ZooKeeperShell;

/// Repeats a check until [`finish`](Self::finish) or the first error.
pub(crate) struct Watch {
    stop: Sender<()>,
    thread: JoinHandle<Result<(), String>>,
}

impl Watch {
    pub(crate) fn start(
        pause: Duration,
        mut check: impl FnMut() -> Result<(), String> + Send + 'static,
    ) -> Self {
        let (stop, stopped) = unbounded();
        let thread = spawn(move || {
            while receive_within(&stopped, pause) == Err(RecvTimeoutError::Timeout) {
                check()?;
            }
            Ok(())
        });
        Self { stop, thread }
    }

    /// # Panics
    /// If the check failed.
    #[track_caller]
    pub(crate) fn finish(self) {
        drop(self.stop);
        assert_eq!(self.thread.join().unwrap(), Ok(()));
    }
}

/// Checks that the offsets of a ZooKeeper group never decrease.
pub(crate) fn watch_offsets(zookeeper: &str, group: &str, topic: &str, partitions: i32) -> Watch {
    let zookeeper = zookeeper.to_owned();
    let paths: Vec<String> = (0..partitions)
        .map(|partition| offset_path(group, topic, partition))
        .collect();
    let mut stored = BTreeMap::new();
    let mut shell = None;
    Watch::start(Duration::from_millis(20), move || {
        // ZooKeeper may be down.
        let session = Duration::from_secs(10);
        let open = || ZooKeeperShell::try_connect(&zookeeper, session).ok();
        let Some(open) = shell.take().or_else(open) else {
            return Ok(());
        };
        if check_offsets(&open, &paths, &mut stored)? {
            shell = Some(open);
        }
        Ok(())
    })
}

/// Returns `false` if the connection is broken.
fn check_offsets(
    shell: &ZooKeeperShell,
    paths: &[String],
    stored: &mut BTreeMap<String, i64>,
) -> Result<bool, String> {
    for path in paths {
        match shell.get(path) {
            Ok(text) => {
                let offset = text.parse().map_err(|_| format!("{path} holds {text}"))?;
                let before = stored.insert(path.clone(), offset).unwrap_or(-1);
                if offset < before {
                    return Err(format!("{path} decreased from {before} to {offset}"));
                }
            }
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(_) => return Ok(false),
        }
    }
    Ok(true)
}

/// Checks that two members never own the same partition.
pub(crate) fn watch_ownership(members: [&Member; 2]) -> Watch {
    let [left, right] = members.map(|member| member.connector.clone());
    Watch::start(Duration::from_millis(2), move || {
        // The two lists are read one after the other. A partition that `left` owned before and after `right` was
        // read had two owners.
        let before = left.owned_partitions();
        let other = right.owned_partitions();
        let after = left.owned_partitions();
        let twice =
            |partition: &&TopicPartition| before.contains(partition) && after.contains(partition);
        match other.iter().find(twice) {
            Some(partition) => Err(format!("two members own {partition}")),
            None => Ok(()),
        }
    })
}
