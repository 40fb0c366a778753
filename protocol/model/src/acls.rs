//! Access control lists: which principals may do what, as the flag `--acls` says.

mod advice;
mod read;
mod teams;
mod values;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Deserialize;
use serde::de::value::{self, StrDeserializer};

pub use teams::{Owner, PORT_PREFIX, PUBLISH_PORTS, TEAM_PREFIX};

/// An action that rules allow or refuse. A file can name all actions of Apache Mesos, also those that our
/// daemons can't carry out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the names are the documentation")]
pub enum Action {
    AccessMesosLogs,
    AccessSandboxes,
    AttachContainersInput,
    AttachContainersOutput,
    CreateBlockDisks,
    CreateMountDisks,
    CreateVolumes,
    DeactivateAgents,
    DestroyBlockDisks,
    DestroyMountDisks,
    DestroyRawDisks,
    DestroyVolumes,
    DrainAgents,
    GetEndpoints,
    GetMaintenanceSchedules,
    GetMaintenanceStatuses,
    GetQuotas,
    KillNestedContainers,
    KillStandaloneContainers,
    LaunchNestedContainerSessionsAsUser,
    LaunchNestedContainerSessionsUnderParentWithUser,
    LaunchNestedContainersAsUser,
    LaunchNestedContainersUnderParentWithUser,
    LaunchStandaloneContainers,
    MarkAgentsGone,
    MarkResourceProvidersGone,
    ModifyResourceProviderConfigs,
    PruneImages,
    ReactivateAgents,
    RegisterAgents,
    RegisterFrameworks,
    RemoveNestedContainers,
    RemoveStandaloneContainers,
    ReserveResources,
    ResizeVolumes,
    RunTasks,
    SetLogLevel,
    StartMaintenances,
    StopMaintenances,
    TeardownFrameworks,
    UnreserveResources,
    UpdateMaintenanceSchedules,
    UpdateQuotas,
    UpdateWeights,
    ViewContainers,
    ViewExecutors,
    ViewFlags,
    ViewFrameworks,
    ViewResourceProviders,
    ViewRoles,
    ViewStandaloneContainers,
    ViewTasks,
    WaitNestedContainers,
    WaitStandaloneContainers,
    // The actions of `mesos-scheduler`, which Apache Mesos doesn't have.
    ChangeGroups,
    DeployAsUsers,
    DeployPrivileged,
    OperateSchedulers,
    UseHostPaths,
    UseSecrets,
    UseServices,
    ViewGroups,
    UseLimits,
    // An action of our master. It restricts only if a file names it.
    RunPrivilegedTasks,
}

/// The daemon whose clients the rules of an action are mainly for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Checker {
    /// The master. Agents check some of these actions, too.
    Master,
    /// An agent.
    Agent,
    /// `mesos-scheduler`.
    Scheduler,
}

impl Action {
    /// The actions that only the scheduler knows.
    pub const OF_SCHEDULER: [Self; 9] = [
        Self::ChangeGroups,
        Self::DeployAsUsers,
        Self::DeployPrivileged,
        Self::OperateSchedulers,
        Self::UseHostPaths,
        Self::UseLimits,
        Self::UseSecrets,
        Self::UseServices,
        Self::ViewGroups,
    ];

    /// Returns the action with this name in a file.
    pub fn named(name: &str) -> Option<Self> {
        Self::deserialize(StrDeserializer::<value::Error>::new(name)).ok()
    }

    fn checker(self) -> Checker {
        let name = self.to_string();
        let is_on_agent = name.contains("_container") && self != Self::ViewContainers;
        match self {
            _ if Self::OF_SCHEDULER.contains(&self) => Checker::Scheduler,
            _ if is_on_agent || self == Self::PruneImages => Checker::Agent,
            _ => Checker::Master,
        }
    }

