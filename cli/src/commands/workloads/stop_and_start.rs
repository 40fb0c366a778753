//! `mesos stop` and `mesos start`.

use std::collections::BTreeSet;
use std::error::Error;

use bytes::Bytes;
use clap::Args;
use http::Method;
use scheduler_core::Name;
use scheduler_formats::status::{Receipt, Status};

use super::change::change;
use super::rollout::Watch;
use super::subject::whole;
use crate::scheduler::{Scheduler, Selection, Workloads as _};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The service or job, or a group such as a Compose project.
    #[arg(value_parser = whole)]
    pub(super) name: Name,
    #[command(flatten)]
    watch: Watch,
}

impl Arguments {
    /// Stops the jobs first, and then the services, each before those that it depends on.
    pub(super) async fn stop(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        if let Selection::Group(members) = scheduler.select(&self.name).await? {
            for job in members
                .iter()
                .filter(|member| member.stops_with_group && member.is_job)
            {
                let path = format!("stop/{}?force=true", job.name);
                let _: Receipt = scheduler.call(Method::POST, &path, Bytes::new()).await?;
            }
            for step in in_order_of_start(&members).into_iter().rev() {
                let mut deployments = Vec::new();
                for service in step.iter().filter(|it| !it.is_job && !it.is_stopped) {
                    let path = format!("stop/{}?force=true", service.name);
                    let receipt: Receipt =
                        scheduler.call(Method::POST, &path, Bytes::new()).await?;
                    deployments.push(receipt.deployment);
                }
                for id in deployments {
                    self.watch.follow(scheduler, id).await?;
                }
            }
        }
        change(scheduler, "stop", &self.name, "", &self.watch).await
    }

    /// Starts them in one deployment, which keeps their order.
    pub(super) async fn start(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        change(scheduler, "start", &self.name, "", &self.watch).await
    }
}

/// Sorts the services and jobs of a group into steps. Those of one step don't depend on each other.
pub(crate) fn in_order_of_start(members: &[Status]) -> Vec<Vec<&Status>> {
    let mut open: Vec<_> = members.iter().filter(|it| !it.is_volume).collect();
    let mut steps = Vec::new();
    while !open.is_empty() {
        let names: BTreeSet<_> = open.iter().map(|it| it.name.clone()).collect();
        let is_free = |it: &&Status| !it.after.iter().any(|it| names.contains(it));
        // Services that use each other go together.
        let has_free = open.iter().any(is_free);
        steps.push(open.extract_if(.., |it| !has_free || is_free(it)).collect());
    }
    steps
}
