//! Parses the lines that `kzc consume --json` writes.
//!
//! A *short* line omits unused fields: `{"value":"a"}`. An *archived* line, from `--values`, fills them with
//! placeholders, and always has `tombstone`: `{"value":"a","value_base64":"","tombstone":false}`.
//! The value is in one of `value`, `value_base64` and `value_json`. Fields that contradict each other are an error.

use std::borrow::Cow;
use std::fmt::Display;
use std::ops::Range;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use kafka_zk_consumer::for_kzc::{InputHeader, InputMessage, InputTimestamp, ParsedMessage};
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::cli::commands::produce::header_limit::{MAX_HEADERS, too_many_headers};
use crate::cli::commands::produce::json_field::JsonField;
use crate::cli::printable::printable;

const OMIT_JSON_HINT: &str = "to send the whole line as a value, omit --json";

/// The most characters of a parser's error, which can quote a name of any length. The list of known fields fits.
const MAX_CAUSE: usize = 300;

/// The numbers with ten digits. As seconds they are in the years 2001 to 2286, and as milliseconds in early 1970.
const SECONDS: Range<i64> = 1_000_000_000..10_000_000_000;

const IN_SECONDS: &str = "`timestamp` has ten digits, like seconds since 1970, so retention would delete the message; \
                          multiply it by 1000, because the field is in milliseconds";

/// The fields of a line. An unknown or repeated field is an error, because its data would be lost.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, bound(deserialize = "'de: 'a"))]
struct Line<'a> {
    key: JsonField<'a>,
    key_base64: JsonField<'a>,
    value: JsonField<'a>,
    value_base64: JsonField<'a>,
    /// Is sent byte for byte, while a parsed value would turn `[1.50, 2]` into `[1.5,2]`.
    #[serde(deserialize_with = "even_null")]
    value_json: Option<&'a RawValue>,
    tombstone: JsonField<'a>,
    headers: JsonField<'a>,
    timestamp: JsonField<'a>,
    /// Only `--keep-partitions` uses it.
    partition: JsonField<'a>,
    // The rest describes the origin of the message, and is not sent.
    #[serde(rename = "topic")]
    _topic: IgnoredAny,
    #[serde(rename = "offset")]
    _offset: IgnoredAny,
    /// Marks the line as a copy of a message.
    timestamp_type: Option<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, bound(deserialize = "'de: 'a"))]
struct Header<'a> {
    name: JsonField<'a>,
    value: JsonField<'a>,
    value_base64: JsonField<'a>,
}

/// Parses one object. The key and the value borrow from `line` where they can.
pub(super) fn parse_json(line: &[u8]) -> Result<ParsedMessage<'_>, String> {
    let line = read_fields(line)?;
    if !matches!(
        line.value,
        JsonField::Missing | JsonField::Null | JsonField::Text(_)
    ) {
        return Err(String::from(
            "`value` is not a string or null; to send JSON as the value, name its field `value_json`",
        ));
    }
    let value_fields = ValueFields::read(&line)?;
    let key = FieldContent::read("key", line.key, line.key_base64)?;
    let plain_value = FieldContent::read("value", line.value, line.value_base64)?;
    let headers = match line.headers {
        JsonField::Missing | JsonField::Null => Vec::new(),
        JsonField::Array(all) if all.len() > MAX_HEADERS => return Err(too_many_headers()),
        JsonField::Array(all) => all.into_iter().map(header).collect::<Result<_, _>>()?,
        _ => return Err(String::from("`headers` is not an array")),
    };
    let is_archived = value_fields.tombstone.is_some();
    let is_copy = line.timestamp_type.is_some();
    Ok(InputMessage {
        key: key.into_bytes(),
        headers,
        timestamp: timestamp(&line.timestamp, is_archived, is_copy)?,
        value: value_fields.select(plain_value)?,
        partition: match line.partition {
            JsonField::Integer(number @ 0..) => number.try_into().ok(),
            _ => None,
        },
        ..InputMessage::default()
    })
}

