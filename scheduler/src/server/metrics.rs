//! Descriptions of the scheduler's metrics for `/metrics`.

use runtime::metrics::Description;

pub(super) const DESCRIPTIONS: &[Description] = &[
    Description::gauge(
        "scheduler/elected",
        "scheduler_elected",
        "1 if this scheduler leads.",
    ),
    Description::gauge(
        "scheduler/subscribed",
        "scheduler_subscribed",
        "1 if this scheduler is subscribed to a master.",
    ),
    Description::gauge(
        "scheduler/services",
        "scheduler_services",
        "Services that are defined.",
    ),
    Description::gauge("scheduler/jobs", "scheduler_jobs", "Jobs that are defined."),
    Description::gauge(
        "scheduler/groups",
        "scheduler_groups",
        "Groups of services.",
    ),
    Description::gauge(
        "scheduler/networks",
        "scheduler_networks",
        "Groups with a private network.",
    ),
    Description::gauge(
        "scheduler/networks_largest_members",
        "scheduler_networks_largest_members",
        "Tasks in the private network that has the most.",
    ),
    Description::gauge("scheduler/secrets", "scheduler_secrets", "Stored secrets."),
    Description::gauge(
        "scheduler/deployments",
        "scheduler_deployments",
        "Deployments in progress.",
    ),
    Description::gauge(
        "scheduler/runs_active",
        "scheduler_runs",
        "Runs of jobs that have not ended.",
    ),
    Description::gauge(
        "scheduler/tasks",
        "scheduler_tasks",
        "Tasks of services and jobs.",
    ),
    Description::gauge(
        "scheduler/tasks_waiting",
        "scheduler_tasks_waiting",
        "Tasks that wait for a suitable offer.",
    ),
    Description::gauge(
        "scheduler/volumes",
        "scheduler_volumes",
        "Persistent volumes, also those that no instance uses.",
    ),
    Description::gauge(
        "scheduler/volumes_discarded",
        "scheduler_volumes_discarded",
        "Persistent volumes that are to be destroyed, and are not known to be gone.",
    ),
    Description::gauge(
        "scheduler/tasks_given_up",
        "scheduler_tasks_given_up",
        "Tasks that count as ended without a word from their agents, and are killed if they return.",
    ),
    Description::gauge(
        "scheduler/teams_above_disk_limit",
        "scheduler_teams_above_disk_limit",
        "Teams whose volumes, results and uploads exceed their limit.",
    ),
    Description::gauge(
        "scheduler/state_unusable",
        "scheduler_state_unusable",
        "1 if this scheduler could not take over, because its key or version doesn't fit the state.",
    ),
    Description::gauge(
        "scheduler/state_bytes",
        "scheduler_state_bytes",
        "Size of the scheduler's state.",
    ),
    Description::counter(
        "scheduler/records_written",
        "scheduler_records_written_total",
        "Records written to the scheduler's store.",
    ),
    Description::counter(
        "scheduler/probes",
        "scheduler_probes_total",
        "Health and readiness probes that the scheduler has made.",
    ),
    Description::gauge(
        "scheduler/event_streams",
        "scheduler_event_streams",
        "Open streams of /v2/events.",
    ),
    Description::counter(
        "scheduler/event_streams_refused",
        "scheduler_event_streams_refused_total",
        "Streams of /v2/events that were refused because too many were open.",
    ),
    Description::gauge(
        "scheduler/uploads",
        "scheduler_uploads",
        "Uploads on this server.",
    ),
    Description::gauge(
        "scheduler/uploads_bytes",
        "scheduler_uploads_bytes",
        "Size of the uploads on this server.",
    ),
    Description::gauge(
        "scheduler/uploads_largest_group_bytes",
        "scheduler_uploads_largest_group_bytes",
        "Size of the uploads of the team or group that has the most.",
    ),
    Description::gauge(
        "scheduler/uploads_incoming",
        "scheduler_uploads_incoming",
        "Uploads of which this server has only a part.",
    ),
    Description::gauge(
        "scheduler/uploads_missing",
        "scheduler_uploads_missing",
        "Uploads that are in use, and that this server lacks.",
    ),
    Description::counter(
        "scheduler/uploads_refused",
        "scheduler_uploads_refused_total",
        "Uploads that were refused for a limit, a wrong hash or a failing disk.",
    ),
];
