//! `/v1/volumes/ID/move`: the steps by which `mesos volumes move` takes an instance to another agent, and
//! the other requests that change the current copy of a volume.

use runtime::http::Response;
use scheduler_core::request::{MoveStep, Request};
use scheduler_core::{MoveId, Name, VolumeId};
use scheduler_formats::status::{CopyAtStake, MoveStatus};

use crate::call::{Call, Handled, ok};
use crate::error::Error;
use crate::submission::Reply;

/// Responds with the volume's move as it is after the step, or with `null` if there is none.
pub(crate) fn serve(call: &Call<'_>, volume: VolumeId, path: &[&str]) -> Handled {
    let required = |name| {
        let missing = || Error::new(400, format!("the parameter '{name}' is required"));
        call.parameter::<String>(name)?.ok_or_else(missing)
    };
    let step = match (call.method(), path) {
        ("GET", []) => return ok(&MoveStatus::of(call.state, &volume)),
        ("POST", []) => MoveStep::Begin(required("to")?.into()),
        ("POST", ["renew"]) => MoveStep::Renew(required("id")?.into()),
        ("POST", ["stop"]) => MoveStep::Stop(required("id")?.into()),
        ("POST", ["finish"]) => MoveStep::Finish(required("id")?.into()),
        ("DELETE", []) => MoveStep::Cancel(call.parameter::<String>("id")?.map(MoveId::from)),
        _ => return call.unknown(),
    };
    let request = Request::MoveVolumes(volume.clone(), step);
    Ok(Reply::after(request, move |_, state| {
        Response::json(&MoveStatus::of(state, &volume))
    }))
}

/// Serves `/v1/imports`. An import takes its further steps as the move of its new copy.
pub(crate) fn import(call: &Call<'_>, path: &[&str]) -> Handled {
    match (call.method(), path) {
        ("GET", [id]) => ok(&MoveStatus::with_id(call.state, &(*id).into())),
        ("POST", []) => {
            let invalid = |error| Error::new(400, format!("Invalid body, {error}"));
            let import = serde_json::from_value(call.body()?).map_err(invalid)?;
            Ok(Reply::after(Request::Import(import), |accepted, state| {
                let begun = accepted.import.as_ref();
                Response::json(&begun.and_then(|it| MoveStatus::with_id(state, it)))
            }))
        }
        _ => call.unknown(),
    }
}

/// Lets a workload go on without what it waits for. A body with `copies` limits that to the copies which a user has seen.
pub(crate) fn abandon(call: &Call<'_>, name: Name) -> Handled {
    let body = serde_json::from_slice::<serde_json::Value>(call.request.body()).unwrap_or_default();
    let named = body
        .get("copies")
        .cloned()
        .map(serde_json::from_value)
        .transpose();
    let named = named.map_err(|error| Error::new(400, format!("Invalid 'copies', {error}")))?;
    Ok(Reply::empty_after(match named {
        Some(named) => Request::AbandonOnly(name, named),
        None => Request::Abandon(name),
    }))
}

/// Responds with the copies that `abandon` would go on without.
pub(crate) fn preview_abandon(name: Name) -> Reply {
    Reply::after(Request::PreviewAbandon(name), |accepted, state| {
        let copies = accepted
            .copies
            .iter()
            .filter_map(|it| CopyAtStake::of(state, it));
        Response::json(&copies.collect::<Vec<_>>())
    })
}