    /// Returns the name of the objects in a rule.
    pub const fn objects(self) -> &'static str {
        match self {
            Self::CreateBlockDisks
            | Self::CreateMountDisks
            | Self::CreateVolumes
            | Self::DestroyBlockDisks
            | Self::DestroyMountDisks
            | Self::DestroyRawDisks
            | Self::GetQuotas
            | Self::RegisterFrameworks
            | Self::ReserveResources
            | Self::ResizeVolumes
            | Self::UpdateQuotas
            | Self::UpdateWeights
            | Self::ViewRoles => "roles",
            Self::DeactivateAgents
            | Self::DrainAgents
            | Self::MarkAgentsGone
            | Self::ReactivateAgents
            | Self::RegisterAgents => "agents",
            Self::GetMaintenanceSchedules
            | Self::GetMaintenanceStatuses
            | Self::StartMaintenances
            | Self::StopMaintenances
            | Self::UpdateMaintenanceSchedules => "machines",
            Self::MarkResourceProvidersGone
            | Self::ModifyResourceProviderConfigs
            | Self::ViewResourceProviders => "resource_providers",
            Self::AccessMesosLogs => "logs",
            Self::DestroyVolumes => "creator_principals",
            Self::ChangeGroups
            | Self::DeployPrivileged
            | Self::UseLimits
            | Self::UseSecrets
            | Self::UseServices
            | Self::ViewGroups => "groups",
            Self::GetEndpoints | Self::UseHostPaths => "paths",
            Self::OperateSchedulers => "schedulers",
            Self::PruneImages => "images",
            Self::SetLogLevel => "level",
            Self::TeardownFrameworks => "framework_principals",
            Self::UnreserveResources => "reserver_principals",
            Self::ViewFlags => "flags",
            _ => "users",
        }
    }

    /// Returns whether rules can be for some of the objects, and not only for all or none.
    pub fn has_named_objects(self) -> bool {
        !matches!(
            self.objects(),
            "agents" | "flags" | "level" | "logs" | "schedulers"
        )
    }
}

/// Writes the action's name as in a file.
impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, letter) in format!("{self:?}").char_indices() {
            if letter.is_uppercase() && index > 0 {
                f.write_str("_")?;
            }
            write!(f, "{}", letter.to_ascii_lowercase())?;
        }
        Ok(())
    }
}

/// Rules by action. The first rule that matches a request decides.
#[derive(Debug, Clone, PartialEq)]
pub struct Acls {
    /// Whether to allow what no rule matches.
    is_permissive: bool,
    /// Whether only those who may change a task may read its values.
    has_private_values: bool,
    rules: BTreeMap<Action, Vec<Rule>>,
    /// The number of each action's first rules that are from `--team_acls`.
    prepended: BTreeMap<Action, usize>,
    /// The further principals whose rules apply to a principal, such as those of a person's teams.
    acts_as: BTreeMap<String, Vec<String>>,
    ignored_keys: BTreeSet<String>,
    /// Sentences about the values that can never match.
    doubts: BTreeSet<String>,
}

/// Allows everything.
impl Default for Acls {
    fn default() -> Self {
        Self {
            is_permissive: true,
            has_private_values: false,
            rules: BTreeMap::new(),
            prepended: BTreeMap::new(),
            acts_as: BTreeMap::new(),
            ignored_keys: BTreeSet::new(),
            doubts: BTreeSet::new(),
        }
    }
}

/// Allows principals to do something to objects, or refuses it if one of the two is `None`.
#[derive(Debug, Clone, PartialEq)]
struct Rule {
    principals: Entity,
    objects: Entity,
}

/// The principals or objects of a rule.
#[derive(Debug, Clone, PartialEq)]
enum Entity {
    Any,
    None,
    Some(BTreeSet<String>),
}

impl Entity {
    /// Returns whether a rule with this entity is for `value`. Only `Any` and `None` match unknown values.
    fn matches(&self, value: Option<&str>) -> bool {
        match (self, value) {
            (Self::Any | Self::None, _) => true,
            (Self::Some(_), None) => false,
            (Self::Some(values), Some(value)) => {
                values.contains(value) || values.iter().any(|it| is_below(value, it))
            }
        }
    }
}

/// Returns whether a role is below the one in a pattern such as `parent/%`.
fn is_below(role: &str, pattern: &str) -> bool {
    pattern
        .strip_suffix('%')
        .is_some_and(|parent| parent.ends_with('/') && role.starts_with(parent))
}

/// The reason why a principal may not do something. With `{:#}`, it is followed by the way to grant the right.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct Unauthorized {
    principal: Option<String>,
    action: Action,
    object: Option<String>,
    /// The number of the rule that refuses it, from 1. It is 0 for any of `--team_acls`, and `None` if no rule allows it.
    rule: Option<usize>,
    /// The teams in which the principal may make changes. `None` unless it is a [member](Acls::is_member).
    teams: Option<Vec<String>>,
}

impl fmt::Display for Unauthorized {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.principal {
            Some(principal) => write!(f, "Principal '{principal}' is not authorized: ")?,
            None => f.write_str("A client without principal is not authorized: ")?,
        }
        let port = (self.object.as_deref()).and_then(|object| object.strip_prefix(PORT_PREFIX));
        match (port, self.action) {
            (Some(port), Action::DeployPrivileged) if self.teams.is_some() => {
                write!(f, "the team may not publish port {port}")?;
            }
            _ => self.write_rule(f)?,
        }
        if f.alternate() {
            f.write_str(&self.advice())?;
        }
        Ok(())
    }
}

