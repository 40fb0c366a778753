//! Chooses an agent for each task of a framework's claims, and the offers and tasks that must make way. It changes nothing.
//!
//! The oldest claim chooses first. Each task goes to the agent with the best [`Prospect`].

mod backfill;
mod limits;
mod search;
mod shares;
mod statuses;

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::claims::{Claim, ClaimState, ClaimStatus, MAX_CLAIMS};
use model::{AgentId, FrameworkId, OfferId, Quantities, Role, TaskId};
use runtime_core::Env;

use self::limits::Admission;
use self::search::{Choice, Choices, Prospect};
use self::shares::Shares;
use super::budget::Budget;
use super::room::{Room, Survey, Victim, claimable};
use super::{ClaimHistory, Hold, Purpose};
use crate::agents::Agent;
use crate::allocator::{Earmark, smaller};
use crate::frameworks::Framework;
use crate::master::Master;
use crate::offers::Offer;

/// Age at which a claim may preempt. Short tasks end by themselves meanwhile.
const PREEMPTION_DELAY: Duration = Duration::from_secs(2);

/// Time that a framework has to answer an offer before a claim may rescind it.
const ANSWER_TIME: Duration = Duration::from_secs(2);

/// Time after which a claim loses room that its framework doesn't use.
const UNUSED_TIMEOUT: Duration = Duration::from_secs(45);

/// Time for which such a claim then avoids that agent. If it has preempted, it also preempts no more.
const UNUSED_PENALTY: Duration = Duration::from_secs(300);

/// Number of agents that the claims of one message examine together, beside those on which they hold room.
const MAX_EXAMINED: usize = 4 * MAX_CLAIMS;

/// The result of planning.
#[derive(Default)]
pub(crate) struct Decisions {
    pub(crate) holds: BTreeMap<AgentId, Vec<Hold>>,
    pub(crate) rescinded: BTreeSet<OfferId>,
    /// The tasks to preempt, each with words for the task that gets its room.
    pub(crate) victims: Vec<(FrameworkId, TaskId, String)>,
    /// The least needs of the urgent claims that hold room, by role.
    pub(crate) urgent_needs: BTreeMap<Role, Quantities>,
    /// The teams that could preempt for their fair shares, and those that have them.
    pub(crate) starved: BTreeSet<Role>,
    pub(crate) served: BTreeSet<Role>,
    pub(crate) statuses: BTreeMap<String, ClaimStatus>,
    pub(crate) histories: BTreeMap<String, ClaimHistory>,
}

pub(crate) struct Planner<'a> {
    master: &'a Master,
    framework: &'a Framework,
    now: Duration,
    survey: Survey<'a>,
    budget: Budget<'a>,
    agents: BTreeMap<&'a AgentId, AgentPlan<'a>>,
    /// The room below those limits that the claims have reached.
    quotas: BTreeMap<&'a Role, Room<'a>>,
    /// The places that are kept for the framework. Its claims should take them over.
    places: Vec<(&'a AgentId, &'a Hold)>,
    shares: OnceCell<Shares>,
    /// Sum of the holds so far.
    held: Quantities,
    holds_left: usize,
    decisions: Decisions,
}

/// The decisions about one agent so far.
#[derive(Default)]
struct AgentPlan<'a> {
    rooms: BTreeMap<Role, Room<'a>>,
    /// Sum of the holds that will fit within seconds.
    taken: Quantities,
    /// Sum of the other holds. They don't stand in the way of a smaller task that can start sooner.
    awaited: Quantities,
}

/// A claim while it is planned.
struct Request<'a> {
    name: &'a str,
    claim: &'a Claim,
    history: ClaimHistory,
    /// Its holds on each agent, from the plan before this one.
    held: BTreeMap<&'a AgentId, Vec<&'a Hold>>,
    /// The time for which its team must still wait until it preempts for its fair share, if it ever may.
    patience: Option<Duration>,
}

impl<'a> Request<'a> {
    fn may_preempt(&self) -> bool {
        self.claim.urgent && !self.has_wasted_kills()
    }

    fn former(&self, agent: &Agent, index: u32) -> Option<&'a Hold> {
        self.held.get(agent.id())?.get(index as usize).copied()
    }

    /// Returns the time by which a hold is ranked. A batch's new hold queues behind those that are there.
    fn since_on(&self, agent: &Agent, index: u32, now: Duration) -> Duration {
        if self.claim.urgent {
            return self.history.since;
        }
        self.former(agent, index).map_or(now, |hold| hold.since)
    }

    fn has_wasted_kills(&self) -> bool {
        self.history.has_preempted && !self.history.unused.is_empty()
    }
}

