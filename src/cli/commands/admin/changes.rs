//! Prints the changes that a command plans or applies, and the notes on a group.

use kafka_zk_consumer::for_kzc::encode_name;
use serde::Serialize;

use crate::cli::commands::admin::arguments::Format;
use crate::cli::commands::admin::table::print_table;
use crate::cli::exit_error::ExitError;
use crate::cli::printable::printable;
use crate::cli::terminal::status_line::print_status;

/// One row of [`print_changes`]. `details` has the fields that only its command has.
#[derive(Serialize)]
pub(super) struct Change<'a, D> {
    pub(super) group: &'a str,
    pub(super) topic: Option<&'a str>,
    #[serde(flatten)]
    pub(super) details: D,
    pub(super) result: &'static str,
    pub(super) error: Option<String>,
}

/// Prints planned or applied changes. Fails with the first `error` of each group and topic.
pub(super) fn print_changes(
    columns: &str,
    rows: &[Change<'_, impl Serialize>],
    execute: bool,
    format: Format,
) -> Result<(), ExitError> {
    let mut failed = Vec::from_iter(rows.iter().filter(|it| it.error.is_some()));
    failed.dedup_by_key(|it| (it.group, it.topic));
    if !failed.is_empty() {
        print_table(&format!("{columns} result"), rows, format)?;
        return ExitError::all(failed.into_iter().map(|row| {
            let group = encode_name(row.group);
            let error = printable(row.error.as_deref().unwrap_or_default());
            ExitError::Runtime(format!("group {group}: {error}"))
        }));
    }
    print_table(columns, rows, format)?;
    if !execute {
        print_status("dry run, nothing changed; pass --execute to apply");
    }
    Ok(())
}

pub(super) fn result(execute: bool, has_failed: bool) -> &'static str {
    match (execute, has_failed) {
        (false, _) => "planned",
        (true, false) => "done",
        (true, true) => "failed",
    }
}

pub(super) fn print_notes(group: &str, notes: &[String]) {
    for note in notes {
        print_note(group, note);
    }
}

pub(super) fn print_note(group: &str, note: &str) {
    print_status(&format!("{}: {note}", encode_name(group)));
}
