//! Kafka's names of the requests that have no handler.

/// Returns the name of a request that applications commonly send, or else its key.
pub(super) fn api_name(key: i16) -> String {
    String::from(match key {
        19 => "CreateTopics",
        20 => "DeleteTopics",
        21 => "DeleteRecords",
        24 => "AddPartitionsToTxn",
        25 => "AddOffsetsToTxn",
        26 => "EndTxn",
        28 => "TxnOffsetCommit",
        32 => "DescribeConfigs",
        36 => "SaslAuthenticate",
        37 => "CreatePartitions",
        60 => "DescribeCluster",
        68 => "ConsumerGroupHeartbeat",
        71 => "GetTelemetrySubscriptions",
        75 => "DescribeTopicPartitions",
        76 => "ShareGroupHeartbeat",
        _ => return format!("API key {key}"),
    })
}
