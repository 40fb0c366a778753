//! Errors, in the forms of our own API, Marathon and Chronos.

use client::scheduler::RefusalCode;
use runtime::http::Response;
use scheduler_core::request::Refusal;
use scheduler_core::{DeploymentId, Name};
use scheduler_formats::{Finding, Origins};
use serde_json::{Value, json};

/// The form of errors.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// Marathon's form with further keys, on which Marathon's clients would fail.
    Native,
    Marathon,
    Chronos,
}

pub(crate) struct Error {
    pub(crate) status: u16,
    pub(crate) message: String,
    pub(crate) code: RefusalCode,
    /// The service or job that is refused.
    workload: Option<Name>,
    /// The place in the request that is refused, besides the wrong fields.
    path: Option<String>,
    /// The wrong fields.
    details: Vec<Finding>,
    /// The deployments that are in the way.
    deployments: Vec<DeploymentId>,
}

impl Error {
    pub(crate) fn new(status: u16, message: impl Into<String>) -> Self {
        Self {
            status,
            message: message.into(),
            code: match status {
                400 | 422 => RefusalCode::Invalid,
                403 => RefusalCode::Forbidden,
                404 => RefusalCode::NotFound,
                409 => RefusalCode::Conflict,
                503 => RefusalCode::Unavailable,
                _ => RefusalCode::Other,
            },
            workload: None,
            path: None,
            details: Vec::new(),
            deployments: Vec::new(),
        }
    }

    pub(crate) fn with_code(self, code: RefusalCode) -> Self {
        Self { code, ..self }
    }

    pub(crate) fn about(self, workload: &Name) -> Self {
        Self {
            workload: Some(workload.clone()),
            ..self
        }
    }

    /// Changes all its sentences.
    pub(crate) fn reword(&mut self, change: impl Fn(&str) -> String) {
        let details = self.details.iter_mut().map(|it| &mut it.message);
        for text in details.chain([&mut self.message]) {
            *text = change(text);
        }
    }

    /// Returns the error for one wrong field.
    pub(crate) fn field(path: &str, message: &str) -> Self {
        vec![Finding {
            path: path.to_owned(),
            message: message.to_owned(),
        }]
        .into()
    }

    /// Moves the paths of the wrong fields into an item of a list.
    pub(crate) fn in_item(mut self, index: usize) -> Self {
        for detail in &mut self.details {
            detail.path.insert_str(0, &format!("({index})"));
        }
        self
    }

    /// Converts a refusal. `origins` are those of the definition that it is about, if there is one.
    pub(crate) fn refused(refusal: Refusal, origins: Option<&Origins>) -> Self {
        let error = |status| Self::new(status, refusal.to_string());
        let converted = match &refusal {
            Refusal::About { path, reason, .. } => Self {
                path: origins.map(|it| it.path_of(path)),
                ..Self::refused(Refusal::clone(reason), None)
            },
            Refusal::Invalid { problems, .. } => match origins {
                Some(origins) => {
                    Vec::from_iter(problems.iter().map(|it| origins.locate(it))).into()
                }
                None => error(422),
            },
            Refusal::UnknownWorkload(_)
            | Refusal::UnknownVersion(_)
            | Refusal::UnknownDeployment(_)
            | Refusal::UnknownTask(_)
            | Refusal::UnknownVolume(_)
            | Refusal::UnknownSecret(_) => error(404),
            Refusal::Conflict(_) | Refusal::SecretInUse { .. } => error(409),
            Refusal::Exists(_) => error(409).with_code(RefusalCode::Exists),
            Refusal::Stale(_) => error(409).with_code(RefusalCode::Stale),
            Refusal::Locked(ids) => Self {
                deployments: ids.clone(),
                ..error(409).with_code(RefusalCode::Locked)
            },
            Refusal::Forbidden(_) => error(403),
            Refusal::Limit(_) => error(403).with_code(RefusalCode::Limit),
            Refusal::Unavailable(_) => error(503),
        };
        Self {
            workload: refusal.workload().cloned(),
            ..converted
        }
    }

    pub(crate) fn response(self, dialect: Dialect) -> Response {
        let mut body = serde_json::Map::new();
        let (mut status, mut message) = (self.status, self.message);
        if !self.details.is_empty() {
            let path = |it: &Finding| format!("/{}", it.path.trim_start_matches('/'));
            let detail = |it: &Finding| json!({"path": path(it), "errors": [it.message]});
            body.insert("details".into(), self.details.iter().map(detail).collect());
        }
        if !self.deployments.is_empty() {
            let ids = self.deployments.iter().map(|id| json!({"id": id}));
            body.insert("deployments".into(), ids.collect());
        }
        if dialect == Dialect::Native {
            body.insert("code".into(), json!(self.code));
            body.extend(self.workload.map(|it| ("workload".into(), json!(it))));
            body.extend(self.path.map(|it| ("path".into(), it.into())));
        }
        if dialect == Dialect::Chronos {
            // Chronos answers 400 for unknown and invalid jobs, and its clients show only the message.
            if matches!(status, 404 | 422) {
                status = 400;
            }
            message.extend(
                self.details
                    .iter()
                    .map(|it| format!("; {} {}", it.path, it.message)),
            );
            body.insert("status".into(), status.into());
        }
        body.insert("message".into(), message.into());
        Response {
            status,
            ..Response::json(&Value::Object(body))
        }
    }
}

impl From<Vec<Finding>> for Error {
    fn from(details: Vec<Finding>) -> Self {
        Self {
            details,
            ..Self::new(422, "Object is not valid")
        }
    }
}
