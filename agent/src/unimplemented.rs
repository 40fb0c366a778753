//! The flags of Apache Mesos' agent that have no effect here. The isolators have a table of their own in
//! the containerizer.

use daemon::flags::Flag;
use daemon::flags::Kind::{Bool, Bytes, Duration, Integer, Text};
use daemon::unimplemented::{
    ONLY_CRAM_MD5, ONLY_LOCAL, missing_feature, missing_protection, needless,
};

const SYSTEMD: &str = "Containers leave the agent's unit by --cgroups_root.";

const APPC: &str = "Only Docker and OCI images are supported. Tasks with an appc image fail.";
const STORAGE: &str = "There are no resource providers or CSI plugins. Their disks are not offered, \
                       and tasks with CSI volumes fail.";
const PORT_MAPPING: &str = "Containers get no network of their own. They share the agent's ports \
                            and bandwidth.";
const PORTS: &str = "Tasks can listen on ports that they were not given.";
const NET_CLS: &str =
    "Packets of containers are not marked, so rules for their classes don't match.";
const PERF: &str = "The statistics of containers have no performance counters.";
const XFS: &str = "There are no quotas by XFS. Use the isolator disk/du.";
const IP6: &str = "The statuses of tasks have no IPv6 address of the agent.";

pub(crate) const FLAGS: &[Flag] = &[
    missing_protection("authenticatee", ONLY_CRAM_MD5).default("crammd5"),
    missing_protection("authorizer", ONLY_LOCAL).default("local"),
    needless(
        "agent_subsystems",
        Text,
        "The agent stays in the cgroups of its supervisor.",
    )
    .deprecated(&["slave_subsystems"]),
    needless(
        "cgroups_destroy_timeout",
        Duration,
        "The time to destroy a container is fixed.",
    ),
    needless(
        "executor_reregistration_retry_interval",
        Duration,
        "It is for executors of Mesos before 1.1.2.",
    ),
    needless(
        "executor_template",
        Bool,
        "Executors start without a template process.",
    ),
    needless(
        "gc_non_executor_container_sandboxes",
        Bool,
        "They are removed with their executor's.",
    ),
    needless(
        "http_heartbeat_interval",
        Duration,
        "The time between heartbeats is fixed.",
    ),
    needless(
        "docker_volume_checkpoint_dir",
        Text,
        "The volumes of containers are noted in --runtime_dir.",
    ),
    needless(
        "network_cni_root_dir_persist",
        Bool,
        "Addresses are always given back after a reboot.",
    ),
    needless("systemd_enable_support", Bool, SYSTEMD),
    needless("systemd_runtime_directory", Text, SYSTEMD),
    missing_feature("appc_simple_discovery_uri_prefix", Text, APPC),
    missing_feature("appc_store_dir", Text, APPC),
    missing_feature("csi_plugin_config_dir", Text, STORAGE),
    missing_feature("disk_profile_adaptor", Text, STORAGE),
    missing_feature("resource_provider_config_dir", Text, STORAGE),
    missing_feature("egress_flow_classifier_parent", Text, PORT_MAPPING),
    missing_feature("egress_rate_limit_per_container", Bytes, PORT_MAPPING),
    missing_feature("egress_unique_flow_per_container", Bool, PORT_MAPPING),
    missing_feature("ephemeral_ports_per_container", Integer, PORT_MAPPING),
    missing_feature("eth0_name", Text, PORT_MAPPING),
    missing_feature("lo_name", Text, PORT_MAPPING),
    missing_feature("network_enable_snmp_statistics", Bool, PORT_MAPPING),
    missing_feature(
        "network_enable_socket_statistics_details",
        Bool,
        PORT_MAPPING,
    ),
    missing_feature(
        "network_enable_socket_statistics_summary",
        Bool,
        PORT_MAPPING,
    ),
    missing_feature("check_agent_port_range_only", Bool, PORTS),
    missing_feature("container_ports_isolated_range", Text, PORTS),
    missing_feature("container_ports_watch_interval", Duration, PORTS),
    missing_feature("enforce_container_ports", Bool, PORTS),
    missing_feature("cgroups_net_cls_primary_handle", Text, NET_CLS),
    missing_feature("cgroups_net_cls_secondary_handles", Text, NET_CLS),
    missing_feature("perf_duration", Duration, PERF),
    missing_feature("perf_events", Text, PERF),
    missing_feature("perf_interval", Duration, PERF),
    missing_feature("xfs_kill_containers", Bool, XFS),
    missing_feature("xfs_project_range", Text, XFS),
    missing_feature("ip6", Text, IP6),
    missing_feature("ip6_discovery_command", Text, IP6),
    missing_feature(
        "docker_mesos_image",
        Text,
        "Executors of Docker tasks run beside the agent. If the agent is in a container, they end with it.",
    ),
    missing_feature(
        "secret_resolver",
        Text,
        "Secrets must be given by value. Tasks with a reference to one fail.",
    ),
    missing_feature(
        "volume_gid_range",
        Text,
        "Shared volumes get no group of their own, so tasks of other users may not write to them.",
    ),
];
