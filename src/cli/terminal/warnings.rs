//! Keeps the warnings of the process, for `--summary-json`.

use parking_lot::Mutex;

/// Maximum number of different warnings. A run without an end could fill the memory.
const MAX_WARNINGS: usize = 1_000;

static WARNINGS: Mutex<Warnings> = Mutex::new(Warnings {
    texts: Vec::new(),
    omitted: 0,
});

/// The first warnings, each once.
#[derive(Clone, Debug, Default)]
pub(crate) struct Warnings {
    pub(crate) texts: Vec<String>,
    /// Number of warnings that had no room.
    pub(crate) omitted: u64,
}

/// Keeps a warning. The log calls this for each one.
pub(crate) fn record(text: &str) {
    WARNINGS.lock().add(text);
}

/// Returns the warnings so far.
pub(crate) fn recorded() -> Warnings {
    WARNINGS.lock().clone()
}

impl Warnings {
    fn add(&mut self, text: &str) {
        if self.texts.iter().any(|it| it == text) {
            return;
        }
        if self.texts.len() < MAX_WARNINGS {
            self.texts.push(text.to_owned());
        } else {
            self.omitted += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_first_warnings_once_and_counts_the_others() {
        let mut warnings = Warnings::default();
        for number in 0..MAX_WARNINGS + 2 {
            warnings.add(&number.to_string());
            warnings.add("0");
        }
        assert_eq!((warnings.texts.len(), warnings.omitted), (MAX_WARNINGS, 2));
    }
}
