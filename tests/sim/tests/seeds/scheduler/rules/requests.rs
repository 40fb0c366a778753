//! A request gets through if an instance can answer it. The rule reads the proxies' lists in place of a client: each
//! must lead to an instance for every published number, and for those that the tasks on its agent were given by `uses`.
//! The scheduler never stops the last instance that a proxy knows, and a port without a proxy shows in the status.
//! A loopback port counts only on the agent of each instance, and must lead nowhere else. No other port leads to that instance.

use std::collections::BTreeSet;

use scheduler_core::proxy::PublishedPort;

use super::{Expectation, Report, Rule};
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::{Fact, bridge_number};
use crate::scheduler::truth::{Proxy, Task, Truth};
use crate::scheduler::workloads::Layout;

pub struct Requests;

fn published(task: &Task, truth: &Truth) -> Option<PublishedPort> {
    (truth.service(task.workload())?).published(task.launch.program)
}

/// Returns the numbers that clients ask for a task's service, each with their proxy: the published one on all agents, and
/// the one that each of its users was given.
fn requests_for<'a>(task: &Task, truth: &'a Truth) -> Vec<(PublishedPort, &'a Proxy)> {
    let mut all = Vec::new();
    let uses = |it: &&Task| {
        let used = truth.service(it.workload()).and_then(|it| it.after);
        used == Some(task.workload()) && it.serves() && it.lost.is_none()
    };
    for proxy in truth.proxies.values() {
        let users = truth
            .tasks
            .values()
            .filter(|it| it.launch.agent == proxy.agent);
        let used = users.filter(uses).filter_map(|it| it.launch.used_port);
        let own = published(task, truth).filter(|it| is_offered(*it, task, proxy.agent));
        let ports = own.into_iter().chain(used.map(PublishedPort::tcp));
        all.extend(ports.map(|it| (it, proxy)));
    }
    all
}

fn is_offered(port: PublishedPort, task: &Task, agent: usize) -> bool {
    !port.is_loopback || task.launch.agent == agent
}

fn leads_to(proxy: &Proxy, number: PublishedPort, task: &Task) -> bool {
    let own = if number.is_loopback {
        Some(bridge_number(&task.launch.task))
    } else {
        task.launch.port
    };
    let address = own.map(|it| (task.launch.agent, it));
    let mut list = proxy.lists.get(&number).into_iter().flatten();
    list.any(|it| Some(*it) == address)
}

/// Judges a request through a proxy. Returns whether it reaches none of the `receivers`, although it
/// is within the promise's limits. `limits` are the caller's.
fn fails<'a>(
    (number, proxy): (PublishedPort, &Proxy),
    receivers: impl Iterator<Item = &'a Task>,
    limits: [(bool, Limit); 2],
    truth: &Truth,
) -> bool {
    let (mut is_answered, mut is_just_lost) = (false, false);
    for task in receivers.filter(|it| leads_to(proxy, number, it)) {
        is_answered |= task.answers();
        is_just_lost |= task.lost.is_some_and(|it| it >= truth.horizon());
    }
    let own = [
        (proxy.lost.is_some(), Limit::Unreachable),
        (!is_answered && is_just_lost, Limit::Delay),
    ];
    truth.violates("requests", !is_answered, &[limits, own].concat())
}

/// Returns the limits of the promise that a stop leaves an instance in each list.
pub(super) fn limits_of_stop(victim: &Task, truth: &Truth) -> Option<[(bool, Limit); 2]> {
    let workload = victim.workload();
    let is_wanted = truth.count(workload)? > 0 && truth.count_at_stop(victim)? > 0;
    // Other services have no instance for a while in any case.
    (truth.service(workload)?.can_move() && is_wanted && victim.answers()).then(|| {
        [
            (victim.lost.is_some(), Limit::Unreachable),
            (!truth.is_established(victim), Limit::Delay),
        ]
    })
}

/// Iterates over the tasks that serve, and that the scheduler has not begun to stop.
pub(super) fn staying(truth: &Truth) -> impl Iterator<Item = &Task> {
    truth
        .tasks
        .values()
        .filter(|task| task.serves() && truth.stop_reason(task).is_none())
}

/// Returns whether the scheduler must count on a task. It never gives up one that needs proof of its end.
pub(super) fn is_due(task: &Task, truth: &Truth) -> bool {
    let layout = truth.plan.workloads[task.workload()].layout();
    let is_kept = matches!(layout, Some(Layout::Singleton | Layout::Volumes))
        && truth.agents[task.launch.agent].id.as_ref() == Some(&task.launch.agent_id)
        && !truth.gone.contains(&task.launch.agent_id);
    task.serves() && (task.lost.is_none() || is_kept)
}

