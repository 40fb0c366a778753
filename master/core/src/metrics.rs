//! Counters of events.

use imbl::OrdMap;
use messages::v1::offer::operation::Type as OperationType;
use messages::v1::task_status::{Reason, Source};
use messages::v1::{OperationState, TaskState};

macro_rules! counters {
    ($($(#[$doc:meta])* $name:ident = $key:literal,)+) => {
        /// Counters since the master was elected, named as in `/metrics/snapshot` without
        /// `master/`.
        #[derive(Debug, Clone, PartialEq, Eq, Default)]
        pub struct Metrics {
            $($(#[$doc])* pub $name: u64,)+
            /// Ended tasks by state, source and reason. The key is
            /// `task_<state>/source_<source>/reason_<reason>`.
            pub task_states: OrdMap<(TaskState, Source, Reason), u64>,
            /// Operations by type and state: current ones if they are pending, and otherwise all so far.
            pub operation_states: OrdMap<(OperationType, OperationState), i64>,
        }

        impl Metrics {
            /// Returns the other counters with their keys.
            pub fn counters(&self) -> impl Iterator<Item = (&'static str, u64)> {
                [$(($key, self.$name),)+].into_iter()
            }
        }
    };
}

counters! {
    /// Operations and operators' changes that were refused because of a limit of the master.
    calls_over_limit = "calls_over_limit",
    /// Claims that were invalid or not allowed, and messages of claims that were over a limit or too early.
    claims_refused = "claims_refused",
    /// Offers that have reached `--idle_offer_timeout`.
    idle_offers_rescinded = "idle_offers_rescinded",
    /// Tasks that were killed for a claim.
    preemptions = "preemptions",
    /// Dropped messages, for example before the registry was recovered.
    dropped_messages = "dropped_messages",
    /// Messages of executors to unknown frameworks.
    invalid_executor_to_framework_messages = "invalid_executor_to_framework_messages",
    /// Messages of frameworks to unknown agents.
    invalid_framework_to_executor_messages = "invalid_framework_to_executor_messages",
    /// Acknowledgements of unknown operations.
    invalid_operation_status_update_acknowledgements =
        "invalid_operation_status_update_acknowledgements",
    /// Invalid operation updates.
    invalid_operation_status_updates = "invalid_operation_status_updates",
    /// Acknowledgements of unknown tasks or agents.
    invalid_status_update_acknowledgements = "invalid_status_update_acknowledgements",
    /// Status updates of unknown agents, frameworks or tasks.
    invalid_status_updates = "invalid_status_updates",
    /// Launches that were refused because of `--max_framework_memory`.
    launches_refused_no_memory = "launches_refused_no_memory",
    /// Launches that were refused because their framework does not acknowledge status updates.
    launches_refused_unacknowledged = "launches_refused_unacknowledged",
    /// Unfinished logins that were dropped because there were too many.
    logins_dropped = "logins_dropped",
    /// Logins of agents and drivers with a wrong principal or secret.
    logins_refused = "logins_refused",
    /// Received `AuthenticateMessage`s.
    messages_authenticate = "messages_authenticate",
    /// Received `DeactivateFrameworkMessage`s.
    messages_deactivate_framework = "messages_deactivate_framework",
    /// DECLINE calls, and ACCEPT calls without tasks.
    messages_decline_offers = "messages_decline_offers",
    /// Received `ExecutorToFrameworkMessage`s.
    messages_executor_to_framework = "messages_executor_to_framework",
    /// Received `ExitedExecutorMessage`s.
    messages_exited_executor = "messages_exited_executor",
    /// MESSAGE calls.
    messages_framework_to_executor = "messages_framework_to_executor",
    /// KILL calls.
    messages_kill_task = "messages_kill_task",
    /// ACCEPT calls with tasks.
    messages_launch_tasks = "messages_launch_tasks",
    /// Received `UpdateOperationStatusMessage`s.
    messages_operation_status_update = "messages_operation_status_update",
    /// ACKNOWLEDGE_OPERATION_STATUS calls.
    messages_operation_status_update_acknowledgement =
        "messages_operation_status_update_acknowledgement",
    /// RECONCILE_OPERATIONS calls.
    messages_reconcile_operations = "messages_reconcile_operations",
    /// RECONCILE calls.
    messages_reconcile_tasks = "messages_reconcile_tasks",
    /// SUBSCRIBE calls without a framework ID.
    messages_register_framework = "messages_register_framework",
    /// Received `RegisterSlaveMessage`s.
    messages_register_slave = "messages_register_slave",
    /// SUBSCRIBE calls with a framework ID.
    messages_reregister_framework = "messages_reregister_framework",
    /// Received `ReregisterSlaveMessage`s.
    messages_reregister_slave = "messages_reregister_slave",
    /// REQUEST calls.
    messages_resource_request = "messages_resource_request",
    /// REVIVE calls.
    messages_revive_offers = "messages_revive_offers",
    /// Received `StatusUpdateMessage`s.
    messages_status_update = "messages_status_update",
    /// ACKNOWLEDGE calls.
    messages_status_update_acknowledgement = "messages_status_update_acknowledgement",
    /// SUPPRESS calls.
    messages_suppress_offers = "messages_suppress_offers",
    /// TEARDOWN calls.
    messages_unregister_framework = "messages_unregister_framework",
    /// Received `UnregisterSlaveMessage`s.
    messages_unregister_slave = "messages_unregister_slave",
    /// Received `UpdateSlaveMessage`s.
    messages_update_slave = "messages_update_slave",
    /// Agents that did not reregister after a master failover.
    recovery_slave_removals = "recovery_slave_removals",
    /// Registrations of unknown agents that were refused because of `--max_agents`.
    registrations_over_limit = "registrations_over_limit",
    /// Messages of agents that were ignored or shortened for lack of memory.
    reports_over_limit = "reports_over_limit",
    /// Event streams of operators that were ended to make room for newer ones.
    operator_streams_over_limit = "operator_streams_over_limit",
    /// Agents that registered.
    slave_registrations = "slave_registrations",
    /// Agents that were removed for any reason.
    slave_removals = "slave_removals",
    /// Agents that were removed because another one registered at their address.
    slave_removals_reason_registered = "slave_removals/reason_registered",
    /// Agents that were removed because they did not respond.
    slave_removals_reason_unhealthy = "slave_removals/reason_unhealthy",
    /// Agents that unregistered.
    slave_removals_reason_unregistered = "slave_removals/reason_unregistered",
    /// Agents that reregistered.
    slave_reregistrations = "slave_reregistrations",
    /// Always zero. Exists for old monitoring tools.
    slave_shutdowns_canceled = "slave_shutdowns_canceled",
    /// Always zero. Exists for old monitoring tools.
    slave_shutdowns_completed = "slave_shutdowns_completed",
    /// Always zero. Exists for old monitoring tools.
    slave_shutdowns_scheduled = "slave_shutdowns_scheduled",
    /// Agents that responded just before they were marked unreachable.
    slave_unreachable_canceled = "slave_unreachable_canceled",
    /// Agents that were marked unreachable.
    slave_unreachable_completed = "slave_unreachable_completed",
    /// Agents that were scheduled to be marked unreachable.
    slave_unreachable_scheduled = "slave_unreachable_scheduled",
    /// New frameworks that were refused because of `--max_frameworks` or `--max_framework_memory`.
    subscriptions_over_limit = "subscriptions_over_limit",
    /// Tasks that ended as TASK_DROPPED.
    tasks_dropped = "tasks_dropped",
    /// Tasks that ended as TASK_ERROR.
    tasks_error = "tasks_error",
    /// Tasks that ended as TASK_FAILED.
    tasks_failed = "tasks_failed",
    /// Tasks that ended as TASK_FINISHED.
    tasks_finished = "tasks_finished",
    /// Tasks that ended as TASK_GONE.
    tasks_gone = "tasks_gone",
    /// Tasks that ended as TASK_GONE_BY_OPERATOR.
    tasks_gone_by_operator = "tasks_gone_by_operator",
    /// Tasks that ended as TASK_KILLED.
    tasks_killed = "tasks_killed",
    /// Tasks that ended as TASK_LOST.
    tasks_lost = "tasks_lost",
    /// Forwarded messages of executors.
    valid_executor_to_framework_messages = "valid_executor_to_framework_messages",
    /// Forwarded messages of frameworks.
    valid_framework_to_executor_messages = "valid_framework_to_executor_messages",
    /// Forwarded acknowledgements of operations.
    valid_operation_status_update_acknowledgements =
        "valid_operation_status_update_acknowledgements",
    /// Forwarded operation updates.
    valid_operation_status_updates = "valid_operation_status_updates",
    /// Forwarded acknowledgements of status updates.
    valid_status_update_acknowledgements = "valid_status_update_acknowledgements",
    /// Forwarded status updates.
    valid_status_updates = "valid_status_updates",
}

/// The states of operations that have metrics.
const OPERATION_STATES: [(&str, OperationState); 8] = [
    ("pending", OperationState::OperationPending),
    ("recovering", OperationState::OperationRecovering),
    ("unreachable", OperationState::OperationUnreachable),
    ("finished", OperationState::OperationFinished),
    ("failed", OperationState::OperationFailed),
    ("error", OperationState::OperationError),
    ("dropped", OperationState::OperationDropped),
    ("gone_by_operator", OperationState::OperationGoneByOperator),
];

/// The types of operations that have metrics.
const OPERATION_TYPES: [OperationType; 8] = [
    OperationType::Reserve,
    OperationType::Unreserve,
    OperationType::Create,
    OperationType::Destroy,
    OperationType::GrowVolume,
    OperationType::ShrinkVolume,
    OperationType::CreateDisk,
    OperationType::DestroyDisk,
];

impl Metrics {
    /// Adds `change` to the number of operations of a type in a state.
    pub(crate) fn count_operation(
        &mut self,
        kind: OperationType,
        state: OperationState,
        change: i64,
    ) {
        *self.operation_states.entry((kind, state)).or_default() += change;
    }

    /// Writes the numbers of operations by state, for all types together and for each.
    pub(crate) fn write_operations(&self, out: &mut impl FnMut(&str, f64)) {
        for kind in std::iter::once(None).chain(OPERATION_TYPES.map(Some)) {
            let name = |kind: OperationType| format!("{}/", kind.as_str_name().to_lowercase());
            let prefix = format!("operations/{}", kind.map(name).unwrap_or_default());
            let mut total = 0;
            for (name, state) in OPERATION_STATES {
                let counts = self.operation_states.iter();
                let counts =
                    counts.filter(|(key, _)| key.1 == state && kind.is_none_or(|it| it == key.0));
                let count: i64 = counts.map(|(_, count)| count).sum();
                total += count;
                out(&format!("{prefix}{name}"), count as f64);
            }
            out(&format!("{prefix}total"), total as f64);
        }
    }

    /// Counts a task that ended in `state`.
    pub(crate) fn task_ended(&mut self, state: TaskState, why: Option<(Source, Reason)>) {
        let counter = match state {
            TaskState::TaskFinished => &mut self.tasks_finished,
            TaskState::TaskFailed => &mut self.tasks_failed,
            TaskState::TaskKilled => &mut self.tasks_killed,
            TaskState::TaskLost => &mut self.tasks_lost,
            TaskState::TaskError => &mut self.tasks_error,
            TaskState::TaskDropped => &mut self.tasks_dropped,
            TaskState::TaskGone => &mut self.tasks_gone,
            TaskState::TaskGoneByOperator => &mut self.tasks_gone_by_operator,
            _ => return,
        };
        *counter += 1;
        if let Some((source, reason)) = why {
            *self.task_states.entry((state, source, reason)).or_default() += 1;
        }
    }
}
