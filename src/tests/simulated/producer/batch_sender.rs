//! The retries and the progress that `kzc produce` relies on.

use std::assert_matches;
use std::num::NonZeroU32;

use crate::for_kzc::*;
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
        assert_matches!(result, Err(BatchError::Failed(_)));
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
        assert_matches!(result, Err(BatchError::Interrupted));
        assert_eq!((progress.acknowledged, second.len()), (2, 3));
        assert_eq!(requests(&cluster, Api::Produce), 1);
    });
}

#[test]
fn an_interrupt_does_not_fail_keys_whose_topic_is_smaller() {
    simulate(|| {
        let cluster = empty(modern().version(V2_3).brokers(2), 2);
        let config = config(&cluster).metadata_max_age(seconds(1));
        let mut leaders = TopicLeaders::connect(&config.build().unwrap(), TOPIC, "tool").unwrap();
        leaders.await_partitions().unwrap();
        let mut sender = BatchSender::new(leaders, LIMIT);
        let mut progress = Progress {
            is_interrupted: true,
            acknowledged: 0,
        };
        sender.send(&mut keyed_batch(), &mut progress).unwrap();
        cluster.delete_topic(TOPIC).unwrap();
        cluster.stop(1).unwrap();
        cluster.create_assigned_topic(TOPIC, &[vec![0]]).unwrap();
        sleep(seconds(2));
        // No retry follows an interrupt, so even a slow lookup must end the doubt.
        network(|it| it.round_trip = millis(400));
        sender.send(&mut keyed_batch(), &mut progress).unwrap();
        assert_eq!(log_of(&cluster, 0), [0, 1]);
    });
}

/// Returns one message for each of two partitions.
fn keyed_batch() -> MessageBatch<'static> {
    let mut batch = batch(0);
    for number in [b"0", b"1"] {
        batch.push(InputMessage {
            key: Some(number.into()),
            value: Some(number.into()),
            ..InputMessage::default()
        });
    }
    batch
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
