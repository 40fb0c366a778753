//! The commands for services and jobs, which `mesos-scheduler` runs.

mod addresses;
mod batch;
mod change;
mod compose;
mod deploy;
mod disk;
mod env_file;
mod large_files;
mod left_files;
mod local_files;
mod rebalance;
mod rollout;
mod secret;
mod sources;
mod state;
mod state_file;
mod state_uploads;
mod status;
pub(super) mod stop_and_start;
mod subject;
mod versions;
mod words;

use std::error::Error;
use std::slice::from_ref;

use clap::Subcommand;
use client::cluster::Cluster;
use scheduler_core::Name;

use super::own_team::{self, Relative};
use crate::batches::precedence::find_to_change;
use crate::meaning::other_work;
use crate::output::note;
use crate::scheduler::{Scheduler, SchedulerError, owners};

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Creates or changes the services and jobs in service files or a Compose file. Removes nothing.
    Deploy(deploy::Deploy),
    /// Lists services, jobs and batches, or shows one, or those of a group.
    Status(status::Show),
    /// Prints a service, job or group as a file for `mesos deploy`.
    Show(versions::Show),
    /// Lists the versions of a service, job or group, and what each changed.
    History(versions::History),
    /// Lists the addresses of a service's available instances.
    Addresses(addresses::Addresses),
    /// Sets the number of instances of a service.
    Scale(change::Scale),
    /// Stops a service, job or group, dependants first. Data and numbers of instances stay.
    Stop(stop_and_start::Arguments),
    /// Starts what `mesos stop` has stopped.
    Start(stop_and_start::Arguments),
    /// Replaces the instances of a service or a group by new ones. To replace one, `kill` it.
    Restart(change::Restart),
    /// Moves instances until services are evenly spread again.
    Rebalance(rebalance::Rebalance),
    /// Rolls out the canaries' version of a service or group.
    Promote(change::Promote),
    /// Returns a service, job or group to an earlier version.
    Rollback(change::Rollback),
    /// Removes services, jobs, batches or groups, and kills their tasks.
    Remove(change::Remove),
    /// Replaces instances whose agents are away. Deletes no data.
    Abandon(change::Abandon),
    /// Runs a job now, or the commands of a batch that are not done, and fails unless that succeeds.
    Trigger(change::Trigger),
    /// Lists, sets or removes the secrets that services and jobs use.
    #[command(name = "secrets", alias = "secret")]
    Secret(secret::Secret),
    /// Shows, exports or restores all services, jobs and secrets.
    #[command(subcommand)]
    State(state::Command),
}

impl Command {
    /// Returns the service, job or group that the command is about, and whether it changes that.
    const fn subject(&self) -> Option<(&Name, bool)> {
        Some(match self {
            Self::Show(command) => (&command.name, false),
            Self::History(command) => (&command.name, false),
            Self::Addresses(command) => (&command.subject.name, false),
            Self::Scale(command) => (&command.name, true),
            Self::Stop(command) | Self::Start(command) => (&command.name, true),
            Self::Restart(command) => (&command.subject.name, true),
            Self::Promote(command) => (&command.name, true),
            Self::Rollback(command) => (&command.name, true),
            Self::Remove(command) => (&command.name, true),
            Self::Abandon(command) => (&command.name, true),
            Self::Trigger(command) => (&command.subject.name, true),
            Self::Rebalance(rebalance::Rebalance { name: Some(name) }) => (name, true),
            Self::State(state::Command::Adopt { name, .. }) => (name, true),
            _ => return None,
        })
    }

    /// Returns the name that the user has given.
    fn name_mut(&mut self) -> Option<&mut dyn Relative> {
        Some(match self {
            Self::Status(command) => command.name_mut()?,
            Self::Show(command) => &mut command.name,
            Self::History(command) => &mut command.name,
            Self::Addresses(command) => &mut command.subject,
            Self::Scale(command) => &mut command.name,
            Self::Stop(command) | Self::Start(command) => &mut command.name,
            Self::Restart(command) => &mut command.subject,
            Self::Promote(command) => &mut command.name,
            Self::Rollback(command) => &mut command.name,
            Self::Remove(command) => &mut command.name,
            Self::Abandon(command) => &mut command.name,
            Self::Trigger(command) => &mut command.subject.name,
            Self::Rebalance(command) => command.name.as_mut()?,
            Self::Deploy(_) | Self::Secret(_) | Self::State(_) => return None,
        })
    }

    /// Runs the command for each of its names. One that fails doesn't stop the others.
    pub(super) async fn run(mut self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let names = match &self {
            Self::Remove(command) if !command.more.is_empty() => {
                [from_ref(&command.name), &command.more].concat()
            }
            _ => return self.run_once(cluster).await,
        };
        let mut failures = 0;
        for name in &names {
            if let Self::Remove(command) = &mut self {
                command.name.clone_from(name);
            }
            if let Err(error) = self.run_once(cluster).await {
                note(&error.to_string());
                failures += 1;
            }
        }
        match failures {
            0 => Ok(()),
            _ => Err(format!("{failures} of {} could not be removed.", names.len()).into()),
        }
    }

    /// Runs the command. If the scheduler doesn't know the name, says what else it is.
    async fn run_once(&mut self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        if let Some(name) = self.name_mut() {
            own_team::resolve(cluster, name).await;
        }
        let Err(error) = self.dispatch(cluster).await else {
            return Ok(());
        };
        if let Some(SchedulerError::Refused { status: 404, .. } | SchedulerError::Missing) =
            error.downcast_ref()
            && let Some((name, _)) = self.subject()
            && let Some(advice) = other_work(cluster, name.as_str()).await
        {
            return Err(advice.into());
        }
        Err(error)
    }

    async fn dispatch(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        if let Self::Remove(command) = self
            && let Some(batch) = find_to_change(cluster, &command.name).await?
        {
            return command.remove_batch(batch).await;
        }
        if let Self::Trigger(command) = self
            && let Some(batch) = find_to_change(cluster, &command.subject.name).await?
        {
            return command.retry_batch(batch).await;
        }
        let scheduler = &match self.subject() {
            Some((name, is_change)) => owners::owner(cluster, name, is_change).await?,
            None => Scheduler::new(cluster),
        };
        match self {
            Self::Deploy(command) => command.run(cluster).await,
            Self::Status(command) => command.run(scheduler).await,
            Self::Show(command) => command.run(scheduler).await,
            Self::History(command) => command.run(scheduler).await,
            Self::Promote(command) => command.run(scheduler).await,
            Self::Addresses(command) => command.run(scheduler).await,
            Self::Scale(command) => command.run(scheduler).await,
            Self::Stop(command) => command.stop(scheduler).await,
            Self::Start(command) => command.start(scheduler).await,
            Self::Restart(command) => command.run(scheduler).await,
            Self::Rollback(command) => command.run(scheduler).await,
            Self::Remove(command) => command.run(scheduler).await,
            Self::Abandon(command) => command.run(scheduler).await,
            Self::Trigger(command) => command.run(scheduler).await,
            Self::Rebalance(command) => command.run(scheduler).await,
            Self::Secret(command) => command.run(scheduler).await,
            Self::State(command) => command.run(scheduler).await,
        }
    }
}
