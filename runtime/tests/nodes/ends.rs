//! Tests of the ends of actors and links, of supervisors, and of messages that can't be delivered. They run in a plain
//! runtime of tokio, as under `#[tokio::main]`.

use std::net::IpAddr;
use std::time::Duration;

use runtime::inspect::NodeView;
use runtime::{
    Actor, AskError, Context, Declaration, ExitReason, Handle, Limits, Node, NodeConfig, Pid,
    Placement, Request, Restarts, World,
};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
const KILOBYTE: usize = 1 << 10;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Order {
    Respond,
    RespondAndStop,
    Panic,
}

#[derive(Serialize, Deserialize)]
struct Part(usize, String);

runtime::message!(Order = "test.Order", Part = "test.Part");

impl Request for Order {
    type Response = Order;
}

#[derive(Debug, PartialEq)]
enum Seen {
    Part(usize),
    Exit(ExitReason),
}

struct Worker(mpsc::UnboundedSender<Seen>);

impl Actor for Worker {
    const KIND: &'static str = "worker";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on_request("Obeys.", |_, _, order: Order, context| {
            match order {
                Order::Respond => {}
                Order::RespondAndStop => context.stop(),
                Order::Panic => panic!("as ordered"),
            }
            order
        });
        declaration.on("Notes a part.", |worker, _, Part(number, _), _| {
            let _ = worker.0.send(Seen::Part(number));
        });
    }

    fn exited_with(&mut self, _: &Pid, reason: ExitReason, _: &mut Context<'_, Self>) {
        let _ = self.0.send(Seen::Exit(reason));
    }
}

fn unwatched() -> Worker {
    Worker(mpsc::unbounded_channel().0)
}

pub(crate) fn panicked() -> ExitReason {
    ExitReason::Panicked("as ordered".to_owned())
}

async fn node_with(limits: Limits) -> Node {
    let config = NodeConfig::new(([127, 0, 0, 1], 0).into());
    Node::start(NodeConfig { limits, ..config }).await.unwrap()
}

pub(crate) async fn node() -> Node {
    node_with(Limits::default()).await
}

fn spawn(node: &Node, id: &str) -> (Handle<Worker>, mpsc::UnboundedReceiver<Seen>) {
    let (sender, seen) = mpsc::unbounded_channel();
    (
        node.spawn(id, Worker(sender), Placement::Here).unwrap(),
        seen,
    )
}

async fn link(linker: &Handle<Worker>, to: &Pid) {
    let to = to.clone();
    linker
        .ask(move |_, context| context.link(&to))
        .await
        .unwrap();
}

