//! The description of a framework's workers.

use std::time::Duration;

use crate::framework::{Needs, TaskSpec};

/// The name of the program in a worker's sandbox.
pub(super) const PROGRAM: &str = "worker";

const DEFAULT_RETRIES: u32 = 3;

/// The number of a framework's workers, and their tasks.
///
/// Workers share a full cluster as batches do: they claim their fair share, and a service can preempt them.
#[derive(Debug, Clone)]
#[must_use]
pub struct Workers {
    pub(super) count: usize,
    pub(super) task: TaskSpec,
    pub(super) timeout: Option<Duration>,
    pub(super) retries: u32,
}

impl Workers {
    /// Describes `count` workers that each get these resources. If the cluster has no room for all, fewer run.
    pub fn new(count: usize, needs: Needs) -> Self {
        Self::from_spec(count, TaskSpec::new(needs))
    }

    /// Describes `count` workers with an image, variables or other settings. Their command is
    /// `exec "$MESOS_SANDBOX/worker"`, and they are preemptible, unless `task` says otherwise.
    ///
    /// ```
    /// use actors::framework::TaskSpec;
    /// use actors::workers::Workers;
    ///
    /// let task = TaskSpec::new("cpus:1;mem:512".parse()?).image("debian:13").env("LANG", "C");
    /// let workers = Workers::from_spec(10, task.preemptible(false));
    /// # Ok::<_, actors::framework::NeedsError>(())
    /// ```
    pub fn from_spec(count: usize, task: TaskSpec) -> Self {
        Self {
            count,
            // An image may have another working folder.
            task: task.for_worker(&format!("exec \"$MESOS_SANDBOX/{PROGRAM}\"")),
            timeout: None,
            retries: DEFAULT_RETRIES,
        }
    }

    /// Replaces a worker that needs longer than this for one input of a map, or for the messages that wait for its
    /// actor. By default there is no limit. A worker that is frozen or cut off is replaced in any case.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// Sets the number of times that [`Runner::map`](crate::framework::Runner::map) repeats an input that fails. The
    /// default is 3.
    pub fn retries(mut self, retries: u32) -> Self {
        self.retries = retries;
        self
    }
}
