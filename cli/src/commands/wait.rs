//! `mesos wait`.

use std::error::Error;
use std::time::Duration;

use clap::Args;
use client::cluster::Cluster;
use scheduler_batch::api::State;
use tokio::time::sleep;

use super::FAILURE;
use crate::backoff::poll_delays;
use crate::batches::lookup::{FIRST_ANSWER_TIMEOUT, find_all};
use crate::batches::target::Target;
use crate::meaning::other_work;
use crate::outage::Outage;
use crate::output::note;
use crate::scheduler::owners::Owners;

/// Waits for detached batches.
#[derive(Debug, Args)]
#[command(
    after_help = "The exit status is 0 if all are done. Otherwise it is that of the first failed command, or 1 if that has none. A signal gives 128 and its number, so a kill for memory gives 137."
)]
pub(crate) struct Wait {
    /// An ID from `mesos submit`, a detached batch, or one of its commands, such as sim:2.
    #[arg(value_name = "ID", required = true)]
    names: Vec<String>,
}

impl Wait {
    /// Returns the exit status.
    pub(crate) async fn run(&self, cluster: &Cluster) -> Result<u8, Box<dyn Error>> {
        let found = find_all(cluster, &self.names, Outage::up_to(FIRST_ANSWER_TIMEOUT)).await?;
        // `None` once a batch was removed.
        let mut targets = Vec::new();
        for (name, found) in self.names.iter().zip(found) {
            let Some(target) = found? else {
                return Err(explain_unknown(cluster, name).await.into());
            };
            targets.push(Some(target));
        }
        let mut backoff = poll_delays();
        loop {
            let open: Vec<_> = targets
                .iter_mut()
                .filter(|it| it.as_ref().is_some_and(|it| !it.is_over()))
                .collect();
            if open.is_empty() {
                break;
            }
            sleep(backoff.next().unwrap_or_default()).await;
            let keys: Vec<_> = open
                .iter()
                .filter_map(|it| it.as_ref().map(Target::key))
                .collect();
            let found = find_all(cluster, &keys, Outage::up_to(Duration::MAX)).await?;
            for (target, found) in open.into_iter().zip(found) {
                *target = found?;
            }
        }
        let mut first_failure = None;
        for (name, target) in self.names.iter().zip(&targets) {
            match target {
                Some(target) if target.is_done() => continue,
                Some(target) => note(&target.headline()),
                None => note(&format!("'{name}' was removed.")),
            }
            first_failure.get_or_insert(target.as_ref());
        }
        Ok(match first_failure {
            None => 0,
            Some(None) => FAILURE,
            // A lost command has exited with 0.
            Some(Some(target)) => exit_code(target)
                .await
                .filter(|it| *it != 0)
                .unwrap_or(FAILURE),
        })
    }
}

/// Returns the exit status of a command, or of a batch's first failed one.
async fn exit_code(Target { batch, command, .. }: &Target<'_>) -> Option<u8> {
    match command {
        Some(command) => command.exit_code,
        None if batch.status.counts.total() == 1 => batch.status.exit_code,
        None => {
            batch
                .commands(Some(State::Failed), 1, 1)
                .await
                .ok()?
                .first()?
                .exit_code
        }
    }
}

async fn explain_unknown(cluster: &Cluster, name: &str) -> String {
    let unknown = format!("No detached batch is called '{name}'.");
    if !Owners::of(cluster, name).await.found.is_empty() {
        return format!(
            "{unknown} It is a service, job or group. `mesos deploy` and `mesos trigger` wait for those."
        );
    }
    (other_work(cluster, name).await).unwrap_or(format!("{unknown} `mesos status` lists them."))
}
