//! Tests of requests and of waiting for actors, with simulated sockets and time.

use std::time::Duration;

use runtime::{
    Actor, AskError, Context, Declaration, ExitReason, Handle, Node, NodeConfig, Pid, Placement,
    Request, World,
};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

const TIMEOUT: Duration = Duration::from_secs(5);

/// Asks for twice the number, at once.
#[derive(Serialize, Deserialize)]
struct Double(u64);
/// Asks for the number, after as many seconds.
#[derive(Serialize, Deserialize)]
struct Echo(u64);
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Number(u64);
runtime::message!(
    Double = "test.Double",
    Echo = "test.Echo",
    Number = "test.Number"
);

impl Request for Double {
    type Response = Number;
}

impl Request for Echo {
    type Response = Number;
}

struct Peer;

impl Actor for Peer {
    const KIND: &'static str = "peer";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on_request("Doubles.", |_, _, Double(number), _| Number(2 * number));
        declaration.on("Echoes.", |_, from, Echo(number), context| {
            let from = from.clone();
            context.after(Duration::from_secs(number), move |_, context| {
                context.send(&from, Number(number));
            });
        });
    }
}

fn world(seed: u64) -> World {
    World::simulated(seed, Duration::from_secs(1_795_000_000))
}

async fn node(host: &str, seed: u64) -> Node {
    let mut config = NodeConfig::new(([0, 0, 0, 0], 5050).into());
    config.advertise = Some((turmoil::lookup(host), 5050).into());
    config.world = world(seed);
    Node::start(config).await.unwrap()
}

fn spawn(node: &Node, id: &str) -> Handle<Peer> {
    node.spawn(id, Peer, Placement::Here).unwrap()
}

/// Runs a test with its own node, and the pid of an actor on another one.
fn simulate(test: impl AsyncFnOnce(Node, Pid) + 'static) {
    let mut simulation = turmoil::Builder::new()
        .rng_seed(1)
        .tick_duration(Duration::from_millis(20))
        .simulation_duration(Duration::from_secs(120))
        .build();
    simulation.host("there", || async {
        let node = node("there", 1).await;
        spawn(&node, "peer");
        std::future::pending().await
    });
    simulation.client("here", async move {
        let remote = Pid::new("peer", (turmoil::lookup("there"), 5050).into());
        test(node("here", 2).await, remote).await;
        Ok(())
    });
    simulation.run().unwrap();
}

fn request(
    from: &Handle<Peer>,
    to: &Pid,
    request: impl Request<Response = Number>,
) -> oneshot::Receiver<Result<Number, AskError>> {
    let (to, (sender, outcome)) = (to.clone(), oneshot::channel());
    from.call(move |_, context: &mut Context<'_, Peer>| {
        context.ask(&to, request, TIMEOUT, |_, response, _| {
            sender.send(response).unwrap();
        });
    });
    outcome
}

#[test]
fn each_request_gets_its_own_response() {
    simulate(async |node, remote| {
        let (asker, local) = (spawn(&node, "asker"), spawn(&node, "local"));
        for to in [local.pid(), &remote] {
            let slow = request(&asker, to, Echo(3));
            let quick = request(&asker, to, Double(21));
            assert_eq!(quick.await.unwrap(), Ok(Number(42)));
            assert_eq!(slow.await.unwrap(), Ok(Number(3)));
        }
    });
}

#[test]
fn a_late_response_is_not_taken_for_the_next_one() {
    simulate(async |node, remote| {
        let asker = spawn(&node, "asker");
        let late = request(&asker, &remote, Echo(6)).await.unwrap();
        assert_eq!(late, Err(AskError::TimedOut(TIMEOUT)));
        let next = request(&asker, &remote, Echo(3)).await.unwrap();
        assert_eq!(next, Ok(Number(3)));
    });
}

#[test]
fn a_request_fails_early_if_no_response_can_come() {
    simulate(async |node, remote| {
        let (asker, local) = (spawn(&node, "asker"), spawn(&node, "local"));
        let closed_port = Pid::new("peer", (remote.address.ip(), 1).into());
        for (to, reason) in [
            (node.pid("nobody"), ExitReason::Unknown),
            (closed_port, ExitReason::ConnectionLost),
        ] {
            let outcome = request(&asker, &to, Double(1)).await.unwrap();
            assert_eq!(outcome, Err(AskError::Exited(to, reason)));
        }

        let pending = request(&asker, local.pid(), Echo(3));
        sleep(Duration::from_secs(1)).await;
        node.terminate(local.pid());
        let exited = AskError::Exited(local.pid().clone(), ExitReason::Stopped);
        assert_eq!(pending.await.unwrap(), Err(exited));

        node.use_one_way_connections();
        let (offline, former) = (Node::offline(world(3)), asker.pid());
        let outcome = request(&spawn(&offline, "asker"), former, Double(1)).await;
        assert_eq!(outcome.unwrap(), Err(AskError::NoPort));
    });
}

#[test]
fn waiting_ends_with_the_actor() {
    simulate(async |node, _| {
        let (peer, began) = (spawn(&node, "peer"), Instant::now());
        node.wait(&node.pid("nobody")).await;
        assert!(began.elapsed() < TIMEOUT);
        peer.call(|_, context| {
            context.after(TIMEOUT, |_, context| context.stop());
        });
        node.wait(peer.pid()).await;
        assert!(began.elapsed() >= TIMEOUT);
    });
}
