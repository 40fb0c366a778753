//! `V1Mesos` and `V0Mesos` of `org.apache.mesos.v1.scheduler`, which give frameworks the events of the v1
//! scheduler API. Both use HTTP, since the framework can't tell the difference.

mod client;
mod methods;
mod natives;

use std::sync::{Arc, OnceLock, mpsc};

use ::client::detector::detector_with_login;
use ::client::http_client::Authorization;
use bytes::Bytes;
use daemon::flags::MasterLocator;
use messages::v1::Credential;
use messages::v1::scheduler::{Call, call};
use runtime::{Handle, Placement};

use self::client::{Client, RESPONSE_TIMEOUT};
use crate::callbacks::Callbacks;
use crate::host;
use crate::life::Life;
use crate::object::DriverObject;
use crate::settings;
use crate::start_error::StartError;

/// The native part of a `Mesos` object.
#[derive(Debug, Default)]
struct Mesos {
    /// The actor.
    client: OnceLock<Handle<Client>>,
}

impl Mesos {
    /// Looks for the master in the background.
    fn start(
        self: &Arc<Self>,
        object: DriverObject,
        master: &str,
        credential: Option<&Credential>,
    ) -> Result<(), StartError> {
        let locator = MasterLocator::read(master)?;
        settings::load()?;
        let authorization = credential.map(|it| Authorization::basic(&it.principal, it.secret()));
        let authorization = authorization.transpose()?;
        let life = Arc::new(Life::new());
        life.start();
        let failed = Arc::clone(self);
        let callbacks = Callbacks::start(Arc::new(object), life, move |reason| {
            let reason = reason.unwrap_or("a callback has thrown an exception".to_owned());
            if let Some(client) = failed.client.get() {
                client.call(move |client, context| client.fail(&reason, context));
            }
        })?;
        let client = Client::new(
            Arc::clone(self),
            detector_with_login(&locator, authorization.as_ref()),
            authorization,
            callbacks,
        );
        let client = host::with_node(None, |node| {
            node.spawn(node.next_id("mesos"), client, Placement::OwnThread)
        })??;
        // The actor does it, too: its first callback may come before.
        let _ = self.client.set(client);
        Ok(())
    }

    /// Sends a call. For a TEARDOWN it waits until the master has answered, because the program may exit then.
    fn send(&self, call: &Call, encoded: Bytes) {
        let Some(client) = self.client.get() else {
            return;
        };
        let kind = call.r#type();
        let (answered, answer) = mpsc::channel::<()>();
        client.call(move |client, context| client.send(kind, encoded, answered, context));
        if kind == call::Type::Teardown {
            // Not for ever: the queue of callbacks may be full, and this may run in one of them.
            let _ = answer.recv_timeout(RESPONSE_TIMEOUT);
        }
    }

    fn reconnect(&self) {
        if let Some(client) = self.client.get() {
            client.call(|client, context| client.reconnect("the framework asks for it", context));
        }
    }

    /// Ends the actor.
    fn finalize(&self) {
        if let Some(client) = self.client.get() {
            client.call(|_, context| context.stop());
        }
    }
}
