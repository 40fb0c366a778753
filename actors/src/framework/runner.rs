//! Runs a framework, in blocking or in async code.

use std::path::PathBuf;
use std::sync::Arc;

#[cfg(feature = "tls")]
use client::cluster::Cluster;
use client::detector::detector_with_login;
use client::http_client::ContentType;
use client::login::Login;
use client::settings::Settings;
use daemon::flags::MasterLocator;
use daemon::logging;
use messages::v1::FrameworkInfo;
use messages::v1::command_info::Uri;
use runtime::{Node, Placement, World};
use tokio::sync::mpsc::Receiver;
use tokio::sync::{Notify, oneshot};
use tracing::Level;

use super::actor::Framework;
use super::errors::{RunError, SettingsError};
use super::inbox::{Inbox, Receive};
use super::scheduler::Scheduler;
use super::signals::interrupted;
use super::start::set_default_role;
use super::user::current_user;
use crate::ending::{OwnedNode, pass_on_panic};
use crate::scheduler_driver::{SchedulerConfig, SchedulerDriver, Transport};

/// Runs a framework until it calls [`Driver::finish`](super::Driver::finish), and returns it. Logs to
/// standard error, and ends the framework on Ctrl-C. A [`Runner`] has more options.
///
/// It blocks the calling thread, also inside tokio. Async code uses [`run_async`].
///
/// # Errors
///
/// If the master's address is invalid, the master refuses the framework, or it is interrupted.
///
/// # Panics
///
/// If the scheduler panics. So do the methods of [`Runner`]. The tasks run on for the `failover_timeout`.
pub fn run<S: Scheduler>(
    master: &str,
    framework_info: FrameworkInfo,
    scheduler: S,
) -> Result<S, RunError> {
    Runner::new(master, framework_info).run(scheduler)
}

/// Does the same as [`run`] in any runtime of tokio. See [`Runner::run_async`].
///
/// # Errors
///
/// The same as for [`run`].
pub async fn run_async<S: Scheduler>(
    master: &str,
    framework_info: FrameworkInfo,
    scheduler: S,
) -> Result<S, RunError> {
    Runner::new(master, framework_info)
        .run_async(scheduler)
        .await
}

/// The options with which a framework runs.
///
/// ```
/// use actors::connection::Login;
/// use actors::framework::Runner;
///
/// let runner = Runner::new("127.0.0.1:5050", Default::default())
///     .login(Login::new(Some("batch".into()), Some("secret".into()))?)
///     .without_logging()
///     .without_signal_handlers();
/// // For the program's own handler of Ctrl-C.
/// let stopper = runner.stopper();
/// # Ok::<_, actors::connection::LoginError>(())
/// ```
#[derive(Debug)]
#[must_use]
pub struct Runner {
    pub(super) master: String,
    pub(crate) framework_info: FrameworkInfo,
    pub(super) login: Login,
    /// The files to upload, each with its name in a sandbox.
    pub(crate) files: Vec<(PathBuf, PathBuf)>,
    /// Set by the start, once the files are uploaded.
    pub(super) upload: Option<Uri>,
    /// The node from which the driver connects, if the actor's node has another encryption than the cluster.
    pub(super) client: Option<Node>,
    sets_up_logging: bool,
    pub(crate) handles_signals: bool,
    stopper: Stopper,
}

/// A handle by which any thread can end a running framework.
#[derive(Debug, Clone)]
pub struct Stopper(Arc<Notify>);

impl Stopper {
    /// Ends the framework with its tasks, now or as soon as it runs. [`Runner::run`] then returns
    /// [`RunError::Interrupted`]. [`Runner::serve`] returns without ending the tasks.
    pub fn stop(&self) {
        self.0.notify_one();
    }
}

impl Runner {
    /// Creates the options of [`run`]. `master` is `host:port`, a comma-separated list of these, a `zk://` URL, or
    /// a `file://` with any of them.
    pub fn new(master: &str, framework_info: FrameworkInfo) -> Self {
        Self {
            master: master.to_owned(),
            framework_info,
            login: Login::default(),
            files: Vec::new(),
            upload: None,
            client: None,
            sets_up_logging: true,
            handles_signals: true,
            stopper: Stopper(Arc::default()),
        }
    }

    /// Creates options with the cluster and the login that the command `mesos` would use: from `mesos-local`,
    /// `mesos login`, `MESOS_LOGIN`, `MESOS_MASTER`, `MESOS_PRINCIPAL` and `MESOS_SECRET`. `MESOS_ROLE` is the role of a framework
    /// that names none, and otherwise a team's member gets the role and the user of her team. Call it before the process
    /// creates a node, since it selects the process's encryption.
    ///
    /// # Errors
    ///
    /// If the user's settings or variables are invalid. Also if her `mesos-local` runs, she has another cluster, and no
    /// variable names one.
    pub fn from_settings(mut framework_info: FrameworkInfo) -> Result<Self, SettingsError> {
        let master = Settings::load()?.select(None)?;
        if let Some(role) = std::env::var("MESOS_ROLE").ok().filter(|it| !it.is_empty()) {
            set_default_role(&mut framework_info, role);
        }
        Ok(Self::new(&master, framework_info).login(Login::new(None, None)?))
    }

    /// Logs in to the master. The login's principal becomes that of a framework that names none.
    pub fn login(self, login: Login) -> Self {
        Self { login, ..self }
    }

