//! A request with the snapshot that it is answered from.

use std::cell::RefCell;
use std::str::FromStr;

use client::scheduler::RefusalCode;
use extensions::team_usage::UsageTable;
use model::AgentId;
use model::agent_name::{self, AgentNames};
use runtime::http::{Request, Response};
use runtime_core::percent;
use scheduler_core::access::Rights;
use scheduler_core::backend::Backend;
use scheduler_core::request::{self, Change};
use scheduler_core::state::{State, Workload};
use scheduler_core::{Name, Timestamp, Version, teams};
use scheduler_formats::{Document, Finding, Settings};
use serde::Serialize;
use serde_json::Value;

use crate::error::Error;
use crate::submission::{LeaderMailbox, Reply};

/// The result of a route's handler.
pub(crate) type Handled = Result<Reply, Error>;

pub(crate) struct Call<'a> {
    pub(crate) request: &'a Request,
    pub(crate) backend: &'a dyn Backend,
    pub(crate) leader: &'a LeaderMailbox,
    /// The part of the state that the client may see.
    pub(crate) state: &'a State,
    pub(crate) rights: &'a Rights,
    pub(crate) now: Timestamp,
    /// The warnings about the body's syntax, once it is parsed.
    pub(crate) warnings: RefCell<Vec<Finding>>,
}

