//! The flags of `mesos-scheduler`.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use actors::framework::current_user;
use actors::scheduler_driver::{Acknowledgements, SchedulerConfig, Transport};
use client::detector::{Detector, default_master, detector_with_login};
use client::http_client::ContentType;
use client::login::Login;
use daemon::flags::{Flag, Flags, MasterLocator, Program, Secret, ZkUrl};
use daemon::{Authentication, Common, CredentialsFile};
use journal::Contents as _;
use messages::v1::framework_info::{Capability, capability::Type};
use messages::v1::{FrameworkInfo, Label, Labels};
use model::{FrameworkId, Role};
use runtime::Node;
use runtime::units::Bytes;
use scheduler_core::backend::Info;
use scheduler_core::proxy::ProxyConfig;
use scheduler_core::state::State;
use scheduler_core::{Config, Effect, Groups, Name, Scheduler, Timestamp};

use super::store::{Export, Keys};

/// Key of the label by which commands and pages find the scheduler, whatever its name is.
const LABEL: &str = "scheduler";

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
        daemon::LOCAL_USERS,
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
    Flag::bool(
        "fresh_start",
        "Whether to start with an empty state although the cluster has tasks or\n\
         volumes of this scheduler. Remove it afterwards.",
    )
    .default("false"),
    Flag::text(
        "group_roles",
        "Roles that top-level groups have instead of --role, such as shop=eng/shop,blog=blog.\n\
         With file://PATH, changes apply without a restart.",
    ),
    Flag::text(
        "group_users",
        "Users that top-level groups have instead of --user, such as shop=team-shop. Their\n\
         images need agents with docker/confinement. May be file://PATH, too.",
    ),
    Flag::text(
        "public_url",
        "URL of the scheduler's web UI behind a reverse proxy, such as\n\
         https://example.com/services/. The master's web UI links to it.",
    ),
    Flag::text(
        "master_public_url",
        "URL of the master's web UI behind a reverse proxy. The scheduler's web UI links\n\
         to it.",
    ),
    Flag::path(
        "http_credentials",
        "File with the principals and secrets of HTTP clients.",
    ),
    Flag::text(
        "master",
        "Address of the master: host:port, a comma-separated list of these, or\n\
         zk://host:port/path. Defaults to MESOS_MASTER, or 127.0.0.1:5050.",
    )
    .secret(Secret::Credentials),
    Flag::bytes(
        "disk_reserve",
        "The --disk_reserve of an agent that shares the disk of --work_dir. Uploads leave\n\
         that much more free.",
    ),
    Flag::bytes(
        "max_group_uploads_size",
        "Maximum size of the uploads of a team, or of another top-level group.",
    )
    .default("16GB"),
    Flag::text("name", "Name of the framework.").default("mesos-scheduler"),
    Flag::text(
        "network_subnet",
        "Addresses of each group's private network. No machine may have a route into it.\n\
         A network keeps its subnet while it has tasks.",
    )
    .default("10.232.0.0/16"),
    Flag::integer("port", "Port to listen on.").default("8080"),
    Flag::path(
        "previous_secrets_key",
        "File with the former --secrets_key. The leader encrypts its secrets anew.",
    ),
    Flag::number(
        "proxy_cpus",
        "CPUs of the proxy on each agent. Raise it if the agents limit CPU time.",
    )
    .default("0.1"),
    Flag::text(
        "proxy_search_path",
        "PATH in which the agents look for `mesos`, to run the proxy. Defaults to\n\
         this program's directory and the usual ones.",
    ),
    Flag::text(
        "proxy_user",
        "User that runs the proxy. Defaults to --user. As mesos-proxy, it can open ports\n\
         below 1024 on agents with the isolator network/low_ports.",
    ),
    Flag::bool(
        "publish_ipv6",
        "Whether published ports also open on the agents' IPv6 addresses. A change\n\
         restarts the proxy.",
    )
    .default("false"),
    Flag::bool(
        "proxy_user_on_demand",
        "Whether the proxy changes to --proxy_user only when a port below 1024 is\n\
         published. The change restarts it.",
    )
    .default("false"),
    Flag::text(
        "reserved_ports",
        "Ports of other daemons, comma-separated. If there are any, no service may\n\
         publish these or the scheduler's own.",
    ),
    Flag::bool(
        "publish_service_ports",
        "Whether each agent's proxy forwards the service ports of all services, as\n\
         marathon-lb does.",
    )
    .default("false"),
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
        "upload_servers",
        "IP:PORT of all schedulers with this --zk, comma-separated. Most of them must store\n\
         an upload. Defaults to a list of IP addresses in --master, with this --port.",
    ),
    Flag::text(
        "user",
        "User that runs tasks which name none. Defaults to the current user.",
    ),
    Flag::path(
        "work_dir",
        "Directory for the state and the uploads. With --zk it is optional, and keeps a\n\
         copy of the state.",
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

/// Examines the core and its effects at the end of a batch.
pub(super) type Auditor = Arc<dyn Fn(&Scheduler, &[Effect], Timestamp) + Send + Sync>;

/// The values of the flags.
pub struct Options {
    pub(super) common: Common,
    pub(super) core: Config,
    pub(super) login: Login,
    pub(super) public_url: Option<String>,
    master_public_url: Option<String>,
    pub(super) work_dir: Option<PathBuf>,
    pub(super) zk: Option<ZkUrl>,
    pub(super) zk_session_timeout: Duration,
    pub(super) keys: Keys,
    /// The stores of uploads: those of the flag, and after the start those in use.
    pub(super) upload_servers: Vec<SocketAddr>,
    pub(super) max_group_upload_bytes: u64,
    pub(super) disk_reserve_bytes: u64,
    /// Whether to start with an empty state without asking the master.
    pub(super) is_fresh_start: bool,
    master: MasterLocator,
    detector: Option<Arc<dyn Detector>>,
    pub(super) auditor: Auditor,
    pub(super) name: String,
    pub(super) user: String,
    pub(super) failover_timeout: Duration,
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
        let master = MasterLocator::read(&master)?;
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
        let zk = zk.map(|url| url.parse::<ZkUrl>()).transpose()?;
        let key = flags.get::<Option<PathBuf>>("secrets_key")?;
        let previous_key = flags.get::<Option<PathBuf>>("previous_secrets_key")?;
        let keys = Keys::read(key.as_deref(), previous_key.as_deref())?;
        let refuse_secrets = (zk.is_some() && !keys.encrypts()).then(|| {
            "all clients of ZooKeeper could read a secret: start the schedulers with --secrets_key".to_owned()
        });
        let authentication = Authentication::read(PROGRAM.name, "http_credentials", None, flags)?;
        let cluster = master.to_string();
        let mut common =
            Common::read::<Box<dyn Error>>(flags, authentication, Some(&cluster), variable)?;
        // Definitions can hold passwords, and Marathon has no JSONP either.
        common.http = common.http.without_jsonp();
        Ok(Self {
            common,
            core: Config {
                name: flags.get("name")?,
                role,
                groups: groups(flags)?,
                principal: login.principal.clone(),
                proxy: ProxyConfig {
                    cpus: Some(flags.get::<f64>("proxy_cpus")?)
                        .filter(|it| (0.01..=1.0).contains(it))
                        .ok_or("Invalid --proxy_cpus: expected a number from 0.01 to 1")?,
                    search_path: (flags.get::<Option<String>>("proxy_search_path")?)
                        .or_else(own_search_path),
                    serves_service_ports: flags.get("publish_service_ports")?,
                    has_ipv6: flags.get("publish_ipv6")?,
                    user: flags.get("proxy_user")?,
                    is_user_on_demand: flags.get("proxy_user_on_demand")?,
                    reserved_ports: reserved_ports(flags)?,
                },
                network_subnet: (flags.get::<String>("network_subnet")?.parse())
                    .map_err(|error| format!("Invalid --network_subnet: {error}"))?,
                launch_timeout: flags.get("task_launch_timeout")?,
                refuse_secrets,
            },
            login,
            work_dir: flags.get("work_dir")?,
            zk,
            zk_session_timeout: flags.get("zk_session_timeout")?,
            keys,
            upload_servers: upload_servers(flags)?,
            max_group_upload_bytes: flags.get::<Bytes>("max_group_uploads_size")?.get(),
            disk_reserve_bytes: flags
                .get::<Option<Bytes>>("disk_reserve")?
                .map_or(0, Bytes::get),
            is_fresh_start: flags.get("fresh_start")?,
            master,
            public_url: page_url(flags, "public_url")?,
            master_public_url: page_url(flags, "master_public_url")?,
            detector: None,
            auditor: Arc::new(|_, _, _| {}),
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

    /// Shows `auditor` the core and its effects at the end of each batch, for simulations.
    #[must_use]
    pub fn with_auditor(self, auditor: Auditor) -> Self {
        Self { auditor, ..self }
    }

    pub(super) fn detector(&self) -> Arc<dyn Detector> {
        let own = self.detector.clone();
        own.unwrap_or_else(|| detector_with_login(&self.master, self.login.authorization.as_ref()))
    }

    /// Returns the addresses of all schedulers, or none if they are unknown. The candidates in ZooKeeper would not do:
    /// a majority must also count the servers that are down.
    pub(super) fn find_upload_servers(&self, own: SocketAddr) -> Result<Vec<SocketAddr>, String> {
        if !self.upload_servers.is_empty() {
            if self.zk.is_none() || self.work_dir.is_none() || !self.upload_servers.contains(&own) {
                return Err(format!(
                    "--upload_servers needs --zk and --work_dir, and must include this scheduler, {own}"
                ));
            }
            return Ok(self.upload_servers.clone());
        }
        if self.zk.is_none() {
            return Ok(vec![own]);
        }
        let MasterLocator::List(masters) = &self.master else {
            return Ok(Vec::new());
        };
        let beside_masters = masters.iter().map(|master| {
            let master: SocketAddr = master.authority().parse().ok()?;
            Some(SocketAddr::new(master.ip(), own.port()))
        });
        let servers = beside_masters.collect::<Option<BTreeSet<_>>>();
        let servers = servers.filter(|it| it.len() == masters.len() && it.contains(&own));
        Ok(servers.into_iter().flatten().collect())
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
            master_public_url: self.master_public_url.clone(),
            zk: self
                .zk
                .as_ref()
                .map(|url| Export::SUBJECT.url(url).to_string()),
            failover_seconds: self.failover_timeout.as_secs(),
            default_network: self.default_network.clone().unwrap_or_default(),
        }
    }

    /// Returns the settings of the driver, for a scheduler at `url`.
    pub(super) fn driver(&self, state: &State, url: String) -> SchedulerConfig {
        let capabilities = [
            Type::PartitionAware,
            Type::ReservationRefinement,
            Type::TaskKillingState,
            Type::GpuResources,
            Type::SharedResources,
        ];
        let stores: Vec<_> = self
            .upload_servers
            .iter()
            .map(ToString::to_string)
            .collect();
        let stores = (!stores.is_empty()).then(|| stores.join(","));
        let labels = [
            (LABEL, Some(PROGRAM.name)),
            (model::abilities::LABEL, Some("true")),
            (model::claims::KEEP_PLACES_LABEL, Some("true")),
            (
                model::validation::framework::CHANGES_USER_LABEL,
                Some("true"),
            ),
            (webui::SUMMARY_LABEL, Some("/summary")),
            (webui::PUBLIC_URL_LABEL, self.public_url.as_deref()),
            (uploads::STORES_LABEL, stores.as_deref()),
        ];
        let labels = labels.into_iter().filter_map(|(key, value)| {
            Some(Label {
                key: key.to_owned(),
                value: Some(value?.to_owned()),
            })
        });
        let mut framework_info = FrameworkInfo {
            id: state.framework_id.as_ref().map(FrameworkId::to_proto),
            name: self.name.clone(),
            user: self.user.clone(),
            principal: self.login.principal.clone(),
            hostname: Some(self.common.address.hostname.clone()),
            webui_url: Some(url),
            failover_timeout: Some(self.failover_timeout.as_secs_f64()),
            checkpoint: Some(true),
            capabilities: capabilities
                .into_iter()
                .map(|it| Capability {
                    r#type: Some(it.into()),
                })
                .collect(),
            labels: Some(Labels {
                labels: labels.collect(),
            }),
            ..FrameworkInfo::default()
        };
        match self.core.groups.roles.is_empty() {
            true => framework_info.role = Some(self.core.role.to_string()),
            false => set_roles(&mut framework_info, &self.core.roles(state)),
        }
        SchedulerConfig {
            transport: Transport::Http {
                content_type: ContentType::Protobuf,
                authorization: self.login.authorization.clone(),
            },
            // An update is acknowledged once its consequences are stored.
            acknowledgements: Acknowledgements::Explicit,
            ..SchedulerConfig::new(self.detector(), framework_info)
        }
    }
}

/// Reads `--reserved_ports`, and adds the scheduler's own.
fn reserved_ports(flags: &Flags) -> Result<BTreeSet<u16>, Box<dyn Error>> {
    let text = flags
        .get::<Option<String>>("reserved_ports")?
        .unwrap_or_default();
    let mut ports = BTreeSet::new();
    for word in text.split(',').map(str::trim).filter(|it| !it.is_empty()) {
        let invalid =
            |_| format!("Invalid --reserved_ports '{word}': expected numbers such as 5050,5051");
        ports.insert(word.parse().map_err(invalid)?);
    }
    if !ports.is_empty() {
        ports.insert(flags.get("port")?);
    }
    Ok(ports)
}

/// Reads `--upload_servers`. An address counts once, however often it is given.
fn upload_servers(flags: &Flags) -> Result<Vec<SocketAddr>, Box<dyn Error>> {
    let text = flags
        .get::<Option<String>>("upload_servers")?
        .unwrap_or_default();
    let mut servers = BTreeSet::<SocketAddr>::new();
    for word in text.split(',').map(str::trim).filter(|it| !it.is_empty()) {
        let invalid = |_| {
            format!("Invalid --upload_servers '{word}': expected addresses such as 10.0.0.1:8080")
        };
        servers.insert(word.parse().map_err(invalid)?);
    }
    Ok(servers.into_iter().collect())
}

/// Reads the address of pages, and gives it a final slash.
fn page_url(flags: &Flags, name: &str) -> Result<Option<String>, Box<dyn Error>> {
    match flags.get::<Option<String>>(name)? {
        Some(url) if !url.starts_with("http://") && !url.starts_with("https://") => {
            Err(format!("Invalid --{name} '{url}': it must begin with http:// or https://").into())
        }
        url => Ok(url.map(|it| format!("{}/", it.trim_end_matches('/')))),
    }
}

/// Makes a framework one of several roles.
pub(super) fn set_roles(info: &mut FrameworkInfo, roles: &BTreeSet<Role>) {
    let capability = Capability {
        r#type: Some(Type::MultiRole.into()),
    };
    if !info.capabilities.contains(&capability) {
        info.capabilities.push(capability);
    }
    (info.role, info.roles) = (None, roles.iter().map(Role::to_string).collect());
}

/// Reads `--group_roles` and `--group_users`.
pub(super) fn groups(flags: &Flags) -> Result<Groups, Box<dyn Error>> {
    let user = |name: &str| match name.is_empty() {
        true => Err("expected GROUP=USER"),
        false => Ok(name.to_owned()),
    };
    Ok(Groups {
        roles: by_group(flags, ("group_roles", "role"), Role::parse)?,
        users: by_group(flags, ("group_users", "user"), user)?,
    })
}

/// Parses a flag with a list of `GROUP=VALUE`. `noun` names the values.
fn by_group<T, E: ToString>(
    flags: &Flags,
    (flag, noun): (&'static str, &str),
    parse: impl Fn(&str) -> Result<T, E>,
) -> Result<BTreeMap<String, T>, Box<dyn Error>> {
    let (text, mut all) = (
        flags.get::<Option<String>>(flag)?.unwrap_or_default(),
        BTreeMap::new(),
    );
    for pair in text.split(',').map(str::trim).filter(|it| !it.is_empty()) {
        let invalid = |reason: &str| format!("Invalid --{flag} '{pair}': {reason}");
        let form = || invalid(&format!("expected GROUP={}", noun.to_uppercase()));
        let (group, value) = pair.split_once('=').ok_or_else(form)?;
        let group = group.trim().parse::<Name>().ok();
        let group = group.filter(|it| it.top_group() == it.as_str());
        let group = group.ok_or_else(|| invalid("expected the name of a top-level group"))?;
        let value = parse(value.trim()).map_err(|error| invalid(&error.to_string()))?;
        if all.insert(group.to_string(), value).is_some() {
            return Err(invalid(&format!("the group has a {noun} already")).into());
        }
    }
    Ok(all)
}

/// Returns a `PATH` that begins with this program's folder. Agents usually have the same installation.
fn own_search_path() -> Option<String> {
    let program = std::env::current_exe().ok()?;
    let folder = program.parent()?.to_str()?;
    Some(format!("{folder}:/usr/local/bin:/usr/bin:/bin"))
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
