//! Finds the services that are unevenly spread, as after a drain, and moves their instances when a user asks for that.
//!
//! A move works like a drain: the plan starts the replacement first, and stops the instance once that is available.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::Role;

use crate::placement::{Constraints, shortage};
use crate::request::Refusal;
use crate::scheduler::parts::{Agents, KnownAgent, ListState, Session, Settings, Store};
use crate::scheduler::{Timer, Turn};
use crate::spec::Operator;
use crate::state::{Agent, Goal, Instance, Move, Phase, Rebalance, Stage, Workload};
use crate::{Name, Timestamp};

/// Interval at which the agents are listed while instances of a service share an agent or a group.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// Time for which a replacement may wait for room, and time for a whole move.
const ROOM_TIMEOUT: Duration = Duration::from_secs(60);
const MOVE_TIMEOUT: Duration = Duration::from_secs(600);

/// Number of a service's fullest agents from which a move is considered.
const MAX_SOURCES: usize = 8;

/// Numbers of instances: in each group of each `GROUP_BY`, and last on each agent.
struct Counts<'a>(Vec<(Option<&'a str>, BTreeMap<&'a str, u32>)>);

/// Handles a user's request.
pub(crate) fn begin(
    store: &mut Store,
    agents: &mut Agents,
    name: &Name,
    now: Timestamp,
) -> Result<(), Refusal> {
    let workload = store.edit_service(name)?;
    if workload.rebalance.is_none() {
        let obstacle = match agents.list_state() {
            ListState::Refused => Some("the master doesn't list its agents to the scheduler"),
            _ => why_immovable(workload),
        };
        if let Some(obstacle) = obstacle {
            return Err(Refusal::Conflict(format!(
                "'{name}' can't be rebalanced: {obstacle}"
            )));
        }
        workload.rebalance = Some(Rebalance {
            since: now,
            current: None,
        });
        agents.expire_list(now);
    }
    Ok(())
}

/// Begins the next move when the one before is done, or ends the rebalancing.
pub(crate) fn advance(
    store: &mut Store,
    settings: &Settings,
    agents: &Agents,
    name: &Name,
    now: Timestamp,
) {
    let Some((workload, rebalance)) = store
        .workloads
        .get(name)
        .and_then(|it| Some((it, it.rebalance.as_ref()?)))
    else {
        return;
    };
    // Each list of agents brings a new plan, so its time serves as the clock.
    let (since, listed) = (rebalance.since, agents.listed());
    let has_failed = workload.stage != Stage::Done
        || agents.list_state() == ListState::Refused
        || workload
            .last_failure
            .as_ref()
            .is_some_and(|it| it.time > since)
        || since
            + if workload.waiting.is_some() {
                ROOM_TIMEOUT
            } else {
                MOVE_TIMEOUT
            }
            < listed;
    let is_busy = match &rebalance.current {
        Some(current) => workload.instances.contains_key(&current.instance),
        None => listed < since,
    };
    if is_busy && !has_failed {
        return;
    }
    let next = if has_failed {
        rebalance.current.clone()
    } else {
        next_move(workload, &settings.role_of(store, name), agents)
    };
    if let Some(workload) = store.edit(name) {
        workload.imbalance = next.as_ref().map(|it| it.reason.clone());
        workload.rebalance = next.filter(|_| !has_failed).map(|it| Rebalance {
            since: now,
            current: Some(it),
        });
    }
}

/// Asks for the list of agents, if it could show an imbalance or its end.
pub(crate) fn request_check(
    store: &Store,
    session: &Session,
    agents: &mut Agents,
    turn: &mut Turn<'_, '_>,
) {
    turn.timers
        .set(Timer::CheckSpread, turn.now + CHECK_INTERVAL);
    let may_ask = session.is_subscribed() && agents.list_state() != ListState::Refused;
    if may_ask
        && store
            .services()
            .any(|it| it.imbalance.is_some() || is_crowded(it))
    {
        agents.request_list(turn);
    }
}

/// Records each service's imbalance, after a new list of agents.
pub(crate) fn check(store: &mut Store, settings: &Settings, agents: &Agents) {
    for workload in store
        .workloads
        .clone()
        .values()
        .filter(|it| it.rebalance.is_none())
    {
        let next = next_move(workload, &settings.role_of(store, &workload.name), agents);
        let imbalance = next.map(|it| it.reason);
        if imbalance != workload.imbalance
            && let Some(workload) = store.edit(&workload.name)
        {
            workload.imbalance = imbalance;
        }
    }
}

