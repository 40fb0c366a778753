//! Tests of actors that share a thread, or have one of their own.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::{self, ThreadId};
use std::time::Duration;

use runtime::{Actor, Declaration, ExitReason, Node, Placement, Request, Restarts, World};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use crate::ends::TIMEOUT;

/// Minimum time of one [`Order::Work`].
const WORK_TIME: Duration = Duration::from_millis(1);

#[derive(Serialize, Deserialize)]
enum Order {
    Work,
    Panic,
}

/// Asks whether the actor was built on the thread that runs it.
#[derive(Serialize, Deserialize)]
struct IsNative;

runtime::message!(Order = "test.Order", IsNative = "test.IsNative");

impl Request for IsNative {
    type Response = bool;
}

struct Worker {
    done: Arc<AtomicUsize>,
    built_on: ThreadId,
}

fn worker() -> Worker {
    Worker {
        done: Arc::default(),
        built_on: thread::current().id(),
    }
}

impl Actor for Worker {
    const KIND: &'static str = "worker";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("Obeys.", |worker, _, order, _| match order {
            Order::Work => {
                thread::sleep(WORK_TIME);
                worker.done.fetch_add(1, Ordering::SeqCst);
            }
            Order::Panic => panic!("as ordered"),
        });
        declaration.on_request("Compares threads.", |worker, _, IsNative, _| {
            worker.built_on == thread::current().id()
        });
    }
}

#[test]
fn a_backlog_holds_up_no_timer_of_a_neighbour() {
    runtime::run(async {
        let (node, busy) = (Node::offline(World::Real), worker());
        let done = Arc::clone(&busy.done);
        let busy = node.spawn("busy", busy, Placement::Here).unwrap();
        let neighbour = node.spawn("neighbour", worker(), Placement::Here).unwrap();
        let (sender, done_by_then) = oneshot::channel();
        let pid = busy.pid().clone();
        neighbour.call(move |_, context| {
            context.after(5 * WORK_TIME, move |_, _| {
                sender.send(done.load(Ordering::SeqCst)).unwrap();
            });
            (0..2000).for_each(|_| context.send(&pid, Order::Work));
        });
        // A slower machine does less work in each turn.
        let done_by_then = done_by_then.await.unwrap();
        assert!(done_by_then < 50, "{done_by_then} messages came first");
        node.terminate(busy.pid());
    });
}

#[tokio::test]
async fn a_restart_builds_the_actor_on_its_own_thread() {
    let node = Node::offline(World::Real);
    let supervised = node.supervise("worker", worker, Placement::OwnThread, Restarts::default());
    let pid = supervised.unwrap().pid().clone();
    node.send(&pid, &pid, Order::Panic);
    assert_eq!(node.ask(&pid, IsNative, TIMEOUT).await, Ok(true));
}

#[tokio::test]
async fn an_actor_outlives_the_one_on_whose_thread_it_was_spawned() {
    let node = Node::offline(World::Real);
    let first = node.spawn("first", worker(), Placement::OwnThread).unwrap();
    let second = first.ask(|_, context| {
        context.stop();
        context.spawn("second", worker(), Placement::Here).unwrap()
    });
    let second = second.await.unwrap();
    assert_eq!(first.ended().await, ExitReason::Stopped);
    for _ in 0..2 {
        assert_eq!(node.ask(second.pid(), IsNative, TIMEOUT).await, Ok(true));
    }
}
