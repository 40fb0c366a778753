//! The flags of `mesos-scheduler`.

use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use actors::framework::current_user;
use actors::scheduler_driver::{Acknowledgements, SchedulerConfig, Transport};
use client::http_client::ContentType;
use client::login::Login;
use daemon::flags::{Flag, Flags, MasterLocator, Program, Secret, ZkUrl};
use daemon::{Authentication, Common, CredentialsFile};
use messages::v1::framework_info::{Capability, capability::Type};
use messages::v1::{FrameworkInfo, Label, Labels};
use model::{FrameworkId, Role};
use runtime::Node;
use scheduler_core::Config;
use scheduler_core::backend::Info;
use zookeeper::detector::{Detector, default_master, detector};

/// Minimum length of the key for secrets.
const MIN_KEY_BYTES: usize = 32;

/// `mesos-scheduler` and all its flags.
pub const PROGRAM: Program = Program {
    name: "mesos-scheduler",
    version: concat!("mesos ", env!("CARGO_PKG_VERSION")),
    // `MESOS_PORT` and the like are often set for a master or agent on the same machine.
    environment_prefix: "MESOS_SCHEDULER_",
    arguments: "",
    flags: &[
        FLAGS,
        daemon::COMMON,
        daemon::AUTHENTICATION,
        daemon::AUTHORIZATION,
        runtime::http::FLAGS,
        runtime::limits::FLAGS,
        daemon::logging::FLAGS,
    ],
};

const FLAGS: &[Flag] = &[
    Flag::path(
        "credential",
        "File with the principal and secret with which to log in to the master.",
    ),
    Flag::text(
        "default_network_name",
        "Network of the apps and pods that ask for one without naming it.",
    ),
    Flag::duration(
        "failover_timeout",
        "Time for which tasks keep running without a scheduler.",
    )
    .default("1weeks"),
    Flag::path(
        "http_credentials",
        "File with the principals and secrets of HTTP clients.",
    ),
    Flag::text(
        "master",
        "Address of the master: host:port or zk://host:port/path. Defaults to\n\
         MESOS_MASTER, or 127.0.0.1:5050.",
    )
    .secret(Secret::Credentials),
    Flag::text("name", "Name of the framework.").default("mesos-scheduler"),
    Flag::integer("port", "Port to listen on.").default("8080"),
    Flag::text(
        "role",
        "Role whose resources to use. Persistent volumes need one other than '*'.",
    )
    .default("scheduler"),
    Flag::path(
        "secrets_key",
        "File with at least 32 random characters, with which stored secrets are\n\
         encrypted. Required for secrets with --zk, and the same on all schedulers.",
    ),
    Flag::duration(
        "task_launch_timeout",
        "Time for a task to start, including its downloads.",
    )
    .default("5mins"),
    Flag::text(
        "user",
        "User that runs tasks which name none. Defaults to the current user.",
    ),
    Flag::path(
        "work_dir",
        "Directory for the state. Required unless --zk is set.",
    ),
    Flag::text(
        "zk",
        "ZooKeeper, which elects the leader of several schedulers and keeps their\n\
         state below PATH/scheduler: zk://host1:2181,host2:2181/PATH. May be the\n\
         same as the masters'.",
    )
    .secret(Secret::Credentials),
    Flag::duration(
        "zk_session_timeout",
        "Time without contact after which ZooKeeper considers this scheduler dead.",
    )
    .default("10secs"),
];

/// The values of the flags.
pub struct Options {
    pub(super) common: Common,
    pub(super) core: Config,
    pub(super) login: Login,
    pub(super) work_dir: Option<PathBuf>,
    pub(super) zk: Option<ZkUrl>,
    pub(super) zk_session_timeout: Duration,
    pub(super) secrets_key: Option<String>,
    master: MasterLocator,
    detector: Option<Arc<dyn Detector>>,
    name: String,
    user: String,
    failover_timeout: Duration,
    default_network: Option<String>,
}

