//! The flags of `mesos-agent`. They match those of Apache Mesos, as far as the features exist.

use daemon::flags::{Flag, Program, Secret};

use crate::options::{containers, docker, images, isolation, modules, networks, oversubscription};
use crate::{resources, unimplemented};

const FLAGS: &[Flag] = &[
    Flag::json(
        "agent_features",
        "Capabilities of the agent, as JSON: {\"capabilities\": [{\"type\": \"MULTI_ROLE\"}, ...]}.\n\
         Without RESIZE_VOLUME, its volumes can't grow or shrink. All others are always on.",
    ),
    Flag::text(
        "attributes",
        "Attributes of this machine, such as rack:r1;zone:z2.",
    )
    .folder()
    .checked(resources::check_attributes),
    Flag::json(
        "default_container_info",
        "ContainerInfo, as JSON, for executors that have none.",
    ),
    Flag::bool(
        "authenticate_http_executors",
        "Require executors that use HTTP to authenticate with their token. Needs\n\
         --jwt_secret_key.",
    )
    .default("false"),
    Flag::duration(
        "authentication_backoff_factor",
        "Random time that a login may take beyond --authentication_timeout_min: up to twice this\n\
         at first, and twice as much with each attempt.",
    )
    .default("1secs"),
    Flag::duration(
        "authentication_timeout_max",
        "Maximum time that a login with --credential may take before the agent tries again.",
    )
    .default("1mins"),
    Flag::duration(
        "authentication_timeout_min",
        "Minimum time that a login with --credential may take before the agent tries again.",
    )
    .default("5secs"),
    Flag::path(
        "jwt_secret_key",
        "File with the secret key that signs the tokens of executors.",
    )
    .deprecated(&["executor_secret_key"]),
    Flag::path(
        "credential",
        "File with the principal and secret for authenticating to the master: one line\n\
         with both, or JSON such as\n\
         {\"principal\": \"p\", \"secret\": \"s\"}.",
    ),
    Flag::text(
        "default_role",
        "Role for detected resources, and for those in --resources that name no role.",
    )
    .default("*"),
    Flag::bytes(
        "disk_reserve",
        "Free space that tasks must leave on the disk of --work_dir, such as 2GB. At most a\n\
         tenth of the disk counts. With less, the agent removes old sandboxes and unused\n\
         images, kills the task that fills the disk, and refuses new tasks.",
    ),
    Flag::duration(
        "disk_watch_interval",
        "Interval between checks of the disk usage.",
    )
    .default("1mins"),
    Flag::json(
        "domain",
        "Region and zone of this agent, as JSON of a DomainInfo.",
    ),
    Flag::json(
        "executor_environment_variables",
        "Environment variables for executors and tasks, as a JSON object. They don't\n\
         inherit the agent's environment.",
    ),
    Flag::duration(
        "executor_registration_timeout",
        "Timeout for a new executor to subscribe.",
    )
    .default("1mins"),
    Flag::duration(
        "executor_reregistration_timeout",
        "Timeout for executors to subscribe again after the agent restarts, at most\n\
         15secs. The agent registers as soon as all have subscribed.",
    )
    .default("15secs"),
    Flag::duration(
        "executor_shutdown_grace_period",
        "Default time for an executor to shut down before it is killed.",
    )
    .default("5secs"),
    Flag::duration(
        "gc_delay",
        "Maximum time to keep a sandbox after its executor has ended. See\n\
         --gc_disk_headroom.",
    )
    .default("1weeks"),
    Flag::number(
        "gc_disk_headroom",
        "Fraction of the disk to keep free, from 0 to 1. Sandboxes are kept for gc_delay\n\
         * max(0, 1 - gc_disk_headroom - used fraction of the disk).",
    )
    .default("0.1"),
    Flag::bool(
        "http_command_executor",
        "Passed on to executors. The command executor always uses HTTP.",
    )
    .default("false"),
    Flag::bool(
        "http_executor_domain_sockets",
        "Give executors a Unix domain socket to the agent, in MESOS_DOMAIN_SOCKET. By\n\
         default only the built-in executors get it.",
    ),
    Flag::path(
        "domain_socket_location",
        "Path of the socket for executors, absolute or relative to --work_dir. At most\n\
         107 bytes.",
    )
    .default("agent.sock"),
    Flag::path(
        "http_credentials",
        "File with the principals and secrets of HTTP clients: one pair per line, or JSON\n\
         such as\n\
         {\"credentials\": [{\"principal\": \"p\", \"secret\": \"s\"}]}.",
    ),
    Flag::path(
        "launcher_dir",
        "Directory of the helper programs. By default ../libexec/mesos beside that of this program if it\n\
         exists, otherwise that of this program.",
    ),
    Flag::text(
        "machine_name",
        "Name of this machine in lists and commands, which need not resolve. auto is its\n\
         host name. Frameworks see it as the attribute @name.",
    )
    .checked(crate::machine_name::check),
    Flag::text(
        "master",
        "Address of the master: host:port, a comma-separated list of these,\n\
         zk://host1:2181,host2:2181/mesos, or file:///path of a file with any of them.",
    )
    .secret(Secret::Credentials)
    .required(),
    Flag::integer(
        "max_completed_executors_per_framework",
        "Maximum number of completed executors to remember for each framework.",
    )
    .default("150"),
    Flag::integer("port", "Port to listen on.").default("5051"),
    Flag::text(
        "reconfiguration_policy",
        "Changes to --resources and --attributes to accept when an agent with tasks\n\
         restarts: additive (only additions), equal (none), or any (changes that are\n\
         no additions end the tasks).",
    )
    .default("additive"),
    Flag::text(
        "recover",
        "What to do with running tasks after a restart. reconnect keeps them. cleanup\n\
         kills them, forgets the agent's ID, and exits.",
    )
    .default("reconnect"),
    Flag::duration(
        "recovery_timeout",
        "Time that executors of checkpointing frameworks wait for the agent to restart.",
    )
    .default("15mins"),
    Flag::duration(
        "registration_backoff_factor",
        "Maximum random delay before the first attempt to register. It doubles with each\n\
         attempt.",
    )
    .default("1secs"),
    Flag::text(
        "resources",
        "Resources to offer, such as cpus:4;mem:1024;ports:[31000-32000], or as JSON.\n\
         Omitted cpus, mem, disk and ports are detected.",
    )
    .folder()
    .checked(resources::check),
    Flag::path(
        "sandbox_directory",
        "Path of the sandbox in containers that have their own file system.",
    )
    .default("/mnt/mesos/sandbox"),
    Flag::bool(
        "strict",
        "Exit if the checkpoints are damaged. With --no-strict, kill all tasks and start as a new agent.",
    )
    .default("true"),
    Flag::bool(
        "framework_users",
        "Run the tasks of the principal frameworks/NAME as the user framework-NAME instead\n\
         of nobody. The agent creates that user.",
    )
    .default("false"),
    Flag::bool(
        "switch_user",
        "Run tasks as the user that their command or framework names. Needs root.",
    )
    .default("true"),
    Flag::path(
        "work_dir",
        "Directory for sandboxes and checkpoints. It must not be mounted with noexec.",
    )
    .required(),
    Flag::duration(
        "zk_session_timeout",
        "ZooKeeper session timeout. Without contact for this long, the agent tries\n\
         another server.",
    )
    .default("10secs"),
];

/// The program `mesos-agent` with all its flags.
pub const PROGRAM: Program = Program {
    name: "mesos-agent",
    version: concat!("mesos ", env!("CARGO_PKG_VERSION")),
    environment_prefix: "MESOS_",
    arguments: "",
    flags: &[
        FLAGS,
        containers::FLAGS,
        docker::FLAGS,
        images::FLAGS,
        isolation::FLAGS,
        modules::FLAGS,
        networks::FLAGS,
        oversubscription::FLAGS,
        unimplemented::FLAGS,
        daemon::unimplemented::COMMON,
        daemon::MODULES,
        daemon::COMMON,
        daemon::AUTHENTICATION,
        daemon::AUTHORIZATION,
        daemon::LOCAL_USERS,
        runtime::http::FLAGS,
        runtime::limits::FLAGS,
        daemon::logging::FLAGS,
    ],
};
