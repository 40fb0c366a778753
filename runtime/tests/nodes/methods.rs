//! Actors that `#[actor]` makes of methods.

#![expect(unreachable_pub, reason = "a public method is a request")]

use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use runtime::inspect::NodeView;
use runtime::simulation::simulate;
use runtime::{
    AskError, Context, ExitReason, Node, NodeConfig, Pid, Placement, Reply, Restarts, World, actor,
};
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

const MOMENT: Duration = Duration::from_millis(1);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Statement {
    total: u64,
    note: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct Tip(u64);
runtime::message!(Tip = "test.Tip");

#[derive(Default)]
struct Counter {
    total: u64,
    disk: Arc<Mutex<u64>>,
    gate: Arc<Notify>,
    waiting: Option<Reply<u64>>,
}

#[actor]
impl Counter {
    async fn initialize(&mut self, context: &mut Context<'_, Self>) {
        let disk = Arc::clone(&self.disk);
        sleep(MOMENT).await;
        self.total = context.blocking(move || *disk.lock().unwrap()).await;
    }

    async fn finalize(&mut self) {
        sleep(MOMENT).await;
        *self.disk.lock().unwrap() = self.total;
    }

    /// Adds a number,
    /// at once.
    ///
    /// It can overflow.
    pub fn add(&mut self, amount: u64) -> u64 {
        self.total = self.total.checked_add(amount).expect("too much");
        if let Some(reply) = self.waiting.take() {
            reply.send(self.total);
        }
        self.total
    }

    pub fn statement(&self, note: Option<String>) -> Statement {
        Statement {
            total: self.total,
            note,
        }
    }

    /// Reads the total, waits, and writes it back. A timer and a task that are due meanwhile add 100 and 1000.
    pub async fn add_slowly(&mut self, amount: u64, context: &mut Context<'_, Self>) -> u64 {
        let before = self.total;
        context.after(Duration::ZERO, |counter, _| counter.total += 100);
        context.task("interest", async |counter| {
            _ = counter.ask(|counter, _| counter.total += 1000).await
        });
        sleep(5 * MOMENT).await;
        self.total = before.checked_add(amount).expect("too much");
        self.total
    }

    pub async fn pass_gate(&mut self) {
        self.gate.notified().await;
    }

    pub async fn echo(&mut self, from: &Pid) -> Pid {
        from.clone()
    }

    pub fn next_total(&mut self, reply: Reply<u64>) {
        self.waiting = Some(reply);
    }

    #[on]
    async fn tip(&mut self, Tip(amount): Tip) {
        yield_now().await;
        self.total += amount;
    }
}

async fn start() -> Node {
    Node::start(NodeConfig::new(([127, 0, 0, 1], 0).into()))
        .await
        .unwrap()
}

async fn until(node: &Node, test: impl Fn(&NodeView) -> bool) {
    while !test(&NodeView::of(node)) {
        sleep(MOMENT).await;
    }
}

#[test]
fn public_methods_are_requests_between_nodes_and_the_start_and_the_end_may_wait() {
    runtime::run(async {
        let (server, disk) = (start().await, Arc::new(Mutex::new(42)));
        let counter = Counter {
            disk: Arc::clone(&disk),
            ..Counter::default()
        };
        let handle = server.spawn("counter", counter, Placement::Here).unwrap();
        let node = Node::offline(World::Real);
        let counter = node.client::<Counter>(handle.pid());
        assert_eq!(counter.add(1).await, Ok(43));
        node.send(&node.pid("guest"), handle.pid(), Tip(2));
        assert_eq!(
            counter.statement(None).await,
            Ok(Statement {
                total: 45,
                note: None
            })
        );
        assert_eq!(counter.echo().await.unwrap().address, node.address());
        assert_eq!(
            tokio::join!(biased; counter.next_total(), counter.add(5)),
            (Ok(50), Ok(50))
        );
        server.shutdown().await;
        assert_eq!(*disk.lock().unwrap(), 50);
    });
}

#[test]
fn nothing_touches_an_actor_while_its_handler_waits() {
    runtime::run(async {
        let node = Node::offline(World::Real);
        let handle = node
            .spawn("counter", Counter::default(), Placement::OwnThread)
            .unwrap();
        let counter = node.client::<Counter>(handle.pid());
        let (slow, quick) = tokio::join!(biased; counter.add_slowly(1), counter.add(10));
        assert_eq!((slow, quick.unwrap() % 100), (Ok(1), 11));
        while counter.add(0).await != Ok(1111) {
            sleep(MOMENT).await;
        }
    });
}

#[test]
fn a_task_runs_beside_a_waiting_handler_and_ends_with_its_actor() {
    runtime::run(async {
        let node = Node::offline(World::Real);
        let handle = node
            .spawn("counter", Counter::default(), Placement::Here)
            .unwrap();
        let (alive, ended) = oneshot::channel::<()>();
        handle.call(|counter, context| {
            let gate = Arc::clone(&counter.gate);
            context.task("opener", async move |_| {
                let _alive = alive;
                gate.notify_one();
                pending::<()>().await;
            });
            context.then_await(
                "gate",
                async |counter: &mut Counter, context: &mut Context<'_, Counter>| {
                    counter.pass_gate().await;
                    context.stop();
                },
            );
        });
        assert_eq!(handle.ended().await, ExitReason::Stopped);
        assert!(ended.await.is_err());
    });
}

