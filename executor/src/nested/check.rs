//! Checks that run a command. Each is a session in the task's container.

use std::io::{self, Write as _};
use std::time::Duration;

use client::agent_client::AgentError;
use messages::v1::{CommandInfo, ContainerId};
use rustix::process::Signal;
use tokio::time::{sleep, timeout};

use super::{
    CALL_TIMEOUT, NestedContainer, RETRY_DELAY, calls, is_temporary, is_unknown_container,
};
use crate::check::{Finding, ProbeResult};
use crate::exit::Exit;

/// The end of a command whose container is destroyed.
const KILLED: Exit = Exit::Signal {
    number: Signal::KILL.as_raw(),
    core_dumped: false,
};

/// Runs a command beside a task. An attempt that fails because the agent is away doesn't count.
///
/// One that is refused or killed is repeated once. If the cause is the end of the task, the agent then no longer has its
/// container, and the task keeps the state that its own exit status gives it.
pub(super) async fn run(
    task: NestedContainer,
    command: Box<CommandInfo>,
    limit: Duration,
) -> ProbeResult {
    let checking = async {
        let mut is_repeated = false;
        loop {
            match attempt(&task, &command, limit).await {
                // Sessions end with their agent, and the next one doesn't know them.
                Err(error) if is_temporary(&error) || is_unknown_container(&error) => {}
                Err(_) | Ok(Ok(KILLED)) if !is_repeated => is_repeated = true,
                Err(error) => return Err(error.to_string()),
                Ok(exit) => return exit.and_then(Finding::of_exit),
            }
            sleep(RETRY_DELAY).await;
        }
    };
    tokio::select! {
        biased;
        () = task.ended() => Err("the task has ended".to_owned()),
        result = checking => result,
    }
}

/// Runs the command once. The inner error is a message for users.
async fn attempt(
    task: &NestedContainer,
    command: &CommandInfo,
    limit: Duration,
) -> Result<Result<Exit, String>, AgentError> {
    let id = ContainerId {
        value: format!("check-{}", task.node.uuid()),
        parent: Some(Box::new(task.id.clone())),
    };
    let launch = calls::session(&id, command, &task.command);
    // The agent kills the command when this is dropped.
    let mut output = task.agent.open(&launch, CALL_TIMEOUT).await?;
    let copying = async {
        while let Some(message) = output.next().await? {
            let data = message.data.and_then(|it| it.data);
            let _ = io::stderr().write_all(&data.unwrap_or_default());
        }
        Ok::<_, AgentError>(())
    };
    let Ok(copied) = timeout(limit, copying).await else {
        return Ok(Err("the command took too long".to_owned()));
    };
    copied?;
    let ended = task.agent.call(&calls::wait(&id), CALL_TIMEOUT).await?;
    Ok(calls::exit(&ended))
}
