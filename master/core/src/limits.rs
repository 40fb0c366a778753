//! Limits of the master's memory, and intervals that can't be configured.

use std::time::Duration;

/// Time without a call after which the master checks that a new framework's driver exists.
pub const FIRST_CALL_TIMEOUT: Duration = Duration::from_secs(15);

/// Interval of HEARTBEAT events on an event stream.
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);

/// Maximum number of removed agents to remember, in order to recognise their late messages.
pub const MAX_REMOVED_AGENTS: usize = 100_000;

/// Maximum number of operators' event streams. A further one replaces the oldest.
pub const MAX_OPERATOR_STREAMS: usize = 1000;

/// Maximum length, in bytes, of an accepted `Mesos-Stream-Id`.
pub const MAX_STREAM_ID_LENGTH: usize = 128;

/// Maximum number of kills to remember for a disconnected agent, until it reregisters.
pub const MAX_KILLED_TASKS: usize = 100_000;

/// Maximum failover timeout of a framework. Longer ones could overflow the timer.
pub const MAX_FAILOVER_TIMEOUT: Duration = Duration::from_secs(u32::MAX as u64 * 60);

/// Minimum time to subscribe for a framework that agents report after a master failover, even if its
/// failover timeout has expired in the meantime.
pub const MIN_RETURN_TIME: Duration = Duration::from_secs(30);

/// Maximum number of responses to a RECONCILE in one batch.
pub const MAX_RECONCILED_AT_ONCE: usize = 1000;

/// Maximum size, in bytes, of the message in a status that the master creates.
pub const MAX_STATUS_MESSAGE_BYTES: usize = 1024;

/// Maximum number of statuses kept for a task. The oldest are dropped first.
pub const MAX_STATUSES_PER_TASK: usize = 100;

/// Maximum number of unfinished logins. Beyond it, the oldest one is dropped.
pub const MAX_LOGINS: usize = 1000;

/// Maximum number of unfinished logins from one IP address.
pub const MAX_LOGINS_PER_ADDRESS: usize = 100;

/// Maximum number of unfinished or unacknowledged operations of one framework on one agent. The
/// operators together count as one framework.
pub const MAX_OPERATIONS_PER_AGENT: usize = 1000;

/// Maximum number of statuses kept for an operation. The oldest are dropped first.
pub const MAX_STATUSES_PER_OPERATION: usize = 10;

/// Maximum number of acknowledged operations to remember, in order to recognise late messages.
pub const MAX_ACKNOWLEDGED_OPERATIONS: usize = 10_000;

/// Maximum number of dynamically reserved resources and volumes on one agent.
pub const MAX_CHECKPOINTED_RESOURCES: usize = 4096;

/// Maximum size, in bytes, of one encoded resource in an operation.
pub const MAX_RESOURCE_BYTES: usize = 8 << 10;

/// Maximum number of roles with a quota, and of roles with a weight.
pub const MAX_CONFIGURED_ROLES: usize = 10_000;

/// Maximum number of guarantees in a role's quota, and of limits.
pub const MAX_RESOURCES_PER_QUOTA: usize = 64;

/// Maximum number of a framework's claims that are not urgent. These need no right.
pub const MAX_FAIR_CLAIMS: usize = 10;

/// Maximum size of the name of a claim, and of a resource in it.
pub const MAX_CLAIM_NAME_BYTES: usize = 512;

/// Maximum number of resources in a claim.
pub const MAX_CLAIMED_RESOURCES: usize = 16;

/// Maximum number of machines in the maintenance schedule.
pub const MAX_SCHEDULED_MACHINES: usize = 100_000;

/// Minimum time between a response to an inverse offer and the next one for the same agent.
pub const MIN_INVERSE_OFFER_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum number of operators' changes that wait for the registry.
pub const MAX_WAITING_CHANGES: usize = 1000;

/// Maximum size, in bytes, of an operator's change in the audit log.
pub const MAX_AUDITED_BYTES: usize = 4096;

/// Maximum number of a framework's ended tasks whose last status it has not acknowledged. Then it can't launch more.
pub const MAX_UNACKNOWLEDGED_TASKS: u32 = 100_000;

/// Maximum memory, in bytes, of a framework's offer constraints.
pub const MAX_CONSTRAINT_BYTES: usize = 1 << 20;

/// Maximum memory, in bytes, of a framework's completed tasks. The oldest are dropped first.
pub const MAX_COMPLETED_BYTES: usize = 32 << 20;

/// Maximum number of a framework's tasks without a record whose final states reconciliation knows. The oldest are forgotten first.
pub const MAX_UNLISTED_ENDS: usize = 1000;

/// Number of removed frameworks above `--registry_max_agent_count` at which the registry is cleaned early.
pub const MAX_EXCESS_FRAMEWORKS: usize = 10_000;

/// Lowest limit on the memory, in bytes, that agents' reports may fill, however low `--max_framework_memory` is.
pub const MIN_REPORTED_BYTES: usize = 256 << 20;

/// Lowest limit on the frameworks that agents' reports may add, however low `--max_frameworks` is.
pub const MIN_REPORTED_FRAMEWORKS: usize = 2000;

/// Size, in bytes, up to which an agent's description and each of its lists count towards no limit but
/// `--max_agents`.
pub const FREE_REPORT_BYTES: usize = 16 << 10;

/// Size, in bytes, up to which a task's statuses, or its resources, count as part of its record.
pub const FREE_TASK_BYTES: usize = 4 << 10;

/// Maximum number of addresses for which the master remembers how much their agents have reported.
pub const MAX_REPORTING_CLIENTS: usize = 100_000;

/// Maximum memory, in bytes, of the resources of reported tasks that are kept so that they need not be decoded again.
/// Their details have the same limit.
pub const MAX_INTERNED_BYTES: usize = 16 << 20;

/// Approximate memory, in bytes, of a task or an executor without its description.
pub(crate) const RECORD_BYTES: usize = 1 << 10;
