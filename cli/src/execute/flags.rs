//! Command-line flags of `mesos-execute`.

use daemon::flags::{Flag, Program, Secret};

/// Exit status for an invalid command line, a failed connection or a refused framework.
pub(crate) const FAILED: u8 = 1;

/// Exit status if a task ended with another state than TASK_FINISHED.
pub(crate) const NOT_FINISHED: u8 = 2;

/// Exit status after Ctrl-C or SIGTERM, as usual for interrupted programs.
pub(crate) const INTERRUPTED: u8 = 130;

/// Text to append to the output of `--help`.
const EXIT_STATUSES: &str = "
Exit status:
    0  every task ended with TASK_FINISHED
    1  bad flags, no master to be reached, or the framework was refused
    2  a task ended otherwise; why is printed to stderr
  130  interrupted: the framework was torn down, its tasks are killed
";

/// Description of the program.
pub(crate) const PROGRAM: Program = Program {
    name: "mesos-execute",
    version: concat!("mesos ", env!("CARGO_PKG_VERSION")),
    // Read flags only from the command line.
    environment_prefix: "",
    arguments: "",
    flags: &[
        CLUSTER_FLAGS,
        TASK_FLAGS,
        CONTAINER_FLAGS,
        RUN_FLAGS,
        UNSUPPORTED,
    ],
};

/// Appends the exit statuses to the help. Returns other texts unchanged.
pub(crate) fn with_exit_statuses(text: &str) -> String {
    if text.starts_with("Usage") {
        format!("{text}{EXIT_STATUSES}")
    } else {
        text.to_owned()
    }
}

const CLUSTER_FLAGS: &[Flag] = &[
    Flag::text(
        "master",
        "A Mesos master, as host:port, a comma-separated list of these,\n\
         zk://host:port/path, or file:///path of a file with any of them. If\n\
         another master leads, that one is used. By default\n\
         the cluster that `mesos` uses.",
    )
    .secret(Secret::Credentials),
    Flag::text(
        "principal",
        "The principal to use for framework authentication.",
    ),
    Flag::text("secret", "The secret to use for framework authentication.").secret(Secret::All),
    Flag::text(
        "content_type",
        "Encoding of calls and events: 'json' or 'protobuf'.",
    )
    .default("protobuf"),
];

const TASK_FLAGS: &[Flag] = &[
    Flag::text("name", "Name for the command."),
    Flag::text("command", "Command to launch."),
    Flag::bool(
        "shell",
        "Run the command in a shell. If disabled, its words are the\n\
         executable and its arguments.",
    )
    .default("true"),
    Flag::json(
        "env",
        "Environment variables of the command: a JSON object such as\n\
         {\"name1\": \"value1\"}, or the path of a file that holds one, as\n\
         /path/to/file or file:///path/to/file.",
    ),
    Flag::text("resources", "Resources for the command.").default("cpus:1;mem:128"),
    Flag::json(
        "task",
        "A `TaskInfo` as JSON, or the path of a file that holds one, as\n\
         /path/to/file or file:///path/to/file. Its `agent_id` need not be set.\n\
         Example:\n\
         {\n\
         \x20 \"name\": \"Name of the task\",\n\
         \x20 \"task_id\": {\"value\" : \"Id of the task\"},\n\
         \x20 \"resources\": [\n\
         \x20   {\"name\": \"cpus\", \"type\": \"SCALAR\", \"scalar\": {\"value\": 0.1}},\n\
         \x20   {\"name\": \"mem\", \"type\": \"SCALAR\", \"scalar\": {\"value\": 32}}\n\
         \x20 ],\n\
         \x20 \"command\": {\"value\": \"sleep 1000\"}\n\
         }",
    ),
    Flag::json(
        "task_group",
        "A `TaskGroupInfo` as JSON, or the path of a file that holds one: an\n\
         object with a list `tasks`, each as for --task.",
    ),
];

const RUN_FLAGS: &[Flag] = &[
    Flag::text("role", "Role to use when registering.").default("*"),
    Flag::bool("checkpoint", "Enable checkpointing for the framework.").default("false"),
    Flag::bool(
        "partition_aware",
        "Enable partition-awareness for the framework.",
    )
    .default("true"),
    Flag::text(
        "framework_capabilities",
        "Comma-separated list of optional framework capabilities to enable;\n\
         GPU_RESOURCES is the only one. RESERVATION_REFINEMENT, TASK_KILLING_STATE\n\
         and REVOCABLE_RESOURCES are always enabled, PARTITION_AWARE is unless\n\
         --no-partition_aware is given.",
    ),
    Flag::duration(
        "kill_after",
        "Kill a task after it has been running for this long, such as 10secs.",
    ),
];

const CONTAINER_FLAGS: &[Flag] = &[
    Flag::text(
        "containerizer",
        "Containerizer to use: 'mesos' or 'docker'.",
    )
    .default("mesos"),
    Flag::text(
        "docker_image",
        "Docker image, such as busybox:latest. Without --command, its own command runs.",
    ),
    Flag::text(
        "networks",
        "Comma-separated networks that the container joins. Docker allows one.",
    ),
    Flag::json(
        "volumes",
        "A list of `Volume` as JSON, or the path of a file that holds one. Example:\n\
         [{\"container_path\": \"/data\", \"host_path\": \"/srv/data\", \"mode\": \"RW\"}]",
    ),
    Flag::json(
        "rlimits",
        "An `RLimitInfo` as JSON, such as\n\
         {\"rlimits\": [{\"type\": \"RLMT_CORE\", \"soft\": 0, \"hard\": 0}]}",
    ),
    Flag::json(
        "effective_capabilities",
        "Capabilities of the command as JSON, such as {\"capabilities\": [\"NET_RAW\"]}.",
    ),
    Flag::json(
        "bounding_capabilities",
        "Capabilities that the command can gain, in the same form.",
    ),
];

/// Flags of Apache Mesos for unsupported features. Using one is an error.
pub(crate) const UNSUPPORTED: &[Flag] = &[
    Flag::text("appc_image", "Not supported yet."),
    Flag::bool("tty", "Not supported yet."),
    Flag::text("package", "Not supported yet."),
    Flag::bool("overwrite", "Not supported yet."),
    Flag::text("hadoop", "Not supported yet."),
    Flag::text("hdfs", "Not supported yet."),
];
