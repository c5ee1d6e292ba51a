//! The loop of the view, and the script that presses keys until the user does.

use std::sync::Arc;
use std::time::{Duration, Instant};

use kafka_zk_consumer::embedded::{ClusterBuilder, EmbeddedCluster, EmbeddedZooKeeperOptions};

use crate::cli::commands::demo::demo_cluster::DemoCluster;
use crate::cli::commands::demo::ledger::Ledger;
use crate::cli::commands::demo::message_writer::Pace;
use crate::cli::commands::demo::view::full_screen::FullScreen;
use crate::cli::commands::demo::view::picture::picture;
use crate::cli::commands::demo::view::playground::Playground;
use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;
use crate::cli::options::embedded_arguments::DemoArguments;

/// Bursts that fill a part of a queue. A stream can read those of three partitions in time.
pub(crate) const VIEW_PACE: Pace = Pace {
    messages: 9,
    pause: Duration::from_secs(1),
};

const FRAME: Duration = Duration::from_millis(100);

/// Limits the keys of a frame, because pasted text could start thousands of members.
const MAX_KEYS: usize = 16;

/// The keys of the script, each with its time in percent of `--seconds`.
const SCRIPT: [(u32, u8); 6] = [
    (10, b's'),
    (30, b's'),
    (40, b'b'),
    (54, b'b'),
    (62, b'c'),
    (86, b'm'),
];

/// Returns a cluster whose elections are slow enough to watch, and whose sessions expire on time.
pub(crate) fn view_cluster() -> ClusterBuilder {
    EmbeddedCluster::builder()
        .broker_session_timeout(Duration::from_millis(1200))
        .zookeeper(EmbeddedZooKeeperOptions {
            tick: Duration::from_millis(100),
            max_session_timeout: Some(Duration::from_secs(10)),
            ..EmbeddedZooKeeperOptions::default()
        })
}

/// Shows the view until `q`, a signal, or the end of a script that no key has interrupted.
///
/// Afterwards the terminal is restored, all brokers run, and the group has no member.
pub(crate) fn play(
    screen: FullScreen,
    arguments: &DemoArguments,
    ending: &Ending,
    demo: &mut DemoCluster,
    ledger: &Arc<Ledger>,
) -> Result<(), ExitError> {
    let mut playground = Playground::new(demo, ledger);
    let shown = show(screen, arguments, ending, &mut playground);
    shown.and(playground.finish())
}

fn show(
    mut screen: FullScreen,
    arguments: &DemoArguments,
    ending: &Ending,
    playground: &mut Playground,
) -> Result<(), ExitError> {
    for _ in 0..arguments.members {
        playground.add_member()?;
    }
    let (began, length) = (Instant::now(), arguments.seconds);
    let mut script = Some(SCRIPT.iter().peekable());
    loop {
        let mut keys = screen.keys();
        if keys.contains(&b'q') {
            return Ok(());
        }
        script.take_if(|_| !keys.is_empty());
        let mut hint = String::new();
        if let Some(script) = &mut script {
            let elapsed = began.elapsed();
            if script.peek().is_none() && elapsed >= length {
                return Ok(());
            }
            let due = script.next_if(|(percent, _)| elapsed >= length * *percent / 100);
            keys.extend(due.map(|(_, key)| *key));
            let left = length.saturating_sub(elapsed).as_secs() + 1;
            hint = format!("press a key, or watch {left} s");
        }
        for key in keys.into_iter().take(MAX_KEYS) {
            playground.press(key)?;
        }
        playground.update();
        let is_open = screen.draw(|width, height| picture(playground, &hint, width, height));
        if !is_open || !ending.pause(FRAME) {
            return Ok(());
        }
    }
}
