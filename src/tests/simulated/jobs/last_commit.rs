//! Jobs that are shut down before their end, and cannot commit.

use crate::monitoring::IncompleteReason::{
    self, CommitFailed, MissingMessages, ShutDown, TopicDeleted,
};
use crate::tests::kit::*;
use crate::tests::simulator::spawn;
use crate::{BatchLimits, ListenerResult, RebalanceListener};

const DISK_FULL: &str = "the disk is full";

#[test]
fn a_refused_commit_fails_the_job_with_its_cause() {
    in_each_kind_of_group(|_, config| {
        let (connector, mut stream) = start_job(config);
        refuse_commits(&connector);
        consume_one(&mut stream);
        connector.shutdown();
        let error = stream.next().unwrap().unwrap_err();
        assert_eq!(error.incomplete_reason(), Some(CommitFailed));
        assert!(error.to_string().contains(DISK_FULL), "{error}");
    });
}

#[test]
fn an_outage_at_the_shutdown_fails_the_job() {
    in_each_kind_of_group(|cluster, config| {
        let (connector, mut stream) = start_job(config);
        consume_one(&mut stream);
        cut_off(cluster);
        connector.shutdown();
        assert_eq!(reasons(stream), [CommitFailed]);
    });
}

#[test]
fn a_session_lost_before_the_shutdown_fails_the_job() {
    in_each_kind_of_group(|cluster, config| {
        let (connector, mut stream) = start_job(config);
        consume_one(&mut stream);
        during_outage(cluster, || connector.shutdown());
        assert_eq!(reasons(stream), [CommitFailed]);
    });
}

#[test]
fn a_listener_that_prevents_the_commit_fails_the_job() {
    in_each_kind_of_group(|_, config| {
        let connector = connect(job(config));
        connector.set_rebalance_listener(FailingStore).unwrap();
        let mut stream = connector.create_message_stream(TOPIC).unwrap();
        // The commit of the start could otherwise cover the first message.
        sleep(seconds(1));
        consume_one(&mut stream);
        connector.shutdown();
        assert_eq!(reasons(stream), [CommitFailed]);
    });
}

#[test]
fn a_loss_remains_the_first_error() {
    in_each_kind_of_group(|cluster, config| {
        expire_unread(cluster, &config);
        let (connector, mut stream) = join(job(config).fail_on_data_loss(true));
        consume_one(&mut stream);
        refuse_commits(&connector);
        connector.shutdown();
        assert_eq!(reasons(stream), [ShutDown, MissingMessages]);
    });
}

#[test]
fn a_loss_of_an_ended_stream_remains_the_only_error() {
    in_each_kind_of_group(|cluster, config| {
        expire_unread(cluster, &config);
        let (connector, [orders, mut bills]) = join_with_bills(cluster, config);
        assert_eq!(reasons(orders), [MissingMessages]);
        consume_one(&mut bills);
        refuse_commits(&connector);
        connector.shutdown();
        assert_eq!(reasons(bills), [ShutDown]);
    });
}

#[test]
fn a_deleted_topic_remains_the_only_error() {
    in_each_kind_of_group(|cluster, config| {
        let (connector, [orders, mut bills]) = join_with_bills(cluster, config);
        cluster.delete_topic(TOPIC).unwrap();
        cluster.create_topic(TOPIC, 1, 1).unwrap();
        sleep(seconds(20));
        consume_one(&mut bills);
        refuse_commits(&connector);
        connector.shutdown();
        assert_eq!([bills, orders].map(reasons), [[ShutDown], [TopicDeleted]]);
    });
}

#[test]
fn a_handler_that_outlasts_the_shutdown_is_no_failure() {
    in_each_kind_of_group(|cluster, config| {
        cluster.produce(TOPIC, 0, ["2"]).unwrap();
        let (connector, mut stream) = start_job(config);
        take(&mut stream, 2);
        let handle = connector.clone();
        let shutdown = spawn(move || handle.shutdown());
        sleep(seconds(30));
        shutdown.join().unwrap();
        assert_eq!(reasons(stream), [ShutDown]);
    });
}

#[test]
fn a_handler_that_outlasts_its_session_is_no_failure() {
    in_each_kind_of_group(|cluster, config| {
        cluster.produce(TOPIC, 0, ["2"]).unwrap();
        let (connector, mut stream) = start_job(config);
        take(&mut stream, 2);
        assert_eq!(connector.commit_offsets().unwrap(), [(orders(0), 1)]);
        during_outage(cluster, || connector.shutdown());
        assert_eq!(reasons(stream), [ShutDown]);
    });
}

#[test]
fn a_rebalance_does_not_hide_refused_commits() {
    in_each_kind_of_group(|cluster, config| {
        let (connector, mut stream) = start_job(config);
        connector.commit_offsets_for([(orders(0), 0)]).unwrap();
        refuse_commits(&connector);
        consume_one(&mut stream);
        during_outage(cluster, || ());
        connector.shutdown();
        assert_eq!(reasons(stream), [CommitFailed]);
    });
}

