//! The program `mesos-agent`, also named `mesos-slave`.

use std::collections::BTreeSet;
use std::process::ExitCode;

use containerizer::mount;
use daemon::flags::Flags;
use daemon::logging;
use daemon::{self, ExitReason};
use runtime::{Limits, World, tls};
use tokio::signal::unix::{SignalKind, signal};
use tracing::{info, warn};

use crate::checkpoints::FileCheckpoints;
use crate::daemon::{Ended, Running, Surroundings};
use crate::disk::RealDisk;
use crate::flags::PROGRAM;
use crate::machine::Machine;
use crate::options::{self, Options};
use crate::ports::{Ports, containerizer};
use crate::work_dir::create_work_dir;

/// Runs the program.
pub fn main() -> ExitCode {
    match daemon::load_flags(&PROGRAM) {
        Ok(flags) => daemon::main(run(flags)),
        Err(code) => code,
    }
}

async fn run(flags: Flags) -> Result<ExitReason, Box<dyn std::error::Error>> {
    logging::start(PROGRAM.name, &flags)?;
    daemon::log_ignored(&flags);
    let work_dir = options::work_dir(&flags)?;
    create_work_dir(&work_dir)?;
    let machine = Machine::probe(&work_dir);
    let options = Options::read(&flags, |name| std::env::var(name).ok(), &machine)?;
    advise(&flags, &options);
    if options.cleans_up {
        clean_up(&options).await?;
        return Ok(ExitReason::Asked);
    }
    let ports = Ports::real(&options)?;
    let surroundings = Surroundings {
        world: World::Real,
        limits: Limits::from_flags(&flags)?,
    };
    let running = crate::start(options, ports, surroundings).await?;
    info!("listening at {}", tls::url(running.node.address()));
    running.watch_acls(&PROGRAM);
    daemon::notify_ready();
    Ok(end(running).await)
}

/// Logs warnings about likely problems.
pub fn advise(flags: &Flags, options: &Options) {
    for warning in options.containers.isolators.isolation.warnings() {
        warn!("{warning}");
    }
    for (old, new) in &options.deprecated {
        warn!("'{old}' in --isolation is a deprecated name of {new}");
    }
    for (flag, isolator) in options.containers.isolators.ignored_flags() {
        warn!("--{flag} has no effect without {isolator} in --isolation");
    }
    options
        .address
        .warn_if_unreachable(&options.master.to_string());
    options::docker::advise(flags);
    options::images::advise(flags);
    let work_dir = &options.core.work_dir;
    if mount::is_noexec(work_dir).unwrap_or(false) {
        warn!(
            "--work_dir '{}' is on a file system mounted noexec: programs in sandboxes cannot \
             run; choose another directory, or remount it with exec",
            work_dir.display()
        );
    }
    if let Err(error) = &options.core.command_executor {
        warn!("command tasks will fail: {error}; give the right --launcher_dir");
    }
}

/// Kills the tasks of the former process, and forgets the agent's ID. Reservations and volumes stay.
async fn clean_up(options: &Options) -> Result<(), Box<dyn std::error::Error>> {
    // Fails if an agent runs.
    let _lock = RealDisk::open(&options.core.work_dir)?;
    let containerizer = containerizer(options)?;
    containerizer.recover(BTreeSet::new()).await?;
    if containerizer.counters().destroy_errors > 0 {
        return Err("some containers still run; see above".into());
    }
    let work_dir = &options.core.work_dir;
    if !FileCheckpoints::exist(work_dir) {
        warn!(
            "found no checkpoints of an agent in --work_dir '{}'",
            work_dir.display()
        );
        return Ok(());
    }
    FileCheckpoints::remove(work_dir)?;
    info!(
        "cleanup complete; the next start registers a new agent, with the same reservations and volumes"
    );
    Ok(())
}

/// Waits for the agent's end. SIGTERM and SIGINT end it after its next write. Its tasks go on, if their frameworks use
/// checkpointing. SIGUSR1 lets it end all tasks and leave the cluster first.
async fn end(mut running: Running) -> ExitReason {
    let (Ok(mut leave), Ok(mut interrupt), Ok(mut terminate)) = (
        signal(SignalKind::user_defined1()),
        signal(SignalKind::interrupt()),
        signal(SignalKind::terminate()),
    ) else {
        return reason(running.ended().await);
    };
    loop {
        tokio::select! {
            ended = running.ended() => return reason(ended),
            _ = leave.recv() => {
                info!("received SIGUSR1: ending all tasks and leaving the cluster");
                running.leave();
            }
            _ = interrupt.recv() => break,
            _ = terminate.recv() => break,
        }
    }
    info!("exiting; tasks of frameworks with checkpointing go on (SIGUSR1 would end them)");
    // The master has told its clients that their last operations are accepted.
    running.written().await;
    ExitReason::Asked
}

fn reason(ended: Ended) -> ExitReason {
    match ended.exit_code {
        0 => ExitReason::Asked,
        _ => ExitReason::Failed(ended.reason),
    }
}