fn why_immovable(workload: &Workload) -> Option<&'static str> {
    let (spec, runs) = (workload.spec(), |it: &Instance| {
        it.goal == Goal::Run && it.phase == Phase::Running
    });
    if spec.task.has_persistent_volumes() {
        Some("its instances stay with their volumes")
    } else if workload.is_per_agent() || spec.service().is_none_or(|it| it.is_singleton()) {
        Some("singletons and per-agent services have nothing to spread")
    } else if workload.stage != Stage::Done
        || workload.instances.len() != workload.count() as usize
        || !workload.tasks().all(runs)
    {
        Some("not all its instances run. Try again when `mesos status` shows them")
    } else {
        None
    }
}

fn is_crowded(workload: &Workload) -> bool {
    let has_pair = || {
        Counts::of(workload, None)
            .0
            .iter()
            .flat_map(|it| it.1.values())
            .any(|it| *it > 1)
    };
    workload.instances.len() > 1 && why_immovable(workload).is_none() && has_pair()
}

/// Returns a move to an emptier group, or to an emptier agent in an equal group. So a series of moves ends.
fn next_move(workload: &Workload, role: &Role, agents: &Agents) -> Option<Move> {
    if !is_crowded(workload) {
        return None;
    }
    let (task, all) = (&workload.spec().task, Counts::of(workload, None));
    let fits = |it: &&KnownAgent| {
        it.resources
            .iter()
            .any(|it| shortage(task, &it.total.allocatable_to(role)).is_none())
    };
    let able: Vec<_> = agents
        .all_usable()
        .filter(fits)
        .map(|it| &*it.agent)
        .collect();
    let mut sources: Vec<_> = workload.tasks().collect();
    sources.sort_by_cached_key(|it| Reverse((all.at(&it.agent), &it.agent.id, it.created)));
    sources.dedup_by_key(|it| it.agent.id.clone());
    sources.into_iter().take(MAX_SOURCES).find_map(|source| {
        let (others, mut constraints) = (Counts::of(workload, Some(source)), Constraints::of(task));
        workload
            .tasks()
            .filter(|it| it.id != source.id)
            .for_each(|it| constraints.add(&it.agent));
        let here = others.at(&source.agent);
        let better = able
            .iter()
            .filter(|it| constraints.allow(it) && others.at(it) < here);
        let best = better.clone().min_by_key(|it| others.at(it))?;
        Some(Move {
            instance: source.id.clone(),
            targets: Arc::new(better.map(|it| it.id.clone()).collect()),
            reason: all.compare(&source.agent, best),
        })
    })
}

impl<'a> Counts<'a> {
    fn of(workload: &'a Workload, without: Option<&Instance>) -> Self {
        let constraints = workload.spec().task.constraints.iter();
        let groups = constraints.filter(|it| matches!(it.operator, Operator::GroupBy(_)));
        let count = |field| {
            let mut counts = BTreeMap::new();
            for instance in workload
                .tasks()
                .filter(|it| without.is_none_or(|other| other.id != it.id))
            {
                *counts.entry(group_of(&instance.agent, field)).or_default() += 1;
            }
            (field, counts)
        };
        Self(
            groups
                .map(|it| Some(it.field.as_str()))
                .chain([None])
                .map(count)
                .collect(),
        )
    }

    fn at(&self, agent: &Agent) -> Vec<u32> {
        self.0
            .iter()
            .map(|(field, counts)| counts.get(group_of(agent, *field)).copied().unwrap_or(0))
            .collect()
    }

    /// Describes the first level at which one agent is much fuller than another.
    fn compare(&self, full: &Agent, sparse: &Agent) -> String {
        let mut levels = self
            .0
            .iter()
            .map(|it| it.0)
            .zip(self.at(full).into_iter().zip(self.at(sparse)));
        let (field, (many, few)) = levels
            .find(|(_, (many, few))| *many > few + 1)
            .unwrap_or_default();
        let name = |agent: &Agent| {
            field.map_or(agent.host.clone(), |it| {
                format!("{it} {}", group_of(agent, field))
            })
        };
        format!(
            "{} has {many} instances, and {} has {few}",
            name(full),
            name(sparse)
        )
    }
}

fn group_of<'a>(agent: &'a Agent, field: Option<&str>) -> &'a str {
    field.map_or(agent.id.as_str(), |it| agent.field(it).unwrap_or_default())
}
