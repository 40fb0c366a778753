//! Tables that are filtered, sorted and paged on the server. A page is chosen in linear time, and only
//! its rows are formatted.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;

use askama::Template;
use runtime_core::percent;

use crate::Cell;

/// Number of rows on a page of a table.
const PAGE_ROWS: usize = 50;
/// Number of rows of a table on the overview.
const PREVIEW_ROWS: usize = 10;
/// The filter that lets all states pass.
const ALL: &str = "all";

/// The part of a table that a client asks for.
#[derive(Debug, Clone, Default)]
pub struct Query {
    /// Address of the table's page, without parameters.
    base: String,
    /// Name of the table, if it is not the first on its page.
    section: Option<&'static str>,
    search: String,
    state: Option<String>,
    sort: Option<String>,
    is_descending: Option<bool>,
    /// Counts from 0.
    page: usize,
    is_preview: bool,
}

impl Query {
    /// Reads the parameters `q`, `state`, `sort`, `order` and `page` of the page at `base`.
    pub fn parse<'a>(base: String, parameter: impl Fn(&str) -> Option<&'a str>) -> Self {
        Self::parse_section(base, None, parameter)
    }

    /// Returns the state or group of states that the client has chosen, if any.
    pub(crate) fn state(&self) -> Option<&str> {
        self.state.as_deref().filter(|it| *it != ALL)
    }

    /// Reads the parameters of a further table on a page, such as `schedule_sort`. Its links lead to
    /// the element whose ID is `section`.
    pub fn parse_section<'a>(
        base: String,
        section: Option<&'static str>,
        parameter: impl Fn(&str) -> Option<&'a str>,
    ) -> Self {
        let parameter = |name| parameter(&parameter_name(section, name));
        let page = parameter("page").and_then(|text| text.parse::<usize>().ok());
        Self {
            base,
            section,
            search: parameter("q").unwrap_or_default().trim().to_lowercase(),
            state: parameter("state").map(str::to_owned),
            sort: parameter("sort").map(str::to_owned),
            is_descending: parameter("order").map(|order| order == "desc"),
            page: page.unwrap_or(1).saturating_sub(1),
            is_preview: false,
        }
    }

    /// Asks for the first rows of the table whose page is at `base`.
    pub fn preview(base: String, search: &str, state: &str, sort: &str) -> Self {
        Self {
            base,
            search: search.trim().to_lowercase(),
            state: Some(state.to_owned()),
            sort: Some(sort.to_owned()),
            is_preview: true,
            ..Self::default()
        }
    }

    fn href(&self) -> String {
        let order = self.is_descending.map(|it| if it { "desc" } else { "asc" });
        let page = (self.page > 0).then(|| (self.page + 1).to_string());
        let parameters = [
            ("q", Some(self.search.as_str()).filter(|it| !it.is_empty())),
            ("state", self.state.as_deref()),
            ("sort", self.sort.as_deref()),
            ("order", order),
            ("page", page.as_deref()),
        ];
        let parameters: Vec<_> = parameters
            .into_iter()
            .map(|(name, value)| (parameter_name(self.section, name), value))
            .filter_map(|(name, value)| Some(format!("{name}={}", percent::encode(value?))))
            .collect();
        let fragment = self.section.map(|it| format!("#{it}")).unwrap_or_default();
        format!("{}?{}{fragment}", self.base, parameters.join("&"))
    }

    /// Returns the address of the first page after a change of the query.
    fn href_with(&self, change: impl FnOnce(&mut Self)) -> String {
        let mut changed = Self {
            page: 0,
            ..self.clone()
        };
        change(&mut changed);
        changed.href()
    }
}

fn parameter_name(section: Option<&str>, name: &str) -> String {
    section.map_or_else(|| name.to_owned(), |section| format!("{section}_{name}"))
}

/// The value by which a column sorts a row.
#[derive(Debug, Clone)]
pub enum Key<'a> {
    /// Sorts by bytes.
    Text(&'a str),
    /// A text that the row may have to derive.
    Derived(Cow<'a, str>),
    /// Sorts by components, so that `a-b` doesn't come between `a` and `a/b`.
    Path(&'a str),
    /// `None` comes last in both orders.
    Number(Option<f64>),
}

impl Key<'_> {
    fn compare(&self, other: &Self, is_descending: bool) -> Ordering {
        let order = match (self, other) {
            (Self::Text(a), Self::Text(b)) => a.cmp(b),
            (Self::Derived(a), Self::Derived(b)) => a.cmp(b),
            (Self::Path(a), Self::Path(b)) => a.split('/').cmp(b.split('/')),
            (Self::Number(Some(a)), Self::Number(Some(b))) => a.total_cmp(b),
            _ => return self.is_missing().cmp(&other.is_missing()),
        };
        if is_descending {
            order.reverse()
        } else {
            order
        }
    }

    const fn is_missing(&self) -> bool {
        matches!(self, Self::Number(None))
    }
}

/// The data that cells need besides their row.
#[derive(Debug, Clone, Copy)]
pub struct Frame<'a> {
    /// Address of the master's `/` as seen from the page. Without one, cells have no links.
    pub root: Option<&'a str>,
    /// Time of the response, in seconds since 1970.
    pub now: f64,
}

