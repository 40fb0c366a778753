//! Tables. In a pipe they are whole, and in a terminal they fit its width.
//!
//! A terminal gets the column `ID` as ends that commands accept. A table that is too wide takes these steps until it fits:
//!
//! 1. It wraps long texts.
//! 2. It hides columns, from the right and the state last, and names them below the table.
//! 3. It cuts the names that users paste: the first column, `NAME`, `TASK` and `INSTANCE`.

mod ids;
#[cfg(test)]
mod tests;
mod text;

use std::collections::BTreeSet;
use std::iter;

use unicode_width::UnicodeWidthStr as _;

pub(crate) use ids::pasted;
pub(crate) use text::{cut, wrap};

use crate::terminal;

/// Number of spaces between columns.
const COLUMN_GAP: usize = 2;

/// Width down to which texts are easy to read.
const COMFORTABLE_WIDTH: usize = 20;

/// Width below which no text is wrapped. It holds a figure with its unit.
const MIN_WRAP_WIDTH: usize = 10;

/// Number of lines of a cell beyond which hiding another column is better than wrapping further.
const MAX_CELL_LINES: usize = 3;

/// Width up to which a word of a text stays whole. It holds a time, or an address with its port.
const MAX_WORD_WIDTH: usize = 26;

/// The titles of the columns with names that users paste into commands.
const NAME_TITLES: [&str; 3] = ["NAME", "TASK", "INSTANCE"];

/// The titles of the columns that are hidden last.
const STATE_TITLES: [&str; 2] = ["STATE", "RESULT"];

/// Formats rows as aligned columns below their titles, for the standard output.
pub fn table<const N: usize>(titles: [&str; N], rows: &[[String; N]]) -> String {
    Narrowing::default().table(titles, rows)
}

/// A table's own wishes for a narrow terminal. Columns are given by their titles.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Narrowing<'a> {
    /// The columns to hide, in this order, before the others become hard to read. `ID` stays if the
    /// first column has a name twice.
    pub(crate) hide_first: &'a [&'a str],
    /// The columns whose cells are cut to one line, instead of being wrapped or kept whole.
    pub(crate) cut: &'a [&'a str],
}

/// The way in which a column becomes narrower.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// It is never hidden, and cut only if nothing else helps.
    Name,
    /// Like a name, but shortened first.
    Id,
    Wrapped,
    Cut,
}

/// The degree to which columns become narrower.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Squeeze {
    Comfortable,
    Tight,
    NamesToo,
}

struct Column<'a> {
    title: &'a str,
    cells: Vec<String>,
    kind: Kind,
    width: usize,
}

impl Narrowing<'_> {
    /// Formats a table for the standard output.
    pub(crate) fn table<const N: usize>(self, titles: [&str; N], rows: &[[String; N]]) -> String {
        self.format(titles, rows, terminal::size().map(|it| it.columns))
    }

    fn format<const N: usize>(
        self,
        titles: [&str; N],
        rows: &[[String; N]],
        limit: Option<usize>,
    ) -> String {
        let column = |(index, title)| {
            let cells = rows.iter().filter_map(|row| row.get(index));
            let cells = cells.map(|cell: &String| printable(cell));
            Column::new(title, cells.collect(), self.kind(index, title))
        };
        let mut columns = Vec::from_iter(titles.into_iter().enumerate().map(column));
        for column in columns
            .iter_mut()
            .filter(|it| limit.is_some() && it.kind == Kind::Id)
        {
            ids::shorten(&mut column.cells);
            column.width = widest(column.title, &column.cells);
        }
        let is_too_wide = |limit: &usize| total(columns.iter().map(|it| it.width)) > *limit;
        let Some(limit) = limit.filter(is_too_wide) else {
            return lines(&columns, rows.len());
        };
        let hidden = self.narrow(&mut columns, limit);
        let mut text = lines(&columns, rows.len());
        if !hidden.is_empty() {
            let note = format!("No room for {}: `| cat` shows all.", hidden.join(", "));
            text.extend(wrap(&note, limit).into_iter().flat_map(|it| [it, "\n"]));
        }
        text
    }

    fn kind(self, index: usize, title: &str) -> Kind {
        let is_key = index == 0 && !STATE_TITLES.contains(&title);
        match title {
            _ if self.cut.contains(&title) => Kind::Cut,
            _ if is_key || NAME_TITLES.contains(&title) => Kind::Name,
            "ID" => Kind::Id,
            _ => Kind::Wrapped,
        }
    }

    /// Makes the columns fit. Returns the titles of those that it has removed.
    fn narrow<'a>(self, columns: &mut Vec<Column<'a>>, limit: usize) -> Vec<&'a str> {
        let needs_ids = columns
            .first()
            .is_some_and(|names| BTreeSet::from_iter(&names.cells).len() < names.cells.len());
        let mut hidden = Vec::new();
        while !squeeze(columns, limit, Squeeze::Comfortable) {
            let position = |title: &&str| columns.iter().position(|it| it.title == *title);
            let mut wishes = self
                .hide_first
                .iter()
                .filter(|it| !needs_ids || **it != "ID");
            let wished = wishes.find_map(position);
            if wished.is_none() && squeeze(columns, limit, Squeeze::Tight) {
                break;
            }
            let texts = columns.iter().enumerate();
            let texts = texts.filter(|(_, it)| matches!(it.kind, Kind::Wrapped | Kind::Cut));
            let last = texts.max_by_key(|(index, it)| (!STATE_TITLES.contains(&it.title), *index));
            let Some(index) = wished.or(last.map(|it| it.0)) else {
                squeeze(columns, limit, Squeeze::NamesToo);
                break;
            };
            hidden.insert(0, columns.remove(index).title);
        }
        hidden
    }
}

