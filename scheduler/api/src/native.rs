//! `/v1`: the API of the `mesos` command and of the pages' buttons.

use std::collections::BTreeMap;

use model::AgentId;
use runtime::http::Response;
use scheduler_core::request::{Adoption, Change, Expect, Request};
use scheduler_core::spec::{Count, Kind, Service};
use scheduler_core::state::{Outcome, Owner, State, VolumeName, Workload};
use scheduler_core::{Name, Timestamp, Version, join_arguments};
use scheduler_formats::status::{
    DeploymentStatus, Edit, Evacuation, InstanceAddresses, OneOff, Receipt, RunInputs, Status,
    VersionStatus, VolumeStatus,
};
use scheduler_formats::{Definition, Shown, similar_name};
use serde_json::json;

use crate::call::{Call, Handled, name, ok, parameters};
use crate::error::Error;
use crate::submission::Reply;
use crate::volume_moves;

pub(crate) fn serve(call: &Call<'_>, path: &[&str]) -> Handled {
    let (state, now) = (call.state, call.now);
    let change = |change| Ok(receipt(call.deploy(vec![change])?, Vec::new()));
    match (call.method(), path) {
        ("GET", ["workloads"]) => ok(&Status::all(state, now)),
        ("GET", ["workloads", path @ ..]) => ok(&Status::full(find(state, path)?, state, now)),
        ("POST", ["workloads"]) => deploy(call),
        ("GET", ["definitions", path @ ..]) => definition(call, find(state, path)?),
        ("GET", ["addresses", path @ ..]) => ok(&InstanceAddresses::all(find(state, path)?, now)),
        ("GET", ["history", path @ ..]) => ok(&VersionStatus::all(find(state, path)?, state)),
        ("DELETE", ["groups", path @ ..]) if !destroys_volumes(call)? => {
            retire(call, path, members(state, &name(path)?).collect())
        }
        ("DELETE", ["groups", path @ ..]) => remove_group(call, &name(path)?),
        ("POST", ["retire", path @ ..]) => retire(call, path, selected(state, path)?),
        ("POST", ["restart-group", path @ ..]) => restart_group(call, &name(path)?),
        ("DELETE", ["workloads", path @ ..]) if !destroys_volumes(call)? => {
            change(Change::Retire(existing(state, path)?))
        }
        ("DELETE", ["workloads", path @ ..]) => change(Change::Remove(existing(state, path)?)),
        ("POST", ["scale", path @ ..]) => {
            let missing = || Error::new(400, "the parameter 'instances' is required");
            let count = call.parameter("instances")?.ok_or_else(missing)?;
            change(Change::Scale(scalable(state, path, count)?, count))
        }
        ("POST", ["restart", path @ ..]) => change(Change::Restart(service(state, path)?)),
        ("POST", ["stop", path @ ..]) => switch(call, path, Change::Stop),
        ("POST", ["start", path @ ..]) => switch(call, path, Change::Start),
        ("POST", ["one-off", path @ ..]) => one_off(call, find(state, path)?),
        ("POST", ["rollback", path @ ..]) if is_group(state, path) => roll_back_group(call, path),
        ("POST", ["rollback", path @ ..]) => {
            let workload = find(state, path)?;
            let version = match call.version(workload)? {
                Some(version) => version,
                None => previous_version(workload)?,
            };
            roll_back(call, [(workload.name.clone(), version)].into(), Vec::new())
        }
        ("POST", ["promote", path @ ..]) if is_group(state, path) => {
            Ok(receipt(Request::Promote(name(path)?), Vec::new()))
        }
        ("POST", ["promote", path @ ..]) => {
            Ok(receipt(Request::Promote(service(state, path)?), Vec::new()))
        }
        ("POST", ["trigger", path @ ..]) => trigger(call, job(state, path)?),
        ("POST", ["kill", path @ ..]) => {
            Ok(Reply::empty_after(Request::KillRuns(job(state, path)?)))
        }
        ("POST", ["abandon", path @ ..]) => volume_moves::abandon(call, existing(state, path)?),
        ("POST", ["rebalance", path @ ..]) => Ok(Reply::empty_after(Request::Rebalance(service(
            state, path,
        )?))),
        ("GET", ["unknown"]) => {
            call.require_operator()?;
            let restored = state.restored.clone().unwrap_or_default();
            let absent: BTreeMap<_, _> = restored.absent_agents().collect();
            ok(&json!({"tasks": restored.tasks, "volumes": restored.volumes, "absent": absent}))
        }
        ("POST", ["adopt", path @ ..]) => {
            let invalid = |error| Error::new(400, format!("Invalid body, {error}"));
            let adoption = serde_json::from_value(call.body()?).map_err(invalid)?;
            if find(state, path)?.spec().job().is_some() && matches!(adoption, Adoption::Tasks(_)) {
                let message =
                    "A job's run can't be adopted. Let it finish, or end it with `mesos kill`";
                return Err(Error::new(422, message));
            }
            Ok(Reply::empty_after(Request::Adopt(
                existing(state, path)?,
                adoption,
            )))
        }
        ("GET", ["evacuate", agent]) => ok(&Evacuation::new(state, &call.agent(agent)?, now)),
        ("POST", ["evacuate", agent]) => Ok(evacuate(call.agent(agent)?, now)),
        ("DELETE", ["evacuate", agent]) => Ok(Reply::empty_after(Request::EndEvacuation(
            call.agent(agent)?,
        ))),
        ("POST", ["preview-abandon", path @ ..]) => {
            Ok(volume_moves::preview_abandon(existing(state, path)?))
        }
        (_, ["imports", rest @ ..]) => volume_moves::import(call, rest),
        ("GET", ["teams"]) => ok(&call.teams()),
        ("GET", ["volumes"]) => ok(&Vec::from_iter(VolumeStatus::all(state))),
        ("DELETE", ["volumes", id]) => Ok(Reply::empty_after(Request::DestroyVolume((*id).into()))),
        (_, ["volumes", id, "move", step @ ..]) => volume_moves::serve(call, (*id).into(), step),
        ("GET", ["deployments", id]) => {
            let deployment = state.deployment(&(*id).into());
            let unknown = || Error::new(404, format!("deployment '{id}' is not known"));
            ok(&DeploymentStatus::new(
                deployment.ok_or_else(unknown)?,
                state,
                now,
            ))
        }
        ("GET", ["secrets"]) => {
            let secrets = state.secrets.iter();
            let secrets =
                secrets.map(|(name, it)| json!({"name": name, "changed": it.changed.to_string()}));
            ok(&Vec::from_iter(secrets))
        }
        ("PUT", ["secrets", path @ ..]) => Ok(Reply::empty_after(Request::PutSecret(
            name(path)?,
            call.request.body().to_vec().into(),
        ))),
        ("POST", ["compare-secret", path @ ..]) => compare_secret(call, &name(path)?),
        ("POST", ["restart-users", path @ ..]) => restart_users(call, &name(path)?),
        ("DELETE", ["secrets", path @ ..]) => {
            Ok(Reply::empty_after(Request::RemoveSecret(name(path)?)))
        }
        _ => call.unknown(),
    }
}

