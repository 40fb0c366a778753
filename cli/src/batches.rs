//! Finds the batches of `mesos run` by their names.
//!
//! | kind | it is | module |
//! | --- | --- | --- |
//! | detached | a record of the scheduler that hosts it | [`hosted`], found by [`lookup`] and [`precedence`] |
//! | attached | a framework, whose label has its progress | this one |
//! | detached by release 1.13 | such a framework, and a job that outlasts it | [`former`] |

pub(crate) mod former;
pub(crate) mod hosted;
pub(crate) mod lookup;
pub(crate) mod precedence;
pub(crate) mod results;
pub(crate) mod target;
pub(crate) mod unknown;

use std::error::Error;

use client::cluster::Cluster;
use frameworks::detached::BatchSize;
use messages::v1::Task;
use messages::v1::master::Call;
use messages::v1::master::call::{Teardown, Type};
use messages::v1::master::response::GetFrameworks;
use messages::v1::master::response::get_frameworks::Framework;
use model::batch::{self, Progress};
use scheduler_formats::status::Status;

use self::former::is_detached;
use crate::find::{TaskArguments, all_tasks};
use crate::output::hints::polish;
use crate::output::some_of;
use crate::scheduler::by_name::Named;
use crate::scheduler::owners::owner;
use crate::scheduler::{Workloads as _, id};

/// A batch that is a framework of its own.
pub(crate) struct Batch {
    pub(crate) name: String,
    /// The job of a detached batch of release 1.13.
    pub(crate) job: Option<Status>,
    /// Its latest framework, as far as the master remembers one.
    pub(crate) framework: Option<Framework>,
}

/// Returns the detached batches among `workloads`, then the other running ones, and then those that have ended, the
/// latest first.
pub(crate) fn list(frameworks: &GetFrameworks, workloads: &[Status]) -> Vec<Batch> {
    let all = frameworks
        .frameworks
        .iter()
        .chain(frameworks.completed_frameworks.iter().rev());
    let all = all.filter(|it| Progress::of(&it.framework_info).is_some());
    // Commands may still run after their job was removed through the API.
    let is_orphan = |it: &Framework| {
        is_registered(it)
            && workloads
                .iter()
                .all(|job| job.name != it.framework_info.name)
    };
    let (detached, attached): (Vec<_>, Vec<_>) =
        all.partition(|it| is_detached(it) && !is_orphan(it));
    let of_jobs = workloads.iter().filter(|it| it.batch.is_some()).map(|job| {
        let latest = detached
            .iter()
            .find(|it| it.framework_info.name == job.name);
        // The figures of an ended framework say nothing about a run that is due.
        let current = latest.filter(|it| is_registered(it) || job.active_runs.is_empty());
        Batch {
            name: job.name.clone(),
            job: Some(job.clone()),
            framework: current.copied().cloned(),
        }
    });
    let others = attached.into_iter().map(|it| Batch {
        name: it.framework_info.name.clone(),
        job: None,
        framework: Some(it.clone()),
    });
    of_jobs.chain(others).collect()
}

/// Finds a batch by its name, also without its group, or by its framework's ID. A service, job or group wins.
pub(crate) async fn find(cluster: &Cluster, text: &str) -> Result<Option<Batch>, Box<dyn Error>> {
    // With the scheduler's URL, commands for jobs need no master.
    let frameworks = cluster.frameworks().await.unwrap_or_default();
    let workloads = former::workloads(cluster, &frameworks, text).await?;
    let group = format!("{text}/");
    let is_group = || workloads.iter().any(|it| it.name.starts_with(&group));
    let exact = workloads.iter().find(|it| it.name == text);
    if exact.map_or_else(is_group, |it| it.batch.is_none()) {
        return Ok(None);
    }
    let mut found = list(&frameworks, &workloads);
    found.retain(|it| is_called(&it.name, text) || it.framework_id() == Some(text));
    let lasting: Vec<_> = found.iter().filter_map(Batch::unique_name).collect();
    if let Some(exact) = lasting.iter().position(|it| it == text) {
        return Ok(Some(found.swap_remove(exact)));
    } else if lasting.len() > 1 {
        return Err(several(text, &lasting).into());
    }
    Ok(found.into_iter().next())
}

/// Returns the batch that a command for tasks was given, unless the name stands for tasks. The name of a single
/// attached command leads to its task.
pub(crate) async fn meant(
    cluster: &Cluster,
    arguments: &TaskArguments,
    named: &Named,
) -> Result<Option<Batch>, Box<dyn Error>> {
    let text = &arguments.task;
    let is_driver = |task: &Task| {
        task.labels
            .iter()
            .flat_map(|it| &it.labels)
            .any(|it| it.key == batch::LABEL)
    };
    let may_be_batch = match named {
        Named::Workloads(it) => {
            it.is_job || it.launches.iter().flat_map(|it| &it.tasks).any(is_driver)
        }
        Named::Other(tasks) => {
            // A batch wins against the command of another batch.
            let is_numbered = lookup::split_command(text).is_some();
            !all_tasks(tasks)
                .any(|it| it.task_id.value == *text || (it.name == *text && !is_numbered))
        }
    };
    if !may_be_batch || arguments.has_framework() || text.contains('@') {
        return Ok(None);
    }
    Ok(find(cluster, text)
        .await?
        .filter(|it| it.job.is_some() || it.total() > 1))
}

