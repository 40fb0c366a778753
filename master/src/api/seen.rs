//! The cluster with its usage, as one client may see it.

use std::collections::HashMap;
use std::sync::Arc;

use daemon::refusal;
use master_core::agents::Agent;
use master_core::frameworks::Framework;
use master_core::{Snapshot, Task};
use messages::v1::{TaskState, TaskStatus};
use model::acls::{Action, Unauthorized};
use model::ids::{AgentId, FrameworkId, TaskId};
use model::usage::{Amounts, Sample, TaskReport};
use runtime::http::{Request, Response};
use webui::{ListedAgent, ListedTask};

use super::About;
use crate::actor::SharedSnapshot;
use crate::usage::Reports;

/// The part of the state and of the agents' reports that a client may see.
pub(super) struct Seen {
    pub(super) snapshot: Arc<Snapshot>,
    pub(super) reports: Arc<Reports>,
    pub(super) principal: Option<String>,
}

/// A task with its framework.
#[derive(Clone, Copy)]
pub(super) struct SeenTask<'a> {
    seen: &'a Seen,
    pub(super) framework: &'a Framework,
    pub(super) task: &'a Task,
    /// Whether its agent is unreachable.
    is_unreachable: bool,
}

/// An agent that is registered or missing.
#[derive(Clone, Copy)]
pub(super) struct SeenAgent<'a> {
    seen: &'a Seen,
    pub(super) id: &'a AgentId,
    pub(super) registered: Option<&'a Agent>,
    unreachable_tasks: usize,
}

impl Seen {
    pub(super) fn new(
        published: &SharedSnapshot,
        reports: Arc<Reports>,
        request: &Request,
    ) -> Self {
        Self {
            snapshot: super::visible(published, request),
            reports,
            principal: request.principal().map(str::to_owned),
        }
    }

    /// Returns whether the client has not logged in, although frameworks have to.
    pub(super) fn lacks_login(&self, about: &About) -> bool {
        self.principal.is_none() && !about.admits_any_framework
    }

    /// Finds a framework, also one that has ended.
    pub(super) fn framework(&self, id: &str) -> Option<&Framework> {
        let (id, frameworks) = (FrameworkId::from(id), &self.snapshot.frameworks);
        let found = frameworks
            .get(&id)
            .or_else(|| frameworks.completed().get(&id));
        found.map(|framework| &**framework)
    }