/// Finds a workload, also one that is being removed.
pub(crate) fn find<'a>(state: &'a State, path: &[&str]) -> Result<&'a Workload, Error> {
    let name = name(path)?;
    let unknown = || {
        let mut present = state.workloads.values().filter(|it| !it.is_removed);
        let is_volume = |it: &VolumeName| it.to_string() == name.as_str();
        let advice = match present.find(|it| it.name.is_within(&name)) {
            Some(member) => Some(format!(
                ". It is a group: name one of its members, such as '{}'",
                member.name
            )),
            None if state.volumes.keys().any(is_volume) => {
                Some(". It is a volume: see `mesos volumes`".to_owned())
            }
            None if let Some(error) = failed_start(state, &name) => return error,
            None => {
                let known = || state.workloads.keys();
                let meant =
                    below_a_team(&name, known()).or_else(|| similar_name(&name, known()).cloned());
                meant.map(|it| format!(". Did you mean '{it}'?"))
            }
        };
        let advice = advice.unwrap_or_default();
        Error::new(404, format!("No service or job is called '{name}'{advice}"))
    };
    Ok(state.workloads.get(&name).ok_or_else(unknown)?)
}

/// Returns the error for a name that is unknown because the deployment which created it has failed, and was undone.
fn failed_start(state: &State, name: &Name) -> Option<Error> {
    state.past_deployments.iter().rev().find_map(|deployment| {
        let Some((_, Outcome::Failed { reason, .. })) = &deployment.end else {
            return None;
        };
        let mut created = deployment
            .actions()
            .filter(|it| it.before.is_none())
            .map(|it| &it.name);
        let lost = created
            .find(|it| it.is_within(name) || below_a_team(name, [*it].into_iter()).is_some());
        let lost = lost.filter(|it| !state.workloads.contains_key(*it))?;
        let message = format!(
            "'{lost}' was removed again, because its first deployment has failed: {reason}"
        );
        Some(Error::new(404, message).about(lost))
    })
}

