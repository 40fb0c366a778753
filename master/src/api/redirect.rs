//! Redirects from masters that don't lead to the one that does.

use client::detector::{LEADER_ID_HEADER, MASTER_ID_HEADER};
use messages::v1::MasterInfo;
use runtime::http::Response;

use crate::election::Leader;

/// Paths that concern this process rather than the cluster. Every master answers them itself.
const LOCAL_PATHS: [&str; 12] = [
    "__actors__",
    "__dropped__",
    "__peers__",
    "__processes__",
    "__trace__",
    "flags",
    "health",
    "knock",
    "logging",
    "metrics",
    "system",
    "version",
];

/// Returns the response of the master `own` to a request if it doesn't lead: a redirect, or an error if
/// no master leads. Returns `None` if this master has to handle the request.
pub(crate) fn to_leader(leader: &Leader, own: &MasterInfo, target: &str) -> Option<Response> {
    let (path, _) = target.split_once('?').unwrap_or((target, ""));
    let path = path.trim_matches('/');
    let path = path.strip_prefix("master/").unwrap_or(path);
    let first = path.split('/').next().unwrap_or_default();
    if LOCAL_PATHS.contains(&first) {
        return None;
    }
    let leader = leader.load();
    // A former process at this address may still count as the leader.
    let is_former = |leader: &&MasterInfo| leader.id != own.id && leader.pid() == own.pid();
    let Some(leader) = leader.as_deref().filter(|it| !is_former(it)) else {
        return Some(
            Response::text(
                503,
                "No master leads at the moment. This one waits for the election; its log tells \
                 more.\n",
            )
            .with("Retry-After", "1")
            .with(MASTER_ID_HEADER, &own.id),
        );
    };
    if leader.id == own.id {
        return None;
    }
    Some(match path {
        "redirect" => name_leader(leader, own),
        // These would redirect forever.
        _ if first == "redirect" => Response::not_found(),
        _ => redirect(leader, target),
    })
}

/// Returns the response of the master `own` to `/redirect`. The IDs tell clients with a list of masters whether it leads.
pub(super) fn name_leader(leader: &MasterInfo, own: &MasterInfo) -> Response {
    redirect(leader, "")
        .with(MASTER_ID_HEADER, &own.id)
        .with(LEADER_ID_HEADER, &leader.id)
}

/// Returns a redirect to a path of the leading master.
fn redirect(leader: &MasterInfo, target: &str) -> Response {
    Response::empty(307).with("Location", format!("//{}{target}", authority(leader)))
}

/// Returns the `host:port` at which clients reach a master.
pub(super) fn authority(master: &MasterInfo) -> String {
    let ip = master
        .address
        .as_ref()
        .and_then(|address| address.ip.as_deref());
    let hostname = master.hostname.as_deref().filter(|name| !name.is_empty());
    let mut host = hostname.or(ip).unwrap_or_default().to_owned();
    if host.contains(':') {
        host = format!("[{host}]");
    }
    format!("{host}:{}", master.port)
}

#[cfg(test)]
mod tests {
    use arc_swap::ArcSwapOption;

    use super::*;

    fn master(id: &str) -> MasterInfo {
        MasterInfo {
            id: id.to_owned(),
            port: 5050,
            hostname: Some("host".to_owned()),
            pid: Some(format!("master@{id}:5050")),
            ..MasterInfo::default()
        }
    }

    /// Returns the status and location of the response of the master `own`.
    fn response(leader: Option<&str>, target: &str) -> Option<(u16, Option<String>)> {
        let leader = Leader::new(ArcSwapOption::from_pointee(leader.map(master)));
        let response = to_leader(&leader, &master("own"), target)?;
        let location = response
            .headers
            .iter()
            .find(|(name, _)| *name == "Location");
        Some((response.status, location.map(|(_, value)| value.clone())))
    }

    #[test]
    fn requests_for_the_cluster_lead_to_the_leader() {
        for (target, path) in [
            ("/", "/"),
            ("/master/state?jsonp=x", "/master/state?jsonp=x"),
            ("/api/v1/scheduler", "/api/v1/scheduler"),
            ("/redirect", ""),
            ("/master/redirect", ""),
        ] {
            let location = Some(format!("//host:5050{path}"));
            assert_eq!(response(Some("other"), target), Some((307, location)));
            assert_eq!(response(None, target), Some((503, None)));
            assert_eq!(response(Some("own"), target), None);
        }
        assert_eq!(response(Some("other"), "/redirect/x"), Some((404, None)));
    }

    #[test]
    fn a_master_never_redirects_to_itself() {
        let former = MasterInfo {
            id: "former".to_owned(),
            ..master("own")
        };
        let leader = Leader::new(ArcSwapOption::from_pointee(Some(former)));
        let response = to_leader(&leader, &master("own"), "/state").unwrap();
        assert_eq!(response.status, 503);
    }

    #[test]
    fn requests_for_the_process_are_not_redirected() {
        for target in [
            "/health",
            "/master/flags",
            "/metrics/snapshot",
            "/version?x",
        ] {
            assert_eq!(response(Some("other"), target), None, "{target}");
            assert_eq!(response(None, target), None, "{target}");
        }
    }
}
