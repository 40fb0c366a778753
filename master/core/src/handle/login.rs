//! Logins by CRAM-MD5, and the admission of messages from agents and drivers.
//!
//! The core never sees a secret. It asks the actor to check a client's response.

use std::net::IpAddr;

use messages::internal::{
    AuthenticationCompletedMessage, AuthenticationErrorMessage, AuthenticationFailedMessage,
    AuthenticationMechanismsMessage, AuthenticationStepMessage,
};
use messages::protocol::{AgentToMaster, AuthenticatorToClient as Answer, ClientToAuthenticator};
use messages::v1::AgentInfo;
use model::acls::Action;
use model::agent_name::address_in_id;
use model::ids::{AgentId, FrameworkId};
use runtime_core::Pid;
use tracing::{info, warn};

use crate::connection::Connection;
use crate::effect::{DriverDetail, Effect, ToFramework};
use crate::events;
use crate::input::Input;
use crate::logins::{ClientKind, Login};
use crate::master::Master;
use crate::turn::Turn;

/// The only SASL mechanism.
const MECHANISM: &str = "CRAM-MD5";

/// Maximum length of a client's pid in bytes.
const MAX_PID_BYTES: usize = 512;

const NOT_STARTED: &str = "there was no authentication request, or it has timed out";

impl Master {
    /// Handles a step of a login.
    pub(crate) fn login(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: Pid,
        peer: Option<IpAddr>,
        message: ClientToAuthenticator,
    ) {
        self.logins.expire(turn.env.now);
        let message = match message {
            ClientToAuthenticator::Authenticate(message) => {
                self.metrics_mut().messages_authenticate += 1;
                self.start_login(turn, &from, peer, &message.pid)
            }
            ClientToAuthenticator::Start(message) => match self.logins.get(&from) {
                Some(_) if message.mechanism != MECHANISM => {
                    refusal("the only mechanism is CRAM-MD5")
                }
                Some(login) => Answer::Step(AuthenticationStepMessage {
                    data: login.challenge.clone().into_bytes().into(),
                }),
                None => refusal(NOT_STARTED),
            },
            ClientToAuthenticator::Step(message) => match self.logins.take(&from) {
                Some(login) => {
                    return turn.push(Effect::CheckSecret {
                        login: Box::new(login),
                        peer,
                        response: message.data,
                    });
                }
                None => refusal(NOT_STARTED),
            },
        };
        turn.push(Effect::Login { to: from, message });
    }

    fn start_login(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: &Pid,
        peer: Option<IpAddr>,
        client: &str,
    ) -> Answer {
        let is_plain = |pid: &str| pid.len() <= MAX_PID_BYTES && !pid.contains(char::is_control);
        if !is_plain(client) || !is_plain(&from.to_string()) {
            return refusal("the client's pid is too long, or has control characters");
        }
        // Nobody logs in for other machines. mesos-go logs in from a port of its own.
        let client = client.parse::<Pid>().ok();
        let Some(client) = client.filter(|it| it.address.ip() == from.address.ip()) else {
            return refusal("the client is not at the IP address of the sender");
        };
        let has_dropped = self.logins.start(Login {
            actor: from.clone(),
            peer: peer.unwrap_or(from.address.ip()),
            client,
            challenge: format!("<{}@mesos>", turn.env.uuid()),
            deadline: turn.env.now.saturating_add(self.config.login_timeout),
        });
        self.metrics_mut().logins_dropped += u64::from(has_dropped);
        let mechanisms = vec![MECHANISM.to_owned()];
        Answer::Mechanisms(AuthenticationMechanismsMessage { mechanisms })
    }

    /// Ends a login whose response was checked.
    pub(crate) fn secret_checked(
        &mut self,
        turn: &mut Turn<'_, '_>,
        login: Login,
        peer: Option<IpAddr>,
        principal: Result<String, String>,
    ) {
        let client = login.client;
        let message = match principal {
            Ok(principal) => {
                info!(%client, principal, "a client has logged in");
                self.logins.add_client(client.clone(), principal, peer);
                // The master forgets the login when the connection ends.
                turn.push(Effect::Link {
                    to: client,
                    reconnect: false,
                });
                Answer::Completed(AuthenticationCompletedMessage {})
            }
            Err(principal) => {
                self.metrics_mut().logins_refused += 1;
                warn!(%client, principal, "audit: refused a principal or its secret");
                Answer::Failed(AuthenticationFailedMessage {})
            }
        };
        let to = login.actor;
        turn.push(Effect::Login { to, message });
    }

