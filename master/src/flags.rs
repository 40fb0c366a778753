//! The flags of `mesos-master`. They have the same names as those of Apache Mesos.

mod cores;

use std::path::PathBuf;
use std::time::Duration;

use daemon::flags::{Flag, FlagError, Flags, LocatorError, MasterLocator, Program, Secret, ZkUrl};
use daemon::{self, AddressError, Authentication, AuthenticationError, AuthorizationError, Common};
use master_core::allocator;
use messages::json::{self, JsonError};
use messages::table::Described;
use messages::v1;
use model::ResourceError;
use runtime::http::Access;
use serde::Serialize;
use serde_json::Value;
use thiserror::Error;

use crate::logins::RequiredLogins;
use crate::rate_limits::RateLimits;
use crate::registrar::Timeouts;

const FLAGS: &[Flag] = &[
    Flag::duration("agent_ping_timeout", "Timeout for an agent's response to a ping.")
        .default("15secs")
        .deprecated(&["slave_ping_timeout"]),
    Flag::text(
        "agent_removal_rate_limit",
        "Maximum rate at which agents are marked unreachable, such as 1/10mins.",
    )
    .deprecated(&["slave_removal_rate_limit"]),
    Flag::duration(
        "agent_reregister_timeout",
        "Timeout for agents to register again after a failover. At least 10mins.",
    )
    .default("10mins")
    .deprecated(&["slave_reregister_timeout"]),
    Flag::duration(
        "agent_restart_timeout",
        "Time for which an agent's missed pings don't count while its host is up and refuses\n\
         connections to the agent's port, as during a restart. By default they all count.",
    ),
    Flag::duration("allocation_interval", "Interval between allocations over all agents.")
        .default("1secs"),
    Flag::text("allocator", "Allocator to use. Only `hierarchical`, also called `HierarchicalDRF`, is supported.").default("hierarchical"),
    Flag::number(
        "allocator_agent_recovery_factor",
        "Fraction of the known agents that must return after a failover before offers resume. Only \
         applies if a role has a quota.",
    )
    .default("0.8"),
    Flag::duration(
        "allocator_recovery_timeout",
        "Maximum time to wait for the agents of --allocator_agent_recovery_factor.",
    )
    .default("10mins"),
    Flag::duration(
        "authentication_v0_timeout",
        "Time within which an agent or a framework's driver must finish its login.",
    )
    .default("15secs"),
    Flag::bool(
        "authenticate_agents",
        "Require agents to authenticate.",
    )
    .default("false")
    .deprecated(&["authenticate_slaves"]),
    Flag::bool(
        "authenticate_frameworks",
        "Require frameworks that use libprocess messages to authenticate.",
    )
    .default("false")
    .deprecated(&["authenticate"]),
    Flag::bool(
        "authenticate_http_frameworks",
        "Require frameworks that use HTTP to authenticate.",
    )
    .default("false"),
    Flag::text("cluster", "Name of the cluster, shown in the web UI.").free_text(),
    Flag::path(
        "credentials",
        "File with the principals and secrets of clients: one pair per line, or JSON such\n\
         as\n\
         {\"credentials\": [{\"principal\": \"p\", \"secret\": \"s\"}]}.",
    ),
    Flag::json(
        "domain",
        "Region and zone of this master: JSON such as\n\
         {\"fault_domain\": {\"region\": {\"name\": \"r\"}, \"zone\": {\"name\": \"z\"}}}.\n\
         Agents in other regions are offered only to REGION_AWARE frameworks.",
    ),
    Flag::text(
        "fair_sharing_excluded_resource_names",
        "Comma-separated names of resources that fair sharing ignores.",
    ),
    Flag::bool(
        "filter_gpu_resources",
        "Offer agents with GPUs only to frameworks with the capability GPU_RESOURCES.",
    )
    .default("true"),
    Flag::text("framework_sorter", "Order in which the frameworks of a role get offers: drf or random.")
        .default("drf"),
    Flag::integer("max_agent_ping_timeouts", "Number of missed pings after which an agent is marked unreachable.")
        .default("5")
        .deprecated(&["max_slave_ping_timeouts"]),
    Flag::integer(
        "max_agents",
        "Maximum number of agents, including unreachable ones. The last quarter is\n\
         kept for addresses that have few. Known agents can always return.",
    )
    .default("250000"),
    Flag::integer("max_frameworks", "Maximum number of frameworks. The last quarter is kept for addresses that have few.")
        .default("10000"),
    Flag::bytes(
        "max_framework_memory",
        "Maximum memory for frameworks and their tasks. The last quarter is kept for\n\
         addresses that use little.",
    )
    .default("4GB"),
    Flag::integer("max_completed_frameworks", "Maximum number of completed frameworks to remember.").default("50"),
    Flag::integer(
        "max_completed_tasks_per_framework",
        "Maximum number of completed tasks to remember for each framework.",
    )
    .default("1000"),
    Flag::integer(
        "max_operator_event_stream_subscribers",
        "Maximum number of subscribers to the operator event stream. Above it, the oldest\n\
         is disconnected.",
    )
    .default("1000"),
    Flag::integer(
        "max_unreachable_tasks_per_framework",
        "Maximum number of tasks on unreachable agents to remember for each framework.",
    )
    .default("1000"),
    Flag::text(
        "min_allocatable_resources",
        "Minimum resources in an offer. '|' separates alternatives, ';' resources that are all required.",
    )
    .default("cpus:0.01|mem:32"),
    Flag::duration("offer_timeout", "Time after which an unanswered offer is rescinded. By default offers don't\n\
         expire."),
    Flag::duration("idle_offer_timeout", "Time after which an unanswered offer counts as declined, if another\n\
         framework wants offers. By default, and with 0secs, there is no limit."),
    Flag::integer("port", "Port to listen on.").default("5050"),
    Flag::bool("preemption", "Kill preemptible tasks, such as the commands of `mesos run`, when a service or\n\
         job needs their room.")
        .default("false"),
    Flag::duration("max_preemption_grace", "Longest grace period of a preempted task. By default, it gets as much as\n\
         it asks for."),
    Flag::bool("team_frameworks", "Let members of teams, and tasks with logins, run frameworks that get no more than\n\
         a team's services. `mesos init` sets it.")
        .default("false"),
    Flag::bool("team_shares", "Apply default limits to what a team's quota omits, and enforce\n\
         its limit of disk space. With --preemption, a starved team also preempts.")
        .default("false"),
    Flag::duration("fair_share_timeout", "Time for which a team waits for its fair share before it preempts. Tasks that\n\
         reach their time limits within this time are left alone.")
        .default("5mins"),
    Flag::bool("publish_per_framework_metrics", "Publish separate metrics for each framework.")
        .default("true"),
    Flag::text(
        "recovery_agent_removal_limit",
        "Maximum share of agents that may be missing after a failover. If more are, the master exits.",
    )
    .default("100%")
    .deprecated(&["recovery_slave_removal_limit"]),
    Flag::text("registry", "Storage of the registry: replicated_log (ZooKeeper with --zk, otherwise a file)\n\
         or in_memory.")
        .default("replicated_log"),
    Flag::duration("registry_fetch_timeout", "Timeout for reading the registry.")
        .default("1mins"),
    Flag::duration("registry_gc_interval", "Interval between garbage collections of the registry.").default("15mins"),
    Flag::duration(
        "registry_max_agent_age",
        "Time after which unreachable and gone agents, and removed frameworks, are forgotten.",
    )
    .default("2weeks"),
    Flag::integer(
        "registry_max_agent_count",
        "Maximum number of unreachable agents to remember. The same limit applies to gone\n\
         agents and to removed frameworks.",
    )
    .default("102400"),
    Flag::duration("registry_store_timeout", "Timeout for a write to the registry.").default("5secs"),
    Flag::json(
        "rate_limits",
        "Limits on the libprocess messages per second from frameworks. JSON such as\n\
         {\"limits\": [{\"principal\": \"p\", \"qps\": 10, \"capacity\": 1000}]}.",
    ),
    Flag::integer(
        "quorum",
        "Majority of the expected masters: 2 of 3, 3 of 5. Only used to warn if the\n\
         number of masters doesn't match.",
    ),
    Flag::bool("require_agent_domain", "Refuse agents that have no --domain.").default("false"),
    Flag::text("role_sorter", "Order in which roles get offers: drf or random.")
        .default("drf")
        .deprecated(&["user_sorter"]),
    Flag::text("roles", "Comma-separated roles that frameworks may use. By default any role is allowed."),
    Flag::bool("root_submissions", "Allow frameworks to run tasks as root.").default("true"),
    Flag::text("weights", "Initial weights of roles, such as a=2.5,b=1. Ignored if the registry has\n\
         weights."),
    Flag::path(
        "whitelist",
        "File with one host name per line. Only these agents are offered. The file is\n\
         reloaded when it changes. `*` allows all agents.",
    ),
    Flag::path("work_dir", "Directory for the registry. Required unless --registry=in_memory."),
    Flag::text(
        "zk",
        "ZooKeeper ensemble that elects the leader and stores the registry:\n\
         zk://host1:2181,host2:2181/mesos, zk://user:password@host:2181/mesos, or\n\
         file:///path of a file with the URL.",
    )
    .secret(Secret::Credentials),
    Flag::duration(
        "zk_session_timeout",
        "ZooKeeper session timeout. A master without contact for this long loses its\n\
         leadership.",
    )
    .default("10secs"),
];

