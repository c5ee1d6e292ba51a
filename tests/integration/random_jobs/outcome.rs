//! The rules for the exit status and the summary of a single run.

use crate::random_jobs::Verdict;
use crate::random_jobs::plan::Sink;
use crate::random_jobs::run::Run;

/// A run without a fault can fail only if it `meets_loss`, or a message from the future `may_cut` its window.
pub(super) fn check_status(run: &Run, meets_loss: bool, may_cut: bool) -> Verdict {
    let loss = if run.uses_group() {
        "before the group has read them"
    } else {
        "begins after the start time"
    };
    let fault = match run.status.code() {
        _ if run.has_hung => "has outlasted its timers",
        _ if run.stderr.contains("panicked") => "has panicked",
        _ if run.options.is_idle && !run.lines.is_empty() => "has found messages left",
        Some(0) => return Ok(()),
        Some(1) if meets_loss && run.reports(&[loss]) => return Ok(()),
        Some(1) if may_cut && run.reports(&["is stamped in the future"]) => return Ok(()),
        _ if run.options.must_succeed => "has failed without a fault",
        Some(1) if run.reports(&["kzc: "]) => return Ok(()),
        None | Some(130 | 143) if run.is_signalled => return Ok(()),
        _ => "has an unexpected status, or no error message",
    };
    Err(format!("{fault}: {}", run.status))
}

pub(super) fn check_summary(run: &Run) -> Verdict {
    let summary = &run.summary;
    let Some(status @ (0 | 1)) = run.status.code() else {
        return Ok(());
    };
    // A failed write can have written a part of its lines.
    let is_intact = !run.is_pipe_closed && run.options.sink != Sink::LimitedFile;
    let lines = u64::try_from(run.lines.len()).ok();
    let messages = summary["messages"].as_u64();
    let is_counted = messages == lines || (!is_intact && messages < lines);
    let table = run.ranges.as_ref().and_then(|it| it.split_once('\n'));
    let mut warnings = run
        .stderr
        .lines()
        .filter_map(|it| it.strip_prefix("warning: "));
    let listed = summary["warnings"].as_array();
    let field = if summary["status"] != status {
        "status"
    } else if run.claims_success() && summary["ended_by"] != "end" {
        "ended_by"
    } else if summary["error"].is_null() != (status == 0) {
        "error"
    } else if !is_counted && !run.discards_messages() {
        "messages"
    } else if run.claims_success() && summary["remaining"] != 0 {
        "remaining"
    } else if table.is_some_and(|it| Some(it.1) != run.summary_ranges().as_deref()) {
        "ranges"
    } else if !warnings.all(|it| listed.is_some_and(|all| all.contains(&it.into()))) {
        "warnings"
    } else {
        return Ok(());
    };
    Err(format!("has a wrong `{field}` in its summary: {summary}"))
}
