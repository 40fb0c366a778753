//! UPDATE_MAINTENANCE_SCHEDULE, START_MAINTENANCE and STOP_MAINTENANCE.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use messages::v1::MachineId;
use messages::v1::machine_info::Mode;
use messages::v1::maintenance::Schedule;
use model::acls::{Action, Unauthorized};
use model::ids::{AgentId, MAX_ID_LENGTH};
use runtime_core::Pid;

use super::reregister::shut_down;
use crate::allocator::messages::{UpdateMaintenance, Withdrawal};
use crate::connection::Outcome;
use crate::limits::MAX_SCHEDULED_MACHINES;
use crate::maintenance::Machine;
use crate::master::Master;
use crate::registry::Operation;
use crate::turn::Turn;
use crate::writes::Removal;

impl Master {
    pub(crate) fn authorize_machines<'a>(
        &self,
        principal: Option<&str>,
        action: Action,
        ids: impl IntoIterator<Item = &'a MachineId>,
    ) -> Result<(), Unauthorized> {
        let acls = &self.config.acls;
        let mut machines = ids.into_iter().map(Machine::from);
        machines.try_for_each(|machine| acls.authorize(principal, action, machine.name()))
    }

    pub(crate) fn check_schedule(&mut self, schedule: Schedule) -> Result<Operation, Outcome> {
        let mut machines = BTreeSet::new();
        for window in &schedule.windows {
            if window.machine_ids.is_empty() {
                return Err(invalid(
                    "List of machines in the maintenance window is empty",
                ));
            }
            if window
                .unavailability
                .duration
                .is_some_and(|it| it.nanoseconds < 0)
            {
                return Err(invalid("Unavailability 'duration' is negative"));
            }
            add_machines(&mut machines, &window.machine_ids)?;
        }
        self.check_count(
            machines.len(),
            MAX_SCHEDULED_MACHINES,
            "machines in the schedule",
        )?;
        for (machine, info) in self.maintenance.machines() {
            if info.mode() == Mode::Down && !machines.contains(machine) {
                let why = "is deactivated and cannot be removed from the schedule";
                return Err(invalid_machine(&info.id, why));
            }
        }
        Ok(Operation::UpdateSchedule { schedule })
    }

    pub(crate) fn check_machines_down(
        &self,
        machines: Vec<MachineId>,
    ) -> Result<Operation, Outcome> {
        let why = "is not in DRAINING mode and cannot be brought down";
        self.check_modes(&machines, Mode::Draining, why)?;
        Ok(Operation::StartMaintenance { machines })
    }

    pub(crate) fn check_machines_up(&self, machines: Vec<MachineId>) -> Result<Operation, Outcome> {
        let why = "is not in DOWN mode and cannot be brought up";
        self.check_modes(&machines, Mode::Down, why)?;
        Ok(Operation::StopMaintenance { machines })
    }

    fn check_modes(&self, ids: &[MachineId], expected: Mode, why: &str) -> Result<(), Outcome> {
        if ids.is_empty() {
            return Err(invalid("List of machines is empty"));
        }
        add_machines(&mut BTreeSet::new(), ids)?;
        ids.iter()
            .try_for_each(|id| match self.maintenance.mode(&id.into()) {
                Mode::Up => Err(invalid_machine(id, "is not part of a maintenance schedule")),
                mode if mode != expected => Err(invalid_machine(id, why)),
                _ => Ok(()),
            })
    }

    pub(crate) fn schedule_updated(&mut self, turn: &mut Turn<'_, '_>, schedule: Schedule) {
        Arc::make_mut(&mut self.maintenance).set_schedule(schedule);
        self.apply_schedule(turn);
        let agents = self.agents.view().registered().values();
        let occupied: BTreeSet<_> = agents.map(|agent| agent.machine()).collect();
        let mut machines = self.maintenance.machines().iter();
        if let Some((_, info)) =
            machines.find(|(it, info)| info.mode() == Mode::Draining && !occupied.contains(it))
        {
            tracing::warn!(
                machine = describe(&info.id),
                "a scheduled machine has no agent: both its host name and its IP address must match"
            );
        }
    }

    pub(crate) fn machines_down(&mut self, turn: &mut Turn<'_, '_>, machines: &[MachineId]) {
        Arc::make_mut(&mut self.maintenance).start(machines);
        for id in self.agents.view().registered().clone().keys() {
            self.remove_if_down(turn, id);
        }
    }

    pub(crate) fn machines_up(&mut self, turn: &mut Turn<'_, '_>, machines: &[MachineId]) {
        Arc::make_mut(&mut self.maintenance).stop(machines);
        self.apply_schedule(turn);
    }

    /// Updates the agents whose unavailability has changed. Rescinds their offers, which show the old
    /// one, and asks their frameworks anew.
    fn apply_schedule(&mut self, turn: &mut Turn<'_, '_>) {
        let mut changed = Vec::new();
        for id in self.agents.view().registered().clone().keys() {
            if self.look_up_unavailability(id) {
                self.tell_allocator_of_maintenance(turn, id);
                self.rescind_all_offers(turn, id);
                self.forget_inverse_offers_on(turn, id);
                changed.push(id.clone());
            }
        }
        self.make_inverse_offers(turn, &changed);
    }

    /// Copies the unavailability of an agent's machine to the agent. Returns whether it has changed.
    pub(crate) fn look_up_unavailability(&mut self, id: &AgentId) -> bool {
        let Some(agent) = self.agents.get(id) else {
            return false;
        };
        let machine = self.maintenance.machines().get(&agent.machine());
        let scheduled = machine.and_then(|it| it.unavailability);
        let is_changed = agent.unavailability() != scheduled;
        if is_changed && let Some(agent) = self.agents.get_mut(id) {
            agent.set_unavailability(scheduled);
        }
        is_changed
    }

    pub(crate) fn tell_allocator_of_maintenance(&self, turn: &mut Turn<'_, '_>, id: &AgentId) {
        if let Some(agent) = self.agents.get(id) {
            turn.allocator(UpdateMaintenance {
                agent_id: id.clone(),
                unavailability: agent.unavailability(),
                withdrawal: (agent
                    .deactivation()
                    .map(|deactivation| deactivation.withdrawal()))
                .or(agent.is_shutting_down.then_some(Withdrawal::ShuttingDown)),
            });
        }
    }

    /// Shuts an agent down that wants to register on a machine that is down. Returns whether it did.
    pub(crate) fn refuse_if_down(
        &self,
        turn: &mut Turn<'_, '_>,
        hostname: &str,
        pid: &Pid,
    ) -> bool {
        let is_down = self.maintenance.mode(&Machine::of_agent(hostname, pid)) == Mode::Down;
        if is_down {
            tracing::warn!(agent = %pid, "refusing an agent whose machine is down for maintenance");
            shut_down(turn, pid, "Machine is `DOWN`");
        }
        is_down
    }

    /// Shuts down and removes a registered agent if its machine is down.
    pub(crate) fn remove_if_down(&mut self, turn: &mut Turn<'_, '_>, id: &AgentId) {
        if let Some(agent) = self.agents.get(id)
            && agent.unavailability().is_some()
            && self.maintenance.mode(&agent.machine()) == Mode::Down
        {
            shut_down(turn, agent.pid(), Removal::MachineDown.text());
            self.remove_agent(turn, id, Removal::MachineDown);
        }
    }
}

/// Checks machines and adds them to a set that must not contain them yet.
fn add_machines(machines: &mut BTreeSet<Machine>, ids: &[MachineId]) -> Result<(), Outcome> {
    for id in ids {
        if id.hostname().is_empty() && id.ip().is_empty() {
            return Err(invalid("Both 'hostname' and 'ip' for a machine are empty"));
        }
        if id.hostname().len() > MAX_ID_LENGTH {
            return Err(invalid("The 'hostname' of a machine is too long"));
        }
        if !id.ip().is_empty() && id.ip().parse::<IpAddr>().is_err() {
            return Err(invalid(&format!("Failed to parse IPv4: {}", id.ip())));
        }
        if !machines.insert(id.into()) {
            return Err(invalid_machine(
                id,
                "appears more than once in the schedule",
            ));
        }
    }
    Ok(())
}

fn invalid(why: &str) -> Outcome {
    Outcome::BadRequest(why.to_owned())
}

fn invalid_machine(id: &MachineId, why: &str) -> Outcome {
    Outcome::BadRequest(format!("Machine '{}' {why}", describe(id)))
}

fn describe(id: &MachineId) -> String {
    serde_json::to_string(id).unwrap_or_default()
}

#[cfg(test)]
mod tests;
