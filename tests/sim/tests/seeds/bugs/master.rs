//! Bugs of a master towards agents and frameworks.

use master::registrar::messages::Apply;
use master_core::registry::Operation;
use messages::internal::{
    KillTaskMessage, PingSlaveMessage, PongSlaveMessage, RunTaskMessage, ShutdownFrameworkMessage,
    ShutdownMessage, StatusUpdateAcknowledgementMessage, StatusUpdateMessage,
};
use messages::v1::{Offer, TaskState, TaskStatus};
use model::task_state::TaskStateExt as _;
use runtime::Pid;

use crate::seams::Fate::{self, Passes, Vanishes};
use crate::seams::{Memory, Seam};

/// Never forwards the acknowledgements of some updates to agents.
pub fn drops_an_acknowledgement(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && let Some(message) = message.downcast_ref::<StatusUpdateAcknowledgementMessage>()
        && memory.picks(&message.uuid, 8)
    {
        return Vanishes;
    }
    Passes
}

/// Acknowledges some updates immediately, without waiting for the framework.
pub fn acknowledges_by_itself(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    if let Seam::Message(mail, message) = seam
        && let Some(message) = message.downcast_ref::<StatusUpdateMessage>()
        && memory.picks(&message.update.uuid, 8)
    {
        acknowledge(mail.node, mail.to, mail.from, message);
    }
    Passes
}

/// Sends an acknowledgement for an update to its agent.
pub fn acknowledge(node: &runtime::Node, master: &Pid, agent: &Pid, message: &StatusUpdateMessage) {
    let update = &message.update;
    let (Some(slave_id), Some(uuid)) = (&update.slave_id, &update.uuid) else {
        return;
    };
    let acknowledgement = StatusUpdateAcknowledgementMessage {
        slave_id: slave_id.clone(),
        framework_id: update.framework_id.clone(),
        task_id: update.status.task_id.clone(),
        uuid: uuid.clone(),
    };
    node.send_unfiltered(master, agent, acknowledgement);
}

/// Never forwards the kills of some tasks.
pub fn forgets_a_kill(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && let Some(message) = message.downcast_ref::<KillTaskMessage>()
        && memory.picks(&message.task_id.value, 2)
    {
        return Vanishes;
    }
    Passes
}

/// Never sends some accepted tasks to their agents.
pub fn forgets_a_launch(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && message.is::<RunTaskMessage>()
        && memory.strikes(20)
    {
        return Vanishes;
    }
    Passes
}

/// Delivers some launches only after the next kill for the same agent.
pub fn overtakes_a_launch(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    let Seam::Message(mail, message) = seam else {
        return Passes;
    };
    let agent = mail.to.to_string();
    if let Some(launch) = message.downcast_ref::<RunTaskMessage>() {
        if memory.strikes(3) {
            memory.kept.insert(agent, Box::new(launch.clone()));
            return Vanishes;
        }
    } else if message.is::<KillTaskMessage>()
        && let Some(late) = memory.kept.remove(&agent)
        && let Ok(late) = late.downcast::<RunTaskMessage>()
    {
        mail.node.send_unfiltered(mail.from, mail.to, *late);
    }
    Passes
}

/// Treats every pinged agent as alive.
pub fn takes_the_dead_for_alive(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Message(mail, message) = seam
        && message.is::<PingSlaveMessage>()
    {
        mail.node
            .send_unfiltered(mail.to, mail.from, PongSlaveMessage {});
    }
    Passes
}

/// Never marks agents as unreachable.
pub fn forgets_to_mark_unreachable(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && let Some(Apply { operation, .. }) = message.downcast_ref()
        && matches!(operation, Operation::MarkUnreachable { .. })
    {
        return Vanishes;
    }
    Passes
}

/// Doesn't tell agents that a framework was removed.
pub fn lets_a_dead_frameworks_tasks_run(seam: Seam<'_>, _: &mut Memory) -> Fate {
    match seam {
        Seam::Message(_, message) if message.is::<ShutdownFrameworkMessage>() => Vanishes,
        _ => Passes,
    }
}

