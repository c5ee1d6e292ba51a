//! Writes names and paths into recommended commands, tables and notes, and counts into log lines.

use std::fmt::Display;

/// Quotes `text` as a single word of a shell, which runs nothing when it is pasted.
///
/// The result has no control characters or backticks, so a log prints it unchanged, and backticks can enclose it.
pub fn shell_word(text: &str) -> String {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "._-/:@,+".contains(it);
    // In single quotes, fish treats a backslash as an escape.
    let needs_printf = |it: char| it.is_control() || matches!(it, '`' | '\\');
    if !text.is_empty() && text.chars().all(is_plain) {
        return text.to_owned();
    }
    if !text.contains(needs_printf) {
        return format!("'{}'", text.replace('\'', r"'\''"));
    }
    // A shell removes line feeds from the end of an output. Only those get `$'\n'`, which older shells lack.
    let front = text.trim_end_matches('\n');
    let line_feeds = r"$'\n'".repeat(text.len() - front.len());
    let format = String::from_iter(front.bytes().map(|byte| match byte {
        // No argument can contain this byte, and without it the name could be that of another group.
        0 => String::from(r"\1340"),
        _ if byte.is_ascii_alphanumeric() || b" ./_".contains(&byte) => char::from(byte).into(),
        _ => format!("\\{byte:03o}"),
    }));
    format!("\"$(printf '{format}')\"{line_feeds}")
}

/// Returns an option of `kzc` with its value as a [`shell_word`].
pub fn shell_option(option: &str, value: &str) -> String {
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    format!("{option}{separator}{}", shell_word(value))
}

/// Returns the argument GROUP of `kzc groups`, as `--group` if the name looks like an option.
pub fn shell_group(name: &str) -> String {
    if name.starts_with('-') {
        shell_option("--group", name)
    } else {
        shell_word(name)
    }
}

/// Encodes spaces, control characters and `%` as in a URL, so that different names stay different.
pub fn encode_name(name: &str) -> String {
    percent_encode(name, |character| {
        character.is_whitespace() || controls_display(character) || character == '%'
    })
}

/// Whether a character is a control character, or changes the direction of the text after it.
pub fn controls_display(it: char) -> bool {
    it.is_control() || matches!(it, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Encodes the selected characters as in a URL.
pub fn percent_encode(text: &str, is_selected: fn(char) -> bool) -> String {
    let mut encoded = String::new();
    for it in text.chars() {
        if is_selected(it) {
            encoded.extend(it.to_string().bytes().map(|byte| format!("%{byte:02X}")));
        } else {
            encoded.push(it);
        }
    }
    encoded
}

/// Writes a number with its noun, such as "1 record" or "2 records".
pub fn counted<N: Display + From<u8> + PartialEq>(count: N, noun: &str) -> String {
    let plural = if count == N::from(1) { "" } else { "s" };
    format!("{count} {noun}{plural}")
}

/// Returns `value` as JSON on a single line. The fields of a struct keep their order, while `json!` sorts them.
pub fn to_json(value: &impl serde::Serialize) -> String {
    let text = serde_json::to_string(value);
    debug_assert!(text.is_ok(), "only a map with compound keys fails");
    text.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(unix)]
    #[test]
    fn a_shell_reads_each_word_as_its_text() {
        let texts =
            "|a b|it's|$(echo x)|`echo x`|a;echo x|~|*|#|a\\|\\'|%s\n-\u{e9}'\x1b1|-\t|\"$HOME\"";
        let mut texts = Vec::from_iter(texts.split('|'));
        for shell in ["sh", "bash"] {
            let words = Vec::from_iter(texts.iter().map(|it| shell_word(it))).join(" ");
            assert!(!words.contains(|it: char| it.is_control() || it == '`'));
            let mut command = std::process::Command::new(shell);
            let output = command.args(["-c", &format!("printf '%s|' {words}")]);
            let output = String::from_utf8(output.output().unwrap().stdout).unwrap();
            assert_eq!(output, texts.join("|") + "|", "{shell}");
            texts.push("a\n\n");
        }
    }

    #[test]
    fn a_name_is_never_an_option() {
        assert_eq!(shell_group("a-b"), "a-b");
        assert_eq!(shell_group("--execute"), "--group=--execute");
        assert_eq!(shell_option("--topic", "a b"), "--topic 'a b'");
    }

    #[test]
    fn different_names_have_different_encodings() {
        assert_eq!(encode_name("a\u{202e}b"), "a%E2%80%AEb");
        let encoded = ["a b", "a%20b", "a\nb"].map(encode_name);
        assert_eq!(encoded, ["a%20b", "a%2520b", "a%0Ab"]);
    }
}
