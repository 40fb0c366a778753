//! Claims room for the launches that offers have not served, and records the master's answers for the status.
//!
//! A claim names only agents on which the launch would succeed, since the master may kill tasks for it.

use std::collections::BTreeSet;
use std::time::Duration;

use model::claims::{AgentSet, Claim, ClaimReport};
use model::{AgentId, Quantities, Role, Scalar};

use super::destinations::Cargo;
use super::launches::check_reach;
use crate::placement::{Placing, has_disks, has_fixed_ports, scalars, shortage, volume_of};
use crate::plan::{Launch, Plan, on_volumes};
use crate::scheduler::parts::claims::{ON_VOLUMES, WorkloadClaims};
use crate::scheduler::parts::{
    Agents, Failures, KnownAgent, ListState, OpenClaims, Ports, Routers, Settings, Store,
};
use crate::scheduler::situation::fit::Fit;
use crate::scheduler::situation::{home, pinning};
use crate::spec::{HostPort, Operator, Resources, Task};
use crate::state::{Agent, Obstacle, Owner, Revision};
use crate::{Name, Timestamp};

/// Time for which a launch waits for ordinary offers. The master keeps the place of an ended task for longer.
const CLAIM_DELAY: Duration = Duration::from_secs(1);

/// Time for which a discarded volume waits for an ordinary offer.
const DISCARDED_DELAY: Duration = Duration::from_secs(30);

/// Number of agents that a workload leaves because it fails there. After that, the fault is probably its own, and it
/// must not go on to preempt tasks on every agent.
const MAX_SHUNNED_AGENTS: usize = 2;

pub(crate) struct Claimer<'a> {
    pub(crate) fit: &'a Fit<'a>,
    pub(crate) store: &'a Store,
    pub(crate) ports: &'a Ports,
    pub(crate) routers: &'a Routers,
    pub(crate) failures: &'a Failures,
    pub(crate) now: Timestamp,
}

