//! Finds the columns of a table in its header.
//!
//! For the columns `topic,partition,offset`, the header `Partition ID,Topic,Offset,New offset` gives the positions
//! 1, 0 and 3. Two cells name the offset, and the better [`NameMatch`] wins.

use crate::cli::files::table_cell::{excerpt, is_number};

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
const SUFFIXES: [&str; 5] = ["", "id", "name", "no", "number"];

/// Words that mark the column with the new offset. Each is also a name of that column.
const NEW: [&str; 7] = [
    "desired", "moveto", "new", "reset", "resetto", "setto", "target",
];

/// The cell of each column in a row.
pub(super) struct TableHeader<const N: usize> {
    positions: [usize; N],
    /// Number of cells in the header, including those of unknown columns.
    width: usize,
    /// Number of cells at the left that must be empty, in a table without a header.
    margin: usize,
    /// Columns without a name, which could be the group.
    unnamed: Vec<usize>,
}

/// The ways in which a cell can name a column, the best one first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum NameMatch {
    /// `New offset` or `Target`. If the header has such a cell, `Offset` is the old offset.
    New,
    Exact,
    /// `Topic name` or `Current offset`.
    Similar,
    /// `Consumer` for the group.
    Synonym,
}

impl<const N: usize> TableHeader<N> {
    /// Returns the layout of a table without a header, which starts after `margin` empty columns.
    pub(super) fn in_order(margin: usize) -> Self {
        Self {
            positions: std::array::from_fn(|position| margin + position),
            width: margin + N,
            margin,
            unnamed: Vec::new(),
        }
    }

    /// Returns `None` unless the cells name all columns. Fails if two cells fit a column equally well.
    pub(super) fn parse(columns: [&str; N], cells: &[String]) -> Result<Option<Self>, String> {
        if !columns.iter().all(|column| has_column(column, cells)) {
            return Ok(None);
        }
        let mut header = Self::in_order(0);
        header.width = cells.len();
        for (position, column) in header.positions.iter_mut().zip(columns) {
            let best = cells.iter().filter_map(|it| name_match(column, it)).min();
            // If we ignored `New offsets` in a header that also has `Offset`, a reset would write the old offsets.
            let may_be_old = column == "offset" && best != Some(NameMatch::New);
            let mut found = (0..).zip(cells).filter(|(_, cell)| {
                name_match(column, cell) == best || (may_be_old && starts_as_new_offset(cell))
            });
            match (found.next(), found.next()) {
                (Some((_, one)), Some((_, other))) => {
                    let [one, other] = [one, other].map(|it| excerpt(it));
                    return Err(format!(
                        "two columns for the {column}, `{one}` and `{other}`; remove one"
                    ));
                }
                (Some((only, _)), None) => *position = only,
                (None, _) => return Ok(None),
            }
        }
        Ok(Some(header))
    }

    /// Rejects a column that could be the group, in a table that is read without groups.
    ///
    /// If we ignored `Gruppe` in `Gruppe,topic,partition,offset`, the offsets could move another group.
    /// Only columns before the topic are suspect, unless their name means the group.
    /// A column without a name is only recorded here, and `select` checks its cells.
    pub(super) fn exclude_group(&mut self, cells: &[String]) -> Result<(), String> {
        let topic = self.positions.first().copied().unwrap_or_default();
        for (position, name) in cells.iter().enumerate() {
            // The start of the file has no group column, so this is the header of an appended file.
            if name_match("group", name).is_some() {
                return Err("the rows above have no group; split the file".into());
            }
            if position >= topic || self.positions.contains(&position) || is_group_offset(name) {
                continue;
            }
            if !name.is_empty() {
                return Err(unknown_before_topic(&format!("`{}`", excerpt(name))));
            }
            self.unnamed.push(position);
        }
        Ok(())
    }

    /// Returns a warning with the ignored and the used cells of the header. `None` if all are used.
    pub(super) fn warning(&self, cells: &[String]) -> Option<String> {
        let names = |is_used: bool| {
            let cells = (0..).zip(cells).filter(|(position, name)| {
                !name.is_empty() && self.positions.contains(position) == is_used
            });
            excerpt(&Vec::from_iter(cells.map(|(_, name)| format!("`{name}`"))).join(", "))
        };
        let ignored = names(false);
        (!ignored.is_empty()).then(|| format!("ignoring {ignored}; using {}", names(true)))
    }

