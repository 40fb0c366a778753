use messages::internal::UpdateSlaveMessage;
use messages::protocol::AgentToMaster;
use messages::v1;
use messages::v1::resource::RevocableInfo;
use model::{Resources, Role};

use crate::allocator::messages::{Input as ToAllocator, Offered, Offers};
use crate::input::Input;
use crate::testing::*;

fn revocable(cpus: f64) -> Vec<v1::Resource> {
    let mut resources = resources_of(&format!("cpus:{cpus}")).to_proto();
    resources[0].revocable = Some(RevocableInfo {});
    resources
}

#[test]
fn new_oversubscribed_resources_replace_the_old_ones_and_their_offers() {
    let mut world = World::new();
    let agent = world.agent(1, "cpus:4;mem:1024");
    let (framework, _) = world.framework();
    let update = |cpus| UpdateSlaveMessage {
        slave_id: agent.to_proto(),
        update_oversubscribed_resources: Some(true),
        oversubscribed_resources: revocable(cpus),
        ..Default::default()
    };
    let effects = world.agent_says(1, AgentToMaster::Update(update(2.0)));
    assert!(matches!(
        to_allocator(&effects)[..],
        [ToAllocator::UpdateAgent(_)]
    ));
    let total = |world: &World| world.master.snapshot().agents.total().cpus().to_f64();
    assert_eq!(total(&world), 6.0);
    let role = Role::any();
    let offered = Offered {
        framework_id: framework.clone(),
        agent_id: agent.clone(),
        resources: Resources::from_proto(&revocable(1.0))
            .unwrap()
            .allocated(&role),
        role,
    };
    world.handle(Input::Offers(Offers {
        offers: vec![offered],
    }));
    let plain = world.offer(&framework, &agent, "cpus:1");
    let effects = world.agent_says(1, AgentToMaster::Update(update(1.0)));
    assert_eq!(
        events(&effects)
            .filter(|event| event.rescind.is_some())
            .count(),
        1
    );
    assert_eq!(total(&world), 5.0);
    assert!(
        world
            .master
            .snapshot()
            .offers
            .get(&plain.id.value)
            .is_some()
    );
    world.check_books();
    // An update without changes has no effect.
    assert_eq!(world.agent_says(1, AgentToMaster::Update(update(1.0))), []);
}

#[test]
fn an_agent_is_not_offered_while_its_machine_shuts_down() {
    let mut world = World::new();
    let (agent, framework) = (world.current_agent(), world.database());
    let total = world.total(&agent);
    let update = |shutting_down| {
        AgentToMaster::Update(UpdateSlaveMessage {
            slave_id: agent.to_proto(),
            shutting_down,
            ..Default::default()
        })
    };
    assert!(
        world
            .offer_to_database(&framework, &agent, &total)
            .is_some()
    );
    let effects = world.agent_says(1, update(Some(true)));
    assert!(events(&effects).any(|event| event.rescind.is_some()));
    assert_eq!(world.offer_to_database(&framework, &agent, &total), None);

    world.agent_says(1, update(None));
    assert!(
        world
            .offer_to_database(&framework, &agent, &total)
            .is_some()
    );
}
