//! Runs a task of a group as a container that the agent nests in the executor's.
//!
//! The agent can restart at any time, while the container goes on. So each call is repeated until an agent
//! responds.

mod calls;
mod check;

use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use client::agent_client::{AgentClient, AgentError};
use messages::v1::agent::{Call, Response};
use messages::v1::{CommandInfo, ContainerId, TaskInfo};
use runtime::Node;
use rustix::process::Signal;
use tokio::sync::{oneshot, watch};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use crate::check::{Probe, ProbeResult, Target};
use crate::command::Variables;
use crate::exit::Exit;
use crate::machine::{KillSignal, Machine, Pending, Running, Started};
use crate::network_probe;

/// Folder in the executor's sandbox with a link to the sandbox of each task.
const TASKS: &str = "tasks";

/// Delay before a call is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// Time after which a call without a response is repeated. Pulls of images and tasks can take any time.
const CALL_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// Time for the agent to kill a task when the executor exits. The task also ends with the executor's container.
const CLEAN_UP_TIMEOUT: Duration = Duration::from_secs(1);

const ACCEPTED: u16 = 202;
const NOT_FOUND: u16 = 404;
/// Status codes after which a call is repeated. An agent that has just started doesn't have the endpoint yet (401, 404).
/// It may also time out, ask for encryption, recover or be busy.
const TEMPORARY_STATUSES: [u16; 5] = [401, NOT_FOUND, 408, 426, 503];

/// The container of one task.
#[derive(Debug, Clone)]
pub(crate) struct NestedContainer {
    agent: AgentClient,
    /// The source of IDs for the containers of checks.
    node: Node,
    /// The executor's variables, which its tasks inherit.
    variables: Arc<Variables>,
    id: ContainerId,
    /// The task's command, whose user and variables its checks get, too.
    command: Arc<CommandInfo>,
    has_ended: watch::Sender<bool>,
}

impl NestedContainer {
    pub(crate) fn new(agent: AgentClient, node: Node, variables: Arc<Variables>) -> Self {
        Self {
            agent,
            node,
            variables,
            id: ContainerId::default(),
            command: Arc::default(),
            has_ended: watch::Sender::new(false),
        }
    }

