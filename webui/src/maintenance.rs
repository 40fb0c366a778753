//! The page of maintenance.

use askama::Template;

use crate::format::ago;
use crate::{ResourceRow, render};

/// The page of maintenance.
#[derive(Debug, Clone)]
pub struct MaintenancePage {
    /// Agents that are deactivated, draining or drained.
    pub agents: Vec<AgentRow>,
    /// Machines in the schedule, the earliest first.
    pub machines: Vec<MachineRow>,
    /// Number of omitted agents.
    pub cut_agents: usize,
    /// Number of omitted machines.
    pub cut_machines: usize,
    /// Time of the response.
    pub now: f64,
    /// Address of the master's `/` as seen from this page, such as `../`. All links begin with it.
    pub root: String,
}

/// An agent that is out of service.
#[derive(Debug, Clone)]
pub struct AgentRow {
    /// Agent ID.
    pub id: String,
    /// Host name.
    pub hostname: String,
    /// Address: `ip:port`.
    pub address: String,
    /// State, such as `drained`.
    pub state: &'static str,
    /// Resources of the agent.
    pub resources: Vec<ResourceRow>,
    /// Number of running tasks.
    pub tasks: usize,
    /// Time of the registration.
    pub registered: f64,
}

/// A machine in the schedule.
#[derive(Debug, Clone)]
pub struct MachineRow {
    /// Host name. Empty if the schedule has only the address.
    pub hostname: String,
    /// IP address. Empty if the schedule has only the host name.
    pub ip: String,
    /// Whether an operator has taken the machine down.
    pub is_down: bool,
    /// Number of its registered agents.
    pub agents: usize,
    /// Planned start, in seconds since 1970.
    pub start: f64,
    /// Planned length in seconds, if the maintenance has an end.
    pub duration: Option<f64>,
}

#[derive(Template)]
#[template(path = "maintenance.html")]
struct Page<'a> {
    it: &'a MaintenancePage,
    root: &'a str,
}

impl Page<'_> {
    /// Formats a time in the past or the future relative to now.
    fn relative(&self, time: &f64) -> String {
        match time - self.it.now {
            ahead if ahead > 0.0 => format!("in {}", ago(ahead)),
            ahead => format!("{} ago", ago(-ahead)),
        }
    }
}

impl MaintenancePage {
    /// Renders the page.
    pub fn render(&self) -> String {
        let root = &self.root;
        render(&Page { it: self, root })
    }
}