impl Claimer<'_> {
    /// Replaces a workload's claims by those of its plan. Returns the time at which they are due, if they are not yet.
    pub(crate) fn update(&self, open: &mut OpenClaims, plan: &Plan) -> Option<Timestamp> {
        let now = self.now;
        let (workload, name) = (self.fit.workload, &self.fit.workload.name);
        let per_agent = plan.revision.as_ref().filter(|_| workload.is_per_agent());
        open.set_per_agent(name, per_agent.map(|it| needs_of(&it.spec.task)));

        let has_list = self.fit.agents.list_state() == ListState::Available;
        let waiting = self
            .store
            .workloads
            .get(name)
            .and_then(|it| it.waiting.as_ref());
        let due = waiting
            .map(|it| it.since + CLAIM_DELAY)
            .filter(|it| has_list && now < *it);
        let is_claiming =
            has_list && plan.watches_cluster && (due.is_none() || open.contains(name));
        let revision = plan
            .revision
            .as_ref()
            .filter(|it| is_claiming && open.admit(name) && accepts_unreserved(&it.spec.task));
        let claims = revision.map(|it| WorkloadClaims {
            anywhere: self.anywhere(it, plan),
            on_volumes: self.on_volumes(it, plan),
        });
        open.set(name, claims.unwrap_or_default());
        due
    }

    fn anywhere(&self, revision: &Revision, plan: &Plan) -> Option<Claim> {
        let (workload, agents, task) = (self.fit.workload, self.fit.agents, &revision.spec.task);
        let launches = plan
            .launch
            .iter()
            .filter(|it| !matches!(it, Launch::Again(_)))
            .count();
        let count = if launches > 0 {
            launches
        } else {
            self.count_held_up(plan)
        };
        if count == 0 {
            return None;
        }
        let reputation = |agent: &AgentId| {
            self.failures
                .reputation(&workload.name, revision.config, agent)
        };
        let mut placing =
            Placing::new(workload, revision, |it| agents.is_draining(it), &reputation);
        home::direct(
            &mut placing,
            (self.store, agents),
            (workload, revision),
            self.now,
        );
        let able: Vec<_> = agents
            .all_usable()
            .filter(|it| self.can_run(revision, it))
            .map(|it| &*it.agent)
            .collect();

        // Treat all agents as full, so that only mandatory constraints exclude one.
        placing.limit_groups(agents.all_usable().map(|it| (&*it.agent, false)), false);
        let mut allowed: Vec<_> = able
            .iter()
            .copied()
            .filter(|it| placing.refusal(it).is_none())
            .collect();
        let failing = allowed
            .iter()
            .filter(|it| reputation(&it.id).failures > 0)
            .count();
        if failing <= MAX_SHUNNED_AGENTS {
            // Placement would decline the room on a broken agent, even if the job fails on all others too.
            let flaws = |agent: &&Agent| {
                let is_broken = self.failures.is_broken_for(&workload.name, &agent.id);
                (reputation(&agent.id).failures > 0, is_broken)
            };
            let least = allowed.iter().map(flaws).min();
            allowed.retain(|agent| Some(flaws(agent)) == least);
        }
        placing.limit_groups(able.iter().map(|it| (*it, true)), true);
        let rank = |it: &Agent| (placing.refusal(it).is_some(), placing.rank(it));
        let best = allowed.iter().map(|it| rank(it)).min()?;

        let mut claim = self.claim(needs_of(task), count, launches == 0 || plan.is_delayed);
        // The first launch creates the group's volumes, and so decides about the agent of the others.
        let missing = pinning::missing_megabytes(self.store, &workload.name, task);
        if missing > 0.0 {
            claim.needs += &[("disk", Scalar::round(missing))]
                .into_iter()
                .collect::<Quantities>();
            claim.count = 1;
        }
        let ids: BTreeSet<_> = allowed.iter().map(|it| &it.id).collect();
        claim.agents = AgentSet::of(
            agents
                .all()
                .map(|it| (&it.agent.id, ids.contains(&it.agent.id))),
        );
        claim.preferred = AgentSet::of(allowed.iter().map(|it| (&it.id, rank(it) == best)));
        claim.distinct = workload.is_per_agent()
            || task
                .ports
                .iter()
                .any(|it| matches!(it.host, HostPort::Fixed(_)));
        for constraint in &task.constraints {
            let values = || {
                allowed
                    .iter()
                    .map(|it| it.field(&constraint.field))
                    .collect::<BTreeSet<_>>()
            };
            match constraint.operator {
                Operator::Is(_)
                | Operator::Like(_)
                | Operator::Unlike(_)
                | Operator::Cluster(Some(_)) => {}
                Operator::Unique if values().len() == allowed.len() => claim.distinct = true,
                // Instances that have ended keep the places that they had.
                _ if claim.deferred => {}
                // Each launch changes which agents suit the next.
                _ => claim.count = 1,
            }
        }
        Some(claim)
    }

    /// Returns the number of instances that need room although the plan has no launch for them yet.
    fn count_held_up(&self, plan: &Plan) -> usize {
        let workload = self.fit.workload;
        if plan.obstacle == Some(Obstacle::Unconfirmed) {
            return (plan.wanted as usize).saturating_sub(workload.instances.len());
        }
        // A singleton leaves a draining agent only when another one has room. It keeps that room while it stops.
        let singletons = workload.tasks().filter(|it| {
            it.run.is_none() && it.volumes.is_empty() && workload.needs_proof_of_end(it)
        });
        singletons
            .filter(|it| self.fit.agents.is_draining(&it.agent.id))
            .count()
            .min(plan.wanted as usize)
    }

    /// Claims what instances need beside their reservations: their ports, what a new version adds, or a job's task.
    fn on_volumes(&self, revision: &Revision, plan: &Plan) -> Option<Claim> {
        let (workload, task) = (self.fit.workload, &revision.spec.task);
        let mut instances: Vec<_> = on_volumes(workload, &plan.launch).collect();
        if revision.spec.job().is_some() {
            instances.retain(|it| {
                let mut copies = self.store.own_copies(&workload.name, it);
                copies.all(|(_, copy)| self.fit.agents.volume_obstacle(copy).is_none())
            });
        }
        let is_deferred = instances.is_empty() || plan.is_delayed;
        if instances.is_empty() {
            // An outdated instance stops only when its agent has room for its growth.
            instances.extend(self.fit.replaceable_in_place(revision));
        }
        let mut growth = instances
            .iter()
            .map(|it| self.fit.growth(it, task))
            .reduce(Resources::max)?;
        growth.disk += pinning::missing_megabytes(self.store, &workload.name, task);
        let agents: BTreeSet<_> = instances.iter().map(|it| it.agent.id.clone()).collect();
        let mut claim = self.claim(quantities(growth, task), agents.len(), is_deferred);
        (claim.agents, claim.distinct) = (AgentSet::Only(agents), true);
        Some(claim).filter(|it| !it.needs.is_empty())
    }

    fn claim(&self, needs: Quantities, count: usize, is_deferred: bool) -> Claim {
        let mut claim = Claim::new(self.fit.role.clone(), needs);
        claim.count = u32::try_from(count).unwrap_or(u32::MAX);
        (claim.urgent, claim.deferred) = (true, is_deferred);
        claim
    }

    /// Returns whether an agent could run a task, apart from constraints, if it had the amounts free.
    fn can_run(&self, revision: &Revision, known: &KnownAgent) -> bool {
        let task = &revision.spec.task;
        known.resources.as_ref().is_none_or(|it| {
            shortage(task, &it.total).is_none()
                && has_fixed_ports(task, &it.free)
                && (task.disks.is_empty() || has_disks(&it.free, task))
        }) && check_reach(
            self.store,
            (self.ports.reports(), self.routers),
            &self.fit.workload.name,
            &revision.spec,
            &known.agent,
        )
        .is_ok()
    }
}

