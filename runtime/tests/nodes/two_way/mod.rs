//! Tests of connections that serve both ways, over real sockets.

mod addresses;
mod full_mailboxes;

use std::net::SocketAddr;
use std::time::Duration;

use chacha20::ChaCha20Rng;
use ed25519_compact::{KeyPair, Seed};
use rand::{Rng as _, SeedableRng as _};
use runtime::{
    Actor, AskError, Codec, Context, Declaration, ExitReason, Handle, Limits, Message, Node,
    NodeConfig, Pid, Placement, Refusal, Refused, Request, World,
};
use runtime_core::libprocess::Proof;
use runtime_core::libprocess::{self, Handshake, SWITCHED};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::yield_now;

const TIMEOUT: Duration = Duration::from_secs(60);
const MEGABYTE: usize = 1 << 20;

/// Asks for a text of this length.
#[derive(Serialize, Deserialize)]
struct Fetch(usize);
/// Asks to send a text to this actor.
#[derive(Serialize, Deserialize)]
struct Greet(Pid, String);
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Text(String);
/// Requests of other releases: an unknown one, one with another body, and one with another response.
#[derive(Serialize, Deserialize)]
struct Dance;
#[derive(Serialize, Deserialize)]
struct FetchByName(String);
#[derive(Serialize, Deserialize)]
struct FetchNumber(usize);
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Number(u64);
runtime::message!(
    Fetch = "test.Fetch",
    Greet = "test.Greet",
    Text = "test.Text",
    Dance = "test.Dance",
    FetchByName = "test.Fetch",
    FetchNumber = "test.Fetch",
    Number = "test.Text"
);

impl Request for Fetch {
    type Response = Text;
}

impl Request for Dance {
    type Response = Text;
}

impl Request for FetchByName {
    type Response = Text;
}

impl Request for FetchNumber {
    type Response = Number;
}

#[derive(Debug, PartialEq)]
enum Seen {
    Text(String),
    Refused(Pid, Refusal),
    Exit(ExitReason),
}

struct Clerk(mpsc::UnboundedSender<Seen>);

impl Actor for Clerk {
    const KIND: &'static str = "clerk";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on_request("Responds.", |_, _, Fetch(length), _| {
            Text("x".repeat(length))
        });
        declaration.on("Greets.", |_, _, Greet(to, text), context| {
            context.send(&to, Text(text));
        });
        declaration.on("Tells.", |clerk, _, Text(text), _| {
            let _ = clerk.0.send(Seen::Text(text));
        });
        declaration.on("Tells.", |clerk, from, refused: Refused, _| {
            let _ = clerk.0.send(Seen::Refused(from.clone(), refused.reason));
        });
    }

    fn exited_with(&mut self, _: &Pid, reason: ExitReason, _: &mut Context<'_, Self>) {
        let _ = self.0.send(Seen::Exit(reason));
    }
}

/// A node with one clerk.
struct Office {
    node: Node,
    clerk: Handle<Clerk>,
    pid: Pid,
    seen: mpsc::UnboundedReceiver<Seen>,
}

impl Office {
    fn on(node: Node) -> Self {
        let (sender, seen) = mpsc::unbounded_channel();
        let clerk = node.spawn("clerk", Clerk(sender), Placement::Here).unwrap();
        let pid = clerk.pid().clone();
        Self {
            node,
            clerk,
            pid,
            seen,
        }
    }

    async fn start(configure: impl FnOnce(&mut NodeConfig)) -> Self {
        let mut config = NodeConfig::new(([127, 0, 0, 1], 0).into());
        configure(&mut config);
        Self::on(Node::start(config).await.unwrap())
    }

    async fn next(&mut self) -> Seen {
        let next = tokio::time::timeout(TIMEOUT, self.seen.recv());
        next.await.unwrap().unwrap()
    }

    /// Has another clerk send a text to this one's pid.
    async fn is_greeted_by(&mut self, other: &Pid, text: &str) {
        let greet = Greet(self.pid.clone(), text.to_owned());
        self.node.send(&self.pid, other, greet);
        assert_eq!(self.next().await, Seen::Text(text.to_owned()));
    }

