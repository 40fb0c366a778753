//! Tests of the data behind the page of actors, and of traces that actors guide.

use std::time::Duration;

use runtime::inspect::{NodeView, Phase, TraceList, WaitKind, Waterfall};
use runtime::{Actor, Context, Declaration, Node, NodeConfig, Pid, Placement};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use crate::looking::http;

const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Serialize, Deserialize)]
struct Order(String);
#[derive(Serialize, Deserialize)]
struct Cooked(String);
runtime::message!(Order = "test.Order", Cooked = "test.Cooked");

/// Passes the orders of guests to the kitchen, and reports those that are done.
struct Waiter {
    kitchen: Pid,
    served: mpsc::UnboundedSender<String>,
}

impl Actor for Waiter {
    const KIND: &'static str = "waiter";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("A dish is done.", |waiter, _, Cooked(dish), context| {
            context.trace().finish("guest", "serve", || dish.clone());
            context.count_sent("guests");
            let _ = waiter.served.send(dish);
        });
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        context.trace().offer("meal");
    }
}

impl Waiter {
    fn order(&mut self, dish: &str, context: &mut Context<'_, Self>) {
        context.trace().found("meal", || dish.to_owned());
        context.send(&self.kitchen, Order(dish.to_owned()));
    }
}

/// Passes orders to a cook, who is no actor.
struct Kitchen(mpsc::UnboundedSender<(Pid, String)>);

impl Actor for Kitchen {
    const KIND: &'static str = "kitchen";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("Orders a dish.", |kitchen, from, Order(dish), context| {
            context.trace().leave("cook", "ticket", || [dish.clone()]);
            let _ = kitchen.0.send((from.clone(), dish));
        });
    }
}

async fn node() -> Node {
    let config = NodeConfig::new(([127, 0, 0, 1], 0).into());
    Node::start(config).await.unwrap()
}

async fn get<T: DeserializeOwned>(node: &Node, path: &str) -> T {
    let (status, body) = http(node, "GET", &format!("/__actors__/{path}")).await;
    assert_eq!(status, 200, "{path}");
    serde_json::from_value(body).unwrap()
}

/// Orders three dishes while the second is searched for. Returns the nodes of waiter and kitchen.
async fn serve(kitchen_reports: bool) -> (Node, Node) {
    let (front, back) = (node().await, node().await);
    let (tickets, mut cook) = mpsc::unbounded_channel();
    let kitchen = back.spawn("kitchen(1)", Kitchen(tickets), Placement::Here);
    let kitchen = kitchen.unwrap();
    let (served, mut guest) = mpsc::unbounded_channel();
    let waiter = Waiter {
        kitchen: kitchen.pid().clone(),
        served,
    };
    let waiter = front.spawn("waiter", waiter, Placement::Here).unwrap();
    waiter.ask(|_, _| ()).await.unwrap();
    if kitchen_reports {
        let front = front.address();
        kitchen.call(move |_, context| context.trace().report_to(front));
    }
    let search = "/__actors__/traces?topic=meal&about=pie";
    assert_eq!(http(&front, "POST", search).await.0, 200);
    for dish in ["soup", "apple pie", "pork pie"] {
        waiter.call_from("guests", "order", |it, context| it.order(dish, context));
        let (to, dish) = cook.recv().await.unwrap();
        kitchen.call_from("cooks", "done", move |_, context| {
            context.trace().resume("cook", || dish.clone());
            context.run_as("garnish", async {}, move |_, (), context| {
                context.trace().step("parsley", Duration::from_micros(1));
                context.send(&to, Cooked(dish));
            });
        });
        guest.recv().await.unwrap();
    }
    (front, back)
}

fn run(test: impl Future<Output = ()> + 'static) {
    runtime::run(async { tokio::time::timeout(TIMEOUT, test).await.unwrap() });
}

