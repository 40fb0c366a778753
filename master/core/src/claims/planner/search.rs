//! The search for the agent on which a task of a claim gets room soonest.

use std::ops::Bound;

use messages::v1::DomainInfo;
use messages::v1::framework_info::capability::Type;
use model::claims::{AgentSet, Claim, ClaimState};
use model::{AgentId, Quantities};

use super::limits::Admission;
use super::shares::Collected;
use super::{Planner, Request};
use crate::agents::Agent;
use crate::allocator::smaller;
use crate::claims::holds::{Precedence, Timing};
use crate::claims::room::{Room, Victim};
use crate::claims::{Hold, Purpose};

/// The way in which a task would get its room, the best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Prospect {
    Ready,
    /// Tasks are being killed already.
    Ending,
    Preempting,
    AfterBatches,
    AfterOthers,
}

/// An agent on which a task could get room.
pub(super) struct Choice<'a> {
    pub(super) agent: &'a Agent,
    /// Number of the claim's tasks that hold room there already.
    pub(super) load: u32,
    pub(super) prospect: Prospect,
    pub(super) victims: Vec<Victim<'a>>,
    pub(super) collected: Collected,
    pub(super) timing: Timing,
    pub(super) rank: Rank<'a>,
}

/// The criteria for an agent, the most important first. The least is the best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank<'a> {
    prospect: Prospect,
    crowding: u32,
    /// Whether further tasks must be killed for quota, beside the victims on this agent.
    needs_more_victims: bool,
    /// Whether a victim has been preempted before.
    repeats_preemption: bool,
    /// A claim that waits for tasks stays on its agent, or it would lose what it has collected.
    is_move: bool,
    /// The work of the victims, or else the fraction of the needs that is missing, in thousandths.
    cost: u64,
    agent: &'a AgentId,
}

impl Prospect {
    pub(super) fn state(self) -> ClaimState {
        match self {
            Self::Ready => ClaimState::Ready,
            Self::Ending | Self::Preempting => ClaimState::Clearing,
            Self::AfterBatches | Self::AfterOthers => ClaimState::Waiting,
        }
    }
}