    /// Finds a task, also one that has ended.
    pub(super) fn task(&self, framework: &str, id: &str) -> Option<SeenTask<'_>> {
        let (framework, id) = (self.framework(framework)?, TaskId::from(id));
        let live = framework.task(&id).map(|it| self.see(framework, it, false));
        live.or_else(|| self.former_tasks(framework).find(|it| *it.task.id() == id))
    }

    /// Returns the tasks of all frameworks.
    pub(super) fn tasks(&self) -> impl Iterator<Item = SeenTask<'_>> {
        let frameworks = self.snapshot.all_frameworks();
        frameworks.flat_map(|framework| self.tasks_of(framework))
    }

    /// Returns all tasks of a framework.
    pub(super) fn tasks_of<'a>(
        &'a self,
        framework: &'a Framework,
    ) -> impl Iterator<Item = SeenTask<'a>> {
        let live = framework.tasks().values();
        let live = live.map(move |task| self.see(framework, task, false));
        live.chain(self.former_tasks(framework))
    }

    /// Returns all tasks of an agent, without looking at the running tasks of others.
    pub(super) fn tasks_on<'a>(&'a self, id: &'a AgentId) -> impl Iterator<Item = SeenTask<'a>> {
        let live = self.snapshot.agents.get(id).into_iter();
        let live = live
            .flat_map(|it| it.tasks())
            .filter_map(|(framework, task)| {
                let framework = self.snapshot.frameworks.get(framework)?;
                Some(self.see(framework, framework.task(task)?, false))
            });
        let former = self.snapshot.all_frameworks();
        let former = former.flat_map(|framework| self.former_tasks(framework));
        live.chain(former.filter(move |it| it.task.agent() == id))
    }

    /// Returns the unreachable tasks of a framework, and then the completed ones, newest first.
    fn former_tasks<'a>(&'a self, framework: &'a Framework) -> impl Iterator<Item = SeenTask<'a>> {
        let unreachable = framework.unreachable_tasks().values();
        let completed = framework.completed_tasks().iter().rev();
        let unreachable = unreachable.map(move |task| self.see(framework, task, true));
        unreachable.chain(completed.map(move |task| self.see(framework, task, false)))
    }

    fn see<'a>(
        &'a self,
        framework: &'a Framework,
        task: &'a Task,
        is_unreachable: bool,
    ) -> SeenTask<'a> {
        SeenTask {
            seen: self,
            framework,
            task,
            is_unreachable,
        }
    }

    /// Returns the registered agents, and then those that are recovering, unreachable or gone.
    pub(super) fn agents(&self) -> impl Iterator<Item = SeenAgent<'_>> {
        let mut counts: HashMap<&AgentId, usize> = HashMap::new();
        for framework in self.snapshot.frameworks.registered().values() {
            for task in framework.unreachable_tasks().values() {
                *counts.entry(task.agent()).or_default() += 1;
            }
        }
        let agents = &self.snapshot.agents;
        let registered = agents.registered().iter().map(|(id, it)| (id, Some(&**it)));
        let missing = agents.recovered().keys().chain(agents.unreachable().keys());
        let missing = missing.chain(agents.gone().keys()).map(|id| (id, None));
        registered
            .chain(missing)
            .map(move |(id, registered)| SeenAgent {
                seen: self,
                id,
                registered,
                unreachable_tasks: counts.get(id).copied().unwrap_or_default(),
            })
    }

    /// Returns the number of connected agents that don't report their usage.
    pub(super) fn silent_agents(&self) -> usize {
        let agents = self.snapshot.agents.registered().values();
        let silent = agents.filter(|it| it.is_connected() && self.reports.lacks(it.id()));
        silent.count()
    }

    /// Returns the name of an agent's machine, or else its host name, or its ID if that is all that the master knows.
    fn hostname<'a>(&'a self, id: &'a AgentId) -> &'a str {
        let agents = &self.snapshot.agents;
        (agents.machine_name(id))
            .or_else(|| Some(agents.get(id)?.hostname()))
            .or_else(|| Some(agents.last_seen(id)?.hostname.as_str()))
            .or_else(|| Some(agents.recovered().get(id)?.hostname.as_str()))
            .unwrap_or(id.as_str())
    }
}

impl<'a> SeenTask<'a> {
    /// Decides whether the client may do something to the containers of the task's owner.
    pub(super) fn authorize(&self, action: Action) -> Result<(), Unauthorized> {
        let owner = self.task.owner(self.framework.info());
        let acls = &self.seen.snapshot.acls;
        acls.authorize_owned(self.seen.principal.as_deref(), action, owner)
    }

    /// Decides whether the client may see the command line, which can contain secrets. No agent is
    /// asked, so a master that frameworks log in to requires a login of its own.
    pub(super) fn authorize_command(&self, about: &About) -> Result<(), Box<Response>> {
        if self.seen.lacks_login(about) {
            let reason = "Command lines need a login, since frameworks need one. Start the master \
                          with --authenticate_http_readonly.\n";
            return Err(Response::text(403, reason).into());
        }
        let owner = self.task.owner(self.framework.info());
        let values =
            (self.seen.snapshot.acls).authorize_values(self.seen.principal.as_deref(), owner);
        let authorized = self.authorize(Action::AccessSandboxes).and(values);
        authorized.map_err(|error| refusal(&error).into())
    }

    /// Returns the latest report of a running task, if the client may see it.
    pub(super) fn report(&self) -> Option<&'a TaskReport> {
        let is_shown = self.task.is_live() && self.authorize(Action::ViewContainers).is_ok();
        is_shown.then(|| self.seen.reports.task(self.task))?
    }

    /// Returns the task's agent, if it is connected.
    pub(super) fn connected_agent(&self) -> Option<&'a Agent> {
        let agent = self.seen.snapshot.agents.get(self.task.agent())?;
        agent.is_connected().then_some(agent)
    }
}