/// Returns the workload or group that has this name below a top-level group, as a member's Compose project has.
fn below_a_team<'a>(name: &Name, mut known: impl Iterator<Item = &'a Name>) -> Option<Name> {
    known.find_map(|it| {
        let full = format!("{}/{name}", it.top_group()).parse().ok()?;
        it.is_within(&full).then_some(full)
    })
}

fn existing(state: &State, path: &[&str]) -> Result<Name, Error> {
    Ok(find(state, path)?.name.clone())
}

fn service(state: &State, path: &[&str]) -> Result<Name, Error> {
    match find(state, path)? {
        it if it.spec().service().is_some() => Ok(it.name.clone()),
        it => Err(Error::new(
            422,
            format!(
                "'{}' is a job: `mesos trigger {}` runs it",
                it.name,
                scheduler_core::shell_word(it.name.as_str())
            ),
        )),
    }
}

/// Finds a service that may have `count` instances.
fn scalable(state: &State, path: &[&str], count: u32) -> Result<Name, Error> {
    let name = service(state, path)?;
    let settings = find(state, path)?.spec().service();
    // Marathon's apps, whose deployments have no time limit, may have these settings with any count.
    let is_singleton = |it: &Service| it.is_singleton() && it.rollout.progress_timeout.is_some();
    if count > 1 && settings.is_some_and(is_singleton) {
        let message = format!("'{name}' is a singleton: deploy it without that key to run more");
        return Err(Error::new(422, message));
    }
    Ok(name)
}

fn job(state: &State, path: &[&str]) -> Result<Name, Error> {
    match find(state, path)? {
        it if it.spec().job().is_some() => Ok(it.name.clone()),
        it => Err(Error::new(
            422,
            format!(
                "'{0}' is a service: `mesos restart {0}` restarts it",
                it.name
            ),
        )),
    }
}

fn previous_version(workload: &Workload) -> Result<Version, Error> {
    let message = format!("'{}' has no other version that has worked", workload.name);
    workload
        .previous_version()
        .ok_or_else(|| Error::new(404, message))
}

fn members<'a>(state: &'a State, group: &Name) -> impl Iterator<Item = &'a Workload> {
    (state.services().chain(state.jobs())).filter(|it| it.name.is_within(group))
}

fn is_group(state: &State, path: &[&str]) -> bool {
    name(path)
        .is_ok_and(|it| !state.workloads.contains_key(&it) && members(state, &it).next().is_some())
}

