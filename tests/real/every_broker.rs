//! Scenarios and tests with Kafka's tools, on all versions of brokers that use ZooKeeper.
//!
//! Scenarios that hardly depend on the brokers run on 0.8.2.2 only, those about messages also on 0.9.0.1.
//! Repeats on a second version are ignored by default and run by `tests/run.sh --all-brokers`.
//! So are the slow scenarios and those about groups and messages, which run by default on embedded clusters.

/// Creates a module for each version, with a test for each function that takes a version.
macro_rules! on_every_broker {
    ($($folder:ident::$file:ident::$scenario:ident,)*) => {
        on_broker! { on_0_8_2_2, V0_8_2_2, $($folder::$file::$scenario,)* }
        on_other_broker! { on_0_9_0_1, V0_9_0_1, $($folder::$file::$scenario,)* }
        on_brokers_from_0_10! { $($folder::$file::$scenario,)* }
    };
}

/// Like `on_every_broker`, but no version runs by default.
macro_rules! repeat_on_every_broker {
    ($($scenario:tt)*) => {
        repeat_on_both! { $($scenario)* }
        on_brokers_from_0_10! { $($scenario)* }
    };
}

macro_rules! repeat_on_both {
    ($($scenario:tt)*) => {
        on_other_broker! { on_0_8_2_2, V0_8_2_2, $($scenario)* }
        on_other_broker! { on_0_9_0_1, V0_9_0_1, $($scenario)* }
    };
}

/// Like `on_every_broker`, for tests that expect another result from 0.9.0.1, and so run there by default.
macro_rules! on_every_broker_and_0_9_by_default {
    ($($folder:ident::$file:ident::$scenario:ident,)*) => {
        on_broker! { on_0_8_2_2, V0_8_2_2, $($folder::$file::$scenario,)* }
        on_broker! { on_0_9_0_1, V0_9_0_1, $($folder::$file::$scenario,)* }
        on_brokers_from_0_10! { $($folder::$file::$scenario,)* }
    };
}

/// Versions with timestamps.
macro_rules! on_brokers_from_0_10 {
    ($($folder:ident::$file:ident::$scenario:ident,)*) => {
        on_other_broker! { on_0_10_2_2, V0_10_2_2, $($folder::$file::$scenario,)* }
        on_brokers_from_0_11! { $($folder::$file::$scenario,)* }
    };
}

/// Versions with headers and transactions.
macro_rules! on_brokers_from_0_11 {
    ($($folder:ident::$file:ident::$scenario:ident,)*) => {
        on_other_broker! { on_0_11_0_3, V0_11_0_3, $($folder::$file::$scenario,)* }
        on_other_broker! { on_1_1_1, V1_1_1, $($folder::$file::$scenario,)* }
        on_brokers_from_2_1! { $($folder::$file::$scenario,)* }
    };
}

/// Versions with zstd.
macro_rules! on_brokers_from_2_1 {
    ($($folder:ident::$file:ident::$scenario:ident,)*) => {
        on_other_broker! { on_2_3_1, V2_3_1, $($folder::$file::$scenario,)* }
        on_other_broker! { on_2_8_2, V2_8_2, $($folder::$file::$scenario,)* }
        on_other_broker! { on_3_9_2, V3_9_2, $($folder::$file::$scenario,)* }
    };
}

macro_rules! on_broker {
    ($module:ident, $version:ident, $($folder:ident::$file:ident::$scenario:ident,)*) => {
        mod $module {
            use crate::*;
            $(
                #[test]
                fn $scenario() {
                    $folder::$file::$scenario(crate::support::KafkaVersion::$version);
                }
            )*
        }
    };
}

macro_rules! on_other_broker {
    ($module:ident, $version:ident, $($folder:ident::$file:ident::$scenario:ident,)*) => {
        mod $module {
            use crate::*;
            $(
                #[test]
                #[ignore = "for tests/run.sh --all-brokers"]
                fn $scenario() {
                    $folder::$file::$scenario(crate::support::KafkaVersion::$version);
                }
            )*
        }
    };
}

mod shared {
    crate::scenarios::for_every_version!(on_every_broker);
}

mod slow {
    crate::scenarios::slow_for_every_version!(repeat_on_every_broker);
}