/// Returns a cell as one line that a terminal only prints. Users choose names and messages.
fn printable(cell: &str) -> String {
    let shown = cell.chars().map(|letter| match letter {
        '\n' | '\t' => ' ',
        // These change the direction of the text.
        '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => char::REPLACEMENT_CHARACTER,
        _ if letter.is_control() => char::REPLACEMENT_CHARACTER,
        _ => letter,
    });
    shown.collect()
}

/// Narrows the widest columns until all fit. Returns `false`, and changes nothing, if they can't.
fn squeeze(columns: &mut [Column<'_>], limit: usize, degree: Squeeze) -> bool {
    let floors = Vec::from_iter(columns.iter().map(|it| it.floor(degree).min(it.width)));
    if total(floors.iter().copied()) > limit {
        return false;
    }
    for (column, floor) in columns.iter_mut().zip(&floors) {
        column.width = column.width.min(limit).max(*floor);
    }
    for _ in limit..total(columns.iter().map(|it| it.width)) {
        let wider = columns.iter_mut().zip(&floors);
        let wider = wider.filter(|(it, floor)| it.width > **floor);
        if let Some((column, _)) = wider.max_by_key(|(it, _)| it.width) {
            column.width -= 1;
        }
    }
    true
}

/// Returns the width of columns with the gaps between them.
fn total(widths: impl Iterator<Item = usize>) -> usize {
    let with_gaps: usize = widths.map(|it| it + COLUMN_GAP).sum();
    with_gaps.saturating_sub(COLUMN_GAP)
}

fn widest(title: &str, cells: &[String]) -> usize {
    let widths = cells.iter().map(|it| it.width());
    widths.fold(title.width(), usize::max)
}

/// Writes the titles and the rows.
fn lines(columns: &[Column<'_>], rows: usize) -> String {
    let mut text = String::new();
    for row in iter::once(None).chain((0..rows).map(Some)) {
        let cells = Vec::from_iter(columns.iter().map(|it| it.lines(row)));
        for number in 0..cells.iter().map(Vec::len).max().unwrap_or(0) {
            let mut line = String::new();
            for (column, cell) in columns.iter().zip(&cells) {
                let part = cell.get(number).map_or("", String::as_str);
                let padding = column.width.saturating_sub(part.width()) + COLUMN_GAP;
                line.push_str(part);
                line.extend(iter::repeat_n(' ', padding));
            }
            text.extend([line.trim_end(), "\n"]);
        }
    }
    text
}

impl<'a> Column<'a> {
    fn new(title: &'a str, cells: Vec<String>, kind: Kind) -> Self {
        Self {
            title,
            width: widest(title, &cells),
            cells,
            kind,
        }
    }

    /// Returns the least width that it can have.
    fn floor(&self, degree: Squeeze) -> usize {
        let wanted = match (self.kind, degree) {
            (_, Squeeze::NamesToo) => return 1,
            (Kind::Name | Kind::Id, _) => self.width,
            (Kind::Cut, Squeeze::Comfortable) => MAX_WORD_WIDTH,
            (Kind::Cut, _) => COMFORTABLE_WIDTH,
            (Kind::Wrapped, _) => {
                let words = self.cells.iter().flat_map(|it| it.split(' '));
                let word = words.map(|it| it.width()).max().unwrap_or(0);
                let text = match degree {
                    Squeeze::Comfortable => COMFORTABLE_WIDTH,
                    _ => (self.width / MAX_CELL_LINES).clamp(MIN_WRAP_WIDTH, COMFORTABLE_WIDTH),
                };
                text.max(word.min(MAX_WORD_WIDTH))
            }
        };
        wanted.max(self.title.width())
    }

    /// Returns the lines of a row's cell, or of the title.
    fn lines(&self, row: Option<usize>) -> Vec<String> {
        let cell = row.and_then(|it| self.cells.get(it));
        let cell = cell.map_or(self.title, String::as_str);
        if cell.width() <= self.width {
            return vec![cell.to_owned()];
        }
        match self.kind {
            Kind::Wrapped if cell.contains(' ') => {
                Vec::from_iter(wrap(cell, self.width).into_iter().map(str::to_owned))
            }
            _ => vec![cut(cell, self.width)],
        }
    }
}
