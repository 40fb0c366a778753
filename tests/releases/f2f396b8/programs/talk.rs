//! The server and the client of `../../e5749981/programs/talk.rs`, on the crate `runtime-actors` of f2f396b8.

use std::time::Duration;

use runtime_actors::{Actor, Context, Declaration, Node, NodeConfig, Pid, Placement};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct Double(u64);
#[derive(Serialize, Deserialize)]
struct Doubled(u64);
#[derive(Serialize, Deserialize)]
struct Subscribe;
#[derive(Serialize, Deserialize)]
struct Number(u64);

runtime_actors::message!(
    Double = "talk.Double",
    Doubled = "talk.Doubled",
    Subscribe = "talk.Subscribe",
    Number = "talk.Number",
);

struct Server;

impl Actor for Server {
    const KIND: &'static str = "server";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("Doubles.", |_, from, Double(number), context| {
            context.send(from, Doubled(2 * number));
        });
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
        declaration.on("The response.", |_, from, Doubled(number), context| {
            println!("the response is {number}");
            context.send(from, Subscribe);
        });
        declaration.on("The next number.", |client, _, Number(number), _| {
            assert_eq!(number, client.next, "there is a gap");
            println!("got number {number}.");
            client.next += 1;
        });
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        context.link(&self.server);
        context.send(&self.server, Double(21));
    }

    fn exited(&mut self, peer: &Pid, _: &mut Context<'_, Self>) {
        println!("{} can't be reached", peer.id);
        std::process::exit(0);
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    runtime_actors::run(async {
        let node = Node::start(NodeConfig::new(arguments[1].parse()?))?;
        if let Some(server) = arguments.get(2) {
            let (server, next) = (server.parse()?, 0);
            node.spawn("client", Client { server, next }, Placement::Here)?;
        } else {
            println!("{}", node.spawn("server", Server, Placement::Here)?.pid());
        }
        std::future::pending().await
    })
}
