//! Reads a table as editors and spreadsheets save it.

use std::cmp::Reverse;
use std::fmt::Display;
use std::fs::File;
use std::io;
use std::io::Read;
use std::path::Path;

use csv::{ReaderBuilder, StringRecord};
use kafka_zk_consumer::decode_text;

use crate::cli::exit_error::ExitError;
use crate::cli::printable::printable;

/// Maximum size of a file, in MiB.
const LARGEST: usize = 16;

/// Maximum number of characters that an error quotes from a file.
const QUOTED: usize = 100;

pub(super) const SEPARATORS: [char; 3] = [',', ';', '\t'];

/// Words that a header can have before and after the name of a column.
const PREFIXES: [&str; 7] = [
    "",
    "committed",
    "consumer",
    "current",
    "kafka",
    "new",
    "target",
];
const SUFFIXES: [&str; 6] = ["", "id", "name", "no", "number", "offset"];

/// The text of a table with at least one column of numbers, which distinguishes its rows from a header.
#[derive(Debug)]
pub(crate) struct TextTable {
    /// The name of the file in errors.
    name: String,
    /// Has only `\n` as line ends.
    text: String,
}

/// The cell of each column in a row.
struct ColumnLayout<const N: usize> {
    positions: [usize; N],
    /// Number of cells in the header, including those of unknown columns.
    width: usize,
}

impl TextTable {
    /// Reads a file, or standard input for `-`.
    pub(crate) fn read(path: &Path) -> Result<Self, ExitError> {
        let (name, bytes) = match path.to_str() {
            Some("-") => ("standard input".into(), read_limited(io::stdin())),
            _ => (
                path.to_string_lossy(),
                File::open(path).and_then(read_limited),
            ),
        };
        let bytes = bytes.map_err(|error| ExitError::Usage(format!("{name}: {error}")))?;
        let table = Self::decode(&name, &bytes);
        if bytes.len() > LARGEST << 20 {
            let reason = format!("the file is larger than {LARGEST} MiB; split it");
            return Err(table.error(table.text.lines().count(), reason));
        }
        Ok(table)
    }

    pub(super) fn decode(name: &str, bytes: &[u8]) -> Self {
        Self {
            name: name.to_owned(),
            text: decode_text(bytes),
        }
    }

    /// Returns whether the table has the first of `columns`, which is optional.
    ///
    /// The header decides, or else the number of cells in the first row.
    pub(crate) fn has_first_column(&self, columns: &[&str]) -> Result<bool, ExitError> {
        let mut has_all = None;
        self.visit(|_, cells| {
            let names = |column: &&str| position_of(column, cells).is_some();
            if has_all.is_none() && columns.iter().skip(1).all(names) {
                has_all = Some(columns.iter().all(names));
            } else if has_all.is_none() && !is_title(cells) {
                has_all = Some(cells.len() >= columns.len());
            }
            Ok(())
        })?;
        Ok(has_all == Some(true))
    }

    /// Converts each row with `parse`, which receives the line number and the cells of `columns`.
    ///
    /// A header can reorder the columns and add others. Skips comments, empty rows, and titles above the table.
    /// Fails without any header or row, because a failed export leaves such a file.
    pub(crate) fn rows<const N: usize, T>(
        &self,
        columns: [&str; N],
        mut parse: impl FnMut(usize, [&str; N]) -> Result<T, String>,
    ) -> Result<Vec<T>, ExitError> {
        let format = columns.join(",");
        let mut layout = None;
        let mut title = None;
        let mut rows = Vec::new();
        self.visit(|line, cells| {
            if let Some(header) = ColumnLayout::of_header(columns, cells) {
                layout = Some(header);
            } else if layout.is_none() && is_title(cells) {
                title = Some((line, cells.len()));
            } else {
                if let (None, Some((line, width))) = (&layout, title) {
                    self.check_title(line, width >= N, &format)?;
                }
                let layout = layout.get_or_insert_with(ColumnLayout::in_order);
                let row = layout.select(cells, &format);
                let row = row.and_then(|cells| parse(line, cells));
                rows.push(row.map_err(|reason| self.error(line, reason))?);
            }
            Ok(())
        })?;
        match (layout, title) {
            (Some(_), _) => Ok(rows),
            (None, Some((line, _))) => Err(self.error(line, format!("expected {format}"))),
            (None, None) => Err(ExitError::Usage(format!(
                "{}: the file is empty; a table without rows needs the header {format}",
                self.name
            ))),
        }
    }

