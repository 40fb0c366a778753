//! Messages with claims: checks them, carries out their plan, answers them, and lets them expire.
//!
//! Tasks are preempted only while such a message is handled. It follows all earlier launches of its framework, so no
//! task is killed for a claim that is already met, or whose framework has gone silent.

use std::time::Duration;

use model::acls::{Action, Unauthorized};
use model::claims::{
    ADDRESS, Claim, ClaimReport, ClaimState, ClaimStatus, Claims, MAX_CLAIMS, MAX_CLAIMS_BYTES,
};
use model::{AgentId, ExecutorId, FrameworkId, Quantities, Role, TaskId};
use tracing::info;

use crate::allocator::UpdateUrgentNeeds;
use crate::claims::{Decisions, Planner};
use crate::confinement::acting_principal;
use crate::effect::DriverDetail;
use crate::events;
use crate::frameworks::Framework;
use crate::input::Timer;
use crate::limits::{MAX_CLAIM_NAME_BYTES, MAX_CLAIMED_RESOURCES, MAX_FAIR_CLAIMS};
use crate::master::Master;
use crate::turn::Turn;

/// Delay of the answer. A framework waits for it before it sends its claims again, so this limits the master's work.
const REPORT_DELAY: Duration = Duration::from_secs(1);

/// Time after which claims end, unless they are sent again.
const CLAIM_LIFETIME: Duration = Duration::from_secs(15);

impl Master {
    pub(crate) fn claim(&mut self, turn: &mut Turn<'_, '_>, id: &FrameworkId, data: &[u8]) {
        let Some(framework) = self.frameworks.get(id) else {
            return;
        };
        let mut report = ClaimReport::default();
        report.backfills = true;
        let claims = self.admit_claims(framework, data, &mut report);
        report.turn = self.turn_of(id, &claims);
        let is_early = self.claimants.get(id).is_some_and(|it| it.report.is_some());
        let decisions =
            (!is_early).then(|| Planner::new(self, framework, turn.env).plan(&claims.claims));
        self.metrics_mut().claims_refused +=
            report.claims.len() as u64 + u64::from(is_early || report.error.is_some());
        let claimant = self.claimants.entry(id.clone()).or_default();
        claimant.per_new_agent = claims.per_new_agent;
        // Ignore an early message. The pending report makes the framework send its claims again.
        let Some(mut decisions) = decisions else {
            return;
        };
        report.claims.append(&mut decisions.statuses);
        (claimant.report, claimant.renewed) = (Some(report), turn.env.now);
        claimant.is_urgent |= claims.claims.values().any(|it| it.urgent);
        turn.set_timer(
            Timer::ClaimReport {
                framework: id.clone(),
            },
            REPORT_DELAY,
        );
        turn.set_timer(
            Timer::ClaimExpiry {
                framework: id.clone(),
                renewed: turn.env.now,
            },
            CLAIM_LIFETIME,
        );
        self.carry_out_claims(turn, id, decisions);
    }

    /// Returns a claimant's weight among all frameworks that wait for their fair shares, unless it is alone.
    fn turn_of(&self, id: &FrameworkId, claims: &Claims) -> Option<f64> {
        let weight = |role: &Role| self.weights.get(role).copied().unwrap_or(1.0);
        let own = weight(&claims.claims.values().find(|claim| !claim.urgent)?.role);
        let others = (self.claimants.iter())
            .filter(|(other, claimant)| *other != id && claimant.wants_share())
            .filter_map(|(other, _)| self.frameworks.get(other)?.roles().first());
        let others = others.map(weight).reduce(|sum, weight| sum + weight)?;
        Some(own / (own + others))
    }

    /// Returns the claims that are valid and allowed. The others get their reasons in `report`.
    fn admit_claims(&self, framework: &Framework, data: &[u8], report: &mut ClaimReport) -> Claims {
        let mut claims = parse(data).unwrap_or_else(|error| {
            report.error = Some(format!("the claims are invalid: {error:.1000}"));
            Claims::default()
        });
        let mut rights = framework
            .roles()
            .iter()
            .map(|it| self.may_claim(framework, it));
        if !claims.per_new_agent.is_empty()
            && let Some(error) = rights.find_map(Result::err)
        {
            report.error = Some(format!("nothing is kept on new agents: {error}"));
            claims.per_new_agent = Quantities::new();
        }
        claims.claims.retain(|name, claim| {
            let refusal = self.check_claim(framework, claim).err();
            let status = refusal.map(|it| ClaimStatus::new(ClaimState::Refused, it));
            report.claims.extend(status.map(|it| (name.clone(), it)));
            !report.claims.contains_key(name)
        });
        claims
    }

    fn check_claim(&self, framework: &Framework, claim: &Claim) -> Result<(), String> {
        if !framework.roles().contains(&claim.role) {
            Err(format!(
                "the framework is not subscribed to role '{:.255}'",
                claim.role.as_str()
            ))
        } else if claim.needs.is_empty() || claim.count == 0 {
            Err("a claim must have needs and a count".to_owned())
        } else if claim.urgent {
            self.may_claim(framework, &claim.role)
                .map_err(|error| format!("its claim is refused. {error}"))
        } else if claim.deferred {
            Err("only an urgent claim can be deferred".to_owned())
        } else {
            Ok(())
        }
    }

