//! Actions that the master requests.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use messages::protocol::{AuthenticatorToClient, MasterToAgent};
use messages::v1;
use model::ids::{AgentId, FrameworkId};
use prost::bytes::Bytes;
use runtime_core::Pid;

use crate::allocator::messages::Input as AllocatorInput;
use crate::connection::{Connection, Outcome, StreamId, Token};
use crate::input::{Timer, Unanswered};
use crate::logins::Login;
use crate::registry::{Operation, Ticket};

/// An action that the master requests. The master's actor executes effects in order.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// The response to a request.
    Answer {
        /// The request.
        token: Token,
        /// The response.
        outcome: Outcome,
    },
    /// A 200 response to SUBSCRIBE, which starts an event stream with this ID.
    OpenStream {
        /// The request.
        token: Token,
        /// The stream's ID.
        stream: StreamId,
    },
    /// The end of a scheduler's or an operator's event stream, after all events so far.
    CloseStream(StreamId),
    /// An event for a framework.
    Framework(Box<ToFramework>),
    /// A message to an agent.
    Agent {
        /// The agent.
        to: Pid,
        /// The message.
        message: Box<MasterToAgent>,
    },
    /// The answer to a step of a login.
    Login {
        /// The actor that logs in for an agent or a driver.
        to: Pid,
        /// The message.
        message: AuthenticatorToClient,
    },
    /// A check of a client's response against the credentials.
    /// [`Input::SecretChecked`](crate::Input::SecretChecked) follows at once.
    CheckSecret {
        /// The login, with its challenge.
        login: Box<Login>,
        /// Returned with the result.
        peer: Option<IpAddr>,
        /// The principal, and the challenge signed with its secret.
        response: Bytes,
    },
    /// A link to a peer. [`Input::Exited`](crate::Input::Exited) follows when it is gone.
    Link {
        /// The peer.
        to: Pid,
        /// Whether to replace an existing connection, which may be half open.
        reconnect: bool,
    },
    /// A question to a driver's node. [`Input::Exited`](crate::Input::Exited) follows if it has no such driver.
    ProbeDriver(Pid),
    /// An attempt to connect to a silent agent's port. [`Input::HostAnswered`](crate::Input::HostAnswered) follows,
    /// unless the host is silent too.
    ProbeHost {
        /// Returned with the result.
        agent: AgentId,
        /// The host's name or IP address.
        host: String,
        /// The agent's port.
        port: u16,
        /// Maximum time for the attempt.
        limit: Duration,
    },
    /// An event for the allocator.
    Allocator(AllocatorInput),
    /// A change of the registry. [`Input::Written`](crate::Input::Written) follows.
    Write {
        /// Returned with the result.
        ticket: Ticket,
        /// The change.
        operation: Operation,
    },
    /// A timer. [`Input::Timer`](crate::Input::Timer) follows when it is due.
    SetTimer {
        /// Returned when the timer is due.
        timer: Timer,
        /// Delay from now.
        after: Duration,
    },
    /// The rest of a large RECONCILE. [`Input::Reconcile`](crate::Input::Reconcile) follows as
    /// soon as the connection isn't busy. Responses are made in batches, each after the previous one
    /// was sent, because all responses together need a hundred times the memory of the request.
    Reconcile {
        /// The framework.
        framework: FrameworkId,
        /// Its present connection.
        connection: Connection,
        /// The remaining tasks or operations.
        rest: Unanswered,
    },
    /// An event for one operator's stream.
    Operator {
        /// The stream.
        to: StreamId,
        /// The event.
        event: Arc<v1::master::Event>,
    },
    /// The SUBSCRIBED event for a new operator's stream. It contains the whole state, from a
    /// snapshot that is taken when this effect is executed.
    OperatorSubscribed {
        /// The stream.
        to: StreamId,
        /// The principal, who may not see everything.
        principal: Option<String>,
    },
    /// The end of the process, because the master can't continue. Contains the reason.
    Exit(String),
}

/// An event for a framework.
#[derive(Debug, Clone, PartialEq)]
pub struct ToFramework {
    /// The framework. `None` for a subscriber that was rejected.
    pub framework: Option<FrameworkId>,
    /// The connection to send it to.
    pub to: Connection,
    /// The event of the v1 HTTP API.
    pub event: v1::scheduler::Event,
    /// Additional data for a libprocess driver.
    pub driver: DriverDetail,
}

/// Data that the libprocess message of an event needs, and that the v1 event does not contain.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum DriverDetail {
    /// No additional data.
    #[default]
    None,
    /// For SUBSCRIBED: the framework was already known, so the message is
    /// `FrameworkReregisteredMessage`.
    Reregistered,
    /// For OFFERS: the agents' pids, one for each offer.
    Agents(Vec<Pid>),
    /// For UPDATE: the agent that expects the acknowledgement, if any.
    Update(Option<Pid>),
}