    async fn link(&self, to: &Pid) {
        let to = to.clone();
        self.clerk.ask(move |_, it| it.link(&to)).await.unwrap();
    }

    fn metric(&self, name: &str) -> f64 {
        self.node.metrics().snapshot()[&format!("runtime/{name}")]
    }
}

fn encode<M: Message>(from: &Pid, to: &Pid, message: M) -> Vec<u8> {
    let (mut body, mut encoded) = (Vec::new(), Vec::new());
    message.encode(Codec::Json, &mut body).unwrap();
    libprocess::encode(from, to, M::NAME, Codec::Json, &body, &mut encoded);
    encoded
}

/// Returns the handshake of a node without a port, with the proof of its key.
fn signed_handshake(dialled: SocketAddr) -> Handshake {
    let keys = KeyPair::from_seed(Seed::new([7; 32]));
    let mut hash = [0; 16];
    ChaCha20Rng::from_seed(*keys.pk).fill_bytes(&mut hash);
    let key = 0x5349_474e << 96 | u128::from_le_bytes(hash) >> 32;
    let mut handshake = Handshake::new(1, 1, Some(key));
    handshake.proof = Some(Proof {
        dialled,
        public_key: *keys.pk,
        signature: *keys.sk.sign(format!("libprocess-two-way {dialled}"), None),
    });
    handshake
}

/// Opens a two-way connection by hand.
async fn open(to: SocketAddr, mut first: Vec<u8>, has_port: bool) -> TcpStream {
    let handshake = if has_port {
        Handshake::new(1, 1, None)
    } else {
        signed_handshake(to)
    };
    handshake.add_to(&mut first);
    let mut socket = TcpStream::connect(to).await.unwrap();
    socket.write_all(&first).await.unwrap();
    let mut response = vec![0; SWITCHED.len()];
    socket.read_exact(&mut response).await.unwrap();
    assert_eq!(response, SWITCHED);
    socket
}

#[tokio::test]
async fn a_round_trip_between_two_ports_is_one_write_each_way_on_one_socket() {
    let (mut here, there) = (Office::start(|_| ()).await, Office::start(|_| ()).await);
    for round in 0..100 {
        here.is_greeted_by(&there.pid, &round.to_string()).await;
    }
    // The connection that has confirmed the address ends.
    while here.metric("connections") > 0.0 || there.metric("peer_bytes_waiting") > 0.0 {
        yield_now().await;
    }
    assert_eq!(there.metric("connections"), 1.0);
    assert_eq!(there.node.peers().view().len(), 1);
    assert_eq!(there.node.peers().view()[0].messages_sent, 100);
}

#[tokio::test]
async fn nodes_without_a_port_ask_link_and_are_told_apart() {
    let mut server = Office::start(|_| ()).await;
    let mut workers = [(); 3].map(|()| Office::on(Node::offline(World::Real)));
    for worker in &mut workers {
        let name = worker.pid.to_string();
        worker.link(&server.pid).await;
        worker.is_greeted_by(&server.pid, &name).await;
        for (asker, asked) in [(&*worker, &server), (&server, &*worker)] {
            let response = asker.node.ask(&asked.pid, Fetch(1), TIMEOUT).await;
            assert_eq!(response, Ok(Text("x".to_owned())));
        }
    }
    server
        .link(&Node::offline(World::Real).pid("stranger"))
        .await;
    assert_eq!(server.next().await, Seen::Exit(ExitReason::ConnectionLost));
    server.node.terminate(&server.pid);
    for worker in &mut workers {
        assert_eq!(worker.next().await, Seen::Exit(ExitReason::Stopped));
    }
}

#[tokio::test]
async fn a_node_whose_port_is_unreachable_gets_responses_and_learns_of_other_losses() {
    let there = Office::start(|_| ()).await;
    let mut here = Office::start(|it| it.advertise = Some(([127, 0, 0, 1], 1).into())).await;
    let response = here.node.ask(&there.pid, Fetch(1), TIMEOUT).await;
    assert_eq!(response, Ok(Text("x".to_owned())));
    here.link(&there.pid).await;
    let greet = Greet(here.pid.clone(), String::new());
    here.node.send(&here.pid, &there.pid, greet);
    assert_eq!(here.next().await, Seen::Exit(ExitReason::ConnectionLost));
}

