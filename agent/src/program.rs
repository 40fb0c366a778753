//! The program `mesos-agent`, also named `mesos-slave`.

use std::collections::BTreeSet;
use std::error::Error;
use std::process::ExitCode;

use containerizer::mount;
use daemon::ExitReason;
use daemon::flags::Flags;
use runtime::{Limits, World};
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
    daemon::run(&PROGRAM, async |flags| {
        let options = read_options(&flags, |name| std::env::var(name).ok())?;
        if options.cleans_up {
            clean_up(&options).await?;
            return Ok(ExitReason::Asked);
        }
        let mut running = start_real(options, &flags).await?;
        running.watch_acls(&PROGRAM);
        let node = running.node.clone();
        let reason = daemon::serve(&node, end(&mut running)).await;
        if !running.has_ended() {
            info!("exiting; tasks of frameworks with checkpointing go on (SIGUSR1 would end them)");
            // The master has told its clients that their last operations are accepted.
            running.written().await;
        }
        Ok(reason)
    })
}

/// Creates the work directory, reads the options for this machine, and logs warnings about them. `variable` reads the
/// environment.
///
/// # Errors
///
/// If a flag is invalid, or the work directory can't be used.
pub fn read_options(
    flags: &Flags,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Options, Box<dyn Error>> {
    let work_dir = options::work_dir(flags)?;
    create_work_dir(&work_dir)?;
    let options = Options::read(flags, variable, &Machine::probe(&work_dir))?;
    options
        .common
        .address
        .remember(options.common.work_dir.as_deref());
    advise(flags, &options);
    Ok(options)
}

/// Starts an agent on this machine.
///
/// # Errors
///
/// If its checkpoints, its containers or its port can't be used.
pub async fn start_real(options: Options, flags: &Flags) -> Result<Running, Box<dyn Error>> {
    let ports = Ports::real(&options)?;
    let surroundings = Surroundings {
        world: World::Real,
        limits: Limits::from_flags(flags)?,
    };
    Ok(crate::start(options, ports, surroundings).await?)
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
        .common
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

/// Kills the tasks of the former process. The next one reports their ends. Returns the work directory,
/// still locked.
///
/// # Errors
///
/// Fails if an agent runs in the work directory, or if a container can't be destroyed.
pub async fn end_containers(options: &Options) -> Result<RealDisk, Box<dyn Error>> {
    // Fails if an agent runs.
    let locked = RealDisk::open(&options.core.work_dir)?;
    let containerizer = containerizer(options)?;
    containerizer.recover(BTreeSet::new()).await?;
    if containerizer.counters().destroy_errors > 0 {
        return Err("some containers still run; see above".into());
    }
    Ok(locked)
}

/// Kills the tasks of the former process, and forgets the agent's ID. Reservations and volumes stay.
///
/// # Errors
///
/// As [`end_containers`], or if the checkpoints can't be removed.
pub async fn clean_up(options: &Options) -> Result<(), Box<dyn Error>> {
    let _locked = end_containers(options).await?;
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

/// Waits for the agent's end. SIGUSR1 makes it end all tasks and leave the cluster. SIGUSR2 makes it end all tasks
/// and keep its ID.
async fn end(running: &mut Running) -> ExitReason {
    let (Ok(mut leave), Ok(mut shut_down)) = (
        signal(SignalKind::user_defined1()),
        signal(SignalKind::user_defined2()),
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
            _ = shut_down.recv() => {
                info!("received SIGUSR2: ending all tasks, because the machine shuts down");
                running.shut_down_with_machine();
            }
        }
    }
}

fn reason(ended: Ended) -> ExitReason {
    match ended.exit_code {
        0 => ExitReason::Asked,
        _ => ExitReason::Failed(ended.reason),
    }
}
