//! A program on the crate `runtime-actors`.

use std::time::Duration;

use runtime_actors::{
    Actor, Context, Declaration, Handle, Limits, Node, NodeConfig, Pid, Placement, Timer,
};

#[derive(serde::Serialize, serde::Deserialize)]
struct Number(u64);
runtime_actors::message!(Number = "example.Number");

struct Stop;
runtime_actors::local_message!(Stop = "example.Stop");

struct Multiplier;

impl Actor for Multiplier {
    const KIND: &'static str = "multiplier";

    fn declare(declaration: &mut Declaration<Self>) {
        let factor = 2;
        declaration.on("Multiplies.", move |_, from, Number(number), context| {
            context.send(from, Number(factor * number));
        });
        declaration.on_local("Stops.", |_, _, Stop, context| context.stop());
    }
}

struct Asker {
    multiplier: Pid,
    timer: Option<Timer>,
    result: Option<u64>,
}

impl Actor for Asker {
    const KIND: &'static str = "asker";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("The result.", |asker, _, Number(number), context| {
            asker.result = Some(number);
            asker.timer.take().into_iter().for_each(|it| context.cancel(it));
        });
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        let node: &Node = context.node();
        assert_eq!(node.pid("asker"), *context.me());
        assert!(context.age() < Duration::from_secs(3600));
        context.link(&self.multiplier);
        context.send(&self.multiplier, Number(21));
        self.timer = Some(context.after(Duration::from_secs(60), |_, context| context.stop()));
        context.run(async { 1 }, |_, one, _| assert_eq!(one, 1));
    }

    fn exited(&mut self, _peer: &Pid, context: &mut Context<'_, Self>) {
        context.stop();
    }
}

fn start() -> std::io::Result<Node> {
    Node::start(NodeConfig {
        limits: Limits {
            mailbox: 1000,
            ..Limits::default()
        },
        ..NodeConfig::new(([127, 0, 0, 1], 0).into())
    })
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    runtime_actors::run(async {
        let (here, there) = (start()?, start()?);
        let multiplier = there.spawn("multiplier", Multiplier, Placement::OwnThread)?;
        let asker = Asker {
            multiplier: multiplier.pid().clone(),
            timer: None,
            result: None,
        };
        let asker: Handle<Asker> = here.spawn("asker", asker, Placement::Here)?;
        while asker.ask_as("result", |it, _| it.result).await != Some(Some(42)) {}
        assert_eq!(here.peers().view().len(), 1);
        assert!(there.drops().list(None).is_empty());
        assert_eq!(there.mailboxes()[0].depth(), 0);
        there.send_local(asker.pid(), multiplier.pid(), Stop);
        here.flush(Duration::from_secs(1)).await;
        Ok(())
    })
}
