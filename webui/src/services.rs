//! The places where the master's pages and the scheduler's meet.

use std::ops::Deref;

use askama::Template;
use extensions::task_names::TaskName;

use crate::links::workload_path;
use crate::pages::since;
use crate::{Table, TaskView};

/// The path and title of each of the scheduler's lists.
pub(crate) const WORK_LISTS: &[(&str, &str)] = &[
    ("services", "Services"),
    ("jobs", "Jobs"),
    ("batches", "Batches"),
    ("deployments", "Deployments"),
    ("teams", "Teams"),
];

/// The master's page "Services", unless it leads to the only scheduler.
#[derive(Debug, Clone, Template)]
#[template(path = "schedulers.html")]
pub struct SchedulersView {
    /// The schedulers.
    pub table: Table,
    /// Address of the leading master: `host:port`.
    pub leader: String,
    /// Beginning of all links.
    pub root: String,
}

/// The page of a task that is an instance of a service, or a run of a job.
#[derive(Debug, Clone, Template)]
#[template(path = "instance.html")]
pub struct InstanceView {
    /// All that the page of any task shows.
    pub task: TaskView,
    /// Its name.
    pub instance: TaskName,
    /// The URL of its scheduler.
    pub scheduler_url: String,
}

impl InstanceView {
    fn workload_url(&self) -> String {
        let scheduler = self.scheduler_url.trim_end_matches('/');
        format!("{scheduler}/{}", workload_path(&self.instance.workload))
    }
}

/// The template extends that of a task, and so reads its fields.
impl Deref for InstanceView {
    type Target = TaskView;

    fn deref(&self) -> &TaskView {
        &self.task
    }
}

/// A page of the scheduler, in the layout and under the navigation of the master's pages.
#[derive(Debug, Clone, Default, Template)]
#[template(path = "scheduler.html")]
pub struct SchedulerView {
    /// The title of the window.
    pub title: String,
    /// The path of the list that the page belongs to, such as `jobs`. Empty for the overview.
    pub list: &'static str,
    /// The content, as HTML.
    pub content: String,
    /// HTML that follows the output of a task. If there is any, the page shows the output that an
    /// element `log` of its content names.
    pub after_output: Option<String>,
    /// The text in the search field.
    pub search: String,
    /// Address of the master's `/`, while the scheduler is connected.
    pub master_url: Option<String>,
    /// Beginning of all links to the scheduler.
    pub root: String,
}