    /// Makes a call, and repeats it until an agent accepts or refuses it.
    async fn call(&self, call: &Call) -> Result<Response, AgentError> {
        loop {
            match self.agent.call(call, CALL_TIMEOUT).await {
                Err(error) if is_temporary(&error) => debug!(%error, "repeating a call"),
                result => return result,
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn launch(self, call: Call) -> Result<Running, String> {
        let mut launched = self.call(&call).await;
        // The agent may not have noticed yet that this executor's own container runs.
        while launched.as_ref().is_err_and(is_unknown_container) {
            sleep(RETRY_DELAY).await;
            launched = self.call(&call).await;
        }
        match launched {
            // An earlier attempt has launched it if the status is 202.
            Err(error) if !has_status(&error, ACCEPTED) => {
                self.has_ended.send_replace(true);
                Err(format!("Failed to launch container: {error}"))
            }
            _ => Ok(Running {
                started: Started {
                    name: format!("container {}", self.id.value),
                    ..Started::default()
                },
                exit: detach(self.wait()),
            }),
        }
    }

    async fn wait(self) -> Result<Exit, String> {
        let response = self.call(&calls::wait(&self.id)).await;
        self.has_ended.send_replace(true);
        calls::exit(&response.map_err(|error| error.to_string())?)
    }

    /// Delivers a signal, unless the task ends first.
    async fn deliver(self, signal: Signal) {
        let call = calls::kill(&self.id, signal);
        let delivering = async {
            loop {
                match self.call(&call).await {
                    // The launch has not reached the agent yet, or the task has just ended.
                    Err(error) if is_unknown_container(&error) => sleep(RETRY_DELAY).await,
                    Err(error) => return warn!(%error, "the agent refuses to signal the task"),
                    Ok(_) => return,
                }
            }
        };
        tokio::select! {
            biased;
            () = self.ended() => {}
            () = delivering => {}
        }
    }

    async fn ended(&self) {
        // This can't fail, since `self` has the sender.
        let _ = self.has_ended.subscribe().wait_for(|it| *it).await;
    }
}

impl Machine for NestedContainer {
    const NOUN: &'static str = "Command";

    fn set_container(&mut self, id: &ContainerId) {
        self.id = id.clone();
    }

    fn start(&mut self, task: &TaskInfo) -> Pending<Result<Running, String>> {
        if let Err(error) = link_sandbox(&task.task_id.value, &self.id) {
            warn!(%error, "the task's logs will not be found in '{TASKS}'");
        }
        let command = calls::command(task, &self.id, &self.variables);
        let call = calls::launch(task, &self.id, command.clone());
        self.command = Arc::new(command);
        detach(self.clone().launch(call))
    }

    fn signal(&mut self, signal: KillSignal) {
        spawn_local(self.clone().deliver(match signal {
            KillSignal::Terminate => Signal::TERM,
            KillSignal::Kill => Signal::KILL,
        }));
    }

    fn probe(&mut self, probe: &Probe) -> Pending<ProbeResult> {
        match &probe.target {
            Target::Command(command) => {
                detach(check::run(self.clone(), command.clone(), probe.timeout))
            }
            // The task shares the executor's network.
            _ => network_probe::run(probe, None),
        }
    }

    fn clean_up(&mut self) -> Pending<()> {
        let killing = detach(self.clone().deliver(Signal::KILL));
        Box::pin(async { timeout(CLEAN_UP_TIMEOUT, killing).await.unwrap_or_default() })
    }
}

/// Points `tasks/<task>` at the sandbox of a container. Pages and commands look for the task's files there.
fn link_sandbox(task: &str, container: &ContainerId) -> io::Result<()> {
    let link = Path::new(TASKS).join(task);
    fs::create_dir_all(TASKS)?;
    // An earlier task with the same ID may have left one.
    let _ = fs::remove_file(&link);
    symlink(Path::new("../containers").join(&container.value), link)
}

fn has_status(error: &AgentError, expected: u16) -> bool {
    matches!(error, AgentError::Refused { status, .. } if status.as_u16() == expected)
}

/// Returns whether the agent has looked for a container in vain, rather than for the endpoint.
fn is_unknown_container(error: &AgentError) -> bool {
    has_status(error, NOT_FOUND) && error.to_string().starts_with("Container ")
}

/// Returns whether a call may succeed when it is repeated.
fn is_temporary(error: &AgentError) -> bool {
    let is_broken = matches!(
        error,
        AgentError::Unreachable(_) | AgentError::Unreadable(_)
    );
    let is_early = TEMPORARY_STATUSES.iter().any(|it| has_status(error, *it));
    is_broken || (is_early && !is_unknown_container(error))
}

/// Runs work on this thread, to which the agent's client is bound. It goes on if the result is dropped.
fn detach<T: Send + 'static>(work: impl Future<Output = T> + 'static) -> Pending<T> {
    let (sender, receiver) = oneshot::channel();
    spawn_local(async {
        let _ = sender.send(work.await);
    });
    Box::pin(async {
        match receiver.await {
            Ok(result) => result,
            // The process is about to exit.
            Err(_) => std::future::pending().await,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_without_its_endpoints_does_not_end_a_task() {
        let is_repeated = |status: u16, text: &str| {
            let (status, text) = (status.try_into().unwrap(), text.to_owned());
            is_temporary(&AgentError::Refused { status, text })
        };
        assert!(is_repeated(
            404,
            "the agent refuses the call with status 404"
        ));
        assert!(is_repeated(401, "This needs a principal and its secret."));
        assert!(!is_repeated(404, "Container a.b cannot be found"));
        assert!(!is_repeated(
            403,
            "Executors may use only their own containers."
        ));
    }
}
