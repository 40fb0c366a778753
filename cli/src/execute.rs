//! `mesos-execute`: runs a command, a task or a group of tasks on a cluster, prints status updates,
//! and exits when all tasks have ended.

mod container;
mod flags;
mod offer;
mod options;
mod progress;
mod scheduler;
mod work;

use std::io::{self, Write};
use std::process::ExitCode;

use actors::framework::current_user;
use actors::scheduler_driver::{Acknowledgements, Backoff, SchedulerConfig};
use client::cluster::Cluster;
use daemon::flags::Loaded;
use messages::v1::FrameworkInfo;
use runtime::{Node, Placement, World};
use tokio::signal::unix::{SignalKind, signal};

pub(crate) use flags::PROGRAM;
use options::Options;
use scheduler::{Outcome, Report, Scheduler};

/// Runs the program.
pub fn main() -> ExitCode {
    let loaded = match crate::arguments::read() {
        Ok(arguments) => PROGRAM.load(arguments, []),
        Err(error) => return misused(&error),
    };
    let flags = match loaded {
        Ok(Loaded::Run(flags)) => flags,
        Ok(Loaded::Print(text)) => {
            let _ = io::stdout().write_all(flags::with_exit_statuses(&text).as_bytes());
            return ExitCode::SUCCESS;
        }
        Err(error) => return misused(&error.to_string()),
    };
    for warning in flags.warnings() {
        say(&mut io::stderr(), warning);
    }
    if flags.is_given("task") && flags.is_given("networks") {
        let warning =
            "Ignoring '--networks' beside '--task'; name them in its 'container.network_infos'";
        say(&mut io::stderr(), warning);
    }
    let options = match Options::read(&flags) {
        Ok(options) => options,
        Err(error) => return misused(&error.to_string()),
    };
    let user = match current_user() {
        Ok(user) => user,
        Err(error) => return failed(&error.to_string()),
    };
    match runtime::run(run(options, user)) {
        Ok(outcome) => end(&outcome),
        Err(error) => failed(&error.to_string()),
    }
}

/// Runs the framework and prints its reports.
async fn run(options: Options, user: String) -> Result<Outcome, Box<dyn std::error::Error>> {
    let config = SchedulerConfig {
        detector: options.detector,
        framework_info: FrameworkInfo {
            user,
            ..options.framework_info
        },
        transport: options.transport,
        suppressed_roles: Vec::new(),
        acknowledgements: Acknowledgements::Automatic,
        reconcile: true,
        backoff: Backoff::default(),
    };
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let (cluster, needs) = (
        Cluster::new(&options.master, options.authorization),
        options.work.total(),
    );
    let warning = cluster.warn_if_too_large(&needs);
    tokio::pin!(warning);
    let mut is_checked = false;
    let (scheduler, mut reports) = Scheduler::new(config, options.work, options.kill_after);
    let node = Node::offline(World::Real);
    let scheduler = node.spawn("mesos-execute", scheduler, Placement::Here)?;
    loop {
        tokio::select! {
            report = reports.recv() => match report {
                Some(Report::Line(line)) => say(&mut io::stdout(), &line),
                Some(Report::Note(line)) => say(&mut io::stderr(), &line),
                Some(Report::Over(outcome)) => return Ok(outcome),
                None => return Err("The framework ended without saying how".into()),
            },
            warning = &mut warning, if !is_checked => {
                is_checked = true;
                if let Some(warning) = warning {
                    say(&mut io::stderr(), &warning);
                }
            }
            _ = interrupt.recv() => scheduler.call(Scheduler::interrupt),
            _ = terminate.recv() => scheduler.call(Scheduler::interrupt),
        }
    }
}

/// Prints a line. Ignores errors, because the reader may have closed its end.
fn say(out: &mut impl Write, line: &str) {
    let _ = writeln!(out, "{line}");
    let _ = out.flush();
}

fn end(outcome: &Outcome) -> ExitCode {
    match outcome {
        Outcome::Finished => ExitCode::SUCCESS,
        Outcome::NotFinished(reason) => {
            say(&mut io::stderr(), reason);
            ExitCode::from(flags::NOT_FINISHED)
        }
        Outcome::Failed(reason) => failed(reason),
        Outcome::Interrupted => ExitCode::from(flags::INTERRUPTED),
    }
}

fn misused(reason: &str) -> ExitCode {
    failed(&format!("{reason}\nSee `mesos-execute --help`"))
}

fn failed(reason: &str) -> ExitCode {
    say(&mut io::stderr(), reason);
    ExitCode::from(flags::FAILED)
}
