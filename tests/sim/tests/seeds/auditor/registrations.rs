//! Checks that an agent does not register again and again without a cause.
//!
//! Causes are faults, operations that fail, and a master that sees the agent as disconnected. Repeated
//! attempts count as one registration. An agent doesn't report operations that it has received under a former ID, so
//! their failures are taken from its disk.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use master_core::Snapshot;
use messages::internal::{
    ReregisterSlaveMessage, UpdateOperationStatusMessage, UpdateSlaveMessage,
};
use messages::v1::OperationState::{OperationError, OperationFailed};
use messages::v1::{Operation, OperationStatus, Uuid};
use runtime::{Mail, Pid};

use super::{Findings, Invariant};
use crate::events::Event;
use crate::faults;
use crate::seams::Tap;

/// Maximum number of registrations for one cause: its own, and one if a message of that is lost or
/// crosses with a ping.
const MAX_REGISTRATIONS: usize = 2;

#[derive(Default)]
pub struct Registrations {
    /// Agents whose last registration is complete.
    complete: BTreeSet<Pid>,
    /// Number of each agent's registrations since the last cause.
    counts: BTreeMap<Pid, usize>,
    /// The UUIDs of the operations that have failed.
    failed: BTreeSet<Vec<u8>>,
    /// Agents whose present registration is one too many, unless an operation has failed. An agent can report that only
    /// once it is registered again.
    suspects: BTreeSet<Pid>,
    /// The pid of the agent on each host.
    pids: BTreeMap<String, Pid>,
}

impl Registrations {
    /// Follows a message of an agent. Returns whether it completes one registration too many.
    fn is_excess(&mut self, agent: &Pid, message: &dyn Any) -> bool {
        if let Some(update) = message.downcast_ref::<UpdateSlaveMessage>() {
            self.complete.insert(agent.clone());
            for operation in update.operations.iter().flat_map(|it| &it.operations) {
                self.note_status(agent, &operation.uuid, &operation.latest_status);
            }
            return self.suspects.remove(agent);
        }
        if message.is::<ReregisterSlaveMessage>() && self.complete.remove(agent) {
            let count = self.counts.entry(agent.clone()).or_default();
            *count += 1;
            if *count > MAX_REGISTRATIONS {
                self.suspects.insert(agent.clone());
            }
        } else if let Some(update) = message.downcast_ref::<UpdateOperationStatusMessage>()
            && let Some(uuid) = &update.operation_uuid
        {
            self.note_status(agent, uuid, &update.status);
        }
        false
    }

    /// Takes the first report of an operation's failure as a cause.
    fn note_status(&mut self, agent: &Pid, operation: &Uuid, status: &OperationStatus) {
        if matches!(status.state(), OperationFailed | OperationError)
            && self.failed.insert(operation.value.to_vec())
        {
            self.counts.remove(agent);
            self.suspects.remove(agent);
        }
    }
}

impl Invariant for Registrations {
    const NAME: &'static str = "registrations";

    fn event(&mut self, _: Duration, event: &Event, _: &mut Findings) {
        match event {
            Event::Fault(_) | Event::Healed | Event::Started(_) | Event::Ended(..) => {
                self.counts.clear();
            }
            Event::VolumeFailed(agent) => {
                if let Some(pid) = self.pids.get(&faults::agent(*agent)) {
                    self.counts.remove(pid);
                }
            }
            _ => {}
        }
    }

    fn mail(
        &mut self,
        _: Duration,
        _: &Tap,
        mail: &Mail<'_>,
        message: &dyn Any,
        found: &mut Findings,
    ) {
        let agent = mail.from;
        if self.is_excess(agent, message) {
            found.say(format!(
                "{agent} registers more than {MAX_REGISTRATIONS} times for one cause"
            ));
        }
    }

    fn snapshot(&mut self, _: Duration, snapshot: &Snapshot, _: &mut Findings) {
        for agent in snapshot.agents.registered().values() {
            if self.pids.get(agent.hostname()) != Some(agent.pid()) {
                let host = agent.hostname().to_owned();
                self.pids.insert(host, agent.pid().clone());
            }
        }
        self.counts.retain(|pid, _| {
            let mut agents = snapshot.agents.registered().values();
            agents.any(|it| it.pid() == pid && it.is_connected())
        });
    }
}

// Seed 705 of the masters' family.
#[test]
fn a_failed_operation_explains_the_registration_before_its_report() {
    let agent: Pid = "slave(1)@127.0.0.1:5051".parse().unwrap();
    let mut failed = Operation::default();
    failed.latest_status.set_state(OperationFailed);
    let mut registrations = Registrations::default();
    let mut is_excess = |operation: Option<&Operation>| {
        let mut update = UpdateSlaveMessage::default();
        update
            .operations
            .get_or_insert_default()
            .operations
            .extend(operation.cloned());
        registrations.is_excess(&agent, &ReregisterSlaveMessage::default())
            || registrations.is_excess(&agent, &update)
    };
    assert_eq!([None; 3].map(&mut is_excess), [false; 3]);
    assert_eq!(
        [Some(&failed); 4].map(is_excess),
        [false, false, false, true]
    );
}

#[test]
fn a_failing_disk_explains_the_registrations_of_its_own_agent() {
    let agent: Pid = "slave(1)@127.0.0.1:5051".parse().unwrap();
    let has_excess = |failing: usize| {
        let mut registrations = Registrations::default();
        registrations.pids.insert(faults::agent(0), agent.clone());
        (0..5).any(|_| {
            let failure = Event::VolumeFailed(failing);
            registrations.event(Duration::ZERO, &failure, &mut Findings::default());
            registrations.is_excess(&agent, &ReregisterSlaveMessage::default())
                || registrations.is_excess(&agent, &UpdateSlaveMessage::default())
        })
    };
    assert!(!has_excess(0));
    assert!(has_excess(1));
}
