//! The parts of the state that a client may see.

use std::collections::BTreeMap;
use std::sync::Arc;

use messages::v1::{Operation, Task, TaskInfo};
use model::acls::{Acls, Action, Owner};
use model::operation::Conversion;
use model::resources::Resource;
use model::values::Values;

use crate::agent::Snapshot;
use crate::config::Config;
use crate::state::{Executor, Framework, State, Work};

/// A client that reads the state.
#[derive(Debug, Clone, Copy)]
pub struct Viewer<'a> {
    /// The rules.
    pub acls: &'a Acls,
    /// The client's principal, if it is known.
    pub principal: Option<&'a str>,
}

impl Viewer<'_> {
    fn may(self, action: Action, object: &str) -> bool {
        let authorized = self.acls.authorize(self.principal, action, Some(object));
        authorized.is_ok()
    }

    fn may_see(self, action: Action, owner: Owner<'_>) -> bool {
        self.acls
            .authorize_owned(self.principal, action, owner)
            .is_ok()
    }

    fn may_all(self, actions: &[Action]) -> bool {
        let mut actions = actions.iter();
        actions.all(|action| self.acls.allows_all(self.principal, *action))
    }

    /// Returns whether a resource is unreserved, or reserved to a role that is not hidden.
    fn sees(self, resource: &Resource) -> bool {
        let role = resource.reservation_role();
        role.is_none_or(|role| self.may(Action::ViewRoles, role.as_str()))
    }

    fn sees_operation(self, operation: &Operation) -> bool {
        Conversion::of(&operation.info).is_ok_and(|it| {
            it.consumed
                .iter()
                .chain(&it.converted)
                .all(|it| self.sees(it))
        })
    }

    /// Returns an executor without the tasks that are hidden, or `None` if it is hidden itself.
    fn executor(self, executor: &Arc<Executor>, user: &str) -> Option<Arc<Executor>> {
        if !self.may_see(Action::ViewExecutors, executor.owner(user)) {
            return None;
        }
        let mut visible = Executor::clone(executor);
        let sees = |task: &Arc<Task>| {
            let user = task.user.as_deref().unwrap_or(user);
            self.may_see(Action::ViewTasks, Owner::of(user, &task.resources))
        };
        let launched = executor.launched.iter().filter(|(_, task)| sees(task));
        visible.launched = launched.map(cloned).collect();
        let terminated = executor.terminated.iter().filter(|(_, task)| sees(task));
        visible.terminated = terminated.map(cloned).collect();
        visible.completed.retain(sees);
        visible.queued.retain(|queued| {
            let mut tasks = queued.work.tasks().iter();
            tasks.all(|task| {
                self.may_see(
                    Action::ViewTasks,
                    Owner::of(user_of(task).unwrap_or(user), &task.resources),
                )
            })
        });
        if !self.reads_values(executor.owner(user)) {
            hide_values(&mut visible);
        }
        Some(Arc::new(visible))
    }

    /// Returns a task whose framework is forgotten, or `None` if it is hidden.
    fn earlier_task(self, task: &Arc<Task>) -> Option<Arc<Task>> {
        let owner = Owner::of(task.user.as_deref()?, &task.resources);
        let mut visible = (self.may_see(Action::ViewTasks, owner)).then(|| Arc::clone(task))?;
        if !self.reads_values(owner) {
            Arc::make_mut(&mut visible).hide_values();
        }
        Some(visible)
    }

    fn reads_values(self, owner: Owner<'_>) -> bool {
        self.acls.authorize_values(self.principal, owner).is_ok()
    }

    fn framework(self, framework: &Arc<Framework>) -> Option<Arc<Framework>> {
        let user = &framework.info.user;
        let is_visible = Owner::all_of_framework(&framework.info)
            .any(|it| self.may_see(Action::ViewFrameworks, it));
        let mut visible =
            is_visible.then(|| select(framework, |executor| self.executor(executor, user)))?;
        if !self.acls.shows_all_values(self.principal) {
            for launch in Arc::make_mut(&mut visible).pending.iter_mut() {
                let launch = Arc::make_mut(launch);
                Arc::make_mut(&mut launch.executor_info).hide_values();
                launch.work.hide_values();
            }
        }
        Some(visible)
    }
}

