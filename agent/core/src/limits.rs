//! Limits and fixed intervals.

use std::time::Duration;

/// Delay between registration attempts from which on the agent warns that the master doesn't answer.
pub const UNANSWERED_BACKOFF: Duration = Duration::from_secs(8);

/// Maximum delay between registration attempts.
pub const MAX_REGISTRATION_INTERVAL: Duration = Duration::from_secs(60);

/// Shortest wait before the next registration when no connection to the master can be made.
pub const MIN_RECONNECTION_INTERVAL: Duration = Duration::from_secs(1);

/// Time that the response to a repeated registration may take longer than the response to the first one.
pub const RESPONSE_MARGIN: Duration = Duration::from_secs(2);

/// Time between two log lines that say that the master can't be reached.
pub const UNREACHABLE_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Time between checks of the memory that the tasks of a team use together.
pub const TEAM_MEMORY_INTERVAL: Duration = Duration::from_secs(2);

/// The speed of the fastest writer, from which the time between checks of the disk reserve follows.
pub const MAX_WRITE_BYTES_PER_SECOND: u64 = 4 << 30;

/// Time between checks of the free space near the disk reserve.
pub const MIN_SPACE_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Time between checks of the free space far from the disk reserve.
pub const MAX_SPACE_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Maximum disk space that the agent keeps allocated, to release it when the disk is full.
pub const MAX_BALLAST_BYTES: u64 = 64 << 20;

/// Age at which sandboxes are removed while less than twice the disk reserve is free.
pub const LOW_DISK_SANDBOX_AGE: Duration = Duration::from_secs(3600);

/// Time between removals of unused images while the disk stays nearly full.
pub const IMAGE_PRUNE_INTERVAL: Duration = Duration::from_secs(60);

/// Maximum time for which an eviction waits for the removal of sandboxes and images.
pub const CLEANUP_TIMEOUT: Duration = Duration::from_secs(30);

/// Default time without pings after which the master is detected again. The master can set another.
pub const TOTAL_PING_TIMEOUT: Duration = Duration::from_secs(75);

/// Delay before an unacknowledged status update is sent for the second time. It doubles each time.
pub const MIN_STATUS_RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Maximum delay before an unacknowledged status update is sent again.
pub const MAX_STATUS_RETRY_INTERVAL: Duration = Duration::from_secs(600);

/// Maximum number of unacknowledged updates of a task. The agent refuses more, and the executor
/// repeats them when it subscribes again. Terminal updates are always accepted.
pub const MAX_PENDING_UPDATES_PER_TASK: usize = 1000;

/// Maximum number of an executor's updates that wait until its container is reported as running.
/// When there are more, they are sent without waiting.
pub const MAX_EARLY_UPDATES: usize = 100;

/// Maximum number of acknowledged updates to remember for each task, to detect duplicates.
pub const MAX_REMEMBERED_UPDATES_PER_TASK: usize = 1000;

/// Maximum number of statuses in a task's record.
pub const MAX_STATUSES_PER_TASK: usize = 100;

/// Interval between heartbeats on an executor's event stream.
pub const EXECUTOR_HEARTBEAT_INTERVAL: Duration = Duration::from_secs(30 * 60);

/// Maximum number of ended executors to remember while there is no master to tell.
pub const MAX_EXITED_EXECUTORS: usize = 10_000;

/// Maximum number of remembered warnings about a framework's ignored field. One that is forgotten is logged again.
pub const MAX_REMEMBERED_WARNINGS: usize = 4096;

/// Maximum number of completed frameworks to remember.
pub const MAX_COMPLETED_FRAMEWORKS: usize = 50;

/// Maximum number of completed tasks to remember for each executor.
pub const MAX_COMPLETED_TASKS_PER_EXECUTOR: usize = 200;

/// Maximum number of launches in a framework that wait for old folders to be removed.
pub const MAX_PENDING_LAUNCHES_PER_FRAMEWORK: usize = 10_000;

/// Maximum number of folders scheduled for removal. When there are more, the oldest is removed at
/// once.
pub const MAX_SCHEDULED_PATHS: usize = 1_000_000;

/// Maximum number of sandboxes that are kept for detached batches. Each further one displaces another.
pub const MAX_KEPT_SANDBOXES: usize = 200_000;

/// Maximum number of detached batches whose results are kept. The tasks of further ones are refused.
pub const MAX_KEPT_BATCHES: usize = 200_000;

/// Maximum length of a scheduler's name in the mark of a task.
pub const MAX_SCHEDULER_NAME_BYTES: usize = 255;

/// Minimum time between two attempts to free the disk reserve at the cost of kept results.
pub const RESULT_SPACE_REVIEW_INTERVAL: Duration = Duration::from_secs(2);

/// Maximum number of folders that are removed at the same time.
pub const MAX_REMOVALS_AT_ONCE: usize = 8;

/// Overhead that a command task's executor adds, in thousandths of a cpu.
pub const COMMAND_EXECUTOR_MILLICPUS: i64 = 100;

/// Overhead that a command task's executor adds, in thousandths of a MB of memory.
pub const COMMAND_EXECUTOR_MILLIMEM: i64 = 32_000;

/// Maximum number of tasks that a shared command executor takes in its life. The next task starts another executor,
/// so that sandboxes can be removed during a long batch.
pub const MAX_TASKS_PER_SHARED_EXECUTOR: usize = 128;

/// Time for which a shared command executor without tasks waits for further ones.
pub const SHARED_EXECUTOR_IDLE_TIME: Duration = Duration::from_secs(1);

/// Maximum number of sessions that clients of `/api/v1` have at the same time.
pub const MAX_SESSIONS: usize = 64;

/// Maximum number of checks with a command that default executors run at the same time. They repeat further ones.
pub const MAX_CHECK_SESSIONS: usize = 512;

/// Maximum number of nested containers in that of one executor, without sessions.
pub const MAX_NESTED_PER_EXECUTOR: usize = 10_000;

/// Maximum time until the end of a process is noticed. Part of a command executor's shutdown grace
/// period.
pub const MAX_REAP_INTERVAL: Duration = Duration::from_secs(1);

/// Time that a command executor gets for killing its task, in addition to the grace period.
pub const TASK_KILL_MARGIN: Duration = Duration::from_secs(10);

/// Time for which the machine's shutdown stops tasks after those that depend on them. Then it stops all that are left.
pub const ORDERED_SHUTDOWN_TIME: Duration = Duration::from_secs(120);

/// Time between two rounds of the machine's shutdown.
pub const MACHINE_SHUTDOWN_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum number of operations that are pending, or whose status is not acknowledged. More are
/// dropped.
pub const MAX_OPERATIONS: usize = 4096;

/// Maximum number of volumes and distinct dynamic reservations. Operations that would make more fail.
pub const MAX_RESERVATIONS_AND_VOLUMES: usize = 10_000;

/// Delay before the agent tries again to delete the data of a destroyed volume.
pub const ERASURE_RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Maximum number of waiting operations that a later one can overtake.
pub const MAX_OVERTAKEN_OPERATIONS: usize = 32;

/// Minimum time between two checks of the machine's load, or of the revocable resources.
pub const MIN_LOAD_CHECK_INTERVAL: Duration = Duration::from_secs(1);
