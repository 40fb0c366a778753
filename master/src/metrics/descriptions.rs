//! Descriptions of the master's metrics for `/metrics`.

use daemon::metrics::resources;
use runtime::metrics::Description;

/// The process, the election and the registry.
pub(super) const PROCESS: &[Description] = &[
    Description::gauge(
        "master/uptime_secs",
        "master_uptime_seconds",
        "Time since this master started.",
    ),
    Description::gauge(
        "master/elected",
        "master_elected",
        "1 if this master leads.",
    ),
    Description::gauge(
        "master/masters_registered",
        "master_candidates",
        "Masters that ZooKeeper knows.",
    ),
    Description::gauge(
        "master/masters_quorum_mismatch",
        "master_quorum_mismatch",
        "1 if the number of masters doesn't fit --quorum.",
    ),
    Description::gauge(
        "master/zookeeper_connected",
        "master_zookeeper_connected",
        "1 if ZooKeeper responds to this master.",
    ),
    Description::gauge(
        "master/event_queue_{kind}",
        "master_mailbox_events",
        "Events that wait in the master's mailbox.",
    ),
    Description::counter(
        "master/messages_{type}",
        "master_messages_received_total",
        "Messages and calls of agents and frameworks.",
    ),
    Description::counter(
        "master/valid_{type}",
        "master_messages_forwarded_total",
        "Updates, acknowledgements and messages that were passed on.",
    ),
    Description::counter(
        "master/invalid_{type}",
        "master_messages_invalid_total",
        "Updates, acknowledgements and messages for unknown agents, frameworks or tasks.",
    ),
    Description::counter(
        "master/dropped_messages",
        "master_messages_dropped_total",
        "Messages that were dropped, for example before the registry was recovered.",
    ),
    Description::gauge(
        "master/framework_bytes",
        "master_framework_bytes",
        "Estimated memory of frameworks, with their tasks and executors.",
    ),
    Description::gauge(
        "master/task_logins",
        "master_task_logins",
        "Logins that tasks name in their labels.",
    ),
    Description::gauge(
        "master/claims",
        "master_claims",
        "Open claims of all frameworks.",
    ),
    Description::counter(
        "master/claims_refused",
        "master_claims_refused_total",
        "Claims that were invalid, not allowed or over a limit.",
    ),
    Description::counter(
        "master/preemptions",
        "master_preemptions_total",
        "Tasks that were killed to make room for a claim.",
    ),
    Description::counter(
        "master/idle_offers_rescinded",
        "master_idle_offers_rescinded_total",
        "Offers that have reached --idle_offer_timeout.",
    ),
    Description::gauge(
        "master/interned_bytes",
        "master_interned_bytes",
        "Estimated memory of reported resources and labels that are kept for later reports.",
    ),
    Description::counter(
        "master/launches_refused_{reason}",
        "master_launches_refused_total",
        "Launches that were refused because of a limit.",
    ),
    Description::counter(
        "master/logins_{result:dropped|refused}",
        "master_logins_failed_total",
        "Logins of agents and drivers that were wrong, or dropped in a flood.",
    ),
    Description::counter(
        "master/operator_streams_over_limit",
        "master_operator_streams_over_limit_total",
        "Event streams of operators that were ended to make room for newer ones.",
    ),
    Description::counter(
        "master/reports_over_limit",
        "master_reports_over_limit_total",
        "Messages of agents that were ignored or shortened for lack of memory.",
    ),
    Description::counter(
        "master/registrations_over_limit",
        "master_registrations_over_limit_total",
        "Registrations of unknown agents that were refused because of --max_agents.",
    ),
    Description::counter(
        "master/subscriptions_over_limit",
        "master_subscriptions_over_limit_total",
        "New frameworks that were refused because of a limit.",
    ),
    Description::counter(
        "master/calls_over_limit",
        "master_calls_over_limit_total",
        "Operations and changes that were refused because of a limit.",
    ),
    Description::counter(
        "frameworks/{principal:%}/messages_received",
        "master_principal_messages_received_total",
        "Messages of the frameworks of a principal in --rate_limits.",
    ),
    Description::counter(
        "frameworks/{principal:%}/messages_processed",
        "master_principal_messages_processed_total",
        "Messages of the frameworks of a principal that --rate_limits has let through.",
    ),
    Description::gauge(
        "master/operator_event_stream_subscribers",
        "master_operator_streams",
        "Subscribers to the events of the operator API.",
    ),
    Description::gauge(
        "master/waiting_operator_changes",
        "master_operator_changes_waiting",
        "Changes by operators that wait for the registry.",
    ),
    Description::gauge(
        "registrar/queued_operations",
        "registrar_operations_waiting",
        "Changes that wait to be stored.",
    ),
    Description::gauge(
        "registrar/registry_size_bytes",
        "registrar_registry_bytes",
        "Size of the registry.",
    ),
    Description::gauge(
        "registrar/state_fetch_ms",
        "registrar_fetch_duration_seconds",
        "Time that reading the registry took after the election.",
    )
    .scaled(1e-3),
    Description::histogram(
        "registrar/state_store_ms",
        "registrar_store_duration_seconds",
        "Time to store a batch of changes.",
    ),
    Description::omitted("registrar/log/{constant:recovered|ensemble_size}"),
];

