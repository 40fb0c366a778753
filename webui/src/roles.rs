//! The page of roles.

use askama::Template;

use crate::render;

/// Amounts by resource name.
pub type Amounts = Vec<(String, f64)>;

/// The page of roles.
#[derive(Debug, Clone)]
pub struct RolesPage {
    /// The roles. Each is directly followed by those below it.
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

impl RoleRow {
    fn depth(&self) -> usize {
        self.name.matches('/').count()
    }
}

#[derive(Template)]
#[template(path = "roles.html")]
struct Page<'a> {
    it: &'a RolesPage,
    root: &'a str,
}

impl Page<'_> {
    fn show(&self, amounts: &Amounts) -> String {
        crate::format::amounts(amounts.iter().map(|(name, it)| (name.as_str(), *it)))
    }
}

impl RolesPage {
    /// Renders the page.
    pub fn render(&self) -> String {
        let root = &self.root;
        render(&Page { it: self, root })
    }
}
