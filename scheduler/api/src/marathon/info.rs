//! `/ping`, `/v2/info`, `/v2/plugins` and `/v2/leader`.

use runtime::http::Response;
use scheduler_core::request::Accepted;
use serde_json::json;

use crate::audit::Entry;
use crate::call::{Call, Handled, ok};
use crate::error::Error;
use crate::submission::{Abdicate, Reply};

/// The version of Marathon whose API this is. Clients choose their requests by it.
const MARATHON_VERSION: &str = "1.11.0";

pub(crate) fn ping(call: &Call<'_>, _: &[&str]) -> Handled {
    match call.request.header("accept") == Some("application/json") {
        true => ok(&"pong"),
        false => Ok(Reply::Now(Response::text(200, "pong"))),
    }
}

pub(crate) fn info(call: &Call<'_>, path: &[&str]) -> Handled {
    if call.method() != "GET" || !path.is_empty() {
        return call.unknown();
    }
    let info = call.backend.info();
    let (host, port) = info.leader.rsplit_once(':').unwrap_or_default();
    ok(&json!({
        "name": info.name,
        "version": MARATHON_VERSION,
        "buildref": concat!("mesos-scheduler ", env!("CARGO_PKG_VERSION")),
        "elected": true,
        "leader": info.leader,
        "frameworkId": call.state.framework_id,
        "marathon_config": {
            "checkpoint": true,
            "failover_timeout": info.failover_seconds,
            "features": ["secrets"],
            "framework_name": info.name,
            "ha": info.zk.is_some(),
            "hostname": host,
            "master": info.master,
            "mesos_leader_ui_url": info.master_url,
            "mesos_role": info.role,
            "mesos_user": info.user,
        },
        "zookeeper_config": {"zk": info.zk},
        "http_config": {"http_port": port.parse::<u16>().ok()},
    }))
}

pub(crate) fn plugins(call: &Call<'_>, path: &[&str]) -> Handled {
    match (call.method(), path) {
        ("GET", []) => ok(&json!({"plugins": []})),
        _ => call.unknown(),
    }
}

pub(crate) fn leader(call: &Call<'_>, path: &[&str]) -> Handled {
    match (call.method(), path) {
        ("GET", []) => ok(&json!({"leader": call.backend.info().leader})),
        ("DELETE", []) if call.backend.info().zk.is_none() => Err(Error::new(
            409,
            "This scheduler has no --zk, so no other could take over",
        )),
        ("DELETE", []) => {
            call.require_operator()?;
            Entry::new(call.request).accepted(&Accepted::default());
            call.leader.send(Abdicate);
            ok(&json!({"message": "Leadership abdicated"}))
        }
        _ => call.unknown(),
    }
}
