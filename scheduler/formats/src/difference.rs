//! The differences between two definitions, for `mesos deploy --dry-run`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use scheduler_core::spec::{Checker, Count, Kind, Service, Spec};
use serde_json::{Value, json};

use crate::written;

/// Returns a line such as `resources.mem: 32.0 -> 64.0` for each setting that differs.
pub fn differences(old: &Spec, new: &Spec) -> Vec<String> {
    let mut new = new.clone();
    new.task.keep_service_ports(&old.task);
    new.keep_image_rules(old);
    if let (Kind::Service(new), Some(before)) = (&mut new.kind, old.service()) {
        // Earlier releases have stored other values for these two, which users can't set or notice.
        for (check, before) in new.health_checks.iter_mut().zip(&before.health_checks) {
            if check.checker == Checker::Any {
                check.checker = before.checker;
            }
        }
        // An instance with volumes always waits for its agent, whichever default was stored.
        if old.task.has_persistent_volumes() && new.unreachable.is_none() {
            new.unreachable = before.unreachable;
        }
        if old.task.has_persistent_volumes() && matches!(new.count, Count::Fixed(0 | 1)) {
            new.rollout.min_healthy = before.rollout.min_healthy;
        }
    }
    let (old, new) = (settings(old), settings(&new));
    let paths: BTreeSet<_> = old.keys().chain(new.keys()).collect();
    let changed = paths.into_iter().filter(|it| old.get(*it) != new.get(*it));
    let line = |path: &String| {
        let [old, new] = [&old, &new].map(|it| it.get(path).map_or("none", String::as_str));
        format!("{path}: {old} -> {new}")
    };
    changed.map(line).collect()
}

fn settings(spec: &Spec) -> BTreeMap<String, String> {
    let mut settings = BTreeMap::new();
    let notes = spec.notes.iter().filter(|it| !written::is_field(it.0));
    for part in [
        json!(spec.task),
        json!(spec.service()),
        json!({"singleton": spec.service().map(Service::is_singleton)}),
        json!(spec.job()),
        json!(BTreeMap::from_iter(notes)),
    ] {
        flatten("", &part, &mut settings);
    }
    settings
}

fn flatten(path: &str, value: &Value, settings: &mut BTreeMap<String, String>) {
    let below = |key: &str| match (path, key) {
        ("", _) => key.to_owned(),
        // The variants of enums that mean nothing to users.
        (_, "Shell" | "Text" | "Fixed" | "Schedule") => path.to_owned(),
        _ => format!("{path}.{key}"),
    };
    let duration: Option<Duration> = value
        .get("nanos")
        .and_then(|_| serde_json::from_value(value.clone()).ok());
    match (value, duration) {
        (_, Some(duration)) => _ = settings.insert(path.to_owned(), format!("{duration:?}")),
        (Value::Null, _) => {}
        _ if path == "edition" || path.ends_with(".task.edition") => {}
        (Value::Object(entries), _) => {
            for (key, value) in entries {
                flatten(&below(key), value, settings);
            }
        }
        (Value::Array(items), _) => {
            for (index, item) in items.iter().enumerate() {
                flatten(&format!("{path}({index})"), item, settings);
            }
        }
        _ => _ = settings.insert(path.to_owned(), value.to_string()),
    }
}