/// `mesos-master` and all its flags.
pub const PROGRAM: Program = Program {
    name: "mesos-master",
    version: concat!("mesos ", env!("CARGO_PKG_VERSION")),
    environment_prefix: "MESOS_",
    arguments: "",
    flags: &[
        FLAGS,
        crate::unimplemented::FLAGS,
        daemon::unimplemented::COMMON,
        daemon::MODULES,
        daemon::COMMON,
        daemon::MASTER_AUTHENTICATION,
        daemon::AUTHORIZATION,
        daemon::LOCAL_USERS,
        runtime::http::FLAGS,
        runtime::limits::FLAGS,
        daemon::logging::FLAGS,
    ],
};

/// The reason why a flag's value is invalid.
#[derive(Debug, Error)]
pub enum OptionError {
    /// The value has the wrong type.
    #[error(transparent)]
    Flag(#[from] FlagError),
    /// The master's address can't be determined.
    #[error(transparent)]
    Address(#[from] AddressError),
    /// The value has the right type, but the flag doesn't support it.
    #[error("--{flag}={value}: {expected}")]
    Unfit {
        /// The flag's name.
        flag: &'static str,
        /// Its value.
        value: String,
        /// A description of valid values.
        expected: &'static str,
    },
    /// The JSON is not the message that the flag takes.
    #[error("--{flag}: {error}")]
    Json {
        /// The flag's name.
        flag: &'static str,
        /// The parse error.
        error: JsonError,
    },
    /// The registry has no directory.
    #[error("Flag 'work_dir' is required unless --registry=in_memory, but it was not provided")]
    NoWorkDir,
    /// Authentication can't be set up.
    #[error(transparent)]
    Authentication(#[from] AuthenticationError),
    /// Authorization can't be set up.
    #[error(transparent)]
    Authorization(#[from] AuthorizationError),
    /// The address of ZooKeeper is invalid.
    #[error("--zk: {0}")]
    ZooKeeper(LocatorError),
    /// The resources can't be parsed.
    #[error("--{flag}: {error}")]
    Resources {
        /// The flag's name.
        flag: &'static str,
        /// The parse error.
        error: ResourceError,
    },
}

/// The storage of the registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RegistryKind {
    /// ZooKeeper if there are several masters, otherwise a file in the work directory.
    Durable,
    /// Memory, for tests.
    Memory,
}

/// The master's options, parsed from its flags.
#[derive(Debug)]
pub struct Options {
    /// The options that all daemons have.
    pub common: Common,
    /// The rates at which frameworks may send messages.
    pub rate_limits: RateLimits,
    /// Agents and frameworks that must log in by messages.
    pub logins: RequiredLogins,
    /// The cluster's name.
    pub cluster: Option<String>,
    /// The master's region and zone.
    pub domain: Option<v1::DomainInfo>,
    /// The file with the hosts whose agents may be offered, if they are limited.
    pub whitelist: Option<PathBuf>,
    /// The core's configuration.
    pub core: master_core::Config,
    /// The allocator's configuration.
    pub allocator: allocator::Config,
    /// The storage of the registry.
    pub registry: RegistryKind,
    /// Time limits for accessing the registry.
    pub timeouts: Timeouts,
    /// The directory for the master's files. Unused, and perhaps empty, if the registry is in memory.
    pub work_dir: PathBuf,
    /// The ensemble that elects the leader, if there are several masters.
    pub zk: Option<ZkUrl>,
    /// Time after which ZooKeeper ends the session of a silent master.
    pub zk_session_timeout: Duration,
    /// More than half of the expected masters.
    pub quorum: Option<usize>,
    /// Values that don't take full effect. They are logged when the master starts.
    pub warnings: Vec<String>,
}

impl Options {
    /// Parses the flags. `variable` reads the environment, for the `LIBPROCESS_` variables.
    pub fn read(
        flags: &Flags,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, OptionError> {
        let mut warnings = Vec::new();
        let (registry, work_dir) = registry(flags)?;
        let domain = domain(flags, &mut warnings)?;
        let authentication = Authentication::read(
            "mesos-master",
            "credentials",
            Some("authenticate_http_frameworks"),
            flags,
        )?;
        let zk: Option<String> = flags.get("zk")?;
        Ok(Self {
            logins: required_logins(flags, &authentication)?,
            common: Common::read::<OptionError>(flags, authentication, zk.as_deref(), variable)?,
            rate_limits: rate_limits(flags, &mut warnings)?,
            cluster: flags.get("cluster")?,
            core: cores::master(flags, &mut warnings)?,
            allocator: cores::allocator(flags, domain.as_ref(), &mut warnings)?,
            domain,
            whitelist: whitelist(flags)?,
            registry,
            timeouts: Timeouts {
                fetch: flags.get("registry_fetch_timeout")?,
                store: flags.get("registry_store_timeout")?,
            },
            work_dir,
            zk: zookeeper(flags)?,
            zk_session_timeout: flags.get("zk_session_timeout")?,
            quorum: quorum(flags, &mut warnings)?,
            warnings,
        })
    }
}

impl Options {
    /// Returns whether anybody can run tasks without credentials.
    pub(crate) fn is_open(&self) -> bool {
        let is_open = |access| self.common.authentication.is_open(access);
        is_open(Access::Write) || is_open(Access::Client) || !self.logins.frameworks
    }
}

fn required_logins(
    flags: &Flags,
    authentication: &Authentication,
) -> Result<RequiredLogins, OptionError> {
    let needs = |flag| match flags.get(flag)? {
        true if authentication.credentials().is_none() => {
            let credentials = "credentials";
            Err(AuthenticationError::NoCredentials { flag, credentials })
        }
        needs => Ok(needs),
    };
    Ok(RequiredLogins {
        credentials: authentication.credentials().cloned(),
        frameworks: needs("authenticate_frameworks")?,
        agents: needs("authenticate_agents")?,
    })
}

fn rate_limits(flags: &Flags, warnings: &mut Vec<String>) -> Result<RateLimits, OptionError> {
    let Some(value) = flags.get::<Option<Value>>("rate_limits")? else {
        return Ok(RateLimits::default());
    };
    let limits = message("rate_limits", &value, warnings)?;
    RateLimits::new(limits, warnings)
        .or_else(|expected| unfit("rate_limits", value.to_string(), expected))
}

fn domain(
    flags: &Flags,
    warnings: &mut Vec<String>,
) -> Result<Option<v1::DomainInfo>, OptionError> {
    let Some(value) = flags.get::<Option<Value>>("domain")? else {
        if flags.get("require_agent_domain")? {
            let text = "no agent can register: --require_agent_domain admits only agents with a \
                        domain, and those need a master with --domain";
            warnings.push(text.to_owned());
        }
        return Ok(None);
    };
    let domain: v1::DomainInfo = message("domain", &value, warnings)?;
    if domain.fault_domain.is_none() {
        let expected = "expected a 'fault_domain' with a 'region' and a 'zone'";
        return unfit("domain", value.to_string(), expected);
    }
    Ok(Some(domain))
}

/// Reads a flag's JSON as Apache Mesos does, which ignores unknown fields. Warns of the first.
fn message<M: Described + Serialize>(
    flag: &'static str,
    value: &Value,
    warnings: &mut Vec<String>,
) -> Result<M, OptionError> {
    let message = json::from_value(value).map_err(|error| OptionError::Json { flag, error })?;
    if let Err(error) = json::from_value_strictly::<M>(value) {
        warnings.push(format!("ignoring a part of --{flag}: {error}"));
    }
    Ok(message)
}

fn quorum(flags: &Flags, warnings: &mut Vec<String>) -> Result<Option<usize>, OptionError> {
    let Some(given) = flags.get::<Option<i64>>("quorum")? else {
        return Ok(None);
    };
    let quorum = usize::try_from(given).ok().filter(|&quorum| quorum > 0);
    if quorum.is_none() {
        warnings.push(format!("ignoring --quorum={given}: expected 1 or more"));
    }
    Ok(quorum)
}

/// Returns the file of the whitelist, or `None` if all agents are allowed.
fn whitelist(flags: &Flags) -> Result<Option<PathBuf>, OptionError> {
    let Some(path) = flags.get::<Option<PathBuf>>("whitelist")? else {
        return Ok(None);
    };
    let path = path.to_string_lossy();
    let path = path.strip_prefix("file://").unwrap_or(&path);
    Ok((!["", "*"].contains(&path)).then(|| path.into()))
}

/// Returns the storage of the registry, and the work directory.
fn registry(flags: &Flags) -> Result<(RegistryKind, PathBuf), OptionError> {
    let registry: String = flags.get("registry")?;
    let work_dir: Option<PathBuf> = flags.get("work_dir")?;
    let work_dir = work_dir.filter(|path| !path.as_os_str().is_empty());
    match (registry.as_str(), work_dir) {
        ("in_memory", work_dir) => Ok((RegistryKind::Memory, work_dir.unwrap_or_default())),
        // `log_storage` is its former name, which Apache Mesos still accepts.
        ("replicated_log" | "log_storage", Some(work_dir)) => Ok((RegistryKind::Durable, work_dir)),
        ("replicated_log" | "log_storage", None) => Err(OptionError::NoWorkDir),
        _ => unfit("registry", registry, "expected replicated_log or in_memory"),
    }
}

/// Parses the address of ZooKeeper. Its path may not be `/`, which other software uses too.
fn zookeeper(flags: &Flags) -> Result<Option<ZkUrl>, OptionError> {
    let Some(value) = flags.get::<Option<String>>("zk")? else {
        return Ok(None);
    };
    match value.parse::<MasterLocator>() {
        Ok(MasterLocator::ZooKeeper(url)) => Ok(Some(url)),
        Ok(MasterLocator::Fixed(_) | MasterLocator::List(_)) => {
            unfit("zk", value, "expected zk://host:port/path")
        }
        Err(error) => Err(OptionError::ZooKeeper(error)),
    }
}

fn unfit<T>(flag: &'static str, value: String, expected: &'static str) -> Result<T, OptionError> {
    Err(OptionError::Unfit {
        flag,
        value,
        expected,
    })
}

#[cfg(test)]
mod tests {
    use daemon::flags::Loaded;

    use super::*;

    fn read(args: &[&str]) -> Result<Options, String> {
        let args = args.iter().map(|&arg| arg.to_owned());
        let none: [(String, String); 0] = [];
        let loaded = PROGRAM
            .load(args, none)
            .map_err(|error| error.to_string())?;
        let Loaded::Run(flags) = loaded else {
            panic!("help was not asked for")
        };
        Options::read(&flags, |_| None).map_err(|error| error.to_string())
    }

    #[test]
    fn the_defaults_match_the_cores() {
        let options = read(&["--work_dir=/tmp/x", "--ip=127.0.0.1"]).unwrap();
        let core = master_core::Config::default();
        assert_eq!(format!("{:?}", options.core), format!("{core:?}"));
        assert_eq!(options.common.address.listen, ([127, 0, 0, 1], 5050).into());
        assert_eq!(options.common.address.hostname, "localhost");
        assert_eq!(options.allocator.min_allocatable.len(), 2);
        assert_eq!(options.common.http, runtime::http::Settings::default());
    }

    #[test]
    fn values_of_apache_mesos_are_accepted() {
        for arg in [
            "--allocator=HierarchicalDRF",
            "--registry=log_storage",
            "--weights=",
            "--roles=",
            "--min_allocatable_resources=",
            "--min_allocatable_resources=disk:1|cpus:0.01;mem:32;ports:1",
            "--slave_removal_rate_limit=100/1mins",
            "--recovery_slave_removal_limit=12.5%",
            r#"--rate_limits={"limits": [{"principal": "p", "qps": "5.5", "capacity": "10"}]}"#,
        ] {
            let options = read(&["--work_dir=/tmp/x", "--ip=127.0.0.1", arg]).unwrap();
            assert_eq!(options.warnings, [""; 0], "{arg}");
        }
        let options = read(&["--ip=127.0.0.1", "--registry=in_memory"]).unwrap();
        assert_eq!(options.registry, RegistryKind::Memory);
    }

    #[test]
    fn values_without_effect_are_reported() {
        for (args, words) in [
            ("--allocator=org_example_Allocator", "hierarchical"),
            ("--quorum=0", "--quorum=0"),
            ("--require_agent_domain", "no agent can register"),
            ("--min_allocatable_resources=cpu:1", "'cpu'"),
            ("--roles=a --weights=b=2", "'b'"),
            ("--weights=a=2,a=3", "twice"),
            (r#"--rate_limits={"limit":[{"principal":"p"}]}"#, "'limit'"),
            (r#"--rate_limits={"aggregate_default_capacity":1}"#, "qps"),
        ] {
            let mut all = vec!["--work_dir=/tmp/x", "--ip=127.0.0.1"];
            all.extend(args.split(' '));
            let warnings = read(&all).unwrap().warnings.join("\n");
            assert!(warnings.contains(words), "{args}: {warnings}");
        }
    }

    #[test]
    fn the_whitelist_is_a_path_or_a_star() {
        for (value, path) in [
            ("/etc/hosts.txt", Some("/etc/hosts.txt")),
            ("file:///etc/hosts.txt", Some("/etc/hosts.txt")),
            ("*", None),
        ] {
            let flag = format!("--whitelist={value}");
            let options = read(&["--work_dir=/tmp/x", "--ip=127.0.0.1", &flag]).unwrap();
            assert_eq!(options.whitelist, path.map(PathBuf::from));
        }
    }

    #[test]
    fn errors_name_the_flag_and_valid_values() {
        for (arg, words) in [
            ("--agent_ping_timeout=1ms", "agent_ping_timeout"),
            ("--agent_reregister_timeout=1mins", "10mins or more"),
            ("--recovery_agent_removal_limit=120%", "0% to 100%"),
            ("--agent_removal_rate_limit=often", "1/10mins"),
            ("--registry=disk", "in_memory"),
            ("--role_sorter=fifo", "drf or random"),
            ("--weights=a", "role=weight"),
            ("--roles=a b", "roles"),
            ("--domain={}", "fault_domain"),
            (
                r#"--domain={"fault_domain":{"zone":{"name":"z"}}}"#,
                "region",
            ),
            (r#"--rate_limits={"aggregate_default_qps":1e-300}"#, "qps"),
            (
                r#"--rate_limits={"limits":[{"principal":"p"},{"principal":"p"}]}"#,
                "only once",
            ),
            ("--allowed_hosts=https://example.com/", "without scheme"),
            ("--nonsense=1", "nonsense"),
            ("--port=70000", "port"),
        ] {
            let error = read(&["--work_dir=/tmp/x", "--ip=127.0.0.1", arg]).unwrap_err();
            assert!(error.contains(words), "{arg}: {error}");
        }
        assert!(read(&["--ip=127.0.0.1"]).unwrap_err().contains("work_dir"));
    }
}
