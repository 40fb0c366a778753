//! A client for the master's operator API.

mod download;
mod route;

use std::sync::Mutex;

use bytes::Bytes;
use extensions::output::OutputPage;
use http::{Method, StatusCode};
use messages::v1::TaskState;
use messages::v1::master::response::{GetAgents, GetFrameworks, GetTasks};
use messages::v1::master::{Call, Response, call::Type};
use messages::{binary, v1};
use model::task_state::TaskStateExt as _;
use model::{Resources, sandbox};
use runtime::{Node, World};
use runtime_core::percent;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

use self::route::Route;
use crate::detector::{ListDetector, Standings};
use crate::http_client::fetch::FetchError;
use crate::http_client::pool::Pool;
use crate::http_client::{Authorization, Client, EndpointError};
use crate::settings;

pub use download::DownloadError;

/// The advice if a server doesn't know a request to a master.
const NO_MASTER: &str = "Is this the address of a master? By default, masters have the port 5050, agents 5051, and schedulers 8080 or 5054";

/// The reason why a request to the master failed.
#[derive(Debug, Error)]
pub enum ClusterError {
    /// The master's address is invalid.
    #[error("--master: {0}")]
    Address(#[from] EndpointError),
    /// The master can't be reached.
    #[error("{0}\n{advice}", advice = advice_on_the_way().unwrap_or("Is a master running there? Set its address with --master or MESOS_MASTER."))]
    Unreachable(#[from] FetchError),
    /// The master does not accept the client's credentials.
    #[error("{}", explain_login())]
    Unauthenticated,
    /// The master refused the request.
    #[error("{}", explain(*.status, .text))]
    Refused {
        /// The HTTP status.
        status: u16,
        /// The body of the response.
        text: String,
    },
    /// The master did not respond as expected.
    #[error("can't read the response: {0}\nIs this the address of a master?")]
    Unreadable(String),
    /// The masters redirect to each other.
    #[error("no master leads: each refers to another one")]
    NoLeader,
    /// ZooKeeper doesn't respond, or has no leading master.
    #[error("found no leading master at {0}\n{advice}", advice = advice_on_the_way().unwrap_or("Are ZooKeeper and a master with the same --zk running?"))]
    NotElected(String),
    /// No master of a list leads.
    #[error("found no leading master: {0}\n{advice}", advice = advice_on_the_way().unwrap_or("Are the masters and most servers of ZooKeeper running?"))]
    NoneLeads(Standings),
    /// The list of masters, or the file with the address, is invalid.
    #[error("--master: {0}")]
    Locator(String),
}

/// Returns the advice if no master answers, for a user who has logged in or has no cluster yet.
fn advice_on_the_way() -> Option<&'static str> {
    if settings::is_unconfigured() {
        return Some(
            "You have no cluster yet. `mesos-local` runs one to try things, `mesos init` creates a lasting one on this machine, and `mesos login TOKEN` uses an existing one. For any other, set --master or MESOS_MASTER.",
        );
    }
    settings::selected().map(|_| "`mesos doctor` checks the servers. If you reach one only by another address, or only its port 5055, run `mesos login --via=ADDRESS`.")
}

fn explain_login() -> &'static str {
    match settings::selected() {
        Some(_) => {
            "the master refuses your login: it was reset or removed. Ask an administrator for a new MESOS_LOGIN, or for a token to run `mesos login` again"
        }
        None => {
            "the master needs a principal and its secret: set MESOS_PRINCIPAL and MESOS_SECRET, or correct them. For a cluster from `mesos init`, run `mesos login`"
        }
    }
}

/// Describes a refusal. A master gives its reason, except for a missing file.
fn explain(status: u16, text: &str) -> String {
    match (status, text) {
        (404, "" | "404 Not Found.") => "there is no such file: the task has not written it, or its agent has removed the sandbox".to_owned(),
        (410, _) => text.to_owned(),
        (_, NO_MASTER) => format!("the answer is {status}. {NO_MASTER}"),
        _ => format!("the master answered {status}: {text}"),
    }
}

impl ClusterError {
    /// Returns the error for a response that is no success.
    fn refused(status: StatusCode, body: &[u8]) -> Self {
        match status {
            StatusCode::UNAUTHORIZED => Self::Unauthenticated,
            _ => Self::Refused {
                status: status.as_u16(),
                text: String::from_utf8_lossy(body).trim().to_owned(),
            },
        }
    }
}