    /// Uploads a file or folder at the start. Each task then finds it in its sandbox, under the last part of `path`.
    /// The cluster needs a scheduler to store it.
    #[cfg(feature = "tls")]
    pub fn upload(mut self, path: impl Into<PathBuf>) -> Self {
        let path = path.into();
        let name = path.file_name().unwrap_or(".".as_ref()).into();
        self.files.push((path, name));
        self
    }

    /// Leaves logging to the program. The kit logs through the crate `tracing`.
    pub fn without_logging(self) -> Self {
        Self {
            sets_up_logging: false,
            ..self
        }
    }

    /// Leaves Ctrl-C and SIGTERM to the program, which can end the framework with a [`Stopper`].
    pub fn without_signal_handlers(self) -> Self {
        Self {
            handles_signals: false,
            ..self
        }
    }

    /// Returns a handle that ends the framework.
    pub fn stopper(&self) -> Stopper {
        self.stopper.clone()
    }

    /// Runs a framework until it calls [`Driver::finish`](super::Driver::finish), and returns it.
    ///
    /// # Errors
    ///
    /// If the master's address is invalid, the master refuses the framework or its login, or it is
    /// interrupted.
    pub fn run<S: Scheduler>(self, scheduler: S) -> Result<S, RunError> {
        runtime::run(self.run_async(scheduler))
    }

    /// Does the same as [`run`](Self::run) in any runtime of tokio. The scheduler's methods run on a thread in the
    /// background. Dropping the future disconnects the framework, whose tasks run on for the `failover_timeout`.
    ///
    /// # Errors
    ///
    /// The same as for [`run`](Self::run).
    pub async fn run_async<S: Scheduler>(self, scheduler: S) -> Result<S, RunError> {
        self.run_here(scheduler, None).await
    }

    /// Does the same as [`run`](Self::run), and passes the messages of a [`channel`](super::channel) to the
    /// scheduler. When the framework ends, sending fails, and messages that still wait are dropped.
    ///
    /// # Errors
    ///
    /// The same as for [`run`](Self::run).
    pub fn run_with<S: Receive<M>, M: Send + 'static>(
        self,
        scheduler: S,
        inbox: Receiver<M>,
    ) -> Result<S, RunError> {
        runtime::run(self.run_with_async(scheduler, inbox))
    }

    /// Does the same as [`run_with`](Self::run_with) in the manner of [`run_async`](Self::run_async).
    ///
    /// # Errors
    ///
    /// The same as for [`run`](Self::run).
    pub async fn run_with_async<S: Receive<M>, M: Send + 'static>(
        self,
        scheduler: S,
        inbox: Receiver<M>,
    ) -> Result<S, RunError> {
        self.run_here(scheduler, Some(Inbox::new(inbox))).await
    }

    async fn run_here<S: Scheduler>(
        mut self,
        scheduler: S,
        inbox: Option<Inbox<S>>,
    ) -> Result<S, RunError> {
        self.set_up_logging();
        let _upload = self.start().await?;
        let node = OwnedNode::new(Node::offline(World::Real));
        self.run_on(&node, scheduler, inbox).await
    }

    /// Does the work of [`run`](Self::run) on a given node, for the simulator.
    #[doc(hidden)]
    pub async fn run_on<S: Scheduler>(
        self,
        node: &Node,
        scheduler: S,
        inbox: Option<Inbox<S>>,
    ) -> Result<S, RunError> {
        let driver = self.driver()?;
        let (outcome, ended) = oneshot::channel();
        let framework = Framework::new(driver, scheduler, inbox, outcome);
        let framework = node.spawn("framework", framework, Placement::Here)?;
        tokio::select! {
            biased;
            () = self.interrupted() => {}
            outcome = ended => if let Ok(outcome) = outcome {
                return outcome.map_err(RunError::Refused);
            },
        }
        framework.call(Framework::leave);
        pass_on_panic(framework.ended().await);
        Err(RunError::Interrupted)
    }

    /// Returns a client of the master's operator API, with the framework's login.
    #[cfg(feature = "tls")]
    pub(crate) fn cluster(&self, node: &Node) -> Cluster {
        Cluster::on(node.clone(), &self.master, self.login.authorization.clone())
    }

    pub(crate) fn set_up_logging(&self) {
        if self.sets_up_logging {
            // Fails only if the caller has already set up logging.
            let _ = logging::to_stderr(Level::INFO);
        }
    }

    /// Waits for a signal or the [`Stopper`].
    pub(crate) async fn interrupted(&self) {
        tokio::select! {
            biased;
            () = interrupted(), if self.handles_signals => {}
            () = self.stopper.0.notified() => {}
        }
    }

    pub(super) fn driver(&self) -> Result<SchedulerDriver, RunError> {
        let mut info = self.framework_info.clone();
        if info.user.is_empty() {
            info.user = current_user()?;
        }
        info.principal = info.principal.or_else(|| self.login.principal.clone());
        let locator = MasterLocator::read(&self.master)?;
        let detector = detector_with_login(&locator, self.login.authorization.as_ref());
        let mut driver = SchedulerDriver::new(SchedulerConfig {
            transport: Transport::Http {
                content_type: ContentType::Protobuf,
                authorization: self.login.authorization.clone(),
            },
            ..SchedulerConfig::new(detector, info)
        });
        (driver.upload, driver.own_node) = (self.upload.clone(), self.client.clone());
        Ok(driver)
    }
}
