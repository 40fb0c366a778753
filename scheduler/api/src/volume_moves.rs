//! `/v1/volumes/ID/move`: the steps by which `mesos volumes move` takes an instance to another agent.

use runtime::http::Response;
use scheduler_core::request::{MoveStep, Request};
use scheduler_core::{MoveId, VolumeId};
use scheduler_formats::status::MoveStatus;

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