/// A connection to the leading master of a cluster.
#[derive(Debug)]
pub struct Cluster {
    node: Node,
    route: Route,
    /// The client's credentials, if it has any.
    pub authorization: Option<Authorization>,
    command: Option<CommandState>,
}

/// The state that a user's command keeps between its requests.
#[derive(Debug)]
struct CommandState {
    pool: Pool,
    /// The master that has answered last, until a request fails.
    leader: Mutex<Option<String>>,
    tell_user: fn(&str),
}

impl Cluster {
    /// Creates a client for the cluster at `host:port`, a comma-separated list of these, `zk://…` or `file://…`. The
    /// port of a single master is 5050 by default.
    pub fn new(master: &str, authorization: Option<Authorization>) -> Self {
        Self::on(Node::offline(World::Real), master, authorization)
    }

    /// Creates a client that uses the sockets and the TLS settings of `node`. In a simulation, `master` can't be
    /// `zk://…`.
    pub fn on(node: Node, master: &str, authorization: Option<Authorization>) -> Self {
        Self {
            node,
            route: Route::parse(master),
            authorization,
            command: None,
        }
    }

    /// Makes this the client of a user's command. It remembers the leader and its connections until a request fails,
    /// and calls `tell_user` when it begins to wait for the scheduler.
    #[must_use]
    pub fn for_command(self, tell_user: fn(&str)) -> Self {
        let command = Some(CommandState {
            pool: Pool::default(),
            leader: Mutex::default(),
            tell_user,
        });
        Self { command, ..self }
    }

    pub(crate) fn tell_user(&self, text: &str) {
        if let Some(command) = &self.command {
            (command.tell_user)(text);
        }
    }

    fn client_with(&self, authorization: Option<Authorization>) -> Client {
        let pool = self.command.as_ref().map(|command| command.pool.clone());
        Client::new(self.node.clone(), authorization).with_pool(pool)
    }

    /// Asks each master for its part in the election. Returns `None` unless this client has a list of masters.
    pub async fn standings(&self) -> Option<Standings> {
        let Route::List(masters) = &self.route else {
            return None;
        };
        let detector = ListDetector::new(masters.clone(), self.authorization.clone());
        Some(detector.ask_all(&self.node).await)
    }

    /// Returns a client with the same credentials, for requests to single daemons.
    pub fn client(&self) -> Client {
        self.client_with(self.authorization.clone())
    }

    /// Returns a client for a server that only claims to belong to the cluster. It has the credentials only if such a
    /// server can't use them elsewhere.
    pub fn client_for_strangers(&self) -> Client {
        let authorization = self.authorization.clone();
        self.client_with(authorization.filter(Authorization::is_scoped))
    }

    /// Returns whether the client has a login of a cluster from `mesos init`. Such a cluster always has a scheduler,
    /// and its daemons are restarted when they end.
    pub fn is_from_init(&self) -> bool {
        self.authorization
            .as_ref()
            .is_some_and(Authorization::is_scoped)
    }

    /// Makes a call of the operator API.
    ///
    /// # Errors
    ///
    /// If the master can't be reached or refuses the call.
    pub async fn call(&self, call: Call) -> Result<Response, ClusterError> {
        let body = binary::encode(&call);
        let kind = call.r#type();
        let only_reads = kind.as_str_name().starts_with("GET_")
            || matches!(kind, Type::ListFiles | Type::ReadFile);
        let body = self
            .request(Method::POST, "/master/api/v1", body, only_reads)
            .await?;
        binary::decode_bytes(body).map_err(|error| ClusterError::Unreadable(error.to_string()))
    }

    async fn get(&self, kind: Type) -> Result<Response, ClusterError> {
        let call = Call {
            r#type: Some(kind.into()),
            ..Call::default()
        };
        self.call(call).await
    }

    /// Returns all tasks that the master knows.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::call`].
    pub async fn tasks(&self) -> Result<GetTasks, ClusterError> {
        let response = self.get(Type::GetTasks).await?;
        Ok(response.get_tasks.unwrap_or_default())
    }

    /// Returns the quota of each role that has one.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::call`].
    pub async fn quotas(&self) -> Result<Vec<v1::quota::QuotaConfig>, ClusterError> {
        let response = self.get(Type::GetQuota).await?;
        Ok(response.get_quota.unwrap_or_default().status.configs)
    }

