//! Recognises the comments of a table, and splits its other lines into cells.

use std::io::Cursor;

use csv::{Position, Reader, ReaderBuilder, StringRecord};

use crate::cli::files::table_cell::is_number;
use crate::cli::files::table_header::has_column;

pub(super) const SEPARATORS: [char; 3] = [',', ';', '\t'];

/// Maximum number of cells in a row, as in Excel.
const MAX_CELLS: usize = 16_384;

/// A line with at least one filled cell. A quoted cell can continue in the next lines.
#[derive(Debug)]
pub(super) struct TableLine {
    /// Counts from 1.
    pub(super) number: usize,
    /// Without the spaces around each cell, and without the empty cells at the end.
    pub(super) cells: Vec<String>,
}

impl TableLine {
    /// Splits a text, and skips blank lines and unquoted comments. An error has the number of its line.
    pub(super) fn split(
        text: &str,
        separator: char,
    ) -> impl Iterator<Item = Result<Self, (usize, String)>> {
        let lines = text.lines().map(move |it| without_comment(it, separator));
        // Only an unclosed quote makes the reader consume the empty line that we append.
        let csv = String::from_iter(lines.clone().chain([""]).flat_map(|line| [line, "\n"]));
        let mut reader = ReaderBuilder::new()
            .delimiter(u8::try_from(separator).unwrap_or(b','))
            .has_headers(false)
            .flexible(true)
            .from_reader(Cursor::new(csv));
        let mut next_start = 0;
        (1..).zip(lines).filter_map(move |(number, line)| {
            let start = next_start;
            next_start += line.len() as u64 + 1;
            let is_in_quoted_cell = start < reader.position().byte();
            if is_in_quoted_cell {
                return None;
            }
            if let Some(cells) = numbered_header(line, separator) {
                return Some(Ok(Self { number, cells }));
            }
            if is_ignored(line) {
                return None;
            }
            match read_cells(&mut reader, start) {
                Ok(cells) if cells.is_empty() => None,
                Ok(cells) => Some(Ok(Self { number, cells })),
                Err(reason) => Some(Err((number, reason))),
            }
        })
    }

    /// Returns the number of empty cells at the left: 2 for `,,a,0,10`.
    pub(super) fn margin(&self) -> usize {
        self.cells.iter().take_while(|it| it.is_empty()).count()
    }

    pub(super) fn filled_cells(&self) -> usize {
        self.cells.iter().filter(|it| !it.is_empty()).count()
    }

    pub(super) fn numbers(&self) -> usize {
        self.cells.iter().filter(|it| is_number(it)).count()
    }

    /// Returns whether the first filled cell starts with `#`. A spreadsheet can quote or indent a comment.
    pub(super) fn starts_with_hash(&self) -> bool {
        let first = self.cells.get(self.margin());
        first.is_some_and(|it| it.starts_with('#'))
    }
}

/// Reads the record at the byte `start`. The reader must not see a comment, whose quotes could hide the next rows.
fn read_cells(reader: &mut Reader<Cursor<String>>, start: u64) -> Result<Vec<String>, String> {
    let mut position = Position::new();
    position.set_byte(start);
    let mut record = StringRecord::new();
    let result = reader.seek(position);
    let result = result.and_then(|()| reader.read_record(&mut record));
    result.map_err(|error| error.to_string())?;
    if record.len() > MAX_CELLS {
        return Err(format!(
            "more than {MAX_CELLS} cells; write one row per line"
        ));
    }
    // A note can have several lines. But a stray quote would hide all rows up to the next quote, or to the end.
    let is_row = |line: &str| {
        line.split(SEPARATORS)
            .filter(|it| is_number(it.trim()))
            .count()
            > 1
    };
    let hides_row = record.iter().any(|it| it.lines().skip(1).any(is_row));
    let is_unclosed = reader.position().byte() == reader.get_ref().get_ref().len() as u64;
    if hides_row || is_unclosed {
        return Err("unclosed quote; keep each row on one line".into());
    }
    let mut cells = Vec::from_iter(record.iter().map(|it| unquote(it).to_owned()));
    while cells.pop_if(|cell| cell.is_empty()).is_some() {}
    Ok(cells)
}

/// Returns the cells of a header such as `#,topic,partition,offset`, with an empty cell in place of `#`.
///
/// That column numbers the rows. If the header counted as a comment, the row `1,orders,0,10` would reset the group `1`.
fn numbered_header(line: &str, separator: char) -> Option<Vec<String>> {
    let cells = line.split(separator).map(unquote);
    if cells.clone().find(|it| !it.is_empty()) != Some("#") {
        return None;
    }
    let names = cells
        .take(MAX_CELLS)
        .map(|it| if it == "#" { "" } else { it });
    let mut names = Vec::from_iter(names.map(str::to_owned));
    while names.pop_if(|name| name.is_empty()).is_some() {}
    (has_column("topic", &names) && has_column("partition", &names)).then_some(names)
}

/// Returns whether the line is blank, a comment, or Excel's `sep=;`.
pub(super) fn is_ignored(line: &str) -> bool {
    let line = line.trim();
    // Other spreadsheets keep the hint as a cell, and save it with quotes or with the empty cells of its row.
    let is_hint = line.trim_matches(|it| it == '"' || SEPARATORS.contains(&it)) == "sep=";
    line.is_empty() || line.starts_with('#') || is_hint
}

/// Returns the first cell if it is the result of a failed formula, which would pass for a comment.
///
/// Each language has its own names, so we test the form: `#REF!`, `#NAME?` or `#N/A`, without small letters or spaces.
pub(super) fn spreadsheet_error(line: &str) -> Option<&str> {
    let mut cells = line.split(SEPARATORS).map(unquote);
    let cell = cells.find(|it| !it.is_empty())?;
    let name = cell.strip_prefix('#')?;
    if name.contains(|it: char| it.is_lowercase() || it.is_whitespace()) {
        return None;
    }
    // Two names lack the punctuation.
    let is_error =
        name.ends_with(['!', '?']) || name.contains('/') || matches!(name, "NV" | "GETTING_DATA");
    // A column that is too narrow shows `###`. Without other cells, that is a comment.
    let is_hidden = name.ends_with("##") && cells.any(|it| !it.is_empty());
    (is_error || is_hidden).then_some(cell)
}

/// Removes a comment after a cell with a number, as in `a,0,10 # was 5`. Elsewhere, `#` can be part of a name.
fn without_comment(line: &str, separator: char) -> &str {
    let Some((row, _)) = line.split_once('#') else {
        return line;
    };
    let last = row.trim_end().rsplit_once(separator);
    let follows_number = last.is_some_and(|(_, cell)| is_number(unquote(cell)));
    let is_quoted = row.matches('"').count() % 2 == 1;
    if follows_number && !is_quoted {
        row
    } else {
        line
    }
}

/// Removes spaces, and the quotes that the CSV reader keeps after a space.
fn unquote(cell: &str) -> &str {
    let cell = cell.trim();
    cell.strip_circumfix('"', '"').map_or(cell, str::trim)
}
