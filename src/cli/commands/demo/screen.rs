//! Shows the demo on standard output.

use std::io;
use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

use console::truncate_str;
use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressStyle};
use parking_lot::Mutex;

/// Width of the narrowest usual terminal.
const COLUMNS: usize = 80;

/// Time between two tables without a live display.
const PLAIN_PAUSE: Duration = Duration::from_secs(2);

/// Prints lines, and on a terminal redraws a table below them.
#[derive(Debug)]
pub(super) struct Screen {
    began: Instant,
    display: Display,
}

#[derive(Debug)]
enum Display {
    Live {
        all: MultiProgress,
        time: ProgressBar,
        /// One bar for each line of the table, because each is cut at the width of the terminal.
        lines: Mutex<Vec<ProgressBar>>,
    },
    Plain {
        last_table: Mutex<Option<Instant>>,
    },
}

impl Screen {
    pub(super) fn new(length: Duration) -> Self {
        let target = ProgressDrawTarget::stdout();
        // A terminal that cannot move its cursor, such as TERM=dumb, would show nothing.
        let display = if io::stdout().is_terminal() && !target.is_hidden() {
            let all = MultiProgress::with_draw_target(target);
            let millis = u64::try_from(length.as_millis()).unwrap_or(u64::MAX);
            let time = all.add(ProgressBar::new(millis).with_style(style("[{wide_bar}] {msg}")));
            Display::Live {
                all,
                time,
                lines: Mutex::default(),
            }
        } else {
            Display::Plain {
                last_table: Mutex::default(),
            }
        };
        Self {
            began: Instant::now(),
            display,
        }
    }

    /// Prints a line with the seconds since the start. A closed standard output is ignored.
    pub(super) fn print(&self, line: &str) {
        let seconds = self.began.elapsed().as_secs_f64();
        let line = fit(&format!("{seconds:7.3}  {line}"));
        match &self.display {
            Display::Live { all, .. } => {
                let _ = all.println(line);
            }
            Display::Plain { .. } => {
                let _ = writeln!(io::stdout(), "{line}");
            }
        }
    }

    /// Replaces the table. Without a live display it is printed every two seconds.
    pub(super) fn show(&self, played: Duration, table: &[String]) {
        match &self.display {
            Display::Live { all, time, lines } => {
                time.set_position(u64::try_from(played.as_millis()).unwrap_or(u64::MAX));
                time.set_message(format!("{} s", played.as_secs()));
                let mut lines = lines.lock();
                while lines.len() < table.len() {
                    lines.push(all.add(ProgressBar::new(0).with_style(style("{wide_msg}"))));
                }
                while lines.len() > table.len() {
                    if let Some(line) = lines.pop() {
                        line.finish_and_clear();
                        all.remove(&line);
                    }
                }
                for (line, text) in lines.iter().zip(table) {
                    line.set_message(text.clone());
                }
            }
            Display::Plain { last_table } => {
                let mut last = last_table.lock();
                if last.is_none_or(|last| last.elapsed() >= PLAIN_PAUSE) {
                    *last = Some(Instant::now());
                    for line in table {
                        self.print(&format!("  {line}"));
                    }
                }
            }
        }
    }

    /// Removes the live display. Later output appears below the events.
    pub(super) fn close(&self) {
        if let Display::Live { all, .. } = &self.display {
            let _ = all.clear();
            // Otherwise each removed line would redraw the remaining ones.
            all.set_draw_target(ProgressDrawTarget::hidden());
        }
    }
}

pub(super) fn fit(line: &str) -> String {
    truncate_str(line, COLUMNS, "...").into_owned()
}

/// Parses a template of this file. The default style replaces an invalid one.
fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar())
}
