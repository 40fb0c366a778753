//! Lets commands for tasks take the name of a service, a job, an instance, a run or a group.
//!
//! The names come from the master's tasks, so they work with any number of schedulers, and while
//! none answers. Schedulers are asked only about a name that has no active task. They add the runs that the
//! master has forgotten.

use std::collections::BTreeSet;
use std::error::Error;

use client::cluster::{Cluster, ClusterError};
use extensions::task_names::{TaskName, shown};
use messages::v1::master::response::GetTasks;
use messages::v1::{Task, TaskState};
use model::acls::Owner;
use scheduler_formats::status::Status;

use super::launches::{self, Launch};
use super::owners::Owners;
use super::{Scheduler, id, recorded};
use crate::ask_agents::ended_tasks;
use crate::find::{TaskArguments, all_tasks, is_active};
use crate::meaning::{self, Meaning};
use crate::output::hints::quote;
use crate::output::{note, some_of};

/// The meaning of a name.
pub(crate) enum Named {
    /// Tasks of services or jobs.
    Workloads(Selected),
    /// Anything else. It may be one of these tasks.
    Other(GetTasks),
}

/// The tasks that the name of a service, job, instance, run or group stands for.
pub(crate) struct Selected {
    text: String,
    pub(crate) is_group: bool,
    /// Whether a scheduler has said that it is a job.
    pub(crate) is_job: bool,
    /// The only framework that counts.
    framework_id: Option<String>,
    /// The IDs of ended tasks whose workloads were removed from the group.
    ignored: BTreeSet<String>,
    /// The summary of the service or job, if its scheduler was asked.
    summary: Option<String>,
    /// The ended tasks that the job's scheduler has recorded, if it was asked.
    recorded: Vec<Task>,
    /// The launches, the oldest first.
    pub(crate) launches: Vec<Launch>,
}

/// Finds the tasks that a name stands for. A task's ID comes first, then a service or job, then the name of
/// another task, and then a group. The tasks of teams' own frameworks come last, so they can't take the name of a service.
pub(crate) async fn resolve(
    cluster: &Cluster,
    arguments: &TaskArguments,
) -> Result<Named, Box<dyn Error>> {
    let (text, tasks) = (&arguments.task, arguments.candidates(cluster).await?);
    if all_tasks(&tasks).any(|it| it.task_id.value == *text && !is_of_team_framework(it)) {
        return Ok(Named::Other(tasks));
    }
    let mut selected = Selected {
        text: text.clone(),
        is_group: false,
        is_job: false,
        framework_id: match arguments.framework_id(cluster).await? {
            Some(id) => Some(id.value),
            None => chosen_framework(cluster).await,
        },
        ignored: BTreeSet::new(),
        summary: None,
        recorded: Vec::new(),
        launches: Vec::new(),
    };
    selected.update(&tasks);
    if selected.launches.iter().any(Launch::is_active) {
        selected.settle_framework()?;
        return Ok(Named::Workloads(selected));
    }
    let owners = match arguments.has_framework() {
        true => Owners::default(),
        false => Owners::of(cluster, text).await,
    };
    if let Some((_, status)) = owners.workloads().next() {
        selected.is_job = status.is_job;
        selected.summary = Some(status.summary.clone());
        selected.recorded = recorded::tasks(status);
        selected.update(&tasks);
        if selected.launches.is_empty() {
            selected.add_forgotten(cluster, tasks).await?;
        }
        return Ok(Named::Workloads(selected));
    }
    if all_tasks(&tasks)
        .any(|it| it.name == *text && TaskName::of(it).is_none() && !is_of_team_framework(it))
    {
        return Ok(Named::Other(tasks));
    }
    let members = BTreeSet::from_iter(owners.members().map(|(_, it)| &it.name));
    if selected.launches.is_empty() || !members.is_empty() {
        selected.is_group = true;
        selected.update(&tasks);
        // The master still lists the tasks of removed members.
        let is_member = |it: &Launch| members.is_empty() || members.contains(&it.name.workload);
        let is_removed = |it: &mut Launch| !it.is_active() && !is_member(it);
        let removed = selected.launches.extract_if(.., is_removed);
        selected.ignored = (removed.flat_map(|it| it.tasks).map(|it| it.task_id.value)).collect();
    }
    Ok(match selected.launches.is_empty() && members.is_empty() {
        true => Named::Other(tasks),
        false => Named::Workloads(selected),
    })
}

