//! Gathers the input of a workload's plan from the parts of the state. It changes nothing.

pub(super) mod fit;
pub(super) mod home;
pub(super) mod pinning;

use std::collections::{BTreeMap, BTreeSet};

use super::parts::{
    Agents, Descriptions, ListState, Ports, Presence, Recovery, Routers, Session, Settings, Store,
};
use crate::placement::Constraints;
use crate::plan::{PortFacts, Situation, Unknown, Wait};
use crate::spec::Service;
use crate::state::{Goal, Instance, Obstacle, Owner, Phase, Stage, Volume, Workload};
use crate::{Name, Timestamp};
use fit::Fit;

/// Returns all facts outside of `fit`'s workload that its plan depends on.
pub(super) fn gather<'a>(
    fit: &Fit<'a>,
    store: &'a Store,
    (session, recovery): (&Session, &Recovery),
    settings: &'a Settings,
    (ports, routers, descriptions): (&'a Ports, &'a Routers, &Descriptions),
    wait: Option<Wait>,
    now: Timestamp,
) -> Situation<'a> {
    let (workload, agents, name) = (fit.workload, fit.agents, &fit.workload.name);
    let select = |test: &dyn Fn(&Instance) -> bool| {
        let chosen = workload.instances.values().filter(|it| test(it));
        chosen.map(|it| &it.id).collect()
    };
    let idle = workload
        .volume_holders()
        .filter(|it| it.phase == Phase::Idle);
    let obstacle = |volume: &Volume| {
        let unchecked = || descriptions.unchecked(volume, store, agents);
        (agents.volume_obstacle(volume.current()?))
            .or_else(|| Some(Obstacle::CopyUnchecked(unchecked()?.agent.host.clone())))
    };
    let obstacles = idle.filter_map(|instance| {
        let mut copies = store.own_copies(name, instance);
        Some((&instance.id, copies.find_map(|(it, _)| obstacle(it))?))
    });
    let moving = store
        .own_volumes(name)
        .filter_map(|volume| match &volume.name.owner {
            Owner::Instance(_, id) => Some((id, volume.being_filled()?.agent.host.as_str())),
            Owner::Group(_) => None,
        });
    let used = store.used_ports(store.used_by(name));
    let network = |group: Name| {
        let facts = routers.facts(&group, store.networks.get(&group)?)?;
        Some((group, facts))
    };
    let (pinning, mut successors) = (
        pinning::gather(store, agents, workload, obstacle),
        fit.successors(),
    );
    for old in workload
        .tasks()
        .filter(|it| it.config != workload.serving().config)
    {
        successors.extend(pinning.against_successor(old).map(|it| (&old.id, it)));
    }
    let shutdown = home::awaited_shutdown(agents, workload, workload.serving());
    Situation {
        shutdown: shutdown
            .and_then(|(id, shutdown)| agents.active(id).is_none().then_some(shutdown)),
        has_started_early: has_started_early(store, workload),
        wait: wait.or_else(|| new_used_service(store, workload).map(Wait::For)),
        agents: count_agents(agents, workload),
        draining: select(&|it| agents.is_draining(&it.agent.id)),
        unconfirmed: select(&|it| store.has_unconfirmed_task(it)),
        successors,
        moving: moving.collect(),
        pinning,
        volume_obstacles: obstacles.collect(),
        unknown: Unknown {
            is_asking: recovery.state(store).is_asking(),
            ..unknown(store, fit, session, now)
        },
        ports: PortFacts {
            config: &settings.config().proxy,
            proxies: ports.reports(),
            owners: ports.owners(),
            used: used.map(|it| it.number).collect(),
        },
        networks: workload
            .networks()
            .into_iter()
            .filter_map(network)
            .collect(),
        launch_timeout: settings.config().launch_timeout,
        resumed: session.resumed(),
        uptime: session.is_subscribed().then_some(&store.uptime),
        now,
    }
}

/// Returns a service that a job uses, and that is being deployed for the first time. The job's runs wait for it.
fn new_used_service(store: &Store, job: &Workload) -> Option<Name> {
    let mut used = job.spec().uses().filter_map(|it| store.workload(it));
    let is_deployed = |it: &Workload| it.deployment.is_some() && it.stage != Stage::Done;
    let service = used.find(|it| it.stable.is_none() && is_deployed(it))?;
    job.spec().job().map(|_| service.name.clone())
}

