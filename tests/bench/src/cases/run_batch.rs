//! Measures batches of short commands through `mesos run`, beside HyperQueue and `xargs`.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use crate::Result;
use crate::master::{Master, Side};
use crate::process::Process;
use crate::report::{Figures, add_peer, processor_time};

pub(super) const COMMANDS: usize = 2_000;
pub(super) const AT_ONCE: usize = 32;
pub(super) const PROGRAM: &str = "/bin/true";
const ISOLATION: &str = "--isolation=cgroups/cpu,cgroups/mem";
const HYPERQUEUE_SCRIPT: &str = include_str!("../../hyperqueue_batch.py");

pub fn run(side: Side<'_>) -> Result<Figures> {
    compare(side, COMMANDS)
}

pub fn run_large(side: Side<'_>) -> Result<Figures> {
    compare(side, 100_000)
}

pub fn run_isolated(side: Side<'_>) -> Result<Figures> {
    let mut figures = own(side, COMMANDS, &[ISOLATION], &[])?;
    add_peer(
        &mut figures,
        "HyperQueue",
        hyperqueue(side.folder, PROGRAM.as_ref(), COMMANDS)?,
    );
    Ok(figures)
}

fn compare(side: Side<'_>, commands: usize) -> Result<Figures> {
    let mut plain = own(side, commands, &[], &[])?;
    let peer = hyperqueue(side.folder, PROGRAM.as_ref(), commands)?;
    let mut stored = own(side, commands, &[], &["--state=state"])?;
    add_peer(&mut plain, "HyperQueue", peer.clone());
    add_peer(&mut plain, "xargs", xargs(commands)?);
    add_peer(&mut stored, "HyperQueue", peer);
    let stored = stored.into_iter();
    plain.extend(stored.map(|(name, value)| (format!("with --state: {name}"), value)));
    Ok(plain)
}

/// Prepares `mesos run` for a batch of short commands, in a new folder.
pub(super) fn batch(
    folder: &Path,
    master: &Master,
    commands: usize,
    at_once: usize,
) -> Result<Command> {
    let folder = tempfile::tempdir_in(folder)?.keep();
    fs::write(
        folder.join("commands"),
        format!("{PROGRAM}\n").repeat(commands),
    )?;
    let mut command = Command::new(std::env::current_exe()?.with_file_name("mesos"));
    command
        .current_dir(folder)
        .args(["run", "--commands=commands"])
        .arg(format!("--master={}", master.address))
        .arg(format!("--at_most={at_once}"));
    Ok(command)
}

/// Measures the limit of the machine: the same commands without any cluster.
fn xargs(commands: usize) -> Result<Figures> {
    let script = format!("seq {commands} | xargs -P{AT_ONCE} -n1 {PROGRAM}");
    let bench = Process::with_id(std::process::id());
    let used_before = bench.seconds_of_ended()?;
    let started = Instant::now();
    output(Command::new("sh").args(["-c", &script]))?;
    let seconds = started.elapsed().as_secs_f64();
    Ok(describe(
        commands,
        seconds,
        bench.seconds_of_ended()? - used_before,
    ))
}

/// Measures `mesos run` from its start to its end, on a new cluster. The processor time includes the commands.
fn own(side: Side<'_>, commands: usize, agent_flags: &[&str], flags: &[&str]) -> Result<Figures> {
    let master = Master::start(side)?;
    let agent = master.start_agent(side.folder, agent_flags)?;
    let mut command = batch(side.folder, &master, commands, AT_ONCE)?;
    command.args(flags);
    let (leader, agent) = (master.process()?, agent.process());
    let bench = Process::with_id(std::process::id());
    let used = || -> Result<[f64; 4]> {
        let (own, all) = (agent.seconds()?, agent.seconds_of_tree()?);
        Ok([bench.seconds_of_ended()?, leader.seconds()?, own, all - own])
    };
    let (used_before, started) = (used()?, Instant::now());
    output(&mut command)?;
    let seconds = started.elapsed().as_secs_f64();
    master.wait_for("master/tasks_finished", commands)?;
    let parts = Vec::from_iter(used()?.into_iter().zip(used_before).map(|(a, b)| a - b));
    let mut figures = describe(commands, seconds, parts.iter().sum());
    let names = ["mesos run", "master", "agent", "executors and commands"];
    for (name, used) in names.into_iter().zip(parts) {
        figures.extend([processor_time(
            used,
            commands,
            &format!("command in {name}"),
        )]);
    }
    Ok(figures)
}

pub(super) fn describe(commands: usize, seconds: f64, used: f64) -> Figures {
    Figures::from([
        ("commands/s".to_owned(), commands as f64 / seconds),
        processor_time(used, commands, "command"),
    ])
}

/// Measures HyperQueue. Returns no figures if `python3` lacks that package.
pub(super) fn hyperqueue(folder: &Path, program: &Path, commands: usize) -> Result<Figures> {
    if output(Command::new("python3").args(["-c", "import hyperqueue"])).is_err() {
        eprintln!("bench: no comparison with HyperQueue: run `pip install hyperqueue`");
        return Ok(Figures::new());
    }
    // Its server listens on all addresses, so it gets a network that has only loopback.
    let mut command = Command::new("unshare");
    command
        .current_dir(tempfile::tempdir_in(folder)?.keep())
        .args(["--net", "--map-root-user", "sh", "-c"])
        .args([r#"ip link set lo up && exec python3 -c "$@""#, "sh"])
        .arg(HYPERQUEUE_SCRIPT)
        .arg(program)
        .args([commands.to_string(), AT_ONCE.to_string()]);
    // The server prints its addresses first.
    let printed = output(&mut command)?;
    let last = printed.lines().last().and_then(|it| it.split_once(' '));
    let (seconds, used) = last.ok_or("HyperQueue has printed no times")?;
    Ok(describe(commands, seconds.parse()?, used.parse()?))
}

/// Runs a program to its end, and returns its output if it succeeds.
pub(super) fn output(command: &mut Command) -> Result<String> {
    let output = command.stdin(Stdio::null()).output()?;
    if !output.status.success() {
        let (program, error) = (command.get_program(), &output.stderr);
        let error = String::from_utf8_lossy(error);
        return Err(format!("{} failed ({}): {error}", program.display(), output.status).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}
