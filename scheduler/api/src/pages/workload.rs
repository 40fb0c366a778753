//! The page of one service or job.

use std::iter::once;
use std::slice::from_ref;

use askama::Template;
use extensions::task_names::{TaskName, shown_in};
use model::TaskId;
use runtime::http::Response;
use runtime_core::percent;
use scheduler_core::Name;
use scheduler_core::state::{Goal, RunResult, Workload};
use scheduler_formats::Shown;
use scheduler_formats::status::{Status, VersionStatus};
use serde_json::json;
use webui::links::encode_path;
use webui::{Button, Frame, SchedulerView, Table, render};

use super::master::MAX_MEASURED_TASKS;
use super::rollout::Rollout;
use super::workloads::{Condition, is_failing};
use super::{Visit, ago, group, history, instances};
use crate::call::name;
use crate::error::Error;
use crate::native::find;

/// Maximum number of tasks whose output a page merges.
const MAX_MERGED_TASKS: usize = 20;

/// A service or job, with the request for its page.
pub(super) struct Subject<'a> {
    pub(super) visit: &'a Visit<'a>,
    pub(super) workload: &'a Workload,
    pub(super) status: Status,
}

/// The part of the page down to the heading of the output.
#[derive(Template)]
#[template(path = "workload.html")]
struct Upper<'a> {
    root: &'a str,
    master_url: Option<&'a str>,
    it: &'a Status,
    condition: Condition,
    /// The group that it is in.
    group: Option<String>,
    facts: Vec<(&'static str, String)>,
    failure: Option<LastFailure>,
    /// Whether that failure is the reason of its trouble.
    is_failing: bool,
    buttons: Vec<Button>,
    rollout: Option<Rollout>,
    definition: Shown,
    /// The address that shows the definition's concealed values, if it has any.
    reveal_link: Option<String>,
    /// The version of the definition, unless it is the current one.
    earlier_version: Option<String>,
    /// The address of this page.
    link: String,
    instances: Table,
    /// The reason why instances have no figures of their usage.
    usage_note: Option<String>,
    runs: Table,
    log: Option<Log>,
    /// The instance that the client asks for, if it is not known.
    missing: Option<String>,
}

/// The part of the page after the output.
#[derive(Template)]
#[template(path = "history.html")]
struct Lower {
    volumes: Option<Table>,
    versions: Table,
}

/// The latest task that has failed.
struct LastFailure {
    name: String,
    /// Its time, host and reason.
    text: String,
    /// The address at which the page shows its output.
    output: String,
}

/// The task whose output the page shows.
struct Log {
    name: String,
    /// The address of the output. The name of a file completes it.
    address: String,
    has_failed: bool,
    /// The address of its page at the master.
    page: Option<String>,
    /// The names and addresses of the tasks whose output is merged, as JSON. `None` for this task alone.
    sources: Option<String>,
}

pub(super) fn page(visit: &Visit<'_>, path: &[&str]) -> Result<Response, Error> {
    let (state, path) = (visit.call.state, path.join("/"));
    let (own, instance) = split_name(&path);
    let workload = match find(state, &[own]) {
        Ok(workload) => workload,
        Err(unknown) => {
            if let Some(batch) = visit.batches.batches.first() {
                return Ok(super::batch::page(visit, batch));
            }
            return group::page(visit, &name(&[own])?).ok_or(unknown);
        }
    };
    let subject = Subject {
        visit,
        workload,
        status: Status::full(workload, state, visit.call.now),
    };
    let chosen = visit.call.request.query("task");
    let chosen = chosen.or(instance.map(|_| path.as_str()));
    let versions = VersionStatus::all(workload, state);
    let upper = subject.upper(chosen, &versions)?;
    let lower = Lower {
        volumes: instances::volume_table(visit, from_ref(&subject)),
        versions: history::version_table(&subject, &versions),
    };
    let list = if subject.status.is_job {
        "jobs"
    } else {
        "services"
    };
    Ok(visit.respond(&SchedulerView {
        after_output: Some(render(&lower)),
        ..visit.view(&subject.status.name, list, &upper)
    }))
}

/// Splits a name such as `shop/web@1a2b3c4d` into the workload and the instance.
pub(super) fn split_name(name: &str) -> (&str, Option<&str>) {
    let parts = name.split_once('@');
    parts.map_or((name, None), |(workload, instance)| {
        (workload, Some(instance))
    })
}

/// Iterates over the tasks that a workload has, and then over those that it remembers.
pub(super) fn known_tasks(workload: &Workload) -> impl Iterator<Item = &TaskId> {
    let present = workload.instances.values().flat_map(|it| it.task_ids());
    let runs = workload.runs.history.iter().rev();
    present
        .chain(runs.filter_map(|it| it.task_id.as_ref()))
        .chain(workload.last_failure.iter().map(|it| &it.task_id))
}

