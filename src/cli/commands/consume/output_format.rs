//! Formats messages as lines.

use std::io;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use clap::ValueEnum;
use kafka_zk_consumer::{Headers, Message, Timestamp, TimestampType};

use crate::cli::commands::consume::deserializer::Deserializer;
use crate::cli::commands::consume::json_string::append_string;

/// A part of a message that can be printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum OutputField {
    Topic,
    Partition,
    Offset,
    Timestamp,
    Headers,
    Key,
    Value,
    // The forms of Kafka's formatter.
    #[value(skip)]
    NamedPartition,
    #[value(skip)]
    NamedOffset,
    #[value(skip)]
    Delivery,
}

/// Format of a printed message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OutputFormat {
    Fields(FieldFormat),
    Json,
}

/// The format of Kafka's `DefaultMessageFormatter`, with fields in any order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FieldFormat {
    pub(super) fields: Vec<OutputField>,
    pub(super) field_separator: Vec<u8>,
    pub(super) line_separator: Vec<u8>,
    pub(super) headers_separator: Vec<u8>,
    pub(super) null_literal: Vec<u8>,
    pub(super) of_key: Deserializer,
    pub(super) of_value: Deserializer,
    pub(super) of_headers: Deserializer,
}

/// The printable parts of a message.
#[derive(Clone, Debug)]
pub(crate) struct Record<'a> {
    pub(crate) topic: &'a str,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) timestamp: Option<Timestamp>,
    pub(crate) headers: Headers<'a>,
    pub(crate) key: Option<&'a [u8]>,
    pub(crate) value: Option<&'a [u8]>,
}

impl<'a> From<&'a Message> for Record<'a> {
    fn from(message: &'a Message) -> Self {
        Self {
            topic: message.topic(),
            partition: message.partition(),
            offset: message.offset(),
            timestamp: message.timestamp(),
            headers: message.headers(),
            key: message.key(),
            value: message.value(),
        }
    }
}

impl OutputFormat {
    /// Returns the bytes that follow each message. Empty if the format prints nothing.
    pub(super) fn line_end(&self) -> &[u8] {
        match self {
            Self::Fields(format) if format.fields.is_empty() => b"",
            Self::Fields(format) => &format.line_separator,
            Self::Json => b"\n",
        }
    }

    /// Appends a message with its line end. Fails if a deserializer rejects it.
    pub(crate) fn append(&self, record: &Record<'_>, line: &mut Vec<u8>) -> Result<(), String> {
        match self {
            Self::Fields(format) => format.append(record, line),
            Self::Json => append_json(record, line).map_err(|error| error.to_string()),
        }
    }
}

impl FieldFormat {
    /// As in Kafka: without any field, there is no line end either.
    fn append(&self, record: &Record<'_>, line: &mut Vec<u8>) -> Result<(), String> {
        for (count, field) in (1..).zip(&self.fields) {
            self.append_field(*field, record, line)?;
            line.extend_from_slice(if count == self.fields.len() {
                &self.line_separator
            } else {
                &self.field_separator
            });
        }
        Ok(())
    }

    fn append_field(
        &self,
        field: OutputField,
        record: &Record<'_>,
        line: &mut Vec<u8>,
    ) -> Result<(), String> {
        let mut text = |text: &str| line.extend_from_slice(text.as_bytes());
        match field {
            OutputField::Topic => text(record.topic),
            OutputField::Partition => text(&record.partition.to_string()),
            OutputField::NamedPartition => text(&format!("Partition:{}", record.partition)),
            OutputField::Offset => text(&record.offset.to_string()),
            OutputField::NamedOffset => text(&format!("Offset:{}", record.offset)),
            OutputField::Delivery => text("Delivery:NOT_PRESENT"),
            OutputField::Timestamp => append_timestamp(record.timestamp, line),
            OutputField::Headers => self.append_headers(record.headers.clone(), line)?,
            OutputField::Key => self.append_data(self.of_key, record.key, line)?,
            OutputField::Value => self.append_data(self.of_value, record.value, line)?,
        }
        Ok(())
    }

