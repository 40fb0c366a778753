//! Tests of restarts under a supervisor, of shutdowns, and of the order in which ends are seen.

use std::cell::RefCell;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use runtime::{
    Actor, AskError, Context, Declaration, ExitReason, Node, NodeConfig, Pid, Placement, Request,
    Restarts, World,
};
use serde::{Deserialize, Serialize};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};

use crate::ends::{TIMEOUT, http, node, panicked};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Order {
    /// Responds with the number of orders that this start of the actor has obeyed.
    Count(u32),
    Ignore,
    Panic,
    Stop,
}

runtime::message!(Order = "test.Order");

impl Request for Order {
    type Response = Order;
}

/// Logs its life, and has `depth` generations of descendants. The grandchild has a supervisor of its own.
struct Parent {
    log: UnboundedSender<String>,
    depth: u32,
    count: u32,
}

fn parent(log: &UnboundedSender<String>, depth: u32) -> impl FnMut() -> Parent + use<> {
    let log = log.clone();
    move || Parent {
        log: log.clone(),
        depth,
        count: 0,
    }
}

impl Actor for Parent {
    const KIND: &'static str = "parent";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("Obeys.", |parent, from, order, context| match order {
            Order::Count(_) => {
                parent.count += 1;
                context.send(from, Order::Count(parent.count));
            }
            Order::Ignore => {}
            Order::Stop => context.stop(),
            Order::Panic => panic!("as ordered"),
        });
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        let _ = self.log.send(format!("start {}", context.me().id));
        if self.depth == 2 {
            let child = context.spawn("child", parent(&self.log, 1)(), Placement::OwnThread);
            context.link(child.unwrap().pid());
        } else if self.depth == 1 {
            let (create, restarts) = (parent(&self.log, 0), Restarts::default());
            (context.supervise("grandchild", create, Placement::Here, restarts)).unwrap();
        }
    }

    fn exited_with(&mut self, peer: &Pid, reason: ExitReason, _: &mut Context<'_, Self>) {
        let _ = self.log.send(format!("{} {reason}", peer.id));
    }

    fn finalize(&mut self, context: &mut Context<'_, Self>) {
        let _ = self.log.send(format!("end {}", context.me().id));
    }
}

fn restarts(first_delay: Duration, limit: u32) -> Restarts {
    Restarts {
        first_delay,
        limit,
        ..Restarts::default()
    }
}

/// Returns the next lines of a log in alphabetical order.
async fn next(log: &mut UnboundedReceiver<String>, count: usize) -> Vec<String> {
    let mut lines = Vec::new();
    for _ in 0..count {
        lines.push(log.recv().await.unwrap());
    }
    lines.sort();
    lines
}

#[tokio::test]
async fn descendants_end_before_their_ancestor_starts_again() {
    let (node, (sender, mut log)) = (Node::offline(World::Real), mpsc::unbounded_channel());
    let (create, rules) = (parent(&sender, 2), restarts(Duration::ZERO, 2));
    let top = (node.supervise("top", create, Placement::Here, rules)).unwrap();
    for _ in 0..3 {
        let starts = ["start child", "start grandchild", "start top"];
        assert_eq!(next(&mut log, 3).await, starts);
        // The grandchild stays in the family after a restart of its own.
        node.send(top.pid(), &node.pid("grandchild"), Order::Panic);
        assert_eq!(next(&mut log, 1).await, ["start grandchild"]);
        node.send(&node.pid("test"), top.pid(), Order::Panic);
        assert_eq!(next(&mut log, 2).await, ["end child", "end grandchild"]);
    }
    assert_eq!(top.ended().await, panicked());
    assert!(log.is_empty(), "{:?}", log.try_recv());
}

