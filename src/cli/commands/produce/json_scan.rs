//! Checks a JSON line before it becomes a tree, and extracts the bytes of `value_json`.
//!
//! `value_json` must be sent byte for byte, but a tree of `serde_json` would turn `[1.50, 2]` into `[1.5,2]`. So we
//! take those bytes from `{"value_json":[1.50, 2]}`, and the parser gets `{"value_json":0        }`.
//! The scan tracks only strings and brackets, and leaves syntax errors to the parser.

use std::borrow::Cow;
use std::ops::Range;

use serde::de::IgnoredAny;

use crate::cli::commands::produce::header_limit::{MAX_HEADERS, too_many_headers};

/// Limits the tree, which would need gigabytes for millions of small values.
///
/// Each comma or opening bracket counts as a node. A header, `{"name":"a","value":"b","value_base64":""},`, has 4,
/// and 20 are enough for the other fields of a line.
const MAX_JSON_NODES: usize = 4 * MAX_HEADERS + 20;

pub(super) const OMIT_JSON_HINT: &str = "to send the whole line as a value, omit --json";

pub(super) const VALUE_JSON_HINT: &str = "to send JSON as the value, name its field `value_json`";

/// A line with a placeholder for `value_json`, and the bytes of that field unless it is null.
type SplitLine<'a> = (Cow<'a, [u8]>, Option<&'a [u8]>);

/// Separates `value_json` from its line.
pub(super) fn extract_json_value(line: &[u8]) -> Result<SplitLine<'_>, String> {
    let span = scan(line)?.unwrap_or_default();
    let json = line.get(span.clone());
    let json = json.filter(|it| !it.is_empty() && *it != b"null");
    let mut rest = Cow::Borrowed(line);
    // A placeholder of the same length keeps the columns in errors right.
    if json.is_some()
        && let Some([first, others @ ..]) = rest.to_mut().get_mut(span)
    {
        *first = b'0';
        others.fill(b' ');
    }
    Ok((rest, json))
}

/// Locates `value_json`. Fails if the rest of the line has more than [`MAX_JSON_NODES`].
fn scan(line: &[u8]) -> Result<Option<Range<usize>>, String> {
    let mut json = None;
    let mut json_nodes = 0;
    // 1 within the object of the line, and 2 within the array of headers.
    let mut depth = 0_usize;
    // The last string at depth 1. At a colon or within an array, this is the name of the current field.
    let mut field = None;
    let mut commas_in_field = 0;
    // `None` outside strings.
    let mut string_start = None;
    let mut next = 0;
    while let Some(byte) = line.get(next) {
        next += 1;
        match (byte, string_start) {
            (b'\\', _) => next += 1,
            (b'"', None) => string_start = Some(next),
            (b'"', Some(start)) => {
                string_start = None;
                if depth == 1 {
                    field = line.get(start..next - 1);
                    commas_in_field = 0;
                }
            }
            (b':', None) if depth == 1 && field == Some(b"value_json".as_slice()) => {
                if json.is_some() {
                    return Err(String::from("the line has `value_json` twice"));
                }
                json = value_at(line, next);
                next = json.as_ref().map_or(next, |span| span.end);
                // Otherwise each later colon of an invalid line would start another search.
                field = None;
            }
            (b'[' | b'{', None) => {
                json_nodes += 1;
                depth += 1;
            }
            (b']' | b'}', None) => depth = depth.saturating_sub(1),
            (b',', None) => {
                json_nodes += 1;
                commas_in_field += usize::from(depth == 2);
            }
            _ => {}
        }
        if json_nodes > MAX_JSON_NODES {
            return Err(too_many_nodes(field, commas_in_field));
        }
    }
    Ok(json)
}

/// Returns the error for a line that has exceeded the limit within `field`.
fn too_many_nodes(field: Option<&[u8]>, commas_in_field: usize) -> String {
    if field == Some(b"headers".as_slice()) && commas_in_field >= MAX_HEADERS {
        return too_many_headers();
    }
    format!(
        "the line has an array or object that is too long, but keys and values must be strings; \
         {VALUE_JSON_HINT}; {OMIT_JSON_HINT}"
    )
}

/// Returns the position of the next value without its blanks. `None` if it is invalid.
fn value_at(line: &[u8], start: usize) -> Option<Range<usize>> {
    let rest = line.get(start..)?.trim_ascii_start();
    let mut values = serde_json::Deserializer::from_slice(rest).into_iter::<IgnoredAny>();
    values.next()?.ok()?;
    let start = line.len() - rest.len();
    Some(start..start + values.byte_offset())
}