    /// Checks the right to go before fair shares. A principal that may reserve resources can keep them from others anyway.
    pub(crate) fn may_claim(&self, framework: &Framework, role: &Role) -> Result<(), Unauthorized> {
        let principal = acting_principal(framework.info());
        self.config.acls.authorize(
            principal.as_deref(),
            Action::ReserveResources,
            Some(role.as_str()),
        )
    }

    fn carry_out_claims(
        &mut self,
        turn: &mut Turn<'_, '_>,
        id: &FrameworkId,
        decisions: Decisions,
    ) {
        if let Some(claimant) = self.claimants.get_mut(id) {
            self.open_claims =
                self.open_claims + decisions.histories.len() - claimant.histories.len();
            claimant.histories = decisions.histories;
        }
        for role in decisions.served.difference(&decisions.starved) {
            self.starvation.reset(role);
        }
        for role in decisions.starved {
            let frameworks = self.frameworks.view().registered();
            let is_used = |role: &Role| frameworks.values().any(|any| any.roles().contains(role));
            self.starvation.advance(role, turn.env.now, is_used);
        }
        // The allocator must know the holds before it gets any resources back.
        self.holds.replace(turn, id, decisions.holds);
        turn.allocator(UpdateUrgentNeeds {
            framework_id: id.clone(),
            needs: decisions.urgent_needs,
        });
        for offer in &decisions.rescinded {
            self.rescind(turn, offer);
        }
        for (framework, task, claimant) in decisions.victims {
            info!(%task, %framework, claimant = %id, "preempting a task");
            self.preempt(turn, &framework, &task, claimant);
        }
    }

    fn preempt(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework: &FrameworkId,
        id: &TaskId,
        claimant: String,
    ) {
        if let Some(task) = self
            .frameworks
            .get_mut(framework)
            .and_then(|it| it.task_mut(id))
        {
            let policy = task.mark_preempted(claimant, self.config.max_preemption_grace);
            let agent = task.agent().clone();
            self.metrics_mut().preemptions += 1;
            self.kill_at(turn, framework, id, &agent, policy);
        }
    }

    pub(crate) fn report_claims(&mut self, turn: &mut Turn<'_, '_>, id: &FrameworkId) {
        if let Some(report) = self.claimants.get_mut(id).and_then(|it| it.report.take()) {
            self.tell_claimant(turn, id, &report);
        }
    }

    /// Ends a framework's claims, unless it has sent any after `renewed`. The empty report makes it send them again.
    pub(crate) fn expire_claims(
        &mut self,
        turn: &mut Turn<'_, '_>,
        id: &FrameworkId,
        renewed: Duration,
    ) {
        if self
            .claimants
            .get(id)
            .is_some_and(|it| it.renewed == renewed && !it.histories.is_empty())
        {
            self.carry_out_claims(turn, id, Decisions::default());
            self.tell_claimant(turn, id, &ClaimReport::default());
        }
    }

    /// Frees all that is held for a framework that is removed.
    pub(super) fn forget_claims(&mut self, turn: &mut Turn<'_, '_>, id: &FrameworkId) {
        if self.claimants.contains_key(id) {
            self.carry_out_claims(turn, id, Decisions::default());
            self.claimants.remove(id);
        }
        self.holds.retain(turn, |it| it.earmark.framework_id != *id);
    }

    fn tell_claimant(&self, turn: &mut Turn<'_, '_>, id: &FrameworkId, report: &ClaimReport) {
        let (agent, executor) = (
            AgentId::from(ADDRESS).to_proto(),
            ExecutorId::from(ADDRESS).to_proto(),
        );
        let data = serde_json::to_vec(report).unwrap_or_default();
        self.tell(
            turn,
            id,
            events::message(agent, executor, data.into()),
            DriverDetail::None,
        );
    }
}

fn parse(data: &[u8]) -> Result<Claims, String> {
    if data.len() > MAX_CLAIMS_BYTES {
        return Err(format!("they have more than {MAX_CLAIMS_BYTES} bytes"));
    }
    let message: Claims = serde_json::from_slice(data).map_err(|it| it.to_string())?;
    check_limits(&message).map(|()| message)
}

fn check_limits(message: &Claims) -> Result<(), String> {
    let claims = &message.claims;
    let mut amounts = claims
        .values()
        .map(|it| &it.needs)
        .chain([&message.per_new_agent]);
    let resources = amounts.clone().flat_map(Quantities::iter).map(|it| it.0);
    if claims.len() > MAX_CLAIMS
        || claims.values().filter(|it| !it.urgent).count() > MAX_FAIR_CLAIMS
    {
        Err(format!(
            "a framework may have {MAX_CLAIMS}, and only {MAX_FAIR_CLAIMS} that are not urgent"
        ))
    } else if claims
        .keys()
        .map(String::as_str)
        .chain(resources)
        .any(|it| it.len() > MAX_CLAIM_NAME_BYTES)
    {
        Err(format!("a name has more than {MAX_CLAIM_NAME_BYTES} bytes"))
    } else if amounts.any(|it| it.iter().count() > MAX_CLAIMED_RESOURCES) {
        Err(format!(
            "one has more than {MAX_CLAIMED_RESOURCES} resources"
        ))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests;
