//! The InitProducerId request, which only embedded brokers use.

use std::time::Duration;

use crate::error::ErrorCode;
use crate::protocol::field::fields;

fields! {
    /// Requests the id that an idempotent producer writes into its batches (KIP-98).
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct InitProducerIdRequest {
        pub(crate) transactional_id: Option<String>,
        pub(crate) transaction_timeout_ms: Option<i32>,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct InitProducerIdResponse {
        pub(crate) throttle_time: Duration,
        pub(crate) error: Option<ErrorCode>,
        pub(crate) producer_id: Option<i64>,
        pub(crate) producer_epoch: i16,
    }
}