impl Frame<'_> {
    /// Returns the address of the master's page of an agent, a framework or a task.
    pub fn link(&self, kind: &str, ids: &[&str]) -> Option<String> {
        let ids: Vec<_> = ids.iter().map(|id| percent::encode(id)).collect();
        Some(format!("{}{kind}/{}", self.root?, ids.join("/")))
    }
}

/// A column of a table of `T`.
pub struct Column<T> {
    /// Its value of the parameter `sort`.
    pub name: &'static str,
    /// Its heading. A column of links or buttons has none.
    pub title: &'static str,
    /// CSS classes. Columns of numbers have `n`, and begin with the highest. Narrow windows hide `extra`.
    pub class: &'static str,
    /// Returns the value that a row is sorted by.
    pub key: fn(&T) -> Key<'_>,
    /// Returns the cell of a row that is shown.
    pub cell: fn(&T, &Frame<'_>) -> Cell,
}

impl<T> Column<T> {
    fn begins_descending(&self) -> bool {
        self.class.split(' ').any(|class| class == "n")
    }
}

/// A filter that lets several states pass.
pub type Group = (&'static str, fn(&str) -> bool);

/// The definition of a table of `T`.
pub struct Listing<T> {
    /// The name of the rows, in the plural.
    pub noun: &'static str,
    /// The columns, from the left.
    pub columns: Vec<Column<T>>,
    /// The name of the column that sorts unless the query names another.
    pub default_sort: &'static str,
    /// Returns the state of a row as a word. Each state gets a filter.
    pub state: fn(&T) -> &'static str,
    /// Further filters.
    pub groups: &'static [Group],
    /// Returns whether a search, which is in lower case and not empty, finds a row.
    pub is_found: fn(&T, &str) -> bool,
}

/// A page of a table, ready to be shown.
#[derive(Debug, Clone, Default)]
pub struct Table {
    pub(crate) noun: &'static str,
    pub(crate) search: String,
    pub(crate) filters: Vec<Filter>,
    pub(crate) headings: Vec<Heading>,
    /// The cells, each with the CSS classes of its column.
    pub(crate) rows: Vec<Vec<(&'static str, Cell)>>,
    /// Number of rows on all pages.
    pub(crate) total: usize,
    /// Number of rows on the pages before.
    pub(crate) skipped: usize,
    pub(crate) previous: Option<String>,
    pub(crate) next: Option<String>,
    /// Address of the whole table, if this is a preview that leaves rows out.
    pub(crate) whole: Option<String>,
}

#[derive(Debug, Clone)]
pub(crate) struct Filter {
    pub(crate) name: String,
    pub(crate) count: usize,
    pub(crate) href: String,
    pub(crate) is_chosen: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct Heading {
    pub(crate) title: &'static str,
    pub(crate) class: &'static str,
    pub(crate) href: String,
    /// The value of `aria-sort`.
    pub(crate) order: &'static str,
}

impl Table {
    /// Returns whether no row has passed the search and the filter.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Sets the numbers of the filters, for a table that was made of only some of the rows. `count` gets a filter's name.
    pub fn set_counts(&mut self, count: impl Fn(&str) -> usize) {
        for filter in self.filters.iter_mut().filter(|_| self.search.is_empty()) {
            filter.count = count(&filter.name);
        }
    }
}

/// Writes the table as HTML, in which the texts of its cells are escaped.
impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        #[derive(Template)]
        #[template(path = "table.html")]
        struct Html<'a> {
            table: &'a Table,
        }
        Html { table: self }.fmt(f)
    }
}

/// Returns whether one of the texts contains a search, which is in lower case.
pub fn any_contains(texts: &[&str], search: &str) -> bool {
    texts.iter().any(|it| it.to_lowercase().contains(search))
}

impl<T> Listing<T> {
    /// Returns the part of a table of `items` that a query asks for.
    pub fn table(&self, items: impl Iterator<Item = T>, query: &Query, frame: &Frame<'_>) -> Table {
        let state = query.state.as_deref().unwrap_or(ALL);
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        let items: Vec<T> = items
            .filter(|item| query.search.is_empty() || (self.is_found)(item, &query.search))
            .inspect(|item| *counts.entry((self.state)(item)).or_default() += 1)
            .filter(|item| self.passes(state, (self.state)(item)))
            .collect();
        let named = |name: &str| self.columns.iter().find(|column| column.name == name);
        let sorted = query.sort.as_deref().and_then(named);
        let Some(sorted) = sorted.or_else(|| named(self.default_sort)) else {
            return Table::default();
        };
        let is_descending = query.is_descending.unwrap_or(sorted.begins_descending());
        let size = match query.is_preview {
            true => PREVIEW_ROWS,
            false => PAGE_ROWS,
        };
        let page = query.page.min(items.len().saturating_sub(1) / size);
        let has_more = items.len() > (page + 1) * size;
        let turn_to = |page| query.href_with(|query| query.page = page);
        let cells = |item: &T| {
            let cell = |column: &Column<T>| (column.class, (column.cell)(item, frame));
            self.columns.iter().map(cell).collect()
        };
        // A further table on a page gets filters only if they would select something.
        let is_plain = query.section.is_some() && counts.len() <= 1 && state == ALL;
        let shown = select(&items, sorted.key, is_descending, page * size, size);
        Table {
            noun: self.noun,
            search: query.search.clone(),
            filters: match query.is_preview || is_plain {
                true => Vec::new(),
                false => self.filters(&counts, state, query),
            },
            headings: self.headings(sorted.name, is_descending, query),
            rows: shown.into_iter().map(cells).collect(),
            total: items.len(),
            skipped: page * size,
            previous: page.checked_sub(1).map(turn_to),
            next: (has_more && !query.is_preview).then(|| turn_to(page + 1)),
            whole: (has_more && query.is_preview).then(|| query.href()),
        }
    }

