//! Prints rows as aligned columns or as JSON objects.

use std::fmt::Display;

use console::{Alignment, measure_text_width, pad_str};
use jiff::Timestamp;
use kafka_zk_consumer::for_kzc::{encode_name, to_json};
use serde::Serialize;
use serde_json::{Value, json};

use crate::cli::commands::admin::arguments::Format;
use crate::cli::exit_error::ExitError;
use crate::cli::terminal::standard_output::write;

/// Prints JSON objects, or a table of their `columns`.
///
/// Spaces separate the columns. Each is a key, or `key=HEADER` if the header is not the key in capitals.
pub(super) fn print_table(
    columns: &str,
    rows: &[impl Serialize],
    format: Format,
) -> Result<(), ExitError> {
    if format.json {
        print_lines(rows.iter().map(to_json))
    } else {
        print_lines(table(columns, rows))
    }
}

/// Returns the header and one line per row. See [`print_table`] for `columns`.
pub(super) fn table(columns: &str, rows: &[impl Serialize]) -> Vec<String> {
    let rows = Vec::from_iter(rows.iter().map(|row| json!(row)));
    let mut lines = vec![String::new(); rows.len() + 1];
    for column in columns.split_whitespace() {
        let (key, header) = column.split_once('=').unwrap_or((column, column));
        let mut cells = vec![header.to_uppercase().replace('_', "-")];
        cells.extend(
            rows.iter()
                .map(|row| cell(key, row.get(key).unwrap_or(&Value::Null))),
        );
        let width = cells
            .iter()
            .map(|it| measure_text_width(it))
            .max()
            .unwrap_or(0);
        for (line, cell) in lines.iter_mut().zip(&cells) {
            line.push_str(&pad_str(cell, width + 2, Alignment::Left, None));
        }
    }
    lines.iter().map(|it| it.trim_end().to_owned()).collect()
}

/// Prints lines on standard output. A closed pipe is no error.
pub(super) fn print_lines(lines: impl IntoIterator<Item = impl Display>) -> Result<(), ExitError> {
    write(String::from_iter(
        lines.into_iter().map(|it| format!("{it}\n")),
    ))
    .map(drop)
}

/// Returns a text that is not empty and has no spaces, so that `awk` can split the line.
fn cell(key: &str, value: &Value) -> String {
    let text = match (value, value.as_i64()) {
        (_, Some(time)) if key == "last_commit" => age(time),
        (Value::Null, _) => String::new(),
        (Value::String(text), _) => encode_name(text),
        (value, _) => value.to_string().replace(['[', ']'], ""),
    };
    if text.is_empty() { "-".into() } else { text }
}

fn age(millis: i64) -> String {
    let elapsed = Timestamp::now().as_millisecond().saturating_sub(millis);
    match elapsed.max(0) / 1000 {
        seconds @ ..120 => format!("{seconds}s"),
        seconds @ ..7200 => format!("{}m", seconds / 60),
        seconds @ ..172_800 => format!("{}h", seconds / 3600),
        seconds => format!("{}d", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_are_aligned_and_single_words() {
        let time = Timestamp::now().as_millisecond() - 300_000_000;
        let rows = [
            json!({"a": "x y\n", "b": [1, 2], "last_commit": time}),
            json!({"a": "", "b": []}),
        ];
        assert_eq!(
            table("a b=C last_commit", &rows),
            [
                "A         C    LAST-COMMIT",
                "x%20y%0A  1,2  3d",
                "-         -    -"
            ]
        );
    }
}