    fn append_headers(&self, headers: Headers<'_>, line: &mut Vec<u8>) -> Result<(), String> {
        if headers.len() == 0 {
            line.extend_from_slice(b"NO_HEADERS");
        }
        for (index, header) in headers.enumerate() {
            if index > 0 {
                line.extend_from_slice(&self.headers_separator);
            }
            line.extend_from_slice(header.name.as_bytes());
            line.push(b':');
            self.append_data(self.of_headers, header.value, line)?;
        }
        Ok(())
    }

    fn append_data(
        &self,
        deserializer: Deserializer,
        data: Option<&[u8]>,
        line: &mut Vec<u8>,
    ) -> Result<(), String> {
        match data {
            Some(bytes) => deserializer.append(bytes, line),
            // Unlike Kafka 4.4, which passes the literal to the deserializer and so fails for a number.
            None => Deserializer::ByteArray.append(&self.null_literal, line),
        }
    }
}

/// Appends the timestamp like Kafka's tool with `print.timestamp=true`.
fn append_timestamp(timestamp: Option<Timestamp>, line: &mut Vec<u8>) {
    let text = match timestamp {
        None => String::from("NO_TIMESTAMP"),
        Some(timestamp) => format!("{}:{}", type_name(timestamp), timestamp.millis),
    };
    line.extend_from_slice(text.as_bytes());
}

fn type_name(timestamp: Timestamp) -> &'static str {
    match timestamp.timestamp_type {
        TimestampType::CreateTime => "CreateTime",
        TimestampType::LogAppendTime => "LogAppendTime",
    }
}

fn append_json(record: &Record<'_>, line: &mut Vec<u8>) -> io::Result<()> {
    line.extend_from_slice(b"{\"topic\":");
    append_string(record.topic.as_bytes(), line);
    line.extend_from_slice(b",\"partition\":");
    serde_json::to_writer(&mut *line, &record.partition)?;
    line.extend_from_slice(b",\"offset\":");
    serde_json::to_writer(&mut *line, &record.offset)?;
    if let Some(timestamp) = record.timestamp {
        line.extend_from_slice(b",\"timestamp\":");
        serde_json::to_writer(&mut *line, &timestamp.millis)?;
        line.extend_from_slice(b",\"timestamp_type\":\"");
        line.extend_from_slice(type_name(timestamp).as_bytes());
        line.push(b'"');
    }
    append_json_headers(record.headers.clone(), line);
    append_bytes("key", record.key, line);
    append_bytes("value", record.value, line);
    line.extend_from_slice(b"}\n");
    Ok(())
}

/// Appends the headers. Omits the field if there are none, which keeps lines short.
fn append_json_headers(headers: Headers<'_>, line: &mut Vec<u8>) {
    if headers.len() == 0 {
        return;
    }
    line.extend_from_slice(b",\"headers\":[");
    for (index, header) in headers.enumerate() {
        let begin: &[u8] = if index > 0 {
            b",{\"name\":"
        } else {
            b"{\"name\":"
        };
        line.extend_from_slice(begin);
        append_string(header.name.as_bytes(), line);
        append_bytes("value", header.value, line);
        line.push(b'}');
    }
    line.push(b']');
}

/// Appends UTF-8 as a string, and other bytes as base64 with the name `<name>_base64`.
#[inline(always)]
fn append_bytes(name: &str, bytes: Option<&[u8]>, line: &mut Vec<u8>) {
    line.extend_from_slice(b",\"");
    line.extend_from_slice(name.as_bytes());
    match bytes {
        None => line.extend_from_slice(b"\":null"),
        Some(text) if text.is_ascii() || str::from_utf8(text).is_ok() => {
            line.extend_from_slice(b"\":");
            append_string(text, line);
        }
        Some(bytes) => {
            line.extend_from_slice(b"_base64\":\"");
            line.extend_from_slice(BASE64_STANDARD.encode(bytes).as_bytes());
            line.push(b'"');
        }
    }
}

#[cfg(test)]
mod tests {
    use kafka_zk_consumer::protocol;
    use kafka_zk_consumer::protocol::{MessageSetBuilder, NewMessage};

    use super::*;

    impl FieldFormat {
        pub(crate) fn of(fields: &[OutputField]) -> Self {
            Self {
                fields: fields.to_vec(),
                field_separator: b"\t".to_vec(),
                line_separator: b"\n".to_vec(),
                headers_separator: b",".to_vec(),
                null_literal: b"null".to_vec(),
                of_key: Deserializer::ByteArray,
                of_value: Deserializer::ByteArray,
                of_headers: Deserializer::ByteArray,
            }
        }
    }

