//! The format of `--ranges` and `--ranges-out`.

use std::ops::Range;
use std::path::Path;

use kafka_zk_consumer::{Error, TopicPartition};

use crate::cli::exit_error::ExitError;
use crate::cli::files::text_table::{TextTable, whole_number};

const COLUMNS: [&str; 4] = ["topic", "partition", "start", "end"];

/// Maximum number of lines that an error quotes. Two ranges overlap.
const QUOTED_LINES: usize = 2;

/// The ranges of `--ranges`.
#[derive(Debug)]
pub(crate) struct RangesFile {
    table: TextTable,
    rows: Vec<RangeRow>,
}

#[derive(Debug)]
struct RangeRow {
    line: usize,
    partition: TopicPartition,
    range: Range<i64>,
}

impl RangesFile {
    /// Reads a file, or standard input for `-`.
    pub(crate) fn read(path: &Path) -> Result<Self, ExitError> {
        let table = TextTable::read(path)?;
        let rows = table.rows(COLUMNS, false, RangeRow::parse)?;
        Ok(Self { table, rows })
    }

    pub(crate) fn ranges(&self) -> impl Iterator<Item = (TopicPartition, Range<i64>)> {
        let rows = self.rows.iter();
        rows.map(|row| (row.partition.clone(), row.range.clone()))
    }

    /// Adds the file and its lines to an error of the library that rejects a range.
    pub(crate) fn locate(&self, error: &Error) -> ExitError {
        let failure = ExitError::library(error);
        let text = match error {
            Error::InvalidArgument { reason, .. } => reason.clone(),
            _ => failure.text().to_owned(),
        };
        let lines = self.lines_of(error).into_iter().take(QUOTED_LINES);
        let reasons = [text.as_str(), "this is the other range"];
        let located = lines.zip(reasons);
        let located = located.map(|(line, reason)| self.table.locate(line, reason));
        let located = Vec::from_iter(located).join("\n");
        match failure {
            _ if located.is_empty() => failure,
            ExitError::Usage(_) => ExitError::Usage(located),
            _ => ExitError::Runtime(located),
        }
    }

    /// Returns the lines of the ranges that an error names, or the first line of its partition or topic.
    fn lines_of(&self, error: &Error) -> Vec<usize> {
        let first = |fits: &dyn Fn(&RangeRow) -> bool| {
            Vec::from_iter(self.rows.iter().find(|row| fits(row)).map(|row| row.line))
        };
        match error {
            Error::UnknownTopic { topic, .. } | Error::TopicDenied { topic, .. } => {
                first(&|row| row.partition.topic() == topic)
            }
            Error::InvalidArgument { name, reason } if *name == "topic" => {
                first(&|row| reason.contains(&format!("`{}`:", row.partition.topic())))
            }
            Error::InvalidArgument { reason, .. } => {
                let words: Vec<&str> = reason.split([' ', ',', ';', ':']).collect();
                let is_named = |row: &RangeRow| words.contains(&&*row.partition.to_string());
                // A range after the name of the partition is that of the log.
                let ranges = words
                    .split(|word| word.contains('/'))
                    .next()
                    .unwrap_or_default();
                let rows = self.rows.iter().filter(|row| is_named(row));
                let rows = rows.filter(|row| ranges.contains(&&*format!("{:?}", row.range)));
                let lines: Vec<usize> = rows.map(|row| row.line).collect();
                if lines.is_empty() {
                    first(&is_named)
                } else {
                    lines
                }
            }
            _ => Vec::new(),
        }
    }
}

impl RangeRow {
    fn parse(line: usize, [topic, partition, start, end]: [&str; 4]) -> Result<Self, String> {
        let topic = topic.strip_prefix('\'').unwrap_or(topic);
        let partition = TopicPartition::new(topic, whole_number("partition", partition)?);
        let (start, end) = (whole_number("start", start)?, whole_number("end", end)?);
        if end < start {
            return Err(format!(
                "end {end} is before start {start}; the end is the offset after the last message"
            ));
        }
        Ok(Self {
            line,
            partition,
            range: start..end,
        })
    }
}

/// Returns the text of `--ranges-out`. Topic names have no characters that need quotes.
pub(crate) fn format_ranges(ranges: &[(TopicPartition, Range<i64>)]) -> String {
    let mut text = COLUMNS.join(",") + "\n";
    text.extend(ranges.iter().map(|(of, Range { start, end })| {
        // A spreadsheet would take `-a` for a formula. No topic has an apostrophe in its name.
        let mark = if of.topic().starts_with('-') { "'" } else { "" };
        format!("{mark}{},{},{start},{end}\n", of.topic(), of.partition())
    }));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_like_a_formula_is_marked_and_read_back() {
        let ranges = [(TopicPartition::new("-neg", 0), 1..5)];
        let text = format_ranges(&ranges);
        assert!(text.ends_with("\n'-neg,0,1,5\n"), "{text}");
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        assert!(RangesFile::read(file.path()).unwrap().ranges().eq(ranges));
    }
}