    /// Returns the agents.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::call`].
    pub async fn agents(&self) -> Result<GetAgents, ClusterError> {
        let response = self.get(Type::GetAgents).await?;
        Ok(response.get_agents.unwrap_or_default())
    }

    /// Returns a warning if no agent has these resources, even when it is idle. Returns `None` if one
    /// has, if there are no agents, or if the master can't be asked.
    pub async fn warn_if_too_large(&self, needs: &Resources) -> Option<String> {
        let agents = self.agents().await.ok()?.agents;
        let is_enough = |resources: &Vec<v1::Resource>| {
            let total = Resources::from_proto_lossy(resources).quantities();
            total.contains(&needs.quantities())
        };
        if agents.is_empty() || agents.iter().any(|agent| is_enough(&agent.total_resources)) {
            return None;
        }
        Some(format!(
            "No agent has {needs}, even when it is idle. Waiting for a larger one"
        ))
    }

    /// Returns the frameworks.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::call`].
    pub async fn frameworks(&self) -> Result<GetFrameworks, ClusterError> {
        let response = self.get(Type::GetFrameworks).await?;
        Ok(response.get_frameworks.unwrap_or_default())
    }

    /// Returns whether a task has not ended. This is cheaper than [`Self::tasks`].
    ///
    /// # Errors
    ///
    /// The same as for [`Self::call`].
    pub async fn is_active(&self, task: &v1::Task) -> Result<bool, ClusterError> {
        #[derive(Deserialize)]
        struct Tasks {
            tasks: Vec<Task>,
        }
        #[derive(Deserialize)]
        struct Task {
            state: String,
        }
        let path = format!(
            "/master/tasks?framework_id={}&task_id={}",
            percent::encode(&task.framework_id.value),
            percent::encode(&task.task_id.value)
        );
        let found: Tasks = self.json(&path).await?;
        let mut states = found.tasks.iter().map(|task| task.state.as_str());
        Ok(states
            .any(|state| TaskState::from_str_name(state).is_some_and(|state| !state.is_terminal())))
    }

    /// Reads a JSON endpoint.
    ///
    /// # Errors
    ///
    /// If the master can't be reached, or its response can't be read.
    pub async fn json<T: DeserializeOwned>(&self, path: &str) -> Result<T, ClusterError> {
        let body = self.request(Method::GET, path, Bytes::new(), true).await?;
        serde_json::from_slice(&body).map_err(|error| ClusterError::Unreadable(error.to_string()))
    }

    /// Reads a part of a file in the sandbox of a task. Returns its content from `offset` on, and
    /// the offset itself. An offset of -1 asks for the size of the file.
    ///
    /// # Errors
    ///
    /// If there is no such file, or it can't be read.
    pub async fn read_sandbox(
        &self,
        task: &v1::Task,
        file: &str,
        offset: i64,
    ) -> Result<FilePart, ClusterError> {
        let path = format!("{}/{file}", sandbox::path(task));
        self.json(&format!(
            "/master/files/read?agent_id={}&path={}&offset={offset}",
            percent::encode(&task.agent_id.value),
            percent::encode(&path),
        ))
        .await
    }

    /// Reads a part of a task's output. `query` has further parameters of `/files/output`, each after a `&`.
    ///
    /// # Errors
    ///
    /// With 404 if there is no output, or if the master or the agent is older than 1.15.
    pub async fn read_output(
        &self,
        task: &v1::Task,
        query: &str,
    ) -> Result<OutputPage, ClusterError> {
        self.json(&format!(
            "/master/files/output?agent_id={}&path={}{query}",
            percent::encode(&task.agent_id.value),
            percent::encode(&sandbox::path(task)),
        ))
        .await
    }
}

/// A part of a file.
#[derive(Debug, Deserialize)]
pub struct FilePart {
    /// The content.
    pub data: String,
    /// The position of the content in the file. For a request of the size, the size.
    pub offset: u64,
    /// The position after the content. Agents of Apache Mesos don't tell it.
    next_offset: Option<u64>,
}

impl FilePart {
    /// Returns the position after the content. It can't be told from the content's length, in which
    /// bytes that are no text have been replaced.
    pub fn end(&self) -> u64 {
        self.next_offset
            .unwrap_or(self.offset + self.data.len() as u64)
    }
}
