//! `org.apache.mesos.MesosSchedulerDriver`.

mod framework;
mod methods;
mod natives;

use std::sync::{Arc, OnceLock, mpsc};
use std::time::Duration;

use actors::framework::{UnknownUser, current_user};
use actors::scheduler_driver::{
    Acknowledgements, Backoff, CallError, CallId, SchedulerConfig, SchedulerDriver, Transport,
};
use client::detector::detector_with_login;
use client::http_client::{Authorization, ContentType};
use daemon::cram_md5::ClientLogin;
use daemon::flags::MasterLocator;
use jni::Env;
use messages::v1::{Credential, Filters, FrameworkInfo, OfferId, offer};
use runtime::{Context, Handle, Placement};

use self::framework::Framework;
use crate::callbacks::Callbacks;
use crate::host;
use crate::life::{Life, Status};
use crate::object::DriverObject;
use crate::settings::Settings;
use crate::start_error::StartError;

/// Maximum time that `stop` waits until the master has heard of it. Longer than leaving takes.
const STOP_TIMEOUT: Duration = Duration::from_secs(7);

/// Maximum delay between two attempts to register.
const MAX_REGISTRATION_BACKOFF: Duration = Duration::from_secs(60);

/// The fields of the Java object.
#[derive(Debug)]
struct Fields {
    framework: FrameworkInfo,
    master: String,
    implicit_acknowledgements: bool,
    credential: Option<Credential>,
    suppressed_roles: Vec<String>,
}

/// The native part of a driver.
#[derive(Debug)]
struct Driver {
    object: Arc<DriverObject>,
    fields: Fields,
    life: Arc<Life>,
    /// The actor. It exists from a successful start on.
    framework: OnceLock<Handle<Framework>>,
}

/// Fills in the hostname and the user of this process, where they are empty.
fn with_defaults(mut framework: FrameworkInfo) -> Result<FrameworkInfo, UnknownUser> {
    if framework.hostname().is_empty() {
        let system = rustix::system::uname();
        framework.hostname = Some(system.nodename().to_string_lossy().into_owned());
    }
    if framework.user.is_empty() {
        framework.user = current_user()?;
    }
    Ok(framework)
}

impl Driver {
    fn new(object: DriverObject, fields: Fields) -> Self {
        Self {
            object: Arc::new(object),
            fields,
            life: Arc::new(Life::new()),
            framework: OnceLock::new(),
        }
    }

    /// Looks for the master and registers, in the background. Reports errors to the user's `error` method.
    fn start(self: &Arc<Self>, env: &Env<'_>) -> Status {
        self.object
            .start(env, &self.life, methods::ERROR, || self.connect())
    }

    fn connect(self: &Arc<Self>) -> Result<(), StartError> {
        let Fields {
            framework,
            master,
            credential,
            suppressed_roles,
            ..
        } = &self.fields;
        let locator = MasterLocator::read(master)?;
        let settings = Settings::read(&locator.to_string())?;
        let framework_info = with_defaults(framework.clone())?;
        let login = credential
            .as_ref()
            .map(|it| (it.principal.as_str(), it.secret()));
        let authorization = login
            .map(|(principal, secret)| Authorization::basic(principal, secret))
            .transpose();
        // Libprocess allows principals that HTTP doesn't.
        let usable = authorization.as_ref().ok().and_then(Option::as_ref);
        let detector = detector_with_login(&locator, usable);
        let transport = match settings.listen {
            Some(_) => Transport::Libprocess {
                login: login
                    .map(|(principal, secret)| ClientLogin::new(principal.into(), secret.into())),
            },
            None => Transport::Http {
                content_type: ContentType::Protobuf,
                authorization: authorization?,
            },
        };
        let config = SchedulerConfig {
            suppressed_roles: suppressed_roles.clone(),
            transport,
            // With implicit ones, this library acknowledges an update when the user's method has returned.
            acknowledgements: Acknowledgements::Explicit,
            reconcile: false,
            backoff: Backoff {
                first: settings.registration_backoff,
                most: MAX_REGISTRATION_BACKOFF,
            },
            ..SchedulerConfig::new(detector, framework_info)
        };
        let aborted = Arc::clone(self);
        let callbacks = Callbacks::start(
            Arc::clone(&self.object),
            Arc::clone(&self.life),
            move |reason| {
                match reason {
                    Some(reason) => aborted.post(|framework, _| framework.fail(reason)),
                    None => aborted.abort(),
                };
            },
        )?;
        let driver = Arc::clone(self);
        let framework = host::with_node(settings.listen, |node| {
            let framework = Framework::new(config, driver, callbacks);
            // With a thread of its own, because it waits while the queue of callbacks is full.
            node.spawn(node.next_id("framework"), framework, Placement::OwnThread)
        })??;
        // The actor does it, too: its first callback may come before.
        let _ = self.framework.set(framework);
        Ok(())
    }

    /// Leaves the master: for good, or until a scheduler with the same framework ID starts.
    fn stop(&self, failover: bool) -> Status {
        self.life.stop(|| {
            if let Some(framework) = self.framework.get() {
                let (left, has_left) = mpsc::channel();
                framework.call(move |framework, context| framework.leave(failover, left, context));
                let _ = has_left.recv_timeout(STOP_TIMEOUT);
            }
        })
    }

    /// Ends all callbacks and offers. The tasks go on.
    fn abort(&self) -> Status {
        if self.life.abort() == Status::Running
            && let Some(framework) = self.framework.get()
        {
            framework.call(|framework, _| framework.deactivate());
        }
        self.life.status()
    }

    /// Has the actor make a call, if the driver runs.
    fn post(
        &self,
        call: impl FnOnce(&mut Framework, &mut Context<'_, Framework>) + Send + 'static,
    ) -> Status {
        let status = self.life.status();
        if status == Status::Running
            && let Some(framework) = self.framework.get()
        {
            framework.call(call);
        }
        status
    }

    /// Posts a call of the kit's driver. `name` is the Java method's, for the log.
    fn call(
        &self,
        name: &'static str,
        call: impl FnOnce(&mut SchedulerDriver) -> Result<CallId, CallError> + Send + 'static,
    ) -> Status {
        self.post(move |framework, _| framework.call(name, call))
    }

    /// Posts the use of offers.
    fn accept(
        &self,
        offers: Vec<OfferId>,
        operations: Vec<offer::Operation>,
        filters: Option<Filters>,
    ) -> Status {
        self.post(move |it, context| it.accept(offers, operations, filters, context))
    }

    /// Ends the actor, because the Java object is no longer in use.
    fn finalize(&self) {
        self.life.abort();
        if let Some(framework) = self.framework.get() {
            framework.call(|framework, context| framework.end(context));
        }
    }
}
