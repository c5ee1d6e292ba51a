//! The result of the demo.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

use console::style;

use crate::cli::commands::demo::transcript::fit;
use crate::cli::exit_error::ExitError;

/// Maximum number of lost messages to list.
const LISTED: usize = 10;

/// Counts of messages, with all rebalances and leader changes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Report {
    /// Messages that a broker acknowledged.
    pub(super) written: u64,
    /// Different messages that any member read.
    pub(crate) read: u64,
    /// Numbers of the messages that were acknowledged but never read.
    pub(crate) lost: Vec<usize>,
    /// Repeated deliveries of the same messages.
    pub(crate) repeated: u64,
    /// Second copies, written because an acknowledgement did not arrive.
    pub(super) rewritten: u64,
    /// Messages that were read but never written.
    pub(super) strange: u64,
    /// The error of a member whose thread has died.
    pub(super) failure: Option<String>,
    pub(super) rebalances: Vec<Rebalance>,
    pub(super) leader_changes: Vec<LeaderChange>,
}

#[derive(Clone, Debug)]
pub(super) struct Rebalance {
    pub(super) member: String,
    pub(super) generation: u64,
    pub(super) trigger: String,
    pub(super) partitions: usize,
    pub(super) took: Duration,
}

#[derive(Clone, Debug)]
pub(super) struct LeaderChange {
    cause: String,
    began: Instant,
    pub(super) partitions: usize,
    /// Partitions without a new message so far, each with the first offset that counts as new.
    waiting: BTreeMap<i32, i64>,
    /// Time until a new message was read from each partition. `None` before that.
    pub(super) took: Option<Duration>,
}

impl LeaderChange {
    pub(super) fn new(cause: String, began: Instant, ends: BTreeMap<i32, i64>) -> Self {
        Self {
            cause,
            began,
            partitions: ends.len(),
            waiting: ends,
            took: None,
        }
    }

    pub(super) fn message_read(&mut self, partition: i32, offset: i64) {
        let end = self.waiting.get(&partition);
        if end.is_some_and(|end| *end <= offset) {
            self.waiting.remove(&partition);
            if self.waiting.is_empty() {
                self.took = Some(self.began.elapsed());
            }
        }
    }
}

impl Report {
    /// Returns the lines with the counts of messages.
    pub(super) fn verdict(&self) -> String {
        let lost = match self.lost.len() {
            0 => style(0).green(),
            lost => style(lost).red(),
        };
        let mut text = format!(
            "Verdict\n  written   {}\n  read      {}\n  lost      {lost}\n  repeated  {}\n",
            self.written, self.read, self.repeated
        );
        for (name, count) in [("rewritten", self.rewritten), ("strange", self.strange)] {
            if count > 0 {
                text += &format!("  {name:<9} {count}\n");
            }
        }
        text
    }

    /// Fails if a member has failed, or if messages were lost or never written.
    pub(super) fn check(&self) -> Result<(), ExitError> {
        let reason = if let Some(failure) = &self.failure {
            failure.clone()
        } else if !self.lost.is_empty() {
            let lost = self.lost.iter().take(LISTED).map(usize::to_string);
            let lost = lost.collect::<Vec<_>>().join(", ");
            format!("{} messages lost: {lost} ...", self.lost.len())
        } else if self.strange > 0 {
            format!("{} messages read that were never written", self.strange)
        } else if self.written == 0 {
            String::from("no message was written")
        } else {
            return Ok(());
        };
        Err(ExitError::Runtime(reason))
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.verdict())?;
        writeln!(f, "Rebalances")?;
        for it in &self.rebalances {
            let line = format!(
                "  {:>5} ms  {}, generation {}, {} partitions: {}",
                it.took.as_millis(),
                it.member,
                it.generation,
                it.partitions,
                it.trigger
            );
            writeln!(f, "{}", fit(&line))?;
        }
        writeln!(f, "Leader changes, until new messages were read")?;
        for it in &self.leader_changes {
            match it.took {
                Some(took) => write!(f, "  {:>5} ms", took.as_millis())?,
                None => write!(f, "  not over")?,
            }
            writeln!(f, "  {}, {} partitions", it.cause, it.partitions)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn successful() -> Report {
        Report {
            written: 10,
            read: 10,
            repeated: 2,
            ..Report::default()
        }
    }

    #[test]
    fn fails_for_lost_strange_or_missing_messages() {
        assert!(successful().check().is_ok());
        let lost = Report {
            lost: (0..20).collect(),
            ..successful()
        };
        let failure = lost.check().unwrap_err();
        assert!(failure.text().starts_with("20 messages lost: 0, 1,"));
        let strange = Report {
            strange: 1,
            ..successful()
        };
        assert!(strange.check().is_err());
        assert!(Report::default().check().is_err());
    }

    #[test]
    fn prints_all_counts_in_80_columns() {
        let rebalance = |trigger: String| Rebalance {
            member: String::from("member-1"),
            generation: 2,
            trigger,
            partitions: 4,
            took: Duration::from_millis(31),
        };
        let change = |cause: &str, partitions, took| LeaderChange {
            partitions,
            took,
            ..LeaderChange::new(cause.to_owned(), Instant::now(), BTreeMap::new())
        };
        let killed = Some(Duration::from_millis(1234));
        let report = Report {
            rewritten: 3,
            rebalances: vec![
                rebalance(String::from("members changed")),
                rebalance("the registration changed ".repeat(4)),
            ],
            leader_changes: vec![
                change("broker 1 killed", 2, killed),
                change("leaders moved to broker 1", 1, None),
            ],
            ..successful()
        };
        let text = report.to_string();
        for line in [
            "  written   10\n",
            "  lost      0\n",
            "  repeated  2\n",
            "  rewritten 3\n",
            "     31 ms  member-1, generation 2, 4 partitions: members changed\n",
            "   1234 ms  broker 1 killed, 2 partitions\n",
            "  not over  leaders moved to broker 1, 1 partitions\n",
        ] {
            assert!(text.contains(line), "{text}");
        }
        assert!(text.lines().all(|line| line.len() <= 80), "{text}");
    }
}
