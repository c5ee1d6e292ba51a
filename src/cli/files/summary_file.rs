//! The file of `--summary-json`.

use std::path::Path;

use crate::cli::exit_error::ExitError;
use crate::cli::files::result_file::ResultFile;

/// The results of a run.
pub(crate) trait JsonSummary {
    /// Returns one line of JSON. `result` is `None` before the end of the run.
    fn text(&self, result: Option<&Result<(), ExitError>>) -> String;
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
