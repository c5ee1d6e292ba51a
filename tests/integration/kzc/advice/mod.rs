//! Follows the advice that the library, `kzc` and the alerts print, with default settings.
//!
//! Advice that moves offsets, changes a group or a storage, or deletes something needs a [`Row`] in one of the tables.

mod alerts;
mod archives;
mod groups;
mod help;
mod migration;
mod scene;

use std::ops::Range;
use std::thread;

use scene::{Scene, Setup};

/// One piece of advice, and the situation in which it appears.
struct Row {
    label: &'static str,
    /// The row runs once for each of these, on a new cluster.
    setups: &'static [Setup],
    /// Causes the situation, and returns the text that the user sees.
    cause: fn(&mut Scene) -> String,
    /// A part of that text. A change of the wording fails the row, so that `follow` is checked again.
    advice: &'static str,
    /// Does what the text advises, and returns the numbers of the messages that the user then gets.
    follow: fn(&mut Scene, &str) -> Vec<i64>,
    /// The messages that the log still has, unless the user has read them, or has chosen to skip them.
    delivers: Range<i64>,
}

fn check(rows: &[Row]) {
    for row in rows {
        thread::scope(|scope| {
            for &setup in row.setups {
                // A panic prints the name of its thread.
                let named = thread::Builder::new().name(format!("{} ({setup:?})", row.label));
                named.spawn_scoped(scope, move || play(row, setup)).unwrap();
            }
        });
    }
}

fn play(row: &Row, setup: Setup) {
    let mut scene = Scene::new(setup);
    let text = (row.cause)(&mut scene);
    // The help wraps its lines.
    let unwrapped = Vec::from_iter(text.split_whitespace()).join(" ");
    assert!(unwrapped.contains(row.advice), "{text}");

    let mut delivered = (row.follow)(&mut scene, &text);
    delivered.sort_unstable();
    assert_eq!(delivered, Vec::from_iter(row.delivers.clone()));
}

/// Returns the part of `text` after the first `start`, up to the next `end`.
#[track_caller]
fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    let (_, rest) = text.split_once(start).expect(text);
    rest.split_once(end).expect(rest).0
}