/// Undoes the latest change of a group's members. The receipt says what happens to each that it has changed.
fn roll_back_group(call: &Call<'_>, path: &[&str]) -> Handled {
    let group = name(path)?;
    if call.parameter::<String>("version")?.is_some() {
        let message = format!("'{group}' is a group: name a member to choose its version");
        return Err(Error::new(422, message));
    }
    let is_one_off = |it: &Workload| it.spec().job().is_some_and(|it| it.is_one_off);
    let deployed = || members(call.state, &group).filter(|it| !is_one_off(it));
    let latest = deployed().map(|it| it.last_change().0).max();
    // Otherwise `mesos deploy || mesos rollback` would take the good release away.
    if latest.is_some_and(|latest| deployed().any(|member| member.has_failed_after(latest))) {
        let message = format!(
            "The last deployment of '{group}' has failed, and is reverted already. To go further back, roll its members back one by one"
        );
        return Err(Error::new(409, message));
    }
    let touched = deployed().filter(|it| Some(it.last_change().0) == latest);
    let (touched, mut changes, mut lines) = (Vec::from_iter(touched), BTreeMap::new(), Vec::new());
    let has_neighbours = deployed().nth(1).is_some();
    for member in &touched {
        let (name, previous) = (&member.name, member.previous_version());
        // This member would skip a version, so the group would get a mix of versions that never ran together.
        if has_neighbours && !member.can_undo_last_change() {
            let message = format!(
                "The last change of '{group}' has replaced a version of '{name}' that was cancelled or taken back. \
                 Roll its members back one by one"
            );
            return Err(Error::new(409, message));
        }
        changes.extend(previous.map(|version| (name.clone(), version)));
        lines.push(match previous {
            Some(version) => format!("{name}: returns to {version}"),
            None => format!("{name}: stays, since no other version has worked"),
        });
    }
    if changes.is_empty() {
        let message = format!(
            "The last change of '{group}' can't be undone. {}",
            lines.join(". ")
        );
        return Err(Error::new(404, message));
    }
    roll_back(call, changes, lines)
}

fn roll_back(call: &Call<'_>, returns: BTreeMap<Name, Version>, changes: Vec<String>) -> Handled {
    let reverts =
        (returns.iter()).map(|(name, version)| Change::Revert(name.clone(), Some(*version)));
    let request = call.deploy(reverts.collect())?;
    Ok(completed(
        request,
        Receipt {
            changes,
            returns,
            ..Receipt::default()
        },
    ))
}

fn receipt(request: Request, changes: Vec<String>) -> Reply {
    completed(
        request,
        Receipt {
            changes,
            ..Receipt::default()
        },
    )
}

/// Answers with a receipt, once that can have the deployment or the run of a request.
fn completed(request: Request, mut receipt: Receipt) -> Reply {
    let lines = (receipt.warnings.iter()).map(|(path, text)| format!("warning: {path} {text}"));
    receipt.changes = lines.chain(receipt.changes).collect();
    Reply::after(request, |accepted, _| {
        let deployment = accepted
            .deployment
            .iter()
            .find(|deployment| !deployment.steps.is_empty());
        Response::json(&Receipt {
            deployment: deployment.map(|deployment| deployment.id.clone()),
            run: accepted.run,
            conceals: true,
            ..receipt
        })
    })
}

/// Removes all services and jobs of a group, and destroys their volumes and those of the group.
fn remove_group(call: &Call<'_>, group: &Name) -> Handled {
    let state = call.state;
    let members = state
        .workloads
        .values()
        .filter(|it| it.name.is_within(group));
    let remains = members.filter(|it| !it.is_removed || state.has_own_volumes(&it.name));
    let mut changes: Vec<_> = remains.map(|it| Change::Remove(it.name.clone())).collect();
    let is_own = |it: &VolumeName| matches!(&it.owner, Owner::Group(own) if own.is_within(group));
    if state.volumes.keys().any(is_own) {
        changes.push(Change::DestroyVolumes(group.clone()));
    }
    change_group(call, group, changes)
}

/// Returns whether a removal also asks to delete the data.
fn destroys_volumes(call: &Call<'_>) -> Result<bool, Error> {
    Ok(call.parameter("destroy_volumes")?.unwrap_or(false))
}

