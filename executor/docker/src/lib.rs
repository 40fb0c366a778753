//! `mesos-docker-executor`, which runs a task as a Docker container.
//!
//! The task is translated to the options of `docker create`. Docker's client creates the container from them, or,
//! on a machine without the client, a request to the engine. All else goes through the engine's API.

mod check;
mod client;
mod credentials;
mod description;
mod fill;
mod program;
mod pull;
mod request;
mod status;

use std::collections::HashMap;
use std::fs;
use std::io::{self, Write as _};
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use docker::container::{AttachContainerResults, LogOutput};
use docker::models::{ContainerConfig, ContainerInspectResponse};
use docker::query_parameters::{
    AttachContainerOptionsBuilder, CreateContainerOptionsBuilder, EventsOptionsBuilder,
    InspectContainerOptions, KillContainerOptionsBuilder, ResizeContainerTTYOptionsBuilder,
    StartContainerOptions, WaitContainerOptionsBuilder,
};
use docker::{Docker, Error, REQUEST_TIMEOUT, explain, is_missing};
use extensions::results::has_result;
use futures_util::StreamExt as _;
use messages::v1::{TaskId, TaskInfo};
use model::image_rules::ImageRules;
use task::times::{Stream, Times};
use tokio::io::AsyncWriteExt as _;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use self::client::Client;
use self::description::Description;
use executor::check::{Probe, ProbeResult, Target};
use executor::command::Variables;
use executor::exit::Exit;
use executor::machine::{KillSignal, Machine, Pending, Running};
use executor::network_probe;

pub use description::{Setting, custom_executor_task};
pub use program::main;

/// Time for a request that creates or starts a container, in effect unlimited. Volume drivers can take minutes,
/// and the framework can kill the task meanwhile.
const START_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 3600);
/// Exit status of a container whose process got SIGKILL.
const KILLED_STATUS: i64 = 137;
/// Maximum outage of the engine before the task fails. Containers can outlive a restart of the engine.
const MAX_OUTAGE: Duration = Duration::from_secs(60);
/// Delay before a failed request is repeated.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Signal for tasks whose image names no other.
const DEFAULT_STOP_SIGNAL: &str = "SIGTERM";

/// Settings of an executor for a Docker container.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// The engine's socket.
    pub socket: String,
    /// Settings of the container.
    pub setting: Setting,
    /// Text of a configuration file with credentials for registries.
    pub config: Option<String>,
    /// Time after which a pull without progress fails.
    pub pull_timeout: Duration,
    /// The executor's environment, with further settings of the agent.
    pub variables: Variables,
}

/// A task as a Docker container.
#[derive(Debug)]
pub struct Container {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    options: Options,
    /// Whether the task must end.
    is_killed: watch::Sender<bool>,
    started: OnceLock<Details>,
}

/// Details about a container that runs.
#[derive(Debug)]
struct Details {
    engine: Docker,
    /// Its first process.
    pid: i64,
    stop_signal: String,
    rules: ImageRules,
}

impl Container {
    /// Creates a container that does not run yet.
    pub fn new(options: Options) -> Self {
        let shared = Shared {
            options,
            is_killed: watch::Sender::new(false),
            started: OnceLock::new(),
        };
        Self {
            shared: Arc::new(shared),
        }
    }
}

impl Machine for Container {
    const NOUN: &'static str = "Container";

    fn start(&mut self, task: &TaskInfo) -> Pending<Result<Running, String>> {
        let (shared, task) = (Arc::clone(&self.shared), task.clone());
        Box::pin(async move {
            let mut is_killed = shared.is_killed.subscribe();
            tokio::select! {
                started = Arc::clone(&shared).start(&task) => {
                    started.map_err(|reason| format!("Failed to run docker container: {reason}"))
                }
                _ = is_killed.wait_for(|is_killed| *is_killed) => {
                    Err("killed before its container has started".to_owned())
                }
            }
        })
    }

    fn signal(&mut self, signal: KillSignal) {
        info!(?signal, "signalling the container");
        self.shared.is_killed.send_replace(true);
        tokio::spawn(Arc::clone(&self.shared).signal(signal));
    }

