//! The process of an attached batch: flags, logging, signals and exit codes.

use std::convert::Infallible;
use std::error::Error;
use std::io::{self, Write as _};
use std::process::ExitCode;
use std::time::Duration;

use actors::scheduler_driver::Transport;
use client::cluster::Cluster;
use daemon::flags::Flags;
use daemon::logging;
use daemon::store::FileStore;
use daemon::{load_flags_with_help, log_ignored, reload_flags};
use nix::sys::signal::{SigSet, Signal};
use runtime::{Handle, Node, NodeConfig, Placement, World};
use scheduler_batch::definition::Settings;
use tracing::{Level, warn};

use crate::Needs;
use crate::collect::Destinations;
use crate::commands::{self, Commands, PROGRAM};
use crate::flags::Common;
use crate::framework::Framework;
use crate::interruption::Interruption;
use crate::journal::Journal;
use crate::single::{self, CLUSTER_FAILED, Single, SingleError};
use crate::{batch, missing_file, progress_bar, suitable_agents};

/// Exit status if a command of a list has failed.
const SOME_FAILED: u8 = 2;

/// Interval at which the files that flags name are checked for changes.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum time to send the last messages before exiting.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// The reason why this process leaves a plan that is not complete.
enum Departure {
    Signal(Interruption),
    Disconnected(SingleError),
}

/// Runs `mesos-run`.
pub fn main() -> ExitCode {
    // After `stty tostop`, the terminal would stop a run in the background at its first output.
    let _ = SigSet::from(Signal::SIGTTOU).thread_block();
    let is_submit = std::env::args_os().any(|argument| argument == "--script");
    let help = commands::help_of(if is_submit { "submit" } else { "run" });
    let flags = match load_flags_with_help(&PROGRAM, help.as_deref()) {
        Ok(flags) => flags,
        Err(code) => return code,
    };
    runtime::run(batch::run(&flags)).unwrap_or_else(|error| {
        let _ = writeln!(io::stderr(), "{error}");
        ExitCode::FAILURE
    })
}

/// Warns of a command line, as the commands of `mesos` do.
pub(crate) fn caution(text: &str) {
    let _ = writeln!(io::stderr(), "warning: {text}");
}