fn read_fields(line: &[u8]) -> Result<Line<'_>, String> {
    const NO_OBJECT: &str = "not a JSON object as from `kzc consume --json`";
    // One check of the whole line is faster than the parser's check of each string.
    let text = str::from_utf8(line).map_err(|error| {
        let column = error.valid_up_to() + 1;
        format!("{NO_OBJECT}: invalid UTF-8 at column {column}; {OMIT_JSON_HINT}")
    })?;
    // Serde would fill the fields from the items of an array.
    match text.trim_ascii_start().chars().next() {
        Some('{') => {}
        Some('[') => return Err(format!("{NO_OBJECT}; {ARRAY}; {OMIT_JSON_HINT}")),
        _ => return Err(format!("{NO_OBJECT}; {OMIT_JSON_HINT}")),
    }
    serde_json::from_str(text).map_err(|error| {
        // A line of kcat or kaf needs only a conversion. The usual advice would send the whole line.
        if let Some(advice) = conversion(text) {
            advice.into()
        } else if error.is_eof() {
            format!("{NO_OBJECT}: {}; {INDENTED}", cause(&error))
        } else if error.is_data() {
            format!("{NO_OBJECT}: {}; {OMIT_JSON_HINT}", cause(&error))
        } else {
            format!("{NO_OBJECT}: {}", cause(&error))
        }
    })
}

/// Returns the text of a parser's error without its line, which is always 1.
fn cause(error: &impl Display) -> String {
    let text = error.to_string();
    let text = printable(&text.replace(" at line 1 column ", " at column "));
    text.chars().take(MAX_CAUSE).collect()
}

/// Reads null as a value, so that `None` means a missing field.
fn even_null<'de: 'a, 'a, D: Deserializer<'de>>(
    field: D,
) -> Result<Option<&'a RawValue>, D::Error> {
    Deserialize::deserialize(field).map(Some)
}

/// Restores the timestamp of an archived line exactly, even if it is null or negative.
///
/// A short line gets the time of sending for null and for -1, which is Kafka's value for a missing timestamp.
/// Only a copy can have a number that looks like seconds, because its message has had that timestamp.
fn timestamp(
    field: &JsonField<'_>,
    is_archived: bool,
    is_copy: bool,
) -> Result<InputTimestamp, &'static str> {
    match *field {
        JsonField::Integer(number) if SECONDS.contains(&number) && !is_copy => Err(IN_SECONDS),
        JsonField::Null if is_archived => Ok(InputTimestamp::Absent),
        JsonField::Integer(millis) if is_archived => Ok(InputTimestamp::Millis(millis)),
        JsonField::Missing | JsonField::Null | JsonField::Integer(-1) => Ok(InputTimestamp::Now),
        JsonField::Integer(millis @ 0..) => Ok(InputTimestamp::Millis(millis)),
        JsonField::Integer(_) => Err("`timestamp` is negative; omit it to use the current time"),
        _ => Err("`timestamp` is not a whole number"),
    }
}

fn header(item: &RawValue) -> Result<InputHeader, String> {
    if !item.get().starts_with('{') {
        return Err(String::from("a header is not an object"));
    }
    let header: Header<'_> = serde_json::from_str(item.get())
        .map_err(|error| format!("a header is invalid: {} of the header", cause(&error)))?;
    let JsonField::Text(name) = header.name else {
        return Err(String::from("a header has no `name`"));
    };
    let value = FieldContent::read("value", header.value, header.value_base64)?;
    Ok((name.into_owned(), value.into_bytes().map(Cow::into_owned)))
}

#[derive(PartialEq)]
enum FieldContent<'a> {
    Missing,
    Null,
    Bytes(Cow<'a, [u8]>),
}

impl<'a> FieldContent<'a> {
    /// Returns the content of the field in use: `text`, which has this `name`, or `<name>_base64`.
    fn read(name: &str, text: JsonField<'a>, base64: JsonField<'a>) -> Result<Self, String> {
        let text =
            Self::of_string(text).ok_or_else(|| format!("`{name}` is not a string or null"))?;
        let base64 = Self::of_string(base64)
            .ok_or_else(|| format!("`{name}_base64` is not a string or null"))?;
        // Empty base64 is a placeholder if the line has both fields. Alone, it is an empty key or value.
        if text != Self::Missing && !base64.has_data() {
            return Ok(text);
        }
        match (text, base64) {
            (Self::Bytes(_), _) => Err(format!(
                "both `{name}` and `{name}_base64` have data; remove one of them"
            )),
            (_, Self::Bytes(base64)) => match BASE64_STANDARD.decode(base64) {
                Ok(bytes) => Ok(Self::Bytes(bytes.into())),
                Err(error) => Err(format!("`{name}_base64` is not base64: {error}")),
            },
            (_, missing_or_null) => Ok(missing_or_null),
        }
    }

