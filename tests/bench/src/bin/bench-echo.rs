//! The actors of the cases `message.*`. They have a program of their own, since `bench` lacks the system's allocator.
//!
//! `bench-echo` echoes at `$PORT` until it is killed. `bench-echo ADDRESS IN_FLIGHT MILLISECONDS` keeps that many texts
//! on their way to the first one, and prints the number of round trips.

use std::error::Error;
use std::net::SocketAddr;
use std::time::Duration;

use runtime::{Actor, Declaration, Handle, Node, NodeConfig, Pid, Placement};
use serde::{Deserialize, Serialize};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

#[derive(Serialize, Deserialize, Clone, PartialEq)]
struct Text(String);

runtime::message!(Text = "bench.Text");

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

async fn measure(other: SocketAddr, in_flight: usize, time: Duration) -> Result<()> {
    let (_node, echo) = start(0).await?;
    echo.call(move |echo, context| {
        for _ in 0..in_flight {
            context.send(&Pid::new("echo", other), echo.expected.clone());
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
        [other, in_flight, milliseconds] => {
            let time = Duration::from_millis(milliseconds.parse()?);
            runtime::run(measure(other.parse()?, in_flight.parse()?, time))
        }
        _ => Err("usage: bench-echo [ADDRESS IN_FLIGHT MILLISECONDS]".into()),
    }
}
