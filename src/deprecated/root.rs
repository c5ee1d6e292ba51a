//! Former names at the root of the crate.

pub use crate::deprecated::batches::Batches;
pub use crate::deprecated::bounded_partition::{BoundedOutcome, BoundedPartition};
pub use crate::deprecated::bounded_stream::BoundedStream;
pub use crate::deprecated::decoded_stream::DecodedStream;
pub use crate::deprecated::decoder::{
    BytesDecoder, Decoder, DecoderError, IntegerDecoder, LongDecoder, ShortDecoder, StringDecoder,
};
pub use crate::deprecated::delete_group::delete_group;
pub use crate::deprecated::message_and_metadata::MessageAndMetadata;
pub use crate::deprecated::message_stream::MessageRef;
pub use crate::deprecated::offset_store::{OffsetCall, OffsetStore, OffsetStoreError};
pub use crate::deprecated::poller::Poller;
// A deprecated alias would be a second item, and ambiguous in a program that imports `*` from both modules.
// So `registered_brokers` has its present signature, and `BrokerVersion` is only in `embedded`.
pub use crate::net::{
    Broker, BrokerAddress, SimpleConsumer, SimpleConsumerOptions, SyncProducer,
    SyncProducerOptions, java_hash, registered_brokers,
};
