use std::time::Duration;

use runtime::http::{Help, Response};
use runtime::{Actor, Context, Declaration, Node, NodeConfig, Pid, Placement};

#[derive(serde::Serialize, serde::Deserialize)]
struct Greet(String);

#[derive(serde::Serialize, serde::Deserialize)]
struct Greeting(String);

runtime::message!(Greet = "example.Greet", Greeting = "example.Greeting");

impl runtime::Request for Greet {
    type Response = Greeting;
}

struct Greeter {
    count: u64,
}

impl Actor for Greeter {
    const KIND: &'static str = "greeter";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on_request("Greets.", |greeter, _, Greet(name), _| {
            greeter.count += 1;
            Greeting(format!("hello {name}"))
        });
        let help = Help::new("Counts greetings.", "Returns JSON.");
        declaration.endpoint("count", help, |greeter, _, responder, _| {
            responder.answer(Response::json(&greeter.count));
        });
    }
}

struct Guest(Pid);

impl Actor for Guest {
    const KIND: &'static str = "guest";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        let (greet, timeout) = (Greet("world".into()), Duration::from_secs(60));
        context.request(&self.0, greet, timeout, |_, response, context| {
            context.stop();
            assert_eq!(response.unwrap().0, "hello world");
        });
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    runtime::run(async {
        let start = || Node::start(NodeConfig::new(([127, 0, 0, 1], 0).into()));
        let (here, there) = (start().await?, start().await?);
        let greeter = there.spawn("greeter", Greeter { count: 0 }, Placement::OwnThread)?;
        let guest = here.spawn("guest", Guest(greeter.pid().clone()), Placement::Here)?;
        here.wait(guest.pid()).await;
        Ok(())
    })
}
