//! The tables of a workload's instances and of their volumes.

use std::collections::{HashMap, HashSet};

use extensions::task_names::shown_in;
use model::usage::TaskUsage;
use runtime_core::percent;
use scheduler_core::state::{Goal, Instance};
use scheduler_formats::status::{InstanceStatus, VolumeStatus};
use webui::format::{bytes, cpus, megabytes};
use webui::links::encode_path;
use webui::{Button, Cell, Column, Key, Listing, Table, any_contains};

use super::workload::Subject;
use super::{Visit, seconds};

/// The states of instances, the most urgent first.
const STATES: [&str; 9] = [
    "failed",
    "unhealthy",
    "unreachable",
    "starting",
    "stopping",
    "healthy",
    "running",
    "finished",
    "stopped",
];

/// The states of volumes, each with its word in the style sheet.
const VOLUME_STATES: [(&str, &str); 5] = [
    ("in use", "in_use"),
    ("idle", "idle"),
    ("spare", "spare"),
    ("left", "left"),
    ("abandoned", "abandoned"),
];

/// An instance, or one container of a pod's instance.
struct Row<'a> {
    subject: &'a Subject<'a>,
    status: &'a InstanceStatus,
    instance: &'a Instance,
    usage: Option<&'a TaskUsage>,
}

impl Row<'_> {
    /// Returns the index of its state in [`STATES`].
    fn rank(&self) -> Option<usize> {
        STATES.iter().position(|it| *it == self.status.state.word())
    }

    fn word(&self) -> &'static str {
        self.rank()
            .and_then(|it| STATES.get(it))
            .unwrap_or(&"unknown")
    }

    fn cpus(&self) -> Option<f64> {
        self.usage?.used.cpus
    }

    fn mem(&self) -> Option<f64> {
        self.usage?.used.mem_bytes.map(|it| it as f64)
    }

    fn version(&self) -> Cell {
        let workload = self.subject.workload;
        let cell = match (
            self.instance.config == workload.current.config,
            workload.canary(),
        ) {
            (true, Some(_)) => Cell::state("canary"),
            (true, None) => Cell::text("current"),
            (false, _) => Cell::text("old"),
        };
        Cell {
            tooltip: self.status.version.clone(),
            ..cell
        }
    }

    fn replace(&self) -> Option<Button> {
        let (workload, id) = (self.subject.workload, self.instance.id.as_str());
        let (service, instance) = (encode_path(workload.name.as_str()), percent::encode(id));
        let is_staying = !self.subject.status.is_job && self.instance.goal == Goal::Run;
        (is_staying && self.subject.visit.may_change(&workload.name)).then(|| Button {
            label: "Replace",
            method: "DELETE",
            path: match workload.spec().is_pod() {
                true => format!("v2/pods/{service}::instances/{instance}"),
                false => format!("v2/apps/{service}/tasks/{instance}"),
            },
            question: format!(
                "Kill {}, and start another instance?",
                shown_in(workload.name.as_str(), id)
            ),
            ..Button::default()
        })
    }
}

pub(super) fn table(subject: &Subject<'_>) -> Table {
    let (visit, mut instances) = (subject.visit, HashMap::new());
    for instance in subject.workload.instances.values() {
        instances.extend(instance.task_ids().map(|id| (id, &**instance)));
    }
    let usage = visit.usage.as_ref().ok();
    let rows = subject.status.instances.iter().filter_map(|status| {
        Some(Row {
            subject,
            status,
            instance: instances.get(&status.task_id)?,
            usage: usage.and_then(|it| it.get(status.task_id.as_str())),
        })
    });
    let listing: Listing<Row<'_>> = Listing {
        noun: "instances",
        columns: columns(),
        default_sort: "state",
        state: |it| it.word(),
        groups: &[],
        is_found: |it, search| {
            let name = it.subject.task_name(&it.status.task_id);
            any_contains(&[&name, &it.instance.agent.host], search)
        },
    };
    listing.table(rows, &visit.query(Some("instances")), &visit.frame())
}