#[tokio::test]
async fn a_peer_that_claims_another_address_gets_none_of_its_messages() {
    let there = Office::start(|_| ()).await;
    let with_port = Office::start(|_| ()).await;
    let mut without_port = Office::on(Node::offline(World::Real));
    without_port.is_greeted_by(&there.pid, "first").await;
    for (mut victim, has_port) in [(with_port, true), (without_port, false)] {
        let greet = Greet(victim.pid.clone(), "secret".to_owned());
        let first = encode(&victim.pid, &there.pid, greet);
        let mut impostor = open(there.pid.address, first, has_port).await;
        assert_eq!(victim.next().await, Seen::Text("secret".to_owned()));
        impostor.shutdown().await.unwrap();
        let mut received = Vec::new();
        impostor.read_to_end(&mut received).await.unwrap();
        let received = String::from_utf8_lossy(&received);
        assert!(!received.contains("test.Text"), "{received}");
    }
}

#[tokio::test]
async fn a_removed_link_brings_no_exit() {
    let (mut here, there) = (Office::start(|_| ()).await, Office::start(|_| ()).await);
    for node in [here.node.clone(), there.node] {
        let spawn = |id: &str| {
            let clerk = Clerk(mpsc::unbounded_channel().0);
            node.spawn(id.to_owned(), clerk, Placement::Here).unwrap()
        };
        let (removed, kept) = (spawn("removed"), spawn("kept"));
        here.link(removed.pid()).await;
        here.link(kept.pid()).await;
        here.is_greeted_by(kept.pid(), "linked").await;
        let pid = removed.pid().clone();
        here.clerk.ask(move |_, it| it.unlink(&pid)).await;
        node.terminate(removed.pid());
        removed.ended().await;
        kept.call(|_, _| panic!("kept"));
        let reason = ExitReason::Panicked("kept".to_owned());
        assert_eq!(here.next().await, Seen::Exit(reason));
    }
}

#[tokio::test]
async fn messages_on_the_way_back_pass_the_guard() {
    let (here, there) = (Office::start(|_| ()).await, Office::start(|_| ()).await);
    here.node.guard_messages(|_, _| Ok(()));
    let lost = AskError::Exited(there.pid.clone(), ExitReason::ConnectionLost);
    assert_eq!(
        here.node.ask(&there.pid, Fetch(1), TIMEOUT).await,
        Err(lost)
    );
    assert_eq!(
        here.metric("messages_refused"),
        1.0,
        "it has no certificate"
    );
}

#[tokio::test]
async fn a_signal_opens_no_connection_past_the_guard() {
    let there = Office::start(|_| ()).await;
    there.node.guard_messages(|_, _| Ok(()));
    let (pid, mut first) = (&there.pid, Vec::new());
    libprocess::encode(
        pid,
        pid,
        "runtime.Signal",
        Codec::Json,
        br#"{"Ping":1}"#,
        &mut first,
    );
    Handshake::new(1, 1, None).add_to(&mut first);
    let mut socket = TcpStream::connect(pid.address).await.unwrap();
    socket.write_all(&first).await.unwrap();
    let mut status = [0; "HTTP/1.1 403".len()];
    socket.read_exact(&mut status).await.unwrap();
    assert_eq!(&status, b"HTTP/1.1 403");
}

#[tokio::test]
async fn refusals_come_back_on_one_node_and_between_two() {
    let there = Office::start(|_| ()).await;
    let mut here = Office::on(Node::offline(World::Real));
    for to in [here.pid.clone(), there.pid.clone()] {
        let unknown = AskError::Refused(to.clone(), Refusal::UnknownMessage);
        assert_eq!(here.node.ask(&to, Dance, TIMEOUT).await, Err(unknown));
        let nobody = Pid::new("nobody", to.address);
        for (to, reason) in [
            (to, Refusal::UnknownMessage),
            (nobody, Refusal::NoSuchActor),
        ] {
            here.node.send(&here.pid, &to, Dance);
            assert_eq!(here.next().await, Seen::Refused(to, reason));
        }
    }
    let (node, to) = (&here.node, &there.pid);
    assert!(!node.drops().list(Some(&to.to_string())).is_empty());
    let outcome = node.ask(to, FetchByName("one".to_owned()), TIMEOUT).await;
    let is_refused = matches!(outcome, Err(AskError::Refused(_, Refusal::Unreadable(_))));
    assert!(is_refused, "{outcome:?}");
    let outcome = node.ask(to, FetchNumber(1), TIMEOUT).await;
    let is_unreadable = matches!(outcome, Err(AskError::UnreadableResponse(..)));
    assert!(is_unreadable, "{outcome:?}");
}

