//! Responses of the v1 operator API.

mod items;
mod json;
mod protobuf;

use messages::v1::master::event::{self, Subscribed};
use messages::v1::master::response::{
    GetMaintenanceSchedule, GetMaintenanceStatus, GetMaster, GetOperations, GetQuota, GetRoles,
    GetWeights,
};
use messages::v1::master::{Event, Response, response};

use super::output::Output;
use super::{maintenance_schedule, maintenance_status, roles};
use crate::limits::HEARTBEAT_INTERVAL;
use crate::snapshot::Snapshot;

/// The encoding of a v1 message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// Mesos' JSON format.
    Json,
    /// Binary protobuf.
    Protobuf,
}

/// Writes the response to GET_STATE, GET_TASKS, GET_EXECUTORS, GET_FRAMEWORKS or GET_AGENTS.
pub async fn answer<W: Output>(snapshot: &Snapshot, kind: response::Type, form: Form, out: &mut W) {
    match form {
        Form::Json => json::answer(snapshot, kind, out).await,
        Form::Protobuf => protobuf::answer(snapshot, kind, out).await,
    }
}

/// Writes the event SUBSCRIBED, which starts an operator's event stream with the entire state.
pub async fn subscribed<W: Output>(snapshot: &Snapshot, form: Form, out: &mut W) {
    match form {
        Form::Json => json::subscribed(snapshot, out).await,
        Form::Protobuf => protobuf::subscribed(snapshot, out).await,
    }
}

/// Returns the response to GET_MASTER.
pub fn get_master(snapshot: &Snapshot) -> Response {
    let get_master = GetMaster {
        master_info: Some((*snapshot.info).clone()),
        start_time: Some(snapshot.started.seconds()),
        elected_time: snapshot.elected.map(|time| time.seconds()),
    };
    Response {
        get_master: Some(get_master),
        ..empty(response::Type::GetMaster)
    }
}

/// Returns the response to GET_ROLES.
pub fn get_roles(snapshot: &Snapshot) -> Response {
    let get_roles = GetRoles {
        roles: roles::messages(snapshot).collect(),
    };
    Response {
        get_roles: Some(get_roles),
        ..empty(response::Type::GetRoles)
    }
}

/// Returns the response to GET_WEIGHTS.
pub fn get_weights(snapshot: &Snapshot) -> Response {
    let weight_infos = roles::weights(snapshot);
    Response {
        // Apache Mesos omits the entire field if the list is empty.
        get_weights: (!weight_infos.is_empty()).then_some(GetWeights { weight_infos }),
        ..empty(response::Type::GetWeights)
    }
}

/// Returns the response to GET_QUOTA, with what a principal may see.
pub fn quota_response(snapshot: &Snapshot, principal: Option<&str>) -> Response {
    let get_quota = GetQuota {
        status: roles::quota(snapshot, principal),
    };
    Response {
        get_quota: Some(get_quota),
        ..empty(response::Type::GetQuota)
    }
}

/// Returns the response to GET_OPERATIONS, with what a principal may see.
pub fn operations_response(snapshot: &Snapshot, principal: Option<&str>) -> Response {
    let viewer = snapshot.viewer(principal);
    let operations = snapshot
        .operations
        .all()
        .filter(|it| viewer.sees_operation(it));
    let get_operations = GetOperations {
        operations: operations.map(|it| it.to_proto()).collect(),
    };
    Response {
        get_operations: Some(get_operations),
        ..empty(response::Type::GetOperations)
    }
}

/// Returns the response to GET_MAINTENANCE_STATUS, with what a principal may see.
pub fn maintenance_status_response(snapshot: &Snapshot, principal: Option<&str>) -> Response {
    let status = GetMaintenanceStatus {
        status: maintenance_status(snapshot, principal),
    };
    let kind = response::Type::GetMaintenanceStatus;
    Response {
        get_maintenance_status: Some(status),
        ..empty(kind)
    }
}

/// Returns the response to GET_MAINTENANCE_SCHEDULE, with what a principal may see.
pub fn maintenance_schedule_response(snapshot: &Snapshot, principal: Option<&str>) -> Response {
    let schedule = GetMaintenanceSchedule {
        schedule: maintenance_schedule(snapshot, principal),
    };
    let kind = response::Type::GetMaintenanceSchedule;
    Response {
        get_maintenance_schedule: Some(schedule),
        ..empty(kind)
    }
}

fn empty(kind: response::Type) -> Response {
    Response {
        r#type: Some(kind.into()),
        ..Response::default()
    }
}

fn subscribed_event(subscribed: Option<Subscribed>) -> Event {
    Event {
        r#type: Some(event::Type::Subscribed.into()),
        subscribed,
        ..Event::default()
    }
}

fn heartbeat() -> Subscribed {
    Subscribed {
        heartbeat_interval_seconds: Some(HEARTBEAT_INTERVAL.as_secs_f64()),
        ..Subscribed::default()
    }
}
