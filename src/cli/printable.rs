//! Makes text from a cluster safe to print.

/// Encodes control characters as in a URL, so that names cannot control the terminal.
pub(crate) fn printable(text: &str) -> String {
    percent_encode(text, char::is_control)
}

/// Encodes the selected characters as in a URL.
pub(crate) fn percent_encode(text: &str, is_selected: fn(char) -> bool) -> String {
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

/// As [`printable`], but keeps line breaks.
pub(crate) fn printable_lines(text: &str) -> String {
    percent_encode(text, |it| it.is_control() && it != '\n')
}
