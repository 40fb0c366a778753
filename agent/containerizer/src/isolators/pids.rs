//! `cgroups/pids`: a limit on the number of processes and threads.

use std::sync::Arc;

use super::IsolatorOptions;
use crate::cgroups::{Cgroups, Controller, number};
use crate::container::Container;
use crate::containerizer::{Limitation, LimitedResource};
use crate::isolator::{Additions, Isolator, IsolatorError, IsolatorFuture, NewContainer, write};
use crate::resources::ContainerResources;

const NAME: &str = "cgroups/pids";

/// The processes and threads of ours in a container, which its own limit doesn't count.
const EXECUTOR_THREADS: u64 = 2;

#[derive(Debug)]
pub(super) struct Pids {
    cgroups: Arc<Cgroups>,
    limit: Option<u64>,
}

impl Pids {
    pub(super) fn new(options: &IsolatorOptions, cgroups: Arc<Cgroups>) -> Self {
        Self {
            cgroups,
            limit: options.cgroups_pids_limit,
        }
    }

    /// Returns the lower of the agent's limit and the container's own.
    fn limit_of(&self, container: &Container) -> Option<u64> {
        let own: Option<u64> = container.state(NAME).unwrap_or_default();
        let own = own.map(|own| own + EXECUTOR_THREADS);
        own.into_iter().chain(self.limit).min()
    }
}

impl Isolator for Pids {
    fn check_settings(&self) -> Result<(), IsolatorError> {
        if self.limit.is_none() {
            tracing::warn!("cgroups/pids limits nothing without --cgroups_pids_limit");
        }
        Ok(())
    }

    fn prepare<'a>(&'a self, new: NewContainer<'a>) -> IsolatorFuture<'a, Additions> {
        Box::pin(async move {
            if let Some(own) = new.config.docker_settings().max_processes {
                new.container.store_state(NAME, &own)?;
            }
            Ok(Additions::default())
        })
    }

    fn update<'a>(
        &'a self,
        container: &'a Container,
        _: &'a ContainerResources,
    ) -> IsolatorFuture<'a> {
        // An earlier agent may have set a limit.
        let limit = (self.limit_of(container)).map_or("max".to_owned(), |limit| limit.to_string());
        let file = self
            .cgroups
            .file(Controller::Pids, &container.id, "pids.max");
        Box::pin(async move { write(&file, limit) })
    }

    fn limitation(&self, container: &Container) -> Option<Limitation> {
        let (id, limit) = (&container.id, self.limit_of(container)?);
        let events = self.cgroups.read(Controller::Pids, id, "pids.events");
        (number(&events, "max")? > 0).then(|| Limitation {
            resource: LimitedResource::Processes,
            limit,
            message: format!(
                "Process limit reached: the container needed more than {limit} processes and \
                 threads, see its pids_limit, and --cgroups_pids_limit of the agent"
            ),
        })
    }
}
