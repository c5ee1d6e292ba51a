//! The retries and the progress that `kzc produce` relies on.

use std::num::NonZeroU32;

use crate::net::for_kzc::*;
use crate::tests::simulated::producer::harness::*;

#[test]
fn counts_only_acknowledged_messages_and_limits_retries() {
    simulate(|| {
        let cluster = empty(modern(), 2);
        let _tap = edit_responses(|response: &mut ProduceResponse| {
            response.partitions.last_mut().unwrap().error = Some(ErrorCode::NotEnoughReplicas);
        });
        let (mut sender, mut batch) = (sender(&cluster), batch(5));
        sender.retries = Some(2);
        let mut progress = Progress::default();
        let result = sender.send(&mut batch, &mut progress);
        assert!(matches!(result, Err(BatchError::Failed(_))), "{result:?}");
        assert_eq!((progress.acknowledged, batch.len()), (3, 2));
        assert_eq!(requests(&cluster, Api::Produce), 3);
    });
}

#[test]
fn an_interrupt_during_a_quota_leaves_the_batch_unsent() {
    simulate(|| {
        let cluster = empty(modern(), 2);
        cluster.set_quota(0, NonZeroU32::new(100)).unwrap();
        let (mut sender, mut second) = (sender(&cluster), batch(3));
        let mut progress = Progress {
            is_interrupted: true,
            acknowledged: 0,
        };
        sender.send(&mut batch(2), &mut progress).unwrap();
        let result = sender.send(&mut second, &mut progress);
        assert!(matches!(result, Err(BatchError::Interrupted)), "{result:?}");
        assert_eq!((progress.acknowledged, second.len()), (2, 3));
        assert_eq!(requests(&cluster, Api::Produce), 1);
    });
}

fn sender(cluster: &EmbeddedCluster) -> BatchSender {
    let config = config(cluster).build().unwrap();
    let mut leaders = TopicLeaders::connect(&config, TOPIC, "tool").unwrap();
    leaders.await_partitions().unwrap();
    BatchSender::new(leaders, LIMIT)
}

/// Returns messages without a key, for two partitions.
fn batch(messages: usize) -> MessageBatch<'static> {
    let mut batch = MessageBatch::new(BatchFormat::new(Partitioner::HashCode), vec![0, 1], 0);
    (0..messages).for_each(|_| _ = batch.push(InputMessage::default()));
    batch
}

#[derive(Default)]
struct Progress {
    is_interrupted: bool,
    acknowledged: usize,
}

impl SendObserver for Progress {
    fn pause(&self, _: Duration) -> bool {
        !self.is_interrupted
    }

    fn on_acknowledged(&mut self, messages: usize) {
        self.acknowledged += messages;
    }

    fn warn(&self, _: &str) {}
}
