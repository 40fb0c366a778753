//! The node that `mesos actors` shows: a daemon, a framework, one of its workers, or the executor of a task.

use std::error::Error;
use std::net::SocketAddr;

use client::cluster::{Cluster, ClusterError};
use messages::v1::{FrameworkId, Task};
use serde::de::DeserializeOwned;

use super::framework;
use super::node_client::NodeClient;
use crate::commands::usage::task_query;
use crate::find::{TaskArguments, is_active};
use crate::scheduler::by_name::one_task;

pub(super) enum Subject {
    Daemon(NodeClient),
    Framework(NodeClient, FrameworkId),
    /// A worker, which its framework's node shows at this path.
    Worker(NodeClient, String, Box<Task>),
    Executor(Box<Task>),
}

impl Subject {
    /// Finds what a name stands for: an address, an agent, a framework or a task, in this order.
    pub(super) async fn find(name: &str, cluster: &Cluster) -> Result<Self, Box<dyn Error>> {
        let task = TaskArguments::named(name.to_owned());
        if name.contains(':') {
            return match NodeClient::find(name, cluster).await {
                Ok(daemon) => Ok(Self::Daemon(daemon)),
                Err(no_daemon) if name.parse::<SocketAddr>().is_ok() => Err(no_daemon),
                // The names of batches' commands and the IDs of jobs' tasks have colons, too.
                Err(no_daemon) => {
                    Self::executor(one_task(cluster, &task).await.or(Err(no_daemon))?)
                }
            };
        }
        let no_agent = match NodeClient::agent(name, cluster).await {
            Ok(agent) => return Ok(Self::Daemon(agent)),
            Err(no_agent) => no_agent,
        };
        let no_framework = match framework::find(name, cluster).await {
            Ok(Some((node, id))) => return Ok(Self::Framework(node, id)),
            other => other.err(),
        };
        match one_task(cluster, &task).await {
            Ok(task) => match framework::worker(&task, cluster).await {
                Some((node, path)) => Ok(Self::Worker(node, path, Box::new(task))),
                None => Self::executor(task),
            },
            Err(no_task) => {
                Err(no_framework
                    .unwrap_or_else(|| format!("{no_agent}\nAs a task: {no_task}").into()))
            }
        }
    }

    /// Returns the executor of a task, unless the task has ended.
    pub(super) fn executor(task: Task) -> Result<Self, Box<dyn Error>> {
        if !is_active(&task) {
            let name = extensions::task_names::shown(&task);
            return Err(format!("The task {name} has ended, so it has no executor to show").into());
        }
        Ok(Self::Executor(Box::new(task)))
    }

    /// Reads the present totals.
    pub(super) async fn sample<T: DeserializeOwned>(
        &self,
        cluster: &Cluster,
    ) -> Result<T, Box<dyn Error>> {
        let task = match self {
            Self::Daemon(node) | Self::Framework(node, _) => return node.get("data").await,
            Self::Worker(node, path, _) => return node.get(path).await,
            Self::Executor(task) => task,
        };
        let query = task_query(&task.framework_id.value, &task.task_id.value);
        let view = cluster
            .json(&format!("/master/executor-actors?{query}"))
            .await;
        view.map_err(|error| match error {
            // The words of the master or the agent say what to do.
            ClusterError::Refused {
                status: 409 | 501 | 504,
                text,
            } => text.into(),
            ClusterError::Refused { status: 404, text } if !text.contains("has no task") => {
                "The master can't show executors: it is of Apache Mesos, or of an earlier release"
                    .into()
            }
            error => error.into(),
        })
    }
}