impl ListedTask for SeenTask<'_> {
    fn task(&self) -> [&str; 2] {
        [self.task.id().as_str(), self.task.name()]
    }

    fn framework(&self) -> [&str; 2] {
        [self.framework.id().as_str(), &self.framework.info().name]
    }

    fn agent(&self) -> [&str; 2] {
        let id = self.task.agent();
        [id.as_str(), self.seen.hostname(id)]
    }

    fn state(&self) -> TaskState {
        match self.task.state() {
            // Frameworks that are not partition-aware are told that it is lost, but it may still run.
            TaskState::TaskLost if self.is_unreachable => TaskState::TaskUnreachable,
            state => state,
        }
    }

    fn status(&self) -> Option<TaskStatus> {
        self.task.last_status()
    }

    fn changed(&self) -> Option<f64> {
        self.task.changed()
    }

    fn requested(&self) -> Amounts {
        Amounts::of_task(self.task.resources())
    }

    fn used(&self) -> Sample {
        self.report().map(|it| it.used).unwrap_or_default()
    }

    fn discovery_name(&self) -> Option<&str> {
        self.task.details().discovery.as_ref()?.name.as_deref()
    }
}

/// Returns the state of a registered agent as a word.
pub(super) fn agent_state(agent: &Agent) -> &'static str {
    match agent.deactivation() {
        _ if !agent.is_connected() => "disconnected",
        Some(it) if it.is_draining() => "draining",
        Some(it) if it.drain.is_some() => "drained",
        Some(_) => "deactivated",
        None => "active",
    }
}

impl ListedAgent for SeenAgent<'_> {
    fn agent(&self) -> [&str; 2] {
        [self.id.as_str(), self.seen.hostname(self.id)]
    }

    fn address(&self) -> Option<String> {
        let address = self.registered.map(|agent| agent.pid().address);
        let address = address.or_else(|| self.seen.snapshot.agents.last_seen(self.id)?.address);
        address.map(|address| address.to_string())
    }

    fn state(&self) -> &'static str {
        let agents = &self.seen.snapshot.agents;
        match self.registered {
            Some(agent) => agent_state(agent),
            None if agents.recovered().contains_key(self.id) => "recovering",
            None if agents.gone().contains_key(self.id) => "gone",
            None => "unreachable",
        }
    }

    fn absence(&self) -> Option<String> {
        let last_seen = self.seen.snapshot.agents.last_seen(self.id);
        Some(match (self.state(), last_seen) {
            ("disconnected", _) => "Its connection to the master broke.".to_owned(),
            ("recovering", _) => {
                "It has not registered again since the master's failover.".to_owned()
            }
            ("gone", _) => "An operator marked it as gone.".to_owned(),
            ("unreachable", Some(it)) => format!("The master lost it: {}.", it.reason),
            ("unreachable", None) => "An earlier master lost it. Its log tells why.".to_owned(),
            _ => return None,
        })
    }

    fn since(&self) -> Option<f64> {
        let agents = &self.seen.snapshot.agents;
        let since = match self.registered {
            Some(agent) => agent.is_connected().then(|| agent.registered()),
            None if agents.recovered().contains_key(self.id) => self.seen.snapshot.elected,
            None => agents
                .gone()
                .get(self.id)
                .or(agents.unreachable().get(self.id))
                .copied(),
        };
        since.map(|time| time.seconds())
    }

    fn tasks(&self) -> usize {
        self.unreachable_tasks + self.registered.map_or(0, |agent| agent.tasks().len())
    }

    fn total(&self) -> Amounts {
        let total = self.registered.map(|agent| agent.total().into());
        total.unwrap_or_default()
    }

    fn requested(&self) -> Amounts {
        let requested = self.registered.map(|agent| (&agent.total_used()).into());
        requested.unwrap_or_default()
    }

    fn used(&self) -> Sample {
        let connected = self.registered.filter(|agent| agent.is_connected());
        let used = connected.and_then(|_| self.seen.reports.machine(self.id));
        used.unwrap_or_default()
    }
}