    fn line(format: &OutputFormat, key: Option<&[u8]>, value: Option<&[u8]>) -> Vec<u8> {
        let record = Record {
            topic: "orders",
            partition: 3,
            offset: 42,
            timestamp: None,
            headers: Headers::default(),
            key,
            value,
        };
        let mut line = Vec::new();
        format.append(&record, &mut line).unwrap();
        line
    }

    #[test]
    fn prints_bytes_unchanged_and_null_by_name() {
        let value = OutputFormat::Fields(FieldFormat::of(&[OutputField::Value]));
        assert_eq!(line(&value, None, Some(b"a\xff\0b")), b"a\xff\0b\n");
        assert_eq!(line(&value, None, Some(b"")), b"\n");
        assert_eq!(line(&value, None, None), b"null\n");
    }

    #[test]
    fn separates_fields_with_tabs_in_the_given_order() {
        let fields = [
            OutputField::Offset,
            OutputField::Key,
            OutputField::Topic,
            OutputField::Partition,
        ];
        let format = OutputFormat::Fields(FieldFormat::of(&fields));
        assert_eq!(line(&format, None, Some(b"v")), b"42\tnull\torders\t3\n");
        assert_eq!(line(&format, Some(b"k"), None), b"42\tk\torders\t3\n");
    }

    #[test]
    fn json_distinguishes_text_null_and_other_bytes() {
        let text = line(&OutputFormat::Json, None, Some("\u{e9}\"\n".as_bytes()));
        assert_eq!(
            String::from_utf8(text).unwrap(),
            "{\"topic\":\"orders\",\"partition\":3,\"offset\":42,\"key\":null,\"value\":\"\u{e9}\\\"\\n\"}\n"
        );
        let bytes = line(&OutputFormat::Json, Some(b"\xff\xfe"), None);
        let parsed: serde_json::Value = serde_json::from_slice(&bytes).unwrap();
        assert_eq!(parsed["key_base64"], "//4=");
        assert_eq!(parsed.get("key"), None);
        assert!(parsed["value"].is_null());
    }

    fn with_headers(format: &OutputFormat, timestamp_type: TimestampType) -> String {
        let headers: [(&str, Option<&[u8]>); 3] =
            [("a", Some(b"1")), ("a", None), ("\"", Some(b"\xff"))];
        let mut set = MessageSetBuilder::new().in_format(protocol::MessageFormat::V2);
        let message = NewMessage {
            timestamp: Some(7),
            headers: &headers,
            ..NewMessage::default()
        };
        let set = set.add(42, &message).unwrap().clone().build().unwrap();
        let message = set.messages().next().unwrap().unwrap();
        let record = Record {
            topic: "orders",
            partition: 3,
            offset: 42,
            timestamp: Some(Timestamp {
                timestamp_type,
                ..message.timestamp.unwrap()
            }),
            headers: message.headers(),
            key: None,
            value: None,
        };
        let mut line = Vec::new();
        format.append(&record, &mut line).unwrap();
        String::from_utf8_lossy(&line).into_owned()
    }

    #[test]
    fn prints_timestamp_and_headers_like_kafka() {
        let format = OutputFormat::Fields(FieldFormat::of(&[
            OutputField::Timestamp,
            OutputField::Headers,
        ]));
        assert_eq!(line(&format, None, None), b"NO_TIMESTAMP\tNO_HEADERS\n");
        assert_eq!(
            with_headers(&format, TimestampType::CreateTime),
            "CreateTime:7\ta:1,a:null,\":\u{fffd}\n"
        );
    }

    #[test]
    fn json_contains_timestamp_and_headers() {
        let line = with_headers(&OutputFormat::Json, TimestampType::LogAppendTime);
        assert_eq!(
            line,
            "{\"topic\":\"orders\",\"partition\":3,\"offset\":42,\"timestamp\":7,\
             \"timestamp_type\":\"LogAppendTime\",\"headers\":[{\"name\":\"a\",\"value\":\"1\"},\
             {\"name\":\"a\",\"value\":null},{\"name\":\"\\\"\",\"value_base64\":\"/w==\"}],\
             \"key\":null,\"value\":null}\n"
        );
    }
}
