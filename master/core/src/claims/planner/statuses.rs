//! The statuses of claims, in words.

use std::collections::BTreeSet;

use model::claims::{ClaimState, ClaimStatus, within};
use model::{FrameworkId, Role, teams};

use super::limits::{Admission, Shortage};
use super::search::{Choice, Prospect};
use super::{Planner, Request};
use crate::agents::Agent;
use crate::claims::holds::Timing;
use crate::claims::keeps_places;
use crate::claims::room::claimable;
use crate::confinement::acting_principal;
use crate::frameworks::Framework;
use crate::task::{Task, URGENT_TASK};
use crate::visibility::Viewer;

/// Maximum number of frameworks that a message names, and of characters in each name.
const MAX_NAMES: usize = 3;
const MAX_NAME_CHARS: usize = 60;

impl Planner<'_> {
    pub(super) fn describe(
        &self,
        request: &Request<'_>,
        choice: &Choice<'_>,
        allowed: &Admission<'_>,
    ) -> ClaimStatus {
        if let Some(shortage) = allowed
            .shortage
            .as_ref()
            .filter(|it| it.prospect > choice.prospect)
        {
            return self.describe_shortage(shortage);
        }
        let (agent, host) = (choice.agent, choice.agent.hostname());
        let message = match choice.prospect {
            Prospect::Ready if self.idle_offers(agent).next().is_some() => {
                let names = self.names(self.idle_offers(agent).map(|it| it.framework()));
                format!("the master takes back unanswered offers to {names} on {host}")
            }
            Prospect::Ready => format!("room is kept on {host}"),
            Prospect::Ending => {
                format!(
                    "tasks of {} on {host} have their grace period to end",
                    self.names(agent.killed().map(|it| &it.0))
                )
            }
            Prospect::Free => format!("it takes its turn for the free room on {host}"),
            Prospect::Preempting => {
                let names = self.names(choice.victims.iter().map(|it| it.task.framework()));
                format!("the master preempts tasks of {names} on {host}")
            }
            Prospect::AfterBatches | Prospect::InTurn | Prospect::AfterOthers => {
                let names = self.names(agent.used().keys().filter(|it| *it != self.framework.id()));
                let outlook = self.outlook(request, choice);
                if choice.prospect == Prospect::InTurn {
                    format!("it takes its turn when running tasks of {names} end ({outlook})")
                } else {
                    format!("it is next on {host}, when running tasks of {names} end ({outlook})")
                }
            }
        };
        ClaimStatus::new(choice.prospect.state(), message)
    }

    /// Says when a wait for running tasks ends at the latest.
    fn outlook(&self, request: &Request<'_>, choice: &Choice<'_>) -> String {
        let is_starved = self.decisions.starved.contains(&request.claim.role);
        match (request.patience.filter(|_| is_starved), choice.timing) {
            (Some(rest), _) => format!("the master preempts for the team's share {}", within(rest)),
            (None, Timing::StartsBy(time)) => format!(
                "they reach their time limits {}",
                within(time.since(self.survey.now))
            ),
            _ if self.master.config.preemption && !request.claim.urgent => {
                "none is preempted for it".to_owned()
            }
            _ => self.cause_of_waiting().to_owned(),
        }
    }

    fn describe_shortage(&self, shortage: &Shortage<'_>) -> ClaimStatus {
        let (role, state) = (shortage.role, shortage.prospect.state());
        let rivals = self.survey.rivals_within(role);
        let batches = rivals.filter(|it| !it.used().is_empty() && !keeps_places(it.info()));
        let names = self.names(batches.map(Framework::id));
        let message = if state == ClaimState::Clearing {
            format!("the master preempts tasks of {names}, which use the quota of role '{role}'")
        } else {
            let cause = self.cause_of_waiting();
            format!(
                "it is next in the quota of role '{role}', when running tasks of {names} end ({cause})"
            )
        };
        ClaimStatus::new(state, message)
    }

    fn cause_of_waiting(&self) -> &'static str {
        if self.master.config.preemption {
            "they can't be preempted"
        } else {
            "preemption is off"
        }
    }

    /// Says why a claim holds no room.
    pub(super) fn describe_failure(
        &self,
        request: &Request<'_>,
        candidates: &[&Agent],
    ) -> ClaimStatus {
        let (role, needs) = (&request.claim.role, &request.claim.needs);
        let large = candidates
            .iter()
            .find(|it| claimable(it.total(), role).contains(needs));
        let (state, message) = match large {
            _ if !request.history.unused.is_empty() => (
                ClaimState::NoRoom,
                "it has not used the room that was kept for it".to_owned(),
            ),
            None => (
                ClaimState::NeverFits,
                format!("the master has found no suitable agent with {needs} for role '{role}'"),
            ),
            Some(agent) => {
                let names = self.names(agent.used().keys());
                let host = agent.hostname();
                let message = if request.claim.urgent {
                    format!("running tasks of {names}, or earlier claims, fill the suitable agents")
                } else if agent.used().is_empty() {
                    format!("{host} is free, and fair shares decide")
                } else {
                    format!(
                        "no batch with a greater share is in its way; tasks of {names} run on {host}"
                    )
                };
                (ClaimState::NoRoom, message)
            }
        };
        ClaimStatus::new(state, message)
    }

    /// Lists some frameworks, as far as the claimant may see them.
    fn names<'b>(&self, ids: impl Iterator<Item = &'b FrameworkId>) -> String {
        let principal = acting_principal(self.framework.info());
        self.names_for(self.master.viewer(principal.as_deref()), ids)
    }

    fn names_for<'b>(
        &self,
        viewer: Viewer<'_>,
        ids: impl Iterator<Item = &'b FrameworkId>,
    ) -> String {
        let name = |framework: &Framework| {
            if viewer.sees_framework(framework.info()) {
                return Some(quoted(&framework.info().name));
            }
            team(viewer, framework.roles().first()?)
        };
        let frameworks = ids.filter_map(|it| self.master.frameworks.get(it));
        let names: BTreeSet<_> = frameworks.filter_map(|it| name(it)).collect();
        let shown: Vec<_> = names.into_iter().take(MAX_NAMES).collect();
        if shown.is_empty() {
            "other frameworks".to_owned()
        } else {
            shown.join(" and ")
        }
    }

    /// Names the task of a claim, as far as the framework of its victim may see it.
    pub(super) fn name_for_victim(&self, request: &Request<'_>, victim: &Task) -> String {
        let framework = self.master.frameworks.get(victim.framework());
        let principal = framework.and_then(|it| acting_principal(it.info()));
        let (viewer, role) = (
            self.master.viewer(principal.as_deref()),
            &request.claim.role,
        );
        if !request.claim.urgent {
            let batch = self.names_for(viewer, [self.framework.id()].into_iter());
            return format!("the fair share of {batch}");
        } else if viewer.sees_role(role) && viewer.sees_framework(self.framework.info()) {
            return quoted(request.name);
        }
        team(viewer, role).map_or_else(|| URGENT_TASK.to_owned(), |it| format!("a task of {it}"))
    }
}

/// Names the team that has a role, if any does.
fn team(viewer: Viewer<'_>, role: &Role) -> Option<String> {
    let name = teams::of_role(role.as_str())?;
    Some(if viewer.sees_role(role) {
        format!("team {}", quoted(name))
    } else {
        "another team".to_owned()
    })
}

fn quoted(name: &str) -> String {
    format!("'{}'", format!("{name:.MAX_NAME_CHARS$}").escape_debug())
}