/// Removes a service or job, or all those of a group, and leaves their volumes.
fn retire(call: &Call<'_>, path: &[&str], workloads: Vec<&Workload>) -> Handled {
    let changes = workloads
        .into_iter()
        .map(|workload| Change::Retire(workload.name.clone()));
    change_group(call, &name(path)?, changes.collect())
}

/// Returns the members of a group, or else the service or job of this name.
fn selected<'a>(state: &'a State, path: &[&str]) -> Result<Vec<&'a Workload>, Error> {
    if is_group(state, path) {
        Ok(members(state, &name(path)?).collect())
    } else {
        Ok(vec![find(state, path)?])
    }
}

fn restart_group(call: &Call<'_>, group: &Name) -> Handled {
    let services = call.state.services().filter(|it| it.name.is_within(group));
    change_group(
        call,
        group,
        services
            .map(|it| Change::Restart(it.name.clone()))
            .collect(),
    )
}

/// Stops or starts a service or job, or all those of a group.
fn switch(call: &Call<'_>, path: &[&str], change: fn(Name) -> Change) -> Handled {
    let group = name(path)?;
    let mut workloads = selected(call.state, path)?;
    if is_group(call.state, path) {
        workloads.retain(|member| member.spec().stops_with_group());
    }
    let changes: Vec<_> = workloads
        .iter()
        .map(|workload| change(workload.name.clone()))
        .collect();
    let refusal = match (&workloads[..], &changes[..]) {
        ([only], [Change::Start(_)]) => match &only.spec().kind {
            Kind::Service(service) if service.count_when_started() == Count::Fixed(0) => {
                Some("is scaled to 0: `mesos scale` gives it instances")
            }
            Kind::Job(job) if job.disabled && !job.stopped => {
                Some("is disabled by its definition: deploy it without `disabled`")
            }
            _ => None,
        },
        _ => None,
    };
    match refusal {
        Some(reason) => Err(Error::new(409, format!("'{group}' {reason}"))),
        None => change_group(call, &group, changes),
    }
}

/// Defines the job in which `mesos exec --new` runs a command.
fn one_off(call: &Call<'_>, workload: &Workload) -> Handled {
    let spec = workload.serving_spec();
    if spec.is_pod() {
        return Err(Error::new(422, "A pod can't have a one-off container"));
    }
    let job = format!("{}-run-{:06x}", workload.name, call.now.0 % 0x100_0000);
    let job = name(&[&job])?;
    let own = |path: &str| spec.task.own_volumes().any(|(it, _)| it.path == path);
    let mounts = spec
        .task
        .persistent_mounts()
        .filter(|(it, data)| it.path.starts_with('/') && own(data));
    let left_out = mounts.map(|(it, _)| it.path.clone()).collect();
    let put = Change::Put {
        name: job.clone(),
        spec: Box::new(spec.one_off()),
        expect: Expect::Absent,
    };
    Ok(Reply::after(call.deploy(vec![put])?, |_, _| {
        Response::json(&OneOff { job, left_out })
    }))
}

fn change_group(call: &Call<'_>, group: &Name, changes: Vec<Change>) -> Handled {
    if changes.is_empty() {
        return Err(Error::new(404, format!("'{group}' has no services")));
    }
    Ok(receipt(call.deploy(changes)?, Vec::new()))
}

/// Answers whether a secret has the value in the body. A client that may change it could also read it with a task.
fn compare_secret(call: &Call<'_>, secret: &Name) -> Handled {
    if !call.rights.may_change(secret) {
        let message = format!("Only a client that may change '{secret}' can compare it");
        return Err(Error::new(403, message));
    }
    let (stored, value) = (call.state.secrets.get(secret), call.request.body().to_vec());
    ok(&stored.is_some_and(|it| it.value == value.into()))
}

