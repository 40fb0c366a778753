//! The search for the agent on which a task of a claim gets room soonest.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Duration;

use messages::v1::DomainInfo;
use messages::v1::framework_info::capability::Type;
use model::claims::{AgentSet, ClaimState};
use model::{AgentId, Quantities};

use super::limits::Admission;
use super::{Planner, Request};
use crate::agents::Agent;
use crate::allocator::smaller;
use crate::claims::holds::{Hold, Precedence, Timing};
use crate::claims::room::{Room, Victim};

/// The way in which a task would get its room, the best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Prospect {
    Ready,
    /// Tasks are being killed already.
    Ending,
    /// Room is free, so nothing is killed until the allocator has given it away.
    Free,
    Preempting,
    AfterBatches,
    /// The end of any batch's task frees enough, and the allocator offers that by fair shares. So it needs no hold.
    InTurn,
    AfterOthers,
}

/// An agent on which a task could get room.
pub(super) struct Choice<'a> {
    pub(super) agent: &'a Agent,
    /// Number of the claim's tasks that hold room there already.
    pub(super) load: u32,
    pub(super) prospect: Prospect,
    pub(super) victims: Vec<Victim<'a>>,
    /// Whether a claim for a fair share has victims here, or will once its team has waited.
    could_preempt: bool,
    pub(super) timing: Timing,
    pub(super) rank: Rank<'a>,
}

pub(super) type Choices<'a> = BTreeMap<Rank<'a>, Choice<'a>>;

/// The criteria for an agent, the most important first. The least is the best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank<'a> {
    prospect: Prospect,
    /// A kill for a fair share ignores this, since lost work counts more than the spread of a batch.
    crowding: u32,
    /// Whether further tasks must be killed for quota, beside the victims on this agent.
    needs_more_victims: bool,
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
            Self::Free | Self::AfterBatches | Self::InTurn | Self::AfterOthers => {
                ClaimState::Waiting
            }
        }
    }
}

impl<'a> Planner<'a> {
    /// Returns the suitable ones of the next `count` agents, and of those on which a claim has room or a kept place.
    pub(super) fn candidates(&self, request: &mut Request<'a>, count: usize) -> Vec<&'a Agent> {
        let all = self.master.agents.view().registered();
        let cursor = request.history.cursor.clone();
        let after = (Bound::Excluded(cursor.clone()), Bound::Unbounded);
        let before = ..=cursor;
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
        let fits = |hold: &Hold| hold.earmark.amounts.contains(&request.claim.needs);
        let places = self.places.iter().filter(|(_, hold)| fits(hold));
        ids.extend(places.map(|(agent, _)| *agent).take(count));
        ids.extend(request.held.keys());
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
        let (wanted, unused) = borrowed
            .unwrap_or_else(|| wanted_and_unused(self.held_for_others(request, agent, load)));
        let missing = wanted.clone() - &unused - &room.ending;

        let is_starved = request.patience == Some(Duration::ZERO) && !request.has_wasted_kills();
        let for_share = self.victims_for_share(request, room, &missing);
        let has_victims = for_share.is_some();
        let victims = if missing.is_empty() {
            None
        } else if request.may_preempt() {
            let roles = (&claim.role, shortage.map(|it| it.role));
            room.victims(&missing, roles, &self.budget, |_| true)
        } else {
            for_share.filter(|_| is_starved && self.is_next_to_preempt(&claim.role, room))
        };
        // Borrowed room doesn't count as collected in the next plan.
        let former = request.former(agent, 0);
        let is_held = former.is_some_and(|hold| hold.timing() != Timing::Backfill);
        let collects = is_held && load == 0;
        let mut timing = Timing::Unknown;
        let prospect = if is_backfill {
            timing = Timing::Backfill;
            Prospect::Ready
        } else if unused.contains(&wanted) {
            // Free room is the allocator's, unless the claim has collected it, or is blocked by an offer or a limit. A starved
            // team also holds room for one task, so that it notices if that room is of no use to it.
            let is_blocked = || !self.unoffered(agent, &claim.role).contains(&wanted);
            let tries_room = is_starved && self.held.is_empty();
            let takes_turn = || (tries_room || is_blocked()) && self.is_next(&claim.role, room);
            if claim.urgent || shortage.is_some() || collects || takes_turn() {
                Prospect::Ready
            } else {
                (is_starved && !is_blocked()).then_some(Prospect::Free)?
            }
        } else if (claim.urgent || is_starved && is_held) && missing.is_empty() {
            Prospect::Ending
        } else if victims.is_some() {
            Prospect::Preempting
        } else {
            let awaited = add_to_needed(&wanted, &plan.awaited) - &unused - &room.ending;
            let start = room.time_to_free(awaited.clone());
            let start = start.filter(|_| !claim.urgent && !awaited.is_empty());
            timing = start.map_or(Timing::Unknown, Timing::StartsBy);
            // Tasks that have borrowed its room may be of a poorer batch, but they don't delay its start.
            let is_on_time = matches!(
                (start, former.map(Hold::timing)),
                (Some(start), Some(Timing::StartsBy(former))) if load == 0 && start <= former
            );
            let collected = collects.then(|| smaller(claim.needs.clone(), &room.unused));
            let collected = collected.unwrap_or_default();
            let rest = awaited.clone() - &self.donated(claim, room, &collected);
            let is_small = room.any_end_frees(&claim.needs, &awaited);
            if rest.is_empty() && is_small && !claim.urgent && shortage.is_none() {
                Prospect::InTurn
            } else if rest.is_empty() || is_on_time && !is_small {
                Prospect::AfterBatches
            } else {
                (claim.urgent && room.of_others.contains(&rest)).then_some(Prospect::AfterOthers)?
            }
        };
        let work = victims
            .as_ref()
            .map(|all| all.iter().map(|it| it.work).sum());
        let rank = Rank {
            prospect,
            crowding: if claim.urgent || victims.is_none() {
                load + u32::from(!claim.preferred.contains(agent.id()))
            } else {
                0
            },
            needs_more_victims: shortage
                .zip(victims.as_ref())
                .is_some_and(|(it, victims)| !it.is_ended_by(victims)),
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
            could_preempt: has_victims || prospect == Prospect::Ending,
            timing,
            rank,
        })
    }

    /// Returns the sum of the other frameworks' holds on an agent that come before a claim's next task.
    fn held_for_others(&self, request: &Request<'_>, agent: &Agent, load: u32) -> Quantities {
        let id = self.framework.id();
        let precedence = Precedence::of_claim(request.claim.urgent);
        let new = (precedence, request.since_on(agent, load, self.now));
        let former = request.former(agent, load);
        let own = (former.filter(|it| it.timing() != Timing::Backfill)).map_or(new, Hold::rank);
        (self.master.holds.on(agent.id()).iter())
            .filter(|hold| hold.earmark.binds(id) && hold.rank() <= own)
            .filter(|hold| hold.timing() != Timing::Backfill)
            .fold(Quantities::new(), |sum, hold| sum + &hold.earmark.amounts)
    }

    /// Notes whether a claim's team is starved or has its share, by the choices for its first task.
    pub(super) fn judge_share(&mut self, request: &Request<'a>, choices: &Choices<'a>) {
        let role = &request.claim.role;
        let mut rooms = self.agents.values().filter_map(|plan| plan.rooms.get(role));
        if choices.values().any(|choice| choice.could_preempt) {
            self.decisions.starved.insert(role.clone());
        } else if self.master.starvation.waited(role, self.now).is_some()
            && rooms.all(|room| self.has_its_share(request.claim, room))
        {
            self.decisions.served.insert(role.clone());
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
