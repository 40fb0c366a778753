//! Bugs of the allocator, or of the master's messages to it.

use master_core::allocator::messages::{
    ActivateAgent, ActivateFramework, AddAgent, Offers, RecoverResources, ReviveOffers,
};

use crate::seams::Fate::{self, Passes, Vanishes};
use crate::seams::{Memory, Seam};

/// Never frees some resources.
pub fn leaks_an_allocation(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    match seam {
        Seam::Message(_, message) if message.is::<RecoverResources>() && memory.strikes(30) => {
            Vanishes
        }
        _ => Passes,
    }
}

/// Ignores some filters.
pub fn forgets_a_filter(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && let Some(message) = message.downcast_mut::<RecoverResources>()
        && memory.strikes(3)
    {
        message.refuse = None;
    }
    Passes
}

/// Frees some resources twice.
pub fn recovers_twice(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    if let Seam::Message(mail, message) = seam
        && let Some(message) = message.downcast_ref::<RecoverResources>()
        && memory.strikes(10)
    {
        mail.node
            .send_local_unfiltered(mail.from, mail.to, message.clone());
    }
    Passes
}

/// Loses some offers between the allocator and the master.
pub fn loses_offers(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    match seam {
        Seam::Message(_, message) if message.is::<Offers>() && memory.strikes(30) => Vanishes,
        _ => Passes,
    }
}

/// Delivers some offers to the master twice.
pub fn offers_twice(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    if let Seam::Message(mail, message) = seam
        && let Some(message) = message.downcast_ref::<Offers>()
        && memory.strikes(10)
    {
        mail.node
            .send_local_unfiltered(mail.from, mail.to, message.clone());
    }
    Passes
}

/// Treats a reregistered agent as if it had no tasks.
pub fn forgets_what_a_returning_agent_runs(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && let Some(message) = message.downcast_mut::<AddAgent>()
    {
        message.used.clear();
    }
    Passes
}

/// Keeps filters after a REVIVE call.
pub fn forgets_a_revival(seam: Seam<'_>, _: &mut Memory) -> Fate {
    match seam {
        Seam::Message(_, message) if message.is::<ReviveOffers>() => Vanishes,
        _ => Passes,
    }
}

/// Makes no offers to some frameworks that reconnect.
pub fn forgets_to_activate_a_framework(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    match seam {
        Seam::Message(_, message) if message.is::<ActivateFramework>() && memory.strikes(2) => {
            Vanishes
        }
        _ => Passes,
    }
}

/// Makes no offers for agents that reconnect.
pub fn forgets_to_activate_an_agent(seam: Seam<'_>, _: &mut Memory) -> Fate {
    match seam {
        Seam::Message(_, message) if message.is::<ActivateAgent>() => Vanishes,
        _ => Passes,
    }
}

/// Repeats a REVIVE call to the allocator thousands of times.
pub fn is_flooded(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Message(mail, message) = seam
        && let Some(message) = message.downcast_ref::<ReviveOffers>()
    {
        for _ in 0..2_000 {
            mail.node
                .send_local_unfiltered(mail.from, mail.to, message.clone());
        }
    }
    Passes
}
