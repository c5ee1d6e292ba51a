//! Commits of a job that has lost uncommitted messages.

use crate::Error;
use crate::tests::kit::*;

#[test]
fn a_commit_waits_for_a_lost_partition_for_stop_wait_ms() {
    simulate(|| {
        let cluster = start(modern().version(BrokerVersion::V2_3), 1);
        let (_connector, mut stream) = join(job(&cluster).stop_wait(seconds(2)));
        take(&mut stream, 1);
        cluster.sessions.with(|it| it.disconnect(0, 0, 20_000));
        sleep(seconds(7));
        let (result, took) = timed(|| stream.commit());
        assert_eq!((lost(result.unwrap_err()), took.as_secs()), (orders(0), 2));
    });
}

#[test]
#[cfg(feature = "async")]
fn a_commit_that_is_cancelled_in_its_write_hides_no_loss() {
    simulate(|| {
        let cluster = start(modern().version(BrokerVersion::V2_3), 2);
        let (connector, mut stream) = join(job(&cluster).consumer_id("a"));
        take(&mut stream, 4);
        let _other = join(job(&cluster).consumer_id("b"));
        sleep(seconds(5));
        connector.set_commit_hook(|_| {
            sleep(seconds(1));
            Ok(())
        });
        let mut stream = crate::stream::PolledStream::new(stream);
        let (write, guard) = stream.prepare_commit();
        let cancelled = crate::tests::simulator::spawn(write);
        sleep(millis(500));
        drop(guard);
        cancelled.join().unwrap().unwrap_err();
        let (write, _guard) = stream.prepare_commit();
        assert_eq!(lost(write().unwrap_err()), orders(1));
    });
}

fn job(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    config(cluster).stop_at_end(true).auto_commit_enable(false)
}

/// Returns the only partition of the error, which must be lost.
fn lost(error: Error) -> TopicPartition {
    if let Error::CommitFailed { failed, .. } = &error
        && let [(partition, Error::PartitionLost { .. })] = &failed[..]
    {
        return partition.clone();
    }
    panic!("{error}");
}
