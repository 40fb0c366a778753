//! Measures an echo of 100 bytes between actors in two processes, and the same in Erlang/OTP.

use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

use runtime::{Actor, Context, Declaration, Node, NodeConfig, Pid, Placement};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::Result;
use crate::master::{Daemon, Side, free_address, wait_for_listener};
use crate::process::TICKS_PER_SECOND;
use crate::report::{Figures, add_peer, processor_time};

/// With this argument, `bench` is the process that echoes.
pub const ECHO_ARGUMENT: &str = "--echo";

const TIME: Duration = Duration::from_secs(3);
const ERLANG: &str = include_str!("../../echo.erl");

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

pub fn run_latency(side: Side<'_>) -> Result<Figures> {
    run(side, 1)
}

pub fn run_rate(side: Side<'_>) -> Result<Figures> {
    run(side, 1000)
}

fn run(side: Side<'_>, on_their_way: usize) -> Result<Figures> {
    let peer = erlang(side, on_their_way)?;
    let mut figures = runtime::run(round_trips(side, on_their_way))?;
    add_peer(&mut figures, "Erlang", peer);
    Ok(figures)
}

/// Returns the figures of `count` round trips, for which the echoing process has used this processor time.
fn describe(count: usize, used: f64) -> Figures {
    let rate = count as f64 / TIME.as_secs_f64();
    Figures::from([
        ("round trips/s".to_owned(), rate),
        processor_time(used, count, "echo"),
    ])
}

async fn round_trips(side: Side<'_>, on_their_way: usize) -> Result<Figures> {
    let address = free_address()?;
    let mut command = Command::new(std::env::current_exe()?);
    command.arg(ECHO_ARGUMENT);
    let other = Daemon::start("the echo", command, side.folder, address.port())?;
    wait_for_listener(address)?;
    let (_node, echo) = start(0).await?;
    let start = move |echo: &mut Echo, context: &mut Context<'_, Echo>| {
        for _ in 0..on_their_way {
            context.send(&Pid::new("echo", address), echo.expected.clone());
        }
    };
    echo.call(start);
    sleep(TIME).await;
    let count = echo.ask(|echo, _| echo.count).await;
    let count = count.filter(|count| *count > on_their_way);
    let count = count.ok_or("the texts don't come back")?;
    Ok(describe(count, other.process().seconds()?))
}

/// Echoes at `$PORT` until the process is killed.
pub fn serve() -> Result<()> {
    runtime::run(async {
        let _running = start(std::env::var("PORT")?.parse()?).await?;
        std::future::pending().await
    })
}

async fn start(port: u16) -> Result<(Node, runtime::Handle<Echo>)> {
    let config = NodeConfig::new(SocketAddr::from(([127, 0, 0, 1], port)));
    let node = Node::start(config).await?;
    let expected = Text("x".repeat(100));
    let echo = node.spawn("echo", Echo { expected, count: 0 }, Placement::Here)?;
    Ok((node, echo))
}

/// Measures Erlang. Returns no figures if it is not installed.
fn erlang(side: Side<'_>, on_their_way: usize) -> Result<Figures> {
    std::fs::write(side.folder.join("echo.erl"), ERLANG)?;
    let mut compile = Command::new("erlc");
    if compile
        .arg("echo.erl")
        .current_dir(side.folder)
        .status()
        .is_err()
    {
        eprintln!("bench: no comparison with Erlang: install erlang-base");
        return Ok(Figures::new());
    }
    let output = Command::new("erl")
        .args(["-noshell", "-run", "echo", "main"])
        .arg(free_address()?.port().to_string())
        .args([on_their_way.to_string(), TIME.as_millis().to_string()])
        .current_dir(side.folder)
        .output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let numbers = text.split_whitespace().flat_map(str::parse);
    match Vec::from_iter(numbers)[..] {
        [count, ticks] => Ok(describe(count, ticks as f64 / TICKS_PER_SECOND)),
        _ => Err(format!("Erlang has failed: {text}").into()),
    }
}