/// Finds a workload's task by its ID or by the name of its instance.
pub(super) fn select_task<'a>(workload: &'a Workload, text: &str) -> Option<&'a TaskId> {
    let own = workload.name.as_str();
    let is_name = matches!(split_name(text), (name, Some(_)) if name.trim_matches('/') == own);
    known_tasks(workload).find(|id| match is_name {
        true => TaskName::in_workload(own, id.as_str()).is_some_and(|it| it.is_selected_by(text)),
        false => id.as_str() == text,
    })
}

impl Subject<'_> {
    /// Returns whether it is a service or a job that `mesos start` would start.
    pub(super) fn is_stopped(&self) -> bool {
        self.status.is_stopped || self.workload.spec().job().is_some_and(|job| job.stopped)
    }

    fn upper(&self, chosen: Option<&str>, versions: &[VersionStatus]) -> Result<Upper<'_>, Error> {
        let (visit, workload) = (self.visit, self.workload);
        let version = visit.call.version(workload)?;
        let revision = version.and_then(|it| workload.revisions.get(&it));
        let revision = revision.unwrap_or(&workload.current);
        let is_earlier = revision.version != workload.current.version;
        let is_cut = self.status.instances.len() > MAX_MEASURED_TASKS;
        let cut = is_cut.then(|| {
            format!("Only the {MAX_MEASURED_TASKS} instances that use most memory have figures.")
        });
        let reveals = visit.call.flag("reveal", false)?;
        let concealed = Shown::concealed(workload, revision).filter(|_| !reveals);
        let task = chosen.and_then(|it| select_task(workload, it));
        Ok(Upper {
            root: &visit.root,
            master_url: visit.master_url.as_deref(),
            it: &self.status,
            condition: Condition::of(workload, &self.status),
            group: workload.name.groups().last().as_ref().map(Name::to_string),
            facts: self.facts(),
            failure: self.failure(),
            is_failing: is_failing(workload, &self.status),
            buttons: self.buttons(),
            rollout: Rollout::of(self, versions.first()),
            reveal_link: (concealed.is_some())
                .then(|| format!("?version={}&reveal=true#definition", revision.version)),
            definition: concealed.unwrap_or_else(|| Shown::new(workload, revision)),
            earlier_version: is_earlier.then(|| revision.version.to_string()),
            link: visit.link(&workload.name),
            instances: instances::table(self),
            usage_note: visit
                .usage
                .as_ref()
                .err()
                .map(|it| format!("The usage is not known. {it}"))
                .or(cut),
            runs: history::run_table(self),
            log: self.log(task),
            missing: (chosen.filter(|_| task.is_none()))
                .map(|it| shown_in(workload.name.as_str(), it)),
        })
    }

    fn facts(&self) -> Vec<(&'static str, String)> {
        let (workload, status, now) = (self.workload, &self.status, self.visit.call.now);
        let resources = workload.spec().task.total_resources();
        let amounts = [
            ("cpus", resources.cpus),
            ("mem", resources.mem),
            ("disk", resources.disk),
            ("gpus", f64::from(resources.gpus)),
        ];
        let amounts = webui::format::amounts(amounts.into_iter().filter(|(_, it)| *it > 0.0));
        let changed = ago(now, workload.current.version);
        let author = workload.current.author.as_ref();
        let is_enabled = workload.spec().job().is_some_and(|it| !it.disabled);
        let next_run = workload.runs.next.filter(|_| is_enabled);
        let facts = [
            ("When", status.trigger.clone()),
            (
                "Next run",
                next_run.map(|it| webui::format::utc(super::seconds(it))),
            ),
            (
                "Requested",
                Some(format!(
                    "{amounts} for each {}",
                    if status.is_job { "run" } else { "instance" }
                )),
            ),
            ("Published", status.published_text()),
            (
                "Changed",
                Some(author.map_or(changed.clone(), |it| format!("{changed} by {it}"))),
            ),
            (
                "Restarts",
                (workload.restarts > 0).then(|| workload.restarts.to_string()),
            ),
        ];
        let known = facts.into_iter();
        known
            .filter_map(|(name, value)| Some((name, value?)))
            .collect()
    }

    fn failure(&self) -> Option<LastFailure> {
        let failure = self.workload.last_failure.as_ref()?;
        let time = ago(self.visit.call.now, failure.time);
        Some(LastFailure {
            name: self.task_name(&failure.task_id),
            text: format!(
                "{time} on {}: {}",
                failure.host,
                failure.message.trim_end_matches('.')
            ),
            output: self.output_link(&failure.task_id),
        })
    }

    fn buttons(&self) -> Vec<Button> {
        let (workload, name) = (self.workload, &self.workload.name);
        let (is_job, is_present) = (self.status.is_job, !workload.is_removed);
        let safe = |it| Button {
            is_safe: true,
            ..it
        };
        let remove = match self.status.has_volumes && !self.status.has_only_group_volumes {
            true => format!("Remove {name}, and destroy its persistent volumes?"),
            false => format!("Remove {name}?"),
        };
        let buttons = [
            self.button("Run now", "trigger", "", format!("Run {name} now?"))
                .filter(|_| is_job && is_present)
                .map(safe),
            self.button("Kill runs", "kill", "", format!("Kill the runs of {name}?"))
                .filter(|_| !workload.runs.active.is_empty()),
            self.button(
                "Scale",
                "scale",
                "",
                format!("Number of instances of {name}:"),
            )
            .filter(|_| !is_job && is_present)
            .map(|it| Button {
                parameter: Some("instances"),
                ..safe(it)
            }),
            self.button(
                "Restart",
                "restart",
                "",
                format!("Replace all instances of {name}?"),
            )
            .filter(|_| !is_job && is_present)
            .map(safe),
            self.visit
                .switch(name, self.is_stopped())
                .filter(|_| is_present),
            self.button(
                "Remove",
                "workloads",
                "?force=true&destroy_volumes=true",
                remove,
            )
            .map(|it| Button {
                method: "DELETE",
                leaves: true,
                ..it
            }),
        ];
        buttons.into_iter().flatten().collect()
    }

    /// Returns a button that posts to `/v1/ACTION/NAME`, if the client may change the workload.
    pub(super) fn button(
        &self,
        label: &'static str,
        action: &str,
        query: &str,
        question: String,
    ) -> Option<Button> {
        self.visit
            .button(&self.workload.name, label, action, query, question)
    }

    /// Returns the task that the client has chosen, or else the one that it probably looks for.
    fn log(&self, chosen: Option<&TaskId>) -> Option<Log> {
        let workload = self.workload;
        let failure = workload.last_failure.as_ref().map(|it| &it.task_id);
        let staying = workload.tasks().filter(|it| it.goal == Goal::Run);
        let latest = staying.max_by_key(|it| it.staged).map(|it| &it.task_id);
        let id = chosen
            .or(failure
                .filter(|_| is_failing(workload, &self.status) && workload.runs.active.is_empty()))
            .or(latest)
            .or_else(|| known_tasks(workload).next())?;
        let runs = workload.runs.history.iter();
        let mut failed_runs = runs.filter(|it| matches!(it.result, RunResult::Failed(_)));
        Some(Log {
            name: self.task_name(id),
            address: self.output_address(id),
            has_failed: failure == Some(id)
                || failed_runs.any(|it| it.task_id.as_ref() == Some(id)),
            page: self.task_page(id, &self.visit.frame()),
            sources: (chosen.is_none() && !self.status.is_job).then(|| self.sources(id)),
        })
    }

    /// Lists the shown task and a service's other tasks.
    fn sources(&self, shown: &TaskId) -> String {
        let tasks = self
            .workload
            .tasks()
            .flat_map(|instance| instance.task_ids());
        let others = tasks.filter(|id| *id != shown);
        let describe = |id| {
            let name = self.task_name(id);
            json!({"name": name.rsplit('/').next(), "address": self.output_address(id)})
        };
        let all: Vec<_> = once(shown)
            .chain(others)
            .take(MAX_MERGED_TASKS)
            .map(describe)
            .collect();
        json!(all).to_string()
    }

    /// Returns the address of a task's output. The name of a file may complete it.
    fn output_address(&self, id: &TaskId) -> String {
        let name = encode_path(self.workload.name.as_str());
        format!(
            "{}output/{name}?task={}&file=",
            self.visit.root,
            percent::encode(id.as_str())
        )
    }

    /// Returns the name of one of its tasks, such as `shop/web@1a2b3c4d`.
    pub(super) fn task_name(&self, id: &TaskId) -> String {
        shown_in(self.workload.name.as_str(), id.as_str())
    }

    /// Returns the address of a task's page at the master.
    pub(super) fn task_page(&self, id: &TaskId, frame: &Frame<'_>) -> Option<String> {
        let framework = self.visit.call.state.framework_id.as_ref()?;
        frame.link("task", &[framework.as_str(), id.as_str()])
    }

    /// Returns the address at which this page shows the output of a task.
    pub(super) fn output_link(&self, id: &TaskId) -> String {
        let page = self.visit.link(&self.workload.name);
        format!("{page}?task={}#log", percent::encode(id.as_str()))
    }
}
