//! Kafka's command-line tools.

mod console_consumer;
mod console_producer;
mod consumer_group_command;
mod consumer_offset_checker;
mod mirror_maker;

pub use console_consumer::{ConsoleConsumer, ConsoleConsumerOptions};
pub use console_producer::ConsoleProducer;
pub use consumer_group_command::ConsumerGroupCommand;
pub use consumer_offset_checker::{ConsumerOffsetChecker, OffsetLine};
pub use mirror_maker::MirrorMaker;
