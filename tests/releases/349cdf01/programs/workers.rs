//! A framework with workers. It finds the number below a limit that has the longest Collatz sequence.
//!
//! You start it as the coordinator. It uploads itself, and its copies on the agents search pieces of the range.

use std::error::Error;
use std::ops::Range;
use std::process::ExitCode;
use std::time::Duration;

use actors::framework::Runner;
use actors::messages::v1::FrameworkInfo;
use actors::runtime::{self, Actor, Context, Declaration, ExitReason, Pid, Request};
use actors::workers::{Worker, Workers};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

#[cfg(test)]
mod tests;

/// Number of pieces into which the range is cut.
const PIECES: u64 = 300;
/// Maximum time for one piece. The loss of a worker is noticed long before.
const TIMEOUT: Duration = Duration::from_secs(3600);

/// A new worker's offer to search.
#[derive(Serialize, Deserialize)]
struct Ready;

/// The request to search a piece.
#[derive(Serialize, Deserialize)]
struct Search(Range<u64>);

/// The longest sequence of a piece.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Longest {
    steps: u32,
    start: u64,
}

runtime::message!(
    Ready = "collatz.Ready",
    Search = "collatz.Search",
    Longest = "collatz.Longest"
);

impl Request for Search {
    type Response = Longest;
}

/// Hands the pieces out, and stops when all are searched.
#[derive(Default)]
struct Coordinator {
    waiting: Vec<Range<u64>>,
    /// Number of pieces that wait or are being searched.
    unfinished: usize,
    idle: Vec<Pid>,
    longest: Longest,
    result: Option<oneshot::Sender<Longest>>,
}

impl Coordinator {
    fn new(limit: u64) -> (Self, oneshot::Receiver<Longest>) {
        let size = limit.div_ceil(PIECES).max(1);
        let piece = |start: u64| start..start.saturating_add(size).min(limit);
        let waiting: Vec<_> = (1..limit).step_by(size as usize).map(piece).collect();
        let (sender, result) = oneshot::channel();
        let coordinator = Self {
            unfinished: waiting.len(),
            waiting,
            result: Some(sender),
            ..Self::default()
        };
        (coordinator, result)
    }

    fn hand_out(&mut self, context: &mut Context<'_, Self>) {
        while !self.idle.is_empty()
            && let Some(piece) = self.waiting.pop()
        {
            let (worker, search) = (self.idle.remove(0), Search(piece.clone()));
            context.ask(&worker.clone(), search, TIMEOUT, |it, result, context| {
                if let Ok(longest) = result {
                    it.longest = it.longest.max(longest);
                    it.unfinished -= 1;
                    it.idle.push(worker);
                } else {
                    // The kit replaces the worker.
                    it.waiting.push(piece);
                }
                it.hand_out(context);
            });
        }
        if self.unfinished == 0 {
            let _ = self.result.take().map(|it| it.send(self.longest));
            context.stop();
        }
    }
}

impl Actor for Coordinator {
    const KIND: &'static str = "coordinator";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("Adds a worker.", |it, worker, Ready, context| {
            it.idle.push(worker.clone());
            it.hand_out(context);
        });
    }
}

/// The actor of a worker, with the pid of its coordinator.
struct Searcher(Pid);

impl Actor for Searcher {
    const KIND: &'static str = "searcher";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on_request("Searches a piece.", |_, _, Search(piece), _| {
            piece.map(sequence).max().unwrap_or_default()
        });
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        context.link(&self.0);
        context.send(&self.0, Ready);
    }

    fn exited_with(&mut self, _: &Pid, _: ExitReason, context: &mut Context<'_, Self>) {
        context.stop();
    }
}

fn sequence(start: u64) -> Longest {
    let (mut number, mut steps) = (u128::from(start), 0);
    while number > 1 {
        let is_odd = number % 2 == 1;
        number = if is_odd { 3 * number + 1 } else { number / 2 };
        steps += 1;
    }
    Longest { steps, start }
}

fn describe() -> Result<(FrameworkInfo, Workers), Box<dyn Error>> {
    let info = FrameworkInfo {
        name: "collatz".into(),
        ..Default::default()
    };
    Ok((info, Workers::new(3, "cpus:0.25;mem:64".parse()?)))
}

async fn run() -> Result<(), Box<dyn Error>> {
    if let Some(worker) = Worker::join().await? {
        return Ok(worker.run(Searcher).await?);
    }
    let limit = std::env::args().nth(1).and_then(|it| it.parse().ok());
    let limit = limit.filter(|it| *it > 1).ok_or("give a limit above 1")?;
    let (coordinator, result) = Coordinator::new(limit);
    let (info, workers) = describe()?;
    let runner = Runner::from_settings(info)?;
    runner.run_workers(workers, coordinator).await?;
    let Longest { steps, start } = result.await?;
    println!("{start} takes {steps} steps");
    Ok(())
}

#[tokio::main]
async fn main() -> ExitCode {
    let result = run().await.inspect_err(|error| eprintln!("{error}"));
    result.map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}
