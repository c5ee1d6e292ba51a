//! Distinguishes the lines of a table: rows, titles, comments and errors of a spreadsheet.

use std::cmp::Reverse;

use crate::cli::printable::printable;

/// Maximum number of characters that an error quotes from a file.
const MAX_EXCERPT_CHARS: usize = 100;

pub(super) const SEPARATORS: [char; 3] = [',', ';', '\t'];

/// Replaces a line break inside a quoted cell.
pub(super) const CELL_BREAK: char = '\u{b}';

const SPREADSHEET_ERRORS: &str = "N/A NV N/D REF! NAME? VALUE! DIV/0! NUM! NULL! SPILL! CALC! ERROR! \
                                  FIELD! BLOCKED! BUSY! CONNECT! UNKNOWN! GETTING_DATA BEZUG! WERT!";

const MONTHS: &str =
    "january february march april may june july august september october november december";

/// Moves each row with a line break in a quoted cell to one line. Later rows keep their line numbers.
pub(super) fn join_quoted_lines(text: &str) -> String {
    let mut joined = String::with_capacity(text.len());
    let mut lines = text.split('\n');
    while let Some(line) = lines.next() {
        joined.push_str(line);
        let is_open =
            has_odd_quotes(without_comment(line)) && !line.trim_start().starts_with(['#', '/']);
        let count = is_open.then(|| lines_of_cell(lines.clone())).flatten();
        for rest in lines.by_ref().take(count.unwrap_or(0)) {
            joined.push(CELL_BREAK);
            joined.push_str(rest);
        }
        joined.extend(std::iter::repeat_n('\n', count.unwrap_or(0) + 1));
    }
    joined.pop();
    joined
}

/// Counts the lines up to a closing quote. `None` if one looks like a row, which a stray quote would hide.
fn lines_of_cell<'a>(lines: impl Iterator<Item = &'a str>) -> Option<usize> {
    let is_row = |line: &str| {
        let inside = line.split('"').next().unwrap_or_default();
        let numbers = inside.split(SEPARATORS).filter(|it| is_number(it.trim()));
        numbers.count() > 1 || line.contains("/offsets/")
    };
    let mut lines = lines.take_while(|line| !is_row(line));
    lines.position(has_odd_quotes).map(|index| index + 1)
}

fn has_odd_quotes(text: &str) -> bool {
    text.matches('"').count() % 2 == 1
}

/// Returns the first cell if it is the result of a failed formula, which would pass for a comment.
pub(super) fn spreadsheet_error(line: &str) -> Option<&str> {
    let mut cells = line.split(SEPARATORS).map(unquote);
    let cell = cells.find(|it| !it.is_empty())?;
    let name = cell.strip_prefix('#')?;
    // Each language has its own names, and a column that is too narrow shows `###`.
    let is_similar = !name.contains(|it: char| it.is_lowercase() || it.is_whitespace())
        && (name.ends_with(['!', '?']) || name.contains('/') || name.ends_with("##"));
    let is_known = SPREADSHEET_ERRORS.split(' ').any(|it| it == name);
    let is_in_row = cells.any(|it| is_number(it) || it == cell);
    (is_known || is_similar && is_in_row).then_some(cell)
}

/// Removes blanks, and the quotes that the CSV reader keeps after a blank.
pub(super) fn unquote(cell: &str) -> &str {
    let cell = cell.trim();
    let inner = cell.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
    inner.map_or(cell, str::trim)
}

/// Returns the most frequent separator outside quotes, or the first of equally frequent ones.
pub(super) fn separator_of(line: &str) -> Option<char> {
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
pub(super) fn without_comment(line: &str) -> &str {
    let Some((row, _)) = line.split_once('#') else {
        return line;
    };
    let last = row.trim_end().rsplit_once(SEPARATORS);
    let follows_number = last.is_some_and(|(_, cell)| is_number(unquote(cell)));
    if follows_number && !has_odd_quotes(row) {
        row
    } else {
        line
    }
}

/// Returns whether the cells are text, and not an entry with a typo, a missing cell or a wrong separator.
pub(super) fn is_title(cells: &[&str]) -> bool {
    let numbers = words(cells).map(is_number);
    let has_pair = numbers
        .clone()
        .zip(numbers.skip(1))
        .any(|(one, next)| one && next);
    let has_numbers = has_pair || cells.iter().any(|cell| is_number(cell));
    !is_broken_znode(cells) && (!has_numbers || has_date(cells))
}

/// Returns whether the cells have a month, and a year as their only number, as in `Offsets, 24 Dec, 2026`.
pub(super) fn has_date(cells: &[&str]) -> bool {
    let is_year = |word: &str| word.parse().is_ok_and(|it: u16| (1970..2200).contains(&it));
    let is_month = |word: &str| {
        let word = word.trim_end_matches('.').to_ascii_lowercase();
        word.len() >= 3 && MONTHS.split(' ').any(|it| it.starts_with(&word))
    };
    let parts = cells.iter().flat_map(|it| it.split(SEPARATORS));
    let mut numbers = parts.map(str::trim).filter(|it| is_number(it));
    numbers.next().is_none_or(is_year)
        && numbers.next().is_none()
        && words(cells).any(is_year)
        && words(cells).skip(1).any(is_month)
}

/// Returns whether the cells start or end like a line of `ExportZkOffsets`.
fn is_broken_znode(cells: &[&str]) -> bool {
    let last = words(cells).last().unwrap_or_default();
    let has_offset = last.rsplit_once(':').is_some_and(|(_, it)| is_number(it));
    let is_time_of_day =
        words(cells).count() > 2 && last.split(':').all(|it| it.len() == 2 && is_number(it));
    let is_path = words(cells)
        .next()
        .is_some_and(|it| it.starts_with("/consumers/"));
    is_path || has_offset && !is_time_of_day
}

fn words<'a>(cells: &[&'a str]) -> impl Iterator<Item = &'a str> + Clone {
    let is_break = |it: char| it.is_whitespace() || SEPARATORS.contains(&it) || "\"|".contains(it);
    let words = cells.iter().flat_map(move |cell| cell.split(is_break));
    words.filter(|word| !word.is_empty())
}

pub(super) fn is_number(word: &str) -> bool {
    word.parse().is_ok_and(f64::is_finite)
}

pub(super) fn excerpt(text: &str) -> String {
    match text.char_indices().nth(MAX_EXCERPT_CHARS) {
        Some((end, _)) => format!("{}...", printable(text.get(..end).unwrap_or_default())),
        None => printable(text),
    }
}
