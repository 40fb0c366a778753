//! The exceptions to the runtime's promises that `tests/sim/known-failures.json` lists. Each test states the promise, and
//! is expected to fail.

use std::future::pending;
use std::net::SocketAddr;
use std::time::Duration;

use runtime::{Actor, Context, Declaration, Node, NodeConfig, Pid, Placement, Request, World};
use serde::{Deserialize, Serialize};
use tokio::io::copy_bidirectional;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::sleep;
use turmoil::Sim;
use turmoil::net::{TcpListener, TcpStream};

const PORT: u16 = 5050;
const LATENCY: Duration = Duration::from_millis(100);

/// Asks for a note, and then a response.
#[derive(Serialize, Deserialize)]
struct Subscribe;
#[derive(Serialize, Deserialize)]
struct Note;
#[derive(Serialize, Deserialize)]
struct Stop;

runtime::message!(
    Subscribe = "test.Subscribe",
    Note = "test.Note",
    Stop = "test.Stop"
);

impl Request for Subscribe {
    type Response = u64;
}

/// Reports the notes and exits that it gets.
struct Peer(UnboundedSender<&'static str>);

impl Actor for Peer {
    const KIND: &'static str = "peer";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on_request("Publishes.", |_, from, Subscribe, context| {
            context.send(from, Note);
            0
        });
        declaration.on("Reports.", |peer, _, Note, _| _ = peer.0.send("note"));
        declaration.on("Stops.", |_, _, Stop, context| context.stop());
    }

    fn exited(&mut self, _: &Pid, _: &mut Context<'_, Self>) {
        let _ = self.0.send("exit");
    }
}

fn address(host: &str, port: u16) -> SocketAddr {
    (turmoil::lookup(host), port).into()
}

fn server() -> Pid {
    Pid::new("server", address("server", PORT))
}

async fn node(seed: u64, advertised: SocketAddr) -> Node {
    let mut config = NodeConfig::new(([0, 0, 0, 0], PORT).into());
    config.advertise = Some(advertised);
    config.world = World::simulated(seed, Duration::from_secs(1_795_000_000));
    Node::start(config).await.unwrap()
}

/// Starts a simulation with a server. Another actor takes the server's name a millisecond after its end.
fn with_server(seen: UnboundedSender<&'static str>) -> Sim<'static> {
    let mut simulation = turmoil::Builder::new()
        .rng_seed(1)
        .min_message_latency(LATENCY)
        .max_message_latency(LATENCY)
        .simulation_duration(Duration::from_mins(1))
        .build();
    simulation.host("server", move || {
        let seen = seen.clone();
        async move {
            let node = node(1, server().address).await;
            loop {
                let actor = node.spawn("server", Peer(seen.clone()), Placement::Here)?;
                actor.ended().await;
                sleep(Duration::from_millis(1)).await;
            }
        }
    });
    simulation
}

/// Links to the server, subscribes some seconds later, and checks the order of the note and the response.
fn check_order(mut simulation: Sim<'_>, advertised_port: u16) {
    let (seen, mut events) = unbounded_channel();
    simulation.client("client", async move {
        let node = node(2, address("client", advertised_port)).await;
        let client = node.spawn("client", Peer(seen), Placement::Here)?;
        client.call(|_, context| context.link(&server()));
        if advertised_port != PORT {
            tokio::spawn(forward_all_but_the_first(advertised_port));
        }
        sleep(Duration::from_secs(5)).await;
        client.call(|_, context| {
            let timeout = Duration::from_secs(30);
            context.ask(&server(), Subscribe, timeout, |peer, response, _| {
                let _ = peer.0.send(response.map_or("error", |_| "response"));
            });
        });
        let order = [events.recv().await.unwrap(), events.recv().await.unwrap()];
        assert_ne!(order, ["response", "note"], "the response is early");
        assert_eq!(order, ["note", "response"]);
        Ok(())
    });
    simulation.run().unwrap();
}

/// Forwards a port to the client's node. The first connection, which asks for a confirmation, gets no answer.
async fn forward_all_but_the_first(port: u16) {
    let listener = TcpListener::bind(("0.0.0.0", port)).await.unwrap();
    let _confirmation = listener.accept().await.unwrap();
    let (mut outside, _) = listener.accept().await.unwrap();
    let mut inside = TcpStream::connect(("client", PORT)).await.unwrap();
    let _ = copy_bidirectional(&mut outside, &mut inside).await;
}

#[test]
#[should_panic(expected = "the response is early")]
fn a_response_keeps_its_place_when_the_confirmation_of_its_connection_is_late() {
    check_order(with_server(unbounded_channel().0), PORT + 1);
}

#[test]
#[should_panic(expected = "the response is early")]
fn a_response_keeps_its_place_when_another_node_claims_the_askers_address() {
    let mut simulation = with_server(unbounded_channel().0);
    simulation.host("impostor", || async {
        sleep(Duration::from_secs(2)).await;
        let node = node(3, address("client", PORT)).await;
        let impostor = node.spawn("client", Peer(unbounded_channel().0), Placement::Here)?;
        impostor.call(|_, context| context.link(&server()));
        pending().await
    });
    check_order(simulation, PORT);
}

#[test]
#[should_panic(expected = "the exit is late")]
fn a_link_ends_before_a_message_reaches_the_next_actor_of_that_name() {
    let (seen, mut events) = unbounded_channel();
    let mut simulation = with_server(seen.clone());
    simulation.client("client", async move {
        let node = node(2, address("client", PORT)).await;
        let client = node.spawn("client", Peer(seen), Placement::Here)?;
        client.call(|_, context| context.link(&server()));
        sleep(Duration::from_secs(5)).await;
        client.call(|_, context| {
            context.send(&server(), Stop);
            // The first note is lost with the actor.
            context.send(&server(), Note);
            context.after(LATENCY / 2, |_, context| context.send(&server(), Note));
        });
        assert_eq!(events.recv().await, Some("exit"), "the exit is late");
        Ok(())
    });
    simulation.run().unwrap();
}
