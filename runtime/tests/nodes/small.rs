//! A node of the small runtime beside one of this crate.

use runtime::{Actor, Context, Declaration, Node, NodeConfig, Pid, Placement};
use tokio::sync::mpsc;

#[derive(serde::Serialize, serde::Deserialize)]
struct Number(u64);
runtime::message!(Number = "test.Number");

/// Doubles one number, and ends.
struct Doubler;

impl runtime_actors::Actor for Doubler {
    const KIND: &'static str = "doubler";

    fn declare(declaration: &mut runtime_actors::Declaration<Self>) {
        declaration.on("Doubles a number.", |_, from, Number(number), context| {
            context.send(from, Number(2 * number));
            context.stop();
        });
    }
}

struct Asker {
    doubler: Pid,
    results: mpsc::UnboundedSender<(Pid, u64)>,
}

impl Actor for Asker {
    const KIND: &'static str = "asker";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("The result.", |asker, from, Number(number), _| {
            let _ = asker.results.send((from.clone(), number));
        });
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        context.send(&self.doubler, Number(21));
    }
}

#[test]
fn nodes_of_both_crates_exchange_messages() {
    runtime::run(async {
        let any_port = ([127, 0, 0, 1], 0).into();
        let small = runtime_actors::Node::start(runtime_actors::NodeConfig::new(any_port)).unwrap();
        small
            .spawn("doubler", Doubler, Placement::OwnThread)
            .unwrap();
        let node = Node::start(NodeConfig::new(any_port)).await.unwrap();
        let (results, mut received) = mpsc::unbounded_channel();
        let doubler = small.pid("doubler");
        let asker = Asker { doubler, results };
        node.spawn("asker", asker, Placement::Here).unwrap();
        assert_eq!(received.recv().await, Some((small.pid("doubler"), 42)));
    });
}
