//! The schedule of the demo.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use log::LevelFilter;

use crate::cli::commands::demo::demo_cluster::{DemoCluster, TOPIC};
use crate::cli::commands::demo::ledger::Ledger;
use crate::cli::commands::demo::message_writer::MessageWriter;
use crate::cli::commands::demo::screen::Screen;
use crate::cli::commands::demo::status::Status;
use crate::cli::embedded_arguments::DemoArguments;
use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;
use crate::cli::standard_output;

/// Time between two updates of the screen.
const TICK: Duration = Duration::from_millis(200);

/// Time limit for the members to read the last messages.
const LAST_MESSAGES: Duration = Duration::from_secs(20);

type DemoStep = fn(&mut DemoCluster) -> Result<(), ExitError>;

/// All steps in order, each with its time in percent of the demo.
const STEPS: [(u32, DemoStep); 5] = [
    (20, DemoCluster::kill_broker),
    (40, DemoCluster::restart_broker),
    // The restarted broker does not become a leader again by itself.
    (50, DemoCluster::move_leaders_back),
    (60, DemoCluster::remove_member),
    (78, DemoCluster::add_member),
];

/// Runs the demo until its end or a signal, and prints the report.
pub(crate) fn demo(arguments: &DemoArguments, ending: &Ending) -> Result<(), ExitError> {
    // Hides warnings, because the demo breaks connections on purpose and shows that on the screen.
    if log::max_level() <= LevelFilter::Warn {
        log::set_max_level(LevelFilter::Error);
    }
    let ledger = Arc::new(Ledger::default());
    let screen = Arc::new(Screen::new(arguments.seconds));
    let result = run(arguments, ending, &ledger, &screen);
    screen.close();
    result?;
    let report = ledger.report();
    // If the pipe is closed, the exit status still reports a failure.
    let printed = standard_output::write(format!("\n{report}\n"));
    report.check().and(printed.map(drop))
}

fn run(
    arguments: &DemoArguments,
    ending: &Ending,
    ledger: &Arc<Ledger>,
    screen: &Arc<Screen>,
) -> Result<(), ExitError> {
    let mut cluster = DemoCluster::start(arguments, ledger, screen)?;
    ending.defer_signals();
    let mut writer = MessageWriter::start(TOPIC, cluster.cluster.bootstrap(), ledger)?;
    let mut status = Status::default();
    for _ in 0..arguments.members {
        if !ending.is_due() {
            cluster.add_member()?;
        }
    }
    let began = Instant::now();
    let length = arguments.seconds;
    let mut steps = STEPS.iter().peekable();
    while (steps.peek().is_some() || began.elapsed() < length) && ending.pause(TICK) {
        let elapsed = began.elapsed();
        if let Some((_, step)) = steps.next_if(|(percent, _)| elapsed >= length * *percent / 100) {
            step(&mut cluster)?;
        }
        screen.show(elapsed, &status.table(&cluster, ledger.counts()));
    }
    screen.print("the writer stops, the members read the rest");
    writer.finish();
    let deadline = Instant::now() + LAST_MESSAGES;
    while ledger.counts().unread > 0 && Instant::now() < deadline {
        screen.show(began.elapsed(), &status.table(&cluster, ledger.counts()));
        // `Ending::pause` would return immediately after a signal.
        thread::sleep(TICK / 4);
    }
    cluster.remove_all_members()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::commands::demo::ledger::MessageCounts;

    #[track_caller]
    fn wait_until(what: &str, ledger: &Ledger, is_so: impl Fn(MessageCounts) -> bool) {
        let deadline = Instant::now() + LAST_MESSAGES;
        while !is_so(ledger.counts()) {
            let counts = ledger.counts();
            assert!(Instant::now() < deadline, "{what}: {counts:?}");
            thread::yield_now();
        }
    }

    #[test]
    fn lost_messages_fail_the_demo() {
        let arguments = DemoArguments {
            seconds: Duration::from_secs(1),
            brokers: 1,
            members: 1,
        };
        let ledger = Arc::new(Ledger::default());
        let screen = Arc::new(Screen::new(arguments.seconds));
        let mut cluster = DemoCluster::start(&arguments, &ledger, &screen).unwrap();
        let brokers = cluster.cluster.bootstrap();
        let mut writer = MessageWriter::start(TOPIC, brokers, &ledger).unwrap();
        wait_until("messages", &ledger, |counts| counts.written >= 100);
        writer.finish();
        let written = cluster.cluster.describe();
        let lost = written.partition(TOPIC, 0).unwrap().log_end - 1;
        cluster.cluster.truncate(TOPIC, 0, 1).unwrap();
        cluster.add_member().unwrap();
        let lost = u64::try_from(lost).unwrap();
        wait_until("the rest", &ledger, |counts| counts.unread == lost);
        cluster.remove_all_members().unwrap();
        assert!(lost > 0);
        let failure = ledger.report().check().unwrap_err();
        let text = format!("{lost} messages lost: ");
        assert!(failure.text().starts_with(&text), "{}", failure.text());
    }
}