impl Unauthorized {
    fn write_rule(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.rule {
            Some(0) => write!(f, "a team's rule of '{}' refuses ", self.action)?,
            Some(rule) => write!(f, "rule {rule} of '{}' refuses ", self.action)?,
            None => write!(f, "no rule of '{}' allows ", self.action)?,
        }
        match &self.object {
            Some(object) => write!(f, "{} '{object}'", self.action.objects()),
            None => f.write_str("it"),
        }
    }
}

impl Acls {
    /// Decides whether a principal may do something. `object` is the value that rules for this action
    /// compare, if there is one.
    ///
    /// # Errors
    ///
    /// Fails if the principal may not.
    pub fn authorize(
        &self,
        principal: Option<&str>,
        action: Action,
        object: Option<&str>,
    ) -> Result<(), Unauthorized> {
        let mut rules = self.rules_for(principal, action);
        let user = object.filter(|_| matches!(action, Action::RunTasks | Action::DeployAsUsers));
        let may_refuse =
            |rule: &Rule| !rule.allows() && user.is_some_and(|it| rule.objects.may_name_user(it));
        let rule = rules.find(|(_, rule)| rule.objects.matches(object) || may_refuse(rule));
        let is_allowed = rule.map_or(self.is_permissive, |(_, rule)| rule.allows());
        if is_allowed {
            return Ok(());
        }
        let prepended = self.prepended.get(&action).copied().unwrap_or(0);
        Err(Unauthorized {
            principal: principal.map(str::to_owned),
            action,
            object: object.map(str::to_owned),
            rule: rule.map(|(index, _)| (index + 1).saturating_sub(prepended)),
            teams: self.teams_of(principal),
        })
    }

    /// Decides whether a principal may do something to an object that is not known.
    ///
    /// # Errors
    ///
    /// Fails unless the principal may do it to every object.
    pub fn authorize_unknown(
        &self,
        principal: Option<&str>,
        action: Action,
    ) -> Result<(), Unauthorized> {
        match self.allows_all(principal, action) {
            true => Ok(()),
            false => Err(Unauthorized {
                principal: principal.map(str::to_owned),
                action,
                object: None,
                rule: None,
                teams: self.teams_of(principal),
            }),
        }
    }

    /// Returns the keys of the file that mean nothing, such as `reserve_resources.resources`.
    pub const fn ignored_keys(&self) -> &BTreeSet<String> {
        &self.ignored_keys
    }

    /// Returns a sentence for each value in a rule that can never match.
    pub const fn doubts(&self) -> &BTreeSet<String> {
        &self.doubts
    }

    /// Returns the principals that the rules for a daemon's clients name in full.
    pub fn principals(&self, checker: Checker) -> BTreeSet<&str> {
        let own = self
            .rules
            .iter()
            .filter(|(action, _)| action.checker() == checker);
        let values = own
            .flat_map(|(_, rules)| rules)
            .filter_map(|rule| match &rule.principals {
                Entity::Some(values) => Some(values),
                Entity::Any | Entity::None => None,
            });
        values
            .flatten()
            .map(String::as_str)
            .filter(|it| !it.ends_with("/%"))
            .collect()
    }

    /// Puts other rules before these. Whether the rest is allowed stays as it is.
    pub fn prepend(&mut self, first: Self) {
        for (action, rules) in first.rules {
            *self.prepended.entry(action).or_default() += rules.len();
            self.rules.entry(action).or_default().splice(..0, rules);
        }
        self.has_private_values |= first.has_private_values;
        self.acts_as.extend(first.acts_as);
        self.ignored_keys.extend(first.ignored_keys);
        self.doubts.extend(first.doubts);
    }

    /// Returns whether there are rules for an action, or what no rule allows is refused.
    pub fn restricts(&self, action: Action) -> bool {
        !self.is_permissive || self.names(action)
    }

    /// Returns whether the file has a list of rules for an action, even an empty one.
    pub fn names(&self, action: Action) -> bool {
        self.rules.contains_key(&action)
    }

    /// Returns whether the rules refuse an action to a principal, whatever its object is.
    pub fn refuses_all(&self, principal: Option<&str>, action: Action) -> bool {
        for (_, rule) in self.rules_for(principal, action) {
            if rule.allows() {
                return false;
            }
            if rule.objects.matches(None) {
                return true;
            }
        }
        !self.is_permissive
    }

    /// Returns whether a principal may do something to every object.
    pub fn allows_all(&self, principal: Option<&str>, action: Action) -> bool {
        for (_, rule) in self.rules_for(principal, action) {
            if !rule.allows() {
                return false;
            }
            if rule.objects == Entity::Any {
                return true;
            }
        }
        self.is_permissive
    }

