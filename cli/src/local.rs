//! `mesos-local`: runs a whole cluster on this machine, for testing and experiments.

mod flags;
mod leftovers;
mod masters;
mod process;
mod scheduler;
mod settings;
mod several;
mod work_dir;
mod zookeeper;

use std::fs::DirBuilder;
use std::io::Write as _;
use std::net::IpAddr;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use client::cluster::{Cluster, ClusterError};
use client::local_cluster;
use daemon::flags::{Flags, Loaded, Program};
use daemon::logging;
use daemon::{self, ExitReason};
use runtime::{Node, World, tls};
use tokio::signal::unix::{SignalKind, signal};

use flags::{Local, PROGRAM, split};
use masters::Masters;

/// Time after which the user is told that agents are slow to register.
const SLOW_REGISTRATION: Duration = Duration::from_secs(10);
/// Polling interval while the cluster starts.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

type Problem = Box<dyn std::error::Error>;

/// Runs the program.
pub fn main() -> ExitCode {
    let (own, rest) = match crate::arguments::read() {
        Ok(arguments) => split(arguments.into_iter()),
        Err(error) => {
            complain(&error);
            return ExitCode::FAILURE;
        }
    };
    match PROGRAM.load_all(own, no_environment()) {
        Ok(Loaded::Run(flags)) => daemon::main(run(flags, rest)),
        Ok(Loaded::Print(text)) => {
            say(&flags::with_others(text.trim_end()));
            ExitCode::SUCCESS
        }
        Err(error) => {
            complain(&format!("{error}\nSee `mesos-local --help`"));
            ExitCode::FAILURE
        }
    }
}

/// Returns an empty environment. Variables for other daemons on this machine must not affect the
/// cluster.
fn no_environment() -> [(String, String); 0] {
    []
}

fn say(text: &str) {
    let _ = writeln!(std::io::stdout(), "{text}");
}

fn complain(text: &str) {
    let _ = writeln!(std::io::stderr(), "{text}");
}

async fn run(flags: Flags, rest: Vec<String>) -> Result<ExitReason, Problem> {
    let local = Local::read(&flags, work_dir::prepare(flags.get("work_dir")?).await?)?;
    let log_dir = local.work_dir.join("log");
    // Logs can hold commands and the output of failed launches.
    let _ = DirBuilder::new().mode(0o700).create(&log_dir);
    let log_program = Program {
        flags: &[logging::FLAGS],
        ..PROGRAM
    };
    let log_flags = vec![
        format!("--log_dir={}", log_dir.display()),
        format!("--quiet={}", !local.verbose),
    ];
    logging::start(PROGRAM.name, &load(&log_program, &[], log_flags)?)
        .map_err(|error| format!("{error}. Choose a folder of your own with --work_dir"))?;

    if cfg!(debug_assertions) {
        say(
            "These programs are unoptimised. For real use, build them with `cargo build --release -p mesos`.",
        );
    }
    say(&format!(
        "Starting a cluster in {}",
        local.work_dir.display()
    ));
    let rest = settings::complete(rest, &local.work_dir)?;
    for master in local_cluster::running() {
        say(&format!("Another cluster of yours runs at {master}."));
    }
    let explain = |error| leftovers::explain(error, &local.work_dir);
    let mut masters = (Masters::start(&local, &rest, &log_dir).await).map_err(explain)?;
    let master = masters.locator();
    work_dir::leave_out_agents(&local.work_dir, local.agents).await?;
    let mut agents = Vec::new();
    for number in 1..=local.agents {
        let (agent, resources) =
            (start_agent(&local, number, &master, &rest).await).map_err(explain)?;
        say(&format!(
            "  agent {number}   {}  {resources}",
            tls::url(agent.node.address())
        ));
        agents.push(agent);
    }
    wait_for_agents(&master, local.agents).await;
    // The cluster is of use without the scheduler, so its failure ends nothing.
    if local.has_scheduler {
        match scheduler::start(&local, &master, &rest).await {
            Ok(mut scheduler) => {
                say(&format!(
                    "  scheduler {}",
                    tls::url(scheduler.node.address())
                ));
                tokio::spawn(async move {
                    let reason = scheduler.ended.recv().await.unwrap_or_default();
                    complain(&format!("The scheduler has ended: {reason}"));
                    drop(scheduler);
                });
            }
            Err(error) => complain(&format!("The scheduler can't start: {error}")),
        }
    }
    let _announcement = local_cluster::announce(&master)
        .inspect_err(|error| complain(&format!("Commands need --master={master}: {error}")));
    say_who_gets_in(&local);
    let greeting = format!(
        "Ready. Open {} or try\n  \
         mesos run --master={master} 'echo hello'\n  \
         mesos agents --master={master}\n\
         Logs are in {}. Ctrl-C ends the cluster.",
        tls::url(masters.address()),
        log_dir.display()
    );
    let serving = async {
        say(&greeting);
        masters.ended().await
    };
    tokio::select! {
        // Ctrl-C must be handled before the greeting invites it.
        biased;
        () = daemon::interrupted() => {}
        () = terminal_closed() => {}
        reason = serving => return Ok(ExitReason::Failed(reason)),
    }
    say("\nEnding the cluster …");
    // Agents keep their IDs, under which the output of ended tasks is found.
    for agent in &agents {
        agent.shut_down_with_machine();
    }
    let farewell = async {
        for agent in &mut agents {
            agent.ended().await;
        }
    };
    tokio::select! {
        () = farewell => {}
        () = daemon::interrupted() => complain("Some tasks may still run. The next start finds them again."),
    }
    say("Ended.");
    Ok(ExitReason::Asked)
}