fn is_of_team_framework(task: &Task) -> bool {
    let role = Owner::of(task.user(), &task.resources).role;
    role.and_then(model::teams::of_role).is_some() && TaskName::of(task).is_none()
}

/// Returns the ID of the scheduler that the user has chosen, if the master knows which that is.
async fn chosen_framework(cluster: &Cluster) -> Option<String> {
    let scheduler = Some(Scheduler::optional(cluster)).filter(|it| !it.choice().is_empty())?;
    Some(id(&scheduler.framework().await?).to_owned())
}

impl Selected {
    /// Selects anew among the master's tasks and the recorded ones.
    pub(crate) fn update(&mut self, tasks: &GetTasks) {
        self.launches = Launch::all(all_tasks(tasks).chain(&self.recorded), |name, task| {
            let is_named = match self.is_group {
                true => name.is_in_group(&self.text),
                false => name.is_selected_by(&self.text),
            };
            let framework_id = self.framework_id.as_ref();
            is_named
                && !self.ignored.contains(&task.task_id.value)
                && framework_id.is_none_or(|id| *id == task.framework_id.value)
        });
    }

    /// Selects anew among these tasks and those that only agents or schedulers remember.
    pub(crate) async fn add_forgotten(
        &mut self,
        cluster: &Cluster,
        mut tasks: GetTasks,
    ) -> Result<(), ClusterError> {
        if self.summary.is_none() {
            let owners = Owners::of(cluster, &self.text).await;
            self.recorded = owners
                .workloads()
                .flat_map(|(_, it)| recorded::tasks(it))
                .collect();
        }
        (tasks.completed_tasks).extend(ended_tasks(cluster).await?.tasks);
        self.update(&tasks);
        Ok(())
    }

    /// Keeps to the framework that runs the workload. Fails if several do.
    fn settle_framework(&mut self) -> Result<(), String> {
        let active = self.launches.iter().filter(|it| it.is_active());
        let mut ids = BTreeSet::from_iter(active.map(|it| it.framework_id.clone()));
        if ids.len() > 1 {
            let flags = Vec::from_iter(ids.iter().map(|id| format!("--framework={id}")));
            return Err(format!(
                "Several schedulers run '{}'. `mesos frameworks` lists them. Add one of: {}",
                self.text,
                some_of(&flags)
            ));
        }
        self.framework_id = ids.pop_first();
        (self.launches).retain(|it| self.framework_id.as_ref() == Some(&it.framework_id));
        Ok(())
    }

    /// Returns the tasks of the active instances and runs. A workload that has none gives its latest.
    pub(crate) fn present(&self) -> Result<Vec<&Task>, String> {
        let text = &self.text;
        tasks_of(launches::present(&self.launches)).ok_or_else(|| match &self.summary {
            Some(_) if text.contains('@') => {
                let workload = quote(text.split('@').next().unwrap_or_default());
                format!(
                    "The master knows no task of '{text}'. `mesos ps --all {workload}` lists those that it knows."
                )
            }
            Some(summary) => format!(
                "'{text}' has no task: {summary}. `mesos why {}` explains it.",
                quote(text)
            ),
            None => format!("'{text}' has no task. See `mesos status {}`.", quote(text)),
        })
    }

    /// Returns the tasks of the instance that has ended last, or of the attempt before a job's latest.
    pub(crate) fn previous(&self) -> Result<Vec<&Task>, String> {
        let none = || format!("The master knows no earlier task of '{}'.", self.text);
        tasks_of(launches::previous(&self.launches)).ok_or_else(none)
    }