fn check_stop(victim: &Task, truth: &Truth) -> Option<String> {
    let (workload, number) = (victim.workload(), published(victim, truth)?);
    let limits = limits_of_stop(victim, truth)?;
    let others = || (truth.tasks_of(workload)).filter(|it| it.launch.task != victim.launch.task);
    // A loopback port moves with its last instance on an agent.
    let stays = |it: &Task| it.launch.agent == victim.launch.agent && it.answers();
    (!number.is_loopback || others().any(|it| stays(it) && truth.is_established(it)))
        .then_some(())?;
    let mut proxies = truth.proxies.values();
    let proxy = proxies.find(|proxy| {
        leads_to(proxy, number, victim) && fails((number, proxy), others(), limits, truth)
    })?;
    let task = &victim.launch.task;
    Some(format!(
        "{task} was stopped, and was the last one of {proxy:?}"
    ))
}

/// Checks that a proxy offers an instance with a loopback port only on loopback, and only on that instance's agent.
fn check_loopback(proxy: &Proxy, truth: &Truth) -> Option<String> {
    let is_local = |it: &&Task| published(it, truth).is_some_and(|it| it.is_loopback);
    let (local, others): (Vec<_>, Vec<_>) = truth.tasks.values().partition(is_local);
    let public: BTreeSet<_> = others
        .iter()
        .map(|it| (it.launch.agent, it.launch.port))
        .collect();
    let numbers = |it: &Task| [Some(bridge_number(&it.launch.task)), it.launch.port];
    let private = local
        .iter()
        .flat_map(|task| numbers(task).map(|it| (task.launch.agent, it)));
    let private: BTreeSet<_> = private.filter(|it| !public.contains(it)).collect();
    (!local.is_empty()).then_some(())?;
    let mut entries =
        (proxy.lists.iter()).flat_map(|(port, all)| all.iter().map(move |it| (port, *it)));
    let (port, address) = entries.find(|&(port, (agent, number))| {
        let is_wrong = if port.is_loopback {
            agent != proxy.agent
        } else {
            private.contains(&(agent, Some(number)))
        };
        truth.violates("loopback", is_wrong, &[])
    })?;
    Some(format!(
        "port {port} of agent {} leads to {address:?}, which is only for loopback there",
        proxy.agent
    ))
}

impl Rule for Requests {
    fn name(&self) -> &'static str {
        "requests"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Fact(Fact::KillSent(task)) => check_stop(&truth.tasks[task], truth),
            Event::Fact(Fact::Routed(proxy, _)) => check_loopback(truth.proxies.get(proxy)?, truth),
            _ => None,
        }
    }

    fn look(&mut self, truth: &Truth) -> Option<String> {
        let horizon = truth.horizon();
        for task in staying(truth) {
            for (number, proxy) in requests_for(task, truth) {
                let is_known = task.serves_from < Some(horizon) && proxy.started < horizon;
                let limits = [
                    (!is_due(task, truth), Limit::Unreachable),
                    (!is_known, Limit::Delay),
                ];
                if fails(
                    (number, proxy),
                    truth.tasks_of(task.workload()),
                    limits,
                    truth,
                ) {
                    let id = &task.launch.task;
                    return Some(format!("{id} serves, but not port {number} of {proxy:?}"));
                }
            }
        }
        None
    }

    fn unmet(&self, expectation: &Expectation, report: &Report, truth: &Truth) -> Option<String> {
        let serving = truth.tasks.values().filter(|it| it.serves());
        let mut serving = serving.filter_map(|it| Some((it, published(it, truth)?)));
        serving.find_map(|(task, number)| {
            let status = report.statuses[task.workload()].as_ref()?;
            let is_served = |agent: &usize| {
                let mut own = truth.proxies.values().filter(|it| it.agent == *agent);
                let mut all = truth.tasks_of(task.workload());
                own.next_back()
                    .is_some_and(|proxy| all.any(|it| it.answers() && leads_to(proxy, number, it)))
            };
            let mut usable =
                (0..truth.agents.len()).filter(|it| truth.agents[*it].usable_since.is_some());
            let agent = usable.find(|it| is_offered(number, task, *it) && !is_served(it))?;
            (expectation.despite.is_none() || status["port_fault"].is_null())
                .then(|| format!("port {number} is dead on agent {agent}. The status is {status}"))
        })
    }
}