impl<'a> Planner<'a> {
    pub(crate) fn new(master: &'a Master, framework: &'a Framework, env: &Env<'_>) -> Self {
        let places = (master.holds.iter()).filter(|(_, hold)| hold.is_place_of(framework.id()));
        Self {
            master,
            framework,
            now: env.now,
            survey: Survey {
                master,
                claimant: framework.id(),
                now: env.time,
                victims: BTreeSet::new(),
            },
            budget: Budget::new(master, env.time),
            agents: BTreeMap::new(),
            quotas: BTreeMap::new(),
            places: places.take(MAX_CLAIMS).collect(),
            shares: OnceCell::new(),
            held: Quantities::new(),
            holds_left: MAX_CLAIMS,
            decisions: Decisions::default(),
        }
    }

    pub(crate) fn plan(mut self, claims: &'a BTreeMap<String, Claim>) -> Decisions {
        let mut requests = self.requests(claims);
        requests.sort_by_key(|it| (!it.claim.urgent, it.history.since));
        let mut cursor = AgentId::default();
        for (index, mut request) in requests.into_iter().enumerate() {
            // New claims begin their searches at different agents.
            if request.history.since == self.now {
                request.history.cursor = cursor;
            }
            let candidates = self.candidates(&mut request, MAX_EXAMINED / claims.len());
            cursor = request.history.cursor.clone();
            // Each later claim can hold room for one task at least.
            let most = self.holds_left.saturating_sub(claims.len() - index - 1);
            let count = most.min(request.claim.count as usize);
            let victims = self.decisions.victims.len();
            let status = self.place(&request, &candidates, count);
            request.history.has_preempted |= self.decisions.victims.len() > victims;
            let name = request.name.to_owned();
            self.decisions.statuses.insert(name.clone(), status);
            self.decisions.histories.insert(name, request.history);
        }
        self.rescind_for_quota();
        self.decisions
    }

