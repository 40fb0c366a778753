//! Measures batches of short commands through `mesos run`, beside HyperQueue.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use crate::Result;
use crate::master::{Master, Side, start_agent_with};
use crate::report::Figures;

const COMMANDS: usize = 2_000;
const AT_ONCE: usize = 32;
const ISOLATION: &str = "--isolation=cgroups/cpu,cgroups/mem";
const HYPERQUEUE_SCRIPT: &str = include_str!("../../hyperqueue_batch.py");

pub fn run(side: Side<'_>) -> Result<Figures> {
    compare(side, COMMANDS)
}

pub fn run_large(side: Side<'_>) -> Result<Figures> {
    compare(side, 100_000)
}

pub fn run_isolated(side: Side<'_>) -> Result<Figures> {
    let isolated = own(side, COMMANDS, &[ISOLATION], &[])?;
    let peer = hyperqueue(side.folder, COMMANDS)?;
    let plain = own(side, COMMANDS, &[], &[])?;
    let mut figures = Figures::new();
    figures.insert("commands/s".to_owned(), isolated);
    figures.insert("times run.batch".to_owned(), isolated / plain);
    figures.extend(peer.map(|peer| ("times HyperQueue".to_owned(), isolated / peer)));
    figures.extend(peer.map(|peer| ("commands/s of HyperQueue".to_owned(), peer)));
    Ok(figures)
}

fn compare(side: Side<'_>, commands: usize) -> Result<Figures> {
    let plain = own(side, commands, &[], &[])?;
    let peer = hyperqueue(side.folder, commands)?;
    let stored = own(side, commands, &[], &["--state=state"])?;
    let mut figures = Figures::new();
    for (name, rate) in [("", plain), (" with --state", stored)] {
        figures.insert(format!("commands/s{name}"), rate);
        figures.extend(peer.map(|peer| (format!("times HyperQueue{name}"), rate / peer)));
    }
    figures.extend(peer.map(|peer| ("commands/s of HyperQueue".to_owned(), peer)));
    Ok(figures)
}

/// Returns the commands per second from the start of `mesos run` to its end, on a new cluster.
fn own(side: Side<'_>, commands: usize, agent_flags: &[&str], flags: &[&str]) -> Result<f64> {
    let master = Master::start(side)?;
    let _agent = start_agent_with(side.folder, &master.address.to_string(), agent_flags)?;
    master.wait_for("master/slaves_active", 1)?;
    let folder = tempfile::tempdir_in(side.folder)?;
    let file = folder.path().join("commands");
    std::fs::write(file, "/bin/true\n".repeat(commands))?;
    let mut command = Command::new(std::env::current_exe()?.with_file_name("mesos"));
    command
        .current_dir(folder.path())
        .args(["run", "--commands=commands"])
        .arg(format!("--master={}", master.address))
        .arg(format!("--at_most={AT_ONCE}"))
        .args(flags);
    let started = Instant::now();
    output(&mut command)?;
    let rate = commands as f64 / started.elapsed().as_secs_f64();
    master.wait_for("master/tasks_finished", commands)?;
    Ok(rate)
}

/// Returns the commands per second of HyperQueue, or `None` if `python3` lacks that package.
fn hyperqueue(folder: &Path, commands: usize) -> Result<Option<f64>> {
    if output(Command::new("python3").args(["-c", "import hyperqueue"])).is_err() {
        eprintln!("bench: no comparison with HyperQueue: run `pip install hyperqueue`");
        return Ok(None);
    }
    // Its server listens on all addresses, so it gets a network that has only loopback.
    let mut command = Command::new("unshare");
    command
        .current_dir(tempfile::tempdir_in(folder)?.keep())
        .args(["--net", "--map-root-user", "sh", "-c"])
        .args([r#"ip link set lo up && exec python3 -c "$@""#, "sh"])
        .arg(HYPERQUEUE_SCRIPT)
        .args([commands.to_string(), AT_ONCE.to_string()]);
    // The server prints its addresses first.
    let printed = output(&mut command)?;
    let seconds: f64 = printed.lines().last().unwrap_or_default().parse()?;
    Ok(Some(commands as f64 / seconds))
}

/// Runs a program to its end, and returns its output if it succeeds.
fn output(command: &mut Command) -> Result<String> {
    let output = command.stdin(Stdio::null()).output()?;
    if !output.status.success() {
        let (program, error) = (command.get_program(), &output.stderr);
        let error = String::from_utf8_lossy(error);
        return Err(format!("{} failed ({}): {error}", program.display(), output.status).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}
