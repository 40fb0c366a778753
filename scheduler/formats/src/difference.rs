//! The differences between two definitions, for `mesos deploy` and `mesos history`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::mem::take;
use std::time::Duration;

use scheduler_core::spec::{Checker, Count, ImageRules, Kind, ResolvedImage, Service, Spec};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{chronos, marathon, short, written};

/// Maximum number of characters that are shown of a value.
const MAX_SHOWN_CHARS: usize = 200;

/// Number of characters that are shown of a digest: `sha256:` and 12 digits.
const SHOWN_DIGEST_CHARS: usize = 19;

/// The keys whose values a concealed definition leaves out of differences.
const VALUE_KEYS: [&str; 8] = [
    "args",
    "cmd",
    "command",
    "entrypoint",
    "env",
    "labels",
    "parameters",
    "probe",
];

/// One way in which two definitions differ.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Difference {
    /// A setting has another value.
    Value {
        /// The setting, such as `env.MODE` or `ports(0).publish`.
        path: String,
        /// Its former value, or `null`.
        old: Value,
        /// Its new value, or `null`.
        new: Value,
    },
    /// A setting has another value, which is not shown.
    Changed {
        /// The setting.
        path: String,
    },
    /// A difference in files, or in rules that no key shows. Its text has no value of a setting.
    Other {
        /// The difference in words.
        text: String,
    },
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Value { path, old, new } => write!(f, "{path}: {} -> {}", shown(old), shown(new)),
            Self::Changed { path } => write!(f, "{path}: changed"),
            Self::Other { text } => f.write_str(text),
        }
    }
}

fn shown(value: &Value) -> String {
    match (value, duration(value)) {
        (_, Some(duration)) => format!("{duration:?}"),
        (Value::Null, _) => "none".to_owned(),
        _ => value.to_string(),
    }
}

fn duration(value: &Value) -> Option<Duration> {
    value
        .get("nanos")
        .and_then(|_| serde_json::from_value(value.clone()).ok())
}

/// Returns a line such as `mem: 32 -> 64` for each [`Difference`].
pub fn differences(old: &Spec, new: &Spec) -> Vec<String> {
    let all = Difference::between(old, new);
    all.iter().map(ToString::to_string).collect()
}

impl Difference {
    /// Compares two definitions. The paths are those of the short form if that can express both, and else those of
    /// Marathon or Chronos.
    pub fn between(old: &Spec, new: &Spec) -> Vec<Self> {
        let images = old.task.resolved_image().zip(new.task.resolved_image());
        let of_images = images.and_then(|(old, new)| Self::of_images(old, new));
        let conceals = old.conceals_values() || new.conceals_values();
        let (old, new) = (old.as_written(), new.as_written());
        let mut new = as_successor(&old, &new);
        let mut old = old.into_owned();
        old.concealed.clear();
        new.concealed.clear();
        let [before, after] = [&mut old, &mut new].map(|it| take(&mut it.task.files));
        let [expanded, expands] = [&mut old, &mut new].map(|it| {
            let usual = it.task.refers_to_addresses();
            std::mem::replace(&mut it.task.expands_addresses, usual)
        });
        let (values, mut lines) = (of_settings(&old, &new), Vec::new());
        if expands && !expanded && values.is_empty() {
            lines.push(
                "${NAME} takes the variables of uses and ports, from the next start of an instance"
                    .to_owned(),
            );
        }
        if expanded && !expands && new.task.expands_addresses {
            lines.push("expand: true -> false, from the next start of an instance".to_owned());
        }
        lines.extend(short::files::differences(&before, &after));
        lines.extend(of_image_rules(&old, &new).map(str::to_owned));
        let others = lines.into_iter().map(|text| Self::Other { text });
        let values = values.into_iter().map(|difference| match difference {
            Self::Value { path, .. } if conceals && may_have_password(&path) => {
                Self::Changed { path }
            }
            other => other,
        });
        values.chain(of_images).chain(others).collect()
    }

    /// Compares the digests of two images.
    pub(crate) fn of_images(old: &ResolvedImage, new: &ResolvedImage) -> Option<Self> {
        let [before, after] = [old, new].map(|resolved| resolved.image.digest());
        (before != after).then(|| Self::Other {
            text: format!(
                "image's digest: {before:.SHOWN_DIGEST_CHARS$} -> {after:.SHOWN_DIGEST_CHARS$}"
            ),
        })
    }
}

/// Returns whether a path, in any format, leads to a variable, a command or a label.
fn may_have_password(path: &str) -> bool {
    path.split(['.', '(', ')'])
        .any(|key| VALUE_KEYS.contains(&key))
}