#[tokio::test]
async fn any_end_of_an_owner_ends_its_descendants() {
    let (node, (sender, mut log)) = (Node::offline(World::Real), mpsc::unbounded_channel());
    for way in 0..3 {
        let top = node.supervise(
            "top",
            parent(&sender, 2),
            Placement::Here,
            Restarts::default(),
        );
        let top = top.unwrap();
        assert_eq!(next(&mut log, 3).await.len(), 3);
        match way {
            0 => node.terminate(top.supervisor()),
            1 => node.terminate(top.pid()),
            _ => node.send(top.pid(), top.pid(), Order::Stop),
        }
        assert_eq!(top.ended().await, ExitReason::Stopped);
        assert_eq!(log.len(), 3);
        let ends = ["end child", "end grandchild", "end top"];
        assert_eq!(next(&mut log, 3).await, ends);
    }
}

#[tokio::test]
async fn a_supervisor_that_gives_up_tells_its_parent() {
    let (node, (sender, mut log)) = (Node::offline(World::Real), mpsc::unbounded_channel());
    let top = node.spawn("top", parent(&sender, 0)(), Placement::Here);
    let create = parent(&mpsc::unbounded_channel().0, 0);
    top.unwrap().call(|_, context| {
        let child = context.supervise(
            "child",
            create,
            Placement::Here,
            restarts(Duration::ZERO, 1),
        );
        let child = child.unwrap();
        context.send(child.pid(), Order::Panic);
        context.send(child.pid(), Order::Panic);
    });
    let lines = ["child has panicked: as ordered", "start top"];
    assert_eq!(next(&mut log, 2).await, lines);
}

#[tokio::test]
async fn a_parent_starts_a_child_again_after_its_supervisor_has_given_up() {
    let (node, (sender, mut log)) = (Node::offline(World::Real), mpsc::unbounded_channel());
    let top = node
        .spawn("top", parent(&sender, 0)(), Placement::Here)
        .unwrap();
    assert_eq!(next(&mut log, 1).await, ["start top"]);
    for _ in 0..3 {
        let create = parent(&mpsc::unbounded_channel().0, 0);
        let started = top.ask(|_, context| {
            let child = context.supervise(
                "child",
                create,
                Placement::Here,
                restarts(Duration::ZERO, 0),
            );
            child.map(|child| context.send(child.pid(), Order::Panic))
        });
        started.await.unwrap().unwrap();
        assert_eq!(next(&mut log, 1).await, ["child has panicked: as ordered"]);
    }
}

/// Stops at its start, and panics in `finalize`.
struct Quitter;

impl Actor for Quitter {
    const KIND: &'static str = "quitter";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        context.stop();
    }

    fn finalize(&mut self, _: &mut Context<'_, Self>) {
        panic!("as ordered");
    }
}

/// Has the name of [`Order`].
#[derive(Serialize, Deserialize)]
struct Command;
runtime::message!(Command = "test.Order");

struct Confused;

impl Actor for Confused {
    const KIND: &'static str = "confused";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("One.", |_, _, _: Order, _| {});
        declaration.on("Another.", |_, _, Command, _| {});
    }
}

/// Supervises an actor that must not be restarted, and returns the reason of its end.
async fn only_end(actor: impl Actor) -> ExitReason {
    let (node, mut actor) = (Node::offline(World::Real), Some(actor));
    let create = move || actor.take().expect("no restart");
    let actor = node.supervise(
        "actor",
        create,
        Placement::Here,
        restarts(Duration::ZERO, 1),
    );
    actor.unwrap().ended().await
}

#[tokio::test]
async fn an_actor_that_has_stopped_stays_stopped() {
    assert_eq!(only_end(Quitter).await, panicked());
}

#[tokio::test]
async fn two_messages_with_one_name_fail_at_the_start() {
    let reason = only_end(Confused).await.to_string();
    let names = "'test.Order': nodes::owners::Order and nodes::owners::Command";
    assert!(reason.contains(names), "{reason}");
}

