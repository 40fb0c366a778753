//! Access to the Docker engine. The agent and its Docker executor share the names of containers.
//!
//! The executor of a task creates the task's container and watches over it. The agent only looks for
//! containers whose executor has ended, and removes them.

pub mod credentials;
pub mod limits;
pub mod settings;

use std::time::Duration;

use bollard::BollardRequest;
pub use bollard::auth::DockerCredentials;
pub use bollard::errors::Error;
pub use bollard::{Docker, container, exec, models, query_parameters};
use messages::v1::CommandInfo;
use messages::v1::environment::Variable;
use tokio::time::timeout;

/// Label of containers with the work directory of their agent.
pub const AGENT_LABEL: &str = "org.apache.mesos.agent";
/// Label of containers with the ID of their task.
pub const TASK_LABEL: &str = "org.apache.mesos.task";
/// Label of containers with the ID of a framework's own executor.
pub const EXECUTOR_LABEL: &str = "org.apache.mesos.executor";
/// First part of the containers' names.
const NAME_PREFIX: &str = "mesos-";

/// Time for a request, unless it is one that waits for something.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the name of the Docker container that belongs to a container of the agent.
pub fn container_name(id: &str) -> String {
    format!("{NAME_PREFIX}{id}")
}

/// Returns the ID of the agent's container to which a Docker container with this name belongs.
pub fn container_id(name: &str) -> Option<&str> {
    name.trim_start_matches('/').strip_prefix(NAME_PREFIX)
}

/// The reason why a variable can't be set in a container. It never shows the value.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the environment variable '{name}' {problem}")]
pub struct VariableError {
    name: String,
    problem: &'static str,
}

/// Returns the value of a variable, also if it is a secret.
///
/// # Errors
///
/// Fails if the secret is only a reference, or if the engine can't take the value.
pub fn value_of(variable: &Variable) -> Result<&str, VariableError> {
    let refuse = |problem| VariableError {
        name: variable.name.clone(),
        problem,
    };
    let value = model::secrets::value_of(variable);
    let value = value.map_err(|_| refuse("is a secret without 'secret.value'"))?;
    let value = str::from_utf8(value).map_err(|_| refuse("is not UTF-8, which Docker needs"))?;
    match value.contains('\0') {
        true => Err(refuse("contains a zero byte")),
        false => Ok(value),
    }
}

/// Describes a command that runs in a container beside its task. Without a shell, that is `value` followed by
/// all `arguments`, as in `docker exec`.
///
/// # Errors
///
/// Fails if a variable can't be set.
pub fn exec_config(command: &CommandInfo) -> Result<models::ExecConfig, VariableError> {
    let value = command.value.iter().cloned();
    let words: Vec<_> = match command.shell() {
        true => ["/bin/sh", "-c"]
            .map(str::to_owned)
            .into_iter()
            .chain(value)
            .collect(),
        false => value.chain(command.arguments.iter().cloned()).collect(),
    };
    let variables = command.environment.iter().flat_map(|it| &it.variables);
    let variables = variables.map(|it| Ok(format!("{}={}", it.name, value_of(it)?)));
    Ok(models::ExecConfig {
        cmd: Some(words),
        env: Some(variables.collect::<Result<_, _>>()?),
        attach_stdout: Some(true),
        attach_stderr: Some(true),
        ..models::ExecConfig::default()
    })
}

/// The engine can't be used.
#[derive(Debug, thiserror::Error)]
#[error("cannot reach the Docker engine at {socket}: {reason}")]
pub struct EngineError {
    socket: String,
    reason: String,
}

/// Connects to the engine at a socket of this machine.
///
/// # Errors
///
/// Fails if the engine does not run or does not respond in time.
pub async fn connect(socket: &str) -> Result<Docker, EngineError> {
    connect_within(socket, REQUEST_TIMEOUT).await
}

/// Does the same as [`connect`], but waits for the engine's first response for `time`.
///
/// # Errors
///
/// Fails if the engine does not run or does not respond in time.
pub async fn connect_within(socket: &str, time: Duration) -> Result<Docker, EngineError> {
    let version = bollard::API_DEFAULT_VERSION;
    let connected = async {
        let client = Docker::connect_with_unix(socket, time.as_secs(), version)?;
        let client = client.negotiate_version().await?;
        let client = client.with_request_modifier(fix_registry_auth);
        Ok(client.with_timeout(REQUEST_TIMEOUT))
    };
    let connected = timeout(time, connected).await;
    let failed = |reason: String| EngineError {
        socket: socket.to_owned(),
        reason,
    };
    match connected {
        Ok(connected) => connected.map_err(|error| failed(explain(&error))),
        Err(_) => Err(failed("it does not respond".to_owned())),
    }
}

/// Converts credentials from the standard base64 alphabet, which bollard sends, to the URL-safe one. The engine
/// treats credentials that it can't decode as none.
fn fix_registry_auth(mut request: BollardRequest) -> BollardRequest {
    if let Some(value) = request.headers_mut().get_mut("X-Registry-Auth")
        && let Ok(text) = value.to_str()
        && let Ok(fixed) = text.replace('+', "-").replace('/', "_").parse()
    {
        *value = fixed;
    }
    request
}

/// Describes an error of the engine for users.
pub fn explain(error: &Error) -> String {
    match error {
        // The engine's own words.
        Error::DockerResponseServerError { message, .. } => message.clone(),
        Error::DockerStreamError { error } => error.clone(),
        Error::SocketNotFoundError(_) => "there is no such socket; does dockerd run?".to_owned(),
        Error::RequestTimeoutError => "the Docker engine does not respond".to_owned(),
        other => other.to_string(),
    }
}

/// Returns whether the engine says that something does not exist.
pub fn is_missing(error: &Error) -> bool {
    matches!(
        error,
        Error::DockerResponseServerError {
            status_code: 404,
            ..
        }
    )
}
