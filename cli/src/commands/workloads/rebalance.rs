//! `mesos rebalance`.

use std::error::Error;

use bytes::Bytes;
use clap::Args;
use http::Method;
use scheduler_core::Name;
use scheduler_formats::status::Status;
use tokio::time::sleep;

use super::subject::whole;
use crate::commands::operator::POLL_INTERVAL;
use crate::output::print_text;
use crate::scheduler::{Scheduler, Workloads as _};

#[derive(Debug, Args)]
pub(crate) struct Rebalance {
    /// The service. By default, all whose instances can move, one after another.
    #[arg(value_parser = whole)]
    pub(super) name: Option<Name>,
}

impl Rebalance {
    pub(super) async fn run(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        if let Some(name) = &self.name {
            return rebalance(scheduler, name).await;
        }
        let mut all: Vec<Status> = scheduler.get("workloads").await?;
        all.retain(|it| {
            !it.has_volumes && !it.is_per_agent && it.availability.is_some_and(|it| it.wanted > 1)
        });
        if all.is_empty() {
            return print_text("No service has several instances that can move.\n");
        }
        let mut errors = Vec::new();
        for status in all {
            let result = rebalance(scheduler, &status.name.parse()?).await;
            errors.extend(result.err().map(|it| it.to_string()));
        }
        if errors.is_empty() {
            Ok(())
        } else {
            Err(errors.join("\n").into())
        }
    }
}

async fn rebalance(scheduler: &Scheduler<'_>, name: &Name) -> Result<(), Box<dyn Error>> {
    let (path, mut shown) = (format!("rebalance/{name}"), None);
    // A failover ends a rebalancing in silence, so only a pass without a move proves that the spread is even.
    loop {
        let () = scheduler.call(Method::POST, &path, Bytes::new()).await?;
        let (mut status, mut cause) = (scheduler.status(name).await?, String::new());
        while status.is_rebalancing {
            if let Some(imbalance) = &status.imbalance
                && status.imbalance != shown
            {
                print_text(&format!("Moving an instance of {name}: {imbalance}.\n"))?;
                shown.clone_from(&status.imbalance);
            }
            cause = status.reasons.join(" ");
            sleep(POLL_INTERVAL).await;
            status = scheduler.status(name).await?;
        }
        if let Some(imbalance) = status.imbalance {
            return Err(format!(
                "A move of {name} has failed, timed out or was interrupted, so {imbalance}. {cause}\n\
                 `mesos rebalance {name}` tries again."
            )
            .into());
        }
        if shown.take().is_none() {
            return print_text(&format!("{name} is evenly spread.\n"));
        }
    }
}