fn hide_values(executor: &mut Executor) {
    let shown = |task: &Arc<Task>| {
        let mut task = Task::clone(task);
        task.hide_values();
        Arc::new(task)
    };
    Arc::make_mut(&mut executor.info).hide_values();
    for tasks in [&mut executor.launched, &mut executor.terminated] {
        *tasks = tasks
            .iter()
            .map(|(id, task)| (id.clone(), shown(task)))
            .collect();
    }
    executor.completed = executor.completed.iter().map(shown).collect();
    for queued in executor.queued.iter_mut() {
        queued.work.hide_values();
    }
}

impl Values for Work {
    fn hide_values(&mut self) {
        match self {
            Self::Task(task) => Arc::make_mut(task).hide_values(),
            Self::Group(group) => Arc::make_mut(group)
                .tasks
                .iter_mut()
                .for_each(Values::hide_values),
        }
    }
}

fn cloned<K: Clone, V: Clone>((key, value): (&K, &V)) -> (K, V) {
    (key.clone(), value.clone())
}

fn user_of(task: &TaskInfo) -> Option<&str> {
    let executor = task.executor.as_ref();
    let commands = [
        task.command.as_ref(),
        executor.and_then(|it| it.command.as_ref()),
    ];
    let mut commands = commands.into_iter().flatten();
    commands.find_map(|command| command.user.as_deref())
}

/// Returns a framework with the executors that `select` returns something for.
fn select(
    framework: &Framework,
    select: impl Fn(&Arc<Executor>) -> Option<Arc<Executor>>,
) -> Arc<Framework> {
    let executors = framework.executors.iter();
    let executors = executors.filter_map(|(id, it)| Some((id.clone(), select(it)?)));
    Arc::new(Framework {
        executors: executors.collect(),
        completed_executors: framework
            .completed_executors
            .iter()
            .filter_map(&select)
            .collect(),
        ..framework.clone()
    })
}

impl Snapshot {
    /// Returns the state without the frameworks, executors, tasks, roles and flags that are hidden from a client.
    pub fn visible_to(self: &Arc<Self>, viewer: Viewer<'_>) -> Arc<Self> {
        let mut visible = Arc::clone(self);
        if !viewer.may_all(&[Action::ViewFlags]) {
            let flags = BTreeMap::new();
            Arc::make_mut(&mut visible).config = Arc::new(Config {
                flags,
                ..Config::clone(&self.config)
            });
        }
        let kinds = [
            Action::ViewFrameworks,
            Action::ViewExecutors,
            Action::ViewTasks,
        ];
        if !viewer.may_all(&kinds) || !viewer.acls.shows_all_values(viewer.principal) {
            let visible = Arc::make_mut(&mut visible);
            visible.state = self.state.select(|framework| viewer.framework(framework));
            let earlier = self.state.earlier_tasks.iter();
            visible.state.earlier_tasks = earlier
                .filter_map(|task| viewer.earlier_task(task))
                .collect();
        }
        if !viewer.may_all(&[Action::ViewRoles]) {
            let state = &mut Arc::make_mut(&mut visible).state;
            state.total = state.total.filter(|resource| viewer.sees(resource));
            let operations = state.operations.iter();
            let operations = operations.filter(|(_, it)| viewer.sees_operation(it));
            state.operations = operations.map(cloned).collect();
        }
        visible
    }

    /// Returns the state with only the executors whose containers a client may see.
    pub fn with_containers_for(self: &Arc<Self>, viewer: Viewer<'_>) -> Arc<Self> {
        if viewer.may_all(&[Action::ViewContainers])
            && viewer.acls.shows_all_values(viewer.principal)
        {
            return Arc::clone(self);
        }
        let state = self.state.select(|framework| {
            let user = &framework.info.user;
            Some(select(framework, |executor| {
                let owner = executor.owner(user);
                let mut visible = (viewer.may_see(Action::ViewContainers, owner))
                    .then(|| Arc::clone(executor))?;
                if !viewer.reads_values(owner) {
                    Arc::make_mut(&mut Arc::make_mut(&mut visible).info).hide_values();
                }
                Some(visible)
            }))
        });
        Arc::new(Self {
            state,
            ..Self::clone(self)
        })
    }
}

impl State {
    fn select(&self, select: impl Fn(&Arc<Framework>) -> Option<Arc<Framework>>) -> Self {
        let frameworks = self.frameworks.iter();
        let frameworks = frameworks.filter_map(|(id, it)| Some((id.clone(), select(it)?)));
        Self {
            frameworks: frameworks.collect(),
            completed_frameworks: self
                .completed_frameworks
                .iter()
                .filter_map(&select)
                .collect(),
            ..self.clone()
        }
    }
}
