//! Checks a JSON line before it becomes a tree, and extracts the bytes of `value_json`.

use std::borrow::Cow;
use std::ops::Range;

use serde::de::IgnoredAny;

use crate::cli::commands::produce::header_limit::{MAX_HEADERS, too_many_headers};

/// A header has up to four JSON nodes. A tree of millions of small values would need gigabytes.
const MAX_JSON_NODES: usize = 4 * MAX_HEADERS + 20;

pub(super) const OMIT_JSON_HINT: &str = "to send the whole line as a value, omit --json";

/// A line with a placeholder for `value_json`, and the bytes of that field unless it is null.
type SplitLine<'a> = (Cow<'a, [u8]>, Option<&'a [u8]>);

/// Separates `value_json` from its line, because a tree would lose its blanks, digits and escapes.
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

/// Locates `value_json`. Fails for more than [`MAX_JSON_NODES`] commas and opening brackets outside it and strings.
fn scan(line: &[u8]) -> Result<Option<Range<usize>>, String> {
    let (mut json_nodes, mut depth, mut next) = (0, 0_usize, 0);
    let (mut string_start, mut field, mut items) = (None, None, 0);
    let mut json = None;
    while let Some(byte) = line.get(next) {
        next += 1;
        match (byte, string_start) {
            (b'\\', _) => next += 1,
            (b'"', None) => string_start = Some(next),
            (b'"', Some(start)) if depth == 1 => {
                (string_start, field, items) = (None, line.get(start..next - 1), 0);
            }
            (b'"', Some(_)) => string_start = None,
            (b':', None) if depth == 1 && field == Some(b"value_json".as_slice()) => {
                if json.is_some() {
                    return Err(String::from("the line has `value_json` twice"));
                }
                json = value_at(line, next);
                next = json.as_ref().map_or(next, |span| span.end);
                // Otherwise each later colon of an invalid line would start another search.
                field = None;
            }
            (b'[' | b'{', None) => (json_nodes, depth) = (json_nodes + 1, depth + 1),
            (b']' | b'}', None) => depth = depth.saturating_sub(1),
            (b',', None) => (json_nodes, items) = (json_nodes + 1, items + usize::from(depth == 2)),
            _ => {}
        }
        if json_nodes > MAX_JSON_NODES {
            let has_many_headers = field == Some(b"headers".as_slice()) && items >= MAX_HEADERS;
            return Err(if has_many_headers {
                too_many_headers()
            } else {
                format!(
                    "the line has an array or object that is too long, but keys and values must be strings; \
                     {OMIT_JSON_HINT}"
                )
            });
        }
    }
    Ok(json)
}

/// Returns the position of the next value without its blanks. `None` if it is invalid.
fn value_at(line: &[u8], start: usize) -> Option<Range<usize>> {
    let rest = line.get(start..)?.trim_ascii_start();
    let mut values = serde_json::Deserializer::from_slice(rest).into_iter::<IgnoredAny>();
    values.next()?.ok()?;
    let start = line.len() - rest.len();
    Some(start..start + values.byte_offset())
}
