//! Tests metadata that is older than the leaders in ZooKeeper.

use super::*;

/// Brokers 1 to 3, of which 1 and 2 are replicas of the only partition.
struct Election {
    directory: Arc<Directory>,
    metadata: ClusterMetadata,
}

impl Election {
    fn new() -> Self {
        let directory = Directory::of(Vec::new());
        Self {
            metadata: metadata_of(&directory),
            directory,
        }
    }

    /// Returns the leader after a refresh. Metadata has `named`, and ZooKeeper has `stored`.
    fn leader(&self, live: &[i32], named: Option<i32>, stored: Option<i32>) -> Option<i32> {
        let broker = replaying(vec![MetadataResponse {
            brokers: (1..=3).map(somewhere).collect(),
            topics: vec![topic("a", vec![partition(0, named, None)])],
            ..MetadataResponse::default()
        }]);
        *self.directory.brokers.lock() = live.iter().map(|id| broker.as_broker(*id)).collect();
        *self.directory.leader.lock() = stored;
        let view = self.metadata.refresh(&names(&["a"]), &never().signal());
        id_of_leader(&view.unwrap(), "a", 0)
    }

    fn reads(&self) -> usize {
        self.directory.leader_reads.load(Ordering::SeqCst)
    }
}

#[test]
fn outdated_metadata_yields_to_the_stored_leader() {
    // The metadata has no leader if the silent broker was the controller.
    for named in [Some(1), None] {
        let election = Election::new();
        assert_eq!(election.leader(&[2], named, Some(2)), Some(2));
        // The node is unreadable once, then the old leader registers again.
        assert_eq!(election.leader(&[2], named, None), Some(2));
        assert_eq!(election.leader(&[1, 2], named, Some(2)), Some(2));
        // The metadata confirms the leader, and is trusted again.
        assert_eq!(election.leader(&[1, 2], Some(2), Some(2)), Some(2));
        assert_eq!(election.leader(&[1, 2], Some(1), Some(2)), Some(1));
        assert_eq!(election.reads(), 3);
    }
}

#[test]
fn correction_does_not_hide_a_later_election() {
    for stored in [Some(1), None] {
        let election = Election::new();
        assert_eq!(election.leader(&[2], Some(1), Some(2)), Some(2));
        assert_eq!(election.leader(&[1, 2], Some(1), stored), Some(1));
    }
}

#[test]
fn unusable_stored_leader_changes_nothing() {
    for stored in [None, Some(-1), Some(1), Some(3), Some(99)] {
        for named in [Some(1), None] {
            assert_eq!(Election::new().leader(&[2, 3], named, stored), named);
        }
    }
}

#[test]
fn healthy_and_offline_partitions_cause_no_read() {
    let election = Election::new();
    assert_eq!(election.leader(&[1, 2], Some(1), Some(2)), Some(1));
    assert_eq!(election.leader(&[3], None, Some(2)), None);
    assert_eq!(election.reads(), 0);
}
