//! Prints the changes that a command plans or applies, and the notes on a group.

use kafka_zk_consumer::json_object::JsonObject;
use kafka_zk_consumer::quoting::encode_name;

use crate::cli::commands::admin::arguments::Format;
use crate::cli::commands::admin::table::print_table;
use crate::cli::exit_error::ExitError;
use crate::cli::printable::printable;
use crate::cli::terminal::status_line::print_status;

/// Prints planned or applied changes. Fails with the first `error` of each group and topic.
pub(super) fn print_changes(
    columns: &str,
    rows: &[JsonObject],
    execute: bool,
    format: Format,
) -> Result<(), ExitError> {
    let mut failed = Vec::from_iter(rows.iter().filter(|it| !it.get("error").is_null()));
    failed.dedup_by_key(|it| (it.get("group"), it.get("topic")));
    if !failed.is_empty() {
        print_table(&format!("{columns} result"), rows, format)?;
        return ExitError::all(failed.into_iter().map(|row| {
            let group = encode_name(row.get("group").as_str().unwrap_or_default());
            let error = printable(row.get("error").as_str().unwrap_or_default());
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