/// Agents, tasks, resources and operations of the whole cluster.
pub(super) const CLUSTER: &[Description] = &[
    Description::gauge(
        "master/slaves_{state:connected|disconnected|unreachable}",
        "master_agents",
        "Agents by the state of their connection.",
    ),
    Description::gauge(
        "master/slaves_active",
        "master_agents_active",
        "Agents whose resources are offered.",
    ),
    Description::omitted("master/slaves_inactive"),
    Description::gauge(
        "master/slaves_deactivated",
        "master_agents_deactivated",
        "Agents that an operator has deactivated or drained.",
    ),
    Description::gauge(
        "master/slaves_draining",
        "master_agents_draining",
        "Agents that are being drained.",
    ),
    Description::counter(
        "master/slave_registrations",
        "master_agent_registrations_total",
        "Agents that registered.",
    ),
    Description::counter(
        "master/slave_reregistrations",
        "master_agent_reregistrations_total",
        "Agents that registered again.",
    ),
    Description::counter(
        "master/slave_removals",
        "master_agent_removals_total",
        "Agents that were removed for any reason.",
    ),
    Description::counter(
        "master/slave_removals/reason_{reason}",
        "master_agent_removals_by_reason_total",
        "Agents that were replaced (registered), did not respond (unhealthy), or left \
         (unregistered).",
    ),
    Description::counter(
        "master/recovery_slave_removals",
        "master_agent_recovery_removals_total",
        "Agents that did not return after a failover of the master.",
    ),
    Description::counter(
        "master/slave_unreachable_{step}",
        "master_agent_unreachable_transitions_total",
        "Transitions of agents to unreachable that were scheduled, canceled or completed.",
    ),
    Description::omitted("master/slave_shutdowns_{step}"),
    Description::gauge(
        "master/machines_scheduled",
        "master_machines_scheduled",
        "Machines in the maintenance schedule.",
    ),
    Description::gauge(
        "master/machines_down",
        "master_machines_down",
        "Machines that are down for maintenance.",
    ),
    Description::gauge(
        "master/frameworks_{state:connected|disconnected}",
        "master_frameworks",
        "Frameworks by the state of their connection.",
    ),
    Description::gauge(
        "master/frameworks_active",
        "master_frameworks_active",
        "Frameworks that get offers.",
    ),
    Description::omitted("master/frameworks_inactive"),
    Description::gauge(
        "master/tasks_{state:staging|starting|running|killing|unreachable}",
        "master_tasks",
        "Tasks that have not ended.",
    ),
    Description::counter(
        "master/tasks_{state:finished|failed|killed|lost|error|dropped|gone|gone_by_operator}",
        "master_tasks_ended_total",
        "Tasks that have ended.",
    ),
    Description::counter(
        "master/task_{state}/source_{source}/reason_{reason}",
        "master_tasks_ended_by_reason_total",
        "Tasks that have ended with a reason.",
    ),
    Description::gauge(
        "master/outstanding_offers",
        "master_offers",
        "Offers that frameworks have not answered.",
    ),
    Description::gauge(
        "master/outstanding_inverse_offers",
        "master_inverse_offers",
        "Inverse offers that frameworks have not answered.",
    ),
    Description::gauge(
        "master/outstanding_operations",
        "master_operations_outstanding",
        "Operations that are unfinished or unacknowledged.",
    ),
    Description::gauge(
        "master/operations/{type}/{state:pending|recovering|unreachable}",
        "master_operations",
        "Operations that have not ended.",
    ),
    Description::counter(
        "master/operations/{type}/{state:finished|failed|error|dropped|gone_by_operator}",
        "master_operations_ended_total",
        "Operations that have ended.",
    ),
    Description::omitted("master/operations/{type}/total"),
    Description::omitted("master/operations/{state}"),
    resources(
        "master/{resource:cpus|gpus|mem|disk}_total",
        "master_resources",
        "Resources of all registered agents. Memory and disk are in bytes.",
    )
    .labelled("revocable", "false"),
    resources(
        "master/{resource:cpus|gpus|mem|disk}_revocable_total",
        "master_resources",
        "",
    )
    .labelled("revocable", "true"),
    resources(
        "master/{resource:cpus|gpus|mem|disk}_used",
        "master_resources_allocated",
        "Resources that tasks and executors have requested. Memory and disk are in bytes.",
    )
    .labelled("revocable", "false"),
    resources(
        "master/{resource:cpus|gpus|mem|disk}_revocable_used",
        "master_resources_allocated",
        "",
    )
    .labelled("revocable", "true"),
    Description::omitted("master/{resource:cpus|gpus|mem|disk}_percent"),
    Description::omitted("master/{resource:cpus|gpus|mem|disk}_revocable_percent"),
];