    /// Returns `None` for a field that is neither a string nor null.
    fn of_string(field: JsonField<'a>) -> Option<Self> {
        match field {
            JsonField::Missing => Some(Self::Missing),
            JsonField::Null => Some(Self::Null),
            JsonField::Text(Cow::Borrowed(text)) => Some(Self::Bytes(text.as_bytes().into())),
            JsonField::Text(Cow::Owned(text)) => Some(Self::Bytes(text.into_bytes().into())),
            _ => None,
        }
    }

    fn has_data(&self) -> bool {
        matches!(self, Self::Bytes(bytes) if !bytes.is_empty())
    }

    fn into_bytes(self) -> Option<Cow<'a, [u8]>> {
        match self {
            Self::Bytes(bytes) => Some(bytes),
            Self::Missing | Self::Null => None,
        }
    }
}

/// The facts about a line that decide which field has its value, or whether it is a tombstone.
#[derive(Clone, Copy, Debug)]
struct ValueFields<'a> {
    /// The bytes of `value_json`, unless it is missing or null.
    json: Option<&'a [u8]>,
    /// `value_json` is null. `--values json` writes that both for a tombstone and for a value in `value_base64`.
    has_null_json: bool,
    /// `value` is a string.
    has_text: bool,
    tombstone: Option<bool>,
}

impl<'a> ValueFields<'a> {
    fn read(line: &Line<'a>) -> Result<Self, &'static str> {
        let json = line.value_json.map(RawValue::get);
        Ok(Self {
            json: json.filter(|it| *it != "null").map(str::as_bytes),
            has_null_json: json == Some("null"),
            has_text: matches!(line.value, JsonField::Text(_)),
            tombstone: match line.tombstone {
                JsonField::Missing => None,
                JsonField::Bool(is_tombstone) => Some(is_tombstone),
                _ => return Err("`tombstone` is not true or false"),
            },
        })
    }

    /// Returns the value, or `None` for a tombstone. `plain` comes from `value` or `value_base64`.
    fn select(self, plain: FieldContent<'a>) -> Result<Option<Cow<'a, [u8]>>, &'static str> {
        // An empty `value` is data, but an empty `value_base64` can be a placeholder.
        let has_plain = self.has_text || plain.has_data();
        if has_plain && self.json.is_some() {
            return Err(
                "both `value_json` and `value` or `value_base64` have data; remove one of them",
            );
        }
        let has_value = has_plain || self.json.is_some();
        if has_value && self.tombstone == Some(true) {
            return Err("`tombstone` is true, but the line has a value; remove one of them");
        }
        if let Some(json) = self.json {
            return Ok(Some(json.into()));
        }
        match (self.tombstone, plain) {
            (Some(true), _) => Ok(None),
            (Some(false), FieldContent::Null) => {
                Err("`tombstone` is false, but the value is null; an empty one is \"value\":\"\"")
            }
            (None, _) if self.has_null_json && !has_plain => {
                Err("`value_json` is null, so the value is either null or empty; add `tombstone`")
            }
            (_, FieldContent::Missing) => Err("`value` is missing; a tombstone has \"value\":null"),
            (_, plain) => Ok(plain.into_bytes()),
        }
    }
}

/// The advice for a line that ends within its object.
const INDENTED: &str = "each line must have one object, so convert indented JSON with `jq -c .`";

/// The advice for a line that starts an array.
const ARRAY: &str = "each line must have one object, so convert an array with `jq -c '.[]'`";

const KCAT: &str = "the fields are those of `kcat -J`; convert the lines with \
                    `jq -c '{partition,key,value:.payload,timestamp:.ts}'`, \
                    which drops headers and suits only text";

/// kaf prints a missing key as an empty string, JSON as a tree, and the time as in `2025-07-02T08:34:05.12+05:30`.
///
/// `fromdate` accepts neither a fraction nor an offset, and in jq 1.6 it is wrong by an hour in summer time.
const KAF: &str = concat!(
    "the fields are those of kaf; convert the lines with `TZ=UTC jq -c '{partition,",
    r#"key:((.key|select(.!="")|tostring)//null),"#,
    "value:(.payload|tostring),",
    r#"timestamp:(.timestamp|sub("Z";"+00:00")|((.[:19]+"Z"|fromdate)+("0"+.[19:-6]|tonumber)"#,
    r#"-(.[-6:-5]+"1"|tonumber)*("1970-01-01T"+.[-5:]+":00Z"|fromdate))*1000|round)"#,
    "}'`, which drops headers, can round long numbers in a JSON payload or key, and suits only text without tombstones"
);

/// The fields that each line of `kcat -J` and of kaf has, and the one in which they differ.
#[derive(Deserialize)]
#[expect(dead_code, reason = "only the presence of most fields matters")]
struct ToolLine<'a> {
    #[serde(borrow)]
    partition: &'a RawValue,
    offset: &'a RawValue,
    payload: &'a RawValue,
    timestamp: Option<&'a RawValue>,
}

