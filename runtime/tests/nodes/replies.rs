//! Tests of responses that come later, and of typed addresses.

use std::collections::{BTreeSet, HashSet};
use std::time::Duration;

use runtime::{
    Actor, Address, AskError, Context, Declaration, Pid, Placement, Reply, Request, Restarts,
};
use serde::{Deserialize, Serialize};

use crate::ends::{TIMEOUT, http, node, panicked};

#[derive(Serialize, Deserialize)]
struct Add(u64);

/// A serde type that is no message.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Total(u64);

/// Says what becomes of the reply.
#[derive(Serialize, Deserialize)]
enum Fate {
    Dropped,
    DroppedByThread,
    SentByThread,
    SentBeforeStop,
    Panic,
}

runtime::message!(Add = "test.Add", Fate = "test.Fate");

impl Request for Add {
    type Response = u64;
}

impl Request for Fate {
    type Response = Result<Total, String>;
}

#[derive(Default)]
struct Counter {
    total: u64,
}

async fn store(total: u64) -> u64 {
    tokio::time::sleep(Duration::from_millis(1)).await;
    total
}

impl Actor for Counter {
    const KIND: &'static str = "counter";

    fn declare(declaration: &mut Declaration<Self>) {
        runtime::accept!(
            Counter,
            declaration.on_request_later::<Add>("Adds and stores.", Self::add)
        );
        declaration.on_request_later("Obeys.", |_, _, fate: Fate, reply, context| {
            context.hold_mailbox(&reply);
            match fate {
                Fate::Dropped => {}
                Fate::DroppedByThread => drop(std::thread::spawn(|| drop(reply))),
                Fate::SentByThread => drop(std::thread::spawn(|| reply.send(Ok(Total(7))))),
                Fate::SentBeforeStop => {
                    reply.send(Err("closed".to_owned()));
                    context.stop();
                }
                Fate::Panic => panic!("as ordered"),
            }
        });
    }
}

impl Counter {
    fn add(&mut self, _: &Pid, add: Add, reply: Reply<u64>, context: &mut Context<'_, Self>) {
        context.hold_mailbox(&reply);
        context.run(store(self.total + add.0), |counter, total, _| {
            counter.total = total;
            reply.send(total);
        });
    }
}

#[tokio::test]
async fn a_held_mailbox_keeps_requests_apart_and_in_order() {
    let (here, there) = (node().await, node().await);
    for node in [&here, &there] {
        let counter = node.spawn("counter", Counter::default(), Placement::Here);
        let counter = counter.unwrap().address();
        let add = |number| counter.ask_from(&here, Add(number), TIMEOUT);
        let totals = tokio::join!(biased; add(1), add(10), add(100));
        assert_eq!(totals, (Ok(1), Ok(11), Ok(111)));
        let posted = http(node, "POST /counter/test.Add", "1000").await;
        assert_eq!(posted, (200, "1111".to_owned()));
    }
}

#[tokio::test]
async fn each_fate_of_a_reply_reaches_the_asker() {
    let (here, there) = (node().await, node().await);
    for node in [&here, &there] {
        let restarts = Restarts {
            first_delay: Duration::ZERO,
            ..Restarts::default()
        };
        let counter = node.supervise("counter", Counter::default, Placement::Here, restarts);
        let pid = counter.unwrap().pid().clone();
        let ask = |fate| here.ask(&pid, fate, TIMEOUT);
        for fate in [Fate::Dropped, Fate::DroppedByThread] {
            assert_eq!(ask(fate).await, Err(AskError::NoResponse(pid.clone())));
        }
        let (status, text) = http(node, "POST /counter/test.Fate", "\"Dropped\"").await;
        assert!(status == 503 && text.contains("dropped"), "{text}");
        assert_eq!(ask(Fate::SentByThread).await, Ok(Ok(Total(7))));
        let exited = AskError::Exited(pid.clone(), panicked());
        assert_eq!(ask(Fate::Panic).await, Err(exited));
        let posted = http(node, "POST /counter/test.Add", "1").await;
        assert_eq!(posted, (200, "1".to_owned()));
        assert_eq!(
            ask(Fate::SentBeforeStop).await,
            Ok(Err("closed".to_owned()))
        );
    }
}

#[test]
fn addresses_are_compared_and_written_as_their_pids() {
    let address = |id| Address::<Counter>::new(Pid::new(id, ([127, 0, 0, 1], 1).into()));
    let addresses = ["b", "a", "b"].map(address);
    assert_eq!(HashSet::from(addresses.clone()).len(), 2);
    let sorted = BTreeSet::from(addresses).into_iter();
    let sorted: Vec<_> = sorted.map(|it| it.to_string()).collect();
    assert_eq!(sorted, ["a@127.0.0.1:1", "b@127.0.0.1:1"]);
}
