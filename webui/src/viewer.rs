//! The person for whom a page is made. Templates ask for her, and leave out the links and buttons that she can't use.

use std::any::Any;
use std::sync::Arc;

use askama::Template;
use model::acls::{Acls, Action};

/// The key of the viewer among a template's values.
const KEY: &str = "viewer";

/// A client with its rights. The default sees everything.
#[derive(Debug, Clone, Default)]
pub struct Viewer {
    pub(crate) login: Option<String>,
    acls: Arc<Acls>,
}

impl Viewer {
    /// Creates the viewer with this principal.
    pub fn new(principal: Option<&str>, acls: &Arc<Acls>) -> Self {
        Self {
            login: principal.map(str::to_owned),
            acls: Arc::clone(acls),
        }
    }

    /// Returns the viewer that a template has found among its values.
    pub(crate) fn of(value: askama::Result<&Self>) -> Self {
        value.cloned().unwrap_or_default()
    }

    /// Renders a page for this viewer. This fails only if a value's `Display` fails.
    pub fn render(&self, page: &impl Template) -> String {
        let values: (&str, &dyn Any) = (KEY, self);
        page.render_with_values(&values)
            .unwrap_or_else(|error| error.to_string())
    }

    /// Returns whether an action may succeed. A client that needs no login to read may still have one for changes.
    pub(crate) fn may(&self, action: Action) -> bool {
        self.login.is_none() || !self.acls.refuses_all(self.login.as_deref(), action)
    }

    pub(crate) fn may_get(&self, endpoint: &str) -> bool {
        self.acls
            .authorize(self.login.as_deref(), Action::GetEndpoints, Some(endpoint))
            .is_ok()
    }

    pub(crate) fn sees_all_tasks(&self) -> bool {
        self.acls
            .allows_all(self.login.as_deref(), Action::ViewTasks)
    }
}
