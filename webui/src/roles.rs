//! The page of roles.

use askama::Template;

use crate::Viewer;
use crate::cell::Cell;
use crate::format::{amounts, percent};
use crate::table::{Column, Frame, Key, Listing, Query, Table, any_contains};

/// Amounts by resource name.
pub type Amounts = Vec<(String, f64)>;

/// The page of roles.
#[derive(Debug, Clone)]
pub struct RolesPage {
    /// The roles, in any order.
    pub roles: Vec<RoleRow>,
    /// Number of omitted roles.
    pub cut: usize,
    /// Address of the master's `/` as seen from this page, such as `../`. All links begin with it.
    pub root: String,
}

/// A role in the list. Its amounts include those of the roles below it.
#[derive(Debug, Clone)]
pub struct RoleRow {
    /// Full name, such as `eng/web`.
    pub name: String,
    /// Weight among its siblings.
    pub weight: f64,
    /// Amounts that its quota guarantees.
    pub guarantee: Amounts,
    /// Amounts that its quota allows at most.
    pub limit: Amounts,
    /// Amounts that agents reserve for it.
    pub reserved: Amounts,
    /// Amounts that its tasks and executors use.
    pub used: Amounts,
    /// The largest fraction that it uses of any resource of the cluster.
    pub share: f64,
    /// Number of its own frameworks.
    pub frameworks: usize,
}

#[derive(Template)]
#[template(path = "roles.html")]
struct Page<'a> {
    it: &'a RolesPage,
    table: Table,
    root: &'a str,
}

impl RolesPage {
    /// Renders the page with its first roles.
    pub fn render(&self) -> String {
        self.render_part(&Query::default())
    }

    /// Renders the page with the roles that a query asks for.
    pub fn render_part(&self, query: &Query) -> String {
        self.render_for(&Viewer::default(), query)
    }

    /// Renders that part of the page for a certain viewer.
    pub fn render_for(&self, viewer: &Viewer, query: &Query) -> String {
        let listing: Listing<&RoleRow> = Listing {
            noun: "roles",
            columns: columns(),
            default_sort: "name",
            state: |it| if it.used.is_empty() { "idle" } else { "in_use" },
            groups: &[],
            is_found: |it, search| any_contains(&[&it.name], search),
        };
        let root = self.root.as_str();
        let frame = Frame {
            root: Some(root),
            now: 0.0,
        };
        let table = listing.table(self.roles.iter(), query, &frame);
        viewer.render(&Page {
            it: self,
            table,
            root,
        })
    }
}

fn by_cpus(all: &Amounts) -> Key<'_> {
    let cpus = all.iter().find(|(name, _)| name == "cpus");
    Key::Number((!all.is_empty()).then(|| cpus.map_or(0.0, |(_, amount)| *amount)))
}

fn show(all: &Amounts) -> Cell {
    Cell::text(amounts(all.iter().map(|(name, it)| (name.as_str(), *it))))
}

fn columns<'a>() -> Vec<Column<&'a RoleRow>> {
    vec![
        Column {
            name: "name",
            title: "Role",
            class: "amounts",
            key: |it| Key::Path(&it.name),
            cell: |it, _| Cell::text(&it.name),
        },
        Column {
            name: "weight",
            title: "Weight",
            class: "n extra",
            key: |it| Key::Number(Some(it.weight)),
            cell: |it, _| Cell::text(it.weight),
        },
        Column {
            name: "guarantee",
            title: "Guarantee",
            class: "n amounts",
            key: |it| by_cpus(&it.guarantee),
            cell: |it, _| show(&it.guarantee),
        },
        Column {
            name: "limit",
            title: "Limit",
            class: "n amounts",
            key: |it| by_cpus(&it.limit),
            cell: |it, _| show(&it.limit),
        },
        Column {
            name: "reserved",
            title: "Reserved",
            class: "n amounts extra",
            key: |it| by_cpus(&it.reserved),
            cell: |it, _| show(&it.reserved),
        },
        Column {
            name: "used",
            title: "Used",
            class: "n amounts",
            key: |it| by_cpus(&it.used),
            cell: |it, _| show(&it.used),
        },
        Column {
            name: "share",
            title: "Share",
            class: "n extra",
            key: |it| Key::Number(Some(it.share)),
            cell: |it, _| Cell {
                bar: Some((it.share * 100.0).round()),
                ..Cell::text(percent(it.share))
            },
        },
        Column {
            name: "frameworks",
            title: "Frameworks",
            class: "n extra",
            key: |it| Key::Number(Some(it.frameworks as f64)),
            cell: |it, _| Cell::text(it.frameworks),
        },
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roles_are_sorted_as_a_tree_or_by_a_column_and_paged() {
        let names = ["a-b", "a/b", "a"].map(str::to_owned).into_iter();
        let names = names.chain((10..70).map(|number| format!("r{number}")));
        let role = |(index, name)| RoleRow {
            name,
            weight: index as f64,
            guarantee: Vec::new(),
            limit: Vec::new(),
            reserved: Vec::new(),
            used: Vec::new(),
            share: 0.0,
            frameworks: 0,
        };
        let page = RolesPage {
            roles: names.enumerate().map(role).collect(),
            cut: 0,
            root: "../".to_owned(),
        };
        let first = page.render();
        let places = [">a<", ">a/b<", ">a-b<"].map(|name| first.find(name).unwrap());
        assert!(places.is_sorted() && !first.contains("r69"), "{first}");
        let query = Query::parse(String::new(), |name| (name == "sort").then_some("weight"));
        let heaviest = page.render_part(&query);
        assert!(
            heaviest.contains("r69") && heaviest.contains("1–50 of 63"),
            "{heaviest}"
        );
    }
}
