//! `/v2/deployments` and `/v2/queue`.

use runtime::http::Response;
use scheduler_core::request::Request;
use scheduler_formats::marathon;
use serde_json::{Value, json};

use super::deployed;
use crate::call::{Call, Handled, name, ok};
use crate::submission::Reply;

pub(crate) fn serve(call: &Call<'_>, path: &[&str]) -> Handled {
    match (call.method(), path) {
        ("GET", []) => {
            let deployments = call.state.deployments.values();
            ok(&Value::from_iter(
                deployments.map(|it| marathon::deployment(it, call.state)),
            ))
        }
        ("DELETE", [id]) => {
            let revert = !call.flag("force", false)?;
            let request = Request::CancelDeployment {
                id: (*id).into(),
                revert,
            };
            Ok(match revert {
                true => deployed(200, request),
                false => Reply::after(request, |_, _| Response::empty(202)),
            })
        }
        _ => call.unknown(),
    }
}

pub(crate) fn queue(call: &Call<'_>, path: &[&str]) -> Handled {
    match (call.method(), path) {
        ("GET", []) => {
            let items = call
                .state
                .services()
                .filter_map(|it| marathon::queue_item(it, call.now));
            ok(&json!({"queue": Value::from_iter(items)}))
        }
        ("DELETE", [id @ .., "delay"]) => Ok(Reply::empty_after(Request::ResetDelay(name(id)?))),
        _ => call.unknown(),
    }
}
