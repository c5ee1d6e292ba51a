//! Writes the file of `--summary-json`: at the start of a run with the status `null`, and again at its end.
//!
//! A second signal, or one before the run has connected, counts as a kill: the status stays `null`, and `--quiet`
//! prints nothing.

use std::io::{self, ErrorKind};
use std::path::Path;

use kafka_zk_consumer::for_kzc::to_json;
use serde::Serialize;

use crate::cli::exit_error::ExitError;
use crate::cli::files::result_file::{ResultFile, remove_unless_among};
use crate::cli::terminal::warnings;

/// The results of a run.
pub(crate) trait JsonSummary {
    /// Names the cause of the end.
    fn ended_by(&self) -> &'static str;

    /// Returns the fields that only this command has.
    fn details(&self) -> impl Serialize;

    /// Returns one line of JSON. `result` is `None` before the end of the run.
    fn text(&self, result: Option<&Result<(), ExitError>>) -> String {
        let failure = result.and_then(|it| it.as_ref().err());
        let status = result.map(|_| failure.map_or(0, ExitError::status));
        let warnings = warnings::recorded();
        let summary = Summary {
            status,
            ended_by: result.map(|_| self.ended_by()),
            error: failure.map(|it| it.text().to_owned()),
            details: self.details(),
            warnings: warnings.texts,
            warnings_omitted: warnings.omitted,
        };
        to_json(&summary) + "\n"
    }
}

#[derive(Serialize)]
struct Summary<D> {
    status: Option<u8>,
    ended_by: Option<&'static str>,
    error: Option<String>,
    #[serde(flatten)]
    details: D,
    warnings: Vec<String>,
    warnings_omitted: u64,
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
    let refuse = |error| refuse_start(&error, path, other);
    let file = ResultFile::check("--summary-json", path).map_err(refuse)?;
    other
        .iter()
        .try_for_each(|(option, path)| file.spare(option, *path))?;
    if file.is_regular() {
        // A killed run must not leave the status of an earlier one.
        file.write(&summary.text(None)).map_err(refuse)?;
    }
    let result = run(summary);
    match file.write(&summary.text(Some(&result))) {
        Ok(()) => result,
        Err(failure) => Err(ExitError::after(result, failure.to_string())),
    }
}

/// Returns the error of a run that cannot begin its summary. Removes the earlier summary if the disk is full.
///
/// That file would report the success of an earlier run to a monitor. Any other refusal can mean a wrong path, so its
/// file stays.
fn refuse_start(error: &io::Error, path: &Path, other: &[(&str, Option<&Path>)]) -> ExitError {
    if !matches!(
        error.kind(),
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded
    ) {
        return ExitError::usage(error);
    }
    let spared = other.iter().filter_map(|(_, path)| *path);
    ExitError::Usage(match remove_unless_among(path, spared) {
        Ok(false) => error.to_string(),
        Ok(true) => format!("{error}; the summary of the earlier run was removed"),
        Err(cause) => {
            format!("{error}; cannot remove the summary of the earlier run either: {cause}")
        }
    })
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn only_a_lack_of_space_removes_the_earlier_summary() {
        use ErrorKind::{PermissionDenied, QuotaExceeded, StorageFull};
        // The error, the name after --summary-json, that after another option, and whether `file` remains.
        for (label, kind, summary, other, remains) in [
            ("a full disk", StorageFull, "file", "other", false),
            ("a quota", QuotaExceeded, "file", "other", false),
            ("a link to the summary", StorageFull, "link", "other", false),
            ("another refusal", PermissionDenied, "file", "other", true),
            (
                "the file of another option",
                StorageFull,
                "file",
                "file",
                true,
            ),
            ("a link to that file", StorageFull, "link", "file", true),
            (
                "that option has the link",
                StorageFull,
                "file",
                "link",
                true,
            ),
            ("no earlier summary", StorageFull, "new", "other", true),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let path = |name| folder.path().join(name);
            fs::write(path("file"), r#"{"status":0}"#).unwrap();
            symlink("file", path("link")).unwrap();

            let other = path(other);
            let error = refuse_start(
                &kind.into(),
                &path(summary),
                &[("--ranges-out", Some(&other))],
            );
            assert_eq!(error.status(), 2, "{label}");
            assert_eq!(path("file").exists(), remains, "{label}");
            assert_eq!(error.text().ends_with("was removed"), !remains, "{label}");
            assert!(path("link").is_symlink(), "{label}");
        }
    }
}
