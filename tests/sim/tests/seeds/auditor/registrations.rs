//! Checks that an agent does not register again and again without a cause.
//!
//! Causes are faults, operations that fail, and a master that sees the agent as disconnected. Repeated
//! attempts count as one registration.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use master_core::Snapshot;
use messages::internal::{
    ReregisterSlaveMessage, UpdateOperationStatusMessage, UpdateSlaveMessage,
};
use messages::v1::OperationState::{OperationError, OperationFailed};
use runtime::{Mail, Pid};

use super::{Findings, Invariant};
use crate::events::Event;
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
}

impl Invariant for Registrations {
    const NAME: &'static str = "registrations";

    fn event(&mut self, _: Duration, event: &Event, _: &mut Findings) {
        if let Event::Fault(_) | Event::Healed | Event::Started(_) | Event::Ended(..) = event {
            self.counts.clear();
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
        if message.is::<UpdateSlaveMessage>() {
            self.complete.insert(agent.clone());
        } else if message.is::<ReregisterSlaveMessage>() && self.complete.remove(agent) {
            let count = self.counts.entry(agent.clone()).or_default();
            *count += 1;
            if *count > MAX_REGISTRATIONS {
                found.say(format!("{agent} registers {count} times for one cause"));
            }
        } else if let Some(update) = message.downcast_ref::<UpdateOperationStatusMessage>()
            && matches!(update.status.state(), OperationFailed | OperationError)
            && let Some(uuid) = &update.operation_uuid
            && self.failed.insert(uuid.value.to_vec())
        {
            self.counts.remove(agent);
        }
    }

    fn snapshot(&mut self, _: Duration, snapshot: &Snapshot, _: &mut Findings) {
        self.counts.retain(|pid, _| {
            let mut agents = snapshot.agents.registered().values();
            agents.any(|it| it.pid() == pid && it.is_connected())
        });
    }
}
