//! Descriptions of the agent's metrics for `/metrics`.

use daemon::metrics::resources;
use runtime::metrics::Description;

pub(super) const DESCRIPTIONS: &[Description] = &[
    Description::gauge(
        "slave/uptime_secs",
        "agent_uptime_seconds",
        "Time since this agent started.",
    ),
    Description::gauge(
        "slave/registered",
        "agent_registered",
        "1 if this agent is registered with a master.",
    ),
    Description::gauge(
        "slave/draining",
        "agent_draining",
        "1 if this agent is being drained.",
    ),
    Description::gauge(
        "slave/recovery_time_secs",
        "agent_recovery_duration_seconds",
        "Time from the agent's start until all executors were back.",
    ),
    Description::gauge(
        "slave/volume_transfers",
        "agent_volume_transfers",
        "Persistent volumes that are being measured, exported or imported.",
    ),
    Description::counter(
        "slave/recovery_errors",
        "agent_recovery_errors_total",
        "Errors during the recovery after a restart.",
    ),
    Description::gauge(
        "slave/frameworks_active",
        "agent_frameworks",
        "Frameworks with tasks or executors on this agent.",
    ),
    Description::gauge(
        "slave/executors_{state:registering|running|terminating}",
        "agent_executors",
        "Executors that have not ended.",
    ),
    Description::counter(
        "slave/executors_terminated",
        "agent_executors_ended_total",
        "Executors that have ended.",
    ),
    Description::counter(
        "slave/executor_inspections_unanswered",
        "agent_executor_inspections_unanswered_total",
        "Questions to executors that timed out, and requests that were refused since too many waited.",
    ),
    Description::counter(
        "slave/executors_preempted",
        "agent_executors_preempted_total",
        "Executors that were ended to take back revocable resources.",
    ),
    Description::gauge(
        "slave/tasks_{state:staging|starting|running|killing}",
        "agent_tasks",
        "Tasks that have not ended.",
    ),
    Description::counter(
        "slave/tasks_{state:finished|failed|killed|lost|gone}",
        "agent_tasks_ended_total",
        "Tasks that have ended.",
    ),
    Description::counter(
        "slave/valid_{type}",
        "agent_messages_forwarded_total",
        "Status updates and messages of frameworks that were passed on.",
    ),
    Description::counter(
        "slave/invalid_{type}",
        "agent_messages_invalid_total",
        "Status updates and messages of frameworks that were dropped as invalid.",
    ),
    Description::gauge(
        "slave/nested_containers_{kind:detached|session|check}",
        "agent_nested_containers",
        "Containers within those of executors.",
    ),
    Description::counter(
        "slave/nested_containers_refused",
        "agent_nested_containers_refused_total",
        "Nested containers and sessions that were refused for their limit.",
    ),
    Description::gauge(
        "slave/operations",
        "agent_operations_outstanding",
        "Operations that are unfinished or unacknowledged.",
    ),
    Description::counter(
        "slave/operations_{state:finished|failed}",
        "agent_operations_ended_total",
        "Operations that have ended.",
    ),
    Description::gauge(
        "slave/reservations_and_volumes",
        "agent_reservations_and_volumes",
        "Dynamically reserved resources and persistent volumes.",
    ),
    resources(
        "slave/{resource:cpus|gpus|mem|disk}_total",
        "agent_resources",
        "Resources of this agent. Memory and disk are in bytes.",
    )
    .labelled("revocable", "false"),
    resources(
        "slave/{resource:cpus|gpus|mem|disk}_revocable_total",
        "agent_resources",
        "",
    )
    .labelled("revocable", "true"),
    resources(
        "slave/{resource:cpus|gpus|mem|disk}_used",
        "agent_resources_allocated",
        "Resources that tasks and executors have requested. Memory and disk are in bytes.",
    )
    .labelled("revocable", "false"),
    resources(
        "slave/{resource:cpus|gpus|mem|disk}_revocable_used",
        "agent_resources_allocated",
        "",
    )
    .labelled("revocable", "true"),
    Description::omitted("slave/{resource:cpus|gpus|mem|disk}_percent"),
    Description::omitted("slave/{resource:cpus|gpus|mem|disk}_revocable_percent"),
    Description::counter(
        "slave/container_launch_errors",
        "agent_container_launch_errors_total",
        "Containers that could not be launched.",
    ),
    Description::counter(
        "containerizer/mesos/container_destroy_errors",
        "agent_container_destroy_errors_total",
        "Containers that could not be destroyed.",
    ),
    Description::counter(
        "containerizer/fetcher/task_fetches_{result:succeeded|failed}",
        "agent_fetches_total",
        "Runs of the fetcher for the URIs of a task.",
    ),
    Description::gauge(
        "containerizer/fetcher/cache_size_total_bytes",
        "agent_fetcher_cache_limit_bytes",
        "Maximum size of the cached files of each user.",
    ),
    Description::gauge(
        "containerizer/fetcher/cache_size_used_bytes",
        "agent_fetcher_cache_used_bytes",
        "Size of the cached files of the user who has the most.",
    ),
    Description::counter(
        "containerizer/fetcher/uploads_downloaded",
        "agent_uploads_downloaded_total",
        "Uploads that were fetched from a scheduler, and not found in the cache.",
    ),
    Description::gauge(
        "containerizer/mesos/provisioner/docker_store/pulls_active",
        "agent_image_pulls_active",
        "Pulls of images that run or wait for their turn.",
    ),
    Description::counter(
        "containerizer/mesos/provisioner/docker_store/pulls_{result:succeeded|failed}",
        "agent_image_pulls_total",
        "Pulls of images that have ended.",
    ),
    Description::counter(
        "containerizer/mesos/provisioner/docker_store/layers_pruned",
        "agent_image_layers_pruned_total",
        "Layers of unused images that were removed.",
    ),
    Description::counter(
        "containerizer/mesos/provisioner/remove_container_errors",
        "agent_image_root_remove_errors_total",
        "Containers whose copy of an image, or changes to it, could not be removed.",
    ),
    Description::gauge(
        "containerizer/mesos/provisioner/lasting_files",
        "agent_lasting_files",
        "Containers whose changes to their image outlive their tasks.",
    ),
    Description::gauge(
        "slave/storage_measurement_secs",
        "agent_storage_measurement_seconds",
        "Duration of the latest measurement of the volumes and results of teams.",
    ),
    Description::gauge(
        "slave/image_requests",
        "agent_image_requests",
        "Requests of schedulers to find or pull an image that are under way, or have just ended.",
    ),
    Description::gauge(
        "containerizer/mesos/group_networks/lists",
        "agent_group_network_lists",
        "Networks of groups whose lists the agent has. At 1,000, it refuses further ones.",
    ),
    Description::gauge(
        "containerizer/mesos/group_networks/routers",
        "agent_group_network_routers",
        "Networks of groups in which the agent has containers.",
    ),
    Description::gauge(
        "containerizer/mesos/group_networks/failed",
        "agent_group_networks_failed",
        "Networks of groups whose latest list is not in effect.",
    ),
    Description::gauge(
        "containerizer/mesos/group_networks/silent_peers",
        "agent_group_network_silent_peers",
        "Machines that a group's tunnel doesn't reach, counted for each group.",
    ),
    Description::gauge(
        "containerizer/mesos/cni/forwarding_off",
        "agent_ip_forwarding_off",
        "1 while containers have networks of their own, and net.ipv4.ip_forward is 0.",
    ),
    Description::gauge(
        "containerizer/mesos/cni/bridge_programs_missing",
        "agent_bridge_programs_missing",
        "1 if the agent has started without the CNI plugins or iptables that its bridge needs.",
    ),
    Description::gauge(
        "containerizer/mesos/cni/plugins_active",
        "agent_cni_plugins_active",
        "CNI plugins that run. At 32, further calls wait.",
    ),
    Description::gauge(
        "containerizer/mesos/cni/containers_stuck",
        "agent_cni_containers_stuck",
        "Ended containers that can't leave their networks. At 1,024, no other can join one.",
    ),
    Description::counter(
        "containerizer/mesos/cni/rules_restored",
        "agent_cni_rules_restored_total",
        "Times that a container has got its rules of iptables back, as after a firewall's reload.",
    ),
    Description::counter(
        "containerizer/mesos/cni/rule_restore_errors",
        "agent_cni_rule_restore_errors_total",
        "Failed attempts to read or restore the containers' rules of iptables.",
    ),
    Description::gauge(
        "slave/executor_directory_max_allowed_age_secs",
        "agent_sandbox_max_age_seconds",
        "Age at which sandboxes of ended tasks are removed. It falls to 0 as the disk fills up.",
    ),
    Description::gauge(
        "slave/disk_pressure",
        "agent_disk_pressure",
        "1 while less than --disk_reserve is free, so that the agent refuses new tasks.",
    ),
    Description::counter(
        "slave/executors_evicted",
        "agent_executors_evicted_total",
        "Executors that were killed because their tasks filled the disk.",
    ),
    Description::counter(
        "slave/executors_over_quota",
        "agent_executors_over_quota_total",
        "Executors that were killed because the tasks of their team together used more memory than its quota.",
    ),
    Description::gauge(
        "slave/remembered_launches",
        "agent_remembered_launches",
        "Launches that the agent remembers for a restored scheduler. At 10,000, it forgets the oldest.",
    ),
    Description::gauge(
        "slave/result_batches",
        "agent_result_batches",
        "Detached batches whose results the agent keeps. At 50,000, it refuses the tasks of further ones.",
    ),
    Description::gauge(
        "slave/result_sandboxes",
        "agent_result_sandboxes",
        "Sandboxes that are kept for detached batches. At 200,000, each further one displaces another.",
    ),
    Description::counter(
        "slave/result_sandboxes_lost",
        "agent_result_sandboxes_lost_total",
        "Kept sandboxes that the agent had to remove, for lack of space, by an eviction or at the limit.",
    ),
    Description::gauge(
        "gc/path_removals_pending",
        "agent_sandbox_removals_pending",
        "Sandboxes and other folders that wait for their removal.",
    ),
    Description::counter(
        "gc/path_removals_{result:succeeded|failed}",
        "agent_sandbox_removals_total",
        "Removals of sandboxes and other folders.",
    ),
];