/// Returns the error for a line of kcat or kaf, and `None` for any other.
fn conversion(line: &str) -> Option<&'static str> {
    match serde_json::from_str::<ToolLine<'_>>(line).ok()?.timestamp {
        None => Some(KCAT),
        Some(time) if time.get().starts_with('"') => Some(KAF),
        // The command for kcat would drop this time.
        Some(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use kafka_zk_consumer::protocol::{MessageFormat, MessageSetBuilder, NewMessage};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use proptest::{collection, option, sample};
    use serde_json::Value;

    use super::*;
    use crate::cli::commands::consume::json_lines::ValueForm;
    use crate::cli::commands::consume::output_format::OutputFormat;
    use crate::cli::commands::consume::record::Record;

    /// Pieces of JSON, valid or not, and the name of a field.
    const PIECES: &str = r#"{|}|[|]|,|:|"|\| |null|true|0|-1.50E+2|123456789012345678901234567890|"a"|"\u00e9\/"|"\ud800"|"value_json":|{"value_json": [1,  {"b":2,"a":"}"}]}"#;

    /// Returns null, empty, random or JSON-like bytes.
    fn field() -> impl Strategy<Value = Option<Vec<u8>>> {
        let pieces = PIECES.split('|').chain(["\n", "\r", "\t", "\0", "\u{e9}"]);
        let pieces = collection::vec(sample::select(Vec::from_iter(pieces)), 0..4);
        let joined = || pieces.clone().prop_map(|it| it.concat());
        let nested = joined().prop_map(|it| format!("{{\"z\": [{it}],\"a\":1}}").into_bytes());
        let bytes = collection::vec(any::<u8>(), 0..5);
        option::weighted(
            0.8,
            prop_oneof![bytes, joined().prop_map(String::into_bytes), nested],
        )
    }

    /// Returns the line of a message, without its line end.
    fn line_of(message: &NewMessage<'_>, values: Option<ValueForm>) -> Vec<u8> {
        let mut set = MessageSetBuilder::new().in_format(MessageFormat::V2);
        let set = set.add(0, message).unwrap().clone().build().unwrap();
        let stored = set.messages().next().unwrap().unwrap();
        let record = Record {
            topic: "value_json",
            partition: 3,
            offset: 0,
            timestamp: stored.timestamp,
            headers: stored.headers(),
            key: message.key,
            value: message.value,
        };
        let mut line = Vec::new();
        OutputFormat::Json(values)
            .append(&record, &mut line)
            .unwrap();
        assert_eq!(line.pop(), Some(b'\n'));
        line
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 2000,
            rng_seed: RngSeed::Fixed(1),
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        #[test]
        fn restores_each_message_from_its_line(
            key in field(),
            value in field(),
            headers in collection::vec((sample::select(&["", "value_json", "\"\n"][..]), field()), 0..3),
            timestamp in option::of(0..i64::MAX),
        ) {
            let borrowed = Vec::from_iter(headers.iter().map(|(name, value)| (*name, value.as_deref())));
            let message = NewMessage { key: key.as_deref(), value: value.as_deref(), timestamp, headers: &borrowed };
            for values in [None, Some(ValueForm::Text), Some(ValueForm::Json), Some(ValueForm::Base64)] {
                let line = line_of(&message, values);
                prop_assert!(!line.contains(&b'\n') && !line.contains(&b'\r'));
                prop_assert!(serde_json::from_slice::<Value>(&line).is_ok());
                let default_time = values.map_or(InputTimestamp::Now, |_| InputTimestamp::Absent);
                let expected = InputMessage {
                    key: message.key.map(Cow::from),
                    value: message.value.map(Cow::from),
                    headers: headers.iter().map(|(name, value)| (name.to_string(), value.clone())).collect(),
                    timestamp: timestamp.map_or(default_time, InputTimestamp::Millis),
                    partition: Some(3),
                    number: 0,
                };
                prop_assert_eq!(parse_json(&line), Ok(expected));
            }
        }
    }

    #[test]
    fn short_lines_keep_their_meaning() {
        for (line, value) in [
            (r#"{"value":null}"#, None),
            (r#"{"value_base64":null}"#, None),
            (r#"{"value_base64":""}"#, Some("")),
            (r#"{"value\u005fjson":[1.50, 2]}"#, Some("[1.50, 2]")),
            (r#"{"value":"","timestamp":null,"partition":"a"}"#, Some("")),
            (
                r#"{"value":"value_json","timestamp":-1}"#,
                Some("value_json"),
            ),
        ] {
            let expected = InputMessage {
                value: value.map(|it| it.as_bytes().into()),
                ..InputMessage::default()
            };
            assert_eq!(parse_json(line.as_bytes()), Ok(expected), "{line}");
        }
    }

    #[test]
    fn only_an_archived_timestamp_can_be_negative() {
        let message = parse_json(br#"{"timestamp":-2,"tombstone":true}"#).unwrap();
        assert_eq!(message.timestamp, InputTimestamp::Millis(-2));
    }

    #[test]
    fn only_a_copy_can_have_a_timestamp_of_ten_digits() {
        for (number, more, is_accepted) in [
            (1_766_000_000, "", false),
            (1_000_000_000, r#","tombstone":false"#, false),
            (9_999_999_999, r#","timestamp_type":null"#, false),
            (1_766_000_000, r#","timestamp_type":"CreateTime""#, true),
            (999_999_999, "", true),
            (10_000_000_000, "", true),
        ] {
            let line = format!(r#"{{"value":"a","timestamp":{number}{more}}}"#);
            println!("{line}");
            let result = parse_json(line.as_bytes()).map(|it| it.timestamp);
            if is_accepted {
                assert_eq!(result, Ok(InputTimestamp::Millis(number)));
            } else {
                assert!(result.unwrap_err().contains("multiply it by 1000"));
            }
        }
    }

    #[test]
    fn a_json_value_keeps_its_bytes_at_any_size() {
        let long = format!("[{}0]", "0,".repeat(10 * MAX_HEADERS));
        let deep = "[".repeat(1000) + &"]".repeat(1000);
        for json in [r#"{"b": 1e999, "a":"\ud800"}"#, "7", "\"\"", &long, &deep] {
            let line = format!(r#"{{"value_json" : {json} ,"key":"k"}}"#);
            let message = parse_json(line.as_bytes()).unwrap();
            assert_eq!(message.value.as_deref(), Some(json.as_bytes()));
        }
    }

    #[test]
    fn rejects_lines_whose_data_would_be_lost() {
        for (line, part) in [
            (r#"{"key":"k"}"#, "`value` is missing"),
            (r#"{"id":7}"#, "unknown field `id`"),
            (r#"{"vaule":7}"#, "`timestamp_type` at column 8"),
            (r#"{"value":{"a":1}}"#, "not a string"),
            (r#"{"value":"","value_base64":"AA=="}"#, "both"),
            (r#"{"value":"","key":"k","key_base64":"AA=="}"#, "both"),
            (
                r#"{"value":"","value_base64":1}"#,
                "`value_base64` is not a",
            ),
            (r#"{"value":"","value_json":1}"#, "`value_json` and"),
            (
                r#"{"value_json":1,"value_base64":"AA=="}"#,
                "`value_json` and",
            ),
            (r#"{"value_json":1,"value_json":2}"#, "duplicate field"),
            (r#"{"value":"a","value":null}"#, "duplicate field `value`"),
            (r#"["k",null,"v"]"#, "not a JSON object"),
            (r#"{"value_json":[1,],"key":"k"}"#, "at column 18"),
            (r#"{"value_json":[1, 2]} x"#, "at column 23"),
            (
                r#"{"value_json":null,"value_base64":""}"#,
                "add `tombstone`",
            ),
            (r#"{"value":"","tombstone":true}"#, "is true, but"),
            (r#"{"value_json":0,"tombstone":true}"#, "is true, but"),
            (
                r#"{"value_base64":"AA==","tombstone":true}"#,
                "is true, but",
            ),
            (
                r#"{"value":null,"value_base64":"","tombstone":false}"#,
                "is false, but",
            ),
            (r#"{"value":"","tombstone":"no"}"#, "not true or false"),
            (r#"{"value_base64":"!"}"#, "not base64"),
            (r#"{"value":"","headers":{"a":"1"}}"#, "not an array"),
            (r#"{"value":"","headers":["a"]}"#, "not an object"),
            (r#"{"value":"","headers":[["a"]]}"#, "not an object"),
            (r#"{"value":"","headers":[{"value":"a"}]}"#, "no `name`"),
            (
                r#"{"value":"","headers":[{"key":"a"}]}"#,
                "unknown field `key`",
            ),
            (r#"{"value":"","timestamp":"now"}"#, "`timestamp`"),
            (r#"{"value":"","timestamp":-2}"#, "negative"),
            (r#"{"value":""} x"#, "at column 14"),
        ] {
            let error = parse_json(line.as_bytes()).unwrap_err();
            assert!(error.contains(part), "{line}: {error}");
        }
    }

    #[test]
    fn invalid_utf8_fails_with_its_column() {
        let error = parse_json(b"{\"value_json\":\"\xe4\"}").unwrap_err();
        assert!(error.contains("invalid UTF-8 at column 16"), "{error}");
    }

    #[test]
    fn only_a_value_gets_the_advice_of_value_json() {
        let long = format!(r#"{{"value":[{}0]}}"#, "0,".repeat(5 * MAX_HEADERS));
        for (label, line, is_advised) in [
            ("object", r#"{"value":{"a":1}}"#, true),
            ("number", r#"{"value":7}"#, true),
            ("long array", &long, true),
            ("key", r#"{"key":{},"value":""}"#, false),
            ("header", r#"{"headers":[{"name":"a","value":1}]}"#, false),
        ] {
            println!("{label}");
            let error = parse_json(line.as_bytes()).unwrap_err();
            assert_eq!(error.contains("`value_json`"), is_advised, "{error}");
        }
    }

    #[test]
    fn only_a_line_of_kcat_gets_the_advice_of_jq() {
        let origin = r#""topic":"t","partition":0,"offset":1"#;
        for (fields, is_kcat) in [
            (format!(r#"{origin},"ts":5,"key":null"#), true),
            (format!(r#"{origin},"headers":["a","1"]"#), true),
            (format!(r#"{origin},"timestamp":5"#), false),
            (String::from(r#""schema":null"#), false),
        ] {
            println!("{fields}");
            let line = format!(r#"{{{fields},"payload":"v"}}"#);
            let error = parse_json(line.as_bytes()).unwrap_err();
            assert_eq!(error.contains("jq -c"), is_kcat, "{error}");
            assert_eq!(error.contains(OMIT_JSON_HINT), !is_kcat, "{error}");
        }
    }

    #[test]
    fn accepts_exactly_the_limit_of_headers() {
        for header in [
            r#"{"name":"a"}"#,
            r#"{"name":"a","value":"]","value_base64":""}"#,
        ] {
            let count = |count| {
                let headers = vec![header; count].join(",");
                let line = format!(r#"{{"key":"k","value":"v","headers":[{headers}]}}"#);
                parse_json(line.as_bytes()).map(|it| it.headers.len())
            };
            assert_eq!(count(MAX_HEADERS), Ok(MAX_HEADERS));
            for more in [1, 4000, MAX_HEADERS] {
                assert_eq!(count(MAX_HEADERS + more), Err(too_many_headers()));
            }
        }
    }

    #[test]
    fn a_long_array_is_not_blamed_on_headers() {
        let many = "{},".repeat(4 * MAX_HEADERS);
        for (line, part) in [
            (
                format!(r#"{{"headers":[],"value":[{many}0]}}"#),
                "`value` is not a string",
            ),
            (
                format!(r#"{{"headers":[{{"name":"a","value":[{many}0]}}]}}"#),
                "`value` is not a string",
            ),
            (format!("[{many}0]"), OMIT_JSON_HINT),
        ] {
            let error = parse_json(line.as_bytes()).unwrap_err();
            assert!(error.contains(part), "{error}");
        }
    }

    #[test]
    fn limits_the_values_but_not_the_commas_in_strings() {
        let many = "0,".repeat(4 * MAX_HEADERS);
        let array = format!(r#"{{"headers":[{many}0]}}"#);
        assert_eq!(parse_json(array.as_bytes()), Err(too_many_headers()));
        assert!(parse_json(format!(r#"{{"value":"\"{many}"}}"#).as_bytes()).is_ok());
    }
}
