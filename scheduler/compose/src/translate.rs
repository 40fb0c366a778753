//! Writes a project in the short form, with Compose's meaning.

mod definition;
mod mounts;
mod network;
mod order;
mod path_volumes;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value, json};

use self::definition::Definition;
use crate::FileKind;
use crate::node::At;
use crate::origins::Origins;
use crate::project::files::{Content, FileMount};
use crate::project::{Amounts, Project, Service};

/// The requests of a service without reservations.
const SMALL_CPUS: f64 = 0.05;
const SMALL_MEGABYTES: u64 = 64;

/// The least memory that an agent gives a container.
const MIN_MEGABYTES: u64 = 32;

/// The group that a project becomes, and what the cluster has of it already.
#[derive(Debug, Clone, Default)]
pub struct Destination {
    /// The group's name, such as `team/shop`.
    pub group: String,
    /// The names of the group's volumes, if a scheduler was asked. A path that has a volume keeps it.
    pub volumes: Option<BTreeSet<String>>,
    /// The full names of its services and jobs.
    pub services: BTreeSet<String>,
    /// The volumes of the services that the project no longer has, each with such a service.
    pub held_volumes: BTreeMap<String, String>,
    /// The volumes that services or jobs from other files have, such as one for backups.
    pub foreign_volumes: BTreeSet<String>,
    /// The scheduler's name for each of [`Project::secrets`]. By default `GROUP/KEY`.
    pub secrets: BTreeMap<String, String>,
}

/// A project in the short form.
#[derive(Debug)]
pub struct Translation {
    /// A definition for each service. Its `files` name paths from [`Project::folder`].
    pub definitions: Vec<Value>,
    /// The places of their parts.
    pub origins: Origins,
    /// The keys that have no effect, or another one than in Compose.
    pub warnings: Vec<String>,
    /// Lines that say what each mount has become.
    pub summary: Vec<String>,
    /// The full name of one service for each tag to which users push their builds.
    pub built: Vec<String>,
}

impl Project {
    /// Translates the services.
    ///
    /// # Errors
    ///
    /// Returns all mistakes, and all keys that are refused.
    pub fn translate(&self, destination: &Destination) -> Result<Translation, Vec<String>> {
        let report = self.report.clone();
        let order = order::Order::new(self, &report);
        let names = network::Names::new(self, &report);
        let mut mounts = mounts::Mounts::new(self, destination, &report);
        let (mut definitions, mut origins) = (Vec::new(), Origins::default());
        for (name, service) in &self.services {
            let is_job = order.is_job(name);
            let mut definition = Definition::new(&destination.group, name, is_job, &service.place);
            add_container(service, &mut definition);
            add_resources(&service.reservations, &service.limits, &mut definition);
            order.add(name, service, &destination.group, &mut definition);
            names.add(name, service, &mut definition);
            network::add_ports(service, is_job, &report, &mut definition);
            mounts.add(name, service, &mut definition);
            for file in &service.files {
                definition.push("files", &file.place, file_entry(&file.value, destination));
            }
            let (value, places) = definition.finish();
            definitions.push(value);
            origins.0.push(places);
        }
        let built = self.services.iter().filter(|(_, service)| service.is_built);
        let built: BTreeMap<_, _> = built
            .filter_map(|(name, service)| {
                Some((
                    &service.image.as_ref()?.value,
                    format!("{}/{name}", destination.group),
                ))
            })
            .collect();
        report.check()?;
        let warnings = self
            .warnings
            .iter()
            .cloned()
            .chain(report.warnings())
            .chain(mounts.unused_volumes())
            .collect();
        Ok(Translation {
            definitions,
            origins,
            warnings,
            summary: mounts.summary().collect(),
            built: built.into_values().collect(),
        })
    }
}

