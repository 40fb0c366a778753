//! Server-rendered web pages. Each page is a pure function of its data. A small script keeps it up
//! to date, and nothing is loaded from other hosts. Links are relative, so that a proxy can serve
//! the pages below any path.

mod agents;
mod cell;
pub mod facts;
pub mod format;
mod frameworks;
mod graphs;
pub mod links;
mod maintenance;
mod manual;
mod pages;
mod roles;
mod services;
mod summary;
mod table;
mod tasks;
mod viewer;

pub use agents::{ListedAgent, agent_table};
pub use cell::{Button, Cell};
pub use frameworks::{
    BatchView, FrameworkRow, ListedFramework, framework_table, is_scheduler, scheduler_table,
};
pub use graphs::Graphs;
pub use maintenance::{AgentRow, MachineRow, MaintenancePage};
pub use manual::ManualView;
pub use pages::{
    AgentView, ClusterView, FrameworkView, HistoryEntry, ListView, MachineView, ResourceRow,
    TaskView, Tasks, UnknownView, render,
};
pub use roles::{Amounts, RoleRow, RolesPage};
pub use services::{InstanceView, SchedulerView, SchedulersView};
pub use summary::{FrontView, PUBLIC_URL_LABEL, SUMMARY_LABEL, Summary, SummaryItem, SummaryView};
pub use table::{Column, Frame, Group, Key, Listing, Query, Table, any_contains};
pub use tasks::{ListedTask, task_table};
pub use viewer::Viewer;

/// Returns the media type and content of a file below `/assets/`, or `None` if it doesn't exist.
pub fn asset(name: &str) -> Option<(&'static str, &'static [u8])> {
    const SCRIPT: &str = "text/javascript; charset=utf-8";
    const STYLE: &str = "text/css; charset=utf-8";
    Some(match name {
        "style.css" => (STYLE, include_bytes!("../assets/style.css")),
        "actions.js" => (SCRIPT, include_bytes!("../assets/actions.js")),
        "ansi.js" => (SCRIPT, include_bytes!("../assets/ansi.js")),
        "executor.js" => (SCRIPT, include_bytes!("../assets/executor.js")),
        "explain.js" => (SCRIPT, include_bytes!("../assets/explain.js")),
        "live.js" => (SCRIPT, include_bytes!("../assets/live.js")),
        "log.js" => (SCRIPT, include_bytes!("../assets/log.js")),
        "merged.js" => (SCRIPT, include_bytes!("../assets/merged.js")),
        "output.js" => (SCRIPT, include_bytes!("../assets/output.js")),
        "sandbox.js" => (SCRIPT, include_bytes!("../assets/sandbox.js")),
        "shell.js" => (SCRIPT, include_bytes!("../assets/shell.js")),
        "icon.svg" => ("image/svg+xml", include_bytes!("../assets/icon.svg")),
        _ => return None,
    })
}
