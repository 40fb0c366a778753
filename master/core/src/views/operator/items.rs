//! Items of the lists in large responses.

use messages::v1;
use messages::v1::master::response::{get_agents, get_executors, get_frameworks};
use model::ids::FrameworkId;
use model::secrets::Secrets as _;

use crate::frameworks::Framework;
use crate::handle::url_of;
use crate::offers::Offer;
use crate::snapshot::Snapshot;
use crate::task::Task;
use crate::views::output::Items;

pub(super) fn tasks(snapshot: &Snapshot) -> Items<'_, &Task> {
    let frameworks = snapshot.all_frameworks();
    let tasks = frameworks.flat_map(|it| it.tasks().values());
    Box::new(tasks.map(|task| &**task))
}

pub(super) fn unreachable_tasks(snapshot: &Snapshot) -> Items<'_, &Task> {
    let frameworks = snapshot.all_frameworks();
    let tasks = frameworks.flat_map(|it| it.unreachable_tasks().values());
    Box::new(tasks.map(|task| &**task))
}

pub(super) fn completed_tasks(snapshot: &Snapshot) -> Items<'_, &Task> {
    let frameworks = snapshot.all_frameworks();
    let tasks = frameworks.flat_map(Framework::completed_tasks);
    Box::new(tasks.map(|task| &**task))
}

pub(super) fn executors(snapshot: &Snapshot) -> Items<'_, get_executors::Executor> {
    let frameworks = snapshot.all_frameworks();
    let executors = frameworks.flat_map(|it| it.executors().values());
    Box::new(executors.map(|executor| get_executors::Executor {
        executor_info: executor.info().without_secrets(),
        agent_id: executor.agent().to_proto(),
    }))
}

pub(super) fn frameworks(snapshot: &Snapshot) -> Items<'_, get_frameworks::Framework> {
    let frameworks = snapshot.frameworks.registered().values();
    Box::new(frameworks.map(|it| framework(snapshot, it)))
}

pub(super) fn completed_frameworks(snapshot: &Snapshot) -> Items<'_, get_frameworks::Framework> {
    let frameworks = snapshot.frameworks.completed().values();
    Box::new(frameworks.map(|it| framework(snapshot, it)))
}

pub(super) fn agents(snapshot: &Snapshot) -> Items<'_, get_agents::Agent> {
    let agents = snapshot.agents.registered().values();
    Box::new(agents.map(|agent| get_agents::Agent {
        offered_resources: snapshot.offered_on(agent).to_proto_endpoint(),
        ..agent.to_proto()
    }))
}

pub(super) fn recovered_agents(snapshot: &Snapshot) -> Items<'_, v1::AgentInfo> {
    let agents = snapshot.agents.recovered().iter();
    Box::new(agents.map(|(id, info)| v1::AgentInfo {
        id: Some(id.to_proto()),
        ..(**info).clone()
    }))
}

fn framework(snapshot: &Snapshot, framework: &Framework) -> get_frameworks::Framework {
    let offers = snapshot.offers_to(framework);
    get_frameworks::Framework {
        offers: offers
            .filter_map(|it| offer(snapshot, it, framework.id()))
            .collect(),
        inverse_offers: snapshot
            .inverse_offers
            .to(framework.id())
            .cloned()
            .collect(),
        allocated_resources: snapshot.used_by(framework).to_proto_endpoint(),
        offered_resources: snapshot.offered_to(framework).to_proto_endpoint(),
        ..framework.to_proto()
    }
}

fn offer(snapshot: &Snapshot, offer: &Offer, framework: &FrameworkId) -> Option<v1::Offer> {
    let agent = snapshot.agents.get(offer.agent())?;
    Some(v1::Offer {
        id: offer.id().to_proto(),
        framework_id: framework.to_proto(),
        agent_id: offer.agent().to_proto(),
        hostname: agent.hostname().to_owned(),
        url: Some(url_of(agent)),
        domain: agent.info().domain().cloned(),
        resources: offer.resources().to_proto(),
        attributes: agent.info().attributes().to_vec(),
        executor_ids: agent
            .executors_of(framework)
            .map(|id| id.to_proto())
            .collect(),
        unavailability: agent.unavailability(),
        allocation_info: Some(v1::resource::AllocationInfo {
            role: Some(offer.role().to_string()),
        }),
    })
}