/// Each framework. See `--publish_per_framework_metrics`.
pub(super) const FRAMEWORKS: &[Description] = &[
    Description::gauge(
        "master/frameworks/{framework:%}/{framework_id}/subscribed",
        "framework_subscribed",
        "1 if the framework is connected.",
    ),
    Description::counter(
        "master/frameworks/{framework:%}/{framework_id}/calls/{type}",
        "framework_calls_total",
        "Calls of the framework.",
    ),
    Description::counter(
        "master/frameworks/{framework:%}/{framework_id}/events/{type}",
        "framework_events_total",
        "Events sent to the framework.",
    ),
    Description::counter(
        "master/frameworks/{framework:%}/{framework_id}/operations/{type}",
        "framework_operations_total",
        "Operations with which the framework has accepted offers.",
    ),
    Description::omitted(
        "master/frameworks/{framework:%}/{framework_id}/{sum:calls|events|operations}",
    ),
    Description::gauge(
        "master/frameworks/{framework:%}/{framework_id}/offers/outstanding",
        "framework_offers",
        "Offers that the framework has not answered.",
    ),
    Description::counter(
        "master/frameworks/{framework:%}/{framework_id}/offers/sent",
        "framework_offers_sent_total",
        "Offers sent to the framework.",
    ),
    Description::counter(
        "master/frameworks/{framework:%}/{framework_id}/offers/{outcome:accepted|declined|rescinded}",
        "framework_offers_ended_total",
        "Offers that the framework no longer holds.",
    ),
    Description::gauge(
        "master/frameworks/{framework:%}/{framework_id}/tasks/active/task_{state}",
        "framework_tasks",
        "Tasks of the framework that have not ended.",
    ),
    Description::counter(
        "master/frameworks/{framework:%}/{framework_id}/tasks/terminal/task_{state}",
        "framework_tasks_ended_total",
        "Tasks of the framework that have ended.",
    ),
    Description::gauge(
        "master/frameworks/{framework:%}/{framework_id}/roles/{role:*}/suppressed",
        "framework_role_suppressed",
        "1 if the framework wants no offers for the role.",
    ),
];

/// The allocator and its roles.
pub(super) const ALLOCATOR: &[Description] = &[
    Description::gauge(
        "allocator/mesos/event_queue_dispatches",
        "allocator_mailbox_events",
        "Events that wait in the allocator's mailbox.",
    ),
    Description::omitted("allocator/event_queue_dispatches"),
    Description::counter(
        "allocator/mesos/allocation_runs",
        "allocator_runs_total",
        "Allocation runs.",
    ),
    Description::histogram(
        "allocator/mesos/allocation_run_ms",
        "allocator_run_duration_seconds",
        "Time that an allocation run takes.",
    ),
    Description::histogram(
        "allocator/mesos/allocation_run_latency_ms",
        "allocator_run_latency_seconds",
        "Time that an allocation run waits before it starts.",
    ),
    resources(
        "allocator/mesos/resources/{resource:*}/total",
        "allocator_resources",
        "Resources that the allocator knows. Memory and disk are in bytes.",
    ),
    resources(
        "allocator/mesos/resources/{resource:*}/offered_or_allocated",
        "allocator_resources_offered_or_allocated",
        "Resources in offers, tasks and executors. Memory and disk are in bytes.",
    ),
    Description::gauge(
        "master/roles_with_quota",
        "master_roles_with_quota",
        "Roles that have a quota.",
    ),
    Description::gauge(
        "master/roles_with_weight",
        "master_roles_with_weight",
        "Roles that have a weight.",
    ),
    Description::gauge(
        "allocator/mesos/roles/{role:*}/shares/dominant",
        "role_dominant_share",
        "The role's largest share of any resource, from 0 to 1.",
    ),
    Description::gauge(
        "allocator/mesos/offer_filters/roles/{role:*}/active",
        "role_offer_filters",
        "Filters by which the role's frameworks refuse offers.",
    ),
    resources(
        "allocator/mesos/quota/roles/{role:*}/resources/{resource:*}/guarantee",
        "role_quota_guarantee",
        "Resources guaranteed to the role. Memory and disk are in bytes.",
    ),
    resources(
        "allocator/mesos/quota/roles/{role:*}/resources/{resource:*}/limit",
        "role_quota_limit",
        "Resources that the role may hold. Memory and disk are in bytes.",
    ),
    resources(
        "allocator/mesos/quota/roles/{role:*}/resources/{resource:*}/consumed",
        "role_quota_consumed",
        "Resources that the role uses or has reserved. Memory and disk are in bytes.",
    ),
    resources(
        "allocator/mesos/quota/roles/{role:*}/resources/{resource:*}/offered_or_allocated",
        "role_quota_offered_or_allocated",
        "Resources in the role's offers, tasks and executors. Memory and disk are in bytes.",
    ),
];
