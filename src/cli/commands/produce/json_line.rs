//! Parses the lines that `kzc consume --json` writes.

use std::borrow::Cow;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Map, Value};

use crate::cli::commands::produce::input_message::{
    InputHeader, InputMessage, MOST_HEADERS, ParsedMessage, too_many_headers,
};
use crate::cli::printable::printable;

/// Fields that describe the origin of a message. The new topic has its own values.
const ORIGIN: [&str; 4] = ["topic", "partition", "offset", "timestamp_type"];

type Object = Map<String, Value>;

/// Parses one object. An unknown field is an error, because its data would be lost.
pub(super) fn parse_json(line: &[u8]) -> Result<ParsedMessage<'static>, String> {
    // A header has three such marks. A tree of millions of small values would need gigabytes.
    if count_marks(line) > 3 * MOST_HEADERS + 20 {
        return Err(too_many_headers());
    }
    let mut object: Object = serde_json::from_slice(line).map_err(|error| {
        let text = error
            .to_string()
            .replace(" at line 1 column ", " at column ");
        let cause: String = printable(&text).chars().take(100).collect();
        format!("not a JSON object as from `kzc consume --json`: {cause}")
    })?;
    object.retain(|name, _| !ORIGIN.contains(&name.as_str()));
    let key = take_bytes(&mut object, "key")?.flatten();
    let value = take_bytes(&mut object, "value")?;
    let headers = match object.remove("headers") {
        None | Some(Value::Null) => Vec::new(),
        Some(Value::Array(all)) => all.into_iter().map(header).collect::<Result<_, _>>()?,
        Some(_) => return Err(String::from("`headers` is not an array")),
    };
    let timestamp = timestamp(&object.remove("timestamp").unwrap_or_default())?;
    check_empty(&object)?;
    let value = value.ok_or("`value` is missing; a tombstone has \"value\":null")?;
    Ok(InputMessage {
        key: key.map(Cow::Owned),
        value: value.map(Cow::Owned),
        headers,
        timestamp,
        ..InputMessage::default()
    })
}

/// Returns `None` for null and for -1, which is Kafka's value for a missing timestamp.
fn timestamp(value: &Value) -> Result<Option<i64>, &'static str> {
    match value.as_i64() {
        Some(-1) => Ok(None),
        Some(millis @ 0..) => Ok(Some(millis)),
        Some(_) => Err("`timestamp` is negative; omit it to use the current time"),
        None if value.is_null() => Ok(None),
        None => Err("`timestamp` is not a whole number"),
    }
}

fn header(value: Value) -> Result<InputHeader, String> {
    let Value::Object(mut object) = value else {
        return Err(String::from("a header is not an object"));
    };
    let Some(Value::String(name)) = object.remove("name") else {
        return Err(String::from("a header has no `name`"));
    };
    let value = take_bytes(&mut object, "value")?.flatten();
    check_empty(&object).map(|()| (name, value))
}

/// Removes the field `name` or `<name>_base64`. Returns `None` without both, and `Some(None)` for null.
fn take_bytes(object: &mut Object, name: &str) -> Result<Option<Option<Vec<u8>>>, String> {
    let encoded = format!("{name}_base64");
    match (object.remove(name), object.remove(&encoded)) {
        (None, None) => Ok(None),
        (Some(Value::Null), None) | (None, Some(Value::Null)) => Ok(Some(None)),
        (Some(Value::String(text)), None) => Ok(Some(Some(text.into_bytes()))),
        (None, Some(Value::String(text))) => match BASE64_STANDARD.decode(text) {
            Ok(bytes) => Ok(Some(Some(bytes))),
            Err(error) => Err(format!("`{encoded}` is not base64: {error}")),
        },
        (Some(_), Some(_)) => Err(format!("both `{name}` and `{encoded}` are present")),
        (Some(_), None) => Err(format!("`{name}` is not a string or null")),
        (None, Some(_)) => Err(format!("`{encoded}` is not a string or null")),
    }
}

fn check_empty(rest: &Object) -> Result<(), String> {
    rest.keys().next().map_or(Ok(()), |name| {
        let name: String = name.chars().take(40).collect();
        Err(format!(
            "the field `{}` is unknown; to send the whole line as a value, omit --json",
            printable(&name)
        ))
    })
}

/// Counts the commas and opening brackets outside strings.
fn count_marks(line: &[u8]) -> usize {
    let (mut count, mut is_quoted, mut is_escaped) = (0, false, false);
    for byte in line {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_quoted = !is_quoted,
            b',' | b'[' | b'{' if !is_quoted => count += 1,
            _ => {}
        }
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_lines_whose_data_would_be_lost() {
        for (line, part) in [
            (r#"{"key":"k"}"#, "`value` is missing"),
            (r#"{"id":7}"#, "`id` is unknown"),
            (r#"{"value":{"a":1}}"#, "not a string"),
            (r#"{"value":"","value_base64":""}"#, "both"),
            (r#"{"value_base64":"!"}"#, "not base64"),
            (r#"{"value":"","headers":{"a":"1"}}"#, "not an array"),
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
    fn limits_the_values_but_not_the_commas_in_strings() {
        let many = "0,".repeat(4 * MOST_HEADERS);
        let array = format!(r#"{{"headers":[{many}0]}}"#);
        assert_eq!(parse_json(array.as_bytes()), Err(too_many_headers()));
        assert!(parse_json(format!(r#"{{"value":"\"{many}"}}"#).as_bytes()).is_ok());
    }
}
