//! Runs the drills, and prints a verdict for each.

use std::time::{Duration, Instant};

use clap::ValueEnum;

use crate::cli::commands::drill::arguments::{Drill, DrillArguments};
use crate::cli::commands::drill::drill_run::{DrillEnd, DrillRun};
use crate::cli::commands::drill::scripts::DrillScript;
use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;
use crate::cli::terminal::standard_output;

/// Time limit without progress. It is between the session and the socket timeout of the property file.
const PATIENCE: Duration = Duration::from_secs(15);

#[derive(Debug)]
struct DrillVerdict {
    has_passed: bool,
    /// The program has printed no message, so it would fail all other drills too.
    is_mute: bool,
    /// The text after the name of the drill.
    text: String,
}

/// Runs the selected drills in turn, each on a new cluster.
pub(crate) fn drill(arguments: &DrillArguments, ending: &Ending) -> Result<(), ExitError> {
    ending.defer_signals();
    let drills = match arguments.drills.as_slice() {
        [] => Drill::value_variants(),
        named => named,
    };
    let mut failed = Vec::new();
    let mut remaining = drills.len();
    for drill in drills {
        let verdict = judge(*drill, arguments, PATIENCE, ending)?;
        let name = drill.to_possible_value().unwrap_or_default();
        let name = name.get_name();
        remaining -= 1;
        if !verdict.has_passed {
            failed.push(name.to_owned());
        }
        // No copy runs during this write, which can block.
        if !standard_output::write(format!("{name:<12} {}\n", verdict.text))? || verdict.is_mute {
            break;
        }
    }
    let failed = failed.join(", ");
    match (failed.is_empty(), remaining) {
        (true, 0) => Ok(()),
        (true, _) => Err(ExitError::Runtime(format!(
            "standard output was closed; {remaining} more not run"
        ))),
        (false, 0) => Err(ExitError::Unhealthy(format!("failed: {failed}"))),
        (false, _) => Err(ExitError::Unhealthy(format!(
            "failed: {failed}; {remaining} more not run"
        ))),
    }
}

fn judge(
    drill: Drill,
    arguments: &DrillArguments,
    patience: Duration,
    ending: &Ending,
) -> Result<DrillVerdict, ExitError> {
    let began = Instant::now();
    let script = DrillScript::of(drill);
    let mut run = DrillRun::new(arguments, script.rules, patience, ending)?;
    let played = script.play(&mut run);
    // The messages of a shutdown would displace the reason of a failure.
    let errors = run.last_errors();
    let result = match (played, run.stop()) {
        // A process that no signal reaches can be the cause of the failure.
        (Err(DrillEnd::Failed(_)), stopped @ Err(DrillEnd::Aborted(_))) => stopped,
        (played, stopped) => played.and(stopped),
    };
    let seconds = began.elapsed().as_secs_f32();
    let has_passed = result.is_ok();
    let is_mute = run.printed(1) == 0;
    let notes = [run.cluster.version_notes(is_mute), run.notes].concat();
    let notes = Vec::from_iter(notes.iter().map(|note| format!("note: {note}")));
    let lines = match result {
        Ok(()) => {
            let title = format!("passed in {seconds:.1} s: {}", run.history.summary());
            [vec![title], notes].concat()
        }
        Err(DrillEnd::Aborted(error)) => return Err(error),
        Err(DrillEnd::Failed(story)) => {
            let title = format!("FAILED after {seconds:.1} s");
            let section = if is_mute {
                String::from("see docs/drills.md#the-contract")
            } else {
                format!("see {}", script.section)
            };
            [vec![title, story], notes, vec![section], errors].concat()
        }
    };
    Ok(DrillVerdict {
        has_passed,
        is_mute,
        text: lines.join("\n  "),
    })
}

#[cfg(test)]
mod tests {
    use kafka_zk_consumer::embedded::BrokerVersion;

    use super::*;

    /// Runs a script through the drill `read`, with a short patience. Returns the text of its failure.
    fn failure(script: &str) -> String {
        let arguments = DrillArguments {
            drills: Vec::new(),
            kafka_version: BrokerVersion::V0_8_2,
            command: ["sh", "-c", script].map(Into::into).to_vec(),
        };
        let patience = Duration::from_millis(250);
        let verdict = judge(Drill::Read, &arguments, patience, &Ending::default()).unwrap();
        assert!(!verdict.has_passed && verdict.is_mute, "{verdict:?}");
        verdict.text
    }

    #[test]
    fn a_program_without_messages_fails_in_bounded_time() {
        for script in [
            "sleep 600",
            "exec >&- 2>&-; trap '' TERM; sleep 600",
            "yes order-0-99999",
            "yes >&2",
            "printf order-0-00000; cat /dev/zero",
        ] {
            let text = failure(script);
            let story = "\n  copy 1 printed no message within 1s; print each value";
            assert!(text.contains(story) && text.len() < 1000, "{text}");
        }
    }
}