/// No key shows these rules, and a change of any other setting can switch them.
fn of_image_rules(old: &Spec, new: &Spec) -> Option<&'static str> {
    let rules = |spec: &Spec| {
        let container = spec.task.container.as_ref();
        container
            .filter(|it| it.image.is_some())
            .map(|it| (it.rules, it.docker_defaults))
    };
    match (rules(old)?, rules(new)?) {
        ((ImageRules::Apache, _), (ImageRules::Docker, _)) => Some(
            "rules for the image: Apache Mesos -> Docker. Without WORKDIR, the command starts in /, not in \
             $MESOS_SANDBOX, which has fetched files and relative volumes. See docs/run/images.md",
        ),
        ((ImageRules::Docker, _), (ImageRules::Apache, _)) => {
            Some("rules for the image: Docker -> Apache Mesos")
        }
        ((_, false), (_, true)) => Some(
            "defaults for the image: as in Docker. Its entry point is process 1, and in a network of its own it gets \
             no $HOST and $PORT of the agent. See docs/run/images.md",
        ),
        ((_, true), (_, false)) => Some("defaults for the image: those of Mesos 1.12"),
        _ => None,
    }
}

fn of_settings(old: &Spec, new: &Spec) -> Vec<Difference> {
    if old == new {
        return Vec::new();
    }
    let of_model = compare(old, new, settings);
    let of_users = match is_short_form(old) && is_short_form(new) {
        _ if of_model.is_empty() => return of_model,
        true => compare(old, new, |it| flat(&unnamed_short_form(it))),
        false => compare(old, new, |it| flat(&foreign_form(it))),
    };
    // Marathon's JSON lacks some settings of the short form.
    if of_users.is_empty() {
        of_model
    } else {
        of_users
    }
}

/// Returns whether deploying `new` in the place of `old` changes nothing.
pub(crate) fn is_same(old: &Spec, new: &Spec) -> bool {
    let mut new = as_successor(old, new);
    // A definition from an earlier release has the same keys.
    new.task.expands_addresses = old.task.expands_addresses;
    settings(old) == settings(&new)
}

/// Returns whether the short form can express a definition.
pub(crate) fn is_short_form(spec: &Spec) -> bool {
    short::read_back(&unnamed_short_form(spec), spec).is_some_and(|read| is_same(spec, &read))
}

fn unnamed_short_form(spec: &Spec) -> Value {
    ("any".parse()).map_or(Value::Null, |name| short::write(&name, spec))
}

fn foreign_form(spec: &Spec) -> Value {
    match spec.job() {
        Some(_) => chronos::definition(spec),
        None => marathon::definition(spec),
    }
}

/// Returns `new` with all that it takes over from `old` when it is deployed.
fn as_successor(old: &Spec, new: &Spec) -> Spec {
    let mut new = new.clone();
    new.task.keep_service_ports(&old.task);
    new.task.keep_replacing(&old.task);
    new.keep_rules(old);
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
    new
}

fn compare(old: &Spec, new: &Spec, flat: impl Fn(&Spec) -> Flat) -> Vec<Difference> {
    let (old, new) = (flat(old), flat(new));
    let paths: BTreeSet<_> = old.keys().chain(new.keys()).collect();
    let changed = paths.into_iter().filter(|it| old.get(*it) != new.get(*it));
    let difference = |path: &String| {
        let [old, new] = [&old, &new].map(|it| it.get(path).cloned().unwrap_or_default());
        let (is_long, path) = (
            |it| shown(it).chars().count() > MAX_SHOWN_CHARS,
            path.clone(),
        );
        if is_long(&old) || is_long(&new) {
            Difference::Changed { path }
        } else {
            Difference::Value { path, old, new }
        }
    };
    changed.map(difference).collect()
}

/// The value of each setting, by its path.
type Flat = BTreeMap<String, Value>;

fn flat(value: &Value) -> Flat {
    let mut settings = Flat::new();
    flatten("", value, &mut settings);
    settings
}

/// Returns the settings under the names of the model.
fn settings(spec: &Spec) -> Flat {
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

fn flatten(path: &str, value: &Value, settings: &mut Flat) {
    let below = |key: &str| match (path, key) {
        ("", _) => key.to_owned(),
        // The variants of enums that mean nothing to users.
        (_, "Shell" | "Text" | "Fixed" | "Schedule") => path.to_owned(),
        _ => format!("{path}.{key}"),
    };
    match (value, duration(value)) {
        (_, Some(_)) => _ = settings.insert(path.to_owned(), value.clone()),
        (Value::Null, _) => {}
        _ if path == "container.docker_defaults" || path == "stopped" => {}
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
        _ => _ = settings.insert(path.to_owned(), value.clone()),
    }
}
