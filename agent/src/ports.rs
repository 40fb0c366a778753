//! The agent's interfaces to the machine, and their real adapters.

use std::sync::Arc;

use client::detector::{Detector, detector_with};
use containerizer::{Containerizer, CreateError, DockerContainerizer, MesosContainerizer};
use thiserror::Error;
use tracing::warn;

use crate::checkpoints::{CheckpointError, Checkpoints, FileCheckpoints};
use crate::disk::{Disk, DiskError, RealDisk, SourceError, prepare_sources};
use crate::options::Options;
use crate::takeover::{self, TakeoverError};

/// The agent's interfaces to the machine.
#[derive(Debug, Clone)]
pub struct Ports {
    /// The containerizer, which runs executors.
    pub containerizer: Arc<dyn Containerizer>,
    /// The detector of the leading master.
    pub detector: Arc<dyn Detector>,
    /// The disk with the sandboxes, and those with volumes.
    pub disk: Arc<dyn Disk>,
    /// The storage of the state that outlives the agent's process.
    pub checkpoints: Arc<dyn Checkpoints>,
}

/// The reason why an agent can't use this machine.
#[derive(Debug, Error)]
pub enum PortsError {
    /// The containerizer can't be created.
    #[error(transparent)]
    Containerizer(#[from] CreateError),
    /// The work directory can't be used.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// A disk for volumes can't be used.
    #[error(transparent)]
    Source(#[from] SourceError),
    /// The checkpoints can't be opened.
    #[error(transparent)]
    Checkpoints(#[from] CheckpointError),
    /// A task of Apache Mesos may still use a volume.
    #[error(transparent)]
    Takeover(#[from] TakeoverError),
    /// Damaged checkpoints can't be removed.
    #[error("cannot remove the agent's damaged checkpoints: {0}")]
    Damaged(std::io::Error),
}

impl Ports {
    /// Creates the interfaces to this machine, as the options specify.
    ///
    /// # Errors
    ///
    /// Fails if helper programs are missing, or if another agent uses the work directory.
    pub fn real(options: &Options) -> Result<Self, PortsError> {
        let work_dir = &options.core.work_dir;
        // Locks the work directory, so it comes first.
        let mut disk = RealDisk::open(work_dir)?;
        let isolators = options.containers.isolators.isolation.names();
        disk.mounts_volumes = rustix::process::geteuid().is_root()
            && (isolators.contains("filesystem/linux")
                || options.images.is_some()
                || options.docker.is_some());
        prepare_sources(work_dir, &options.core.resources)?;
        let checkpoints = match FileCheckpoints::open(work_dir) {
            Err(error) if error.is_damaged() && !options.is_strict => {
                let cause = error.cause();
                warn!(
                    "killing all tasks and starting as a new agent: damaged checkpoints: {cause}"
                );
                FileCheckpoints::remove(work_dir).map_err(PortsError::Damaged)?;
                FileCheckpoints::open(work_dir)?
            }
            opened => opened?,
        };
        takeover::check(work_dir)?;
        Ok(Self {
            disk: Arc::new(disk),
            checkpoints: Arc::new(checkpoints),
            containerizer: containerizer(options)?,
            detector: detector_with(&options.master, options.zk_session_timeout),
        })
    }
}

/// Creates the containerizer that the options ask for.
pub(crate) fn containerizer(options: &Options) -> Result<Arc<dyn Containerizer>, CreateError> {
    let mesos =
        MesosContainerizer::with_images(options.containers.clone(), options.images.clone())?;
    Ok(match &options.docker {
        Some(docker) => Arc::new(DockerContainerizer::new(mesos, docker.clone())),
        None => Arc::new(mesos),
    })
}