impl Options {
    /// Reads the flags. `variable` reads the environment.
    ///
    /// # Errors
    ///
    /// If a flag is invalid, or a file that it names can't be used.
    pub fn read(
        flags: &Flags,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, Box<dyn Error>> {
        let master = flags
            .get::<Option<String>>("master")?
            .unwrap_or_else(default_master);
        let role: String = flags.get("role")?;
        let role =
            Role::parse(&role).map_err(|error| format!("Invalid --role '{role}': {error}"))?;
        let credential = flags.get::<Option<PathBuf>>("credential")?;
        let credential = credential
            .as_deref()
            .map(CredentialsFile::read_one)
            .transpose()?;
        let credential =
            credential.or_else(|| variable("MESOS_PRINCIPAL").zip(variable("MESOS_SECRET")));
        let (principal, secret) = credential.unzip();
        let login = Login::new(principal, secret)?;
        let zk = flags.get::<Option<String>>("zk")?;
        let mut zk = zk.map(|url| url.parse::<ZkUrl>()).transpose()?;
        if let Some(url) = &mut zk {
            // In the masters' own path, a scheduler's node would count as a master.
            url.path = format!("{}/scheduler", url.path.trim_end_matches('/'));
        }
        let secrets_key = flags.get::<Option<PathBuf>>("secrets_key")?;
        let secrets_key = secrets_key
            .as_deref()
            .map(daemon::read_secret)
            .transpose()?;
        if secrets_key
            .as_ref()
            .is_some_and(|key| key.len() < MIN_KEY_BYTES)
        {
            return Err(
                "--secrets_key is too short: create it with `head -c 32 /dev/urandom | base64`"
                    .into(),
            );
        }
        let refuse_secrets = (zk.is_some() && secrets_key.is_none()).then(|| {
            "all clients of ZooKeeper could read a secret: start the schedulers with --secrets_key".to_owned()
        });
        let authentication = Authentication::read(PROGRAM.name, "http_credentials", None, flags)?;
        Ok(Self {
            common: Common::read::<Box<dyn Error>>(flags, authentication, Some(&master), variable)?,
            core: Config {
                role,
                principal: login.principal.clone(),
                launch_timeout: flags.get("task_launch_timeout")?,
                refuse_secrets,
            },
            login,
            work_dir: flags.get("work_dir")?,
            zk,
            zk_session_timeout: flags.get("zk_session_timeout")?,
            secrets_key,
            master: master.parse()?,
            detector: None,
            name: flags.get("name")?,
            user: match flags.get("user")? {
                Some(user) => user,
                None => current_user()?,
            },
            failover_timeout: flags.get("failover_timeout")?,
            default_network: flags.get("default_network_name")?,
        })
    }

    /// Finds the leading master with `detector` instead of `--master`, as simulations must.
    #[must_use]
    pub fn with_detector(mut self, detector: Arc<dyn Detector>) -> Self {
        self.detector = Some(detector);
        self
    }

    /// Returns what the HTTP API shows of the settings.
    pub(super) fn info(&self, port: u16) -> Info {
        Info {
            name: self.name.clone(),
            role: self.core.role.as_str().to_owned(),
            user: self.user.clone(),
            leader: authority(&self.common.address.hostname, port),
            master: self.master.to_string(),
            master_url: None,
            zk: self.zk.as_ref().map(ToString::to_string),
            failover_seconds: self.failover_timeout.as_secs(),
            default_network: self.default_network.clone().unwrap_or_default(),
        }
    }

    /// Returns the settings of the driver, for a scheduler at `url`.
    pub(super) fn driver(&self, id: Option<&FrameworkId>, url: String) -> SchedulerConfig {
        let capabilities = [
            Type::PartitionAware,
            Type::ReservationRefinement,
            Type::TaskKillingState,
            Type::GpuResources,
        ];
        // Commands and pages find the scheduler by this label, whatever its name is.
        let label = Label {
            key: "scheduler".to_owned(),
            value: Some(PROGRAM.name.to_owned()),
        };
        let abilities = Label {
            key: model::abilities::LABEL.to_owned(),
            value: Some("true".to_owned()),
        };
        let framework_info = FrameworkInfo {
            id: id.map(FrameworkId::to_proto),
            name: self.name.clone(),
            user: self.user.clone(),
            role: Some(self.core.role.as_str().to_owned()),
            principal: self.login.principal.clone(),
            hostname: Some(self.common.address.hostname.clone()),
            webui_url: Some(url),
            failover_timeout: Some(self.failover_timeout.as_secs_f64()),
            checkpoint: Some(true),
            capabilities: capabilities
                .map(|it| Capability {
                    r#type: Some(it.into()),
                })
                .to_vec(),
            labels: Some(Labels {
                labels: vec![label, abilities],
            }),
            ..FrameworkInfo::default()
        };
        let master = self.detector.clone();
        let master = master.unwrap_or_else(|| detector(&self.master));
        SchedulerConfig {
            transport: Transport::Http {
                content_type: ContentType::Protobuf,
                authorization: self.login.authorization.clone(),
            },
            // An update is acknowledged once its consequences are stored.
            acknowledgements: Acknowledgements::Explicit,
            ..SchedulerConfig::new(master, framework_info)
        }
    }
}

/// Returns `host:port`, with brackets around an IPv6 address.
pub(super) fn authority(host: &str, port: impl std::fmt::Display) -> String {
    match host.contains(':') {
        true => format!("[{host}]:{port}"),
        false => format!("{host}:{port}"),
    }
}

/// Returns the URL of the daemon at `host:port`, which is encrypted if this one is.
pub(super) fn url(authority: &str, node: &Node) -> String {
    let scheme = if node.is_encrypted() { "https" } else { "http" };
    format!("{scheme}://{authority}")
}
