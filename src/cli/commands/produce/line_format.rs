//! Turns a line into a message.

use std::borrow::Cow;

use kafka_zk_consumer::for_kzc::{InputHeader, InputMessage, ParsedMessage};
use regex::bytes::Regex;

use crate::cli::commands::produce::header_limit::{MAX_HEADERS, too_many_headers};
use crate::cli::commands::produce::json_line::parse_json;
use crate::cli::printable::printable;

/// Maximum size of a message, in MiB. Sending it needs several copies.
const MAX_MESSAGE_MIB: usize = 16;

#[derive(Debug)]
pub(super) enum LineFormat {
    Text(TextFormat),
    Json,
}

/// The format of Kafka's `LineMessageReader`: headers, key and value. By default a line is only a value.
#[derive(Debug, Default)]
pub(super) struct TextFormat {
    /// `None` if lines have no headers.
    pub(super) headers: Option<HeaderFormat>,
    /// Text between key and value. `None` if lines have no keys.
    pub(super) key_separator: Option<String>,
    /// Whether Kafka's property `parse.key=true` requests the keys.
    pub(super) has_parse_key: bool,
    /// Text of a field that is null.
    pub(super) null_marker: Option<String>,
    /// A field without its separator counts as missing.
    pub(super) ignores_errors: bool,
}

#[derive(Debug)]
pub(super) struct HeaderFormat {
    /// Text after the last header.
    pub(super) delimiter: String,
    /// Text between two headers.
    pub(super) separator: Regex,
    /// Text between a name and its value.
    pub(super) key_separator: String,
}

impl LineFormat {
    /// Returns the maximum size of a line, in MiB.
    pub(super) fn longest_line(&self) -> usize {
        match self {
            Self::Text(_) => MAX_MESSAGE_MIB,
            // JSON needs six bytes for a control character, and some for the names of the fields.
            Self::Json => 6 * MAX_MESSAGE_MIB + 1,
        }
    }

    /// Parses a line without its line end. Returns `None` for a blank line that cannot be a message.
    pub(super) fn parse<'a>(&self, line: &'a [u8]) -> Result<Option<ParsedMessage<'a>>, String> {
        let parsed = match self {
            Self::Text(format) => format.parse(line),
            Self::Json => parse_json(line).and_then(within_limit),
        };
        match parsed {
            Err(_) if line.trim_ascii().is_empty() => Ok(None),
            parsed => parsed.map(Some),
        }
    }
}

