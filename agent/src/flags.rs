//! The flags of `mesos-agent`. They match those of Apache Mesos, as far as the features exist.

use actors::daemon;
use runtime::flags::{Flag, Program, Secret};

const FLAGS: &[Flag] = &[
    Flag::json(
        "allowed_devices",
        "JSON of a DeviceWhitelist: devices that containers can use besides the standard ones.\n\
         Needs the isolator cgroups/devices.",
    ),
    Flag::text(
        "attributes",
        "Attributes of this machine, such as rack:r1;zone:z2.",
    )
    .folder(),
    Flag::json(
        "bounding_capabilities",
        "JSON of a CapabilityInfo: the Linux capabilities that tasks can have at most.\n\
         Needs the isolator linux/capabilities.",
    ),
    Flag::bool(
        "cgroups_enable_cfs",
        "Limit containers to the processors that they have requested. By default they can use idle ones.",
    )
    .default("false"),
    Flag::path("cgroups_hierarchy", "Directory in which cgroups are mounted.")
        .default("/sys/fs/cgroup"),
    Flag::integer(
        "cgroups_pids_limit",
        "Maximum number of processes and threads in a container. Needs the isolator cgroups/pids.",
    ),
    Flag::text(
        "cgroups_root",
        "Name of the cgroup that contains those of the containers.",
    )
    .default("mesos"),
    Flag::duration(
        "container_disk_watch_interval",
        "Time between measurements of a sandbox. Needs the isolator disk/du.",
    )
    .default("15secs"),
    Flag::text(
        "containerizers",
        "What runs containers: mesos, or docker,mesos to run those of type DOCKER in Docker.",
    )
    .default("mesos"),
    Flag::json(
        "default_container_info",
        "JSON of a ContainerInfo for executors that bring none.",
    ),
    Flag::bool(
        "authenticate_http_executors",
        "Let only executors that have their token use HTTP. Needs --jwt_secret_key.",
    )
    .default("false"),
    Flag::path(
        "jwt_secret_key",
        "File with the secret key for the tokens of executors.",
    )
    .deprecated(&["executor_secret_key"]),
    Flag::path(
        "credential",
        "File with the principal and the secret for masters that ask for them: JSON such as\n\
         {\"principal\": \"p\", \"secret\": \"s\"}, or a line with both.",
    ),
    Flag::text(
        "default_role",
        "Role of the resources in --resources that name none, and of those detected.",
    )
    .default("*"),
    Flag::text(
        "docker",
        "Accepted for compatibility: the agent uses the engine's socket, and no client program.",
    )
    .default("docker"),
    Flag::json(
        "docker_config",
        "Credentials for image registries: JSON as in ~/.docker/config.json, or file:// and its path.",
    )
    .secret(Secret::All),
    Flag::bool(
        "docker_kill_orphans",
        "Kill this agent's Docker containers whose executor has ended.",
    )
    .default("true"),
    Flag::duration(
        "docker_remove_delay",
        "Time for which ended Docker containers are kept.",
    )
    .default("6hrs"),
    Flag::path("docker_socket", "Socket of the Docker engine.").default("/var/run/docker.sock"),
    Flag::duration(
        "docker_stop_timeout",
        "Time between SIGTERM and SIGKILL for Docker tasks without a kill policy;\n\
         that of --executor_shutdown_grace_period if not given.",
    ),
    Flag::duration(
        "disk_watch_interval",
        "Time between looks at the disk's usage.",
    )
    .default("1mins"),
    Flag::json(
        "domain",
        "JSON of a DomainInfo: the fault domain of this machine.",
    ),
    Flag::json(
        "effective_capabilities",
        "JSON of a CapabilityInfo: the Linux capabilities of tasks that request none.\n\
         Needs the isolator linux/capabilities.",
    ),
    Flag::bool(
        "enforce_container_disk_quota",
        "Kill containers whose sandbox exceeds their disk resources. Needs the isolator disk/du.",
    )
    .default("false"),
    Flag::json(
        "executor_environment_variables",
        "JSON object of the environment variables that executors, and so tasks, are given.\n\
         They inherit nothing else of the agent's environment.",
    ),
    Flag::duration(
        "executor_registration_timeout",
        "Time within which an executor is to subscribe after its launch.",
    )
    .default("1mins"),
    Flag::duration(
        "executor_reregistration_timeout",
        "Maximum time for executors to subscribe again to a restarted agent, up to 15secs.\n\
         The agent registers as soon as all have done so.",
    )
    .default("15secs"),
    Flag::duration(
        "executor_shutdown_grace_period",
        "Time that an executor has to end before it is killed, unless it asks for another.",
    )
    .default("5secs"),
    Flag::path(
        "fetcher_cache_dir",
        "Directory of the files that URIs with `cache` share. A relative path starts in --work_dir.",
    )
    .default("fetch"),
    Flag::bytes(
        "fetcher_cache_size",
        "Maximum size of the cached files of each user.",
    )
    .default("2GB"),
    Flag::duration(
        "fetcher_stall_timeout",
        "Time for which a download may bring nothing before it is given up.",
    )
    .default("1mins"),
    Flag::text(
        "frameworks_home",
        "Directory that relative URIs of commands start from.",
    )
    .default(""),
    Flag::duration(
        "gc_delay",
        "Time that sandboxes are kept after their executor's end; less when the disk is full.",
    )
    .default("1weeks"),
    Flag::number(
        "gc_disk_headroom",
        "Part of the disk, 0 to 1, that is to stay free: the age that sandboxes may have is\n\
         gc_delay * max(0, 1 - gc_disk_headroom - used part of the disk).",
    )
    .default("0.1"),
    Flag::bool(
        "http_command_executor",
        "Told to executors. The command executor always speaks HTTP.",
    )
    .default("false"),
    Flag::bool(
        "http_executor_domain_sockets",
        "Whether executors get a Unix domain socket to the agent, in MESOS_DOMAIN_SOCKET.\n\
         If not set, only the agent's own executors do.",
    ),
    Flag::path(
        "domain_socket_location",
        "Path of the socket for executors, at most 107 bytes. A relative path starts in\n\
         --work_dir.",
    )
    .default("agent.sock"),
    Flag::text(
        "isolation",
        "Isolators of containers, separated by commas. cgroups/cpu,cgroups/mem enforce limits.",
    )
        .default("posix/cpu,posix/mem"),
    Flag::path(
        "http_credentials",
        "File with the principals and secrets of HTTP clients: JSON such as\n\
         {\"credentials\": [{\"principal\": \"p\", \"secret\": \"s\"}]}, or lines of both.",
    ),
    Flag::text(
        "launcher",
        "linux gives each container a cgroup, which only root can leave. posix finds processes by their\n\
         sessions and parents. auto selects linux if the agent runs as root and cgroups are available.",
    )
    .default("auto"),
    Flag::path(
        "launcher_dir",
        "Directory of the helper programs. By default ../libexec/mesos beside that of this program if it\n\
         exists, otherwise that of this program.",
    ),
    Flag::text(
        "master",
        "Where the leading master is: zk://host1:2181,host2:2181/mesos, host:port, or file:///path of a\n\
         file with either.",
    )
    .secret(Secret::Credentials)
    .required(),
    Flag::integer(
        "max_completed_executors_per_framework",
        "Ended executors of each framework that are remembered.",
    )
    .default("150"),
    Flag::bytes(
        "max_container_log_size",
        "Size at which the output of a container moves to stdout.1 or stderr.1, which it replaces.",
    )
    .default("100MB"),
    Flag::integer("port", "Port to listen on.").default("5051"),
    Flag::text(
        "reconfiguration_policy",
        "Changes of --resources and --attributes that a restarted agent with tasks accepts:\n\
         additive (more of them) or equal (none).",
    )
    .default("additive"),
    Flag::text(
        "recover",
        "reconnect continues with the tasks of the former process. cleanup kills them, forgets the agent's\n\
         ID, and exits.",
    )
    .default("reconnect"),
    Flag::duration(
        "recovery_timeout",
        "Time for which executors of frameworks with checkpointing wait for an agent that is away.",
    )
    .default("15mins"),
    Flag::duration(
        "registration_backoff_factor",
        "Upper end of the first random wait before the agent registers; later ones double.",
    )
    .default("1secs"),
    Flag::text(
        "resources",
        "What this machine offers, such as cpus:4;mem:1024;ports:[31000-32000], or JSON.\n\
         Of cpus, mem, disk and ports, what is not named is detected.",
    )
    .folder(),
    Flag::path(
        "runtime_dir",
        "Directory with a file for each running container. A relative path starts in --work_dir.",
    )
    .default("run"),
    Flag::path(
        "sandbox_directory",
        "Path of the sandbox in containers that have their own file system.",
    )
    .default("/mnt/mesos/sandbox"),
    Flag::path(
        "seccomp_config_dir",
        "Directory of the seccomp profiles, in the format of Docker.",
    )
    .default("/etc/mesos/seccomp"),
    Flag::text(
        "seccomp_profile_name",
        "The seccomp profile of tasks that request none. Needs the isolator linux/seccomp.",
    ),
    Flag::bool(
        "strict",
        "Exit if the checkpoints are damaged. With --no-strict, kill all tasks and start as a new agent.",
    )
    .default("true"),
    Flag::bool(
        "switch_user",
        "Whether tasks run as the user that their framework or command names (needs root).",
    )
    .default("true"),
    Flag::path(
        "work_dir",
        "Directory of the sandboxes. It must not be on a mount without execution.",
    )
    .required(),
    Flag::duration(
        "zk_session_timeout",
        "Time without contact after which the agent looks for another server of ZooKeeper.",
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
        daemon::COMMON,
        daemon::AUTHENTICATION,
        daemon::AUTHORIZATION,
        runtime::limits::FLAGS,
        runtime::logging::FLAGS,
    ],
};