fn columns<'a>() -> Vec<Column<Row<'a>>> {
    vec![
        Column {
            name: "name",
            title: "Instance",
            class: "name long",
            key: |it| Key::Text(it.status.task_id.as_str()),
            cell: |it, frame| {
                let id = &it.status.task_id;
                Cell {
                    tooltip: id.to_string(),
                    ..Cell::link(it.subject.task_name(id), it.subject.task_page(id, frame))
                }
            },
        },
        Column {
            name: "state",
            title: "State",
            class: "wrap",
            key: |it| Key::Number(it.rank().map(|rank| rank as f64)),
            cell: |it, _| {
                let problem = it.status.problem.as_deref().unwrap_or_default();
                Cell::state(it.status.state.word()).with_note(problem)
            },
        },
        Column {
            name: "version",
            title: "Version",
            class: "extra",
            key: |it| Key::Text(&it.status.version),
            cell: |it, _| it.version(),
        },
        Column {
            name: "cpu",
            title: "CPUs used",
            class: "n extra",
            key: |it| Key::Number(it.cpus()),
            cell: |it, _| {
                Cell::meter(
                    it.cpus(),
                    it.usage.map_or(0.0, |it| it.requested.cpus),
                    cpus,
                )
            },
        },
        Column {
            name: "mem",
            title: "Memory used",
            class: "n",
            key: |it| Key::Number(it.mem()),
            cell: |it, _| {
                let requested = it.usage.map_or(0, |it| it.requested.mem_bytes);
                Cell::meter(it.mem(), requested as f64, bytes)
            },
        },
        Column {
            name: "host",
            title: "Host",
            class: "wrap extra",
            key: |it| Key::Text(&it.instance.agent.host),
            cell: |it, frame| {
                let page = frame.link("agent", &[it.instance.agent.id.as_str()]);
                let (host, addresses) = (&it.instance.agent.host, it.status.addresses.join(", "));
                let name = it
                    .instance
                    .agent
                    .attributes
                    .get(extensions::machine_names::ATTRIBUTE);
                let host = name.unwrap_or(host);
                Cell::link(host, page).with_note(if addresses == *host { "" } else { &addresses })
            },
        },
        Column {
            name: "since",
            title: "Since",
            class: "n extra",
            key: |it| Key::Number(Some(seconds(it.instance.staged))),
            cell: |it, frame| Cell::age(Some(seconds(it.instance.staged)), frame),
        },
        Column {
            name: "",
            title: "",
            class: "n",
            key: |_| Key::Number(None),
            cell: |it, _| Cell {
                button: it.replace(),
                ..Cell::link("Output", Some(it.subject.output_link(&it.status.task_id)))
            },
        },
    ]
}

struct Volume<'a> {
    subject: &'a Subject<'a>,
    status: &'a VolumeStatus,
}

impl Volume<'_> {
    fn word(&self) -> &'static str {
        let found = VOLUME_STATES
            .iter()
            .find(|(state, _)| *state == self.status.state);
        found.map_or("unknown", |(_, word)| word)
    }

    fn instance(&self) -> String {
        self.status.instance_name()
    }

    fn machine(&self) -> &str {
        self.subject.visit.machine(&self.status.host)
    }

    fn destroy(&self) -> Option<Button> {
        let may_change = self.subject.visit.may_change(&self.subject.workload.name);
        (may_change && self.word() != "in_use").then(|| Button {
            label: "Destroy",
            method: "DELETE",
            path: format!("v1/volumes/{}", percent::encode(self.status.id.as_str())),
            question: format!(
                "Delete the data in all volumes of {} for good?",
                self.instance()
            ),
            ..Button::default()
        })
    }
}

/// Returns the table of the volumes of services and jobs, if they have any. One that they share is listed once.
pub(super) fn volume_table(visit: &Visit<'_>, subjects: &[Subject<'_>]) -> Option<Table> {
    let listing: Listing<Volume<'_>> = Listing {
        noun: "volumes",
        columns: volume_columns(),
        default_sort: "instance",
        state: |it| it.word(),
        groups: &[],
        is_found: |it, search| {
            any_contains(&[&it.instance(), &it.status.host, it.machine()], search)
        },
    };
    let all = (subjects.iter()).flat_map(|subject| {
        subject
            .status
            .volumes
            .iter()
            .map(move |status| Volume { subject, status })
    });
    let mut listed = HashSet::new();
    let rows: Vec<_> = all
        .filter(|volume| listed.insert(&volume.status.id))
        .collect();
    let query = visit.query(Some("volumes"));
    (!rows.is_empty()).then(|| listing.table(rows.into_iter(), &query, &visit.frame()))
}

fn volume_columns<'a>() -> Vec<Column<Volume<'a>>> {
    vec![
        Column {
            name: "instance",
            title: "Instance",
            class: "wrap",
            key: |it| Key::Text(it.status.instance.as_str()),
            cell: |it, _| Cell::text(it.instance()),
        },
        Column {
            name: "path",
            title: "Path",
            class: "name",
            key: |it| Key::Path(&it.status.path),
            cell: |it, _| Cell::text(&it.status.path),
        },
        Column {
            name: "state",
            title: "State",
            class: "",
            key: |it| Key::Text(it.word()),
            cell: |it, _| Cell::state(it.word()),
        },
        Column {
            name: "size",
            title: "Size",
            class: "n extra",
            key: |it| Key::Number(it.status.megabytes.map(|size| size as f64)),
            cell: |it, _| Cell::meter(it.status.megabytes.map(|size| size as f64), 0.0, megabytes),
        },
        Column {
            name: "host",
            title: "Host and folder",
            class: "wrap extra",
            key: |it| Key::Text(it.machine()),
            cell: |it, frame| {
                let page = frame.link("agent", &[it.status.agent_id.as_str()]);
                let folder = it.status.folder.as_deref().unwrap_or(it.status.id.as_str());
                Cell::link(it.machine(), page).with_note(folder)
            },
        },
        Column {
            name: "",
            title: "",
            class: "n",
            key: |_| Key::Number(None),
            cell: |it, _| Cell::button(it.destroy()),
        },
    ]
}