/// Waits for SIGHUP, unless the user has asked to ignore it, as with `nohup`.
async fn terminal_closed() {
    let status = procfs::process::Process::myself().and_then(|own| own.status());
    let hangup = SignalKind::hangup();
    let is_ignored =
        status.is_ok_and(|status| status.sigign & (1 << (hangup.as_raw_value() - 1)) != 0);
    if !is_ignored && let Ok(mut signals) = signal(hangup) {
        signals.recv().await;
        return;
    }
    std::future::pending().await
}

/// Tells the user who can use a cluster that listens on a network.
fn say_who_gets_in(local: &Local) {
    let ip = &local.ip;
    if ip.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()) {
        return;
    }
    let who = if Node::offline(World::Real).requires_certificates() {
        "has a certificate"
    } else {
        "reaches its ports"
    };
    let rights = if rustix::process::geteuid().is_root() {
        "root's"
    } else {
        "your"
    };
    say(&format!(
        "The cluster listens on {ip}. Anybody on another machine who {who} can run commands here, with {rights} \
         rights. `mesos init` creates a cluster with logins."
    ));
}

/// Returns the arguments of a daemon: those from the user that it supports, and those set by this
/// program.
fn arguments(program: &Program, rest: &[String], set: Vec<String>) -> Vec<String> {
    let given = rest.iter().filter(|flag| program.takes(flag)).cloned();
    given.chain(set).collect()
}

/// Loads the flags of a daemon.
fn load(program: &Program, rest: &[String], set: Vec<String>) -> Result<Flags, Problem> {
    let flags = flags_to_run(program.load_all(arguments(program, rest, set), no_environment())?)?;
    // The daemons log to a file, where nobody would look for these.
    for warning in flags.warnings() {
        complain(warning);
    }
    daemon::log_ignored(&flags);
    Ok(flags)
}

fn flags_to_run(loaded: Loaded) -> Result<Flags, Problem> {
    match loaded {
        Loaded::Run(flags) => Ok(flags),
        Loaded::Print(text) => Err(text.into()),
    }
}

async fn start_agent(
    local: &Local,
    number: u16,
    master: &str,
    rest: &[String],
) -> Result<(agent::Running, String), Problem> {
    let work_dir: PathBuf = local.work_dir.join("agents").join(number.to_string());
    let port = match local.agent_port {
        0 => 0,
        first => first.saturating_add(number - 1),
    };
    let set = vec![
        format!("--ip={}", local.ip),
        format!("--port={port}"),
        format!("--master={master}"),
        format!("--work_dir={}", work_dir.display()),
    ];
    let flags = load(&agent::PROGRAM, rest, set)?;
    let options = agent::read_options(&flags, |_| None)?;
    if options.cleans_up {
        agent::clean_up(&options).await?;
    }
    let resources = options.resources();
    Ok((agent::start_real(options, &flags).await?, resources))
}

async fn wait_for_agents(master: &str, count: u16) {
    let cluster = Cluster::new(master, None);
    let registered = async {
        loop {
            match cluster.agents().await {
                Ok(found) if found.agents.len() >= usize::from(count) => break,
                // A master that wants credentials does not tell.
                Err(ClusterError::Unauthenticated) => break,
                _ => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    };
    tokio::pin!(registered);
    if tokio::time::timeout(SLOW_REGISTRATION, &mut registered)
        .await
        .is_err()
    {
        say("  … agents take long to register; the logs may say why");
        registered.await;
    }
}
