//! The file of `--summary-json`.

use std::path::Path;

use kafka_zk_consumer::json_object::JsonObject;

use crate::cli::exit_error::ExitError;
use crate::cli::files::result_file::ResultFile;
use crate::cli::warnings;

/// The results of a run.
pub(crate) trait JsonSummary {
    /// Names the cause of the end.
    fn ended_by(&self) -> &'static str;

    /// Adds the fields that only this command has.
    fn add_fields(&self, summary: JsonObject) -> JsonObject;

    /// Returns one line of JSON. `result` is `None` before the end of the run.
    fn text(&self, result: Option<&Result<(), ExitError>>) -> String {
        let failure = result.and_then(|it| it.as_ref().err());
        let status = result.map(|_| failure.map_or(0, ExitError::status));
        let head = JsonObject::new()
            .with("status", status)
            .with("ended_by", result.map(|_| self.ended_by()))
            .with("error", failure.map(ExitError::text));
        let warnings = warnings::recorded();
        let summary = self.add_fields(head).with("warnings", warnings.texts);
        format!("{}\n", summary.with("warnings_omitted", warnings.omitted))
    }
}

/// Calls `run`, and writes its summary to `path`, which must not be the file of one of the `other` options.
pub(crate) fn with_summary<S: JsonSummary>(
    path: Option<&Path>,
    other: &[(&str, Option<&Path>)],
    summary: &mut S,
    run: impl FnOnce(&mut S) -> Result<(), ExitError>,
) -> Result<(), ExitError> {
    let Some(path) = path else {
        return run(summary);
    };
    let file = ResultFile::check("--summary-json", path)?;
    other
        .iter()
        .try_for_each(|(option, path)| file.spare(option, *path))?;
    if file.is_regular() {
        // A killed run must not leave the status of an earlier one.
        file.write(&summary.text(None)).map_err(ExitError::Usage)?;
    }
    let result = run(summary);
    match file.write(&summary.text(Some(&result))) {
        Ok(()) => result,
        Err(failure) => Err(ExitError::after(result, failure)),
    }
}
