//! `/v2/groups`. A group exists if it was created, or if a service is below it.

use std::collections::BTreeSet;
use std::ops::Bound;

use scheduler_core::request::{Change, Expect};
use scheduler_core::spec::Count;
use scheduler_core::state::{State, Workload};
use scheduler_core::{Name, Version};
use scheduler_formats::Definitions;
use scheduler_formats::marathon;
use serde_json::{Value, json};

use super::group_members::{below, left_out, services_in};
use super::{AppView, deployed, group_versions, has_only, is_app, pods, set};
use crate::call::{Call, Handled, ok};
use crate::error::Error;

pub(crate) fn serve(call: &Call<'_>, segments: &[&str]) -> Handled {
    let (state, path) = (call.state, segments.join("/"));
    match (call.method(), segments) {
        ("GET", [group @ .., "versions"]) => {
            let versions = group_versions::list(state, existing(state, &group.join("/"))?);
            ok(&Vec::from_iter(
                versions.iter().rev().map(ToString::to_string),
            ))
        }
        ("GET", [group @ .., "versions", version]) => {
            show_version(state, existing(state, &group.join("/"))?, version)
        }
        ("GET", [group @ .., "apps"]) if !exists(state, &path) => {
            let group = group.join("/");
            let apps = services_in(state, existing(state, &group)?).filter(|it| is_app(it));
            let view = AppView::of(call);
            ok(&Value::from_iter(apps.map(|it| view.show(it))))
        }
        ("GET", _) => show_current(call, existing(state, &path)?),
        ("POST" | "PUT", _) => store(call, &path),
        ("DELETE", _) => {
            let apps = services_in(state, existing(state, &path)?)
                .map(|it| Change::Remove(it.name.clone()));
            let groups = state
                .groups
                .keys()
                .filter(|it| it.as_str() == path || below(it, &path).is_some());
            let changes = apps.chain(groups.cloned().map(Change::RemoveGroup));
            Ok(deployed(200, call.deploy(changes.collect())?))
        }
        _ => call.unknown(),
    }
}

fn is_child(name: &Name, path: &str) -> bool {
    below(name, path).is_some_and(|rest| !rest.contains('/'))
}

fn all_groups(state: &State) -> BTreeSet<Name> {
    let members = state
        .services()
        .map(|it| &it.name)
        .chain(state.groups.keys());
    members
        .flat_map(Name::groups)
        .chain(state.groups.keys().cloned())
        .collect()
}

fn exists(state: &State, path: &str) -> bool {
    path.is_empty()
        || path
            .parse::<Name>()
            .is_ok_and(|name| all_groups(state).contains(&name))
}

fn existing<'a>(state: &State, path: &'a str) -> Result<&'a str, Error> {
    match exists(state, path) {
        true => Ok(path),
        false => Err(Error::new(404, format!("Group '/{path}' does not exist"))),
    }
}

/// Writes a group at a version. `show` writes a service, or leaves it out.
fn render(
    state: &State,
    groups: &BTreeSet<Name>,
    path: &str,
    version: Version,
    show: &dyn Fn(&Workload) -> Option<Value>,
) -> Value {
    let name = path.parse::<Name>().ok();
    let stored = name.as_ref().and_then(|it| state.groups.get(it));
    let dependencies = stored
        .into_iter()
        .flat_map(|it| &it.dependencies)
        .map(marathon::id);
    let members = |pods: bool| {
        let own = services_in(state, path).filter(|it| is_child(&it.name, path));
        Value::from_iter(own.filter(|it| it.spec().is_pod() == pods).filter_map(show))
    };
    let near = groups.range((
        name.map_or(Bound::Unbounded, Bound::Excluded),
        Bound::Unbounded,
    ));
    let inner = near
        .take_while(|it| it.as_str().starts_with(path))
        .filter(|it| is_child(it, path))
        .map(|it| render(state, groups, it.as_str(), version, show));
    Value::from_iter([
        ("id", json!(format!("/{path}"))),
        ("dependencies", dependencies.collect()),
        ("version", json!(version.to_string())),
        ("apps", members(false)),
        ("pods", members(true)),
        ("groups", inner.collect()),
    ])
}

fn show_current(call: &Call<'_>, path: &str) -> Handled {
    let (state, view) = (call.state, AppView::of(call));
    let show = |it: &Workload| match it.spec().is_pod() {
        true => Some(pods::current(it)),
        false => Some(view.show(it)),
    };
    ok(&render(
        state,
        &all_groups(state),
        path,
        state.version,
        &show,
    ))
}