/// Restarts the services that use a secret, in one deployment. The receipt has their names.
fn restart_users(call: &Call<'_>, secret: &Name) -> Handled {
    let services = call.state.services();
    let users = services.filter(|it| {
        let both = [it.spec(), it.serving_spec()].into_iter();
        both.flat_map(|it| it.task.secrets()).any(|it| it == secret)
    });
    let users = Vec::from_iter(users.map(|it| it.name.clone()));
    if users.is_empty() {
        return ok(&Receipt::default());
    }
    let names = users.iter().map(ToString::to_string).collect();
    let changes = users.into_iter().map(Change::Restart).collect();
    Ok(receipt(call.deploy(changes)?, names))
}

fn definition(call: &Call<'_>, workload: &Workload) -> Handled {
    let version = call.version(workload)?.unwrap_or(workload.current.version);
    let unknown = || Error::new(404, format!("'{}' has no such version", workload.name));
    let revision = workload.revisions.get(&version).ok_or_else(unknown)?;
    ok(&Shown::new(workload, revision))
}

fn trigger(call: &Call<'_>, name: Name) -> Handled {
    let RunInputs { arguments, env } = match call.request.body().is_empty() {
        true => RunInputs::default(),
        false => serde_json::from_value(call.body()?)
            .map_err(|error| Error::new(400, format!("Invalid body, {error}")))?,
    };
    let arguments = Some(join_arguments(&arguments));
    Ok(receipt(
        Request::Trigger {
            name,
            arguments,
            env,
        },
        Vec::new(),
    ))
}

fn evacuate(agent: AgentId, now: Timestamp) -> Reply {
    Reply::after(Request::Evacuate(agent.clone()), move |_, state| {
        Response::json(&Evacuation::new(state, &agent, now))
    })
}

fn deploy(call: &Call<'_>) -> Handled {
    let mut found = call.settings().read(&call.body()?)?;
    found
        .warnings
        .extend(found.replaced_users(&call.rights.default_user));
    if call.flag("optionalNetworks", false)? {
        found.leave_missing_networks(&call.backend.snapshot());
    }
    found.keep_jobs_stopped(call.state);
    let unknown = found.unknown_dependencies(call.state);
    let misplaced = found.misplaced_volumes(call.state);
    let mut outside = found.outside_networks(call.state);
    // Only a client that may join these networks gets the warnings.
    outside.extend(found.contested_names(&call.backend.snapshot()));
    let warnings = found.warnings.iter().chain(&unknown).chain(&misplaced);
    let requested = call.pulls(&found.changes(Expect::Anything))?;
    let pulls = |definition: &Definition| {
        requested.iter().any(|pull| match pull {
            Change::PullTag(tag) => definition.spec.task.image() == Some(tag),
            _ => true,
        })
    };
    let endangered = found.endangered_data(call.state, pulls);
    let warnings = warnings
        .chain(&outside)
        .chain(&endangered)
        .map(|it| (it.path.clone(), it.message.clone()))
        .collect();
    let concealed = parameters(call.request, "conceal");
    let mut edits = Vec::new();
    for (index, definition) in found.workloads.iter_mut().enumerate() {
        let keys = concealed.iter().filter_map(|it| match it.split_once('.') {
            Some((own, key)) => (own.parse() == Ok(index)).then_some(key),
            None => Some(it),
        });
        definition.spec.concealed = keys.map(str::to_owned).collect();
        let edit = Edit::new(definition, call.state, pulls(definition));
        // The mark alone must not make a new version, which would run a job on deployment again.
        if let Some(present) = call.state.workload(&definition.name)
            && edit.differences.is_empty()
        {
            definition.spec.concealed = present.spec().concealed.clone();
        }
        edits.push(edit);
    }
    let changes = edits.iter().map(ToString::to_string).collect();
    let expect = if call.flag("create", false)? {
        Expect::Absent
    } else {
        Expect::Anything
    };
    let request = call.deploy(found.changes(expect))?;
    let receipt = Receipt {
        changes,
        warnings,
        edits,
        ..Receipt::default()
    };
    Ok(completed(request, receipt).about(found))
}
