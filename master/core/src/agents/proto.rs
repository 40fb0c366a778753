//! Conversion of agents for the operator API.

use messages::v1::master::response::get_agents;

use super::Agent;
use crate::registry::time_info;

impl Agent {
    /// Returns the agent as in AGENT_ADDED. GET_AGENTS adds the offered resources.
    pub fn to_proto(&self) -> get_agents::Agent {
        get_agents::Agent {
            agent_info: self.to_info(),
            active: self.is_active(),
            deactivated: Some(self.deactivation.is_some()),
            version: self.version.to_string(),
            pid: Some(self.pid.to_string()),
            registered_time: Some(time_info(self.registered)),
            reregistered_time: self.reregistered.map(time_info),
            total_resources: self.total.to_proto_endpoint(),
            allocated_resources: self.total_used().to_proto_endpoint(),
            offered_resources: Vec::new(),
            capabilities: self.capabilities.to_proto(),
            resource_providers: Vec::new(),
            drain_info: self.deactivation.and_then(|it| it.drain),
            estimated_drain_start_time: self.drain_started.map(time_info),
        }
    }
}
