//! The process of an attached batch: flags, logging, signals and exit codes.

use std::convert::Infallible;
use std::error::Error;
use std::io::{self, IsTerminal as _, Write as _};
use std::process::ExitCode;
use std::time::Duration;

use actors::scheduler_driver::Transport;
use client::cluster::{Cluster, DownloadError};
use daemon::flags::Flags;
use daemon::logging;
use daemon::store::{FileStore, MemoryStore, Store};
use daemon::{interrupted, load_flags_with_help, log_ignored, reload_flags};
use runtime::{Handle, Node, NodeConfig, Placement, World};
use scheduler_batch::definition::Settings;
use tracing::{Level, warn};

use crate::Needs;
use crate::collect::Destinations;
use crate::commands::{self, Commands, PROGRAM};
use crate::flags::Common;
use crate::framework::Framework;
use crate::journal::{Journal, State};
use crate::live_output::LiveOutput;
use crate::{batch, missing_file, progress_bar, suitable_agents};

/// Exit status if a task of the framework has failed.
const SOME_FAILED: u8 = 2;
/// Exit status if a signal has ended a plan that was not complete.
const INTERRUPTED: u8 = 130;

/// Interval at which the files that flags name are checked for changes.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum time to send the last messages before exiting.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs `mesos-run`.
pub fn main() -> ExitCode {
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
    let is_resumed = common.state.as_ref().is_some_and(|it| it.exists());
    let journal = common
        .state
        .clone()
        .map_or(Journal::Discard, Journal::Append);
    let store: Box<dyn Store> = match common.state {
        Some(path) => Box::new(FileStore::open(path)?),
        None if is_teardown => {
            return Err(
                "--state is required: the file in which the framework keeps its state".into(),
            );
        }
        None => Box::new(MemoryStore::default()),
    };
    let destinations = match is_teardown {
        true => Destinations::default(),
        false => Destinations::open(flags, is_resumed)?,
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
    let (mut framework, over) = Framework::new(common.settings, store, update)?;
    framework.set_journal(journal);
    framework.set_master_flag(flags.shown().remove("master"));
    let connect = || Cluster::new(&common.master, common.authorization.clone());
    let collection = destinations.collect(|| framework.watch_records(), commands, connect());
    let cluster = connect();
    let tallies = framework.watch_tally();
    // Scripts expect the report before the output.
    let follows = flags.get::<Option<bool>>("follow").ok().flatten();
    let running = (framework.watch_output())
        .filter(|_| follows.unwrap_or_else(|| io::stdout().is_terminal()));
    let mut live = running.is_some().then(LiveOutput::default);
    let progress = async {
        if let Some((live, running)) = live.as_mut().zip(running) {
            live.follow(running, &cluster).await
        } else {
            progress_bar::show(tallies, is_quiet).await
        }
    };
    let is_asking = framework.watch_need_of_agents();
    let node = match needs_port {
        true => Node::start(NodeConfig::new(common.listen)).await?,
        false => Node::offline(World::Real),
    };
    tracing::info!("state at {}{name}/state", runtime::tls::url(node.address()));
    let framework: Handle<_> = node.spawn(name, framework, Placement::Here)?;
    let reload = async {
        check_needs(needs.as_ref(), &cluster).await;
        reload(&framework, flags).await
    };
    let agents = suitable_agents::tell(&framework, is_asking, needs.as_ref(), &role, &cluster);
    tokio::pin!(over, reload);
    let (outcome, was_interrupted) = tokio::select! {
        outcome = &mut over => (outcome, false),
        never = &mut reload => match never {},
        never = agents => match never {},
        never = progress => match never {},
        () = interrupted() => {
            // Without a stored state, nothing could take the tasks over.
            framework.call(match has_state {
                true => Framework::leave,
                false => Framework::tear_down,
            });
            (over.await, true)
        }
    };
    node.flush(FLUSH_TIMEOUT).await;
    let collected = collection.finish(was_interrupted).await;
    let state = outcome.unwrap_or_else(|_| Err("the framework ended".to_owned()))?;
    if is_teardown {
        return Ok(ExitCode::SUCCESS);
    }
    if was_interrupted {
        let consequence = match has_state {
            true => "Running commands go on. Start it again with this --state to continue.",
            false => "Running commands were killed.",
        };
        let _ = writeln!(io::stderr(), "Interrupted. {consequence}");
        return Ok(ExitCode::from(INTERRUPTED));
    }
    let succeeded = report(&state, live, &cluster).await?;
    if let Some(task) = state.plan.failed_in_sandbox()
        && let Some(hint) = missing_file::hint(&cluster, &task).await
    {
        let _ = io::stderr().write_all(hint.as_bytes());
    }
    collected?;
    Ok(match succeeded {
        true => ExitCode::SUCCESS,
        false => ExitCode::from(SOME_FAILED),
    })
}

/// Prints the plan's report. The output of a single command follows it, unless that is live. Returns whether all succeeded.
async fn report(
    state: &State,
    live: Option<LiveOutput>,
    cluster: &Cluster,
) -> Result<bool, String> {
    let is_printed = match live.zip(state.last_task.as_ref()) {
        Some((mut live, task)) => live.finish(task, cluster).await,
        None => false,
    };
    let text = state.plan.table();
    let succeeded = state.plan.succeeded();
    let is_bare = state.plan.terminal.shows_only_output;
    let _ = match (is_bare, succeeded) {
        (false, _) => io::stdout().write_all(text.as_bytes()),
        (true, false) => io::stderr().write_all(text.as_bytes()),
        (true, true) => Ok(()),
    };
    let Some(task) = state
        .last_task
        .as_ref()
        .filter(|_| state.is_single() && !is_printed)
    else {
        return Ok(succeeded);
    };
    if is_bare
        && cluster
            .sandbox_sizes(task)
            .await
            .is_ok_and(|it| it.contains_key("stdout.1"))
    {
        return Err("The command has written more than its agent keeps. Let it write to a file in --workdir".to_owned());
    }
    let results = [
        (
            "stdout",
            cluster.download(task, "stdout", &mut io::stdout()).await,
        ),
        (
            "stderr",
            cluster.download(task, "stderr", &mut io::stderr()).await,
        ),
    ];
    let _ = io::stdout().flush();
    // A command that could not start has no files.
    for (file, result) in results.into_iter().filter(|_| succeeded) {
        match result {
            Ok(()) => {}
            Err(DownloadError::Write(error)) if error.kind() == io::ErrorKind::BrokenPipe => {}
            Err(error) if is_bare && file == "stdout" => {
                return Err(format!("Can't copy the command's output: {error}"));
            }
            Err(error) => warn!(%error, "can't read the command's {file}"),
        }
    }
    Ok(succeeded)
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