fn within_limit(message: ParsedMessage<'_>) -> Result<ParsedMessage<'_>, String> {
    let fields = message.key.iter().chain(&message.value).map(|it| it.len());
    let headers = message.headers.iter();
    let headers = headers.map(|(name, value)| name.len() + value.as_ref().map_or(0, Vec::len));
    if fields.chain(headers).sum::<usize>() > MAX_MESSAGE_MIB << 20 {
        return Err(format!(
            "the message is larger than the limit of {MAX_MESSAGE_MIB} MiB"
        ));
    }
    Ok(message)
}

impl TextFormat {
    fn parse<'a>(&self, mut line: &'a [u8]) -> Result<ParsedMessage<'a>, String> {
        let mut message = InputMessage::default();
        if let Some(format) = &self.headers
            && let Some(headers) = self.take(&mut line, &format.delimiter, "headers delimiter")?
            && !self.is_null(headers)
        {
            message.headers = self.parse_headers(format, headers)?;
        }
        if let Some(separator) = &self.key_separator {
            let key = self.take(&mut line, separator, "key separator")?;
            message.key = key.and_then(|key| self.field(key));
        }
        message.value = self.field(line);
        Ok(message)
    }

    fn parse_headers(
        &self,
        format: &HeaderFormat,
        text: &[u8],
    ) -> Result<Vec<InputHeader>, String> {
        let mut pairs: Vec<&[u8]> = format.separator.split(text).take(MAX_HEADERS + 1).collect();
        if pairs.len() > MAX_HEADERS {
            return Err(too_many_headers());
        }
        // As Java's `split`, which omits empty parts at the end.
        while pairs.pop_if(|pair| pair.is_empty()).is_some() {}
        let header = |mut pair: &[u8]| {
            let name = self.take(&mut pair, &format.key_separator, "header key separator")?;
            if name.is_some_and(|name| self.is_null(name)) {
                return Err(String::from("the name of a header is the null marker"));
            }
            let text = str::from_utf8(name.unwrap_or(pair));
            let text = text.map_err(|_| "the name of a header is not UTF-8")?;
            let value = name.and_then(|_| self.field(pair));
            Ok((text.to_owned(), value.map(Cow::into_owned)))
        };
        pairs.into_iter().map(header).collect()
    }

    /// Removes the text up to the first `separator` from `rest`, and returns it.
    fn take<'a>(
        &self,
        rest: &mut &'a [u8],
        separator: &str,
        name: &str,
    ) -> Result<Option<&'a [u8]>, String> {
        let bytes = separator.as_bytes();
        let position = rest
            .windows(bytes.len().max(1))
            .position(|part| part == bytes);
        match position.and_then(|position| rest.split_at_checked(position)) {
            Some((field, after)) => {
                *rest = after.trim_prefix(bytes);
                Ok(Some(field))
            }
            None if self.ignores_errors => Ok(None),
            None if separator == "\t" => Err(format!("there is no {name}, which is a tab")),
            // kcat replaces this escape by a tab, but Kafka's console producer does not.
            None if separator == r"\t" => Err(format!(
                r#"there is no {name} `\t`, which is a backslash and a t; for a tab, type "$(printf '\t')""#
            )),
            None => Err(format!("there is no {name} `{}`", printable(separator))),
        }
    }

    fn is_null(&self, field: &[u8]) -> bool {
        self.null_marker
            .as_ref()
            .is_some_and(|it| it.as_bytes() == field)
    }

    fn field<'a>(&self, field: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        (!self.is_null(field)).then_some(Cow::Borrowed(field))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keyed(ignores_errors: bool) -> LineFormat {
        LineFormat::Text(TextFormat {
            key_separator: Some("::".into()),
            null_marker: Some("-".into()),
            ignores_errors,
            ..TextFormat::default()
        })
    }

    #[test]
    fn the_first_separator_ends_the_key() {
        for (text, key, value) in [
            ("a::b::c", Some("a"), Some("b::c")),
            ("::b", Some(""), Some("b")),
            ("a::", Some("a"), Some("")),
            ("-::-", None, None),
            ("a:b", None, Some("a:b")),
        ] {
            println!("text {text:?}");
            let message = keyed(true).parse(text.as_bytes()).unwrap().unwrap();
            assert_eq!(message.key.as_deref(), key.map(str::as_bytes), "{text}");
            assert_eq!(message.value.as_deref(), value.map(str::as_bytes), "{text}");
        }
        assert!(keyed(false).parse(b"a:b").unwrap_err().contains("`::`"));
    }

    #[test]
    fn an_escaped_tab_is_literal_and_its_error_explains_that() {
        let format = TextFormat {
            key_separator: Some(r"\t".into()),
            ..TextFormat::default()
        };
        let message = format.parse(br"a\tb").unwrap();
        assert_eq!(message.key.as_deref(), Some(&b"a"[..]));
        assert_eq!(
            format.parse(b"a\tb").unwrap_err(),
            r#"there is no key separator `\t`, which is a backslash and a t; for a tab, type "$(printf '\t')""#
        );
    }

    #[test]
    fn rejects_headers_that_a_message_cannot_have() {
        let format = TextFormat {
            headers: Some(HeaderFormat {
                delimiter: " ".into(),
                separator: Regex::new(",").unwrap(),
                key_separator: ":".into(),
            }),
            null_marker: Some("-".into()),
            ..TextFormat::default()
        };
        let with_headers = |count| (vec!["a:1"; count].join(",") + " v").into_bytes();
        let most = with_headers(MAX_HEADERS);
        assert_eq!(format.parse(&most).unwrap().headers.len(), MAX_HEADERS);
        for (line, part) in [
            (&with_headers(MAX_HEADERS + 1)[..], "the limit of"),
            (b"-:1 v", "is the null marker"),
            (b"\xff:1 v", "not UTF-8"),
            (b"a:1,b v", "no header key separator"),
            (b"a:1", "no headers delimiter"),
        ] {
            let error = format.parse(line).unwrap_err();
            assert!(error.contains(part), "{part}: {error}");
        }
    }

    #[test]
    fn the_limit_of_a_message_covers_all_its_parts() {
        let bytes = vec![0; (MAX_MESSAGE_MIB << 20) - 2];
        let message = |key: &'static [u8]| InputMessage {
            key: Some(key.into()),
            value: Some(bytes.as_slice().into()),
            headers: vec![(String::from("a"), Some(vec![0]))],
            ..InputMessage::default()
        };
        assert!(within_limit(message(b"")).is_ok());
        assert!(within_limit(message(b"k")).is_err_and(|it| it.contains("16 MiB")));
    }

    #[test]
    fn skips_a_blank_line_only_if_it_is_no_message() {
        assert_eq!(keyed(false).parse(b" "), Ok(None));
        assert_eq!(LineFormat::Json.parse(b""), Ok(None));
        let plain = LineFormat::Text(TextFormat::default());
        let message = plain.parse(b"").unwrap().unwrap();
        assert_eq!(message.value.as_deref(), Some(&b""[..]));
    }
}
