//! A name in a private network keeps its address, and leads to an instance if one can answer. The rule reads the
//! agents' lists in place of clients: each task of a service stands for one on its agent, and so does each task of
//! the front whose network it joins.
//!
//! A list goes only to the agents of its group. A task keeps its address and its place in the lists until it ends, also
//! through a restore. The scheduler never stops the last instance that an agent knows.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use extensions::networks::{GroupName, List};
use model::ids::TaskId;

use super::requests::{is_due, limits_of_stop, staying};
use super::{Expectation, Report, Rule};
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::Fact;
use crate::scheduler::truth::{Task, Truth};

#[derive(Default)]
pub struct Names {
    /// The present lists, by agent and workload.
    lists: BTreeMap<(usize, usize), List>,
    /// The first address of each service and of each task.
    services: BTreeMap<(usize, String), Ipv4Addr>,
    tasks: BTreeMap<TaskId, Ipv4Addr>,
    /// Each agent with the tasks that its lists have ever had.
    listed: BTreeSet<(usize, String)>,
}

fn is_member(task: &Task, truth: &Truth) -> bool {
    truth
        .service(task.workload())
        .is_some_and(|it| it.is_private)
}

/// Iterates over the tasks that connect to a workload's name.
fn clients_of(workload: usize, truth: &Truth) -> impl Iterator<Item = &Task> {
    let front = truth.service(workload).and_then(|it| it.front);
    [workload]
        .into_iter()
        .chain(front)
        .flat_map(|it| truth.tasks_of(it))
}

fn address_in(list: &List, task: &Task) -> Option<Ipv4Addr> {
    list.address_of(&task.launch.task.as_str().into())
}

impl Names {
    /// Returns whether a restore has lost a task's address before its agent got it. A real agent would not start that
    /// task, but the simulated ones wait for no list.
    fn never_joined(&self, task: &Task, truth: &Truth) -> bool {
        let entry = (task.launch.agent, task.launch.task.as_str().to_owned());
        truth.is_forgotten(task) && !self.listed.contains(&entry)
    }

    fn never_joined_in_group<'a>(
        &self,
        workload: usize,
        truth: &'a Truth,
    ) -> impl Iterator<Item = &'a Task> {
        let group = truth.plan.group(workload);
        let tasks = truth.tasks.values();
        tasks.filter(move |task| {
            truth.plan.group(task.workload()) == group && self.never_joined(task, truth)
        })
    }

    fn leads_to(&self, client: &Task, task: &Task) -> bool {
        let list = self.lists.get(&(client.launch.agent, client.workload()));
        list.is_some_and(|list| {
            let mut instances = list.services.values().flat_map(|it| &it.instances);
            let own = address_in(list, task);
            instances.any(|it| Some(*it) == own)
        })
    }

    /// Judges a connection of a client. Returns whether it reaches none of the `receivers`, although it is within
    /// the promise's limits. `limits` are the caller's.
    fn fails<'a>(
        &self,
        client: &Task,
        receivers: impl Iterator<Item = &'a Task>,
        limits: [(bool, Limit); 2],
        truth: &Truth,
    ) -> bool {
        let (mut is_answered, mut is_just_lost) = (false, false);
        for task in receivers.filter(|it| self.leads_to(client, it)) {
            is_answered |= task.answers();
            is_just_lost |= task.lost.is_some_and(|it| it >= truth.horizon());
        }
        if is_answered {
            truth.count_judged("names");
            return false;
        }
        let own = [
            (
                client.lost.is_some() || client.is_stranded,
                Limit::Unreachable,
            ),
            (is_just_lost, Limit::Delay),
        ];
        truth.violates("names", true, &[limits, own].concat())
    }

    fn check_list(
        &mut self,
        agent: usize,
        workload: usize,
        list: &List,
        truth: &Truth,
    ) -> Option<String> {
        if let Err(error) = list.check() {
            return Some(format!("agent {agent} has got an invalid list: {error}"));
        }
        // The launch is stored before its list is sent, and may reach the master later.
        let is_here = |id: &str| {
            let assigned = truth.assigned.get(&TaskId::from(id));
            assigned.is_some_and(|(id, _)| truth.agent_ids.get(id) == Some(&agent))
                // The record of a task can get another agent while a list is on its way.
                || truth.tasks.get(id).is_some_and(|task| task.launch.agent == agent)
        };
        let mut members = list.machines.values().flat_map(|it| it.members.keys());
        let has_unlisted = self
            .never_joined_in_group(workload, truth)
            .any(|task| task.launch.agent == agent);
        if !has_unlisted && !members.any(|it| is_here(it.as_str())) {
            return Some(format!(
                "agent {agent} has no member of w{workload}, and has got its list"
            ));
        }
        for (name, service) in &list.services {
            let first = *self
                .services
                .entry((workload, name.to_string()))
                .or_insert(service.address);
            if first != service.address {
                return Some(format!(
                    "{name} has moved from {first} to {}",
                    service.address
                ));
            }
        }
        let before = self.lists.get(&(agent, workload));
        for task in truth.tasks_of(workload).filter(|it| it.runs()) {
            let id = &task.launch.task;
            if let Some(address) = address_in(list, task) {
                let first = *self.tasks.entry(id.clone()).or_insert(address);
                if first != address && !task.reuses_id {
                    return Some(format!("{id} has moved from {first} to {address}"));
                }
            } else if task.serves() && before.is_some_and(|it| address_in(it, task).is_some()) {
                let limits = [(task.lost.is_some(), Limit::Unreachable)];
                if truth.violates("names", true, &limits) {
                    return Some(format!(
                        "{id} serves, and agent {agent} has lost its address"
                    ));
                }
            }
        }
        None
    }

    fn listed(
        &mut self,
        agent: usize,
        group: &GroupName,
        list: Option<&List>,
        truth: &Truth,
    ) -> Option<String> {
        let all = || (0..truth.wishes.len()).filter(|it| truth.plan.group(*it) == group.as_str());
        let broken = all().find_map(|workload| self.check_list(agent, workload, list?, truth));
        for machine in list.iter().flat_map(|it| it.machines.values()) {
            let members = machine.members.keys();
            (self.listed).extend(members.map(|it| (agent, it.as_str().to_owned())));
        }
        for workload in all() {
            self.lists.remove(&(agent, workload));
            self.lists
                .extend(list.map(|it| ((agent, workload), it.clone())));
        }
        broken
    }

    fn check_stop(&self, victim: &Task, truth: &Truth) -> Option<String> {
        let workload = victim.workload();
        let limits = limits_of_stop(victim, truth)?;
        let others =
            || (truth.tasks_of(workload)).filter(|it| it.launch.task != victim.launch.task);
        let mut clients = clients_of(workload, truth).filter(|it| it.runs());
        let client = clients
            .find(|it| self.leads_to(it, victim) && self.fails(it, others(), limits, truth))?;
        let (task, agent) = (&victim.launch.task, client.launch.agent);
        Some(format!(
            "{task} was stopped, and was the last one that agent {agent} knew"
        ))
    }
}