/// Rescinds some offers without notifying the framework.
pub fn skips_a_rescind(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    match seam {
        Seam::Rescind if memory.strikes(2) => Vanishes,
        _ => Passes,
    }
}

/// Sends some offers twice.
pub fn offers_twice(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    if let Seam::Offers(offers) = seam
        && memory.strikes(10)
    {
        offers.extend(offers.first().cloned());
    }
    Passes
}

/// Also sends some offers to another framework.
pub fn offers_to_two(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    if let Seam::Offers(offers) = seam
        && let Some(mine) = offers.first().cloned()
    {
        if let Some(other) = memory.kept.remove("offer")
            && let Ok(other) = other.downcast::<Offer>()
            && other.framework_id != mine.framework_id
        {
            offers.push(*other);
        }
        memory.kept.insert("offer".to_owned(), Box::new(mine));
    }
    Passes
}

/// Repeats the TASK_RUNNING update after the end of a task.
pub fn repeats_what_was_before_the_end(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    let Seam::Updates(updates) = seam else {
        return Passes;
    };
    let Some(update) = updates.first().cloned() else {
        return Passes;
    };
    let task = update.task_id.value.clone();
    if update.state() == TaskState::TaskRunning {
        memory.kept.insert(task, Box::new(update));
    } else if update.state().is_terminal()
        && let Some(before) = memory.kept.remove(&task)
        && let Ok(before) = before.downcast::<TaskStatus>()
    {
        updates.push(*before);
    }
    Passes
}

/// Doesn't tell agents marked as gone to shut down.
pub fn lets_the_gone_stay(seam: Seam<'_>, _: &mut Memory) -> Fate {
    match seam {
        Seam::Message(_, message) if message.is::<ShutdownMessage>() => Vanishes,
        _ => Passes,
    }
}

/// Doesn't store in the registry that an agent is gone.
pub fn forgets_who_is_gone(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && let Some(Apply { operation, .. }) = message.downcast_mut()
        && let Operation::MarkGone { agent, since } = operation
    {
        *operation = Operation::MarkUnreachable {
            agent: agent.clone(),
            since: *since,
        };
    }
    Passes
}

/// Doesn't store in the registry that a framework was removed.
pub fn forgets_who_was_removed(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && let Some(Apply { operation, .. }) = message.downcast_mut()
        && let Operation::RemoveFramework { framework, .. } = operation
    {
        *operation = Operation::ReconnectFramework {
            framework: framework.clone(),
        };
    }
    Passes
}

/// Omits the resource version from launches, so that the agent can't detect outdated ones.
pub fn forgets_the_version(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && let Some(message) = message.downcast_mut::<RunTaskMessage>()
    {
        message.resource_version_uuids.clear();
    }
    Passes
}

/// Sends an offer of the previous master after one of its successor.
pub fn offers_after_its_end(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    let Seam::Offers(offers) = seam else {
        return Passes;
    };
    let Some(offer) = offers.first().cloned() else {
        return Passes;
    };
    let Some((master, _)) = offer.id.value.rsplit_once("-O") else {
        return Passes;
    };
    let key = offer.framework_id.value.clone();
    let before = memory.kept.insert(key, Box::new(master.to_owned()));
    if let Some(before) = before
        && let Ok(before) = before.downcast::<String>()
        && *before != master
    {
        let mut late = offer.clone();
        late.id.value = format!("{before}-O1000000");
        offers.push(late);
    }
    Passes
}

/// Panics on some launches.
pub fn panics(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && message.is::<RunTaskMessage>()
        && memory.strikes(20)
    {
        panic!("planted");
    }
    Passes
}

/// Sends each ping hundreds of times, even to agents that don't read.
pub fn floods_its_agents(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Message(mail, message) = seam
        && let Some(ping) = message.downcast_ref::<PingSlaveMessage>()
    {
        for _ in 0..600 {
            mail.node.send_unfiltered(mail.from, mail.to, *ping);
        }
    }
    Passes
}
