use std::net::IpAddr;

use messages::internal::{
    AuthenticateMessage, AuthenticationStepMessage, PongSlaveMessage, RegisterSlaveMessage,
    ReregisterSlaveMessage, StatusUpdateMessage,
};
use messages::protocol::{AgentToMaster, AuthenticatorToClient, ClientToAuthenticator};
use messages::v1::scheduler::{Call, call::Subscribe};

use crate::Config;
use crate::effect::Effect;
use crate::input::Input;
use crate::registry::Registry;
use crate::testing::*;

fn at(last: u8) -> Option<IpAddr> {
    Some(IpAddr::from([10, 0, 0, last]))
}

fn send(world: &mut World, message: ClientToAuthenticator) -> Effect {
    let (from, peer) = ("login@10.0.0.1:4000".parse().unwrap(), at(1));
    world
        .handle(Input::Login {
            from,
            peer,
            message,
        })
        .remove(0)
}

fn start(world: &mut World, pid: String) -> Effect {
    send(
        world,
        ClientToAuthenticator::Authenticate(AuthenticateMessage { pid }),
    )
}

/// Returns a master that demands logins, after the pid of agent 1 has tried one with this result.
fn after_login(principal: Result<&str, &str>) -> World {
    let config = Config {
        authenticate_agents: true,
        authenticate_frameworks: true,
        ..Config::default()
    };
    let mut world = World::unrecovered(config, Registry::default());
    start(&mut world, agent_pid(1).to_string());
    let step = ClientToAuthenticator::Step(AuthenticationStepMessage::default());
    let Effect::CheckSecret { login, peer, .. } = send(&mut world, step) else {
        panic!("no check")
    };
    let principal = principal.map(str::to_owned).map_err(str::to_owned);
    world.handle(Input::SecretChecked {
        login,
        peer,
        principal,
    });
    world
}

fn admits_agent(world: &mut World, peer: Option<IpAddr>) -> bool {
    let input = Input::Agent {
        from: agent_pid(1),
        message: Box::new(AgentToMaster::Pong(PongSlaveMessage {})),
    };
    world.master.admit(input, peer, &mut Vec::new()).is_some()
}

/// Returns the principal in a driver's subscription, if it is admitted.
fn subscribes_as(world: &mut World, principal: Option<&str>) -> Option<String> {
    let mut subscribe = Subscribe::default();
    subscribe.framework_info.principal = principal.map(str::to_owned);
    let call = Box::new(Call {
        subscribe: Some(subscribe),
        ..Call::default()
    });
    let (from, force) = (agent_pid(1), false);
    match world.master.admit(
        Input::DriverCall { from, force, call },
        at(1),
        &mut Vec::new(),
    )? {
        Input::DriverCall { call, .. } => call.subscribe?.framework_info.principal,
        _ => None,
    }
}

#[test]
fn clients_log_in_for_their_own_machine() {
    let mut is_refused = {
        let mut world = World::new();
        move |pid: &str| match start(&mut world, pid.to_owned()) {
            Effect::Login { message, .. } => matches!(message, AuthenticatorToClient::Error(_)),
            other => panic!("{other:?}"),
        }
    };
    assert!(!is_refused("scheduler@10.0.0.1:5000"));
    assert!(is_refused("scheduler@10.0.0.2:4000"));
}

/// Otherwise a task that guesses the pid of its agent could register as a framework of the agent's principal.
#[test]
fn clients_keep_their_address_and_kind_until_they_disconnect() {
    assert!(!admits_agent(&mut after_login(Err("agents")), at(1)));
    let mut world = after_login(Ok("agents"));
    assert!(!admits_agent(&mut world, at(2)));
    assert!(admits_agent(&mut world, at(1)));
    assert_eq!(subscribes_as(&mut world, None), None);
    world.handle(Input::Exited(agent_pid(1)));
    assert!(!admits_agent(&mut world, at(1)));
}

#[test]
fn a_framework_has_the_principal_of_its_login() {
    let mut world = after_login(Ok("ann"));
    assert_eq!(subscribes_as(&mut world, None).as_deref(), Some("ann"));
    assert_eq!(subscribes_as(&mut world, Some("bob")), None);
}

#[test]
fn the_acls_decide_which_agents_register() {
    let acls =
        r#"{"register_agents": [{"principals": {"type": "NONE"}, "agents": {"type": "ANY"}}]}"#;
    let returns = AgentToMaster::Reregister(report(1, &"a".into(), "cpus:1"));
    assert_eq!(World::with_acls(acls).agent_says(1, returns), []);
}

#[test]
fn a_login_must_be_finished_in_time() {
    let mut world = World::new();
    start(&mut world, agent_pid(1).to_string());
    world.now += world.master.config.login_timeout;
    let step = ClientToAuthenticator::Step(AuthenticationStepMessage::default());
    assert!(matches!(
        send(&mut world, step),
        Effect::Login {
            message: AuthenticatorToClient::Error(_),
            ..
        }
    ));
}

#[test]
fn with_certificates_an_agent_speaks_only_for_itself() {
    let config = Config {
        authenticate_agents: true,
        certifies_agents: true,
        ..Config::default()
    };
    let mut world = World::unrecovered(config, Registry::default());
    let id = world.master.next_agent_id(at(1).unwrap()).to_proto();
    let mut admits = |sender: &str, message: &AgentToMaster| {
        let input = agent_input(sender.parse().unwrap(), message.clone());
        world.master.admit(input, at(1), &mut Vec::new()).is_some()
    };
    let mut update = StatusUpdateMessage::default();
    update.update.slave_id = Some(id.clone());
    let mut returning = ReregisterSlaveMessage::default();
    returning.slave.id = Some(id);
    let mut new = RegisterSlaveMessage::default();
    new.slave.hostname = "10.0.0.1".to_owned();
    for message in [
        AgentToMaster::StatusUpdate(update),
        AgentToMaster::Reregister(returning),
        AgentToMaster::Register(new),
    ] {
        assert!(admits("slave(1)@10.0.0.1:5051", &message));
        assert!(!admits("slave(1)@10.0.0.2:5051", &message), "{message:?}");
    }
}