impl Rule for Names {
    fn name(&self) -> &'static str {
        "names"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Fact(Fact::Listed(agent, group, list)) => {
                self.listed(*agent, group, list.as_ref(), truth)
            }
            Event::Fact(Fact::KillSent(task)) => self.check_stop(&truth.tasks[task], truth),
            _ => None,
        }
    }

    fn look(&mut self, truth: &Truth) -> Option<String> {
        let horizon = truth.horizon();
        let has_joined = |task: &&Task| !self.never_joined(task, truth);
        for task in staying(truth)
            .filter(|task| is_member(task, truth))
            .filter(has_joined)
        {
            let clients = clients_of(task.workload(), truth).filter(|client| client.runs());
            for client in clients.filter(has_joined) {
                let is_known = task.serves_from < Some(horizon) && client.started < Some(horizon);
                let limits = [
                    (!is_due(task, truth), Limit::Unreachable),
                    (!is_known, Limit::Delay),
                ];
                if self.fails(client, truth.tasks_of(task.workload()), limits, truth) {
                    let (id, agent) = (&task.launch.task, client.launch.agent);
                    return Some(format!("{id} serves, but not its name on agent {agent}"));
                }
            }
        }
        None
    }

    fn unmet(&self, expectation: &Expectation, report: &Report, truth: &Truth) -> Option<String> {
        if expectation.despite.is_some() {
            return None;
        }
        let members = truth.tasks.values().filter(|it| is_member(it, truth));
        members.filter(|it| it.serves()).find_map(|task| {
            let (id, status) = (
                &task.launch.task,
                report.statuses[task.workload()].as_ref()?,
            );
            let mut clients = clients_of(task.workload(), truth).filter(|it| it.serves());
            // The status of each service shows a fault of the group's network.
            let has_unlisted = self
                .never_joined_in_group(task.workload(), truth)
                .chain(clients_of(task.workload(), truth))
                .any(|other| other.runs() && self.never_joined(other, truth));
            let is_sound =
                status["network_fault"].is_null() && clients.all(|it| self.leads_to(it, task));
            truth
                .violates("names", !is_sound && !has_unlisted, &[])
                .then(|| format!("not all members reach {id}. The status is {status}"))
        })
    }
}