/// Returns the status and the body of the response to a request.
pub(crate) async fn http(node: &Node, request_line: &str, body: &str) -> (u16, String) {
    let mut socket = TcpStream::connect(node.address()).await.unwrap();
    let request = format!(
        "{request_line} HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    socket.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    socket.read_to_string(&mut response).await.unwrap();
    let body = response.split_once("\r\n\r\n").unwrap().1;
    (response[9..12].parse().unwrap(), body.to_owned())
}

async fn view(node: &Node) -> NodeView {
    serde_json::from_str(&http(node, "GET /__actors__/data", "").await.1).unwrap()
}

#[tokio::test]
async fn links_and_requests_have_the_same_reasons_on_one_node_and_between_two() {
    let (here, there) = (node().await, node().await);
    let (linker, mut seen) = spawn(&here, "linker");
    for node in [&here, &there] {
        let pid = node.pid("worker");
        let failure = |reason| Err(AskError::Exited(pid.clone(), reason));
        link(&linker, &pid).await;
        assert_eq!(seen.recv().await, Some(Seen::Exit(ExitReason::Unknown)));
        assert_eq!(
            here.ask(&pid, Order::Respond, TIMEOUT).await,
            failure(ExitReason::Unknown)
        );
        // The request's message must not find the next actor.
        while view(node).await.dropped.is_empty() {}

        spawn(node, "worker");
        link(&linker, &pid).await;
        assert_eq!(
            here.ask(&pid, Order::Panic, TIMEOUT).await,
            failure(panicked())
        );
        assert_eq!(seen.recv().await, Some(Seen::Exit(panicked())));

        spawn(node, "worker");
        link(&linker, &pid).await;
        let last = here.ask(&pid, Order::RespondAndStop, TIMEOUT).await;
        assert_eq!(last, Ok(Order::RespondAndStop));
        assert_eq!(seen.recv().await, Some(Seen::Exit(ExitReason::Stopped)));
    }
}

#[tokio::test]
async fn a_link_ends_if_the_linked_actor_drops_a_message_to_the_linker() {
    let limits = Limits {
        peer: KILOBYTE,
        ..Limits::default()
    };
    let (here, there) = (node().await, node_with(limits).await);
    let ((linker, mut seen), (sender, _)) = (spawn(&here, "linker"), spawn(&there, "sender"));
    link(&linker, sender.pid()).await;
    let response = here.ask(sender.pid(), Order::Respond, TIMEOUT).await;
    assert_eq!(response, Ok(Order::Respond));
    there.send(sender.pid(), linker.pid(), Part(0, "x".repeat(KILOBYTE)));
    let lost = Seen::Exit(ExitReason::ConnectionLost);
    assert_eq!(seen.recv().await, Some(lost));
}

#[test]
fn a_task_of_tokio_can_spawn_and_ask_on_the_thread_of_the_actors() {
    let response = runtime::run(async {
        let node = Node::offline(World::Real);
        let asking = tokio::spawn(async move {
            let (worker, _) = spawn(&node, "worker");
            node.ask(worker.pid(), Order::Respond, TIMEOUT).await
        });
        asking.await.unwrap()
    });
    assert_eq!(response, Ok(Order::Respond));
}

#[tokio::test]
async fn a_panic_while_an_actor_is_created_counts_as_a_restart() {
    let (node, mut count) = (node().await, 0);
    let create = move || {
        count += 1;
        assert!(count == 1, "no database");
        unwatched()
    };
    let restarts = Restarts {
        first_delay: Duration::ZERO,
        limit: 3,
        ..Restarts::default()
    };
    let supervised = node.supervise("worker", create, Placement::Here, restarts);
    let _ = node.ask(&node.pid("worker"), Order::Panic, TIMEOUT).await;
    let reason = ExitReason::Panicked("no database".to_owned());
    assert_eq!(supervised.unwrap().ended().await, reason);
    assert!(
        http(&node, "GET /__actors__/data", "")
            .await
            .1
            .contains("after 3 restarts")
    );
}

#[tokio::test]
async fn a_link_outlives_a_new_connection() {
    let (here, there) = (node().await, node().await);
    let ((linker, mut seen), (worker, _)) = (spawn(&here, "linker"), spawn(&there, "worker"));
    let (other, pid) = (spawn(&there, "other").0.pid().clone(), worker.pid());
    link(&linker, pid).await;
    linker.ask(move |_, context| context.relink(&other)).await;
    assert!(here.ask(pid, Order::Respond, TIMEOUT).await.is_ok());
    there.terminate(pid);
    assert_eq!(seen.recv().await, Some(Seen::Exit(ExitReason::Stopped)));
}

#[tokio::test]
async fn a_link_to_a_node_sends_nothing() {
    let (node, listener) = (
        node().await,
        TcpListener::bind("127.0.0.1:0").await.unwrap(),
    );
    let master = Pid::new("master", listener.local_addr().unwrap());
    spawn(&node, "agent").0.call(move |_, context| {
        context.link_node(&master);
        context.send(&master, Order::Respond);
    });
    let mut head = [0; 23];
    let (mut socket, _) = listener.accept().await.unwrap();
    socket.read_exact(&mut head).await.unwrap();
    assert_eq!(&head, b"POST /master/test.Order");
}

#[tokio::test]
async fn a_panic_in_a_call_ends_its_actor() {
    let (worker, _) = spawn(&Node::offline(World::Real), "worker");
    worker.call(|_, context| context.run(async { panic!("as ordered") }, |_, (), _| {}));
    assert_eq!(worker.ended().await, panicked());
}

#[tokio::test]
async fn a_burst_beyond_the_limit_ends_the_link_and_waiting_for_room_loses_nothing() {
    let limits = Limits {
        peer: 64 * KILOBYTE,
        ..Limits::default()
    };
    let (here, there) = (node_with(limits).await, node().await);
    let ((sender, mut told), (worker, mut seen)) =
        (spawn(&here, "sender"), spawn(&there, "worker"));
    let part = |number| Part(number, "x".repeat(KILOBYTE));
    let to = worker.pid().clone();
    sender.call(move |_, context| {
        context.link(&to);
        (0..100).for_each(|number| context.send(&to, part(number)));
    });
    assert_eq!(
        told.recv().await,
        Some(Seen::Exit(ExitReason::ConnectionLost))
    );
    let dropped = view(&here).await.dropped.remove(0);
    assert_eq!(
        (dropped.to, &*dropped.name),
        (worker.pid().to_string(), "test.Part")
    );
    for number in 0..100 - dropped.count as usize {
        assert_eq!(seen.recv().await, Some(Seen::Part(number)));
    }

    for number in 0..1000 {
        here.room(worker.pid()).await;
        here.send(sender.pid(), worker.pid(), part(number));
    }
    for number in 0..1000 {
        assert_eq!(seen.recv().await, Some(Seen::Part(number)));
    }
}

#[tokio::test]
async fn messages_for_a_closed_port_or_an_ending_actor_are_listed() {
    let node = node().await;
    let nowhere = Pid::new("nobody", ([127, 0, 0, 1], 1).into());
    let outcome = node.ask(&nowhere, Order::Respond, TIMEOUT).await;
    assert_eq!(
        outcome,
        Err(AskError::Exited(nowhere, ExitReason::ConnectionLost))
    );
    let (worker, _) = spawn(&node, "worker");
    worker.call(|_, context| {
        context.send(context.me(), Part(0, String::new()));
        context.stop();
    });
    worker.ended().await;
    let dropped = loop {
        match view(&node).await.dropped {
            dropped if dropped.len() == 2 => break dropped,
            _ => tokio::task::yield_now().await,
        }
    };
    let rows = Vec::from_iter(dropped.iter().map(|it| (&*it.to, &*it.name)));
    assert_eq!(
        rows,
        [
            ("worker", "test.Part"),
            ("nobody@127.0.0.1:1", "test.Order")
        ]
    );
}

#[tokio::test]
async fn a_supervisor_restarts_its_actor_and_shows_that_it_has_given_up() {
    let node = node().await;
    let restarts = Restarts {
        first_delay: Duration::ZERO,
        limit: 2,
        ..Restarts::default()
    };
    let worker = node
        .supervise("worker", unwatched, Placement::OwnThread, restarts)
        .unwrap();
    let torment = async {
        loop {
            let _ = node.ask(worker.pid(), Order::Panic, TIMEOUT).await;
        }
    };
    tokio::select! {
        reason = worker.ended() => assert_eq!(reason, panicked()),
        () = torment => {}
    }
    let actors = view(&node).await.actors;
    let supervisor = actors
        .iter()
        .find(|it| it.id == "worker-supervisor")
        .unwrap();
    let expected = "has given up after 2 restarts: worker has panicked: as ordered";
    assert_eq!(supervisor.trouble.as_deref(), Some(expected));
}

#[tokio::test]
async fn a_supervisor_ends_with_an_actor_that_stops() {
    let node = Node::offline(World::Real);
    let worker =
        (node.supervise("worker", unwatched, Placement::Here, Restarts::default())).unwrap();
    assert!(
        node.ask(worker.pid(), Order::RespondAndStop, Duration::MAX)
            .await
            .is_ok()
    );
    assert_eq!(worker.ended().await, ExitReason::Stopped);
}

#[tokio::test]
async fn a_request_can_be_posted_as_json() {
    let node = node().await;
    spawn(&node, "worker");
    let post = async |body| http(&node, "POST /worker/test.Order", body).await;
    assert_eq!(post("\"Respond\"").await, (200, "\"Respond\"".to_owned()));
    assert_eq!(post("\"Dance\"").await.0, 400);
    assert_eq!(http(&node, "GET /worker/test.Order", "").await.0, 405);
    node.guard_messages(|_, _| Ok(()));
    assert_eq!(post("\"Respond\"").await.0, 403);
}

#[tokio::test]
async fn a_node_on_all_addresses_has_a_real_one_in_its_pids() {
    let node = Node::start(NodeConfig::new(([0, 0, 0, 0], 0).into()))
        .await
        .unwrap();
    assert!(!node.address().ip().is_unspecified());
    let error = node.resolve("bank@no such host:1").await.unwrap_err();
    assert!(error.to_string().contains("host:port"), "{error}");
}

/// Tells the peer of a message, and that of the timer which the message sets.
struct Doorman(mpsc::UnboundedSender<Option<IpAddr>>);

impl Actor for Doorman {
    const KIND: &'static str = "doorman";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("Tells the peer.", |doorman, _, _: Order, context| {
            doorman.0.send(context.peer()).unwrap();
            context.after(Duration::ZERO, |it, context| {
                it.0.send(context.peer()).unwrap()
            });
        });
    }
}

