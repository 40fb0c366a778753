//! The common part of `main`: flags, logging, signals and exit codes.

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
use tracing::{Level, warn};

use crate::Needs;
use crate::Tasks;
use crate::collect::Destinations;
use crate::commands::Commands;
use crate::flags::Common;
use crate::framework::Framework;
use crate::jobs::Jobs;
use crate::journal::{Journal, State};
use crate::live_output::LiveOutput;
use crate::plan::Plan;
use crate::services::Services;
use crate::{batch, missing_file, progress_bar, suitable_agents};

/// Exit status if a task of the framework has failed.
const SOME_FAILED: u8 = 2;
/// Exit status if a signal has ended a plan that was not complete.
const INTERRUPTED: u8 = 130;

/// Interval at which the files that flags name are checked for changes.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum time to send the last messages before exiting.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs the program of a plan.
pub fn main<P: Plan>() -> ExitCode {
    start::<P>(async |flags| run::<P>(flags, Common::read(P::PROGRAM.name, flags)?, |_| ()).await)
}

/// Loads the flags of a plan's program, and reports the error of `run`.
fn start<P: Plan>(run: impl AsyncFnOnce(&Flags) -> Result<ExitCode, Box<dyn Error>>) -> ExitCode {
    let flags = match load_flags_with_help(&P::PROGRAM, P::help().as_deref()) {
        Ok(flags) => flags,
        Err(code) => return code,
    };
    runtime::run(run(&flags)).unwrap_or_else(|error| {
        let _ = writeln!(io::stderr(), "{error}");
        ExitCode::FAILURE
    })
}

/// Runs `mesos-run`. Unlike a call of [`main`], these functions are compiled once, with this crate's settings.
#[inline(never)]
pub fn run_main() -> ExitCode {
    start::<Commands>(batch::run)
}

/// Runs `mesos-services`.
#[inline(never)]
pub fn services_main() -> ExitCode {
    main::<Services>()
}

/// Runs `mesos-jobs`.
#[inline(never)]
pub fn jobs_main() -> ExitCode {
    main::<Jobs>()
}

/// Warns of a command line, as the commands of `mesos` do.
pub(crate) fn caution(text: &str) {
    let _ = writeln!(io::stderr(), "warning: {text}");
}

/// Runs the framework until its plan is complete, and reports. `prepare` gets the plan before the flags apply.
pub(crate) async fn run<P: Plan>(
    flags: &Flags,
    common: Common,
    prepare: impl FnOnce(&mut P),
) -> Result<ExitCode, Box<dyn Error>> {
    let (name, is_detached) = (P::PROGRAM.name, common.is_detached);
    let is_quiet = flags.get::<Option<bool>>("quiet")?;
    let is_quiet = is_quiet.unwrap_or(!P::RUNS_FOREVER);
    match is_quiet {
        true if P::IS_BATCH => logging::to_terminal(),
        true => logging::to_stderr(Level::WARN),
        false => logging::to_stderr(Level::INFO),
    }?;
    log_warnings::<P>(flags);
    let is_teardown = common.settings.teardown;
    let has_state = common.state.is_some();
    let is_resumed = common.state.as_ref().is_some_and(|it| it.exists());
    let journal = common
        .state
        .clone()
        .map_or(Journal::Discard, Journal::Append);
    let store: Box<dyn Store> = match common.state {
        Some(path) => Box::new(FileStore::open(path)?),
        None if P::RUNS_FOREVER || is_teardown => {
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
    let (mut needs, mut commands) = (Vec::new(), 0);
    let update = |plan: &mut P| {
        if !is_teardown {
            prepare(plan);
            plan.update(flags)?;
            commands = plan.tally(&Tasks::default()).map_or(1, |it| it.total);
            needs.extend(plan.needs().into_iter().cloned());
            if needs.is_empty() {
                warn!("there is nothing to run: the file has no command");
            }
        }
        Ok::<_, Box<dyn Error>>(())
    };
    let uses_messages = matches!(
        common.settings.scheduler.transport,
        Transport::Libprocess { .. }
    );
    let needs_port = P::RUNS_FOREVER || uses_messages || flags.is_given("port");
    let role = common.settings.role.clone();
    let (mut framework, over) = Framework::new(common.settings, store, update)?;
    framework.set_journal(journal);
    if is_detached {
        framework.wait_for_master();
    }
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
        if is_detached {
            progress_bar::print_lines(tallies).await
        } else if let Some((live, running)) = live.as_mut().zip(running) {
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
        check_needs(&needs, &cluster).await;
        reload(&framework, flags, &cluster).await
    };
    let agents = suitable_agents::tell(&framework, is_asking, &needs, &role, &cluster);
    tokio::pin!(over, reload);
    let (outcome, was_interrupted) = tokio::select! {
        outcome = &mut over => (outcome, false),
        never = &mut reload, if !is_detached => match never {},
        never = agents => match never {},
        never = progress => match never {},
        // A driver doesn't catch signals: the scheduler resumes a killed task, but treats an exit status as final.
        () = interrupted(), if !is_detached => {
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
    if is_teardown || P::RUNS_FOREVER && was_interrupted {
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
    if let Some(task) = state.plan.failed_in_sandbox().filter(|_| !is_detached)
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

fn log_warnings<P: Plan>(flags: &Flags) {
    log_ignored(flags);
    for doubt in P::doubts(flags) {
        warn!("{doubt}");
    }
}

/// Prints the plan's report. The output of a single command follows it, unless that is live. Returns whether all succeeded.
async fn report<P: Plan>(
    state: &State<P>,
    live: Option<LiveOutput>,
    cluster: &Cluster,
) -> Result<bool, String> {
    let is_printed = match live.zip(state.last_task.as_ref()) {
        Some((mut live, task)) => live.finish(task, cluster).await,
        None => false,
    };
    let ((text, succeeded), is_bare) = (state.plan.report(), state.plan.shows_only_output());
    let _ = match (is_bare, succeeded) {
        (false, _) => io::stdout().write_all(text.as_bytes()),
        (true, false) => io::stderr().write_all(text.as_bytes()),
        (true, true) => Ok(()),
    };
    let Some(task) = state
        .last_task
        .as_ref()
        .filter(|_| state.plan.shows_output() && !is_printed)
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

/// Warns of tasks for which no agent is large enough.
async fn check_needs(needs: impl IntoIterator<Item = &Needs>, cluster: &Cluster) {
    for needs in needs {
        if let Some(warning) = cluster.warn_if_too_large(needs.resources()).await {
            warn!("{warning}");
        }
    }
}

/// Applies changes of the files that flags name, such as `--services`.
async fn reload<P: Plan>(
    framework: &Handle<Framework<P>>,
    flags: &Flags,
    cluster: &Cluster,
) -> Infallible {
    let mut known = Ok(flags.shown());
    loop {
        tokio::time::sleep(RELOAD_INTERVAL).await;
        let flags = reload_flags(&P::PROGRAM).map_err(|error| error.to_string());
        let shown = flags.as_ref().map(Flags::shown).map_err(Clone::clone);
        if shown == known {
            continue;
        }
        known = shown;
        match flags {
            Ok(flags) => {
                log_warnings::<P>(&flags);
                let mut plan = P::default();
                // The commands of a batch are read only once: they may come from a pipe.
                if !P::IS_BATCH && plan.update(&flags).is_ok() {
                    check_needs(plan.needs(), cluster).await;
                }
                framework.call(move |framework, context| framework.update_plan(&flags, context));
            }
            Err(error) => warn!(error, "ignoring the changed file"),
        }
    }
}