    /// Decides whether a message that came from the address `peer` may be passed to
    /// [`Self::handle`], and appends the refusal if not.
    ///
    /// This is a step of its own because rate limits come between the two: a stranger must not use
    /// up those of a principal.
    pub fn admit(
        &mut self,
        mut input: Input,
        peer: Option<IpAddr>,
        effects: &mut Vec<Effect>,
    ) -> Option<Input> {
        let (from, subscribe) = match &mut input {
            Input::Agent { from, message } => {
                let is_own_message = |master: &Self, ip| master.speaks_for_itself(ip, message);
                return self
                    .admit_agent(from, peer, is_own_message)
                    .then_some(input);
            }
            Input::Reregistration { from, message } => {
                let is_own_message =
                    |master: &Self, ip| master.is_own_reregistration(ip, &message.rest.slave);
                return self
                    .admit_agent(from, peer, is_own_message)
                    .then_some(input);
            }
            Input::DriverCall { from, call, .. } => (&*from, call.subscribe.as_mut()),
            Input::DriverDeactivate { from, .. } => (&*from, None),
            _ => return Some(input),
        };
        let is_known = self.logins.confirms(from, peer, ClientKind::Framework);
        let mut is_admitted = is_known.unwrap_or(!self.config.authenticate_frameworks);
        if let Some((subscribe, own)) = subscribe.zip(self.logins.principal(from)) {
            // Set if it is missing, so that no other principal can take the framework over.
            let named = &mut subscribe.framework_info.principal;
            is_admitted &= named.get_or_insert_with(|| own.to_owned()) == own;
        }
        if is_admitted {
            return Some(input);
        }
        warn!(framework = %from, "refusing a framework that has not logged in");
        effects.push(Effect::Framework(Box::new(ToFramework {
            framework: None,
            to: Connection::Pid(from.clone()),
            event: events::error("This framework has not logged in, or names another principal"),
            driver: DriverDetail::None,
        })));
        None
    }

    /// Decides whether an agent's message is taken. With certificates, `is_own_message` must confirm the agent's address.
    fn admit_agent(
        &mut self,
        from: &Pid,
        peer: Option<IpAddr>,
        is_own_message: impl FnOnce(&Self, IpAddr) -> bool,
    ) -> bool {
        if self.config.certifies_agents {
            let is_admitted = is_own_message(self, from.address.ip());
            if !is_admitted {
                warn!(agent = %from, "audit: ignoring an agent that speaks for another one");
            }
            return is_admitted;
        }
        let is_known = self.logins.confirms(from, peer, ClientKind::Agent);
        let is_admitted = is_known.unwrap_or(!self.config.authenticate_agents);
        if !is_admitted {
            warn!(agent = %from, "ignoring an agent that has not logged in");
        }
        is_admitted
    }

    /// Returns whether a message is about the agent at the address `from`, and no other.
    fn speaks_for_itself(&self, from: IpAddr, message: &AgentToMaster) -> bool {
        let id = match message {
            AgentToMaster::Pong(_) => return true,
            AgentToMaster::Register(it) => return is_own_host(from, &it.slave),
            AgentToMaster::Reregister(it) => return self.is_own_reregistration(from, &it.slave),
            AgentToMaster::Unregister(it) => Some(&it.slave_id),
            AgentToMaster::Update(it) => Some(&it.slave_id),
            AgentToMaster::OperationStatus(it) => it.slave_id.as_ref(),
            AgentToMaster::StatusUpdate(it) => it.update.slave_id.as_ref(),
            AgentToMaster::ExitedExecutor(it) => Some(&it.slave_id),
            AgentToMaster::ExecutorToFramework(it) => Some(&it.slave_id),
        };
        id.is_some_and(|id| self.is_own_id(from, &id.into()))
    }

    /// Returns whether a reregistration describes the agent at the address `from`, and no other.
    fn is_own_reregistration(&self, from: IpAddr, info: &AgentInfo) -> bool {
        let id = info.id.as_ref();
        is_own_host(from, info) && id.is_some_and(|id| self.is_own_id(from, &id.into()))
    }

    fn is_own_id(&self, from: IpAddr, id: &AgentId) -> bool {
        // An ID from before the certificates has no address.
        let registered = || self.agents.get(id).map(|it| it.pid().address.ip());
        let owner = address_in_id(id.as_str()).or_else(registered);
        owner.is_none_or(|owner| owner == from)
    }

    /// Returns the principal whose rate limit applies to a driver's message.
    pub fn principal_of<'a>(&'a self, input: &'a Input) -> Option<&'a str> {
        let (from, subscribe, framework) = match input {
            Input::DriverCall { from, call, .. } => {
                let framework = call.framework_id.as_ref().map(FrameworkId::from);
                (from, call.subscribe.as_ref(), framework)
            }
            Input::DriverDeactivate { from, framework } => (from, None, Some(framework.clone())),
            _ => return None,
        };
        let named = || subscribe?.framework_info.principal.as_deref();
        let known = || {
            self.frameworks
                .get(&framework?)?
                .info()
                .principal
                .as_deref()
        };
        self.logins.principal(from).or_else(named).or_else(known)
    }

    /// Returns whether the ACLs let an agent register or reregister.
    pub(crate) fn may_register(&self, agent: &Pid) -> bool {
        let (acls, principal) = (&self.config.acls, self.logins.principal(agent));
        let authorized = acls.authorize(principal, Action::RegisterAgents, None);
        let authorized = authorized.inspect_err(|error| warn!(%agent, "audit: {error}"));
        authorized.is_ok()
    }
}

fn is_own_host(from: IpAddr, info: &AgentInfo) -> bool {
    info.hostname.parse().unwrap_or(from) == from
}

fn refusal(reason: &str) -> Answer {
    let error = Some(reason.to_owned());
    Answer::Error(AuthenticationErrorMessage { error })
}

#[cfg(test)]
mod tests;
