//! Allocation runs. A run considers the marked agents in random order, and offers each to roles and
//! frameworks in the sorters' order until no framework takes the rest.
//!
//! While guarantees are unmet, the run first goes over the agents for these roles alone. Headroom
//! only keeps an amount free, so they must choose before others take the agents that they can use.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{Quantities, Resources};
use rand::Rng;
use rand::seq::SliceRandom;

use super::Allocator;
use super::agents::Agent;
use super::marks::{Clients, Look};
use super::messages::Offered;
use super::offering::{Grant, Grants, Left, Offering, Portion};
use super::quota::{self, Allowance};
use super::roles::ClientKey;
use super::slots::Slot;
use super::turns::Turns;

/// Maximum number of pairs of agent and client that a batch considers without a mark.
const MAX_BATCH_PAIRS: usize = 100_000;

/// The state of one run.
#[derive(Default)]
struct Run {
    /// Roles with an unmet guarantee.
    entitled: BTreeSet<Slot>,
    /// Roles whose allowance has grown since resources were held back from them.
    relieved: BTreeSet<Slot>,
    /// Shared resources that were offered, by agent. Each is offered only once in a run.
    shared: BTreeMap<Slot, Resources>,
    /// Whether a limit has kept a role from borrowing on the current agent.
    limits_borrowing: bool,
    /// See [`quota::chop`].
    rotation: usize,
    /// Free amounts that are no headroom once the claimants have had their turns. Otherwise others would take the real
    /// headroom, and guarantees would keep the earmarks from their claimants.
    earmarked: Quantities,
    offers: Vec<Offered>,
}

/// The roles that an agent is considered for.
#[derive(Clone, Copy)]
enum Audience<'a> {
    /// Those for which it helps to meet a guarantee.
    Entitled,
    /// The relieved ones, and those of the marked clients.
    Relieved(&'a Clients),
    /// A role of this framework, which may have its earmarked resources.
    Claimant(Slot),
    /// All that get a turn.
    Anyone,
}

impl Allocator {
    /// Considers the agents and clients for which events or expired filters may have made a
    /// difference since the last run.
    pub fn run(&mut self, now: Duration, rng: &mut impl Rng) -> Vec<Offered> {
        self.expire_filters(now);
        self.awaited.take_if(|awaited| awaited.until <= now);
        if self.awaited.is_some() {
            return Vec::new();
        }
        self.runs += 1;
        let mut run = Run {
            entitled: self.entitled_roles(),
            relieved: self.relieved_roles().collect(),
            ..Run::default()
        };
        if self.accounts.has_quota() {
            run.rotation = rng.next_u32() as usize;
        }
        let held_back = (!run.relieved.is_empty()).then(|| self.held_back.agents());
        let mut looks = self.marks.take(held_back.into_iter().flatten());
        if !run.entitled.is_empty() {
            looks.shuffle(rng);
            for (agent, look) in &looks {
                self.meet_guarantees(&mut run, *agent, look, rng);
            }
        }
        looks.shuffle(rng);
        for (agent, _) in &looks {
            self.meet_claims(&mut run, *agent, rng);
        }
        if self.accounts.has_unmet_guarantees() {
            run.earmarked = self.free_earmarked();
        }
        for (agent, look) in &looks {
            self.share(&mut run, *agent, look, rng);
        }
        // A role that stops taking offers is marked when it takes them again.
        self.held_back.settle(|role| {
            let entry = self.roles.entries.get(role).filter(|it| it.is_active())?;
            Some(self.accounts.allowance(&entry.role, &self.free).maximum)
        });
        run.offers
    }

    /// Considers all agents with free resources, marked or not. Its cost grows with the number of
    /// agents times the number of frameworks.
    pub fn run_all(&mut self, now: Duration, rng: &mut impl Rng) -> Vec<Offered> {
        self.marks.everything();
        self.run(now, rng)
    }

    /// Runs the batch allocation of an allocation interval. This is [`Allocator::run_all`], unless
    /// the cluster is too large for that: then each batch takes the next part of the agents.
    ///
    /// It offers disks that did not fit into a role's quota together with others, and limits the
    /// harm that a missing mark could do.
    pub fn run_batch(&mut self, now: Duration, rng: &mut impl Rng) -> Vec<Offered> {
        let agents = MAX_BATCH_PAIRS / self.roles.active_clients().max(1);
        self.marks.next_agents(agents.max(1));
        self.run(now, rng)
    }