#[test]
fn a_request_whose_asker_has_given_up_is_not_begun() {
    for is_remote in [false, true] {
        runtime::run(async {
            let (server, gate) = (start().await, Arc::new(Notify::new()));
            let counter = Counter {
                gate: Arc::clone(&gate),
                ..Counter::default()
            };
            let handle = server.spawn("counter", counter, Placement::Here).unwrap();
            let node = if is_remote {
                Node::offline(World::Real)
            } else {
                server.clone()
            };
            let counter = node.client::<Counter>(handle.pid());
            counter.add(0).await.unwrap();
            let give_up = async {
                let hasty = node.client_with_timeout::<Counter>(handle.pid(), MOMENT);
                assert_eq!(hasty.add(1).await, Err(AskError::TimedOut(MOMENT)));
                assert!(timeout(MOMENT, counter.add(10)).await.is_err());
                // This one arrives after the notices.
                node.send(&node.pid("guest"), handle.pid(), Tip(100));
                until(&server, |view| {
                    view.actors.iter().any(|actor| actor.mailbox == 3)
                })
                .await;
                let view = NodeView::of(&server);
                let stuck = view
                    .actors
                    .iter()
                    .find(|actor| actor.id == "counter")
                    .unwrap();
                assert_eq!(stuck.handling.as_ref().unwrap().0, "counter.pass_gate");
                gate.notify_one();
            };
            assert_eq!(tokio::join!(biased; counter.pass_gate(), give_up).0, Ok(()));
            assert_eq!(counter.add(0).await, Ok(100));
        });
    }
}

#[test]
fn a_supervisor_goes_on_while_good_requests_come_between_bad_ones() {
    runtime::run(async {
        let node = Node::offline(World::Real);
        let restarts = Restarts {
            limit: 2,
            first_delay: MOMENT,
            ..Restarts::default()
        };
        let supervised = node
            .supervise("counter", Counter::default, Placement::Here, restarts)
            .unwrap();
        let counter = node.client::<Counter>(supervised.pid());
        for _ in 0..5 {
            assert_eq!(counter.add(1).await, Ok(1));
            let error = counter.add_slowly(u64::MAX).await.unwrap_err();
            assert!(
                error.to_string().contains("has panicked: too much"),
                "{error}"
            );
        }
        until(&node, |view| view.exits.len() == 5).await;
        let exit = &NodeView::of(&node).exits[0];
        assert_eq!(
            (&*exit.actor, &*exit.reason),
            ("counter", "has panicked: too much")
        );
    });
}

#[test]
fn a_request_without_a_response_yet_is_shown_as_work() {
    runtime::run(async {
        let node = Node::offline(World::Real);
        let handle = node
            .spawn("counter", Counter::default(), Placement::Here)
            .unwrap();
        let counter = node.client::<Counter>(handle.pid());
        let is_shown = |view: &NodeView| {
            let mut waits = view.actors.iter().flat_map(|actor| &actor.waits);
            waits.any(|wait| {
                wait.name == "counter.next_total" && wait.kind == runtime::inspect::WaitKind::Work
            })
        };
        tokio::select! {
            response = counter.next_total() => panic!("{response:?}"),
            () = until(&node, is_shown) => {}
        }
    });
}

#[test]
fn async_handlers_that_never_wait_let_other_tasks_run() {
    struct Spinner;

    #[actor]
    impl Spinner {
        #[on]
        async fn spin(&mut self, tip: Tip, context: &mut Context<'_, Self>) {
            context.send(context.me(), tip);
        }
    }

    runtime::run(async {
        let node = Node::offline(World::Real);
        let spinner = node.spawn("spinner", Spinner, Placement::Here).unwrap();
        node.send(spinner.pid(), spinner.pid(), Tip(0));
        sleep(MOMENT).await;
        node.terminate(spinner.pid());
        assert_eq!(spinner.ended().await, ExitReason::Stopped);
    });
}

#[test]
fn async_handlers_replay_by_seed_under_faults() {
    let history = || {
        let (steps, mut seen) = mpsc::unbounded_channel();
        simulate(0..5, move |hosts| {
            let (pid, steps) = (hosts.pid("counter", "one"), steps.clone());
            hosts.add("one", |node: &Node| {
                _ = node
                    .spawn("counter", Counter::default(), Placement::Here)
                    .unwrap()
            });
            hosts.partitions(2).crashes(2);
            hosts.run(async move |node, faults| {
                let counter = node.client_with_timeout::<Counter>(&pid, Duration::from_secs(2));
                while !faults.have_ended() {
                    steps.send(counter.add_slowly(1).await).unwrap();
                    sleep(Duration::from_secs(1)).await;
                }
            });
        });
        std::iter::from_fn(|| seen.try_recv().ok()).collect::<Vec<_>>()
    };
    let first = history();
    assert!(first.iter().any(Result::is_ok) && first.iter().any(Result::is_err));
    assert_eq!(first, history());
}
