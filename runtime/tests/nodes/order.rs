//! Tests of a response's place among other messages, and of its introspection, on real threads and sockets.

use runtime::inspect::{NodeView, TraceList, Waterfall};
use runtime::{
    Actor, Context, Declaration, ExitReason, Handle, Node, Pid, Placement, Reply, Request,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use crate::ends::{TIMEOUT, http, node};

/// Number of trials, since threads race.
const TRIALS: usize = 20;

/// Asks for a note, a response, a note and the end.
#[derive(Serialize, Deserialize)]
struct Subscribe;
/// A request that its receiver passes on to another actor, which responds.
#[derive(Serialize, Deserialize)]
enum Relay {
    PassTo(Pid),
    RespondTo(Pid),
}
#[derive(Serialize, Deserialize)]
struct Ignore;
#[derive(Serialize, Deserialize)]
struct Note(String);

runtime::message!(
    Subscribe = "test.Subscribe",
    Relay = "test.Relay",
    Ignore = "test.Ignore",
    Note = "test.Note"
);

impl Request for Subscribe {
    type Response = String;
}

impl Request for Relay {
    type Response = String;
}

impl Request for Ignore {
    type Response = String;
}

struct Peer {
    seen: UnboundedSender<String>,
    ignored: Vec<Reply<String>>,
}

impl Actor for Peer {
    const KIND: &'static str = "peer";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on_request_later("Publishes.", |_, from, Subscribe, reply, context| {
            context.send(from, Note("before".to_owned()));
            reply.send("response".to_owned());
            context.send(from, Note("after".to_owned()));
            context.stop();
        });
        declaration.on("Passes on.", |_, from, relay, context| match relay {
            Relay::PassTo(next) => context.send(&next, Relay::RespondTo(from.clone())),
            Relay::RespondTo(asker) => context.send(&asker, context.me().id.to_string()),
        });
        declaration.on_request_later("Keeps the reply.", |peer, _, Ignore, reply, _| {
            peer.ignored.push(reply);
            peer.see("ignored");
        });
        declaration.on("Records.", |peer, _, Note(text), _| peer.see(&text));
    }

    fn exited_with(&mut self, _: &Pid, reason: ExitReason, _: &mut Context<'_, Self>) {
        self.see(&reason.to_string());
    }
}

impl Peer {
    fn see(&self, text: &str) {
        let _ = self.seen.send(text.to_owned());
    }
}

fn spawn(node: &Node, id: &str, placement: Placement) -> (Handle<Peer>, UnboundedReceiver<String>) {
    let (seen, events) = unbounded_channel();
    let ignored = Vec::new();
    (
        node.spawn(id, Peer { seen, ignored }, placement).unwrap(),
        events,
    )
}

fn ask(asker: &Handle<Peer>, to: &Pid, request: impl Request<Response = String>) {
    let to = to.clone();
    asker.call(move |_, context| {
        context.link(&to);
        context.ask(&to, request, TIMEOUT, |peer, response, _| {
            peer.see(&response.unwrap())
        });
    });
}

#[tokio::test]
async fn a_response_keeps_its_place_among_messages_to_the_asker_and_the_exit() {
    for trial in 0..TRIALS {
        let here = node().await;
        let there = if trial % 2 == 0 {
            node().await
        } else {
            here.clone()
        };
        let (client, mut seen) = spawn(&here, "client", Placement::Here);
        let (server, _) = spawn(&there, "server", Placement::OwnThread);
        if trial % 4 == 0 {
            // Both nodes then dial at once.
            let nobody = here.pid("nobody");
            server.call(move |_, context| context.link(&nobody));
        }
        ask(&client, server.pid(), Subscribe);
        for expected in ["before", "response", "after", "has stopped"] {
            assert_eq!(seen.recv().await.unwrap(), expected, "trial {trial}");
        }
        here.shutdown().await;
        there.shutdown().await;
    }
}

#[tokio::test]
async fn introspection_names_the_asker_and_the_receiver_of_a_waiting_request() {
    let here = node().await;
    let there = node().await;
    let (client, _) = spawn(&here, "client", Placement::Here);
    let (server, mut seen) = spawn(&there, "server", Placement::Here);
    ask(&client, server.pid(), Ignore);
    seen.recv().await.unwrap();
    client.ask(|_, _| ()).await.unwrap();
    let view = NodeView::of(&here);
    let [actor] = &view.actors[..] else {
        panic!("a request is no actor: {:?}", view.actors);
    };
    assert_eq!(actor.waits[0].receiver.as_ref(), Some(server.pid()));
    assert_eq!(NodeView::of(&there).flows[0].from.name, "client");
}

async fn get<T: DeserializeOwned>(node: &Node, path: &str) -> T {
    let (_, body) = http(node, &format!("GET /__actors__/{path}"), "").await;
    serde_json::from_str(&body).unwrap()
}

/// Traces a request from the first node, which the second passes on to the third.
async fn trace_relay(nodes: &[Node; 3]) {
    let (client, mut seen) = spawn(&nodes[0], "client", Placement::Here);
    let (middle, _) = spawn(&nodes[1], "middle", Placement::Here);
    let (last, _) = spawn(&nodes[2], "last", Placement::Here);
    assert_eq!(
        http(&nodes[0], "POST /__actors__/traces?message=test.Relay", "")
            .await
            .0,
        200
    );
    ask(&client, middle.pid(), Relay::PassTo(last.pid().clone()));
    assert_eq!(seen.recv().await.unwrap(), "last");
}

#[tokio::test]
async fn a_trace_follows_one_message_across_nodes() {
    let nodes = [node().await, node().await, node().await];
    trace_relay(&nodes).await;
    let list: TraceList = get(&nodes[0], "traces").await;
    let path = format!("traces/{}", list.traces[0].trace);
    // Each of the three messages is sent and handled.
    let rows = loop {
        let waterfall: Waterfall = get(&nodes[0], &path).await;
        if waterfall.rows.len() == 6 {
            break waterfall.rows;
        }
    };
    let handled = rows.iter().filter(|row| !row.name.contains('→'));
    let handled: Vec<_> = handled.map(|row| (&*row.actor, row.node)).collect();
    let [first, second, third] = nodes.map(|node| node.address());
    assert_eq!(
        handled,
        [("middle", second), ("last", third), ("client", first)]
    );
}

#[tokio::test]
async fn a_node_with_a_guard_follows_no_trace_of_another() {
    let nodes = [node().await, node().await, node().await];
    nodes[2].guard(|_, _, _| Ok(None));
    trace_relay(&nodes).await;
    assert_eq!(get::<TraceList>(&nodes[1], "traces").await.traces.len(), 1);
    assert_eq!(get::<TraceList>(&nodes[2], "traces").await.traces, []);
}
