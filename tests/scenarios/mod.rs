//! Tests of a group that run on embedded and on real clusters.
//!
//! ```text
//!   topics, outages, positions, ...     one function over a Version for each scenario
//!        |
//!        v
//!   tests/support/kit                   members, their messages, and checks of both
//!        |
//!        v
//!   Version, Cluster (tests/support)
//!        ^                  ^
//!   KafkaVersion,       BrokerVersion,
//!   RealCluster         EmbeddedCluster
//! ```
//!
//! Both test binaries include this folder and create a test for each scenario of the lists below.
//! This also shows that the embedded cluster behaves like Kafka.
//!
//! Write a scenario as `pub(crate) fn NAME(version: impl Version)`, and get its cluster from `version.start(1)`. Then
//! add it to one list, whose comment states the versions on which it runs.
//!
//! `tests/run.sh --all-brokers` adds the other versions of each list. A test that needs Kafka's tools on each version
//! takes a `KafkaVersion`, and is listed in `real/every_broker.rs`. There, a JVM client that uses ZooKeeper must not be
//! newer than the brokers.

// Some helpers are used by only one of the two binaries.
#![allow(dead_code)]

pub(crate) mod broker_groups;
pub(crate) mod busy_logs;
pub(crate) mod connector;
pub(crate) mod consuming;
pub(crate) mod failed_programs;
pub(crate) mod killed_members;
pub(crate) mod leader_change;
pub(crate) mod leaving_zookeeper;
pub(crate) mod offset_expiry;
pub(crate) mod operations;
pub(crate) mod outages;
pub(crate) mod positions;
pub(crate) mod resuming;
pub(crate) mod scans;
pub(crate) mod sending;
pub(crate) mod stalled_streams;
pub(crate) mod taken_nodes;
pub(crate) mod topics;
pub(crate) mod transactions;

/// Passes to `$run` the scenarios for brokers of any version.
///
/// By default, they run on embedded 0.8.2 and 2.3, and on Kafka 0.8.2.2.
macro_rules! for_every_version {
    ($run:ident) => {
        $run! {
            scenarios::busy_logs::no_fetch_fails_at_the_end_of_a_busy_log,
            scenarios::connector::shares_partitions_between_members_with_topics,
            scenarios::consuming::delivers_every_codec_once_and_in_order,
            scenarios::failed_programs::failed_program_commits_no_buffered_value,
            scenarios::leader_change::follows_new_leaders_without_loss_or_rebalance,
            scenarios::positions::resets_missing_and_out_of_range_offsets,
            scenarios::resuming::next_member_continues_after_a_shutdown,
            scenarios::resuming::repeats_only_uncommitted_messages_after_a_kill,
            scenarios::scans::scan_reads_a_window_unless_timestamps_are_missing,
            scenarios::scans::scans_continue_a_checkpoint_until_a_recreation,
            scenarios::sending::producer_sends_what_the_broker_can_store,
            scenarios::topics::consumes_a_topic_again_after_its_recreation,
            scenarios::topics::consumes_topics_and_partitions_created_later,
            scenarios::topics::next_job_reads_an_added_partition_from_its_start,
            scenarios::topics::reads_a_recreated_topic_from_its_first_message,
            scenarios::topics::filter_follows_created_and_deleted_topics,
        }
    };
}

/// Passes to `$run` the scenarios for brokers of any version that take long on real ones.
///
/// By default, they run on embedded 0.8.2 and 2.3.
macro_rules! slow_for_every_version {
    ($run:ident) => {
        $run! {
            scenarios::killed_members::restarts_with_the_same_id_after_a_kill,
            scenarios::leader_change::survives_a_rolling_restart_without_rebalance,
            scenarios::positions::resets_the_offset_when_the_log_start_moves_past_it,
            scenarios::resuming::continues_from_kafka_offsets_after_coordinator_restart,
            scenarios::topics::starts_each_partition_once_its_leader_is_up,
        }
    };
}

/// Passes to `$run` the scenarios about messages, for 0.8.2 and 0.9.0.
///
/// By default, they run on embedded 0.8.2 and 2.3.
macro_rules! for_both_versions {
    ($run:ident) => {
        $run! {
            scenarios::positions::commits_by_timer_and_by_call,
            scenarios::stalled_streams::unread_stream_does_not_delay_others,
            scenarios::stalled_streams::delivers_compressed_sets_larger_than_the_queues,
            scenarios::stalled_streams::delivers_large_messages_through_small_queues,
        }
    };
}

/// Passes to `$run` the scenarios about leader epochs, for brokers from 0.11 on.
///
/// By default, they run on embedded 2.3.
macro_rules! for_versions_from_0_11 {
    ($run:ident) => {
        $run! {
            scenarios::leader_change::continues_where_the_log_of_an_unclean_leader_diverges,
        }
    };
}

/// Passes to `$run` the scenarios that hardly depend on the version, for 0.8.2.
///
/// By default, they run on embedded 0.8.2.
macro_rules! for_one_version {
    ($run:ident) => {
        $run! {
            scenarios::connector::rebalances_a_thousand_partitions,
            scenarios::killed_members::restarts_with_another_id_after_a_kill,
            scenarios::killed_members::suspended_member_rejoins_after_its_session_expired,
            scenarios::leader_change::resets_an_offset_beyond_the_log_of_an_unclean_leader,
            scenarios::leader_change::follows_the_leader_when_a_broker_falls_silent,
            scenarios::leader_change::follows_moved_leadership,
            scenarios::outages::consumes_through_a_short_zookeeper_hang,
            scenarios::outages::consumes_through_a_short_zookeeper_restart,
            scenarios::outages::reclaims_partitions_after_session_expiry,
            scenarios::outages::stops_delivery_while_zookeeper_is_down,
            scenarios::outages::stops_delivery_while_zookeeper_hangs,
            scenarios::positions::writes_an_explicit_offset_again,
            scenarios::positions::consumed_on_decides_if_the_last_message_repeats,
            scenarios::resuming::shutdown_repeats_at_most_one_message_per_stream,
            scenarios::stalled_streams::unread_member_stays_within_its_queue_limit,
            scenarios::stalled_streams::idle_partitions_do_not_cause_a_busy_loop,
            scenarios::taken_nodes::failed_start_reports_its_cause_and_cleans_up,
            scenarios::taken_nodes::retries_until_another_owner_releases_a_partition,
            scenarios::taken_nodes::rejects_an_id_in_use_after_a_bounded_wait,
            scenarios::taken_nodes::restores_deleted_nodes,
        }
    };
}

/// Passes to `$run` the scenarios of `broker_groups`, which can share one cluster.
///
/// They run on embedded 4.4 and Kafka 4.4, and take a running cluster instead of a version, so that few JVMs start.
macro_rules! for_broker_groups {
    ($run:ident) => {
        $run! {
            reads_every_codec_with_only_bootstrap_servers,
            hands_partitions_over_without_repeats,
            takes_over_after_the_session_of_a_killed_member,
            follows_new_topics_partitions_and_deletions,
            next_job_reads_an_added_partition_from_its_start,
            running_member_reads_a_recreated_topic_whole,
            rejects_commits_from_outside_a_live_group,
            streams_stop_at_the_end_alone_and_in_a_group,
            failed_program_commits_no_buffered_value,
            kzc_works_with_bootstrap_server,
            survives_a_coordinator_restart_without_rebalance,
        }
    };
}

pub(crate) use for_both_versions;
pub(crate) use for_broker_groups;
pub(crate) use for_every_version;
pub(crate) use for_one_version;
pub(crate) use for_versions_from_0_11;
pub(crate) use slow_for_every_version;