#[test]
fn one_occurrence_of_a_topic_is_gathered_from_nodes_and_parties() {
    run(async {
        let (front, back) = serve(true).await;
        let list: TraceList = get(&front, "traces").await;
        assert_eq!((list.topics, list.is_on), (vec!["meal".to_owned()], false));
        let found = list.traces.iter().filter(|it| it.recording.is_some());
        let found: Vec<_> = found.collect();
        assert_eq!((found.len(), &*found[0].title), (1, "apple pie"));
        let path = format!("traces/{}", found[0].trace);
        let waterfall = loop {
            let waterfall: Waterfall = get(&front, &path).await;
            if waterfall.is_complete {
                break waterfall;
            }
        };
        let rows = waterfall.rows.iter().filter(|it| it.is_critical);
        let rows = rows.map(|it| (&*it.actor, &*it.name, it.node == back.address()));
        let expected = [
            ("waiter", "order", false),
            ("waiter", "Order → kitchen(1)", false),
            ("kitchen(1)", "Order", true),
            ("kitchen(1)", "ticket → cook", true),
            ("kitchen(1)", "done ← cook", true),
            ("kitchen(1)", "garnish", true),
            ("kitchen(1)", "Cooked → waiter", true),
            ("waiter", "Cooked", false),
            ("waiter", "serve → guest", false),
        ];
        assert_eq!(rows.collect::<Vec<_>>(), expected);
        let cook = waterfall.shares.iter().find(|it| it.owner == "cook");
        assert_eq!(cook.unwrap().phase, Phase::Party);
        for (format, key) in [("perfetto", "traceEvents"), ("otlp", "resourceSpans")] {
            let export: serde_json::Value = get(&front, &format!("{path}?format={format}")).await;
            assert!(export[key].is_array(), "{format}");
        }
    });
}

#[test]
fn a_node_follows_only_the_traces_of_the_node_that_it_reports_to() {
    run(async {
        let (_front, back) = serve(false).await;
        assert_eq!(get::<TraceList>(&back, "traces").await.traces, []);
    });
}

#[test]
fn the_view_shows_who_sends_to_whom_and_what_actors_wait_for() {
    run(async {
        let (front, back) = serve(false).await;
        let view: NodeView = get(&front, "data").await;
        let flows = view.flows.iter();
        let flows: Vec<_> = (flows.map(|it| (&*it.from.name, &*it.to.name, it.count))).collect();
        let expected = [
            ("guests", "waiter", 3),
            ("kitchen", "waiter", 3),
            ("waiter", "kitchen", 3),
            ("waiter", "guests", 3),
        ];
        assert_eq!(flows, expected);
        assert_eq!(view.peers[0].address, back.address());
        let waiter = view.actors.iter().find(|it| it.id == "waiter").unwrap();
        let order = waiter.events.iter().find(|it| it.name == "order").unwrap();
        assert_eq!((&*order.kind, order.count), ("call", 3));
        assert!(waiter.events.iter().any(|it| it.name == "flush"));

        let idle = Kitchen(mpsc::unbounded_channel().0);
        let idle = front.spawn("idle", idle, Placement::Here).unwrap();
        idle.call(|_, context| {
            for _ in 0..2 {
                context.run_as("bake", std::future::pending::<()>(), |_, (), _| {});
            }
            context.after_as("close", Duration::from_secs(1000), |_, _| {});
        });
        let idle = loop {
            let mut actors = get::<NodeView>(&front, "data").await.actors.into_iter();
            if let Some(idle) = actors.find(|it| it.id == "idle" && it.trouble.is_some()) {
                break idle;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        };
        let waits = idle.waits.iter().map(|it| (&*it.name, it.kind, it.count));
        let expected = [("bake", WaitKind::Work, 2), ("close", WaitKind::Timer, 1)];
        assert_eq!(waits.collect::<Vec<_>>(), expected);
        assert!(idle.trouble.unwrap().contains("waiting for \"bake\""));
    });
}

#[test]
fn invalid_requests_are_refused() {
    run(async {
        let node = node().await;
        for (method, path, status) in [
            ("GET", "", 307),
            ("GET", "/", 200),
            ("GET", "/other.js", 404),
            ("GET", "/traces/1", 404),
            ("POST", "/traces/1", 405),
            ("PUT", "/traces", 405),
            ("POST", "/traces?topic=meal", 400),
            ("POST", "/traces?about=pie", 400),
            ("POST", "/traces?duration=2hrs", 400),
        ] {
            let found = http(&node, method, &format!("/__actors__{path}")).await.0;
            assert_eq!(found, status, "{method} {path}");
        }
        assert!(!get::<TraceList>(&node, "traces").await.is_on);
    });
}
