//! Authorization of HTTP clients, by the flags `--acls` and `--firewall_rules`.

mod listed;

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::flags::{Flag, FlagError, Flags, Program};
use arc_swap::ArcSwap;
use model::acls::{Acls, Action, Checker, Unauthorized};
use runtime::Node;
use runtime::http::Response;
use serde::Deserialize;
use thiserror::Error;
use tracing::warn;

use super::reload::reload;
use super::roles::{REVOKED_FLAG, ROLES_FLAG};
use super::unimplemented::{ONLY_LOCAL, missing_protection};
use super::{Authentication, CredentialsFile, reload_flags};

/// The flags of all daemons.
pub const AUTHORIZATION: &[Flag] = &[
    Flag::json(
        "acls",
        "Access control rules, as JSON or the path of a JSON file. The file is\n\
         reloaded when it changes.",
    ),
    Flag::json(
        "team_acls",
        "Further rules, which come before those of --acls. `mesos teams` writes them.",
    ),
    Flag::bool(
        "close_unlisted_endpoints",
        "Require a rule of get_endpoints for all endpoints that apply no other rule,\n\
         such as /__trace__. Otherwise every login may use them.",
    )
    .default("false"),
    ROLES_FLAG,
    REVOKED_FLAG,
    missing_protection("authorizers", ONLY_LOCAL).default("local"),
    Flag::json(
        "firewall_rules",
        "Endpoints to disable. They respond with 403. JSON such as\n\
         {\"disabled_endpoints\": {\"paths\": [\"/logging/toggle\"]}}.",
    ),
];