    fn entitled_roles(&self) -> BTreeSet<Slot> {
        if !self.accounts.has_unmet_guarantees() {
            return BTreeSet::new();
        }
        let roles = self.roles.entries.iter().map(|(role, _)| role);
        roles
            .filter(|&role| {
                let allowance = self.allowance(role, &self.free);
                allowance.is_some_and(|it| !it.guaranteed.is_empty())
            })
            .collect()
    }

    pub(super) fn relieved_roles(&self) -> impl Iterator<Item = Slot> + '_ {
        self.held_back.roles().filter(|&role| {
            let allowance = self.allowance(role, &self.free);
            allowance.is_some_and(|it| self.held_back.is_relieved(role, &it.maximum))
        })
    }

    /// Returns what a role may be offered, or `None` if none of its frameworks takes offers.
    fn allowance(&self, role: Slot, free: &Quantities) -> Option<Allowance> {
        let entry = self.roles.entries.get(role).filter(|it| it.is_active())?;
        Some(self.accounts.allowance(&entry.role, free))
    }

    /// Offers an agent to the roles with unmet guarantees.
    fn meet_guarantees(&mut self, run: &mut Run, agent: Slot, look: &Look, rng: &mut impl Rng) {
        if run.entitled.is_empty() {
            return;
        }
        let may_be_relieved = self.held_back.contains(agent);
        let turns = match look {
            Look::Only(clients) if !may_be_relieved || run.entitled.is_disjoint(&run.relieved) => {
                self.turns_of(clients)
            }
            _ => Turns::all(&self.roles),
        };
        self.offer_agent(run, agent, turns, Audience::Entitled, rng);
    }

    /// Offers an agent to the clients for which it is marked.
    fn share(&mut self, run: &mut Run, agent: Slot, look: &Look, rng: &mut impl Rng) {
        let (turns, audience) = match look {
            Look::Whole => {
                self.held_back.forget(agent);
                (Turns::all(&self.roles), Audience::Anyone)
            }
            Look::Only(clients) if !run.relieved.is_empty() && self.held_back.contains(agent) => {
                (Turns::all(&self.roles), Audience::Relieved(clients))
            }
            Look::Only(clients) if clients.is_empty() => return,
            Look::Only(clients) => (self.turns_of(clients), Audience::Anyone),
        };
        self.offer_agent(run, agent, turns, audience, rng);
    }

    /// Offers an agent to the frameworks with claims, whatever their shares are.
    fn meet_claims(&mut self, run: &mut Run, agent: Slot, rng: &mut impl Rng) {
        for key in self.claimants_of(agent) {
            let turns = self.turns_of(&Clients::from([key]));
            self.offer_agent(run, agent, turns, Audience::Claimant(key.framework), rng);
        }
    }

    fn offer_agent(
        &mut self,
        run: &mut Run,
        agent: Slot,
        turns: Turns,
        audience: Audience<'_>,
        rng: &mut impl Rng,
    ) {
        for Grant { key, resources } in self.grants(run, agent, turns, audience, rng) {
            let shared = resources.shared();
            if !shared.is_empty() {
                *run.shared.entry(agent).or_default() += shared;
                // The next run may offer them to another framework.
                self.marks.agent(agent);
            }
            run.offers.extend(self.offered(agent, key, &resources));
            self.hold(agent, key, resources);
        }
        // `held_back` only follows unreserved resources, so this rare agent stays marked.
        if std::mem::take(&mut run.limits_borrowing) {
            self.marks.agent(agent);
        }
    }

    /// Decides which clients get an agent's resources, and charges their roles' accounts.
    fn grants(
        &mut self,
        run: &mut Run,
        slot: Slot,
        mut turns: Turns,
        audience: Audience<'_>,
        rng: &mut impl Rng,
    ) -> Grants {
        let Some(agent) = self
            .agents
            .get(slot)
            .filter(|it| it.is_offered(&self.config))
        else {
            return Grants::new();
        };
        let mut left = Left::new(agent, run.shared.get(&slot));
        left.set_aside(self.earmarked(agent, audience));
        let mut free = self.free.clone() - &run.earmarked;
        while !left.is_empty()
            && let Some(role) = turns.next_role(&mut self.roles, rng)
        {
            // Each grant changes what is left, and what the role may have of it.
            while let Some((mut offering, withheld)) =
                self.offering(run, &left, role, audience, &free)
            {
                if !withheld.is_empty() {
                    self.held_back.insert(slot, role, withheld);
                }
                let mut taken = None;
                while taken.is_none()
                    && !offering.is_empty()
                    && let Some(key) = turns.next_client(role, &mut self.roles, rng)
                    && let Some(framework) = self.frameworks.get(key.framework)
                {
                    let portion = match self.leave_claimed(&offering, key, run.rotation) {
                        None => offering.portion(&self.config, agent, framework, key).ok(),
                        Some((mut rest, kept)) => {
                            self.held_back.insert_earmarked(slot, role, kept);
                            let portion = rest.portion(&self.config, agent, framework, key).ok();
                            let portion = portion.filter(|_| !rest.is_empty());
                            portion.map(|it| Portion::Part(rest.take(it)))
                        }
                    };
                    taken = portion.map(|portion| (key, portion));
                }
                let Some(((key, portion), entry)) = taken.zip(self.roles.entries.get(role)) else {
                    break;
                };
                let resources = offering.take(portion);
                self.accounts.charge(&entry.role, &resources);
                free -= &quota::consumption(&resources);
                left.grant(key, resources);
            }
        }
        left.into_grants()
    }

    /// Returns the resources of an agent that claims keep from an audience. They keep nothing from another role's guarantee.
    fn earmarked(&self, agent: &Agent, audience: Audience<'_>) -> Option<Resources> {
        let (claimant, spared) = match audience {
            Audience::Claimant(slot) => (self.frameworks.get(slot), &Quantities::new()),
            Audience::Entitled => (None, &self.unmet_beside_earmarks()),
            Audience::Anyone | Audience::Relieved(_) => (None, &Quantities::new()),
        };
        self.withheld_from(claimant.map(|it| &it.id), agent, spared)
    }

    /// Returns what a role may have of an agent's resources, and the amounts that quota holds back.
    /// Returns `None` if the role is not in the audience.
    fn offering<'a>(
        &self,
        run: &mut Run,
        left: &Left<'a>,
        role: Slot,
        audience: Audience<'_>,
        free: &Quantities,
    ) -> Option<(Offering<'a>, Quantities)> {
        let name = &self.roles.entries.get(role)?.role;
        let allowance = || self.accounts.allowance(name, free);
        let allowance = match audience {
            Audience::Anyone | Audience::Claimant(_) if !self.accounts.has_quota() => {
                return Some((left.offering(name)?, Quantities::new()));
            }
            Audience::Anyone | Audience::Claimant(_) => allowance(),
            Audience::Relieved(marked) if marked.iter().any(|key| key.role == role) => allowance(),
            Audience::Relieved(_) => {
                let allowance = run.relieved.contains(&role).then(allowance)?;
                if !self.held_back.is_relieved(role, &allowance.maximum) {
                    run.relieved.remove(&role);
                    return None;
                }
                allowance
            }
            Audience::Entitled => {
                let allowance = run.entitled.contains(&role).then(allowance)?;
                if allowance.guaranteed.is_empty() {
                    run.entitled.remove(&role);
                    return None;
                }
                allowance
            }
        };
        let mut offering = left.offering(name)?;
        let withheld = offering.restrict(allowance.maximum, run.rotation);
        run.limits_borrowing |= offering.limit_borrowing(&self.accounts, name);
        let is_due =
            !matches!(audience, Audience::Entitled) || offering.consumes_any(&allowance.guaranteed);
        is_due.then_some((offering, withheld))
    }

    fn offered(&self, agent: Slot, key: ClientKey, resources: &Resources) -> Option<Offered> {
        let role = self.roles.entries.get(key.role)?.role.clone();
        Some(Offered {
            framework_id: self.frameworks.get(key.framework)?.id.clone(),
            agent_id: self.agents.get(agent)?.id.clone(),
            resources: resources.allocated(&role),
            role,
        })
    }
}
