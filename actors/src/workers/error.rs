//! The errors of a framework with workers.

use std::io;

use client::cluster::ClusterError;
use runtime::{NodeError, SpawnError};
use thiserror::Error;

use crate::framework::{RunError, StartError};

/// The reason why [`Runner::run_workers`](crate::framework::Runner::run_workers) has failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum WorkersError {
    /// The master can't be asked.
    #[error(transparent)]
    Master(#[from] ClusterError),
    /// The user is in these teams, and the framework names no role.
    #[error("you are in several teams: {}. Choose one by MESOS_ROLE=teams/TEAM", .0.join(", "))]
    SeveralTeams(Vec<String>),
    /// The framework's role is invalid, for this reason.
    #[error("the framework needs one valid role: {0}")]
    Role(String),
    /// A variable is invalid.
    #[error("{name} is '{value}', which is no {expected}")]
    Variable {
        /// The variable's name.
        name: &'static str,
        /// Its value.
        value: String,
        /// The kind of value that it takes.
        expected: &'static str,
    },
    /// This machine has no address that faces the cluster.
    #[error(
        "no route leads to the cluster ({0}), so workers can't reach this machine. Set LIBPROCESS_IP, or run the \
         framework as a job"
    )]
    NoRoute(io::Error),
    /// The keys can't be made, for this reason.
    #[error("can't make keys for the workers: {0}")]
    Keys(String),
    /// The port for the workers can't be opened.
    #[error(transparent)]
    Node(#[from] NodeError),
    /// The program can't be packed or sent, for this reason.
    #[error("can't upload this program or its files: {0}")]
    Upload(String),
    /// The framework's actor has the name of one of the kit's.
    #[error(transparent)]
    Spawn(#[from] SpawnError),
    /// The master has refused a worker, or no worker has joined. The text tells why the last one has failed.
    #[error("no worker can start. {0}")]
    NoWorker(String),
    /// The master has refused the framework, or the framework was interrupted.
    #[error(transparent)]
    Run(#[from] RunError),
    /// A map has no workers.
    #[error("a map needs at least one worker")]
    ZeroWorkers,
    /// A worker has reached `Runner::map`, because `register` was not called before.
    #[error(
        "this worker has not found its function: call `workers::register` at the start of `main`, on each path"
    )]
    Unregistered,
}

impl From<StartError> for WorkersError {
    fn from(error: StartError) -> Self {
        match error {
            StartError::Master(error) => Self::Master(error),
            StartError::SeveralTeams(teams) => Self::SeveralTeams(teams),
            StartError::Upload(reason) => Self::Upload(reason),
            StartError::Interrupted => RunError::Interrupted.into(),
        }
    }
}
