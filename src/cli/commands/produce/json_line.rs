//! Parses the lines that `kzc consume --json` writes.
//!
//! A *short* line omits unused fields: `{"value":"a"}`. An *archived* line, from `--values`, fills them with
//! placeholders, and always has `tombstone`: `{"value":"a","value_base64":"","tombstone":false}`.
//! The value is in one of `value`, `value_base64` and `value_json`. Fields that contradict each other are an error.

use std::borrow::Cow;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use indexmap::IndexMap;
use kafka_zk_consumer::for_kzc::{InputHeader, InputMessage, InputTimestamp, ParsedMessage};
use serde_json::Value;

use crate::cli::commands::produce::header_limit::{MAX_HEADERS, too_many_headers};
use crate::cli::commands::produce::json_scan::{
    OMIT_JSON_HINT, VALUE_JSON_HINT, extract_json_value,
};
use crate::cli::printable::printable;

/// Fields that describe the origin of a message. They are not sent, but `--keep-partitions` uses `partition`.
const ORIGIN_FIELDS: [&str; 4] = ["topic", "partition", "offset", "timestamp_type"];

/// Fields that only [`ValueFields`] reads.
const VALUE_FIELDS: [&str; 2] = ["value_json", "tombstone"];

/// Fields that each line of `kcat -J` has.
const KCAT_FIELDS: [&str; 4] = ["topic", "partition", "offset", "payload"];

const KCAT_LINE: &str = "the fields are those of `kcat -J`; convert the lines with \
                         jq -c '{partition,key,value:.payload,timestamp:.ts}', \
                         which drops headers and suits only text";

/// Keeps the order of the line, so that the field in an error does not depend on the features of `serde_json`.
type Object = IndexMap<String, Value>;

/// Parses one object. An unknown field is an error, because its data would be lost.
pub(super) fn parse_json(line: &[u8]) -> Result<ParsedMessage<'static>, String> {
    let (rest, json) = extract_json_value(line)?;
    let mut object: Object = serde_json::from_slice(&rest).map_err(|error| {
        let text = error
            .to_string()
            .replace(" at line 1 column ", " at column ");
        let cause: String = printable(&text).chars().take(100).collect();
        format!("not a JSON object as from `kzc consume --json`: {cause}")
    })?;
    reject_other_formats(&object)?;
    let value_fields = ValueFields::read(&object, json)?;
    let partition = object.get("partition").and_then(Value::as_u64);
    // Each known field is removed from `object`, so that only unknown ones remain.
    let archived_time = take_archived_timestamp(&mut object);
    object.retain(|name, _| {
        !ORIGIN_FIELDS.contains(&name.as_str()) && !VALUE_FIELDS.contains(&name.as_str())
    });
    let key = take_bytes(&mut object, "key")?.into_bytes();
    let plain_value = take_bytes(&mut object, "value")?;
    let headers = match object.swap_remove("headers") {
        None | Some(Value::Null) => Vec::new(),
        Some(Value::Array(all)) if all.len() > MAX_HEADERS => return Err(too_many_headers()),
        Some(Value::Array(all)) => all.into_iter().map(header).collect::<Result<_, _>>()?,
        Some(_) => return Err(String::from("`headers` is not an array")),
    };
    let timestamp = match archived_time {
        Some(timestamp) => timestamp,
        None => short_line_timestamp(&object.swap_remove("timestamp").unwrap_or_default())?,
    };
    reject_unknown_fields(&object)?;
    let value = value_fields.select(plain_value)?;
    Ok(InputMessage {
        key: key.map(Cow::Owned),
        value: value.map(Cow::Owned),
        headers,
        timestamp,
        partition: partition.and_then(|number| number.try_into().ok()),
        ..InputMessage::default()
    })
}

/// Rejects the lines that need only a conversion. The usual advice to omit `--json` would send the whole line.
fn reject_other_formats(object: &Object) -> Result<(), String> {
    if KCAT_FIELDS.iter().all(|it| object.contains_key(*it)) {
        return Err(KCAT_LINE.into());
    }
    match object.get("value") {
        None | Some(Value::Null | Value::String(_)) => Ok(()),
        Some(_) => Err(format!(
            "`value` is not a string or null; {VALUE_JSON_HINT}"
        )),
    }
}

/// Removes the timestamp of an archived line, which is restored exactly, even if it is null or negative.
///
/// Returns `None` for a short line. Leaves an invalid timestamp in `object` for [`short_line_timestamp`] to report.
fn take_archived_timestamp(object: &mut Object) -> Option<InputTimestamp> {
    let is_archived = object.contains_key("tombstone");
    if !is_archived {
        return None;
    }
    let timestamp = match object.get("timestamp")? {
        Value::Null => InputTimestamp::Absent,
        value => InputTimestamp::Millis(value.as_i64()?),
    };
    object.retain(|name, _| name != "timestamp");
    Some(timestamp)
}

/// Uses the time of sending for null and for -1, which is Kafka's value for a missing timestamp.
fn short_line_timestamp(value: &Value) -> Result<InputTimestamp, &'static str> {
    match value.as_i64() {
        Some(-1) => Ok(InputTimestamp::Now),
        Some(millis @ 0..) => Ok(InputTimestamp::Millis(millis)),
        Some(_) => Err("`timestamp` is negative; omit it to use the current time"),
        None if value.is_null() => Ok(InputTimestamp::Now),
        None => Err("`timestamp` is not a whole number"),
    }
}