#[tokio::test]
async fn a_timer_has_no_peer() {
    let (here, there, (sender, mut peers)) =
        (node().await, node().await, mpsc::unbounded_channel());
    let doorman = there
        .spawn("doorman", Doorman(sender), Placement::Here)
        .unwrap();
    here.send(&here.pid("guest"), doorman.pid(), Order::Respond);
    assert_eq!(peers.recv().await, Some(Some([127, 0, 0, 1].into())));
    assert_eq!(peers.recv().await, Some(None));
}

#[tokio::test]
async fn a_link_to_another_node_ends_whatever_the_name_of_its_actor() {
    let (here, there) = (node().await, node().await);
    let (linker, mut seen) = spawn(&here, "længer");
    for name in ["blåbær", " a b ", "50%", "%C3%A5", "%25", "a/b?c#d@e\r\n"] {
        let (worker, _) = spawn(&there, name);
        link(&linker, worker.pid()).await;
        let response = here.ask(worker.pid(), Order::RespondAndStop, TIMEOUT).await;
        assert_eq!(response, Ok(Order::RespondAndStop));
        let exit = tokio::time::timeout(TIMEOUT, seen.recv()).await;
        assert_eq!(exit, Ok(Some(Seen::Exit(ExitReason::Stopped))), "{name}");
    }
}
