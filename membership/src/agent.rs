//! The actor on a machine that is no server. It has no port.

use membership_core::agent::{Agent, Effect, Input};
use runtime::{Actor, Context, Declaration, Placement};

use crate::Result;
use crate::api::Servers;
use crate::host::{Host, TICK_INTERVAL};
use crate::machine::Machine;
use crate::protocol::Receipt;

struct Follower {
    core: Agent,
    servers: Servers,
    host: Box<dyn Host>,
}

/// Starts to follow the servers, on the node of their client.
pub fn start(
    machine: Machine,
    receipt: Receipt,
    servers: Servers,
    host: Box<dyn Host>,
) -> Result<()> {
    let (core, node) = (Agent::new(machine, receipt), servers.node().clone());
    node.spawn(
        "membership",
        Follower {
            core,
            servers,
            host,
        },
        Placement::Here,
    )?;
    Ok(())
}

impl Actor for Follower {
    const KIND: &'static str = "membership";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.tick(context);
    }
}

impl Follower {
    fn tick(&mut self, context: &mut Context<'_, Self>) {
        self.feed(Input::Tick(self.host.local_state()), context);
        context.after(TICK_INTERVAL, Self::tick);
    }

    fn feed(&mut self, input: Input, context: &mut Context<'_, Self>) {
        let mut effects = Vec::new();
        context.with_env(|env| self.core.handle(input, env, &mut effects));
        for effect in effects {
            match effect {
                Effect::Call(address, call) => {
                    let server = self.servers.at(&[address]);
                    let grant =
                        async move { server.call(&call).await.map_err(|it| it.to_string()) };
                    context.run(grant, |actor, it, context| {
                        actor.feed(Input::Responded(it), context)
                    });
                }
                Effect::Apply(update) => {
                    context.run(self.host.apply(*update), |actor, it, context| {
                        actor.feed(Input::Applied(it), context)
                    });
                }
            }
        }
    }
}