/// The reason why authorization can't be set up.
#[derive(Debug, Error)]
pub enum AuthorizationError {
    /// A flag is invalid.
    #[error(transparent)]
    Flag(#[from] FlagError),
}

/// Decides what HTTP clients may do. Clones share the rules, which may change while the daemon runs.
#[derive(Debug, Clone, Default)]
pub struct Authorization {
    acls: Arc<ArcSwap<Acls>>,
    disabled: Arc<BTreeSet<String>>,
    closes_unlisted: bool,
    /// The logins that the daemon knows, if it has any.
    logins: Option<(Checker, CredentialsFile)>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct FirewallRules {
    #[serde(default)]
    disabled_endpoints: DisabledEndpoints,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct DisabledEndpoints {
    #[serde(default)]
    paths: BTreeSet<String>,
}

impl Authorization {
    /// Reads the flags.
    ///
    /// # Errors
    ///
    /// Fails if they are invalid.
    pub fn read(flags: &Flags) -> Result<Self, AuthorizationError> {
        let rules: Option<FirewallRules> = flags.read_json("firewall_rules")?;
        let paths = rules.unwrap_or_default().disabled_endpoints.paths;
        let absolute = |path: &String| format!("/{}", path.trim_matches('/'));
        let acls = read_acls(flags)?;
        Ok(Self {
            logins: None,
            closes_unlisted: flags.get("close_unlisted_endpoints")?,
            acls: Arc::new(ArcSwap::from_pointee(acls)),
            disabled: Arc::new(paths.iter().map(absolute).collect()),
        })
    }

    /// Warns of rules without effect, now and after each change. Their principals should have a login.
    pub(super) fn review(mut self, authentication: &Authentication) -> Self {
        let credentials = authentication.credentials().cloned();
        self.logins = credentials.map(|it| (authentication.checker(), it));
        self.warn_of_doubts(&self.acls());
        self
    }

    fn warn_of_doubts(&self, acls: &Acls) {
        for key in acls.ignored_keys() {
            warn!("ignoring '{key}' in --acls, as Apache Mesos does: there is no such key");
        }
        for doubt in acls.doubts() {
            warn!("--acls: {doubt}");
        }
        if let Some((checker, file)) = &self.logins {
            for principal in acls
                .principals(*checker)
                .into_iter()
                .filter(|it| !file.current().has(it))
            {
                let principal = principal.escape_debug();
                warn!(
                    "--acls names the principal '{principal}', which is not in this daemon's credentials"
                );
            }
        }
    }

    /// Returns the present rules.
    pub fn acls(&self) -> Arc<Acls> {
        self.acls.load_full()
    }

    /// Decides whether a principal may do something.
    ///
    /// # Errors
    ///
    /// Returns the refusal.
    pub fn authorize(
        &self,
        principal: Option<&str>,
        action: Action,
        object: Option<&str>,
    ) -> Result<(), Response> {
        let authorized = self.acls.load().authorize(principal, action, object);
        authorized.map_err(|error| refusal(&error))
    }

    /// Decides whether a principal may use an endpoint, such as `/metrics/snapshot`.
    pub(super) fn authorize_endpoint(
        &self,
        principal: Option<&str>,
        endpoint: &str,
    ) -> Result<(), Response> {
        // Rules name the endpoints of a daemon without its actor.
        let actors = ["/master", "/slave(1)", "/mesos-scheduler"].iter();
        let path = actors
            .filter_map(|actor| endpoint.strip_prefix(actor))
            .next();
        let path = path.unwrap_or(endpoint);
        // Rules that were written for Apache Mesos name only the older endpoints with the same data.
        let older: &[&str] = match path {
            "/metrics" => &["/metrics/snapshot"],
            "" if endpoint == "/slave(1)" => &["/slave(1)/state", "/state"],
            _ if path.starts_with("/__actors__") || path == "/executor-actors" => {
                &["/__actors__", "/__processes__", "/__trace__"]
            }
            _ => &[],
        };
        let is_hidden = older.iter().any(|it| self.disabled.contains(*it));
        if is_hidden || self.disabled.contains(endpoint) || self.disabled.contains(path) {
            let text = format!("Endpoint '{path}' is disabled by --firewall_rules\n");
            return Err(Response::text(403, text));
        }
        if self.closes_unlisted && self.reads_only_metrics(principal) {
            return if path.starts_with("/metrics") {
                Ok(())
            } else {
                Err(Response::text(403, "This login reads only /metrics.\n"))
            };
        }
        let (action, object) = match path {
            "/flags" => (Action::ViewFlags, None),
            "/containers" | "/files/debug" | "/logging/toggle" | "/monitor/statistics" => {
                (Action::GetEndpoints, Some(path))
            }
            "/__actors__" | "/__actors__/data" => (Action::GetEndpoints, Some("/__actors__")),
            "/__actors__/traces" => {
                // Traces name the tasks of all users.
                let acls = self.acls.load();
                let sees_tasks = acls.authorize_unknown(principal, Action::ViewTasks);
                sees_tasks.map_err(|error| refusal(&error))?;
                (Action::GetEndpoints, Some("/__actors__"))
            }
            _ if path.starts_with("/metrics") => (Action::GetEndpoints, Some("/metrics/snapshot")),
            _ => match self.closes_unlisted.then(|| listed::right(path)).flatten() {
                Some(right) => right,
                None => return Ok(()),
            },
        };
        self.authorize(principal, action, object)
    }

    /// Returns whether the rules name `/metrics` for a principal, and deny it the wider `/metrics/snapshot`.
    fn reads_only_metrics(&self, principal: Option<&str>) -> bool {
        let acls = self.acls.load();
        let wider = Some("/metrics/snapshot");
        acls.lists(principal, Action::GetEndpoints, "/metrics")
            && acls
                .authorize(principal, Action::GetEndpoints, wider)
                .is_err()
    }

    /// Reads the ACLs again whenever they have changed, and passes them to `changed`. Never returns.
    pub async fn watch(self, program: &Program, node: Node, changed: impl Fn(Arc<Acls>)) {
        let read = || read_acls(&reload_flags(program)?);
        let changed = |acls: Arc<Acls>| {
            self.warn_of_doubts(&acls);
            changed(acls);
        };
        reload("acls", &self.acls, node, read, changed).await;
    }
}

/// Returns the response to a client that may not do something, and logs it.
pub fn refusal(error: &Unauthorized) -> Response {
    warn!("audit: {error}");
    Response::text(403, format!("{error:#}\n"))
}

fn read_acls(flags: &Flags) -> Result<Acls, FlagError> {
    let mut acls: Acls = flags.read_json("acls")?.unwrap_or_default();
    acls.prepend(flags.read_json("team_acls")?.unwrap_or_default());
    Ok(acls)
}

#[cfg(test)]
mod tests {
    use crate::flags::Loaded;

    use super::*;

    fn authorization(arguments: &[&str]) -> Result<Authorization, AuthorizationError> {
        const PROGRAM: Program = Program {
            name: "test",
            version: "",
            environment_prefix: "MESOS_",
            arguments: "",
            flags: &[AUTHORIZATION],
        };
        let arguments = arguments.iter().map(|text| (*text).to_owned());
        match PROGRAM.load(arguments, []).unwrap() {
            Loaded::Run(flags) => Authorization::read(&flags),
            Loaded::Print(text) => panic!("{text}"),
        }
    }

    #[test]
    fn endpoints_can_be_restricted_and_disabled() {
        let acls = r#"--acls={"get_endpoints": [
            {"principals": {"type": "NONE"}, "paths": {"values": ["/metrics/snapshot"]}}
        ], "view_flags": [{"principals": {"type": "NONE"}, "flags": {"type": "ANY"}}]}"#;
        let rules = r#"--firewall_rules={"disabled_endpoints": {"paths": ["state/"]}}"#;
        let authorization = authorization(&[acls, rules]).unwrap();
        let status = |endpoint| {
            let authorized = authorization.authorize_endpoint(Some("a"), endpoint);
            authorized.err().map(|response| response.status)
        };
        for refused in [
            "/metrics/snapshot",
            "/master/flags",
            "/mesos-scheduler/flags",
            "/master/state",
            "/slave(1)/state",
        ] {
            assert_eq!(status(refused), Some(403), "{refused}");
        }
        assert_eq!(status("/master/tasks"), None);
        assert_eq!(status("/logging/toggle"), None);
    }

    #[test]
    fn only_the_flag_closes_what_is_not_listed() {
        for closes in [false, true] {
            let flag = format!("--close_unlisted_endpoints={closes}");
            let authorization = authorization(&[r#"--acls={"permissive": false}"#, &flag]).unwrap();
            let is_closed = |endpoint| {
                authorization
                    .authorize_endpoint(Some("a"), endpoint)
                    .is_err()
            };
            assert_eq!(
                ["/__trace__", "/master/new", "/master/state"].map(is_closed),
                [closes, closes, false]
            );
        }
    }

    #[test]
    fn invalid_flags_are_refused() {
        for (flag, reason) in [
            ("--acls={\"run_task\": [{}]}", "--acls: there is no action"),
            (
                "--firewall_rules={\"paths\": []}",
                "--firewall_rules: paths: unknown field",
            ),
        ] {
            let error = authorization(&[flag]).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
    }
}
