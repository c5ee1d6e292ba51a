//! Explains why a run without an end prints nothing.

use std::io::{self, IsTerminal};
use std::time::{Duration, Instant};

use kafka_zk_consumer::ConsumerConnector;
use kafka_zk_consumer::configuration::AutoOffsetReset;
use kafka_zk_consumer::monitoring::{ConnectorState, PartitionStats, StatsSnapshot};

use crate::cli::settings::Settings;
use crate::cli::terminal::status_line::print_status;

/// Time without a message before the report.
const REPORT_DELAY: Duration = Duration::from_secs(1);

/// Reports once that all partitions were read to the end before the first message arrived.
///
/// Without a terminal, it reports only that `--from-beginning` has had no effect.
#[derive(Debug)]
pub(crate) struct WaitReport<'a> {
    settings: &'a Settings,
    is_terminal: bool,
    is_due: bool,
    /// Start of the wait. `None` while there is something to read.
    since: Option<Instant>,
}

impl<'a> WaitReport<'a> {
    pub(crate) fn new(settings: &'a Settings) -> Self {
        let is_terminal = io::stderr().is_terminal();
        Self {
            settings,
            is_terminal,
            is_due: !settings.config.stop_at_end() && (is_terminal || settings.may_ignore_start),
            since: None,
        }
    }

    /// Returns whether a person may be waiting for the report.
    pub(crate) fn is_awaited(&self) -> bool {
        self.is_due && self.is_terminal
    }

    pub(crate) fn update(&mut self, connector: &ConsumerConnector) {
        if !self.is_due {
            return;
        }
        // A short timeout must not hide that the flag has had no effect.
        let is_last =
            self.settings.may_ignore_start && connector.state() == ConnectorState::ShutDown;
        let stats = connector.stats();
        let is_at_end =
            |it: &PartitionStats| it.high_watermark.is_some() && it.consumed == it.high_watermark;
        if stats.messages > 0 {
            self.is_due = false;
        } else if stats.partitions.is_empty() || !stats.partitions.iter().all(is_at_end) {
            self.since = None;
        } else if is_last || self.since.get_or_insert_with(Instant::now).elapsed() >= REPORT_DELAY {
            self.is_due = false;
            if let Some(reason) = self.reason(&stats) {
                print_status(&format!("kzc: waiting for new messages{reason}"));
            }
        }
    }

    fn reason(&self, stats: &StatsSnapshot) -> Option<String> {
        let (config, partitions) = (&self.settings.config, &stats.partitions);
        // A log that retention has emptied starts after offset 0.
        let is_at_start = config.auto_offset_reset() == AutoOffsetReset::Smallest
            && usize::try_from(stats.offset_resets).is_ok_and(|it| it >= partitions.len());
        let has_offsets =
            config.auto_commit_enable() || partitions.iter().any(|it| it.committed.is_some());
        let reason = if is_at_start || partitions.iter().all(|it| it.consumed == Some(0)) {
            "; there are none yet"
        } else if has_offsets && self.settings.has_group {
            let start = match config.auto_offset_reset() {
                AutoOffsetReset::Smallest => "",
                _ => " with --from-beginning",
            };
            return Some(format!(
                "; group {} has offsets, where it continues even with --from-beginning; to read old messages, use \
                 a new --group{start}",
                config.group_id()
            ));
        } else if matches!(
            config.auto_offset_reset(),
            AutoOffsetReset::Largest | AutoOffsetReset::ByDuration(_)
        ) {
            "; --from-beginning also reads old ones"
        } else {
            ""
        };
        self.is_terminal.then(|| reason.to_owned())
    }
}
