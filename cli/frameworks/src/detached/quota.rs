//! Refuses a batch that its team's quota would keep from running, while its user is still there.
//!
//! Drivers count towards the quota, and are never preempted. Too many would leave no room for commands or services.

use std::collections::HashSet;
use std::error::Error;

use client::cluster::Cluster;
use model::batch::{self, Progress};
use model::task_state::TaskStateExt as _;
use model::{Resources, teams};
use scheduler_client::Scheduler;
use scheduler_formats::status::Status;

use super::BatchSize;
use crate::program::caution;

/// Maximum part of a team's memory for several drivers.
const MAX_DRIVER_SHARE: f64 = 0.25;

/// The least memory that the master accepts for a team's task.
const MIN_COMMAND_MEGABYTES: f64 = 32.0;

/// A team's memory, in megabytes.
struct Budget {
    limit: f64,
    /// The part that services and other work without a foreseeable end use.
    taken: f64,
}

pub(super) async fn check(
    scheduler: &Scheduler<'_>,
    team: &str,
    needs: &Resources,
    size: BatchSize,
) -> Result<(), Box<dyn Error>> {
    if size.command_mem < MIN_COMMAND_MEGABYTES || needs.scalar("cpus").is_zero() {
        return Err(format!(
            "A team's command needs some --cpus, and a --mem of at least {MIN_COMMAND_MEGABYTES}"
        )
        .into());
    }
    let (role, quotas) = (teams::role(team), scheduler.cluster.quotas().await?);
    let Some(quota) = quotas.iter().find(|it| it.role == role) else {
        return Ok(());
    };
    if let Some((name, limit)) = quota
        .limits
        .iter()
        .find(|(name, it)| needs.scalar(name).to_f64() > it.value)
    {
        return Err(format!(
            "No command could start: the team's quota limits {name} to {}",
            limit.value
        )
        .into());
    }
    let Some(limit) = quota.limits.get("mem") else {
        return Ok(());
    };
    let budget = Budget {
        limit: limit.value,
        taken: mem_besides_batches(scheduler.cluster, &role).await?,
    };
    let (jobs, group) = (
        scheduler.get::<Vec<Status>>("workloads").await?,
        format!("{team}/"),
    );
    let active = jobs
        .iter()
        .filter(|it| it.name.starts_with(&group) && !it.active_runs.is_empty());
    let sizes: Vec<_> = active.filter_map(BatchSize::of).chain([size]).collect();
    if let Some(warning) = budget.admit(&sizes)? {
        caution(&warning);
    }
    Ok(())
}

async fn mem_besides_batches(cluster: &Cluster, role: &str) -> Result<f64, Box<dyn Error>> {
    let (frameworks, tasks) = (
        cluster.frameworks().await?.frameworks,
        cluster.tasks().await?.tasks,
    );
    let batches = frameworks
        .iter()
        .map(|it| &it.framework_info)
        .filter(|it| Progress::of(it).is_some());
    let batches: HashSet<_> = batches.flat_map(|it| &it.id).map(|it| &it.value).collect();
    let others = tasks.iter().filter(|task| {
        let is_driver = task
            .labels
            .iter()
            .flat_map(|it| &it.labels)
            .any(|it| it.key == batch::LABEL);
        !is_driver && !task.state().is_terminal() && !batches.contains(&task.framework_id.value)
    });
    let mem = others
        .flat_map(|it| &it.resources)
        .filter(|it| it.name == "mem" && it.allocation_info.iter().any(|it| it.role() == role));
    Ok(mem.flat_map(|it| &it.scalar).map(|it| it.value).sum())
}

impl Budget {
    /// Checks that these batches can run together. Returns a warning if a single one has to wait for other work.
    fn admit(&self, sizes: &[BatchSize]) -> Result<Option<String>, String> {
        let Self { limit, taken } = *self;
        let drivers: f64 = sizes.iter().map(|it| it.driver_mem).sum();
        let command = sizes.iter().map(|it| it.command_mem).fold(0.0, f64::max);
        let fits_now = taken + drivers + command <= limit;
        if sizes.len() > 1 && (!fits_now || drivers > limit * MAX_DRIVER_SHARE) {
            Err(format!(
                "The team's quota of {limit} MB has no room for a further detached batch: their drivers would take {drivers} MB. \
                 Wait for one to end, put the commands into one batch, or ask for more quota. `mesos status` lists the batches"
            ))
        } else if drivers + command > limit {
            Err(format!(
                "No command could start: it needs {command} MB, and the batch's driver {drivers} MB, but the team's quota is {limit} MB"
            ))
        } else {
            Ok((!fits_now).then(|| format!("no command starts while the team's services and jobs use {taken} of its {limit} MB")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drivers_leave_room_for_the_largest_command_and_for_services() {
        let size = |&command_mem: &f64| BatchSize {
            commands: 1,
            command_mem,
            driver_mem: 32.0,
        };
        let admit = |commands: &[f64]| {
            Budget {
                limit: 512.0,
                taken: 64.0,
            }
            .admit(&commands.iter().map(size).collect::<Vec<_>>())
        };
        assert_eq!(admit(&[416.0]), Ok(None));
        assert!(admit(&[417.0]).unwrap().is_some());
        assert!(admit(&[481.0]).unwrap_err().starts_with("No command"));
        assert!(admit(&[416.0, 32.0]).unwrap_err().contains("further"));
        assert_eq!(admit(&[32.0; 4]), Ok(None));
        assert!(admit(&[32.0; 5]).is_err());
    }
}
