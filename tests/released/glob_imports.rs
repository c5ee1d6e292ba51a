//! A program of v0_1_0_second may import `*` from all modules, so a name that two of them export must be one item.

// Some ambiguities are only warnings, and then the order of the imports decides.
#![deny(ambiguous_glob_imports)]

use std::any::{type_name, type_name_of_val};

use kafka_zk_consumer::embedded::*;
use kafka_zk_consumer::net::*;
use kafka_zk_consumer::protocol::*;
use kafka_zk_consumer::*;

#[test]
fn names_of_two_modules_are_not_ambiguous() {
    let of_net = [
        type_name::<Broker>(),
        type_name::<BrokerAddress>(),
        type_name::<SimpleConsumer>(),
        type_name::<SimpleConsumerOptions>(),
        type_name::<SyncProducer>(),
        type_name::<SyncProducerOptions>(),
        type_name_of_val(&java_hash),
        type_name_of_val(&registered_brokers),
    ];
    assert!(
        of_net.iter().all(|it| !it.contains("deprecated")),
        "{of_net:?}"
    );
    assert!(type_name::<BrokerVersion>().contains("embedded"));
    // These names keep the imports in use.
    assert_ne!(
        type_name::<(ProtocolVersion, FetchRequest)>(),
        type_name::<Message>()
    );
}

#[test]
#[deny(deprecated)]
fn former_paths_of_admin_name_the_same_types() {
    macro_rules! compare {
        ($($name:ident)*) => {
            $(assert_eq!(type_name::<$name>(), type_name::<admin::$name>());)*
        };
    }
    compare!(
        ClusterLeaders GroupAdmin GroupDescription GroupMember GroupMonitor GroupPartition GroupType OffsetChange
        PartitionHealth PartitionLog PartitionStatus ResetPlan ResetTarget TopicSelection
    );
}

#[test]
#[deny(deprecated)]
fn former_paths_of_choices_and_events_name_the_same_types() {
    macro_rules! compare {
        ($module:ident: $($name:ident)*) => {
            $(assert_eq!(type_name::<$name>(), type_name::<$module::$name>());)*
        };
    }
    compare!(
        configuration: AutoOffsetReset BrokerAddressMap ConsumedOn GroupCoordination IsolationLevel OffsetsStorage
        OnBadMessage PartitionAssignmentStrategy RoundRobinVersion Security SecurityProtocol Topics
    );
    compare!(monitoring: ConnectorState Event Events IncompleteReason PartitionStats StatsSnapshot TopicDescription);
    compare!(protocol: ErrorCode Header Headers OffsetTime Timestamp TimestampType);
}