/// Runs the framework until its plan is complete, and reports. `base` has the settings that no flag gives.
pub(crate) async fn run(
    flags: &Flags,
    common: Common,
    base: Settings,
) -> Result<ExitCode, Box<dyn Error>> {
    let name = PROGRAM.name;
    let is_quiet: bool = flags.get("quiet")?;
    if is_quiet {
        logging::to_terminal()?;
    } else {
        logging::to_stderr(Level::INFO)?;
    }
    log_ignored(flags);
    let is_teardown = common.settings.teardown;
    let has_state = common.state.is_some();
    let is_resumed = common.state.as_ref().is_some_and(|path| path.exists());
    let journal = match common.state {
        Some(path) => Journal::Append(FileStore::open(&path)?, path),
        None if is_teardown => {
            return Err(
                "--state is required: the file in which the framework keeps its state".into(),
            );
        }
        None => Journal::Discard,
    };
    let destinations = if is_teardown {
        Destinations::default()
    } else {
        Destinations::open(flags, is_resumed)?
    };
    let mut needs = None;
    let mut commands = 0;
    let update = |plan: &mut Commands| {
        if !is_teardown {
            plan.configure(base);
            commands::apply(plan, flags)?;
            commands = plan.count().max(1);
            needs = plan.command_needs().cloned();
            if needs.is_none() {
                warn!("there is nothing to run: the file has no command");
            }
        }
        Ok::<_, Box<dyn Error>>(())
    };
    let uses_messages = matches!(
        common.settings.scheduler.transport,
        Transport::Libprocess { .. }
    );
    let needs_port = uses_messages || flags.is_given("port");
    let role = common.settings.role.clone();
    let (mut framework, over) = Framework::with_journal(common.settings, journal, update)?;
    let mut single = (commands::is_single(flags) && framework.plan().count() == 1 && !is_teardown)
        .then(|| Single::new(flags, &mut framework))
        .transpose()?;
    if single.is_none() && !is_teardown {
        single::caution_of_unused_input();
    }
    framework.set_master_flag(flags.shown().remove("master"));
    let connect = || Cluster::new(&common.master, common.authorization.clone());
    let collection = destinations.collect(|| framework.watch_records(), commands, connect());
    let cluster = connect();
    let tallies = framework.watch_tally();
    let is_asking = framework.watch_need_of_agents();
    let node = if needs_port {
        Node::start(NodeConfig::new(common.listen)).await?
    } else {
        Node::offline(World::Real)
    };
    tracing::info!("state at {}{name}/state", runtime::tls::url(node.address()));
    let framework: Handle<_> = node.spawn(name, framework, Placement::Here)?;
    let reload = async {
        check_needs(needs.as_ref(), &cluster).await;
        reload(&framework, flags).await
    };
    let agents = suitable_agents::tell(&framework, is_asking, needs.as_ref(), &role, &cluster);
    let attend = async {
        match &mut single {
            Some(single) => single.attend(&framework, &cluster).await,
            None => match progress_bar::show(tallies, is_quiet).await {},
        }
    };
    tokio::pin!(over, reload);
    let ended = tokio::select! {
        outcome = &mut over => Ok(outcome),
        never = &mut reload => match never {},
        never = agents => match never {},
        error = attend => Err(Departure::Disconnected(error)),
        signal = Interruption::next() => Err(Departure::Signal(signal)),
    };
    let (outcome, departure) = match ended {
        Ok(outcome) => (outcome, None),
        Err(departure) => {
            // Without a stored state, nothing could take the tasks over.
            framework.call(if has_state {
                Framework::leave
            } else {
                Framework::tear_down
            });
            (over.await, Some(departure))
        }
    };
    node.flush(FLUSH_TIMEOUT).await;
    let collected = collection.finish(departure.is_some()).await;
    let state = match outcome.unwrap_or_else(|_| Err("the framework ended".to_owned())) {
        Err(reason) if single.as_ref().is_some_and(Single::has_started) => {
            let _ = writeln!(io::stderr(), "{reason}");
            return Ok(ExitCode::from(CLUSTER_FAILED));
        }
        outcome => outcome?,
    };
    let status = match (departure, single) {
        _ if is_teardown => return Ok(ExitCode::SUCCESS),
        (Some(departure), _) => return Ok(departure.report(has_state).into()),
        (None, Some(single)) => tokio::select! {
            status = single.finish(&state, &cluster) => status,
            signal = Interruption::next() => return Ok(signal.end().into()),
        },
        (None, None) => {
            let _ = io::stdout().write_all(state.plan.table().as_bytes());
            if state.plan.succeeded() {
                0
            } else {
                SOME_FAILED
            }
        }
    };
    if let Some(task) = state.plan.failed_in_sandbox()
        && let Some(hint) = missing_file::hint(&cluster, &task).await
    {
        let _ = io::stderr().write_all(hint.as_bytes());
    }
    collected?;
    Ok(status.into())
}

impl Departure {
    /// Tells the user, and returns the exit status.
    fn report(self, has_state: bool) -> u8 {
        let signal = match self {
            Self::Signal(signal) => signal,
            Self::Disconnected(error) => return error.report(),
        };
        let consequence = if has_state {
            "Running commands go on. Start it again with this --state to continue."
        } else {
            "Running commands were killed."
        };
        let _ = writeln!(io::stderr(), "Interrupted. {consequence}");
        signal.end()
    }
}

/// Warns if no agent is large enough for a command.
async fn check_needs(needs: Option<&Needs>, cluster: &Cluster) {
    if let Some(needs) = needs
        && let Some(warning) = cluster.warn_if_too_large(needs.resources()).await
    {
        warn!("{warning}");
    }
}

/// Applies changes of the files that flags name, as in `--at-most=file:///PATH`.
async fn reload(framework: &Handle<Framework>, flags: &Flags) -> Infallible {
    let mut known = Ok(flags.shown());
    loop {
        tokio::time::sleep(RELOAD_INTERVAL).await;
        let flags = reload_flags(&PROGRAM).map_err(|error| error.to_string());
        let shown = flags.as_ref().map(Flags::shown).map_err(Clone::clone);
        if shown == known {
            continue;
        }
        known = shown;
        match flags {
            Ok(flags) => {
                framework.call(move |framework, context| framework.update_plan(&flags, context));
            }
            Err(error) => warn!(error, "ignoring the changed file"),
        }
    }
}
