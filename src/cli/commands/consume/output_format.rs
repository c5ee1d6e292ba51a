//! Formats messages as lines.

use clap::ValueEnum;
use kafka_zk_consumer::protocol::{Headers, Timestamp};

use crate::cli::commands::consume::deserializer::Deserializer;
use crate::cli::commands::consume::json_lines::{ValueForm, append_short_line};
use crate::cli::commands::consume::offsets_format::OffsetsFormat;
use crate::cli::commands::consume::record::{Record, type_name};
use crate::cli::terminal::escaped_controls::escape_controls;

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
    /// `None` omits the keys that do not apply to a message.
    Json(Option<ValueForm>),
    Offsets(OffsetsFormat),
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

impl OutputFormat {
    /// Returns the bytes that follow each message. Empty if the format prints nothing.
    pub(super) fn line_end(&self) -> &[u8] {
        match self {
            Self::Fields(format) if format.fields.is_empty() => b"",
            Self::Fields(format) => &format.line_separator,
            Self::Json(_) | Self::Offsets(_) => b"\n",
        }
    }

    /// Whether [`append`](Self::append) fails for some messages.
    pub(super) fn can_fail(&self) -> bool {
        match self {
            Self::Fields(format) => [format.of_key, format.of_value, format.of_headers]
                .into_iter()
                .any(Deserializer::is_number),
            Self::Json(_) => false,
            Self::Offsets(_) => true,
        }
    }

    /// Appends a message with its line end. Fails if a deserializer rejects it, or if it is a damaged commit.
    pub(crate) fn append(&self, record: &Record<'_>, line: &mut Vec<u8>) -> Result<(), String> {
        match self {
            Self::Fields(format) => format.append(record, line, |_, _| {})?,
            Self::Json(None) => append_short_line(record, line),
            Self::Json(Some(values)) => values.append(record, line),
            Self::Offsets(format) => format.append(record, line)?,
        }
        Ok(())
    }

    /// As [`append`](Self::append), for a terminal. The separators between the fields are the user's own, and stay.
    pub(super) fn append_escaped(
        &self,
        record: &Record<'_>,
        line: &mut Vec<u8>,
    ) -> Result<(), String> {
        if let Self::Fields(format) = self {
            return format.append(record, line, escape_controls);
        }
        let start = line.len();
        self.append(record, line)?;
        escape_controls(line, start);
        Ok(())
    }
}

impl FieldFormat {
    /// Appends the fields, and calls `after_field` with the start of each.
    ///
    /// As in Kafka: without any field, there is no line end either.
    fn append(
        &self,
        record: &Record<'_>,
        line: &mut Vec<u8>,
        after_field: impl Fn(&mut Vec<u8>, usize),
    ) -> Result<(), String> {
        for (count, field) in (1..).zip(&self.fields) {
            let start = line.len();
            self.append_field(*field, record, line)?;
            after_field(line, start);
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

#[cfg(test)]
mod tests {
    use kafka_zk_consumer::protocol;
    use kafka_zk_consumer::protocol::TimestampType;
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

    fn record<'a>(key: Option<&'a [u8]>, value: Option<&'a [u8]>) -> Record<'a> {
        Record {
            topic: "orders",
            partition: 3,
            offset: 42,
            timestamp: None,
            headers: Headers::default(),
            key,
            value,
        }
    }

    fn line(format: &OutputFormat, key: Option<&[u8]>, value: Option<&[u8]>) -> Vec<u8> {
        let mut line = Vec::new();
        format.append(&record(key, value), &mut line).unwrap();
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
    fn a_terminal_gets_the_separators_unchanged() {
        let format = OutputFormat::Fields(FieldFormat {
            field_separator: b"\x1b[1m".to_vec(),
            ..FieldFormat::of(&[OutputField::Key, OutputField::Value])
        });
        let mut line = Vec::new();
        let record = record(Some(b"\x07"), Some(b"\x1b"));
        format.append_escaped(&record, &mut line).unwrap();
        assert_eq!(line, b"\\u0007\x1b[1m\\u001b\n");
    }

    #[test]
    fn json_distinguishes_text_null_and_other_bytes() {
        let text = line(
            &OutputFormat::Json(None),
            None,
            Some("\u{e9}\"\n".as_bytes()),
        );
        assert_eq!(
            String::from_utf8(text).unwrap(),
            "{\"topic\":\"orders\",\"partition\":3,\"offset\":42,\"key\":null,\"value\":\"\u{e9}\\\"\\n\"}\n"
        );
        let bytes = line(&OutputFormat::Json(None), Some(b"\xff\xfe"), None);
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
        let line = with_headers(&OutputFormat::Json(None), TimestampType::LogAppendTime);
        assert_eq!(
            line,
            "{\"topic\":\"orders\",\"partition\":3,\"offset\":42,\"timestamp\":7,\
             \"timestamp_type\":\"LogAppendTime\",\"headers\":[{\"name\":\"a\",\"value\":\"1\"},\
             {\"name\":\"a\",\"value\":null},{\"name\":\"\\\"\",\"value_base64\":\"/w==\"}],\
             \"key\":null,\"value\":null}\n"
        );
    }

    #[test]
    fn with_values_each_header_has_every_key() {
        let format = OutputFormat::Json(Some(ValueForm::Base64));
        let expected = concat!(
            r#"{"topic":"orders","partition":3,"offset":42,"timestamp":7,"timestamp_type":"CreateTime","#,
            r#""headers":[{"name":"a","value":"1","value_base64":""},"#,
            r#"{"name":"a","value":null,"value_base64":""},{"name":"\"","value":null,"value_base64":"/w=="}],"#,
            r#""key":null,"key_base64":"","value_base64":"","tombstone":true}"#,
            "\n"
        );
        assert_eq!(with_headers(&format, TimestampType::CreateTime), expected);
    }
}
