//! The advice that follows an error code of a broker.

use crate::error::error_code::ErrorCode;

/// The usual cause of a temporary conflict between owners, which a waiting member cannot distinguish from others.
pub(crate) const SLOW_OWNER: &str = "the owner may be in a slow handler or commit";

/// The usual cause of a permanent conflict between owners.
pub(crate) const SAME_STRATEGY: &str =
    "all members of a group need the same partition.assignment.strategy";

/// Follows [`SAME_STRATEGY`]. After ZooKeeper is restored from a backup, a member can hold nodes that it has released.
pub(crate) const RESTART_OWNER: &str = "if they already agree, restart the owner of the partition";

/// Advice for a topic that an ACL hides.
pub(crate) const GRANT_TOPIC: &str = "grant READ on the topic to the user of this client";

/// Advice for a partition that the brokers do not list.
pub(crate) const ADVICE_OMITTED: &str = "if they were starting, run again; \
     if a partition has never had a leader, start its broker, or exclude the topic";

/// Follows the reason of a corrupt message that may be an intact one of a new topic.
pub(crate) const MAY_BE_RECREATED: &str = "or the topic was created again, which brokers before Kafka 2.8 do not show; \
     then read it from its oldest message";

/// The effect of a transaction that seems to hang, and what to do.
pub const HIDES_MESSAGES: &str = "hides all later messages; \
     if kafka-transactions.sh find-hanging lists it, abort it with that tool";

/// Ends each text that finds no broker in ZooKeeper.
pub(crate) const AFTER_KRAFT: &str =
    "if the brokers have moved to KRaft, see docs/leaving_zookeeper.md#after-the-move-to-kraft";

/// The cause and what to do if brokers are registered, but none has a usable address.
pub(crate) const NO_LISTENER: &str =
    "no registered broker has a listener for this client; check security.protocol";

/// Returns the end of the text for a rejected request. Empty if there is no advice.
pub(super) fn advice(api: &str, code: ErrorCode) -> String {
    match code {
        ErrorCode::InconsistentGroupProtocol => format!(
            "; {SAME_STRATEGY}; if the running members have `range`, `roundrobin` or `cooperative-sticky`, set that here; \
             otherwise add `range` to their assignors, or stop them all before this member starts, \
             which keeps the offsets of the group"
        ),
        ErrorCode::RebalanceInProgress if api == "SyncGroup" => String::from(
            "; check the replicas of __consumer_offsets, and whether members keep restarting",
        ),
        ErrorCode::InvalidSessionTimeout => String::from(
            "; set session.timeout.ms within the broker's limits, by default 6000 to 1800000",
        ),
        _ => missing_right(api, code),
    }
}

/// As [`advice`], for one partition of a request.
pub(super) fn partition_advice(api: &str, code: ErrorCode) -> String {
    match code {
        ErrorCode::UnknownMemberId => {
            String::from("; only members that this broker coordinates may commit")
        }
        ErrorCode::UnstableOffsetCommit => String::from(
            "; an open transaction holds this offset of the group, so try again when it has ended",
        ),
        _ => missing_right(api, code),
    }
}

/// As [`advice`], for the search for a coordinator by a caller that needs `right` on the group.
pub(crate) fn coordinator_advice(code: ErrorCode, right: &str) -> String {
    match code {
        ErrorCode::GroupAuthorizationFailed if right == "DESCRIBE" => {
            missing_right("OffsetFetch", code)
        }
        ErrorCode::GroupAuthorizationFailed => grant(right, "the group"),
        ErrorCode::CoordinatorNotAvailable => String::from(
            "; if the cluster has fewer brokers than offsets.topic.replication.factor (3 by default), \
             lower that key on the brokers; otherwise check the leaders of __consumer_offsets",
        ),
        _ => String::new(),
    }
}

fn missing_right(api: &str, code: ErrorCode) -> String {
    let resource = match code {
        ErrorCode::GroupAuthorizationFailed => "group",
        ErrorCode::TopicAuthorizationFailed => "topic",
        _ => return String::new(),
    };
    let right = match (api, resource) {
        ("DeleteGroups" | "OffsetDelete", "group") => "DELETE",
        ("Produce", _) => "WRITE",
        // KIP-163
        ("OffsetFetch", "group") => {
            return grant("DESCRIBE", "the group (READ on the group before Kafka 1.0)");
        }
        // The coordinator refuses the description if any member has a topic that this client may not see.
        ("ConsumerGroupDescribe", "topic") => {
            return grant("DESCRIBE", "all topics of the group");
        }
        ("Fetch" | "OffsetCommit" | "OffsetDelete", _)
        | ("JoinGroup" | "SyncGroup" | "Heartbeat" | "LeaveGroup", _) => "READ",
        _ => "DESCRIBE",
    };
    grant(right, &format!("the {resource}"))
}

fn grant(right: &str, resource: &str) -> String {
    format!("; grant {right} on {resource} to the user of this client")
}

#[cfg(test)]
mod tests {
    use super::*;
    use ErrorCode::{GroupAuthorizationFailed, TopicAuthorizationFailed};

    #[test]
    fn a_denial_names_the_right_of_its_request() {
        for (api, code, right) in [
            ("JoinGroup", GroupAuthorizationFailed, "READ on the group"),
            (
                "OffsetFetch",
                GroupAuthorizationFailed,
                "DESCRIBE on the group (READ on the group before Kafka 1.0)",
            ),
            (
                "OffsetDelete",
                GroupAuthorizationFailed,
                "DELETE on the group",
            ),
            (
                "OffsetDelete",
                TopicAuthorizationFailed,
                "READ on the topic",
            ),
            (
                "ListOffsets",
                TopicAuthorizationFailed,
                "DESCRIBE on the topic",
            ),
            (
                "ConsumerGroupDescribe",
                TopicAuthorizationFailed,
                "DESCRIBE on all topics of the group",
            ),
            ("Produce", TopicAuthorizationFailed, "WRITE on the topic"),
        ] {
            for text in [advice(api, code), partition_advice(api, code)] {
                assert!(text.contains(right), "{api}{text}");
            }
        }
    }
}