/// Returns a claim on the agents whose discarded volumes have not been offered in time.
///
/// Another framework in their role may hold the offer. A claim can't name a volume, but any claim makes the master take
/// back an agent's unanswered offers, and gives the claimant the first turn there.
pub(crate) fn for_discarded(store: &Store, agents: &Agents, role: &Role) -> Option<Claim> {
    let discarded = store.discarded_volumes.iter();
    let overdue = discarded.filter(|(_, it)| it.since + DISCARDED_DELAY <= agents.listed());
    let overdue: BTreeSet<_> = overdue.map(|(id, _)| id.as_str()).collect();
    overdue.first()?;
    let has_overdue = |it: &&KnownAgent| {
        let mut ids = it.total().filter_map(volume_of);
        ids.any(|id| overdue.contains(id))
    };
    let holders = agents.all_active().filter(has_overdue);
    let holders: BTreeSet<_> = holders.map(|it| it.agent.id.clone()).collect();
    let needs = [("disk", Scalar::round(1.0))].into_iter().collect();
    let mut claim = Claim::new(role.clone(), needs);
    claim.count = u32::try_from(holders.len()).ok().filter(|it| *it > 0)?;
    (claim.agents, claim.distinct) = (AgentSet::Only(holders), true);
    Some(claim)
}

/// Returns a claim for each instance or group's volume that waits for room on the destination of its move, by its name.
pub(crate) fn for_moves(store: &Store, settings: &Settings) -> Vec<(String, Claim)> {
    let waiting = Cargo::all(store, settings).into_iter();
    let claims = waiting
        .filter(|it| accepts_unreserved(&it.needs))
        .map(|cargo| {
            let mut claim = Claim::new(cargo.role, needs_of(&cargo.needs));
            (claim.agents, claim.urgent) = (AgentSet::Only([cargo.to].into()), true);
            let key = match cargo.name.owner {
                Owner::Instance(_, id) => id.to_string(),
                Owner::Group(_) => cargo.name.to_string(),
            };
            (key, claim)
        });
    claims.collect()
}

/// Records the status of each claim with its workload.
pub(crate) fn reported(store: &mut Store, open: &OpenClaims, report: ClaimReport) {
    for (key, status) in report.claims {
        let name = key.strip_suffix(ON_VOLUMES).unwrap_or(&key).parse().ok();
        if let Some(name) = name.filter(|it| open.contains(it)) {
            store.set_claim_status(&name, Some(status));
        }
    }
}

/// Removes the master's last answer from the status of a workload that has no claim any more.
pub(crate) fn clear_ended(store: &mut Store, open: &OpenClaims, name: &Name) {
    if !open.contains(name) {
        store.set_claim_status(name, None);
    }
}

/// A claim can't insist on reserved resources.
fn accepts_unreserved(task: &Task) -> bool {
    task.accepted_roles.is_empty() || task.accepted_roles.iter().any(|it| it == "*")
}

fn needs_of(task: &Task) -> Quantities {
    let mut amounts = task.total_resources();
    amounts.disk += task
        .persistent_volumes()
        .map(|(_, size)| size as f64)
        .sum::<f64>();
    quantities(amounts, task)
}

/// Adds a task's number of ports to amounts. Leaves out the disk space if that is on further disks.
fn quantities(amounts: Resources, task: &Task) -> Quantities {
    let ports = task
        .ports
        .iter()
        .filter(|it| it.host != HostPort::None)
        .count();
    let all = scalars(amounts)
        .into_iter()
        .map(|(name, amount, _)| (name, amount));
    let all = all.filter(|(name, _)| *name != "disk" || task.disks.is_empty());
    all.chain([("ports", ports as f64)])
        .map(|(name, amount)| (name, Scalar::round(amount)))
        .collect()
}
