//! Capabilities of agents.

use messages::v1::{self, agent_info::capability::Type};
use model::abilities::Ability;

/// A set of agent capabilities.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct AgentCapabilities(u32);

impl AgentCapabilities {
    /// Reads the capabilities from a message. Ignores unknown ones.
    pub fn from_proto(list: &[v1::agent_info::Capability]) -> Self {
        Self(
            list.iter()
                .fold(0, |set, it| set | bit(it.r#type.unwrap_or_default())),
        )
    }

    /// Returns whether the agent has a capability.
    pub fn has(self, capability: Type) -> bool {
        self.0 & bit(capability.into()) != 0
    }

    /// Returns whether the agent ends a drain without the acknowledgements of batches.
    pub fn drains_without_batches(self) -> bool {
        self.0 & bit(model::batch::DRAIN_CAPABILITY) != 0
    }

    /// Returns the capabilities in the order of their numbers.
    pub fn iter(self) -> impl Iterator<Item = Type> {
        (1..32).filter_map(move |number| {
            let capability = Type::try_from(number).ok()?;
            self.has(capability).then_some(capability)
        })
    }

    /// Returns the abilities that the agent says it lacks.
    pub fn missing_abilities(self) -> impl Iterator<Item = Ability> {
        let all = Ability::ALL.into_iter();
        all.filter(move |it| self.0 & bit(*it as i32) != 0)
    }

    /// Returns the capabilities for a message.
    pub fn to_proto(self) -> Vec<v1::agent_info::Capability> {
        self.iter()
            .map(|it| v1::agent_info::Capability {
                r#type: Some(it.into()),
            })
            .collect()
    }
}

/// Returns the bit of a capability's number, or 0 for UNKNOWN (0) and numbers out of range.
fn bit(number: i32) -> u32 {
    match u32::try_from(number) {
        Ok(number @ 1..32) => 1 << number,
        _ => 0,
    }
}
