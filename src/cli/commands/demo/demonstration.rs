//! The schedule of the demo.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use kafka_zk_consumer::embedded::EmbeddedCluster;
use log::LevelFilter;

use crate::cli::commands::demo::demo_cluster::{DemoCluster, TOPIC};
use crate::cli::commands::demo::ledger::Ledger;
use crate::cli::commands::demo::message_writer::{MessageWriter, Pace};
use crate::cli::commands::demo::status::Status;
use crate::cli::commands::demo::transcript::Transcript;
use crate::cli::commands::demo::view::{FullScreen, VIEW_PACE, play, view_cluster};
use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;
use crate::cli::options::embedded_arguments::DemoArguments;
use crate::cli::terminal::standard_output;

/// Time between two checks for a due step.
const TICK: Duration = Duration::from_millis(200);

/// Time without a new message after which the last ones count as lost.
const LAST_MESSAGES: Duration = Duration::from_secs(20);

const TOUR: &str = "docs/tour.md explains the steps that the view has named.";

type DemoStep = fn(&mut DemoCluster) -> Result<(), ExitError>;

/// The steps without the live view, in order, each with its time in percent of the demo.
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
    // Hides warnings, because the demo breaks connections on purpose and reports that itself.
    if log::max_level() <= LevelFilter::Warn {
        log::set_max_level(LevelFilter::Error);
    }
    let ledger = Arc::new(Ledger::default());
    let transcript = Arc::new(Transcript::new());
    let text = if let Some(screen) = FullScreen::open()? {
        run_live(screen, arguments, ending, &ledger, &transcript)?;
        // Durations would only measure the slow application.
        format!("{}\n{TOUR}", ledger.report().verdict())
    } else {
        run_steps(arguments, ending, &ledger, &transcript)?;
        ledger.report().to_string()
    };
    // If the pipe is closed, the exit status still reports a failure.
    let printed = standard_output::write(format!("\n{text}\n"));
    ledger.report().check().and(printed.map(drop))
}

fn run_live(
    screen: FullScreen,
    arguments: &DemoArguments,
    ending: &Ending,
    ledger: &Arc<Ledger>,
    transcript: &Arc<Transcript>,
) -> Result<(), ExitError> {
    // More partitions than streams, so that an added member gets some.
    let mut cluster = DemoCluster::start(arguments, view_cluster(), 3, ledger, transcript)?;
    ending.defer_signals();
    let writer = MessageWriter::start(TOPIC, cluster.cluster.bootstrap(), VIEW_PACE, ledger)?;
    play(screen, arguments, ending, &mut cluster, ledger)?;
    transcript.print("the writer stops, a fast member reads the rest from the last commits");
    drop(writer);
    cluster.add_member()?;
    await_rest(ledger, || ());
    cluster.remove_all_members()
}

fn run_steps(
    arguments: &DemoArguments,
    ending: &Ending,
    ledger: &Arc<Ledger>,
    transcript: &Arc<Transcript>,
) -> Result<(), ExitError> {
    let mut cluster =
        DemoCluster::start(arguments, EmbeddedCluster::builder(), 2, ledger, transcript)?;
    ending.defer_signals();
    let brokers = cluster.cluster.bootstrap();
    let writer = MessageWriter::start(TOPIC, brokers, Pace::default(), ledger)?;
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
        transcript.show(&status.table(&cluster, ledger.counts()));
    }
    // A signal skips the remaining steps. Without a broker or a member, the unread messages would count as lost.
    cluster.end_outages()?;
    transcript.print("the writer stops, the members read the rest");
    drop(writer);
    await_rest(ledger, || {
        transcript.show(&status.table(&cluster, ledger.counts()))
    });
    cluster.remove_all_members()
}

/// Waits until all messages are read, or the reading has stalled. A long run can leave a large backlog.
fn await_rest(ledger: &Ledger, mut on_tick: impl FnMut()) {
    let (mut last, mut since) = (ledger.counts(), Instant::now());
    while last.unread > 0 && since.elapsed() < LAST_MESSAGES {
        on_tick();
        // `Ending::pause` would return immediately after a signal.
        thread::sleep(TICK / 4);
        let counts = ledger.counts();
        if counts.unread < last.unread {
            (last, since) = (counts, Instant::now());
        }
    }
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
        let transcript = Arc::new(Transcript::new());
        let mut cluster = DemoCluster::start(
            &arguments,
            EmbeddedCluster::builder(),
            2,
            &ledger,
            &transcript,
        )
        .unwrap();
        let brokers = cluster.cluster.bootstrap();
        let writer = MessageWriter::start(TOPIC, brokers, Pace::default(), &ledger).unwrap();
        wait_until("messages", &ledger, |counts| counts.written >= 100);
        drop(writer);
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
