//! Rebuilds message sets in another format or with other offsets.

use crate::error::Error;
use crate::protocol::message_set::codec::Codec;
use crate::protocol::message_set::corrupt_message::CorruptMessage;
use crate::protocol::message_set::encoding::builder::{MessageSetBuilder, NewMessage};
use crate::protocol::message_set::entry::Entry;
use crate::protocol::message_set::entry_cursor::EntryCursor;
use crate::protocol::message_set::format::MessageFormat;
use crate::protocol::message_set::messages::MessageAndOffset;
use crate::protocol::message_set::outline::OuterEntries;
use crate::protocol::message_set::set::MessageSet;
use crate::protocol::message_set::timestamp::TimestampType;

/// Why messages cannot be rebuilt.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConversionError {
    /// A message is corrupt.
    #[error("cannot convert messages: {0}")]
    Corrupt(#[from] CorruptMessage),
    /// The format does not support the codec.
    #[error("cannot convert messages: the older message format does not support {0}")]
    Codec(Codec),
    /// The messages do not fit into the format.
    #[error("cannot convert messages: {0}")]
    Refused(Error),
}

/// Converts a producer's messages to `format` for a Produce request.
///
/// Timestamps are lost if `format` cannot store them.
///
/// # Errors
///
/// [`ConversionError::Refused`] if a message has headers and `format` cannot store them.
pub(crate) fn convert(
    set: &MessageSet,
    format: MessageFormat,
) -> Result<MessageSet, ConversionError> {
    let mut magics = OuterEntries::new(set.as_bytes()).map(|entry| entry.magic());
    let is_accepted = match format {
        // Brokers reject a second batch.
        MessageFormat::V2 => magics.eq([format.magic()]),
        MessageFormat::V0 | MessageFormat::V1 => magics.all(|magic| magic <= format.magic()),
    };
    if is_accepted {
        return Ok(set.clone());
    }
    let has_headers = |message: &MessageAndOffset| message.headers().len() > 0;
    if format < MessageFormat::V2 && set.messages().flatten().any(|it| has_headers(&it)) {
        return Err(ConversionError::Refused(Error::invalid_argument(
            "message",
            String::from("brokers before Kafka 0.11 cannot store its headers"),
        )));
    }
    let codec = codec_of(set.as_bytes())?;
    let mut offsets = 0..;
    rebuild(set, codec, format, None, |_| offsets.next())
}

/// Rebuilds `set` in `format`, compressed with `codec`.
///
/// `new_offset` converts the offset of each message. `None` omits the message.
pub(crate) fn rebuild(
    set: &MessageSet,
    codec: Option<Codec>,
    format: MessageFormat,
    log_append_time: Option<i64>,
    mut new_offset: impl FnMut(i64) -> Option<i64>,
) -> Result<MessageSet, ConversionError> {
    if codec == Some(Codec::Zstd) && format < MessageFormat::V2 {
        return Err(ConversionError::Codec(Codec::Zstd));
    }
    let mut builder: Option<MessageSetBuilder> = None;
    for message in set.messages() {
        let message = message?;
        let Some(offset) = new_offset(message.offset) else {
            continue;
        };
        let builder = builder.get_or_insert_with(|| {
            let time = log_append_time.or_else(|| time_of_broker(&message));
            empty(codec, format, time)
        });
        let headers: Vec<_> = message.headers().collect();
        let headers: Vec<(&str, Option<&[u8]>)> = headers
            .iter()
            .map(|header| (header.name.as_ref(), header.value))
            .collect();
        let message = NewMessage {
            key: message.key.as_deref(),
            value: message.value.as_deref(),
            timestamp: message.timestamp.map(|timestamp| timestamp.millis),
            headers: &headers,
        };
        let added = builder.add(offset, &message);
        added.map_err(ConversionError::Refused)?;
    }
    match builder {
        Some(builder) => builder.build().map_err(ConversionError::Refused),
        None => Ok(MessageSet::default()),
    }
}

/// The codec of the first entry of `set`.
pub(crate) fn codec_of(set: &[u8]) -> Result<Option<Codec>, CorruptMessage> {
    match EntryCursor::outer().next(set).transpose()? {
        Some(Entry::Wrapper(wrapper)) => Ok(Some(wrapper.codec)),
        Some(Entry::Message(_)) | None => Ok(None),
    }
}

fn empty(
    codec: Option<Codec>,
    format: MessageFormat,
    log_append_time: Option<i64>,
) -> MessageSetBuilder {
    let builder = match codec {
        Some(codec) => MessageSetBuilder::compressed(codec),
        None => MessageSetBuilder::new(),
    };
    let builder = builder.in_format(format);
    match log_append_time {
        Some(time) => builder.log_append_time(time),
        None => builder,
    }
}

/// The timestamp of the message if the broker set it. The whole entry shares it.
fn time_of_broker(message: &MessageAndOffset) -> Option<i64> {
    let timestamp = message.timestamp?;
    (timestamp.timestamp_type == TimestampType::LogAppendTime).then_some(timestamp.millis)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_several_batches_to_one() {
        // Brokers reject a second batch.
        let batch = |offset| {
            let mut batch = MessageSetBuilder::new().in_format(MessageFormat::V2);
            batch.message(offset, None, Some(b"v")).unwrap();
            batch.build().unwrap()
        };
        let two = [batch(7).as_bytes(), batch(9).as_bytes()].concat();
        let converted = convert(&MessageSet::from(two), MessageFormat::V2).unwrap();
        assert_eq!(OuterEntries::new(converted.as_bytes()).count(), 1);
        let offsets = converted.messages().map(|message| message.unwrap().offset);
        assert_eq!(offsets.collect::<Vec<_>>(), [0, 1]);
    }
}
