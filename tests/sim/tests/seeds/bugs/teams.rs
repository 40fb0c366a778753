//! Bugs with reservations, volumes, quota and drains.

use agent_core::checkpoint::{Key, Record};
use master_core::allocator::messages::{UpdateAgent, UpdateQuota};
use messages::internal::{
    AcknowledgeOperationStatusMessage, ApplyOperationMessage, DrainSlaveMessage, PingSlaveMessage,
    UpdateOperationStatusMessage,
};
use messages::v1::OperationState;
use model::Quantities;

use crate::seams::Fate::{self, Passes, Vanishes};
use crate::seams::{Memory, Seam};

/// The master tells the allocator of guarantees, but of no limits.
pub fn ignores_quota(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && let Some(message) = message.downcast_mut::<UpdateQuota>()
    {
        message.quotas.values_mut().for_each(|it| it.limits.clear());
    }
    Passes
}

/// The master tells the allocator of limits, but of no guarantees.
pub fn ignores_guarantees(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && let Some(message) = message.downcast_mut::<UpdateQuota>()
    {
        for quota in message.quotas.values_mut() {
            quota.guarantees = Quantities::new();
        }
    }
    Passes
}

/// The master makes an agent register again after each operation.
pub fn doubts_every_operation(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Message(mail, message) = seam
        && message.is::<AcknowledgeOperationStatusMessage>()
    {
        let ping = PingSlaveMessage { connected: false };
        mail.node.send_unfiltered(mail.from, mail.to, ping);
    }
    Passes
}

/// The master doesn't tell the allocator of operators' reservations.
pub fn keeps_the_old_total(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && let Some(message) = message.downcast_mut::<UpdateAgent>()
    {
        message.total = None;
    }
    Passes
}

/// The master asks no agent to drain.
pub fn forgets_a_drain(seam: Seam<'_>, _: &mut Memory) -> Fate {
    match seam {
        Seam::Message(_, message) if message.is::<DrainSlaveMessage>() => Vanishes,
        _ => Passes,
    }
}

/// The master never sends some operations to their agents.
pub fn forgets_an_operation(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    match seam {
        Seam::Message(_, message) if message.is::<ApplyOperationMessage>() && memory.strikes(2) => {
            Vanishes
        }
        _ => Passes,
    }
}

/// The agent reports an operation as failed when it repeats its status.
pub fn changes_its_mind(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && let Some(update) = message.downcast_mut::<UpdateOperationStatusMessage>()
        && !memory.noted.insert(format!("{:?}", update.operation_uuid))
    {
        update.status.set_state(OperationState::OperationFailed);
    }
    Passes
}

/// The master acknowledges operations' statuses without waiting for the framework, which hears none.
pub fn swallows_feedback(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Message(mail, message) = seam
        && let Some(update) = message.downcast_mut::<UpdateOperationStatusMessage>()
        && update.status.operation_id.is_some()
        && let Some((status_uuid, operation_uuid)) = update
            .status
            .uuid
            .clone()
            .zip(update.operation_uuid.clone())
    {
        let acknowledgement = AcknowledgeOperationStatusMessage {
            status_uuid,
            operation_uuid,
            resource_provider_id: None,
        };
        mail.node
            .send_unfiltered(mail.to, mail.from, acknowledgement);
        return Vanishes;
    }
    Passes
}

/// The agent writes down its volumes, but no reservations without one.
pub fn forgets_reservations(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Checkpoint(changes) = seam
        && let Some(Some(Record::Resources(record))) = changes.get_mut(&Key::Resources)
    {
        record.resources.retain(|resource| resource.disk.is_some());
    }
    Passes
}

/// The agent keeps the data of destroyed volumes.
pub fn keeps_destroyed_data(seam: Seam<'_>, _: &mut Memory) -> Fate {
    match seam {
        Seam::Erase(_) => Vanishes,
        _ => Passes,
    }
}

/// The agent deletes all its volumes when one is destroyed.
pub fn erases_too_much(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Erase(path) = seam {
        path.pop();
    }
    Passes
}

/// The agent applies the creation of a volume again after it was destroyed.
pub fn creates_again(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    let Seam::Message(mail, message) = seam else {
        return Passes;
    };
    let Some(apply) = message.downcast_ref::<ApplyOperationMessage>() else {
        return Passes;
    };
    if let Some(volume) = crate::operations::created(&apply.operation_info) {
        memory.kept.insert(volume, Box::new(apply.clone()));
    } else if let Some(volume) = crate::operations::destroyed(&apply.operation_info)
        && let Some(creation) = memory.kept.remove(&volume)
        && let Ok(creation) = creation.downcast::<ApplyOperationMessage>()
    {
        mail.node.send_unfiltered(mail.from, mail.to, apply.clone());
        mail.node.send_unfiltered(mail.from, mail.to, *creation);
        return Vanishes;
    }
    Passes
}
