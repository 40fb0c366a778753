//! The state of a scheduler driver. `calls.rs` adds the methods that send, and `dispatch.rs` those that
//! involve the actor.

use std::sync::Arc;

use messages::v1::command_info::Uri;
use messages::v1::scheduler::{Call, call};
use messages::v1::{FrameworkId, FrameworkInfo, MasterInfo};
use model::Role;
use model::capabilities::framework_roles;
use runtime::{Handle, Node};
use tokio::sync::watch;
use zookeeper::detector::Detector;

use super::call_result::{CallError, CallId, Caller};
use super::claims::Claimer;
use super::config::{Acknowledgements, SchedulerConfig, Transport};
use super::core::Core;
use super::held_offers::HeldOffers;
use super::launched_tasks::{LaunchedTasks, launches};
use super::libprocess::Client;
use super::recent_updates::RecentUpdates;
use super::reconciler::Reconciler;
use super::refusal::Refusal;
use super::transport::MasterSession;

/// Keeps a framework subscribed to the leading master, and sends its calls.
#[derive(Debug)]
pub struct SchedulerDriver {
    pub(super) detector: Arc<dyn Detector>,
    pub(super) transport: Transport,
    pub(super) acknowledgements: Acknowledgements,
    pub(super) core: Core,
    pub(super) held: HeldOffers,
    pub(super) claimer: Claimer,
    pub(super) recent_updates: RecentUpdates,
    pub(super) launched: LaunchedTasks,
    pub(super) reconciler: Reconciler,
    /// Whether the driver reconciles tasks by itself.
    pub(super) reconcile: bool,
    pub(super) client: Option<Handle<Client>>,
    pub(super) session: Option<MasterSession>,
    calls: u64,
    pub(super) unanswered: usize,
    pub(super) is_leaving: bool,
    /// The reason why the driver has given up, until it starts anew.
    pub(super) refusal: watch::Sender<Option<Refusal>>,
    /// The TEARDOWN that the master has not confirmed yet.
    teardown: watch::Sender<Option<Teardown>>,
    /// The session of a stopped driver, which stays open for that call.
    last_session: Option<MasterSession>,
    /// The node from which the driver connects, if the actor's node has another encryption than the cluster.
    pub(crate) own_node: Option<Node>,
    /// The files that each launched task gets.
    pub(crate) upload: Option<Uri>,
}

/// A call that ends a framework.
#[derive(Debug, Clone)]
pub(crate) struct Teardown {
    call: CallId,
    pub(crate) framework: FrameworkInfo,
}

impl SchedulerDriver {
    /// Creates a driver.
    pub fn new(config: SchedulerConfig) -> Self {
        let SchedulerConfig {
            detector,
            framework_info,
            suppressed_roles,
            transport,
            acknowledgements,
            reconcile,
            backoff,
        } = config;
        let subscribe = call::Subscribe {
            framework_info,
            suppressed_roles,
            ..call::Subscribe::default()
        };
        Self {
            detector,
            transport,
            acknowledgements,
            core: Core::new(subscribe, backoff),
            held: HeldOffers::default(),
            claimer: Claimer::default(),
            recent_updates: RecentUpdates::default(),
            launched: LaunchedTasks::default(),
            reconciler: Reconciler::default(),
            reconcile,
            client: None,
            session: None,
            calls: 0,
            unanswered: 0,
            is_leaving: false,
            refusal: watch::Sender::new(None),
            teardown: watch::Sender::new(None),
            last_session: None,
            own_node: None,
            upload: None,
        }
    }

    /// Continues as the framework with this id, and takes its tasks over. Call it before [`start`](Self::start).
    pub fn resume(&mut self, id: FrameworkId) {
        self.core.set_framework_id(id);
    }

    /// Returns a view of the driver's refusal that outlives the driver.
    pub(crate) fn watch_refusal(&self) -> watch::Receiver<Option<Refusal>> {
        self.refusal.subscribe()
    }

    /// Returns a view of the unconfirmed TEARDOWN that outlives the driver.
    pub(crate) fn watch_teardown(&self) -> watch::Receiver<Option<Teardown>> {
        self.teardown.subscribe()
    }

    /// Returns whether the driver is subscribed, or has asked a master for that.
    pub(crate) fn has_session(&self) -> bool {
        self.session.is_some()
    }

    pub(super) fn is_teardown(&self, call: CallId) -> bool {
        self.teardown.borrow().iter().any(|it| it.call == call)
    }

    /// Stops waiting for the response to a TEARDOWN.
    pub(super) fn forget_teardown(&mut self) {
        self.teardown.send_replace(None);
        self.last_session = None;
    }

    /// Disconnects for good. A previous TEARDOWN is still delivered while the actor lives. Without one, the framework
    /// continues to exist for its failover timeout.
    pub fn stop(&mut self) {
        if self.teardown.borrow().is_some()
            && let Some(session) = self
                .session
                .take_if(|it| matches!(it, MasterSession::Http(..)))
        {
            self.last_session = Some(session);
        }
        self.core.stop();
        self.deactivate_by_message();
        self.client = None;
        self.disconnect();
    }

    /// Returns the framework's description, which contains its id once it has one.
    pub fn framework_info(&self) -> &FrameworkInfo {
        self.core.framework_info()
    }

    /// Returns the framework's role, such as that of a member's team. Of several, it returns the first by name.
    pub fn role(&self) -> Role {
        let roles = framework_roles(self.framework_info()).unwrap_or_default();
        roles.into_iter().next().unwrap_or_else(Role::any)
    }

    /// Returns the master that has accepted the framework last, if it has described itself.
    pub fn master(&self) -> Option<&MasterInfo> {
        self.core.master()
    }

    /// Returns the `host:port` at which the driver subscribes. Behind a forwarded port, the master advertises another one.
    pub fn master_authority(&self) -> Option<String> {
        Some(self.core.master_endpoint()?.authority())
    }

    /// Returns whether a master accepts calls now.
    pub fn is_subscribed(&self) -> bool {
        self.core.is_subscribed()
    }

    /// Returns whether no call waits for a response.
    pub fn is_idle(&self) -> bool {
        self.unanswered == 0
    }

    /// Sends a call with the framework's id.
    pub(super) fn send_call(&mut self, caller: Caller, call: Call) -> Result<CallId, CallError> {
        let session = match &self.session {
            Some(session) if self.core.is_subscribed() => session,
            _ => return Err(CallError::NotSubscribed),
        };
        let call = Call {
            framework_id: self.core.framework_id().cloned(),
            ..call
        };
        self.calls += 1;
        let id = CallId::new(self.calls, caller);
        let (launches, kind) = (launches(&call), call.r#type());
        session.call(id.tag(), call)?;
        if kind == call::Type::Teardown {
            let framework = self.framework_info().clone();
            self.teardown.send_replace(Some(Teardown {
                call: id,
                framework,
            }));
        }
        self.launched.add(launches);
        self.unanswered += 1;
        Ok(id)
    }

    /// Sends the message that deactivates the framework. Returns false with HTTP, which has none.
    pub(super) fn deactivate_by_message(&mut self) -> bool {
        let (Some(client), Some(id)) = (&self.client, self.core.framework_id().cloned()) else {
            return false;
        };
        client.call(move |client, context| client.deactivate(id, context));
        self.held.clear();
        true
    }

    /// Closes the session and clears its state.
    pub(super) fn disconnect(&mut self) {
        self.session = None;
        self.unanswered = 0;
        self.held.clear();
        self.reconciler.end();
    }
}