#[tokio::test]
async fn requests_wait_for_the_restart_and_those_that_were_begun_fail() {
    let (here, sender) = (node().await, mpsc::unbounded_channel().0);
    for there in [here.clone(), node().await] {
        let rules = restarts(Duration::from_millis(20), 1);
        let worker = there.supervise("worker", parent(&sender, 0), Placement::OwnThread, rules);
        let pid = worker.unwrap().pid().clone();
        let (linker_log, mut log) = mpsc::unbounded_channel();
        let linker = here.spawn(
            here.next_id("linker"),
            parent(&linker_log, 0)(),
            Placement::Here,
        );
        let (linker, to) = (linker.unwrap(), pid.clone());
        linker.ask(move |_, context| context.link(&to)).await;

        let ask = |order| here.ask(&pid, order, TIMEOUT);
        let failure = || Err(AskError::Exited(pid.clone(), panicked()));
        let count = |count| Ok(Order::Count(count));
        let outcomes = tokio::join!(
            biased;
            ask(Order::Count(0)),
            ask(Order::Ignore),
            ask(Order::Panic),
            ask(Order::Count(0)),
            ask(Order::Count(0)),
        );
        assert_eq!(
            outcomes,
            (count(1), failure(), failure(), count(1), count(2))
        );
        assert_eq!(
            next(&mut log, 2).await[1],
            "worker has panicked: as ordered"
        );

        // The supervisor gives up after two panics in a row, so the request behind them fails, too.
        let outcomes =
            tokio::join!(biased; ask(Order::Panic), ask(Order::Panic), ask(Order::Count(0)));
        assert_eq!((outcomes.0, outcomes.1), (failure(), failure()));
        assert!(matches!(outcomes.2, Err(AskError::Exited(..))));
    }
}

#[tokio::test]
async fn an_actor_keeps_its_name_during_the_delay_and_can_be_terminated() {
    let (node, (sender, mut log)) = (node().await, mpsc::unbounded_channel());
    let rules = Restarts {
        max_delay: Duration::MAX,
        ..restarts(Duration::MAX, 1)
    };
    let worker = (node.supervise("worker", parent(&sender, 0), Placement::Here, rules)).unwrap();
    let ask = |order| node.ask(worker.pid(), order, TIMEOUT);
    assert!(ask(Order::Panic).await.is_err());
    let terminate = async {
        let (status, process) = http(&node, "GET /__processes__/worker", "").await;
        assert!(status == 200 && process.contains("MESSAGE"), "{process}");
        node.terminate(worker.supervisor());
    };
    let (outcome, ()) = tokio::join!(biased; ask(Order::Count(0)), terminate);
    let stopped = AskError::Exited(worker.pid().clone(), ExitReason::Stopped);
    assert_eq!(outcome, Err(stopped));
    assert_eq!(worker.ended().await, ExitReason::Stopped);
    assert_eq!(next(&mut log, 1).await, ["start worker"]);
    assert!(log.is_empty());
}

#[tokio::test]
async fn the_end_of_a_supervised_actor_is_seen_after_it_is_finalized_and_dropped() {
    let (node, (sender, mut log)) = (Node::offline(World::Real), mpsc::unbounded_channel());
    let mut actor = Some(parent(&sender, 0)());
    drop(sender);
    let (create, rules) = (move || actor.take().unwrap(), Restarts::default());
    let worker = (node.supervise("worker", create, Placement::OwnThread, rules)).unwrap();
    node.terminate(worker.supervisor());
    assert_eq!(worker.ended().await, ExitReason::Stopped);
    assert!(log.is_closed());
    assert_eq!(next(&mut log, 2).await, ["end worker", "start worker"]);
}

/// An address on which no other test takes a port that has become free.
const OWN_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2)), 0);

thread_local! {
    /// Dropped when its thread ends.
    static WITNESS: RefCell<Option<UnboundedSender<()>>> = const { RefCell::new(None) };
}

