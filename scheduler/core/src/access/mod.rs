//! The rules of `--acls`, as they apply to the scheduler's clients. A team is a top-level group.
//!
//! They are enforced in two places. Routes and event streams see only [`Rights::visible_state`] and
//! [`Rights::visible_event`]. The core checks each request against its latest state (`requests.rs`).

mod host;
mod requests;
mod visible;

use std::sync::Arc;

use model::acls::{Acls, Action, Unauthorized};

use crate::request::Refusal;

pub(crate) use host::Identity;

/// The sender of a request.
#[derive(Debug, Clone)]
pub struct Client {
    /// Its name in the history: its principal, or else its address.
    pub author: String,
    /// Its rights when it has sent the request.
    pub rights: Rights,
}

/// The rights of one client. The default allows everything.
#[derive(Debug, Clone, Default)]
pub struct Rights {
    /// The rules.
    pub acls: Arc<Acls>,
    /// The client's principal, if it had to log in.
    pub principal: Option<String>,
    /// The scheduler's principal at the master.
    pub scheduler_principal: Option<String>,
    /// The Unix user of tasks that name none.
    pub default_user: String,
}

/// Returns whether a file has rules for the scheduler's clients. A file without such rules is treated as a master's.
pub fn has_scheduler_rules(acls: &Acls) -> bool {
    Action::OF_SCHEDULER.iter().any(|it| acls.names(*it))
}

impl Rights {
    /// Checks that the client may do what concerns the whole scheduler, such as a drain.
    ///
    /// # Errors
    ///
    /// If it may not.
    pub fn operate(&self) -> Result<(), Refusal> {
        if !has_scheduler_rules(&self.acls) {
            return self.check_rules_of_master();
        }
        let action = self.action_or_fallback(Action::OperateSchedulers);
        let allow_all = |action| self.acls.authorize_unknown(self.principal(), action);
        let allowed = allow_all(action).and_then(|()| allow_all(Action::ViewGroups));
        allowed.map_err(|error| {
            Refusal::Forbidden(format!("{error} for the whole scheduler{}", error.advice()))
        })
    }

    /// Checks that the client may send uploads for a top-level group. Those of no group are for operators, and for
    /// frameworks that run tasks as the default user.
    ///
    /// # Errors
    ///
    /// If it may not.
    pub fn upload(&self, group: Option<&str>) -> Result<(), Refusal> {
        match group {
            _ if !has_scheduler_rules(&self.acls) => self.check_rules_of_master(),
            Some(group) => Ok(self.allow(Action::ChangeGroups, group)?),
            None => self
                .allow(Action::RunTasks, &self.default_user)
                .or_else(|_| self.operate()),
        }
    }

    /// Applies a file without rules for the scheduler. The master applies it to the scheduler's
    /// principal, whose rights all clients share, so this only refuses if neither can run any task.
    fn check_rules_of_master(&self) -> Result<(), Refusal> {
        let principals = [self.principal(), self.scheduler_principal.as_deref()];
        let is_refused = |it| self.acls.refuses_all(it, Action::RunTasks);
        match principals.into_iter().all(is_refused) {
            true => Err(Refusal::Forbidden(
                "--acls has no rules for 'change_groups', and 'run_tasks' allows nothing to this \
                 client or to the scheduler's principal"
                    .to_owned(),
            )),
            false => Ok(()),
        }
    }

    fn principal(&self) -> Option<&str> {
        self.principal.as_deref()
    }

    fn allow(&self, action: Action, object: &str) -> Result<(), Unauthorized> {
        self.acls.authorize(self.principal(), action, Some(object))
    }

    /// Returns `action` if the file names it, or else the stricter `change_groups`. A permissive
    /// file that only protects groups from changes would otherwise give their secrets to everyone.
    fn action_or_fallback(&self, action: Action) -> Action {
        match self.acls.names(action) {
            true => action,
            false => Action::ChangeGroups,
        }
    }
}

impl From<Unauthorized> for Refusal {
    fn from(error: Unauthorized) -> Self {
        Self::Forbidden(format!("{error:#}"))
    }
}
