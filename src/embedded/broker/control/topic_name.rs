//! The rules for topic names.

use crate::error::Error;

const MAX_LENGTH: usize = 255;

/// Rejects the names that real brokers reject.
pub(crate) fn check(topic: &str) -> Result<(), Error> {
    let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    let fault = match topic {
        "" => "is empty".to_owned(),
        "." | ".." => "is the name of a folder".to_owned(),
        _ if topic.len() > MAX_LENGTH => {
            format!("has {} characters, the limit is {MAX_LENGTH}", topic.len())
        }
        _ if !topic.chars().all(is_legal) => {
            "has a character other than letters, digits, `.`, `_` and `-`".to_owned()
        }
        _ => return Ok(()),
    };
    let reason = format!("`{topic}` {fault}");
    Err(Error::invalid_argument("topic", reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_names_are_rejected_with_the_reason() {
        for (topic, reason) in [
            ("", "is empty"),
            ("..", "folder"),
            ("a b", "character"),
            ("\u{e4}", "character"),
            (&"a".repeat(256), "256 characters"),
        ] {
            let error = check(topic).unwrap_err();
            assert!(error.to_string().contains(reason), "{error}");
        }
        for topic in ["a", "A.b_c-9", "__consumer_offsets", &"a".repeat(255)] {
            check(topic).unwrap();
        }
    }
}