    /// Pairs each claim with its history and holds, and notes the holds that have stayed unused.
    fn requests(&self, claims: &'a BTreeMap<String, Claim>) -> Vec<Request<'a>> {
        let (id, mut requests) = (self.framework.id(), BTreeMap::new());
        for (name, claim) in claims {
            let claimant = self.master.claimants.get(id);
            let known = claimant.and_then(|claimant| claimant.histories.get(name));
            let mut history = known.cloned().unwrap_or(ClaimHistory {
                since: self.now,
                ..ClaimHistory::default()
            });
            if history.unused_until <= self.now {
                history.unused.clear();
            }
            let request = Request {
                name,
                claim,
                history,
                held: BTreeMap::new(),
                patience: self.patience(claim),
            };
            requests.insert(name, request);
        }
        for (agent, hold) in self.master.holds.iter() {
            if let Purpose::Claim { name, ready, .. } = &hold.purpose
                && hold.earmark.framework_id == *id
                && let Some(request) = requests.get_mut(name)
            {
                request.held.entry(agent).or_default().push(hold);
                if ready.is_some_and(|it| it + UNUSED_TIMEOUT <= self.now)
                    && request.history.unused.len() < MAX_CLAIMS
                {
                    request.history.unused.insert(agent.clone());
                    request.history.unused_until = self.now + UNUSED_PENALTY;
                }
            }
        }
        requests.into_values().collect()
    }

    fn patience(&self, claim: &Claim) -> Option<Duration> {
        let config = &self.master.config;
        let waited = self.master.starvation.waited(&claim.role, self.now);
        (!claim.urgent && config.team_shares && config.preemption)
            .then(|| (config.fair_share_timeout).saturating_sub(waited.unwrap_or_default()))
    }

    /// Holds room for up to `count` tasks of a claim. Returns the status of the first.
    fn place(
        &mut self,
        request: &Request<'a>,
        candidates: &[&'a Agent],
        count: usize,
    ) -> ClaimStatus {
        let mut allowed = match self.admit(request) {
            Ok(allowed) => allowed,
            Err(status) => return status,
        };
        let choices = candidates
            .iter()
            .filter_map(|it| self.examine(request, it, 0, &allowed));
        let mut queue: Choices<'a> = choices.map(|choice| (choice.rank, choice)).collect();
        if request.patience.is_some() && !candidates.is_empty() {
            self.judge_share(request, &queue);
        }
        let (mut status, mut placed) = (None, 0);
        while placed < count
            && let Some((rank, Choice { agent, load, .. })) = queue.pop_first()
        {
            // The tasks before have changed the budget and the share, so the agent may have become worse.
            let Some(choice) = self.examine(request, agent, load, &allowed) else {
                continue;
            };
            if choice.rank > rank {
                queue.insert(choice.rank, choice);
                continue;
            }
            status.get_or_insert_with(|| self.describe(request, &choice, &allowed));
            if matches!(choice.prospect, Prospect::Free | Prospect::InTurn) {
                break;
            }
            self.hold(request, &choice, &allowed);
            let Ok(next) = self.admit(request) else {
                break;
            };
            (allowed, placed) = (next, placed + 1);
            if !request.claim.distinct && placed < count {
                queue.extend(
                    self.examine(request, agent, load + 1, &allowed)
                        .map(|it| (it.rank, it)),
                );
            }
        }
        status.unwrap_or_else(|| self.describe_failure(request, candidates))
    }

    /// Plans the kills of tasks. They are carried out once the claim is old enough.
    fn preempt(&mut self, request: &Request<'a>, victims: &[Victim<'a>]) {
        for &Victim { task, .. } in victims {
            self.survey.victims.insert((task.framework(), task.id()));
            self.budget.count_as_ending(task);
            let on_agent = self
                .agents
                .entry(task.agent())
                .or_default()
                .rooms
                .values_mut();
            for room in on_agent.chain(self.quotas.values_mut()) {
                room.count_as_ending(task);
            }
            if request.history.since + PREEMPTION_DELAY <= self.now {
                let claimant = self.name_for_victim(request, task);
                let victim = (task.framework().clone(), task.id().clone(), claimant);
                self.decisions.victims.push(victim);
            }
        }
    }

    fn hold(&mut self, request: &Request<'a>, choice: &Choice<'a>, allowed: &Admission<'a>) {
        let claim = request.claim;
        let agent = choice.agent;
        let prospect = choice.prospect.max(allowed.prospect());
        let is_waiting = prospect.state() == ClaimState::Waiting;
        // While it waits for its quota, it leaves the agent to others. An urgent claim must be able to get that back.
        let is_quota_only = allowed.prospect() == Prospect::AfterBatches
            && (!claim.urgent || self.master.config.preemption);
        if prospect == Prospect::Preempting {
            self.preempt(request, &choice.victims);
            self.preempt_for_quota(request);
        }
        self.budget.charge(claim, &allowed.unused, is_waiting);
        let plan = self.agents.entry(agent.id()).or_default();
        if is_waiting {
            plan.awaited += &claim.needs;
        } else {
            plan.taken += &claim.needs;
        }
        let wanted = plan.taken.clone() + &plan.awaited;
        let is_due = !(claim.urgent && claim.deferred);
        let is_ready = is_due && prospect == Prospect::Ready;
        if !is_quota_only {
            self.rescind_offers(agent, &claim.role, wanted, is_ready);
        }
        if claim.urgent && is_due {
            let least = self.decisions.urgent_needs.entry(claim.role.clone());
            let least = least.or_insert_with(|| claim.needs.clone());
            *least = smaller(claim.needs.clone(), least);
        }

        let former = request.former(agent, 0).and_then(Hold::ready);
        let ready = is_ready.then(|| former.unwrap_or(self.now));
        let hold = Hold {
            earmark: Earmark {
                framework_id: self.framework.id().clone(),
                role: claim.role.clone(),
                amounts: claim.needs.clone(),
                is_urgent: claim.urgent,
                is_quota_only,
            },
            purpose: Purpose::Claim {
                name: request.name.to_owned(),
                state: prospect.state(),
                ready,
                timing: choice.timing,
            },
            since: request.since_on(agent, choice.load, self.now),
        };
        let holds = self.decisions.holds.entry(agent.id().clone());
        holds.or_default().push(hold);
        self.held += &claim.needs;
        self.holds_left -= 1;
    }

    /// Rescinds the idle offers that have a part of the wanted amounts. A task that is ready may also need a certain
    /// port or disk, so all of them make way for it.
    fn rescind_offers(
        &mut self,
        agent: &'a Agent,
        role: &Role,
        wanted: Quantities,
        is_ready: bool,
    ) {
        let mut offers = self.idle_offers(agent).peekable();
        if offers.peek().is_none() {
            return;
        }
        let missing = wanted - &self.unoffered(agent, role);
        for offer in offers {
            if is_ready || missing.clone() - &claimable(offer.resources(), role) != missing {
                self.decisions.rescinded.insert(offer.id().clone());
            }
        }
    }

    /// Returns the amounts that a role can claim on an agent, and that neither a task nor an idle offer has.
    fn unoffered(&self, agent: &Agent, role: &Role) -> Quantities {
        let unused = claimable(agent.total(), role) - &claimable(&agent.total_used(), role);
        let offers = self.idle_offers(agent);
        offers.fold(unused, |rest, offer| {
            rest - &claimable(offer.resources(), role)
        })
    }

    /// Iterates over an agent's offers that other frameworks have not answered in time.
    ///
    /// A framework keeps its offers while an urgent claim of it holds room there. If it is slow, it would otherwise lose
    /// each offer of that room before its launch arrives.
    fn idle_offers(&self, agent: &Agent) -> impl Iterator<Item = &'a Offer> + use<'a> {
        let (own, now) = (self.framework.id(), self.now);
        let holds = self.master.holds.on(agent.id());
        let offers = self.master.offers.on_agent(agent.id());
        offers
            .filter(move |it| it.framework() != own && it.made + ANSWER_TIME <= now)
            .filter(move |it| {
                !holds
                    .iter()
                    .any(|hold| hold.is_urgent_claim_of(it.framework()))
            })
    }
}