/// Returns whether new instances of a service have failed while a service that it waits for is starting too.
///
/// Without any in `after`, it may wait for each service of its group. One with the same image is no database of it.
fn has_started_early(store: &Store, workload: &Workload) -> bool {
    let (spec, since) = (workload.spec(), workload.current.config);
    let allows_more = spec
        .service()
        .is_some_and(|service| service.rollout.early_failures.is_some());
    if !allows_more || workload.rollout_failures == 0 {
        return false;
    }
    let is_starting = |other: &Workload| {
        let is_unproven = |task: &Instance| {
            task.phase != Phase::Running
                || task.health.iter().any(|health| health.alive != Some(true))
        };
        other.spec().service().is_some()
            && (other.stage != Stage::Done && other.tasks().next().is_none()
                || other
                    .tasks()
                    .any(|task| task.staged >= since || is_unproven(task)))
    };
    if !spec.dependencies().is_empty() {
        let mut awaited = spec
            .dependencies()
            .iter()
            .filter_map(|name| store.workload(name));
        return awaited.any(is_starting);
    }
    let mut members = store.workloads_in(workload.name.group());
    members.any(|other| other.spec().task.image() != spec.task.image() && is_starting(other))
}

/// Returns the number of agents that should have an instance of a per-agent service. An agent
/// counts until the master says that it is unreachable.
fn count_agents(agents: &Agents, workload: &Workload) -> Option<u32> {
    let target = workload.target().filter(|_| workload.is_per_agent())?;
    if agents.list_state() == ListState::Pending {
        return None;
    }
    let mut constraints = Constraints::of(&target.spec.task);
    let (mut chosen, mut unlisted) = (BTreeSet::new(), BTreeMap::new());
    for instance in workload.tasks().filter(|it| it.phase != Phase::Unreachable) {
        let agent = &instance.agent;
        if instance.config == target.config && instance.goal == Goal::Run {
            constraints.add(agent);
            chosen.insert(&agent.id);
        } else if agents.get(&agent.id).is_none() {
            unlisted.insert(&agent.id, agent);
        }
    }
    let known = agents.all();
    let usable = known.filter(|it| it.presence != Presence::Deactivated);
    for agent in usable.map(|it| &it.agent).chain(unlisted.into_values()) {
        let id = &agent.id;
        if !agents.is_draining(id) && constraints.allow(agent) && chosen.insert(id) {
            constraints.add(agent);
        }
    }
    // With 0, a mistyped constraint would stop all instances and count as a success.
    let count = match chosen.len() {
        0 => workload.tasks().count().max(1),
        count => count,
    };
    u32::try_from(count).ok()
}

/// Returns the facts about the tasks and volumes that the state may not know.
fn unknown<'a>(store: &'a Store, fit: &Fit<'a>, session: &Session, now: Timestamp) -> Unknown<'a> {
    let (workload, agents, role) = (fit.workload, fit.agents, fit.role.as_str());
    let restored = store.restored_for(&workload.name);
    let first_due = session.first_reports_due();
    // A search that is open when a session begins gets all reports of that session, even if its time ends meanwhile.
    let began = session.resumed();
    let is_looking = restored.is_some_and(|it| began.is_none_or(|time| it.is_looking(time)));
    let is_early = session.awaits_answer() || (is_looking && first_due.is_none_or(|it| now < it));
    // A lost state may have replaced a singleton's instance, and a long report may still be on its way.
    let is_singleton = workload.spec().service().is_some_and(Service::is_singleton);
    let awaits_first = is_early || (is_singleton && workload.stable.is_some());
    let due = [first_due.filter(|_| awaits_first), session.reports_due()];
    // A copy that this leader has seen in use, or that a user has chosen, is the latest.
    let rivals = restored.into_iter().flat_map(|restored| {
        let is_settled = |id| store.is_trusted(id) || restored.adopted_copies.contains(id);
        let open =
            (workload.volume_holders()).filter(move |it| !it.volumes.values().all(is_settled));
        open.filter_map(|it| Some((&it.id, restored.own_copy_for(workload, Some(&it.id), role)?)))
    });
    Unknown {
        rivals: rivals.collect(),
        stray: restored.and_then(|it| it.own_copy_for(workload, None, role)),
        restored,
        doubt: store.doubt(),
        is_asking: false,
        is_early,
        reports_due: due.into_iter().flatten().filter(|it| *it > now).min(),
        has_agents: agents.list_state() != ListState::Pending,
    }
}