    fn passes(&self, filter: &str, state: &str) -> bool {
        let group = self.groups.iter().find(|(name, _)| *name == filter);
        filter == ALL || group.map_or(filter == state, |(_, contains)| contains(state))
    }

    /// Returns the filters that let rows pass, and the chosen one.
    fn filters(&self, counts: &BTreeMap<&str, usize>, chosen: &str, query: &Query) -> Vec<Filter> {
        let mut names = vec![ALL];
        names.extend(self.groups.iter().map(|(name, _)| *name));
        names.extend(counts.keys().copied());
        if !names.contains(&chosen) {
            names.push(chosen);
        }
        let filter = |name: &str| {
            let passing = counts.iter().filter(|(state, _)| self.passes(name, state));
            Filter {
                name: name.replace('_', " "),
                count: passing.map(|(_, count)| count).sum(),
                href: query.href_with(|query| query.state = Some(name.to_owned())),
                is_chosen: name == chosen,
            }
        };
        let filters = names.into_iter().map(filter);
        filters.filter(|it| it.count > 0 || it.is_chosen).collect()
    }

    fn headings(&self, sorted: &str, is_descending: bool, query: &Query) -> Vec<Heading> {
        let heading = |column: &Column<T>| Heading {
            title: column.title,
            class: column.class,
            href: query.href_with(|query| {
                query.sort = Some(column.name.to_owned());
                query.is_descending = (column.name == sorted).then_some(!is_descending);
            }),
            order: match (column.name == sorted, is_descending) {
                (false, _) => "none",
                (true, true) => "descending",
                (true, false) => "ascending",
            },
        };
        self.columns.iter().map(heading).collect()
    }
}

/// Returns `count` items after the first `skip` in sorted order. Equal items keep their order.
fn select<T>(
    items: &[T],
    key: fn(&T) -> Key<'_>,
    is_descending: bool,
    skip: usize,
    count: usize,
) -> Vec<&T> {
    let mut keys: Vec<_> = items.iter().map(key).enumerate().collect();
    let compare = |a: &(usize, Key<'_>), b: &(usize, Key<'_>)| {
        a.1.compare(&b.1, is_descending).then(a.0.cmp(&b.0))
    };
    if skip + count < keys.len() {
        keys.select_nth_unstable_by(skip + count, compare);
        keys.truncate(skip + count);
    }
    if skip < keys.len() {
        keys.select_nth_unstable_by(skip, compare);
    }
    keys.drain(..skip.min(keys.len()));
    keys.sort_unstable_by(compare);
    let shown = keys.into_iter();
    shown.filter_map(|(index, _)| items.get(index)).collect()
}

#[cfg(test)]
mod tests;
