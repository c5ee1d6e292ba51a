//! What happens when brokers fail, move or change?

mod advertised_addresses;
mod connections;
mod failing_brokers;
mod isolated_broker;
mod keeping;
mod later_versions;
mod log_identity;
mod other_clusters;
mod second_broker;
mod truncated_logs;
