//! Measures the batches that the scheduler hosts, beside those of `mesos run` and beside `xargs`.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::Instant;

use super::run_batch::{AT_ONCE, COMMANDS, PROGRAM, describe, output};
use super::scheduler_deploy::await_deployment;
use crate::Result;
use crate::master::{Daemon, Master, Side, start_scheduler};
use crate::process::Process;
use crate::report::{Figures, add_peer, exponent, processor_time};

const SCRIPTS: [usize; 2] = [100, 1_000];

/// Size of the service that is deployed beside a batch.
const INSTANCES: usize = 10;

pub fn run(side: Side<'_>) -> Result<Figures> {
    let mut figures = compare(side, COMMANDS)?;
    let (alone, beside) = deployments(side)?;
    figures.insert("s/deployment, alone".to_owned(), alone);
    figures.insert("s/deployment, beside a batch".to_owned(), beside);
    for (name, script) in [
        ("", format!("{}; mesos wait all", detached())),
        (", attached", attached()),
        (", xargs", xargs()),
    ] {
        match Site::start(side, COMMANDS)?.system_calls(&script) {
            Ok(calls) => {
                let name = format!("system calls/command{name}");
                figures.insert(name, calls / COMMANDS as f64);
            }
            Err(error) => eprintln!("bench: system calls are not counted: {error}"),
        }
    }
    Ok(figures)
}

pub fn run_large(side: Side<'_>) -> Result<Figures> {
    compare(side, 100_000)
}

/// Measures scripts that are submitted one by one, until all have ended.
pub fn run_submit(side: Side<'_>) -> Result<Figures> {
    let (mut figures, mut costs) = (Figures::new(), Vec::new());
    for count in SCRIPTS {
        let site = Site::start(side, count)?;
        fs::write(site.folder.join("script"), "#!/bin/sh\n")?;
        let script = format!("for _ in $(seq {count}); do mesos submit script; done");
        let scheduler = site.scheduler.process();
        let (bytes_before, started) = (scheduler.resident_bytes()?, Instant::now());
        let (_, used) = scheduler.during(|| output(&mut site.shell(&script)?))?;
        site.master.wait_for("master/tasks_finished", count)?;
        let seconds = started.elapsed().as_secs_f64();
        let bytes = scheduler.resident_bytes()? - bytes_before;
        figures.insert(format!("s, {count} scripts"), seconds);
        figures.insert(format!("MB more, {count} scripts"), bytes / 1e6);
        figures.extend([processor_time(used, count, &format!("script of {count}"))]);
        costs.push((count as f64, seconds));
    }
    figures.insert("exponent".to_owned(), exponent(&costs));
    Ok(figures)
}

fn attached() -> String {
    format!("mesos run --commands=commands --at_most={AT_ONCE}")
}

fn detached() -> String {
    format!("{} --detach --name=all", attached())
}

fn xargs() -> String {
    format!("xargs -P{AT_ONCE} -n1 {PROGRAM} < commands")
}

fn compare(side: Side<'_>, commands: usize) -> Result<Figures> {
    let measure = |script: &str, tasks: usize| -> Result<Figures> {
        let site = Site::start(side, commands)?;
        let (used_before, started) = (site.seconds()?, Instant::now());
        output(&mut site.shell(script)?)?;
        site.master.wait_for("master/tasks_finished", tasks)?;
        let seconds = started.elapsed().as_secs_f64();
        Ok(describe(commands, seconds, site.seconds()? - used_before))
    };
    let mut figures = measure(&detached(), commands)?;
    add_peer(&mut figures, "attached", measure(&attached(), commands)?);
    add_peer(&mut figures, "xargs", measure(&xargs(), 0)?);
    Ok(figures)
}

/// Returns the seconds for a deployment on an idle cluster, and for one beside a running batch.
fn deployments(side: Side<'_>) -> Result<(f64, f64)> {
    let site = Site::start(side, 100_000)?;
    let alone = await_deployment(site.address, 0..1, INSTANCES)?;
    let script = format!("{}; mesos wait all:100", detached());
    output(&mut site.shell(&script)?)?;
    Ok((alone, await_deployment(site.address, 1..2, INSTANCES)?))
}

/// A new cluster with a scheduler, and a folder with the file `commands`.
struct Site {
    scheduler: Daemon,
    /// The scheduler's address.
    address: SocketAddr,
    agent: Daemon,
    master: Master,
    folder: PathBuf,
}

impl Site {
    fn start(side: Side<'_>, commands: usize) -> Result<Self> {
        let master = Master::start(side)?;
        let agent = master.start_agent(side.folder, &[])?;
        let (address, scheduler) = start_scheduler(side.folder, master.address)?;
        master.wait_for("master/frameworks_active", 1)?;
        let folder = tempfile::tempdir_in(side.folder)?.keep();
        let lines = format!("{PROGRAM}\n").repeat(commands);
        fs::write(folder.join("commands"), lines)?;
        Ok(Self {
            scheduler,
            address,
            agent,
            master,
            folder,
        })
    }

    /// Prepares a shell whose `mesos` talks to this cluster.
    fn shell(&self, script: &str) -> Result<Command> {
        let mut shell = Command::new("sh");
        shell
            .args(["-ec", &format!("mesos() {{ \"$0\" \"$@\"; }}; {script}")])
            .arg(std::env::current_exe()?.with_file_name("mesos"))
            .current_dir(&self.folder)
            .env("MESOS_MASTER", self.master.address.to_string());
        Ok(shell)
    }

    /// Returns the processor time of the daemons, the clients and the commands so far.
    fn seconds(&self) -> Result<f64> {
        let clients = Process::with_id(std::process::id()).seconds_of_ended()?;
        let servers = self.master.process()?.seconds()? + self.scheduler.process().seconds()?;
        Ok(clients + servers + self.agent.process().seconds_of_tree()?)
    }

    /// Counts the system calls of the whole machine while a script runs. That needs `perf`, and root.
    fn system_calls(&self, script: &str) -> Result<f64> {
        let counted = self.shell(script)?;
        let mut perf = Command::new("perf");
        perf.args([
            "stat",
            "-a",
            "-e",
            "raw_syscalls:sys_enter",
            "-x,",
            "-o",
            "calls",
            "sh",
        ])
        .args(counted.get_args())
        .current_dir(&self.folder)
        .env("MESOS_MASTER", self.master.address.to_string());
        output(&mut perf)?;
        let report = fs::read_to_string(self.folder.join("calls"))?;
        let count = report
            .lines()
            .find_map(|it| it.split(',').next()?.parse().ok());
        Ok(count.ok_or("`perf stat` has printed no count")?)
    }
}