async fn shutdown_frees_everything(http_threads: usize) {
    let config = |address| NodeConfig {
        http_threads,
        ..NodeConfig::new(address)
    };
    let first = Node::start(config(OWN_ADDRESS)).await;
    let (here, there) = (node().await, first.unwrap());
    let ((sender, mut log), (witness, threads)) =
        (mpsc::unbounded_channel(), mpsc::unbounded_channel());
    let worker = there.spawn("worker", parent(&sender, 0)(), Placement::OwnThread);
    let (worker, own) = (worker.unwrap(), witness.clone());
    worker.call(|_, _| WITNESS.set(Some(own)));
    if http_threads > 0 {
        let witness = witness.downgrade();
        there.intercept(move |_| {
            WITNESS.set(witness.upgrade());
            None
        });
    }
    let mut idle = TcpStream::connect(there.address()).await.unwrap();
    assert_eq!(http(&there, "GET /help", "").await.0, 200);
    drop(witness);
    let response = here.ask(worker.pid(), Order::Count(0), TIMEOUT).await;
    assert_eq!(response, Ok(Order::Count(1)));

    // The other node hears the reason, and the node's own request doesn't wait for its timeout.
    let deaf = here.spawn(
        "deaf",
        parent(&mpsc::unbounded_channel().0, 0)(),
        Placement::Here,
    );
    let deaf = deaf.unwrap();
    let shutdown = async {
        assert!(
            here.ask(worker.pid(), Order::Count(0), TIMEOUT)
                .await
                .is_ok()
        );
        tokio::join!(there.shutdown(), there.shutdown());
    };
    let (theirs, own, ()) = tokio::join!(
        biased;
        here.ask(worker.pid(), Order::Ignore, TIMEOUT),
        there.ask(deaf.pid(), Order::Ignore, TIMEOUT),
        shutdown,
    );
    let exited = |pid: &Pid, reason| Err(AskError::Exited(pid.clone(), reason));
    assert_eq!(theirs, exited(worker.pid(), ExitReason::Stopped));
    assert_eq!(own, exited(deaf.pid(), ExitReason::ConnectionLost));
    let late = there.ask(deaf.pid(), Order::Count(0), TIMEOUT).await;
    assert_eq!(late, exited(deaf.pid(), ExitReason::ConnectionLost));
    assert!(threads.is_closed());
    assert_eq!(log.len(), 2);
    assert_eq!(next(&mut log, 2).await, ["end worker", "start worker"]);
    assert_eq!(idle.read(&mut [0]).await.unwrap_or(0), 0);
    let late = there.spawn("late", parent(&sender, 0)(), Placement::OwnThread);
    assert_eq!(late.unwrap().ended().await, ExitReason::Stopped);
    assert!(log.is_empty());

    // Nothing has connected to this one, which is shut down before its threads have started.
    let second = Node::start(config(there.address())).await.unwrap();
    second.shutdown().await;
    std::net::TcpListener::bind(there.address()).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shutdown_frees_the_port_and_the_threads() {
    for http_threads in [0, 2] {
        let test = tokio::spawn(shutdown_frees_everything(http_threads));
        test.await.unwrap();
    }
}

#[test]
fn an_actor_can_shut_its_own_node_down() {
    runtime::run(async {
        let node = Node::start(NodeConfig::new(OWN_ADDRESS)).await.unwrap();
        let sender = mpsc::unbounded_channel().0;
        let actor = node.spawn("actor", parent(&sender, 0)(), Placement::OwnThread);
        let (actor, own) = (actor.unwrap(), node.clone());
        actor.call(|_, context| context.run(async move { own.shutdown().await }, |_, (), _| {}));
        node.wait(actor.pid()).await;
        node.shutdown().await;
        std::net::TcpListener::bind(node.address()).unwrap();
    });
}

#[tokio::test]
async fn run_works_inside_tokio_with_one_thread() {
    run_twice_nested();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn run_works_inside_tokio_with_many_threads() {
    tokio::spawn(async { run_twice_nested() }).await.unwrap();
}

fn run_twice_nested() {
    let ask = async || {
        let (node, sender) = (node().await, mpsc::unbounded_channel().0);
        let actor = node.spawn("actor", parent(&sender, 0)(), Placement::OwnThread);
        let actor = actor.unwrap();
        // More than a task of tokio may do without yielding.
        for count in 1..200 {
            let response = node.ask(actor.pid(), Order::Count(0), TIMEOUT).await;
            assert_eq!(response, Ok(Order::Count(count)));
        }
        tokio::task::yield_now().await;
        node.shutdown().await;
    };
    runtime::run(async {
        runtime::run(ask());
        ask().await;
    });
}