fn header(value: Value) -> Result<InputHeader, String> {
    let Value::Object(object) = value else {
        return Err(String::from("a header is not an object"));
    };
    let mut object = Object::from_iter(object);
    let Some(Value::String(name)) = object.swap_remove("name") else {
        return Err(String::from("a header has no `name`"));
    };
    let value = take_bytes(&mut object, "value")?.into_bytes();
    reject_unknown_fields(&object).map(|()| (name, value))
}

/// Removes the fields `name` and `<name>_base64`, and returns the content of the field in use.
fn take_bytes(object: &mut Object, name: &str) -> Result<FieldContent, String> {
    let base64_name = format!("{name}_base64");
    let text = take_string(object, name)?;
    let base64 = take_string(object, &base64_name)?;
    // Empty base64 is a placeholder if the line has both fields. Alone, it is an empty key or value.
    if text != FieldContent::Missing && !base64.has_data() {
        return Ok(text);
    }
    match (text, base64) {
        (FieldContent::Bytes(_), _) => Err(format!(
            "both `{name}` and `{base64_name}` have data; remove one of them"
        )),
        (_, FieldContent::Bytes(base64)) => match BASE64_STANDARD.decode(base64) {
            Ok(bytes) => Ok(FieldContent::Bytes(bytes)),
            Err(error) => Err(format!("`{base64_name}` is not base64: {error}")),
        },
        (_, missing_or_null) => Ok(missing_or_null),
    }
}

fn take_string(object: &mut Object, name: &str) -> Result<FieldContent, String> {
    match object.swap_remove(name) {
        None => Ok(FieldContent::Missing),
        Some(Value::Null) => Ok(FieldContent::Null),
        Some(Value::String(text)) => Ok(FieldContent::Bytes(text.into_bytes())),
        Some(_) => Err(format!("`{name}` is not a string or null")),
    }
}

fn reject_unknown_fields(rest: &Object) -> Result<(), String> {
    rest.keys().next().map_or(Ok(()), |name| {
        let name: String = name.chars().take(40).collect();
        Err(format!(
            "the field `{}` is unknown; {OMIT_JSON_HINT}",
            printable(&name)
        ))
    })
}

#[derive(PartialEq)]
enum FieldContent {
    Missing,
    Null,
    Bytes(Vec<u8>),
}

impl FieldContent {
    fn has_data(&self) -> bool {
        matches!(self, Self::Bytes(bytes) if !bytes.is_empty())
    }

    fn into_bytes(self) -> Option<Vec<u8>> {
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
    /// `json` has the bytes of `value_json` that the scan has extracted.
    fn read(object: &Object, json: Option<&'a [u8]>) -> Result<Self, &'static str> {
        // The parser reads the name `value\u005fjson` as `value_json`, but the scan does not. If only one of them
        // has found a value, the scan has missed such a field, and we lack its original bytes.
        let parsed = object.get("value_json");
        if parsed.is_some_and(|it| it.is_null() != json.is_none()) {
            return Err("the name `value_json` must be written without escapes");
        }
        let tombstone = object.get("tombstone");
        let tombstone = tombstone.map(|it| it.as_bool().ok_or("`tombstone` is not true or false"));
        Ok(Self {
            json,
            has_null_json: parsed.is_some_and(Value::is_null),
            has_text: object.get("value").is_some_and(Value::is_string),
            tombstone: tombstone.transpose()?,
        })
    }

    /// Returns the value, or `None` for a tombstone. `plain` comes from `value` or `value_base64`.
    fn select(self, plain: FieldContent) -> Result<Option<Vec<u8>>, &'static str> {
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
            return Ok(Some(json.to_vec()));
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

#[cfg(test)]
mod tests {
    use kafka_zk_consumer::protocol::{MessageFormat, MessageSetBuilder, NewMessage};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use proptest::{collection, option, sample};

    use super::*;
    use crate::cli::commands::consume::json_lines::ValueForm;
    use crate::cli::commands::consume::output_format::OutputFormat;
    use crate::cli::commands::consume::record::Record;

    /// Pieces of JSON, valid or not, and the names that the reader searches.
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
            (r#"{"id":7}"#, "`id` is unknown"),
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
            (r#"{"value_json":1,"value_json":2}"#, "twice"),
            (r#"{"value_json":[1,],"key":"k"}"#, "at column 18"),
            (r#"{"value_json":[1, 2]} x"#, "at column 23"),
            (r#"{"value\u005fjson":"a"}"#, "without escapes"),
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
            (r#"{"value":"","headers":[{"key":"a"}]}"#, "no `name`"),
            (r#"{"value":"","timestamp":"now"}"#, "`timestamp`"),
            (r#"{"value":"","timestamp":-2}"#, "negative"),
            (r#"{"value":""} x"#, "at column 14"),
        ] {
            let error = parse_json(line.as_bytes()).unwrap_err();
            assert!(error.contains(part), "{line}: {error}");
        }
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
        for line in [
            format!(r#"{{"headers":[],"value":[{many}0]}}"#),
            format!(r#"{{"headers":[{{"name":"a","value":[{many}0]}}]}}"#),
            format!("[{many}0]"),
        ] {
            let error = parse_json(line.as_bytes()).unwrap_err();
            assert!(error.contains("an array or object"), "{error}");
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