mod own {
    on_every_broker! {
        brokers::archives::two_runs_archive_the_log,
        brokers::damaged_logs::oversized_message_is_reported_or_delivered,
        brokers::kafkas_tools::delivers_messages_of_the_matching_producer,
        brokers::damaged_logs::damage_on_disk_loses_one_batch_and_is_reported,
        servers::embedded_brokers::embedded_brokers_send_the_same_offset_responses,
        brokers::producing::names_a_broker_port_used_for_zookeeper,
        brokers::newer_formats::timestamps_follow_the_topic_configuration,
        brokers::producing::kzc_produces_what_the_broker_can_store,
        brokers::kafkas_tools::kafkas_tool_reads_our_offsets,
        brokers::topics::recreates_none_of_many_deleted_topics,
        brokers::upgrades::reads_a_log_with_all_formats_of_the_broker,
    }
}

mod own_by_version {
    on_every_broker_and_0_9_by_default! {
        jvm_members::offsets_in_kafka::uses_the_newest_offset_requests_of_each_broker,
        servers::support_itself::broker_registers_in_the_expected_version,
    }
}

mod shared_from_0_11 {
    crate::scenarios::for_versions_from_0_11!(on_brokers_from_0_11);
}

mod own_from_0_11 {
    on_brokers_from_0_11! {
        brokers::newer_formats::read_committed_hides_open_and_aborted_transactions,
        brokers::newer_formats::delivers_headers_in_order,
        brokers::old_logs::retention_excuses_a_late_start,
        brokers::newer_formats::delivers_transactions_without_their_markers,
    }
}

mod own_from_2_1 {
    on_brokers_from_2_1! {
        brokers::newer_formats::delivers_zstd_messages_of_kafkas_producer,
        brokers::old_logs::embedded_brokers_find_the_same_times,
    }
}

mod gaps {
    on_other_broker! { on_0_8_2_2, V0_8_2_2, brokers::gaps::job_ends_at_a_gap_or_a_marker, }
    on_other_broker! { on_0_9_0_1, V0_9_0_1, brokers::gaps::job_ends_at_a_gap_or_a_marker, }
    on_other_broker! { on_0_10_2_2, V0_10_2_2, brokers::gaps::job_ends_at_a_gap_or_a_marker, }
    on_brokers_from_0_11! { brokers::gaps::job_ends_at_a_gap_or_a_marker, }

    mod on_4_0_0 {
        #[test]
        #[ignore = "for tests/run.sh --all-brokers"]
        fn job_ends_at_a_gap_or_a_marker() {
            crate::brokers::gaps::job_without_zookeeper_ends_at_a_gap_or_a_marker("4.0.0");
        }
    }

    mod on_4_4_0 {
        #[test]
        fn job_waits_for_tiered_storage() {
            crate::brokers::gaps::job_waits_for_tiered_storage("4.4.0");
        }

        #[test]
        #[ignore = "for tests/run.sh --all-brokers"]
        fn job_ends_at_a_gap_or_a_marker() {
            crate::brokers::gaps::job_without_zookeeper_ends_at_a_gap_or_a_marker("4.4.0");
        }
    }
}

mod own_3_9 {
    on_other_broker! { on_3_9_2, V3_9_2,
        brokers::topics::no_fetch_fails_in_a_minute_at_the_end_of_a_busy_log,
    }
}

macro_rules! repeat_on_0_8_2_2 {
    ($($scenario:tt)*) => {
        on_other_broker! { on_0_8_2_2, V0_8_2_2, $($scenario)* }
    };
}

macro_rules! on_both {
    ($($scenario:tt)*) => {
        on_broker! { on_0_8_2_2, V0_8_2_2, $($scenario)* }
        on_other_broker! { on_0_9_0_1, V0_9_0_1, $($scenario)* }
    };
}

mod about_messages {
    crate::scenarios::for_both_versions!(repeat_on_both);
}

mod own_about_messages {
    on_both! {
        brokers::positions::pauses_seeks_and_starts_by_time,
        brokers::positions::next_job_continues_where_the_last_one_ended,
        servers::embedded_brokers::kafka_tools_produce_and_consume_on_embedded_brokers,
    }
}

mod own_about_leaders {
    repeat_on_0_8_2_2! {
        brokers::cut_off_leaders::a_steady_member_leaves_a_cut_off_leader,
    }
}

mod about_groups {
    crate::scenarios::for_one_version!(repeat_on_0_8_2_2);
}