#[tokio::test]
async fn large_responses_wait_for_room() {
    let there = Office::start(|_| ()).await;
    let (node, mut asks) = (Node::offline(World::Real), tokio::task::JoinSet::new());
    for _ in 0..200 {
        let (node, to) = (node.clone(), there.pid.clone());
        let ask = async move { node.ask(&to, Fetch(MEGABYTE), TIMEOUT).await };
        asks.spawn(async { ask.await.map(|text| text.0.len()) });
    }
    assert_eq!(asks.join_all().await, vec![Ok(MEGABYTE); 200]);
}

#[tokio::test]
async fn large_requests_wait_for_room() {
    let there = Office::start(|_| ()).await;
    let (node, mut asks) = (Node::offline(World::Real), tokio::task::JoinSet::new());
    for _ in 0..100 {
        let (node, to) = (node.clone(), there.pid.clone());
        let request = FetchByName("x".repeat(MEGABYTE));
        asks.spawn(async move { node.ask(&to, request, TIMEOUT).await });
    }
    // A refusal shows that the request has arrived.
    for outcome in asks.join_all().await {
        assert!(matches!(outcome, Err(AskError::Refused(..))), "{outcome:?}");
    }
}

#[tokio::test]
async fn an_asker_that_never_reads_costs_bounded_memory() {
    let limits = Limits {
        peer: 2 * MEGABYTE,
        peers: 16 * MEGABYTE,
        ..Limits::default()
    };
    let there = Office::start(|it| it.limits = limits).await;
    let ask = |number| {
        let id = format!("request-{}", runtime::Uuid::from_u128(number));
        let from = Pid::new(id.as_str(), ([0, 0, 0, 0], 0).into());
        encode(&from, &there.pid, Fetch(MEGABYTE))
    };
    let _asker = open(there.pid.address, (0..50).flat_map(ask).collect(), false).await;
    let dropped = || there.metric("messages_dropped_peer_full");
    while there.metric("messages_sent") + dropped() < 50.0 {
        yield_now().await;
    }
    assert!(dropped() > 0.0);
    assert!(there.metric("peer_bytes_waiting") < 9.0 * MEGABYTE as f64);
}

#[tokio::test]
async fn repeated_attempts_do_not_pile_up_for_a_node_that_is_not_reached() {
    let (here, dead) = (
        Office::start(|_| ()).await,
        TcpListener::bind("127.0.0.1:0"),
    );
    let dead = dead.await.unwrap();
    let master = Pid::new("master", dead.local_addr().unwrap());
    // No connection is made while the handler runs.
    let waiting = here.clerk.ask(move |_, context| {
        for _ in 0..10 {
            context.relink_node(&master);
            context.send(&master, Text("x".repeat(MEGABYTE)));
        }
        context.node().bytes_waiting_for(master.address)
    });
    assert_eq!(waiting.await.unwrap() / MEGABYTE, 2);
    assert_eq!(here.node.drops().list(None)[0].count, 8);
}

#[tokio::test]
async fn only_the_latest_attempt_waits_after_a_fresh_link() {
    let here = Office::start(|_| ()).await;
    let dead = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let master = Pid::new("master", dead.local_addr().unwrap());
    let waiting = here.clerk.ask(move |_, context| {
        for _ in 0..10 {
            context.relink_node_afresh(&master);
            context.send(&master, Text("x".repeat(MEGABYTE)));
        }
        context.node().bytes_waiting_for(master.address)
    });
    assert_eq!(waiting.await.unwrap() / MEGABYTE, 1);
    assert_eq!(here.node.drops().list(None)[0].count, 9);
}