    /// Returns the rules for a principal, with their indexes.
    fn rules_for<'a>(
        &'a self,
        principal: Option<&'a str>,
        action: Action,
    ) -> impl Iterator<Item = (usize, &'a Rule)> {
        let rules = self.rules.get(&action).into_iter().flatten().enumerate();
        let aliases = self.aliases(principal);
        rules.filter(move |(_, rule)| {
            rule.principals.matches(principal)
                || aliases.iter().any(|it| rule.principals.matches(Some(it)))
        })
    }
}

impl Rule {
    /// Decides a request that matches the rule.
    fn allows(&self) -> bool {
        self.principals != Entity::None && self.objects != Entity::None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acls(json: &str) -> Acls {
        serde_json::from_str(json).unwrap()
    }

    #[test]
    fn the_first_matching_rule_decides() {
        let acls = acls(
            r#"{"run_tasks": [
                {"principals": {"values": ["a"]}, "users": {"values": ["root", "web"]}},
                {"principals": {"type": "NONE"}, "users": {"values": ["root"]}}
            ]}"#,
        );
        let run = |principal, user| acls.authorize(principal, Action::RunTasks, user);
        assert_eq!(run(Some("a"), Some("root")), Ok(()));
        assert_eq!(run(Some("b"), Some("web")), Ok(()));
        assert_eq!(
            run(Some("b"), Some("root")).unwrap_err().to_string(),
            "Principal 'b' is not authorized: rule 2 of 'run_tasks' refuses users 'root'"
        );
        assert!(run(None, Some("root")).is_err());
        assert!(acls.allows_all(Some("a"), Action::ViewTasks));
        assert!(!acls.allows_all(Some("b"), Action::RunTasks));
    }

    #[test]
    fn without_permissive_only_rules_allow() {
        let acls = acls(
            r#"{"permissive": false, "mark_agents_gone": [
                {"principals": {"values": ["a"]}, "agents": {"type": "ANY"}}
            ]}"#,
        );
        let mark = |principal| acls.authorize(principal, Action::MarkAgentsGone, None);
        assert_eq!(mark(Some("a")), Ok(()));
        assert!(acls.allows_all(Some("a"), Action::MarkAgentsGone));
        assert_eq!(
            mark(None).unwrap_err().to_string(),
            "A client without principal is not authorized: no rule of 'mark_agents_gone' allows it"
        );
    }

    #[test]
    fn a_percent_sign_stands_for_the_roles_below() {
        let acls = acls(
            r#"{"permissive": false, "register_frameworks": [
                {"principals": {"type": "ANY"}, "roles": {"values": ["eng/%"]}}
            ]}"#,
        );
        let register = |role| acls.authorize(Some("a"), Action::RegisterFrameworks, Some(role));
        assert!(register("eng/web/front").is_ok());
        assert!(register("eng").is_err());
        assert!(register("engine").is_err());
    }

    #[test]
    fn files_that_apache_mesos_accepts_are_read() {
        let acls = acls(
            r#"{"permissive": "false", "comment": "ours", "set_quotas": [{}], "run_tasks": [
                {"principals": {"values": []}, "users": {"type": "ANY"}, "why": 1},
                {"principals": {"values": "a", "note": ""}, "users": {"type": "ANY"}}
            ]}"#,
        );
        assert!(acls.allows_all(Some("a"), Action::RunTasks));
        assert!(!acls.allows_all(Some("b"), Action::RunTasks));
        assert_eq!(
            Vec::from_iter(acls.ignored_keys()),
            [
                "comment",
                "run_tasks.principals.note",
                "run_tasks.why",
                "set_quotas"
            ]
        );
    }

    #[test]
    fn errors_tell_the_place_and_what_was_expected() {
        for (json, error) in [
            ("{\n\"run_task\": [{}]}", "no action 'run_task'"),
            ("{\n\"run_tasks\": [{\"principals\": [\"bob\"]}]}", "line 2"),
            (r#"{"permisive": false}"#, "did you mean 'permissive'"),
            (
                r#"{"run_tasks": [{"principals": {"type": "ANY"}, "roles": {"type": "ANY"}}]}"#,
                "needs 'principals' and 'users'",
            ),
            (
                r#"{"run_tasks": [{"principals": {}, "users": {"type": "ANY"}}]}"#,
                "expected some 'values'",
            ),
            (
                r#"{"register_agents": [{"principals": {"type": "ANY"}, "agents": {"values": ["a"]}}]}"#,
                "only have the type ANY or NONE",
            ),
            (r#"{"run_tasks": [], "run_tasks": []}"#, "twice"),
            (r#"{"permissive": "no"}"#, "true or false"),
        ] {
            let message = serde_json::from_str::<Acls>(json).unwrap_err().to_string();
            assert!(message.contains(error), "{message}");
        }
    }
}