#[test]
fn an_outage_after_a_complete_commit_is_no_failure() {
    in_each_kind_of_group(|cluster, config| {
        let (connector, mut stream) = start_job(config);
        consume_one(&mut stream);
        stream.commit().unwrap();
        cut_off(cluster);
        connector.shutdown();
        assert_eq!(reasons(stream), [ShutDown]);
    });
}

#[test]
fn a_committed_seek_back_revives_no_earlier_failure() {
    in_each_kind_of_group(|cluster, config| {
        cluster.produce(TOPIC, 0, ["2"]).unwrap();
        let (connector, mut stream) = start_job(config);
        take(&mut stream, 1);
        consume_one(&mut stream);
        during_outage(cluster, || ());
        take(&mut stream, 1);
        consume_one(&mut stream);
        assert_eq!(stream.commit().unwrap(), [(orders(0), 2)]);

        connector.seek(&orders(0), 0).unwrap();
        consume_one(&mut stream);
        assert_eq!(stream.commit().unwrap(), [(orders(0), 1)]);
        during_outage(cluster, || connector.shutdown());
        assert_eq!(reasons(stream), [ShutDown]);
    });
}

#[test]
fn a_refused_commit_of_an_unread_partition_is_no_failure() {
    in_each_kind_of_group(|_, config| {
        let connector = connect(job(config));
        refuse_commits(&connector);
        let stream = connector.create_message_stream(TOPIC).unwrap();
        sleep(seconds(1));
        connector.shutdown();
        assert_eq!(reasons(stream), [ShutDown]);
    });
}

#[test]
fn a_lost_session_with_manual_commits_is_no_failure() {
    in_each_kind_of_group(|cluster, config| {
        let (connector, mut stream) = join(job(config).auto_commit_enable(false));
        consume_one(&mut stream);
        during_outage(cluster, || connector.shutdown());
        assert_eq!(reasons(stream), [ShutDown]);
    });
}

struct FailingStore;

impl RebalanceListener for FailingStore {
    fn on_revoke(&mut self, _: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        Err(DISK_FULL.into())
    }
}

/// Configures a job whose periodic commit never comes.
fn job(config: ConsumerConfigBuilder) -> ConsumerConfigBuilder {
    config.stop_at_end(true).auto_commit_interval(seconds(600))
}

/// Starts a job, and waits until it has stored its start. That commit could otherwise cover the first message.
fn start_job(config: ConsumerConfigBuilder) -> (ConsumerConnector, MessageStream) {
    let started = join(job(config));
    sleep(seconds(1));
    started
}

/// Starts a job with one stream for the usual topic, and one for the new topic `bills`.
fn join_with_bills(
    cluster: &SimulatedCluster,
    config: ConsumerConfigBuilder,
) -> (ConsumerConnector, [MessageStream; 2]) {
    cluster.create_topic("bills", 1, 1).unwrap();
    cluster.produce("bills", 0, ["0", "1"]).unwrap();
    let connector = connect(job(config).fail_on_data_loss(true));
    let topics = [TOPIC, "bills"];
    let mut streams = connector
        .create_message_streams(topics.map(|it| (it, 1)))
        .unwrap();
    let streams = topics.map(|it| streams.remove(it).unwrap().remove(0));
    (connector, streams)
}

/// Deletes a message that the group has not read, and leaves two.
fn expire_unread(cluster: &SimulatedCluster, config: &ConsumerConfigBuilder) {
    let earlier = connect(config.clone());
    earlier.commit_offsets_for([(orders(0), 1)]).unwrap();
    cluster.produce(TOPIC, 0, ["2", "3"]).unwrap();
    cluster.set_log_start(TOPIC, 0, 2).unwrap();
}

/// Takes a message, and marks it as consumed.
fn consume_one(stream: &mut MessageStream) {
    take(stream, 1);
    let limits = BatchLimits {
        messages: Some(0),
        ..BatchLimits::default()
    };
    stream.next_batch(limits).unwrap();
}

fn refuse_commits(connector: &ConsumerConnector) {
    connector.set_commit_hook(|_| Err(DISK_FULL.into()));
}

/// Makes ZooKeeper and the broker unreachable for a minute.
fn cut_off(cluster: &SimulatedCluster) {
    for client in 0..cluster.sessions.clients() {
        cluster.sessions.with(|it| it.disconnect(client, 0, 60_000));
    }
    network(|it| it.disturb(Route::All, NetworkFault::Silence, seconds(60)));
}

/// Reads a stream to its end, and returns the reasons of its errors.
fn reasons(stream: MessageStream) -> Vec<IncompleteReason> {
    let errors = stream.filter_map(Result::err);
    errors.map(|it| it.incomplete_reason().unwrap()).collect()
}
