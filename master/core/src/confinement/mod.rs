//! Confined frameworks: those of a team's members, and of tasks with logins (`--team_frameworks`).
//!
//! No rule of `--acls` allows them. The master itself grants them what a team's services have, and nothing more. So a
//! master that lacks these checks also lacks the grant.
//!
//! The ID of a confined framework has a seal, which follows from its principal and its role. The seal keeps the framework
//! confined whatever happens to the rules, and tells a new master whose ID it is before any agent has returned.
//!
//! A *hosted* framework is one that the rules allow, and that asks for the same bounds. The scheduler runs a team's
//! batches in one, so that they gain nothing from the scheduler's own rights.

mod admission;
mod task_logins;
mod tasks;
mod team_limits;
#[cfg(test)]
mod tests;

use extensions::hosted;
use messages::v1::FrameworkInfo;
use model::acls::Acls;
use model::teams::{self, TaskLogin};
use sha2::{Digest as _, Sha256};

pub use task_logins::LoginVerdict;
pub(crate) use task_logins::TaskLogins;

use crate::snapshot::Snapshot;

/// The name in the task's login by whose rights a hosted framework is judged.
const HOSTED_LOGIN: &str = "batches";

/// The bounds of a confined framework.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Confinement<'a> {
    info: &'a FrameworkInfo,
    /// `None` outside of teams.
    team: Option<&'a str>,
}

impl<'a> Confinement<'a> {
    /// Returns the bounds of a framework with an ID, or `None` if the rules alone judge it.
    pub(crate) fn of(info: &'a FrameworkInfo) -> Option<Self> {
        seal_in_id(info).map(|_| Self::new(info))
    }

    fn new(info: &'a FrameworkInfo) -> Self {
        let team = teams::of_role(first_role(info));
        Self { info, team }
    }

    /// Returns whether the framework runs on behalf of others. Admission has checked that the rules allow it.
    pub(crate) fn is_hosted(self) -> bool {
        hosted::asks_for_confinement(self.info.labels.as_ref())
    }

    /// Returns whether a principal is a member of the framework's team.
    pub(crate) fn has_member(self, acls: &Acls, principal: Option<&str>) -> bool {
        let teams = acls.teams_of(principal).unwrap_or_default();
        teams.iter().any(|it| self.team == Some(it))
    }

    /// Returns the seal that the framework's ID must have.
    fn seal(self) -> String {
        // Roles have no spaces.
        let hash = Sha256::digest(format!(
            "{} {}",
            first_role(self.info),
            self.info.principal()
        ));
        hosted::seal(&hash.into())
    }

    /// Checks that the name of a framework or task doesn't look like that of an instance, or of another team's service.
    fn check_name(self, name: &str) -> Result<(), String> {
        let group = name.split_once('/').map(|(group, _)| group);
        match self.team {
            Some(team) if name.contains('@') || group.is_some_and(|it| it != team) => Err(format!(
                "the name '{name:.100}'. Choose one without '@' that has no '/' or begins with '{team}/'"
            )),
            _ => Ok(()),
        }
    }

    /// Logs and returns the refusal of something that the framework asks for.
    fn refusal(self, forbidden: &str) -> String {
        let principal = self.info.principal();
        let text = format!("Principal '{principal}' is not authorized to use {forbidden}");
        tracing::warn!("audit: {}", text.replace(char::is_control, " "));
        text
    }
}

impl Snapshot {
    /// Returns the teams in which a principal may run confined frameworks.
    pub fn own_teams(&self, principal: Option<&str>) -> Vec<String> {
        match principal.and_then(TaskLogin::parse) {
            _ if !self.team_frameworks => Vec::new(),
            Some(login) => login.team.into_iter().map(str::to_owned).collect(),
            None => self.acls.teams_of(principal).unwrap_or_default(),
        }
    }
}

/// Returns the principal by which the rules judge a framework's operations and claims. A hosted framework has the
/// rights of a task in its team, not those of its host.
pub(crate) fn acting_principal(info: &FrameworkInfo) -> Option<String> {
    match Confinement::of(info).filter(|it| it.is_hosted()) {
        Some(Confinement { team, .. }) => {
            let name = HOSTED_LOGIN;
            Some(TaskLogin { team, name }.principal())
        }
        None => info.principal.clone(),
    }
}

fn first_role(info: &FrameworkInfo) -> &str {
    info.roles.first().map_or(info.role(), String::as_str)
}

fn seal_in_id(info: &FrameworkInfo) -> Option<&str> {
    hosted::seal_in(&info.id.as_ref()?.value)
}
