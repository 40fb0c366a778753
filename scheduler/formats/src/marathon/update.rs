//! Partial updates, which name only the fields that change.

use std::collections::BTreeMap;

use scheduler_core::spec::{Kind, Rollout, Spec, Task, VolumeSource};
use scheduler_core::state::Workload;
use serde_json::Value;

use super::write_app;
use crate::{Definitions, Finding, Settings, written};

/// Fields of an update, each with the stored field that it replaces besides itself.
const REPLACED: &[(&str, &str)] = &[
    ("/args", "cmd"),
    ("/cmd", "args"),
    ("/container/docker/network", "networks"),
    ("/ipAddress", "networks"),
    ("/ports", "portDefinitions"),
    ("/uris", "fetch"),
];

/// Reads an app whose missing top-level fields keep the values that they have in `old`.
///
/// # Errors
///
/// Returns the mistakes.
pub fn read_update(old: &Workload, update: &Value) -> Result<Definitions, Vec<Finding>> {
    Settings::default().read_update(old, update)
}

impl Settings {
    /// Reads an update as [`read_update`] does, with these settings.
    ///
    /// # Errors
    ///
    /// Returns the mistakes.
    pub fn read_update(&self, old: &Workload, update: &Value) -> Result<Definitions, Vec<Finding>> {
        let stored = write_app::app(old, &old.current);
        let mut merged = stored.clone();
        let (Some(fields), Some(changes)) = (merged.as_object_mut(), update.as_object()) else {
            return self.read_app(update);
        };
        let is_given = |path: &str| update.pointer(path).is_some_and(|it| !it.is_null());
        for (path, replaced) in REPLACED {
            // Clients send `"args": []` or `"cmd": ""` for a field that they don't use.
            let is_unused = matches!(*path, "/args" | "/cmd" | "/ipAddress")
                && update
                    .pointer(path)
                    .is_some_and(|it| matches!(&*it.to_string(), "[]" | "{}" | "\"\""));
            if is_given(path) && !is_unused {
                fields.remove(*replaced);
            }
        }
        let discovered = update.pointer("/ipAddress/discovery/ports/0");
        if let Some(Value::Object(container)) = discovered.and(fields.get_mut("container")) {
            container.remove("portMappings");
        }
        // The ports of the host's network would be added to those of the mappings.
        if ["/container/portMappings", "/container/docker/portMappings"]
            .into_iter()
            .any(is_given)
            && leaves_host(update)
        {
            fields.remove("portDefinitions");
        }
        let changes = changes.iter().filter(|(_, value)| !value.is_null());
        fields.extend(changes.map(|(key, value)| (key.clone(), value.clone())));
        let mut found = self.read_app(&merged)?;
        // The stored fields were reported when they were set.
        found.warnings.retain(|it| {
            let key = it.path.split(['/', '(']).nth(1).unwrap_or_default();
            update.get(key).is_some() || stored.get(key).is_none()
        });

        let is_same = |key: &str| merged.get(key) == stored.get(key);
        for definition in &mut found.workloads {
            keep_short_form(&mut definition.spec, &old.spec().as_written(), is_same);
        }
        Ok(found)
    }
}

fn leaves_host(update: &Value) -> bool {
    let modes = ["/networks/0/mode", "/container/docker/network"].map(|it| update.pointer(it));
    let mode = modes.into_iter().flatten().find_map(Value::as_str);
    mode.is_some_and(|it| !it.eq_ignore_ascii_case("host"))
}

/// Restores the settings of the short form that Marathon's JSON lacks or rounds.
fn keep_short_form(spec: &mut Spec, old: &Spec, is_same: impl Fn(&str) -> bool) {
    let (Kind::Service(new), Some(before)) = (&mut spec.kind, old.service()) else {
        return;
    };
    new.rollout = Rollout {
        min_healthy: new.rollout.min_healthy,
        max_over: new.rollout.max_over,
        ..before.rollout
    };
    new.jobs.clone_from(&before.jobs);
    let kept = new.dependencies.iter();
    new.until_started = (kept.filter(|it| before.until_started.contains(it)).cloned()).collect();
    (new.restart, new.image_check, new.keeps_files) =
        (before.restart, before.image_check, before.keeps_files);
    spec.task.uses.clone_from(&old.task.uses);
    spec.task.expands_addresses = old.task.expands_addresses;
    if is_same("cmd") && is_same("args") {
        spec.task.command.clone_from(&old.task.command);
    }
    for port in &mut spec.task.ports {
        let mut former = old.task.ports.iter();
        if let Some(former) = former.find(|it| it.name == port.name) {
            (port.publish, port.loopback) = (former.publish, former.loopback);
            port.is_direct = former.is_direct;
        }
    }
    let network = &old.task.private_network;
    spec.task.private_network.clone_from(network);
    spec.task.close_unpublished_ports();
    if is_same("instances") {
        (new.count, new.stopped) = (before.count, before.stopped);
    }
    if let Some(container) = spec
        .task
        .container
        .as_mut()
        .filter(|_| is_same("container"))
    {
        container.engine = old.task.engine();
    }
    spec.task.take_rules(&old.task);
    keep_volumes(&mut spec.task, &old.task);
    spec.task.files.clone_from(&old.task.files);
    spec.task.image_settings = old.task.image_settings.clone();
    (spec.task.external_volumes).clone_from(&old.task.external_volumes);
    if is_same("healthChecks") {
        new.health_checks.clone_from(&before.health_checks);
    }
    for (check, before) in new.health_checks.iter_mut().zip(&before.health_checks) {
        check.unhealthy_after = before.unhealthy_after.filter(|_| check.max_failures == 0);
    }
    if is_same("readinessChecks") {
        for (check, before) in new
            .readiness_checks
            .iter_mut()
            .zip(&before.readiness_checks)
        {
            (check.interval, check.timeout) = (before.interval, before.timeout);
        }
    }
    if is_same("backoffSeconds") && is_same("maxLaunchDelaySeconds") {
        (new.backoff.initial, new.backoff.max) = (before.backoff.initial, before.backoff.max);
    }
    if is_same("taskKillGracePeriodSeconds") {
        spec.task.kill_grace = old.task.kill_grace;
    }
    spec.concealed.clone_from(&old.concealed);
    let notes = old.notes.clone().into_iter();
    spec.notes
        .extend(notes.filter(|it| !written::is_field(&it.0)));
}

/// Restores the volumes of a group and those without a size, which Marathon's JSON shows as ordinary persistent ones.
fn keep_volumes(new: &mut Task, old: &Task) {
    let by_path: BTreeMap<_, _> = old.volumes.iter().map(|it| (&it.path, it)).collect();
    for volume in &mut new.volumes {
        let Some(&before) = by_path.get(&volume.path) else {
            continue;
        };
        match (&before.source, &volume.source) {
            (VolumeSource::Group { .. }, VolumeSource::Persistent { .. }) => {
                volume.source = before.source.clone();
            }
            (was, is) if was == is && old.disk_of(before).is_unsized => {
                new.disks.entry(volume.path.clone()).or_default().is_unsized = true;
            }
            _ => {}
        }
    }
}