    /// Returns the name of the file in errors.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Returns an error that names the file and quotes a line. Lines count from 1.
    pub(crate) fn error(&self, line: usize, reason: impl Display) -> ExitError {
        ExitError::Usage(self.locate(line, reason))
    }

    /// Returns the text of an [`error`](Self::error).
    pub(crate) fn locate(&self, line: usize, reason: impl Display) -> String {
        let text = self.text.lines().nth(line.saturating_sub(1));
        let text = excerpt(&text.unwrap_or_default().replace('\t', " "));
        format!("{}, line {line}: {reason}\n  {text}", self.name)
    }

    /// Handles text directly above the first row. Unknown column names could mean another order or a count.
    pub(super) fn check_title(
        &self,
        line: usize,
        is_header: bool,
        format: &str,
    ) -> Result<(), ExitError> {
        if is_header {
            return Err(self.error(line, format!("unknown header; name the columns {format}")));
        }
        log::warn!("{}, line {line}: skipped as a title", self.name);
        Ok(())
    }

    /// Passes the number and the cells of each line to `on_line`, without empty cells at the end.
    fn visit(
        &self,
        mut on_line: impl FnMut(usize, &[&str]) -> Result<(), ExitError>,
    ) -> Result<(), ExitError> {
        let lines = self.lines().map(|(_, line)| without_comment(line));
        let text: String = lines.flat_map(|line| [line, "\n"]).collect();
        let mut reader = ReaderBuilder::new()
            .delimiter(u8::try_from(self.separator()).unwrap_or(b','))
            .has_headers(false)
            .flexible(true)
            .from_reader(text.as_bytes());
        let mut record = StringRecord::new();
        for (line, _) in self.lines() {
            let result = reader.read_record(&mut record);
            result.map_err(|error| self.error(line, error))?;
            // A stray quote would hide all rows up to the next one.
            if record.as_slice().contains('\n') {
                return Err(self.error(line, "unclosed quote; keep each row on one line"));
            }
            let mut cells: Vec<&str> = record.iter().map(unquote).collect();
            while cells.pop_if(|cell| cell.is_empty()).is_some() {}
            match cells.first() {
                Some(cell) if !cell.starts_with('#') => on_line(line, &cells)?,
                // Kafka puts a name such as `#1` in quotes, and a spreadsheet does so with some comments.
                Some(_) if cells.iter().any(|cell| is_number(cell)) => {
                    log::warn!("{}, line {line}: skipped as a comment", self.name);
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Returns the lines with their numbers, except for blank ones, comments, and Excel's `sep=;`.
    pub(super) fn lines(&self) -> impl Iterator<Item = (usize, &str)> {
        (1..).zip(self.text.lines()).filter(|(_, line)| {
            let line = line.trim();
            let is_hint = line.starts_with("sep=") && line.len() <= "sep=;".len();
            !line.is_empty() && !line.starts_with('#') && !is_hint
        })
    }

    /// Returns the separator that prevails in most lines.
    fn separator(&self) -> char {
        let mut counts = SEPARATORS.map(|separator| (separator, 0_usize));
        for found in self.lines().filter_map(|(_, line)| separator_of(line)) {
            let counts = counts.iter_mut().filter(|(it, _)| *it == found);
            counts.for_each(|(_, count)| *count += 1);
        }
        let most = counts.into_iter().rev().max_by_key(|(_, count)| *count);
        most.map_or(',', |(separator, _)| separator)
    }
}

impl<const N: usize> ColumnLayout<N> {
    fn in_order() -> Self {
        Self {
            positions: std::array::from_fn(|position| position),
            width: N,
        }
    }

    /// Returns `None` unless the cells name all columns.
    fn of_header(columns: [&str; N], cells: &[&str]) -> Option<Self> {
        let mut positions = [0; N];
        for (position, column) in positions.iter_mut().zip(columns) {
            *position = position_of(column, cells)?;
        }
        let width = cells.len();
        Some(Self { positions, width })
    }

    /// Returns the cells of the columns. Rejects further cells, which a comma in a number would cause.
    fn select<'a>(&self, cells: &[&'a str], format: &str) -> Result<[&'a str; N], String> {
        let count = cells.len();
        if count > self.width {
            return Err(format!(
                "{count} cells for {} columns; remove the others, or name them in a header with {format}",
                self.width
            ));
        }
        if count < N {
            return Err(format!(
                "only {count} of {N} cells; expected {format}, or # before a comment"
            ));
        }
        let cell = |position: usize| cells.get(position).copied().unwrap_or_default();
        Ok(self.positions.map(cell))
    }
}

/// Parses a cell as a whole number from 0. Rejects `1.000`, whose point can separate thousands.
pub(crate) fn whole_number<T: TryFrom<u64>>(column: &str, cell: &str) -> Result<T, String> {
    let digits = cell.strip_suffix(".0").or(cell.strip_suffix(".00"));
    let digits = digits.unwrap_or(cell);
    let digits = digits.strip_prefix('+').unwrap_or(digits);
    let cell = || excerpt(cell);
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(format!(
            "{column} is `{}`; write a whole number from 0, in digits only",
            cell()
        ));
    }
    let number = digits.parse::<u64>().ok();
    let number = number.and_then(|number| T::try_from(number).ok());
    number.ok_or_else(|| format!("{column} {} is too large", cell()))
}

/// Reads one byte more than the limit, if there is one.
fn read_limited(source: impl Read) -> io::Result<Vec<u8>> {
    let limit = u64::try_from(LARGEST << 20).unwrap_or_default();
    let mut bytes = Vec::new();
    source.take(limit + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Removes blanks, and the quotes that the CSV reader keeps after a blank.
fn unquote(cell: &str) -> &str {
    let cell = cell.trim();
    let inner = cell.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
    inner.map_or(cell, str::trim)
}

/// Returns the most frequent separator outside quotes, or the first of equally frequent ones.
fn separator_of(line: &str) -> Option<char> {
    let parts = without_comment(line).trim().split('"').step_by(2);
    let characters = || parts.clone().flat_map(str::chars);
    let ranks = SEPARATORS.into_iter().filter_map(|separator| {
        let first = characters().position(|it| it == separator)?;
        let count = characters().filter(|it| *it == separator).count();
        Some((count, Reverse(first), separator))
    });
    ranks.max().map(|(.., separator)| separator)
}

/// Removes a comment after a cell with a number. Elsewhere, `#` can be part of a name.
fn without_comment(line: &str) -> &str {
    let Some((row, _)) = line.split_once('#') else {
        return line;
    };
    let last = row.trim_end().rsplit_once(SEPARATORS);
    let follows_number = last.is_some_and(|(_, cell)| is_number(unquote(cell)));
    if follows_number && row.matches('"').count() % 2 == 0 {
        row
    } else {
        line
    }
}

/// Returns the cell of a header with the name of `column`, or else the only one with a name like `NEW-OFFSET`.
fn position_of(column: &str, cells: &[&str]) -> Option<usize> {
    let is_similar = |cell: &str| {
        let letters = cell.to_ascii_lowercase().replace([' ', '-', '.', '_'], "");
        let rest = letters.split_once(column);
        rest.is_some_and(|(before, after)| PREFIXES.contains(&before) && SUFFIXES.contains(&after))
    };
    let exact = cells.iter().position(|it| it.eq_ignore_ascii_case(column));
    exact.or_else(|| {
        let mut similar = (0..).zip(cells).filter(|(_, cell)| is_similar(cell));
        let (position, _) = similar.next()?;
        similar.next().is_none().then_some(position)
    })
}

/// Returns whether the cells are text, and not a row with a missing cell or a wrong separator.
pub(super) fn is_title(cells: &[&str]) -> bool {
    let is_break = |it: char| it.is_whitespace() || SEPARATORS.contains(&it) || "\"|".contains(it);
    let words = cells.iter().flat_map(|cell| cell.split(is_break));
    let numbers = words.filter(|word| !word.is_empty()).map(is_number);
    let has_pair = numbers
        .clone()
        .zip(numbers.skip(1))
        .any(|(one, next)| one && next);
    !has_pair && !cells.iter().any(|cell| is_number(cell))
}

fn is_number(word: &str) -> bool {
    word.parse().is_ok_and(f64::is_finite)
}

pub(super) fn excerpt(text: &str) -> String {
    match text.char_indices().nth(QUOTED) {
        Some((end, _)) => format!("{}...", printable(text.get(..end).unwrap_or_default())),
        None => printable(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLEAN: &str = "a,0,10\nb,1,20\n";

    fn parse(bytes: &[u8]) -> Result<Vec<(String, u8, i64)>, String> {
        let table = TextTable::decode("f.csv", bytes);
        let rows = table.rows(["topic", "partition", "offset"], |_, [a, b, c]| {
            let (b, c) = (whole_number("partition", b)?, whole_number("offset", c)?);
            Ok((a.to_owned(), b, c))
        });
        rows.map_err(|error| error.text().to_owned())
    }

    #[test]
    fn reads_common_layouts_like_the_clean_file() {
        let clean = vec![("a".into(), 0, 10), ("b".into(), 1, 20)];
        for text in [
            CLEAN,
            "a,0,10\r\nb,1,20",
            "a,0,10\rb,1,20\r",
            "\u{feff}a,0,10\n\u{feff}b,1,20\n",
            "a;0;10\nb;1;20\n",
            "sep=;\na;0;10\nb;1;20\n",
            "a\t0\t10\t\nb\t1\t20\t\n",
            "\"a\",\"0\",\"10\"\n \"b\", \"1\" ,\t\"20\" \n",
            "\n a ,\u{a0}0, 10.0\n \n,,\nb,1,20,\n,,\n",
            "# a \"note; 1; 2\na,0,10\n  # b,9,9\n\"# one, two\",,\nb,1,20\n",
            "a,0.0,10.0\nb,1.0,20.0\n",
            "Offsets of 2026-12-24\na,0,10\nb,1,20\n",
            "Offsets of 24 Dec 2026\na,0,10 # was 5, or 6\nb,1,+20\t#\n",
            "Topic name,partition_id,NEW-OFFSET\na,0,10\nb,1,20\n",
            "topic,partition,current offset,offset\na,0,5,10\nb,1,5,20\n",
            "Report, final;;\n;;\nTopic ;PARTITION;offset\na;0;10\nb;1;20\n",
            "offset,note,topic,partition\n10,\"x, y\",a,0\n20,,b,1\n",
            "topic,partition,offset\na,0,10\ntopic,partition,offset\nb,1,20\n",
        ] {
            assert_eq!(parse(text.as_bytes()), Ok(clean.clone()), "{text:?}");
        }
    }

    #[test]
    fn reads_utf_16_and_comments_in_any_encoding() {
        let clean = parse(CLEAN.as_bytes()).unwrap();
        for text in [CLEAN.to_owned(), format!("\u{feff}{CLEAN}")] {
            for unit in [u16::to_le_bytes, u16::to_be_bytes] {
                let bytes: Vec<u8> = text.encode_utf16().flat_map(unit).collect();
                assert_eq!(parse(&bytes).unwrap(), clean, "{bytes:?}");
            }
        }
        let latin_1 = [b"# caf\xe9\n", CLEAN.as_bytes()].concat();
        assert_eq!(parse(&latin_1).unwrap(), clean);
    }

    #[test]
    fn a_table_without_rows_needs_a_header() {
        assert_eq!(parse(b"topic,partition,offset\n"), Ok(Vec::new()));
        for text in ["", "\n# nothing\n"] {
            let error = parse(text.as_bytes()).unwrap_err();
            assert!(error.starts_with("f.csv: the file is empty"), "{error}");
        }
    }

    #[test]
    fn rejects_ambiguous_rows_with_their_line() {
        for (text, start) in [
            ("# note\r\n\r\na,0,1,000", "line 3: 4 cells for 3 columns"),
            ("a;0;1.000", "line 1: offset is `1.000`"),
            ("a;0;1,000", "line 1: offset is `1,000`"),
            ("a,0,1.2E+07", "line 1: offset is `1.2E+07`"),
            ("a,-1,0", "line 1: partition is `-1`"),
            ("a,,0", "line 1: partition is ``"),
            ("a,256,0", "line 1: partition 256 is too large"),
            ("a,0\nb,1,20", "line 1: only 2 of 3 cells"),
            ("a 0 10\nb,1,20", "line 1: only 1 of 3 cells"),
            ("a;0;10\nb,1,20\nc,1,20", "line 1: only 1 of 3 cells"),
            ("a,0,10\nthe end", "line 2: only 1 of 3 cells"),
            ("a,0,10 b,1,20", "line 1: 5 cells"),
            ("topic,partition,lag\na,0,10", "line 1: unknown header"),
            (
                "topic,partition,new-offset,current-offset\na,0,1,2",
                "line 1: unknown header",
            ),
            ("access denied", "line 1: expected topic,partition,offset"),
            (
                "topic,partition,offset,note\na,0,10,\"x\nb,1,20,y\"",
                "line 2: unclosed quote",
            ),
        ] {
            let error = parse(text.as_bytes()).unwrap_err();
            assert!(error.starts_with(&format!("f.csv, {start}")), "{error}");
        }
    }

    #[test]
    fn an_error_quotes_the_start_of_its_line() {
        let line = format!("\u{1b}{},0,x", "a".repeat(500));
        let error = parse(format!("{CLEAN}{line}").as_bytes()).unwrap_err();
        let quoted = format!("\n  %1B{}...", "a".repeat(QUOTED - 1));
        assert!(error.ends_with(&quoted), "{error}");
    }
}