impl<'a> Planner<'a> {
    /// Returns the suitable ones of the next `count` agents, and of those on which a claim has room or a kept place.
    pub(super) fn candidates(&self, request: &mut Request<'a>, count: usize) -> Vec<&'a Agent> {
        let (all, cursor) = (
            self.master.agents.view().registered(),
            request.history.cursor.clone(),
        );
        let (after, before) = (
            (Bound::Excluded(cursor.clone()), Bound::Unbounded),
            ..=cursor,
        );
        let mut ids: Vec<_> = match &request.claim.agents {
            AgentSet::Only(ids) => ids
                .range(after)
                .chain(ids.range(before))
                .take(count)
                .collect(),
            AgentSet::Except(_) => all
                .range(after)
                .chain(all.range(before))
                .map(|it| it.0)
                .take(count)
                .collect(),
        };
        request.history.cursor = ids.last().copied().cloned().unwrap_or_default();
        let places = self
            .places
            .iter()
            .filter(|it| it.1.earmark.amounts.contains(&request.claim.needs));
        ids.extend(
            places
                .map(|it| it.0)
                .take(count)
                .chain(request.held.keys().copied()),
        );
        ids.sort_unstable();
        ids.dedup();
        ids.retain(|it| request.claim.agents.contains(it) && !request.history.unused.contains(*it));
        let agents = ids
            .into_iter()
            .filter_map(|it| all.get(it))
            .map(AsRef::as_ref);
        agents.filter(|it| self.may_be_offered(it)).collect()
    }

    fn may_be_offered(&self, agent: &Agent) -> bool {
        let region =
            |domain: Option<&DomainInfo>| Some(domain?.fault_domain.as_ref()?.region.clone());
        let is_local = region(agent.info().domain())
            .is_none_or(|it| Some(it) == region(self.master.info.domain.as_ref()));
        let has = |capability| self.framework.capabilities().has(capability);
        agent.is_active()
            && (is_local || has(Type::RegionAware))
            && (agent.total().gpus().is_zero() || has(Type::GpuResources))
    }

    /// Returns how a further task of a claim would get room on an agent, if it can.
    pub(super) fn examine(
        &mut self,
        request: &Request<'a>,
        agent: &'a Agent,
        load: u32,
        allowed: &Admission<'a>,
    ) -> Option<Choice<'a>> {
        let claim = request.claim;
        let plan = self.agents.entry(agent.id()).or_default();
        let survey = || Room::on_agent(&self.survey, agent, &claim.role);
        plan.rooms.entry(claim.role.clone()).or_insert_with(survey);
        let plan = self.agents.get(agent.id())?;
        let room = plan.rooms.get(&claim.role)?;

        // Earlier holds get the unused resources first.
        let wanted_and_unused = |ahead: Quantities| {
            let taken = ahead + &plan.taken;
            let wanted = add_to_needed(&claim.needs, &taken);
            (wanted, smaller(taken + &allowed.unused, &room.unused))
        };
        let shortage = allowed.shortage.as_ref();
        let borrowed = self
            .ahead_of_backfill(request, agent)
            .map(wanted_and_unused);
        let borrowed = borrowed.filter(|(wanted, it)| shortage.is_none() && it.contains(wanted));
        let is_backfill = borrowed.is_some();
        let (wanted, unused) =
            borrowed.unwrap_or_else(|| wanted_and_unused(self.held_for_others(request, agent)));
        let missing = wanted.clone() - &unused - &room.ending;

        let is_starved = request.is_starved(self.now);
        let victims = if missing.is_empty() {
            None
        } else if request.may_preempt() {
            let roles = (&claim.role, shortage.map(|it| it.role));
            room.victims(&missing, roles, &self.budget, |_| true)
        } else if is_starved {
            self.victims_for_share(claim, room, &missing)
        } else {
            None
        };
        // Borrowed room doesn't count as collected in the next plan.
        let is_held = request.held.contains_key(agent.id())
            && (self.former_hold(request, agent)).is_none_or(|it| it.timing() != Timing::Backfill);
        let collected = if is_held && load == 0 {
            let former = self.former_hold(request, agent);
            Collected {
                amounts: smaller(claim.needs.clone(), &room.unused),
                scope: former.and_then(|it| it.earmark.scope.clone()),
            }
        } else {
            Collected::default()
        };
        let mut timing = Timing::Unknown;
        let prospect = if is_backfill {
            timing = Timing::Backfill;
            Prospect::Ready
        } else if unused.contains(&wanted) {
            // Free room is a matter of fair shares, unless the claim has collected it or an offer or a limit blocks it.
            (claim.urgent
                || shortage.is_some()
                || (is_held && load == 0)
                || self.idle_offers(agent).next().is_some())
            .then_some(Prospect::Ready)?
        } else if (claim.urgent || is_starved) && missing.is_empty() {
            Prospect::Ending
        } else if victims.is_some() {
            Prospect::Preempting
        } else {
            let awaited = add_to_needed(&wanted, &plan.awaited) - &unused - &room.ending;
            let start = room.time_to_free(awaited.clone());
            let start = start.filter(|_| !claim.urgent && !awaited.is_empty());
            timing = start.map_or(Timing::Unknown, Timing::StartsBy);
            // Tasks that have borrowed its room may be of a poorer batch, but they don't delay its start.
            let former = self.former_hold(request, agent).filter(|_| load == 0);
            let is_on_time = matches!(
                (start, former.map(Hold::timing)),
                (Some(start), Some(Timing::StartsBy(former))) if start <= former
            );
            self.prospect_of_waiting(claim, room, &collected, awaited)
                .or(is_on_time.then_some(Prospect::AfterBatches))?
        };
        let work = victims
            .as_ref()
            .map(|all| all.iter().map(|it| it.work).sum());
        let rank = Rank {
            prospect,
            crowding: load + u32::from(!claim.preferred.contains(agent.id())),
            needs_more_victims: shortage
                .zip(victims.as_ref())
                .is_some_and(|(it, victims)| !it.is_ended_by(victims)),
            repeats_preemption: victims.iter().flatten().any(|it| it.was_preempted),
            is_move: !is_held && prospect != Prospect::Preempting,
            cost: (1000.0 * work.unwrap_or_else(|| missing.largest_fraction_of(&claim.needs)))
                as u64,
            agent: agent.id(),
        };
        Some(Choice {
            agent,
            load,
            prospect,
            victims: victims.unwrap_or_default(),
            collected,
            timing,
            rank,
        })
    }

    /// Returns the sum of the other frameworks' holds on an agent that come before a claim.
    fn held_for_others(&self, request: &Request<'_>, agent: &Agent) -> Quantities {
        let (claim, id) = (request.claim, self.framework.id());
        let new = (Precedence::of_claim(claim.urgent), request.history.since);
        let former = self.former_hold(request, agent);
        let own = (former.filter(|it| it.timing() != Timing::Backfill)).map_or(new, Hold::rank);
        let holds = self.master.holds.on(agent.id()).iter();
        let ahead = holds
            .filter(|it| it.earmark.binds(&claim.role, id) && it.rank() <= own)
            .filter(|it| it.timing() != Timing::Backfill);
        ahead.fold(Quantities::new(), |sum, it| sum + &it.earmark.amounts)
    }

    /// Returns a claim's first hold on an agent, from the plan before this one.
    pub(super) fn former_hold(&self, request: &Request<'_>, agent: &Agent) -> Option<&'a Hold> {
        let mut holds = self.master.holds.on(agent.id()).iter();
        holds.find(|it| {
            it.earmark.framework_id == *self.framework.id()
                && matches!(&it.purpose, Purpose::Claim { name, .. } if name == request.name)
        })
    }

    /// Returns whose running tasks have the missing amounts, if the claim may wait for them.
    fn prospect_of_waiting(
        &self,
        claim: &Claim,
        room: &Room<'a>,
        collected: &Collected,
        missing: Quantities,
    ) -> Option<Prospect> {
        let donors = self.donors(claim, room, collected);
        match donors.fold(missing, |rest, (_, it)| rest - it) {
            rest if rest.is_empty() => Some(Prospect::AfterBatches),
            rest => {
                (claim.urgent && room.of_others.contains(&rest)).then_some(Prospect::AfterOthers)
            }
        }
    }
}

/// Adds amounts to needs, but only those of the resources that are needed.
fn add_to_needed(needs: &Quantities, more: &Quantities) -> Quantities {
    needs
        .iter()
        .map(|(name, it)| (name, it + more.get(name)))
        .collect()
}
