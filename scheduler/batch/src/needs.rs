//! The things that a plan tells its framework: what to run, and how far it is.

use messages::v1::offer_filters::{MinAllocatableResources, ResourceQuantities};
use messages::v1::{
    CommandInfo, FrameworkInfo, Offer, OfferFilters, Resource, TaskId, TaskInfo, value,
};
use model::batch::Progress;
use model::resources::advice;
use model::{Resources, Role};
use serde::{Deserialize, Serialize};

/// The progress of a batch, in numbers of commands.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tally {
    /// All of them.
    pub total: usize,
    /// Those with a result.
    pub done: usize,
    /// Those whose result is a failure.
    pub failed: usize,
    /// Those with a task.
    pub running: usize,
}

impl Tally {
    /// Returns the numbers that a framework publishes.
    pub const fn progress(self) -> Progress {
        Progress {
            done: self.done.saturating_sub(self.failed),
            running: self.running,
            waiting: self.total.saturating_sub(self.done + self.running),
            failed: self.failed,
        }
    }
}

/// A command to run as a task.
#[derive(Debug, Clone, PartialEq)]
pub struct Run {
    /// Name of the command, service or job that it belongs to.
    pub name: String,
    /// Shell command.
    pub command: String,
    /// Required resources.
    pub needs: Needs,
}

impl Run {
    /// Returns its task, with resources of an offer.
    pub fn into_task(self, id: String, offer: &Offer, resources: Vec<Resource>) -> TaskInfo {
        TaskInfo {
            name: self.name,
            task_id: TaskId { value: id },
            agent_id: offer.agent_id.clone(),
            resources,
            command: Some(CommandInfo {
                value: Some(self.command),
                ..CommandInfo::default()
            }),
            ..TaskInfo::default()
        }
    }
}

/// Required resources of a task, written as `cpus:0.5;mem:64`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Needs {
    text: String,
    resources: Resources,
}

impl Needs {
    /// Returns the resources as the user wrote them.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the resources.
    pub fn resources(&self) -> &Resources {
        &self.resources
    }
}

/// Asks the master for no offers without CPUs. Until they are declined, their memory and disk would count as the
/// batch's share, and cost it its turn.
pub fn refuse_offers_without_cpus(info: &mut FrameworkInfo, role: &Role) {
    let any_cpus = ResourceQuantities {
        quantities: [("cpus".to_owned(), value::Scalar { value: 0.001 })].into(),
    };
    let filters = OfferFilters {
        min_allocatable_resources: Some(MinAllocatableResources {
            quantities: vec![any_cpus],
        }),
    };
    info.offer_filters.insert(role.to_string(), filters);
}

impl TryFrom<String> for Needs {
    type Error = String;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let failed = |reason: String| format!("Failed to parse resources '{text}': {reason}");
        if let Some(advice) = advice(&text) {
            return Err(failed(advice));
        }
        let resources = Resources::parse(&text, &Role::any());
        let resources = resources.map_err(|error| failed(error.to_string()))?;
        Ok(Self { text, resources })
    }
}

impl From<Needs> for String {
    fn from(needs: Needs) -> Self {
        needs.text
    }
}

impl Default for Needs {
    /// Returns a tenth of a CPU and 32 MB.
    fn default() -> Self {
        let text = "cpus:0.1;mem:32".to_owned();
        let resources = Resources::parse(&text, &Role::any()).unwrap_or_default();
        Self { text, resources }
    }
}
