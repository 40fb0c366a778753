//! Operators' changes that the registry stores: quotas, weights, maintenance and draining.
//!
//! One change at a time is checked, stored and applied, so each is checked against the result of
//! all earlier ones. A failover leaves it done or undone as a whole.

use model::acls::{Action, Unauthorized};
use tracing::{info, warn};

use crate::connection::{Outcome, Token};
use crate::input::Change;
use crate::limits::{MAX_AUDITED_BYTES, MAX_WAITING_CHANGES};
use crate::master::Master;
use crate::registry::Operation;
use crate::turn::Turn;
use crate::writes::Stage;

/// A change that waits for earlier ones.
#[derive(Debug)]
pub(crate) struct WaitingChange {
    pub(crate) token: Token,
    pub(crate) principal: Option<String>,
    pub(crate) change: Change,
}

impl Master {
    pub(crate) fn configure(&mut self, turn: &mut Turn<'_, '_>, waiting: WaitingChange) {
        if self.waiting_changes.len() >= MAX_WAITING_CHANGES {
            self.metrics_mut().calls_over_limit += 1;
            let why = format!("{MAX_WAITING_CHANGES} changes wait for the registry: try again");
            return turn.answer(waiting.token, Outcome::Unavailable(why));
        }
        self.waiting_changes.push_back(waiting);
        self.start_next_change(turn);
    }

    fn start_next_change(&mut self, turn: &mut Turn<'_, '_>) {
        while !self.writes.is_configuring()
            && let Some(waiting) = self.waiting_changes.pop_front()
        {
            let (token, principal) = (waiting.token, waiting.principal.as_deref());
            let call = audited(&waiting.change);
            if let Err(error) = self.authorize_change(principal, &waiting.change) {
                warn!(%call, "audit: {error}");
                turn.answer(token, Outcome::Forbidden(format!("{error:#}")));
                continue;
            }
            match self.check_change(waiting.change) {
                Ok(operation) => {
                    info!(principal, %call, "audit: an operator changes the cluster");
                    let stage = Stage::Configure {
                        token,
                        operation: Box::new(operation.clone()),
                    };
                    self.writes.start(turn, operation, stage);
                }
                Err(outcome) => turn.answer(token, outcome),
            }
        }
    }

    fn authorize_change(
        &self,
        principal: Option<&str>,
        change: &Change,
    ) -> Result<(), Unauthorized> {
        let may = |action, object| self.config.acls.authorize(principal, action, object);
        match change {
            Change::UpdateQuota(call) => {
                let mut configs = call.quota_configs.iter();
                configs.try_for_each(|it| may(Action::UpdateQuotas, Some(&it.role)))
            }
            Change::SetQuota(request) => may(Action::UpdateQuotas, Some(request.role())),
            Change::RemoveQuota(role) => may(Action::UpdateQuotas, Some(role)),
            Change::UpdateWeights(weights) if weights.is_empty() => {
                may(Action::UpdateWeights, None)
            }
            Change::UpdateWeights(weights) => {
                let mut weights = weights.iter();
                weights.try_for_each(|it| may(Action::UpdateWeights, Some(it.role().trim())))
            }
            // The new schedule replaces the old one, so it concerns the machines of both.
            Change::UpdateSchedule(schedule) => {
                let windows = self.maintenance.schedule().windows.iter();
                let machines = windows
                    .chain(&schedule.windows)
                    .flat_map(|it| &it.machine_ids);
                self.authorize_machines(principal, Action::UpdateMaintenanceSchedules, machines)
            }
            Change::StartMaintenance(machines) => {
                self.authorize_machines(principal, Action::StartMaintenances, machines)
            }
            Change::StopMaintenance(machines) => {
                self.authorize_machines(principal, Action::StopMaintenances, machines)
            }
            Change::DrainAgent(call) if call.mark_gone() => {
                may(Action::DrainAgents, None).and(may(Action::MarkAgentsGone, None))
            }
            Change::DrainAgent(_) => may(Action::DrainAgents, None),
            Change::DeactivateAgent(_) => may(Action::DeactivateAgents, None),
            Change::ReactivateAgent(_) => may(Action::ReactivateAgents, None),
        }
    }

    /// Returns the registry's operation for a change, or the refusal.
    fn check_change(&mut self, change: Change) -> Result<Operation, Outcome> {
        match change {
            Change::UpdateQuota(call) => self.check_update_quota(call),
            Change::SetQuota(request) => self.check_set_quota(&request),
            Change::RemoveQuota(role) => self.check_remove_quota(role),
            Change::UpdateWeights(weights) => self.check_weights(&weights),
            Change::UpdateSchedule(schedule) => self.check_schedule(schedule),
            Change::StartMaintenance(machines) => self.check_machines_down(machines),
            Change::StopMaintenance(machines) => self.check_machines_up(machines),
            Change::DrainAgent(call) => self.check_drain_agent(&call),
            Change::DeactivateAgent(agent) => self.check_deactivate_agent(agent),
            Change::ReactivateAgent(agent) => self.check_reactivate_agent(agent),
        }
    }

    /// Applies a change after the registry has stored it.
    pub(crate) fn configured(&mut self, turn: &mut Turn<'_, '_>, token: Token, change: Operation) {
        let mut outcome = Outcome::Ok;
        match change {
            Operation::UpdateQuota { configs } => self.quota_updated(turn, &configs),
            Operation::UpdateWeights { weights } => self.weights_updated(turn, weights),
            Operation::UpdateSchedule { schedule } => self.schedule_updated(turn, schedule),
            Operation::StartMaintenance { machines } => self.machines_down(turn, &machines),
            Operation::StopMaintenance { machines } => self.machines_up(turn, &machines),
            Operation::SetDeactivation {
                agent,
                deactivation,
            } => outcome = self.deactivation_set(turn, &agent, deactivation),
            _ => {}
        }
        turn.answer(token, outcome);
        self.start_next_change(turn);
    }

    /// Refuses a change after which there would be more than `limit` things.
    pub(crate) fn check_count(
        &mut self,
        count: usize,
        limit: usize,
        things: &str,
    ) -> Result<(), Outcome> {
        if count <= limit {
            return Ok(());
        }
        self.metrics_mut().calls_over_limit += 1;
        let why = format!("There would be {count} {things}, but the limit is {limit}");
        Err(Outcome::BadRequest(why))
    }
}

/// Returns the start of a change as JSON, for the audit log.
fn audited(change: &Change) -> String {
    let mut text = serde_json::to_string(change).unwrap_or_default();
    text.truncate(text.floor_char_boundary(MAX_AUDITED_BYTES));
    text
}

#[cfg(test)]
mod tests;
