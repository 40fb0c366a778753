//! Decides who may subscribe a framework, and whether that is confined.

use std::collections::BTreeSet;
use std::sync::Arc;

use messages::v1::FrameworkInfo;
use messages::v1::framework_info::capability::Type as Capability;
use model::acls::{Acls, Action};
use model::capabilities::framework_has;
use model::claims::KEEP_PLACES_LABEL;
use model::teams::{self, TaskLogin};
use model::uploads::STORES_LABEL;

use super::{Confinement, first_role, seal_in_id};
use crate::connection::Connection;
use crate::effect::{DriverDetail, Effect};
use crate::events;
use crate::master::Master;
use crate::turn::Turn;

/// The labels by which commands, pages and masters know a scheduler of services.
const SCHEDULER_LABELS: [&str; 4] = ["scheduler", "summary_path", STORES_LABEL, KEEP_PLACES_LABEL];
const SCHEDULER_NAME: &str = "mesos-scheduler";

impl Master {
    /// Decides whether a framework may subscribe. Returns the seal for its ID if it is confined.
    pub(crate) fn admit_framework(
        &self,
        info: &FrameworkInfo,
        roles: &BTreeSet<&str>,
    ) -> Result<Option<String>, String> {
        let (acls, principal) = (&self.config.acls, info.principal.as_deref());
        let (is_enabled, action) = (self.config.team_frameworks, Action::RegisterFrameworks);
        // A framework without roles could still pose as another one.
        let by_rules = if is_enabled && roles.is_empty() && acls.refuses_all(principal, action) {
            acls.authorize_unknown(principal, action)
        } else {
            roles
                .iter()
                .try_for_each(|it| acls.authorize(principal, action, Some(it)))
        };
        let confinement = Confinement::new(info);
        let is_confined = seal_in_id(info).is_some()
            || confinement.is_hosted()
            || TaskLogin::parse(info.principal()).is_some()
            || by_rules.is_err() && acls.teams_of(principal).is_some_and(|it| !it.is_empty());
        if is_enabled && is_confined {
            let checked = confinement
                .check_role(acls, roles.len())
                .and_then(|()| confinement.check_description());
            checked.map_err(|forbidden| confinement.refusal(&forbidden))?;
            return Ok(Some(confinement.seal()));
        }
        let by_rules = by_rules.inspect_err(|error| tracing::warn!("audit: {error}"));
        by_rules.map(|()| None).map_err(|error| error.to_string())
    }

    /// Takes new rules, and disconnects the confined frameworks that have lost their roles.
    pub(crate) fn acls_changed(&mut self, turn: &mut Turn<'_, '_>, acls: Arc<Acls>) {
        self.config.acls = acls;
        let frameworks = self.frameworks.view().registered().clone();
        for (id, framework) in frameworks.iter().filter(|(_, it)| it.is_connected()) {
            if let Some(confinement) = Confinement::of(framework.info())
                && let Err(forbidden) =
                    confinement.check_role(&self.config.acls, framework.roles().len())
            {
                self.tell(
                    turn,
                    id,
                    events::error(confinement.refusal(&forbidden)),
                    DriverDetail::None,
                );
                if let Some(stream) = framework.connection().and_then(Connection::stream) {
                    turn.push(Effect::CloseStream(stream));
                    self.stream_closed(turn, stream);
                } else {
                    self.driver_exited(turn, id);
                }
            }
        }
    }
}

impl Confinement<'_> {
    fn check_role(self, acls: &Acls, role_count: usize) -> Result<(), String> {
        if self.is_hosted() {
            return self.check_host(acls, role_count);
        }
        let (principal, role) = (self.info.principal(), first_role(self.info));
        let own: Vec<String> = match TaskLogin::parse(principal) {
            Some(login) => vec![login.team.map_or_else(|| "*".to_owned(), teams::role)],
            None => acls
                .teams_of(Some(principal))
                .iter()
                .flatten()
                .map(|it| teams::role(it))
                .collect(),
        };
        let forbidden = match role_count {
            1 if own.iter().any(|it| it == role) => return Ok(()),
            1 => format!("the role '{role:.100}'"),
            _ => format!("{role_count} roles"),
        };
        if own.is_empty() {
            Err(format!(
                "{forbidden} in a team's framework: it is in no team"
            ))
        } else {
            Err(format!(
                "{forbidden}. Use the one role '{}'",
                own.join("' or '")
            ))
        }
    }

    /// Checks that the rules allow the role and the user of a hosted framework, so that its request gains it nothing.
    fn check_host(self, acls: &Acls, role_count: usize) -> Result<(), String> {
        if role_count != 1 {
            return Err(format!("{role_count} roles in a hosted framework"));
        }
        let may = |action, it| acls.authorize(self.info.principal.as_deref(), action, Some(it));
        may(Action::RegisterFrameworks, first_role(self.info))
            .and_then(|()| may(Action::RunTasks, &self.info.user))
            .map_err(|error| format!("a hosted framework. {error}"))
    }

    fn check_description(self) -> Result<(), String> {
        let info = self.info;
        let user = self
            .team
            .map_or_else(|| teams::DEFAULT_USER.to_owned(), teams::user);
        let has_id = info.id.as_ref().is_some_and(|it| !it.value.is_empty());
        let mut labels = info.labels.iter().flat_map(|it| &it.labels);
        if has_id && seal_in_id(info) != Some(&self.seal()) {
            Err("this framework ID, which is that of another principal or role".to_owned())
        } else if info.user != user {
            Err(format!("the user '{:.100}'. Use '{user}'", info.user))
        } else if let Some(label) = labels.find(|it| SCHEDULER_LABELS.contains(&it.key.as_str())) {
            Err(format!("the scheduler's label '{}'", label.key))
        } else if info.name == SCHEDULER_NAME {
            Err("the scheduler's name".to_owned())
        } else if framework_has(info, Capability::RevocableResources) {
            Err("revocable resources, which quota doesn't count".to_owned())
        } else {
            self.check_name(&info.name)
        }
    }
}