/// Returns whether the master knows a batch by this name or ID.
pub(crate) fn has_framework(frameworks: &GetFrameworks, text: &str) -> bool {
    let mut all = frameworks
        .frameworks
        .iter()
        .chain(&frameworks.completed_frameworks);
    all.any(|it| {
        (is_called(&it.framework_info.name, text) || id(it) == text)
            && Progress::of(&it.framework_info).is_some()
    })
}

fn is_called(name: &str, text: &str) -> bool {
    name.strip_suffix(text)
        .is_some_and(|it| it.is_empty() || it.ends_with('/'))
}

fn several(text: &str, names: &[String]) -> String {
    format!(
        "Several batches are called '{text}'. Give one of these: {}",
        some_of(names)
    )
}

/// Checks the text by which a user wants to change a batch. Only its team's members may leave the group out.
async fn check_name(cluster: &Cluster, name: &str, text: &str) -> Result<(), Box<dyn Error>> {
    if name == text
        || cluster
            .own_teams()
            .await?
            .iter()
            .any(|team| name == format!("{team}/{text}"))
    {
        return Ok(());
    }
    Err(
        format!("Nothing is called '{text}'. If you mean the batch '{name}', give its whole name")
            .into(),
    )
}

pub(crate) fn label<'a>(framework: &'a Framework, key: &str) -> Option<&'a str> {
    let mut labels = framework
        .framework_info
        .labels
        .iter()
        .flat_map(|it| &it.labels);
    Some(labels.find(|it| it.key == key)?.value())
}

const fn is_registered(framework: &Framework) -> bool {
    framework.unregistered_time.is_none()
}

impl Batch {
    pub(crate) fn framework_id(&self) -> Option<&str> {
        self.framework.as_ref().map(id)
    }

    /// Returns its framework, unless that has ended.
    pub(crate) fn registered(&self) -> Option<&Framework> {
        self.framework.as_ref().filter(|it| is_registered(it))
    }

    /// Returns the text that names only this batch. An attached batch that has ended has none.
    pub(crate) fn unique_name(&self) -> Option<String> {
        let of_job = self.job.as_ref().map(|it| it.name.as_str());
        of_job.or(self.registered().map(id)).map(str::to_owned)
    }

    /// Returns whether no further command will run unless a user asks for that.
    pub(crate) fn is_over(&self) -> bool {
        match &self.job {
            Some(job) => job.active_runs.is_empty(),
            None => self.registered().is_none(),
        }
    }

    /// Returns the number of its commands.
    pub(crate) fn total(&self) -> usize {
        let of_job = self
            .job
            .as_ref()
            .and_then(BatchSize::of)
            .map(|it| it.commands);
        of_job.or(self.progress().map(|it| it.total())).unwrap_or(0)
    }

    /// Returns the progress that the master knows.
    pub(crate) fn progress(&self) -> Option<Progress> {
        let published = Progress::of(&self.framework.as_ref()?.framework_info)?;
        Some(match self.registered() {
            Some(_) => published,
            None => published.after_removal(),
        })
    }

    /// Describes its progress, and what holds it up.
    pub(crate) fn summary(&self, progress: Option<Progress>) -> String {
        let is_complete = progress.is_some_and(|it| it.running + it.waiting == 0);
        let hindrance = match (&self.job, self.registered()) {
            _ if is_complete => None,
            (_, Some(framework)) if framework.connected => None,
            (Some(job), _) => Some(polish(&job.summary)),
            (None, Some(_)) => Some("its `mesos run` is not connected".to_owned()),
            (None, None) => Some("it was stopped".to_owned()),
        };
        let counts =
            progress.map_or_else(|| format!("{} in all", self.total()), |it| it.to_string());
        counts + &hindrance.map(|it| format!("; {it}")).unwrap_or_default()
    }

    /// Checks the name by which a user wants to change it.
    pub(crate) async fn check_name(
        &self,
        cluster: &Cluster,
        text: &str,
    ) -> Result<(), Box<dyn Error>> {
        if self.framework_id() == Some(text) {
            return Ok(());
        }
        check_name(cluster, &self.name, text).await
    }

    /// Reads the state of its job and its framework again.
    pub(crate) async fn refresh(&mut self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        if self.job.is_some() {
            let name = self.name.parse()?;
            self.job = Some(owner(cluster, &name, false).await?.status(&name).await?);
        }
        let mut all = list(&cluster.frameworks().await?, self.job.as_slice()).into_iter();
        let own = all.find(|it| it.job.is_some() || it.framework_id() == self.framework_id());
        self.framework = own.and_then(|it| it.framework);
        Ok(())
    }

    /// Ends the run of its job, and kills its commands.
    pub(crate) async fn cancel(&mut self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        self.stop_driver(cluster).await?;
        // Commands outlive their driver, which may only be restarting.
        if let Some(framework_id) = self
            .registered()
            .and_then(|it| it.framework_info.id.clone())
        {
            let call = Call {
                r#type: Some(Type::Teardown.into()),
                teardown: Some(Teardown { framework_id }),
                ..Call::default()
            };
            cluster.call(call).await?;
        }
        Ok(())
    }
}
