//! Distinguishes the lines of a table: rows, titles, comments and errors of a spreadsheet.
//!
//! A title above the table is skipped. A row with a typo must fail instead, or its partition would be left out.
//! So a line counts as a row if it resembles one:
//!
//! | line | kind | reason |
//! |---|---|---|
//! | `Backup 2 of orders` | title | no cell is a number |
//! | `orders,x,10` | row | a cell is a number |
//! | `orders 0 10` | row | two adjacent words are numbers |
//! | `Offsets, 24 Dec, 2026` | title | the number belongs to a date |
//! | `orders/0:10` | row | it ends like a line of `ExportZkOffsets` |
//! | `Offsets as of 08:30` | title | it ends with a time of day |

use std::cmp::Reverse;

use crate::cli::printable::printable;

/// Maximum number of characters that an error quotes from a file.
const MAX_EXCERPT_CHARS: usize = 100;

pub(super) const SEPARATORS: [char; 3] = [',', ';', '\t'];

/// The vertical tab, by which [`join_quoted_lines`] replaces a line break inside a quoted cell.
pub(super) const CELL_BREAK: char = '\u{b}';

/// The results of failed formulas, without their leading `#`.
const SPREADSHEET_ERRORS: &str = "N/A NV N/D REF! NAME? VALUE! DIV/0! NUM! NULL! SPILL! CALC! ERROR! \
                                  FIELD! BLOCKED! BUSY! CONNECT! UNKNOWN! GETTING_DATA BEZUG! WERT!";

const MONTHS: &str =
    "january february march april may june july august september october november december";

/// Moves each row with a line break in a quoted cell to one line.
///
/// An empty line replaces each joined line, so that errors in later rows have the line numbers of the file.
pub(super) fn join_quoted_lines(text: &str) -> String {
    let mut joined = String::with_capacity(text.len());
    let mut lines = text.split('\n');
    while let Some(line) = lines.next() {
        joined.push_str(line);
        let is_comment_or_znode = line.trim_start().starts_with(['#', '/']);
        let mut continuations = 0;
        if !is_comment_or_znode && has_odd_quotes(without_comment(line)) {
            continuations = lines_of_cell(lines.clone()).unwrap_or(0);
        }
        for rest in lines.by_ref().take(continuations) {
            joined.push(CELL_BREAK);
            joined.push_str(rest);
        }
        joined.extend(std::iter::repeat_n('\n', continuations + 1));
    }
    // No line feed followed the last part of the split.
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
    // Each language has its own names, and a column that is too narrow shows `###`. The comment `#TODO!` looks
    // similar, so an unknown name counts only if another cell is a number or the same error.
    let is_similar = !name.contains(|it: char| it.is_lowercase() || it.is_whitespace())
        && (name.ends_with(['!', '?']) || name.contains('/') || name.ends_with("##"));
    let is_known = SPREADSHEET_ERRORS.split(' ').any(|it| it == name);
    let is_in_row = cells.any(|it| is_number(it) || it == cell);
    (is_known || (is_similar && is_in_row)).then_some(cell)
}

/// Removes blanks, and the quotes that the CSV reader keeps after a blank.
pub(super) fn unquote(cell: &str) -> &str {
    let cell = cell.trim();
    let inner = cell.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
    inner.map_or(cell, str::trim)
}

/// Returns the most frequent separator outside quotes, or the first of equally frequent ones.
pub(super) fn separator_of(line: &str) -> Option<char> {
    let outside_quotes = without_comment(line).trim().split('"').step_by(2);
    let characters = || outside_quotes.clone().flat_map(str::chars);
    let ranks = SEPARATORS.into_iter().filter_map(|separator| {
        let first = characters().position(|it| it == separator)?;
        let count = characters().filter(|it| *it == separator).count();
        Some((count, Reverse(first), separator))
    });
    ranks.max().map(|(.., separator)| separator)
}

/// Removes a comment after a cell with a number, as in `a,0,10 # was 5`. Elsewhere, `#` can be part of a name.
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
    if resembles_znode(cells) {
        return false;
    }
    let mut word_pairs = words(cells).zip(words(cells).skip(1));
    let has_adjacent_numbers = word_pairs.any(|(one, next)| is_number(one) && is_number(next));
    let resembles_row = has_adjacent_numbers || cells.iter().any(|cell| is_number(cell));
    !resembles_row || has_date(cells)
}

/// Returns whether the cells have a month and a year, and no other cell is a number, as in `Offsets, 24 Dec, 2026`.
pub(super) fn has_date(cells: &[&str]) -> bool {
    let is_year = |word: &str| word.parse().is_ok_and(|it: u16| (1970..2200).contains(&it));
    let is_month = |word: &str| {
        let word = word.trim_end_matches('.').to_ascii_lowercase();
        word.len() >= 3 && MONTHS.split(' ').any(|it| it.starts_with(&word))
    };
    let parts = cells.iter().flat_map(|it| it.split(SEPARATORS));
    let mut numbers = parts.map(str::trim).filter(|it| is_number(it));
    let has_no_other_number = numbers.next().is_none_or(is_year) && numbers.next().is_none();
    // The first word is no month, because it can be a topic, as in `may,x,2026`.
    has_no_other_number && words(cells).any(is_year) && words(cells).skip(1).any(is_month)
}

/// Returns whether the cells start or end like `/consumers/g/offsets/orders/0:10`.
fn resembles_znode(cells: &[&str]) -> bool {
    let last = words(cells).last().unwrap_or_default();
    let has_offset = last.rsplit_once(':').is_some_and(|(_, it)| is_number(it));
    let is_time_of_day =
        words(cells).count() > 2 && last.split(':').all(|it| it.len() == 2 && is_number(it));
    let is_path = words(cells)
        .next()
        .is_some_and(|it| it.starts_with("/consumers/"));
    is_path || (has_offset && !is_time_of_day)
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
