//! What happens when brokers fail, move, change or store damaged messages?

mod advertised_addresses;
mod bad_messages;
mod connections;
mod failing_brokers;
mod isolated_broker;
mod keeping;
mod later_versions;
mod log_identity;
mod new_leaders;
mod other_clusters;
mod quotas;
mod second_broker;
mod truncated_logs;