impl Call<'_> {
    /// Returns the method's name. `HEAD` counts as `GET`.
    pub(crate) fn method(&self) -> &str {
        match self.request.method().name() {
            "HEAD" => "GET",
            name => name,
        }
    }

    /// Parses a query parameter. An empty one counts as missing.
    pub(crate) fn parameter<T: FromStr>(&self, name: &str) -> Result<Option<T>, Error> {
        let text = self.request.query(name).filter(|it| !it.is_empty());
        let wrong = |text| Error::new(400, format!("'{text}' is not a valid value of '{name}'"));
        text.map(|text| text.parse().map_err(|_| wrong(text)))
            .transpose()
    }

    /// Parses the parameter `version`, which is the number or the time of one of a workload's versions.
    pub(crate) fn version(&self, workload: &Workload) -> Result<Option<Version>, Error> {
        let Ok(Some(number)) = self.parameter::<u32>("version") else {
            return self.parameter("version");
        };
        let mut versions = workload.numbered_versions();
        let (name, latest) = (
            &workload.name,
            workload.numbered_versions().last().map_or(0, |it| it.0),
        );
        let unknown = || {
            Error::new(
                404,
                format!("'{name}' has no version {number}. The latest is {latest}"),
            )
        };
        Ok(Some(
            versions.find(|it| it.0 == number).ok_or_else(unknown)?.1,
        ))
    }

    /// Reads a boolean parameter. Python's clients send `False`.
    pub(crate) fn flag(&self, name: &str, default: bool) -> Result<bool, Error> {
        match self.request.query(name).map(str::to_lowercase).as_deref() {
            None | Some("" | "none") => Ok(default),
            Some("true") => Ok(true),
            Some("false") => Ok(false),
            Some(_) => Err(Error::new(400, format!("'{name}' must be true or false"))),
        }
    }

    /// Parses the body, which is JSON or YAML.
    pub(crate) fn body(&self) -> Result<Value, Error> {
        let document = Document::parse(self.request.body())
            .map_err(|error| Error::new(400, format!("Invalid body, {error}")))?;
        self.warnings.replace(document.warnings);
        Ok(document.value)
    }

    /// Refuses a client that may not operate the whole scheduler. Any other sees all of the state.
    pub(crate) fn require_operator(&self) -> Result<(), Error> {
        (self.rights.operate()).map_err(|refusal| Error::refused(refusal, None))
    }

    /// Returns the ID of the agent with this name. The state has only the agents of its tasks, and
    /// not their addresses. Any other name is taken for an ID. Only operators may ask about agents, since
    /// one with hidden tasks would seem empty.
    pub(crate) fn agent(&self, name: &str) -> Result<AgentId, Error> {
        self.require_operator()?;
        let tasks = self.state.workloads.values().flat_map(|it| it.tasks());
        let agents = tasks.flat_map(|it| {
            let name = it
                .agent
                .attributes
                .get(extensions::machine_names::ATTRIBUTE);
            [&it.agent.host]
                .into_iter()
                .chain(name)
                .map(|hostname| AgentNames {
                    id: it.agent.id.as_str(),
                    hostname,
                    ip: None,
                })
        });
        let found =
            agent_name::find(name, agents).map_err(|error| Error::new(400, error.to_string()))?;
        Ok(found.unwrap_or_else(|| name.into()))
    }

    /// Returns the table of the teams that the client may see.
    pub(crate) fn teams(&self) -> UsageTable {
        let mut table = UsageTable::clone(&self.backend.teams());
        table.retain(|team, _| team.parse().is_ok_and(|it| self.rights.may_view(&it)));
        teams::with_definitions(&table, self.state)
    }

    /// Returns the settings with which definitions are read.
    pub(crate) fn settings(&self) -> Settings {
        let default_network = Some(self.backend.info().default_network);
        Settings {
            default_network,
            state: self.state.clone(),
        }
    }

    /// Reads the parameter `pull`: `true`, or any number of `/NAME` for only the tags of those definitions.
    pub(crate) fn pulls(&self, changes: &[Change]) -> Result<Vec<Change>, Error> {
        let values = parameters(self.request, "pull");
        let names: Vec<_> = values
            .iter()
            .filter_map(|value| value.strip_prefix('/'))
            .collect();
        if names.is_empty() {
            return Ok(self
                .flag("pull", false)?
                .then_some(Change::PullImages)
                .into_iter()
                .collect());
        }
        let pull = |wanted: &str| {
            let tag = changes.iter().find_map(|change| match change {
                Change::Put { name, spec, .. } if name.as_str() == wanted => spec.task.image(),
                _ => None,
            });
            let unknown = || {
                Error::new(
                    422,
                    format!("The request has no '{wanted}' with an image to pull"),
                )
            };
            Ok(Change::PullTag(tag.ok_or_else(unknown)?.to_owned()))
        };
        names.into_iter().map(pull).collect()
    }

    /// Returns the request that makes these changes, with the caller's `force`.
    pub(crate) fn deploy(&self, mut changes: Vec<Change>) -> Result<request::Request, Error> {
        changes.extend(self.pulls(&changes)?);
        let force = self.flag("force", false)?;
        Ok(request::Request::Deploy {
            changes,
            force,
            dry_run: self.flag("dryRun", false)?,
        })
    }

    /// Refuses `dryRun=true` for a request that would be carried out anyway.
    pub(crate) fn check_dry_run(&self, reply: Reply) -> Handled {
        match reply.always_acts() && self.flag("dryRun", false)? {
            true => Err(Error::new(
                400,
                "'dryRun' works only for changes of definitions",
            )),
            false => Ok(reply),
        }
    }

    /// Refuses a method or path that a route doesn't have.
    pub(crate) fn unknown(&self) -> Handled {
        Err(self.unsupported())
    }

    /// Returns the error for such a request.
    pub(crate) fn unsupported(&self) -> Error {
        let (method, path) = (self.method(), self.request.path());
        let status = if method == "GET" { 404 } else { 405 };
        Error::new(
            status,
            format!("{method} /{path} is not supported: see /help"),
        )
        .with_code(RefusalCode::Unsupported)
    }
}

/// Returns all values of a query parameter that may repeat.
pub(crate) fn parameters(request: &Request, name: &str) -> Vec<String> {
    let query = request.target().split_once('?').unwrap_or_default().1;
    let values = query
        .split('&')
        .filter_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
    values
        .filter_map(|value| Some(percent::decode(value).ok()?.into_owned()))
        .collect()
}

/// Parses the segments of a path as a name.
pub(crate) fn name(segments: &[&str]) -> Result<Name, Error> {
    let name = segments.join("/").parse::<Name>();
    name.map_err(|error| Error::new(400, error.to_string()))
}

/// Answers at once, with JSON.
pub(crate) fn ok(value: &impl Serialize) -> Handled {
    Ok(Reply::Now(Response::json(value)))
}
