//! The page of maintenance.

use askama::Template;

use crate::cell::Cell;
use crate::format::{ago, short, utc};
use crate::table::{Column, Frame, Key, Listing, Query, Table, any_contains};
use crate::{ResourceRow, Viewer};

/// The page of maintenance.
#[derive(Debug, Clone)]
pub struct MaintenancePage {
    /// Agents that are deactivated, draining or drained.
    pub agents: Vec<AgentRow>,
    /// Machines in the schedule.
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

impl MachineRow {
    fn name(&self) -> &str {
        if self.hostname.is_empty() {
            &self.ip
        } else {
            &self.hostname
        }
    }

    const fn state(&self) -> &'static str {
        if self.is_down { "down" } else { "scheduled" }
    }
}

#[derive(Template)]
#[template(path = "maintenance.html")]
struct Page<'a> {
    it: &'a MaintenancePage,
    agents: Table,
    machines: Table,
    root: &'a str,
}

impl MaintenancePage {
    /// Renders the page with its first agents and machines.
    pub fn render(&self) -> String {
        self.render_part("", |_| None)
    }

    /// Renders the page at `base` with the rows that the parameters of a request ask for.
    pub fn render_part<'a>(
        &self,
        base: &str,
        parameter: impl Fn(&str) -> Option<&'a str>,
    ) -> String {
        self.render_for(&Viewer::default(), base, parameter)
    }

    /// Renders that part of the page for a certain viewer.
    pub fn render_for<'a>(
        &self,
        viewer: &Viewer,
        base: &str,
        parameter: impl Fn(&str) -> Option<&'a str>,
    ) -> String {
        let agents: Listing<&AgentRow> = Listing {
            noun: "agents",
            columns: agent_columns(),
            default_sort: "host",
            state: |it| it.state,
            groups: &[],
            is_found: |it, search| any_contains(&[&it.id, &it.hostname], search),
        };
        let machines: Listing<&MachineRow> = Listing {
            noun: "machines",
            columns: machine_columns(),
            default_sort: "start",
            state: |it| it.state(),
            groups: &[],
            is_found: |it, search| any_contains(&[&it.ip, &it.hostname], search),
        };
        let of_agents = Query::parse(base.to_owned(), &parameter);
        let of_machines = Query::parse_section(base.to_owned(), Some("schedule"), &parameter);
        let root = self.root.as_str();
        let frame = Frame {
            root: Some(root),
            now: self.now,
        };
        viewer.render(&Page {
            it: self,
            agents: agents.table(self.agents.iter(), &of_agents, &frame),
            machines: machines.table(self.machines.iter(), &of_machines, &frame),
            root,
        })
    }
}

/// Formats a time in the past or the future, also relative to now.
fn moment(time: f64, now: f64) -> String {
    match time - now {
        ahead if ahead > 0.0 => format!("{} (in {})", utc(time), ago(ahead)),
        ahead => format!("{} ({} ago)", utc(time), ago(-ahead)),
    }
}

fn agent_columns<'a>() -> Vec<Column<&'a AgentRow>> {
    vec![
        Column {
            name: "host",
            title: "Host",
            class: "name",
            key: |it| Key::Text(&it.hostname),
            cell: |it, frame| Cell::link(&it.hostname, frame.link("agent", &[&it.id])),
        },
        Column {
            name: "address",
            title: "Address",
            class: "extra",
            key: |it| Key::Text(&it.address),
            cell: |it, _| Cell::text(&it.address),
        },
        Column {
            name: "state",
            title: "State",
            class: "",
            key: |it| Key::Text(it.state),
            cell: |it, _| Cell::state(&it.state.to_lowercase()),
        },
        Column {
            name: "tasks",
            title: "Tasks left",
            class: "n",
            key: |it| Key::Number(Some(it.tasks as f64)),
            cell: |it, frame| {
                let page = frame.link("agent", &[&it.id]);
                Cell::link(it.tasks, page.map(|page| page + "?state=active#tasks"))
            },
        },
        Column {
            name: "id",
            title: "ID",
            class: "extra",
            key: |it| Key::Text(&it.id),
            cell: |it, _| Cell {
                tooltip: it.id.clone(),
                ..Cell::text(short(&it.id))
            },
        },
    ]
}

fn machine_columns<'a>() -> Vec<Column<&'a MachineRow>> {
    vec![
        Column {
            name: "host",
            title: "Host",
            class: "name",
            key: |it| Key::Text(it.name()),
            cell: |it, _| Cell::text(it.name()),
        },
        Column {
            name: "address",
            title: "Address",
            class: "extra",
            key: |it| Key::Text(&it.ip),
            cell: |it, _| Cell::text(&it.ip),
        },
        Column {
            name: "state",
            title: "State",
            class: "",
            key: |it| Key::Text(it.state()),
            cell: |it, _| Cell::state(it.state()),
        },
        Column {
            name: "agents",
            title: "Agents",
            class: "n extra",
            key: |it| Key::Number(Some(it.agents as f64)),
            cell: |it, _| Cell::text(it.agents),
        },
        Column {
            name: "start",
            title: "Start",
            class: "amounts",
            key: |it| Key::Number(Some(it.start)),
            cell: |it, frame| Cell::text(moment(it.start, frame.now)),
        },
        Column {
            name: "duration",
            title: "Duration",
            class: "n",
            key: |it| Key::Number(Some(it.duration.unwrap_or(f64::INFINITY))),
            cell: |it, _| Cell::text(it.duration.map_or_else(|| "no end".to_owned(), ago)),
        },
    ]
}