    /// Returns the cells of the columns. Rejects further cells, which a comma in a number would cause.
    pub(super) fn select<'a>(
        &self,
        cells: &'a [String],
        format: &str,
    ) -> Result<[&'a str; N], String> {
        if cells.iter().take(self.margin).any(|it| !it.is_empty()) {
            return Err(format!(
                "a cell to the left of the table; start all rows in one column, or add the header {format}"
            ));
        }
        let count = cells.len().saturating_sub(self.margin);
        if cells.len() > self.width {
            return Err(format!(
                "{count} cells for {} columns; remove the others, or name them in a header with {format}",
                self.width - self.margin
            ));
        }
        if count < N {
            return Err(format!(
                "only {count} of {N} cells; expected {format}, or # before a comment"
            ));
        }
        let cell = |position: usize| cells.get(position).map_or("", String::as_str);
        // Data frames number their rows in a column without a name.
        let mut unnamed = self.unnamed.iter().map(|it| cell(*it));
        if let Some(text) = unnamed.find(|it| !it.is_empty() && !is_number(it)) {
            return Err(unknown_before_topic(&format!("with `{}`", excerpt(text))));
        }
        let selected = self.positions.map(cell);
        if selected.iter().any(|it| it.contains('\n')) {
            return Err(format!("a line break in a cell of {format}; remove it"));
        }
        Ok(selected)
    }
}

/// Returns whether one of the cells names the column.
pub(super) fn has_column(column: &str, cells: &[String]) -> bool {
    cells.iter().any(|it| name_match(column, it).is_some())
}

/// Compares a cell with the name of a column, ignoring case, spaces and punctuation.
fn name_match(column: &str, cell: &str) -> Option<NameMatch> {
    // In ISO 8859-1, the no-break space is an undecodable byte. It must not hide a column such as `New offset`.
    let cell = cell.replace(char::REPLACEMENT_CHARACTER, "");
    if !cell.trim_start().starts_with(char::is_alphabetic) {
        return None;
    }
    let letters = normalized(&cell);
    // `start` and `end` are the offsets in a file of `--ranges`.
    let is_offset = matches!(column, "offset" | "start" | "end");
    // For the column `offset`, the cell `Current offset` has "current" before the name, and "" after it.
    if let Some((before, after)) = letters.split_once(column) {
        if before.is_empty() && after.is_empty() {
            return Some(NameMatch::Exact);
        }
        // As in `New start offset` and `Offset (new)`.
        let starts_with_new = NEW.contains(&before) && matches!(after, "" | "offset");
        let ends_with_new = before.is_empty() && NEW.contains(&after);
        if is_offset && (starts_with_new || ends_with_new) {
            return Some(NameMatch::New);
        }
        // `Start offset` names the start, but `Group offset` does not name the group.
        let is_suffix = SUFFIXES.contains(&after) || (is_offset && after == "offset");
        if PREFIXES.contains(&before) && is_suffix {
            return Some(NameMatch::Similar);
        }
    }
    match (column, letters.as_str()) {
        ("offset", word) if NEW.contains(&word) => Some(NameMatch::New),
        ("group", "groups" | "consumergroups") => Some(NameMatch::Similar),
        ("group", "consumer" | "consumers") => Some(NameMatch::Synonym),
        _ => None,
    }
}

/// Returns whether the cell is like `Group offset`. Such a column has old offsets, so it cannot be the group.
fn is_group_offset(cell: &str) -> bool {
    normalized(cell).ends_with("groupoffset")
}

/// Returns whether the cell is like `New offset`, with any text after it.
fn starts_as_new_offset(cell: &str) -> bool {
    normalized(cell)
        .split_once("offset")
        .is_some_and(|(before, _)| NEW.contains(&before))
}

fn normalized(cell: &str) -> String {
    let mut letters = cell.to_ascii_lowercase();
    letters.retain(|it| !it.is_whitespace() && !"-._()".contains(it));
    letters
}

fn unknown_before_topic(column: &str) -> String {
    format!(
        "unknown column {column} before the topic; name it `group` if it is the group, or remove it"
    )
}
