//! The logins of tasks. They follow from the labels of running tasks, so nothing is stored, and nothing has to be revoked.

use imbl::{OrdMap, OrdSet};
use model::acls::Action;
use model::teams::{self, LOGIN_LABEL, TaskLogin, login_label};
use model::{FrameworkId, TaskId};

use super::Confinement;
use crate::frameworks::Framework;
use crate::snapshot::Snapshot;
use crate::task::Task;

/// The tasks that have [`LOGIN_LABEL`], by its value. Two attempts of a job can overlap.
#[derive(Debug, Clone, Default)]
pub(crate) struct TaskLogins(OrdMap<String, OrdSet<(FrameworkId, TaskId)>>);

/// The result of checking a task's login.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoginVerdict {
    /// A running task has this login.
    Valid,
    /// No running task has it.
    Invalid,
    /// Its task may run on an agent that has not reported to this master.
    Unknown,
}

impl TaskLogins {
    pub(crate) fn add(&mut self, task: &Task) {
        if let Some(label) = label(task) {
            let holders = self.0.entry(label.to_owned()).or_default();
            holders.insert((task.framework().clone(), task.id().clone()));
        }
    }

    pub(crate) fn remove(&mut self, task: &Task) {
        if let Some(label) = label(task)
            && let Some(holders) = self.0.get_mut(label)
        {
            holders.remove(&(task.framework().clone(), task.id().clone()));
            if holders.is_empty() {
                self.0.remove(label);
            }
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }
}

/// Returns the label of a task's login. Only the first one counts, so there are no more logins than tasks.
fn label(task: &Task) -> Option<&str> {
    let mut labels = task.details().labels.as_ref()?.labels.iter();
    Some(labels.find(|it| it.key == LOGIN_LABEL)?.value())
}

impl Snapshot {
    /// Checks the principal and the secret of a task.
    pub fn check_task_login(&self, principal: &str, secret: &str) -> LoginVerdict {
        let Some(login) = TaskLogin::parse(principal).filter(|_| self.team_frameworks) else {
            return LoginVerdict::Invalid;
        };
        let holders = self.task_logins.0.get(&login_label(principal, secret));
        let is_held = holders.into_iter().flatten().any(|(framework, task)| {
            self.frameworks
                .get(framework)
                .is_some_and(|it| self.may_hold(it, task, login))
        });
        let agents = &self.agents;
        if is_held {
            LoginVerdict::Valid
        } else if self.elected.is_some()
            && agents.recovered().is_empty()
            && agents.unreachable().is_empty()
        {
            LoginVerdict::Invalid
        } else {
            LoginVerdict::Unknown
        }
    }

    /// Returns whether a task runs in the team and as the user of a login, under a framework that may run anything.
    fn may_hold(&self, framework: &Framework, task: &TaskId, login: TaskLogin<'_>) -> bool {
        let info = framework.info();
        let owner = framework
            .task(task)
            .filter(|it| it.is_live())
            .map(|it| it.owner(info));
        owner.is_some_and(|it| {
            it.role.and_then(teams::of_role) == login.team && it.user == login.user()
        }) && Confinement::of(info).is_none()
            && self
                .acls
                .allows_all(info.principal.as_deref(), Action::RunTasks)
    }
}
