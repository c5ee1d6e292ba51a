//! Decides whether a value can be a part of a JSON line.
//!
//! `serde_json` would allocate for each value, and accepts some that make pandas or DuckDB refuse the whole file.

/// Maximum number of nested arrays and objects. A line stays within the 128 of `serde_json` and jq.
const DEEPEST: u8 = 100;

/// Returns whether `text`, which is UTF-8, is JSON on one line, other than `null` and without whitespace around it.
pub(super) fn is_embeddable(text: &[u8]) -> bool {
    text != b"null" && after_value(text, DEEPEST).is_some_and(<[u8]>::is_empty)
}

/// Returns the bytes after the value at the start of `text`. `None` if it is invalid.
#[inline(always)]
fn after_value(text: &[u8], depth: u8) -> Option<&[u8]> {
    match text.split_first()? {
        (b'"', rest) => after_string(rest),
        (b'{', rest) => after_items::<b'}'>(rest, depth.checked_sub(1)?),
        (b'[', rest) => after_items::<b']'>(rest, depth.checked_sub(1)?),
        (b't', rest) => rest.strip_prefix(b"rue"),
        (b'f', rest) => rest.strip_prefix(b"alse"),
        (b'n', rest) => rest.strip_prefix(b"ull"),
        (b'-', rest) => after_number(rest, b"9223372036854775808"),
        _ => after_number(text, b"18446744073709551615"),
    }
}

/// Skips the rest of an array or object, which ends with `END`.
fn after_items<const END: u8>(text: &[u8], depth: u8) -> Option<&[u8]> {
    let mut rest = after_spaces(text);
    if let Some(rest) = rest.strip_prefix(&[END]) {
        return Some(rest);
    }
    loop {
        if END == b'}' {
            rest = after_string(rest.strip_prefix(b"\"")?)?;
            rest = after_spaces(after_spaces(rest).strip_prefix(b":")?);
        }
        match after_spaces(after_value(rest, depth)?).split_first()? {
            (b',', next) => rest = after_spaces(next),
            (byte, next) => return (*byte == END).then_some(next),
        }
    }
}

#[inline(always)]
fn after_spaces(mut text: &[u8]) -> &[u8] {
    while let [b' ' | b'\t', rest @ ..] = text {
        text = rest;
    }
    text
}

/// Skips the rest of a string.
#[inline(always)]
fn after_string(mut text: &[u8]) -> Option<&[u8]> {
    loop {
        text = match after_plain_words(text).split_first()? {
            (b'"', rest) => return Some(rest),
            (b'\\', rest) => after_escape(rest)?,
            (..b' ', _) => return None,
            (_, rest) => rest,
        };
    }
}

/// Skips eight bytes at a time, up to a quote, a backslash, a control character or the last seven bytes.
#[inline(always)]
fn after_plain_words(mut text: &[u8]) -> &[u8] {
    let each = |byte| u64::from_le_bytes([byte; 8]);
    // The lowest set bit marks the first byte below `limit`.
    let below = |word: u64, limit| word.wrapping_sub(each(limit)) & !word & each(0x80);
    while let Some((word, rest)) = text.split_first_chunk() {
        let word = u64::from_le_bytes(*word);
        let found = below(word, b' ') | below(word ^ each(b'"'), 1) | below(word ^ each(b'\\'), 1);
        if found != 0 {
            return text
                .get(found.trailing_zeros() as usize / 8..)
                .unwrap_or_default();
        }
        text = rest;
    }
    text
}

/// Skips the bytes after a backslash. DuckDB refuses half of a surrogate pair.
fn after_escape(text: &[u8]) -> Option<&[u8]> {
    if let [
        b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't',
        rest @ ..,
    ] = text
    {
        return Some(rest);
    }
    match code_unit(text)? {
        (0xd800..0xdc00, rest) => match code_unit(rest.strip_prefix(b"\\")?)? {
            (0xdc00..0xe000, rest) => Some(rest),
            _ => None,
        },
        (0xdc00..0xe000, _) => None,
        (_, rest) => Some(rest),
    }
}

/// Parses `u` and four hexadecimal digits.
fn code_unit(text: &[u8]) -> Option<(u32, &[u8])> {
    let (digits, rest) = text.strip_prefix(b"u")?.split_first_chunk::<4>()?;
    let add = |unit, digit: &u8| Some(unit * 16 + char::from(*digit).to_digit(16)?);
    Some((digits.iter().try_fold(0, add)?, rest))
}

/// Skips a number after its sign. pandas refuses one whose whole part exceeds `largest`.
fn after_number<'a>(text: &'a [u8], largest: &[u8]) -> Option<&'a [u8]> {
    let (whole, mut rest) = split_digits(text)?;
    if matches!(whole, [b'0', _, ..]) || (whole.len(), whole) > (largest.len(), largest) {
        return None;
    }
    if let [b'.', fraction @ ..] = rest {
        rest = split_digits(fraction)?.1;
    }
    if let [b'e' | b'E', b'+' | b'-', exponent @ ..] | [b'e' | b'E', exponent @ ..] = rest {
        rest = split_digits(exponent)?.1;
    }
    Some(rest)
}

/// Splits after the leading digits. `None` without any.
#[inline(always)]
fn split_digits(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let count = text.iter().take_while(|it| it.is_ascii_digit()).count();
    text.split_at_checked(count).filter(|_| count > 0)
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn agrees_with_serde_json_after_each_change_of_a_byte() {
        let valid = r#"{"a" : [ 0,-1.5e+2, true,false,null,{ },[]],"longer than a word\"\u00e9":"\ud83d\ude00 \/"}"#;
        for position in 0..valid.len() {
            let (before, after) = valid.as_bytes().split_at(position);
            let changes = (0..0x80).map(|byte| [before, &[byte], &after[1..]].concat());
            for text in changes.chain([[before, &after[1..]].concat(), before.to_vec()]) {
                let is_one_line = !text.contains(&b'\n') && !text.contains(&b'\r');
                let expected = is_one_line && serde_json::from_slice::<Value>(&text).is_ok();
                assert_eq!(is_embeddable(&text), expected, "{}", text.escape_ascii());
            }
        }
    }

    #[test]
    fn refuses_values_that_a_reader_would_change_or_refuse() {
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        for (accepted, refused) in [
            ("[null]", "null"),
            ("1", " 1"),
            ("1", "1\t"),
            ("[\t]", "[\r]"),
            ("\"\u{e9}\u{2028}\u{1f600}\"", r#""\ud83d""#),
            (r#""\ud83d\ude00""#, r#""\ude00\ud83d""#),
            ("18446744073709551615", "18446744073709551616"),
            ("-9223372036854775808", "-9223372036854775809"),
            ("1e30", "1000000000000000000000000000000.0"),
            (&nested(100), &nested(101)),
            ("[]", &nested(1_000_000)),
        ] {
            assert!(is_embeddable(accepted.as_bytes()), "{accepted}");
            assert!(!is_embeddable(refused.as_bytes()), "{refused}");
        }
    }
}
