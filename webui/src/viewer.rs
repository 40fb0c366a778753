//! The person for whom a page is made. Templates ask for her, and leave out the links and buttons that she can't use.

use std::any::Any;
use std::sync::Arc;

use askama::Template;
use model::acls::{Acls, Action};

use crate::links::scheduler_path;

/// The key of the viewer among a template's values.
const KEY: &str = "viewer";

/// A client with its rights. The default sees everything.
#[derive(Debug, Clone, Default)]
pub struct Viewer {
    pub(crate) login: Option<String>,
    acls: Arc<Acls>,
    /// The framework ID of the only scheduler that she sees.
    scheduler: Option<String>,
}

impl Viewer {
    /// Creates the viewer with this principal.
    pub fn new(principal: Option<&str>, acls: &Arc<Acls>) -> Self {
        Self {
            login: principal.map(str::to_owned),
            acls: Arc::clone(acls),
            scheduler: None,
        }
    }

    /// Makes the menu of the master's pages begin with the lists of the scheduler that has this framework ID.
    #[must_use]
    pub fn with_scheduler(self, scheduler: Option<String>) -> Self {
        Self { scheduler, ..self }
    }

    /// Returns the address of her scheduler's `/`, as seen from a page of the master.
    pub(crate) fn work_root(&self, root: &str) -> Option<String> {
        Some(format!(
            "{root}{}",
            scheduler_path(self.scheduler.as_ref()?)
        ))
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