fn add_container(service: &Service, definition: &mut Definition) {
    definition.copy("image", service.image.as_ref());
    if service.always_pulls {
        definition.set("force_pull", &service.place, true);
    }
    definition.copy("entrypoint", service.entrypoint.as_ref());
    definition.copy(
        "command",
        service.command.as_ref().filter(|it| !it.value.is_empty()),
    );
    for (key, At { place, value }) in [("env", &service.environment), ("labels", &service.labels)] {
        if !value.is_empty() {
            definition.set(key, place, json!(value));
        }
    }
    let words = service
        .entrypoint
        .iter()
        .chain(&service.command)
        .flat_map(|it| &it.value);
    if words
        .chain(service.environment.value.values())
        .any(|it| it.contains('$'))
    {
        definition.set("expand", &service.place, false);
    }
    definition.copy("user", service.user.as_ref());
    definition.copy("working_dir", service.working_dir.as_ref());
    definition.copy("init", service.init.as_ref());
    definition.copy(
        "read_only",
        service.read_only.as_ref().filter(|it| it.value),
    );
    definition.copy("shm_size", service.shm_megabytes.as_ref());
    if let Some(grace) = &service.stop_grace {
        definition.set("kill_grace", &grace.place, time(grace.value));
    }
    definition.copy("stop_signal", service.stop_signal.as_ref());
    definition.copy("pids_limit", service.isolation.pids_limit.as_ref());
    let dropped = &service.isolation.dropped;
    if !dropped.value.is_empty() {
        definition.set("cap_drop", &dropped.place, json!(dropped.value));
    }
    for host in &service.extra_hosts {
        definition.push("extra_hosts", &host.place, host.value.as_str());
    }
    let At {
        place,
        value: ulimits,
    } = &service.ulimits;
    if !ulimits.is_empty() {
        let ulimits = ulimits
            .iter()
            .map(|(name, (soft, hard))| (name, json!({"soft": soft, "hard": hard})));
        definition.set("ulimits", place, ulimits.collect::<Value>());
    }
    for (path, At { place, value: it }) in &service.tmpfs {
        let (mode, exec) = (it.mode.map(octal), it.exec.then_some(true));
        let entry = json!({"path": path, "size": it.megabytes, "mode": mode, "uid": it.uid, "gid": it.gid, "exec": exec});
        definition.push("tmpfs", place, entry);
    }
}

/// Makes requests of the reservations. As in Docker, a service may use whatever no limit forbids.
fn add_resources(reservations: &Amounts, limits: &Amounts, definition: &mut Definition) {
    let most_cpus = limits.cpus.as_ref().map(|it| it.value);
    let most_memory = limits
        .megabytes
        .as_ref()
        .map(|it| it.value.max(MIN_MEGABYTES));
    let own = definition.place();
    match &reservations.cpus {
        Some(cpus) => definition.set("cpus", &cpus.place, cpus.value),
        None => definition.set(
            "cpus",
            &own,
            most_cpus.map_or(SMALL_CPUS, |it| it.min(SMALL_CPUS)),
        ),
    }
    match &reservations.megabytes {
        Some(memory) => definition.set("mem", &memory.place, memory.value.max(MIN_MEGABYTES)),
        None => definition.set(
            "mem",
            &own,
            most_memory.map_or(SMALL_MEGABYTES, |it| it.min(SMALL_MEGABYTES)),
        ),
    }
    let unlimited = || json!("unlimited");
    let (cpus, memory) = (
        most_cpus.map_or_else(unlimited, Value::from),
        most_memory.map_or_else(unlimited, Value::from),
    );
    definition.set("limits", &own, json!({"cpus": cpus, "mem": memory}));
    if let Some(limit) = &limits.cpus {
        definition.locate("/limits/cpus", &limit.place);
    }
    if let Some(limit) = &limits.megabytes {
        definition.locate("/limits/mem", &limit.place);
    }
}

fn file_entry(file: &FileMount, destination: &Destination) -> Value {
    let in_group = |name: &str| format!("{}/{name}", destination.group);
    let (key, content) = match &file.content {
        Content::Secret { key, .. } => (
            "secret",
            destination
                .secrets
                .get(key)
                .cloned()
                .unwrap_or_else(|| in_group(key)),
        ),
        Content::ExternalSecret(name) => ("secret", in_group(name)),
        Content::Text(text) => ("text", text.clone()),
        Content::Path(path) => ("from", path.from.display().to_string()),
    };
    let is_folder = matches!(&file.content, Content::Path(it) if it.kind.is_some_and(|it| it != FileKind::File));
    json!({"path": file.target, key: content, "mode": file.mode.map(octal), "upload": is_folder.then_some(true), "read_only": true})
}

fn octal(mode: u32) -> String {
    format!("{mode:03o}")
}

fn time(time: Duration) -> String {
    match time.as_millis() {
        millis if millis % 1000 == 0 => format!("{}s", millis / 1000),
        millis => format!("{millis}ms"),
    }
}
