//! Decides who may read a sandbox, and which agent has it. Neither needs the master's memory of the task.

use std::net::SocketAddr;
use std::sync::Arc;

use daemon::refusal;
use files::sandboxes::{STATE_HEADER, SandboxState};
use http::{HeaderName, StatusCode};
use master_core::Snapshot;
use model::acls::{Acls, Action, Owner, Unauthorized};
use model::agent_name::address_in_id;
use model::ids::{AgentId, FrameworkId};
use runtime::http::Response;
use webui::format::utc;

use super::{header, unauthorized};

const ACTION: Action = Action::AccessSandboxes;

/// The part of a request's authorization that waits for the agent's response.
pub(super) enum Access {
    Granted,
    /// The master has forgotten the executor, so the agent must name the owner.
    ByOwner {
        acls: Arc<Acls>,
        principal: Option<String>,
        /// The decision if the agent names none, like those of Apache Mesos and of earlier releases.
        fallback: Result<(), Box<Unauthorized>>,
    },
}

impl Access {
    /// Decides about a path as far as the master can.
    pub(super) fn to(
        snapshot: &Snapshot,
        principal: Option<&str>,
        path: &str,
    ) -> Result<Self, Unauthorized> {
        let acls = &snapshot.acls;
        let after = |name: &str| path.split('/').skip_while(|part| *part != name).nth(1);
        let Some((id, executor)) = after("frameworks")
            .map(FrameworkId::from)
            .zip(after("executors"))
        else {
            return acls
                .authorize_unknown(principal, ACTION)
                .map(|()| Self::Granted);
        };
        if let Some(owner) = owner(snapshot, &id, executor) {
            return acls
                .authorize_owned(principal, ACTION, owner)
                .map(|()| Self::Granted);
        }
        let fallback = match snapshot.all_frameworks().find(|it| *it.id() == id) {
            Some(framework) => acls.authorize(principal, ACTION, Some(&framework.info().user)),
            None => acls.authorize_unknown(principal, ACTION),
        };
        Ok(Self::ByOwner {
            acls: Arc::clone(acls),
            principal: principal.map(str::to_owned),
            fallback: fallback.map_err(Box::new),
        })
    }

    /// Returns an agent's response if the client may have it, and else the response to send instead.
    pub(super) fn check<B>(
        self,
        response: http::Response<B>,
    ) -> Result<http::Response<B>, Box<Response>> {
        if response.status() == StatusCode::UNAUTHORIZED {
            return Err(unauthorized().into());
        }
        let state = header(&response, HeaderName::from_static(STATE_HEADER));
        let authorized = match (state.and_then(SandboxState::from_header), self) {
            (Some(SandboxState::Removed(seconds)), _) => {
                let text = format!(
                    "The sandbox was removed at {}. Its agent keeps output for --gc_delay, or less if the disk fills up.\n",
                    utc(seconds as f64)
                );
                return Err(Response::text(410, text).into());
            }
            (_, Self::Granted) => Ok(()),
            (Some(SandboxState::Missing), _) => return Err(Response::text(404, "").into()),
            (
                Some(SandboxState::Present(owner)),
                Self::ByOwner {
                    acls, principal, ..
                },
            ) => acls.authorize_owned(principal.as_deref(), ACTION, owner.as_owner()),
            (None, Self::ByOwner { fallback, .. }) => fallback.map_err(|error| *error),
        };
        authorized.map_err(|error| refusal(&error))?;
        Ok(response)
    }
}

/// Returns the owner of an executor, if the master knows the executor or one of its tasks.
fn owner<'a>(snapshot: &'a Snapshot, framework: &FrameworkId, executor: &str) -> Option<Owner<'a>> {
    let framework = snapshot.all_frameworks().find(|it| it.id() == framework)?;
    // A task without an executor of its own has one with the task's ID. That of a group has the user of its tasks.
    let mut tasks = framework.all_tasks();
    let task =
        tasks.find(|task| task.executor().map_or(task.id().as_str(), |it| it.as_str()) == executor);
    let custom = framework.executors().values();
    let mut custom = custom.filter(|it| it.id().as_str() == executor);
    let command = custom.next().and_then(|it| it.info().command.as_ref());
    let of_task = task.map(|it| it.owner(framework.info()));
    let user = command.and_then(|command| command.user.as_deref());
    Some(Owner {
        user: user.or(of_task.map(|it| it.user))?,
        role: of_task.and_then(|it| it.role),
    })
}

/// Returns the address of the agent with an ID's sandboxes. That agent may have got a new ID since.
pub(super) fn locate(
    snapshot: &Snapshot,
    id: &AgentId,
    path: &str,
) -> Result<SocketAddr, Box<Response>> {
    let agents = &snapshot.agents;
    let last_address = agents.last_seen(id).and_then(|it| it.address);
    let successor = || {
        let ip = address_in_id(id.as_str());
        let mut all = agents.registered().values().map(|it| it.pid().address);
        all.find(|it| last_address.map_or(Some(it.ip()) == ip, |last| last == *it))
    };
    // A sandbox's path is unique, so a cluster's only agent can be asked for one under an ID that nobody remembers.
    let only_agent = || {
        let is_forgotten = agents.last_seen(id).is_none()
            && !agents.recovered().contains_key(id)
            && !agents.unreachable().contains_key(id)
            && !agents.gone().contains_key(id);
        let is_only = agents.registered().len() == 1;
        let agent = agents.registered().values().next()?;
        (is_forgotten && is_only && path.starts_with("/frameworks/")).then(|| agent.pid().address)
    };
    let current = agents.get(id).map(|agent| agent.pid().address);
    let found = current.or_else(successor).or_else(only_agent);
    found.ok_or_else(|| {
        Box::new(match agents.gone().get(id) {
            Some(since) => {
                let time = utc(since.seconds());
                Response::text(
                    410,
                    format!(
                        "The sandbox was removed with its agent, which is gone since {time}.\n"
                    ),
                )
            }
            None => Response::text(
                404,
                format!("Agent '{id}' is not registered, so its files can't be read.\n"),
            ),
        })
    })
}
