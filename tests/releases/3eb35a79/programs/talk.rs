//! A server and its client, on the runtime of e5749981 without its default features.
//!
//! `talk ADDRESS` serves. `talk ADDRESS SERVER` links, asks and subscribes, and prints what it gets. With the address
//! `none`, it has no port. `SILENCE_SECONDS` sets `Limits::peer_silence`.

use std::time::Duration;

use runtime::{
    Actor, Context, Declaration, ExitReason, Node, NodeConfig, Pid, Placement, Request, Restarts,
    World,
};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct Double(u64);
#[derive(Serialize, Deserialize)]
struct Doubled(u64);
#[derive(Serialize, Deserialize)]
struct Subscribe;
#[derive(Serialize, Deserialize)]
struct Number(u64);

runtime::message!(
    Double = "talk.Double",
    Doubled = "talk.Doubled",
    Subscribe = "talk.Subscribe",
    Number = "talk.Number",
);

impl Request for Double {
    type Response = Doubled;
}

struct Server;

impl Actor for Server {
    const KIND: &'static str = "server";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on_request("Doubles.", |_, _, Double(number), _| Doubled(2 * number));
        declaration.on("Counts.", |_, from, Subscribe, context| {
            publish(from.clone(), 0, context);
        });
    }
}

fn publish(to: Pid, number: u64, context: &mut Context<'_, Server>) {
    context.send(&to, Number(number));
    let next = move |_: &mut Server, context: &mut Context<'_, _>| publish(to, number + 1, context);
    context.after(Duration::from_millis(20), next);
}

struct Client {
    server: Pid,
    next: u64,
}

impl Actor for Client {
    const KIND: &'static str = "client";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("The next number.", |client, _, Number(number), _| {
            assert_eq!(number, client.next, "there is a gap");
            println!("got number {number}.");
            client.next += 1;
        });
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        context.link(&Pid::new("nobody", self.server.address));
        let timeout = Duration::from_secs(60);
        context.ask(
            &self.server,
            Double(21),
            timeout,
            |client, response, context| {
                println!("the response is {}", response.unwrap().0);
                context.link(&client.server);
                context.send(&client.server, Subscribe);
            },
        );
    }

    fn exited_with(&mut self, peer: &Pid, reason: ExitReason, context: &mut Context<'_, Self>) {
        println!("{} {reason}", peer.id);
        if *peer == self.server {
            context.stop();
        }
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    runtime::run(async {
        let node = if arguments[1] == "none" {
            Node::offline(World::Real)
        } else {
            let mut config = NodeConfig::new(arguments[1].parse()?);
            if let Ok(seconds) = std::env::var("SILENCE_SECONDS") {
                config.limits.peer_silence = Duration::from_secs(seconds.parse()?);
            }
            Node::start(config).await?
        };
        let reason = if let Some(server) = arguments.get(2) {
            let (server, next) = (node.resolve(server).await?, 0);
            let client = node.spawn("client", Client { server, next }, Placement::Here)?;
            client.ended().await
        } else {
            let server =
                node.supervise("server", || Server, Placement::Here, Restarts::default())?;
            println!("{}", server.pid());
            server.ended().await
        };
        assert_eq!(reason, ExitReason::Stopped);
        Ok(())
    })
}