    /// Returns whether further tasks may come. For a job, only attempts of the given runs count.
    pub(crate) async fn expects_tasks(&self, cluster: &Cluster, runs: Option<&[u64]>) -> bool {
        let (owners, is_instance) = (
            Owners::of(cluster, &self.text).await,
            self.text.contains('@'),
        );
        let lists_instance = |status: &Status| {
            let ids = status.instances.iter().map(|it| it.task_id.as_str());
            let mut names = ids.filter_map(|id| TaskName::in_workload(&status.name, id));
            names.any(|it| it.is_selected_by(&self.text))
        };
        let is_unfinished = |status: &Status, run: u64| {
            let is_forgotten = status.runs.last().is_some_and(|it| it.number > run);
            !is_forgotten && status.runs.iter().all(|it| it.number != run)
        };
        let goes_on = |status: &Status| match runs {
            Some(runs) => runs.iter().any(|run| is_unfinished(status, *run)),
            None if is_instance => lists_instance(status),
            None => status.availability.is_some() || status.is_job,
        };
        let mut statuses = owners.workloads().chain(owners.members());
        // A scheduler that is silent may be failing over.
        statuses.any(|(_, it)| goes_on(it))
            || (owners.found.is_empty()
                && !owners.errors.is_empty()
                && runs.is_none()
                && !is_instance)
    }
}

fn tasks_of(launches: Vec<&Launch>) -> Option<Vec<&Task>> {
    let tasks = Vec::from_iter(launches.into_iter().flat_map(|it| &it.tasks));
    (!tasks.is_empty()).then_some(tasks)
}

/// Finds one task. Of a service's instances, takes an active one and says which.
pub(crate) async fn one_task(
    cluster: &Cluster,
    arguments: &TaskArguments,
) -> Result<Task, Box<dyn Error>> {
    let named = match meaning::resolve(cluster, arguments).await? {
        Meaning::Hosted(target) => return target.task().await,
        Meaning::Batch(_, named) | Meaning::Tasks(named) => named,
    };
    let selected = match named {
        Named::Workloads(selected) => selected,
        Named::Other(tasks) => return arguments.find_among(cluster, tasks).await,
    };
    let mut tasks = selected.present()?;
    tasks.sort_by_key(|it| (is_active(it), it.state() == TaskState::TaskRunning));
    let task = tasks.pop().ok_or("there is no such task")?;
    if !tasks.is_empty() {
        let count = tasks.len() + 1;
        note(&format!("Using {}, one of {count} tasks.", shown(task)));
    }
    Ok(task.clone())
}

/// Finds the task to kill. Fails if the name stands for several instances. A pod ends with any of its
/// containers.
pub(crate) async fn task_to_kill(
    cluster: &Cluster,
    arguments: &TaskArguments,
    named: Named,
) -> Result<Task, Box<dyn Error>> {
    let selected = match named {
        Named::Workloads(selected) => selected,
        Named::Other(tasks) => return arguments.find_among(cluster, tasks).await,
    };
    let (tasks, present) = (selected.present()?, launches::present(&selected.launches));
    if selected.is_group || present.len() > 1 {
        let names = present
            .iter()
            .map(|it| quote(&it.name.to_string()).into_owned());
        let (text, names) = (&selected.text, some_of(&Vec::from_iter(names)));
        return Err(format!("'{text}' is not one task. Give one of these: {names}").into());
    }
    let task = tasks.into_iter().max_by_key(|it| is_active(it));
    Ok(task.ok_or("there is no such task")?.clone())
}

/// Returns whether a list that is limited to `text` has the task with this ID and name.
pub(crate) fn is_listed(text: &str, id: &str, name: &str, task_name: Option<TaskName>) -> bool {
    [id, name].contains(&text)
        || task_name.is_some_and(|it| it.is_selected_by(text) || it.is_in_group(text))
}
