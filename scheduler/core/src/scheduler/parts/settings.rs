//! The operator's settings, and the role and user that each workload gets from them.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use extensions::networks::Subnet;
use extensions::team_usage::{TeamUsage, UsageTable};
use model::uploads::Upload;
use model::{Role, teams};

use crate::Name;
use crate::proxy::ProxyConfig;
use crate::request::Refusal;
use crate::scheduler::Changed;
use crate::spec::Task;
use crate::state::{Owner, State, Volume, VolumeName};

/// The settings of the decision core.
#[derive(Debug, Clone)]
pub struct Config {
    /// The scheduler's name, by which it knows the copies of its volumes.
    pub name: String,
    /// The role whose resources are used, and for which volumes are reserved.
    pub role: Role,
    /// The roles and users of top-level groups.
    pub groups: Groups,
    /// The framework's principal.
    pub principal: Option<String>,
    /// The settings of the proxy.
    pub proxy: ProxyConfig,
    /// The addresses of each private network.
    pub network_subnet: Subnet,
    /// Time after which a task that does not run yet has failed.
    pub launch_timeout: Duration,
    /// The reason why no secrets can be stored, if there is one.
    pub refuse_secrets: Option<String>,
}

/// The settings of top-level groups, by the groups' names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Groups {
    /// The roles that they have instead of the scheduler's.
    pub roles: BTreeMap<String, Role>,
    /// The Unix users of their tasks.
    pub users: BTreeMap<String, String>,
}

/// The [`Config`], and the framework's roles that follow from it.
#[derive(Debug, Clone)]
pub(crate) struct Settings {
    config: Config,
    roles: BTreeSet<Role>,
    /// The latest table of teams, without the use of definitions. `None` while a new leader waits for the first one.
    teams: Option<Arc<UsageTable>>,
    evicted_uploads: Arc<BTreeSet<Upload>>,
    changes: BTreeSet<Changed>,
}

impl Groups {
    /// Returns whether a top-level group has the role of the team with its name.
    pub fn is_team(&self, group: &str) -> bool {
        let role = self.roles.get(group);
        role.is_some_and(|it| teams::of_role(it.as_str()) == Some(group))
    }

    /// Returns whether any group is a team.
    pub fn has_teams(&self) -> bool {
        self.roles.keys().any(|it| self.is_team(it))
    }
}

impl Config {
    /// Returns the framework's roles. Once groups have roles, they include those of all volumes, so
    /// that a group's new role strands no data.
    pub fn roles(&self, state: &State) -> BTreeSet<Role> {
        let mut roles = BTreeSet::from([self.role.clone()]);
        if !self.groups.roles.is_empty() {
            roles.extend(self.groups.roles.values().cloned());
            roles.extend(state.volumes.values().filter_map(|it| self.role_of(it)));
        }
        roles
    }

    /// Returns the role of a volume's copies, if it has any.
    fn role_of(&self, volume: &Volume) -> Option<Role> {
        volume.kept().next()?;
        // The releases that stored no disks had one role.
        let stored = volume.role().and_then(|it| Role::parse(it).ok());
        Some(stored.unwrap_or_else(|| self.role.clone()))
    }
}

impl Settings {
    pub(crate) fn new(config: Config, state: &State) -> Self {
        Self {
            roles: config.roles(state),
            teams: (!config.groups.has_teams()).then(Arc::default),
            config,
            evicted_uploads: Arc::default(),
            changes: BTreeSet::new(),
        }
    }

    pub(crate) fn config(&self) -> &Config {
        &self.config
    }

    pub(crate) const fn roles(&self) -> &BTreeSet<Role> {
        &self.roles
    }

    /// Applies changed settings to the next launches. Running tasks stay as they are.
    pub(crate) fn set_groups(&mut self, groups: Groups, state: &State) {
        self.config.groups = groups;
        self.roles = self.config.roles(state);
        // Volumes also stay within reach when the last group loses its role.
        let volumes = state.volumes.values();
        self.roles
            .extend(volumes.filter_map(|it| self.config.role_of(it)));
        self.changes.insert(Changed::Groups);
    }

    pub(crate) fn set_teams(&mut self, teams: Arc<UsageTable>) {
        self.teams = Some(teams);
    }

    /// Returns a team's row, if it has one. Refuses while the team's limits are unknown.
    pub(crate) fn team_usage(&self, team: &str) -> Result<Option<&TeamUsage>, Refusal> {
        match &self.teams {
            None if self.config.groups.is_team(team) => Err(Refusal::Unavailable(format!(
                "the scheduler has not read the limits of the team '{team}' from the master yet: try again"
            ))),
            table => Ok(table.as_ref().and_then(|it| it.get(team))),
        }
    }

    pub(crate) fn set_evicted_uploads(&mut self, uploads: Arc<BTreeSet<Upload>>) {
        self.evicted_uploads = uploads;
    }

    pub(crate) fn is_evicted(&self, upload: &Upload) -> bool {
        self.evicted_uploads.contains(upload)
    }

    /// Returns the Unix user of a workload's group, if it has one.
    pub(crate) fn group_user(&self, name: &Name) -> Option<&str> {
        Some(self.config.groups.users.get(name.top_group())?)
    }

    /// Returns the role of a workload's group, if it has one.
    pub(crate) fn group_role(&self, name: &Name) -> Option<&Role> {
        self.config.groups.roles.get(name.top_group())
    }

    /// Returns the role of a workload's next tasks. A service with volumes keeps the role of the volumes.
    pub(crate) fn role_of(&self, state: &State, name: &Name) -> Role {
        let task = state.workloads.get(name).map(|it| &it.serving().spec.task);
        self.role_for(state, name, task)
    }

    /// Returns the role that a workload would have with this task, whose group's volumes may have an earlier one.
    pub(crate) fn role_for(&self, state: &State, name: &Name, task: Option<&Task>) -> Role {
        let shared = task.into_iter().flat_map(|it| state.volumes_for(name, it));
        self.role_with(name, state.own_volumes(name).chain(shared))
    }

    /// Returns the role of a volume's next copy.
    pub(crate) fn role_of_volume(&self, state: &State, volume: &VolumeName) -> Role {
        match &volume.owner {
            Owner::Group(group) => self.role_with(group, state.volumes.get(volume).into_iter()),
            Owner::Instance(workload, _) => self.role_of(state, workload),
        }
    }

    /// Returns the role of the first of these volumes, or else that of the name's group.
    fn role_with<'a>(&self, name: &Name, volumes: impl Iterator<Item = &'a Arc<Volume>>) -> Role {
        let kept =
            (volumes.filter(|_| self.roles.len() > 1)).find_map(|it| self.config.role_of(it));
        kept.unwrap_or_else(|| self.group_role(name).unwrap_or(&self.config.role).clone())
    }

    pub(crate) fn take_changes(&mut self) -> BTreeSet<Changed> {
        mem::take(&mut self.changes)
    }
}
