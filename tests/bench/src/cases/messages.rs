//! Measures an echo of 100 bytes between actors in two processes, and the same in Erlang/OTP.

use std::process::Command;
use std::time::Duration;

use crate::Result;
use crate::master::{Daemon, Side, free_address, under, wait_for_listener};
use crate::process::TICKS_PER_SECOND;
use crate::report::{Figures, add_peer, processor_time};

const TIME: Duration = Duration::from_secs(3);
const ERLANG: &str = include_str!("../../echo.erl");

/// The round trips of a case.
#[derive(Clone, Copy)]
struct Load {
    /// `send` for plain messages, or `ask` for requests.
    way: &'static str,
    on_their_way: usize,
}

pub fn run_latency(side: Side<'_>) -> Result<Figures> {
    run(side, "send", 1)
}

pub fn run_rate(side: Side<'_>) -> Result<Figures> {
    run(side, "send", 1000)
}

pub fn run_request_latency(side: Side<'_>) -> Result<Figures> {
    run(side, "ask", 1)
}

pub fn run_request_rate(side: Side<'_>) -> Result<Figures> {
    run(side, "ask", 1000)
}

fn run(side: Side<'_>, way: &'static str, on_their_way: usize) -> Result<Figures> {
    let load = Load { way, on_their_way };
    let peer = erlang(side, load)?;
    let mut figures = round_trips(side, load)?;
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

/// Measures two processes of `bench-echo`.
fn round_trips(side: Side<'_>, load: Load) -> Result<Figures> {
    let (count, used) = echo(side, load, TIME)?;
    Ok(describe(count, used))
}

/// Sends requests one at a time, for some milliseconds. Returns their number.
pub(super) fn requests(side: Side<'_>, milliseconds: usize) -> Result<usize> {
    let load = Load {
        way: "ask",
        on_their_way: 1,
    };
    Ok(echo(side, load, Duration::from_millis(milliseconds as u64))?.0)
}

/// Returns the number of round trips, and the processor time of the echoing process.
fn echo(side: Side<'_>, load: Load, time: Duration) -> Result<(usize, f64)> {
    let program = std::env::current_exe()?.with_file_name("bench-echo");
    let address = free_address()?;
    let command = under(side.wrapper, Command::new(&program), side.folder)?;
    let other = Daemon::start("bench-echo", command, side.folder, address.port())?;
    wait_for_listener(address)?;
    let output = under(side.wrapper, Command::new(program), side.folder)?
        .arg(load.way)
        .args([address.to_string(), load.on_their_way.to_string()])
        .arg(time.as_millis().to_string())
        .output()?;
    let Ok(count) = String::from_utf8_lossy(&output.stdout).trim().parse() else {
        let error = String::from_utf8_lossy(&output.stderr);
        return Err(format!("bench-echo has failed: {error}").into());
    };
    Ok((count, other.process().seconds()?))
}

/// Measures Erlang. Returns no figures if it is not installed.
fn erlang(side: Side<'_>, load: Load) -> Result<Figures> {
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
        .args(["-noshell", "-run", "echo", "main", load.way])
        .arg(free_address()?.port().to_string())
        .args([load.on_their_way.to_string(), TIME.as_millis().to_string()])
        .current_dir(side.folder)
        .output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let numbers = text.split_whitespace().flat_map(str::parse);
    match Vec::from_iter(numbers)[..] {
        [count, ticks] => Ok(describe(count, ticks as f64 / TICKS_PER_SECOND)),
        _ => Err(format!("Erlang has failed: {text}").into()),
    }
}