fn show_version(state: &State, path: &str, version: &str) -> Handled {
    let version = group_versions::parse(state, path, version)?;
    let show = |it: &Workload| {
        let revision = group_versions::revision_at(it, version)?;
        Some(match it.spec().is_pod() {
            true => marathon::pod(it, revision),
            false => marathon::app(it, revision),
        })
    };
    ok(&render(state, &all_groups(state), path, version, &show))
}

fn store(call: &Call<'_>, base: &str) -> Handled {
    let (state, mut body, is_new) = (call.state, call.body()?, call.method() == "POST");
    if has_only(&body, "version") {
        let text = body.get("version").and_then(Value::as_str);
        let version =
            group_versions::parse(state, existing(state, base)?, text.unwrap_or_default())?;
        let changes = group_versions::restore(state, base, version);
        return Ok(deployed(200, call.deploy(changes)?));
    }
    if body.get("scaleBy").is_some_and(|it| !it.is_null()) {
        return scale(call, existing(state, base)?, &body);
    }
    let id = body.get("id").and_then(Value::as_str).unwrap_or_default();
    // A `PUT` often repeats its path as a relative ID.
    let is_repeated = !is_new && (base == id || base.ends_with(&format!("/{id}")));
    let path = marathon::resolve(base, if is_repeated { "" } else { id });
    set(&mut body, "id", format!("/{path}"));
    let found = call.settings().read_group(&body, "")?;
    if is_new && exists(state, &path) {
        return Err(Error::new(
            409,
            format!("Group '/{path}' exists already: change it with PUT"),
        ));
    }
    let mut changes = removals(state, &path, &found);
    changes.extend(found.changes(Expect::Anything));
    let keeps_dependencies = |name: &Name| {
        let keys = found.group_keys.get(name.as_str());
        state.groups.contains_key(name) && keys.is_some_and(|it| it.dependencies.is_none())
    };
    changes.retain(|it| !matches!(it, Change::PutGroup(name, _) if keeps_dependencies(name)));
    Ok(deployed(if is_new { 201 } else { 200 }, call.deploy(changes)?).about(found))
}

/// Returns the removals of what an update leaves out. As in Marathon, `apps` and `groups` replace the
/// present list in each group that has them, and a pod only goes with its group.
fn removals(state: &State, path: &str, found: &Definitions) -> Vec<Change> {
    let named = found.workloads.iter().map(|it| &it.name);
    let named = named.chain(found.groups.iter().map(|it| &it.0));
    let kept = BTreeSet::from_iter(named.flat_map(|it| it.groups().chain([it.clone()])));
    let keys_around = |name: &Name| {
        let parent = name.as_str().rsplit_once('/').unwrap_or_default().0;
        found
            .group_keys
            .get(parent)
            .filter(|_| !kept.contains(name))
    };
    let is_dropped = |group: &Name| keys_around(group).is_some_and(|it| it.groups);
    let goes_with_group = |name: &Name| name.groups().any(|it| is_dropped(&it));
    let is_left_out = |it: &&Workload| {
        goes_with_group(&it.name) || is_app(it) && keys_around(&it.name).is_some_and(|it| it.apps)
    };
    let services = services_in(state, path).filter(is_left_out);
    let groups = state.groups.keys().filter(|it| below(it, path).is_some());
    let groups = groups.filter(|it| is_dropped(it) || goes_with_group(it));
    let groups = groups.cloned().map(Change::RemoveGroup);
    services.map(left_out).chain(groups).collect()
}

fn scale(call: &Call<'_>, path: &str, body: &Value) -> Handled {
    let factor = body.get("scaleBy").and_then(Value::as_f64);
    let factor = factor.filter(|it| *it >= 0.0 && has_only(body, "scaleBy"));
    let factor = factor
        .ok_or_else(|| Error::field("/scaleBy", "must be a number from 0, and stand alone"))?;
    let change = |app: &Workload| match app.spec().service()?.count {
        Count::Fixed(count) => Some(Change::Scale(
            app.name.clone(),
            (f64::from(count) * factor).ceil() as u32,
        )),
        Count::PerAgent => None,
    };
    Ok(deployed(
        200,
        call.deploy(
            services_in(call.state, path)
                .filter(|it| is_app(it))
                .filter_map(change)
                .collect(),
        )?,
    ))
}