    fn note_success(&self, task: &TaskId) {
        executor::successes::note(task);
    }

    fn probe(&mut self, probe: &Probe) -> Pending<ProbeResult> {
        let Some(details) = self.shared.started.get() else {
            return Box::pin(async { Err("the container does not run".to_owned()) });
        };
        let Target::Command(command) = &probe.target else {
            return network_probe::run(probe, Some(details.pid));
        };
        let (engine, name) = (details.engine.clone(), self.shared.name().to_owned());
        let (mut command, time) = (command.clone(), probe.timeout);
        // As without Docker, the arguments start with the program's own name.
        if details.rules == ImageRules::Docker
            && command
                .arguments
                .first()
                .is_some_and(|it| it == command.value())
        {
            command.arguments.remove(0);
        }
        Box::pin(async move { check::run(&engine, &name, &command, time).await })
    }

    fn clean_up(&mut self) -> Pending<()> {
        let shared = Arc::clone(&self.shared);
        Box::pin(async move {
            // If this fails, the agent does it.
            let _ = timeout(RETRY_INTERVAL, shared.kill("SIGKILL")).await;
        })
    }
}

impl Shared {
    fn name(&self) -> &str {
        &self.options.setting.name
    }

    async fn start(self: Arc<Self>, task: &TaskInfo) -> Result<Running, String> {
        let (options, name) = (&self.options, self.name());
        let agent = description::read_settings(&options.variables);
        let agent = agent.map_err(|error| format!("cannot read the agent's settings: {error}"))?;
        let described = Description::new(task, &options.setting, &agent, &options.variables);
        let described = described.map_err(|error| error.to_string())?;
        let time = options.pull_timeout.max(REQUEST_TIMEOUT);
        let connected = docker::connect_within(&options.socket, time).await;
        let engine = connected.map_err(|error| error.to_string())?;
        let engine = engine.with_timeout(START_TIMEOUT);

        pull::provide(&engine, &described, options, &agent).await?;
        create_folders(&described)?;
        if described.rules == ImageRules::Docker {
            fill::fill(&engine, task, &described.image, &options.setting).await?;
        }
        let explained = |error: Error| explain(&error);
        match Client::find(&agent, &options.socket) {
            Some(client) => client.create(name, &described, &options.variables).await?,
            None => {
                let body = request::body(&described).map_err(|error| error.to_string())?;
                let named = CreateContainerOptionsBuilder::new().name(name).build();
                let created = engine.create_container(Some(named), body).await;
                let warnings = created.map_err(explained)?.warnings;
                warnings.iter().for_each(|warning| warn!("{warning}"));
            }
        }

        // The wait begins before the start. With the parameters `rm` and `restart`, the engine forgets the exit
        // status at once.
        let status = tokio::spawn(wait(engine.clone(), name.to_owned(), "next-exit"));
        let created = inspect(&engine, name).await.map_err(explained)?;
        let config = created.config.clone().unwrap_or_default();
        let output = attach(&engine, name, &config).await.map_err(explained)?;
        let started = engine.start_container(name, None::<StartContainerOptions>);
        started.await.map_err(explained)?;
        resize(&engine, name, task).await;
        let found = match inspect(&engine, name).await {
            Err(error) if is_missing(&error) => created,
            found => found.map_err(explained)?,
        };
        // Only the first start sets it, and there is no other.
        let _ = self.started.set(Details {
            engine: engine.with_timeout(REQUEST_TIMEOUT),
            pid: found.state.as_ref().and_then(|it| it.pid).unwrap_or(0),
            stop_signal: config
                .stop_signal
                .unwrap_or_else(|| DEFAULT_STOP_SIGNAL.to_owned()),
            rules: described.rules,
        });
        Ok(Running {
            started: status::details(task, found, &described.variables.secrets),
            exit: Box::pin(self.exit(output, status, has_result(task.labels.as_ref()))),
        })
    }

