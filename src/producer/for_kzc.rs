//! Only for `kzc`, which is a separate crate. These items are no part of the API, and can change in any release.

pub use crate::producer::batch_sender::{BatchError, BatchSender, SendObserver};
pub use crate::producer::input_message::{
    InputHeader, InputMessage, InputTimestamp, ParsedMessage,
};
pub use crate::producer::message_batch::{BatchFormat, MessageBatch, SizeLimits};
pub use crate::producer::send_deadline::SendDeadline;
pub use crate::producer::send_failure::{FailureKind, GRANT_WRITE};
pub use crate::producer::topic_leaders::{BACKOFF, TopicLeaders};
