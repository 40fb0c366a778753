//! The actors of the cases `message.*` and `request.*`. They have a program of their own, since `bench` lacks the system's allocator.
//!
//! `bench-echo` echoes at `$PORT` until it is killed. `bench-echo send|ask ADDRESS IN_FLIGHT MILLISECONDS` keeps that many
//! messages or requests on their way to the first one, and prints the number of round trips.

use std::error::Error;
use std::net::SocketAddr;
use std::time::Duration;

use runtime::{Actor, Context, Declaration, Handle, Node, NodeConfig, Pid, Placement, Request};
use serde::{Deserialize, Serialize};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Starts one series of round trips.
type Begin = fn(&mut Echo, Pid, &mut Context<'_, Echo>);

/// The same as that of Erlang's `gen_server:call`.
const TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Serialize, Deserialize, Clone, PartialEq)]
struct Text(String);

#[derive(Serialize, Deserialize)]
struct Repeat(Text);

runtime::message!(Text = "bench.Text", Repeat = "bench.Repeat");

impl Request for Repeat {
    type Response = Text;
}

/// Sends each text back. Two of these keep messages on their way.
struct Echo {
    expected: Text,
    /// Number of texts that have arrived unchanged.
    count: usize,
}

impl Actor for Echo {
    const KIND: &'static str = "echo";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("Sends the text back.", |echo, from, text: Text, context| {
            echo.count += usize::from(text == echo.expected);
            context.send(from, text);
        });
        declaration.on_request("Responds with the text.", |_, _, Repeat(text), _| text);
    }
}

impl Echo {
    fn send(&mut self, to: Pid, context: &mut Context<'_, Self>) {
        context.send(&to, self.expected.clone());
    }

    /// Asks again after each response.
    fn ask(&mut self, to: Pid, context: &mut Context<'_, Self>) {
        context.ask(
            &to.clone(),
            Repeat(self.expected.clone()),
            TIMEOUT,
            |echo, response, context| {
                echo.count += usize::from(response.is_ok_and(|text| text == echo.expected));
                echo.ask(to, context);
            },
        );
    }
}

async fn start(port: u16) -> Result<(Node, Handle<Echo>)> {
    let config = NodeConfig::new(SocketAddr::from(([127, 0, 0, 1], port)));
    let node = Node::start(config).await?;
    let expected = Text("x".repeat(100));
    let echo = node.spawn("echo", Echo { expected, count: 0 }, Placement::Here)?;
    Ok((node, echo))
}

async fn serve() -> Result<()> {
    let _running = start(std::env::var("PORT")?.parse()?).await?;
    std::future::pending().await
}

async fn measure(begin: Begin, other: SocketAddr, in_flight: usize, time: Duration) -> Result<()> {
    let (_node, echo) = start(0).await?;
    echo.call(move |echo, context| {
        for _ in 0..in_flight {
            begin(echo, Pid::new("echo", other), context);
        }
    });
    tokio::time::sleep(time).await;
    let count = echo.ask(|echo, _| echo.count).await;
    let count = count.filter(|count| *count > in_flight);
    println!("{}", count.ok_or("the texts don't come back")?);
    Ok(())
}

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match &arguments[..] {
        [] => runtime::run(serve()),
        [way, other, in_flight, milliseconds] => {
            let begin = if way == "ask" { Echo::ask } else { Echo::send };
            let time = Duration::from_millis(milliseconds.parse()?);
            runtime::run(measure(begin, other.parse()?, in_flight.parse()?, time))
        }
        _ => Err("usage: bench-echo [send|ask ADDRESS IN_FLIGHT MILLISECONDS]".into()),
    }
}
