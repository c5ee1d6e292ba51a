//! Tracks the messages that a stream has returned, until they are consumed and a commit may cover them.
//!
//! - `handed_out`: messages that were returned but not consumed
//! - `keeper`: finds the messages that the application keeps, which no commit may pass
//! - `hold`: reports the drops of those messages
//! - `lent_batch`: a batch that is consumed only if its handler succeeds
//! - `ack_wait`: reports and limits the waits for acknowledgements
//! - `cheap_clock`: the times at which messages were returned
//! - `drain`: waits for the messages in flight, in a rebalance or shutdown

pub(crate) mod ack_wait;
pub(crate) mod cheap_clock;
pub(crate) mod drain;
pub(crate) mod handed_out;
pub(crate) mod hold;
pub(crate) mod keeper;
pub(crate) mod lent_batch;