    /// Copies the container's output until it ends. If that output is a result, the first loss ends the task.
    async fn exit(
        self: Arc<Self>,
        output: AttachContainerResults,
        status: JoinHandle<Option<i64>>,
        is_result: bool,
    ) -> Result<Exit, String> {
        let Some(Details { engine, .. }) = self.started.get() else {
            return Err("it has not started".to_owned());
        };
        let name = self.name();
        let times = fs::File::open(&self.options.setting.sandbox)
            .map(Times::new)
            .ok();
        if let Err(lost) = copy(output, times.as_ref(), is_result).await {
            return Ok(lost);
        }
        let mut status = status.await.ok().flatten();
        let mut outage = None;
        loop {
            match (inspect(engine, name).await, status) {
                (Ok(found), Some(status)) if found.restart_count > Some(0) => {
                    let first = first_status(engine, &found).await;
                    return Ok(exit(first.unwrap_or(status), &found));
                }
                (found, Some(status)) => return Ok(exit(status, &found.unwrap_or_default())),
                (Ok(found), None) if is_running(&found) => {
                    // The engine was restarted under the container.
                    outage = None;
                    let waiting = wait(engine.clone(), name.to_owned(), "not-running");
                    let copying = async {
                        let config = found.config.unwrap_or_default();
                        match attach(engine, name, &config).await {
                            Ok(output) => copy(output, times.as_ref(), is_result).await,
                            Err(_) => Ok(()),
                        }
                    };
                    match tokio::try_join!(async { Ok(waiting.await) }, copying) {
                        Ok((ended, ())) => status = ended,
                        Err(lost) => return Ok(lost),
                    }
                }
                (Ok(found), None) => {
                    let status = found.state.as_ref().and_then(|state| state.exit_code);
                    return Ok(exit(status.unwrap_or(0), &found));
                }
                (Err(error), None) if is_missing(&error) => {
                    return Err("somebody has removed the container".to_owned());
                }
                (Err(error), None) => {
                    let since = *outage.get_or_insert_with(Instant::now);
                    if since.elapsed() > MAX_OUTAGE {
                        return Err(explain(&error));
                    }
                }
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Signals the container, and repeats that until the engine has done it.
    async fn signal(self: Arc<Self>, signal: KillSignal) {
        let Some(details) = self.started.get() else {
            return;
        };
        let signal = match signal {
            KillSignal::Terminate => &details.stop_signal,
            KillSignal::Kill => "SIGKILL",
        };
        while let Err(error) = self.kill(signal).await {
            warn!(signal, error, "cannot signal the container, trying again");
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Sends a signal to the container. Succeeds if it doesn't run.
    async fn kill(&self, signal: &str) -> Result<(), String> {
        let connected = docker::connect(&self.options.socket).await;
        let engine = connected.map_err(|error| error.to_string())?;
        let options = KillContainerOptionsBuilder::new().signal(signal).build();
        match engine.kill_container(self.name(), Some(options)).await {
            Ok(()) => Ok(()),
            Err(Error::DockerResponseServerError {
                status_code: 404 | 409,
                ..
            }) => Ok(()),
            Err(error) => Err(explain(&error)),
        }
    }
}

/// Creates the missing folders that are mounted by `--mount`. The engine does that only for `--volume`.
fn create_folders(description: &Description) -> Result<(), String> {
    for path in description.binds.iter().map(|bind| &bind.source) {
        if !Path::new(path).exists() {
            let created = fs::create_dir_all(path);
            created
                .map_err(|error| format!("cannot create the volume's folder '{path}': {error}"))?;
        }
    }
    Ok(())
}

/// Attaches to the streams that the container's configuration names. Its input is empty, as that of other tasks.
async fn attach(
    engine: &Docker,
    name: &str,
    config: &ContainerConfig,
) -> Result<AttachContainerResults, Error> {
    let has_input = config.stdin_once == Some(true) && config.tty != Some(true);
    let options = AttachContainerOptionsBuilder::new()
        .stream(true)
        .stdin(has_input)
        .stdout(config.attach_stdout != Some(false))
        .stderr(config.attach_stderr != Some(false));
    let mut attached = engine.attach_container(name, Some(options.build())).await?;
    if has_input {
        attached.input.shutdown().await?;
    }
    Ok(attached)
}

/// Gives the container's terminal the size that the task asks for.
async fn resize(engine: &Docker, name: &str, task: &TaskInfo) {
    let terminal = task.container.as_ref().and_then(|it| it.tty_info.as_ref());
    let Some(size) = terminal.and_then(|it| it.window_size.as_ref()) else {
        return;
    };
    let [rows, columns] = [size.rows, size.columns].map(|it| i32::try_from(it).unwrap_or(i32::MAX));
    let options = ResizeContainerTTYOptionsBuilder::new().h(rows).w(columns);
    // The container may have ended.
    let _ = engine.resize_container_tty(name, options.build()).await;
}

/// Waits for the container's exit status. Returns `None` if the connection to the engine is lost.
async fn wait(engine: Docker, name: String, condition: &str) -> Option<i64> {
    let options = WaitContainerOptionsBuilder::new().condition(condition);
    match engine
        .wait_container(&name, Some(options.build()))
        .next()
        .await?
    {
        Ok(ended) if ended.error.is_none() => Some(ended.status_code),
        // bollard returns every status but zero as an error.
        Err(Error::DockerContainerWaitError { code, .. }) => Some(code),
        _ => None,
    }
}

/// Reads the status of a restarted container's first run from the engine's events. If the restart overtakes a wait,
/// Docker 20.10 answers that wait with the status 0.
async fn first_status(engine: &Docker, found: &ContainerInspectResponse) -> Option<i64> {
    let filters = [("container", found.id.as_deref()?), ("event", "die")];
    let filters: HashMap<_, _> = filters.map(|(key, it)| (key, vec![it])).into();
    let options = EventsOptionsBuilder::new().since("1").filters(&filters);
    let mut events = engine.events(Some(options.build()));
    let event = timeout(REQUEST_TIMEOUT, events.next()).await.ok()??.ok()?;
    event.actor?.attributes?.get("exitCode")?.parse().ok()
}

/// Copies output to that of this process, which goes to the sandbox. Fails only if a result can't be written.
async fn copy(
    attached: AttachContainerResults,
    times: Option<&Times>,
    is_result: bool,
) -> Result<(), Exit> {
    let mut output = attached.output;
    while let Some(Ok(part)) = output.next().await {
        let written = match &part {
            LogOutput::StdErr { message } => append(io::stderr(), Stream::Stderr, times, message),
            _ => append(io::stdout(), Stream::Stdout, times, part.as_ref()),
        };
        if let Err(error) = written {
            if is_result {
                let errno = error.raw_os_error().unwrap_or_default();
                return Err(Exit::OutputLost { errno });
            }
            warn!(%error, "cannot write the task's output");
        }
    }
    Ok(())
}

fn append(log: impl AsFd, stream: Stream, times: Option<&Times>, data: &[u8]) -> io::Result<()> {
    let file = fs::File::from(log.as_fd().try_clone_to_owned()?);
    let write = || (&file).write_all(data);
    times.map_or_else(write, |times| times.record(stream, &file, write))
}

async fn inspect(engine: &Docker, name: &str) -> Result<ContainerInspectResponse, Error> {
    engine
        .inspect_container(name, None::<InspectContainerOptions>)
        .await
}

fn is_running(found: &ContainerInspectResponse) -> bool {
    found.state.as_ref().and_then(|state| state.running) == Some(true)
}

/// Returns the end of a container. The engine also reports a lack of memory if the container has outlived it.
fn exit(status: i64, found: &ContainerInspectResponse) -> Exit {
    if found.state.as_ref().and_then(|state| state.oom_killed) == Some(true) {
        if status == KILLED_STATUS {
            let memory = found.host_config.as_ref().and_then(|host| host.memory);
            let limit_bytes = memory.and_then(|memory| u64::try_from(memory).ok());
            return Exit::OutOfMemory {
                limit_bytes: limit_bytes.unwrap_or(0),
            };
        }
        warn!("a process of the container was killed because it exceeded the memory limit");
    }
    Exit::Status(i32::try_from(status).unwrap_or(i32::MAX))
}
