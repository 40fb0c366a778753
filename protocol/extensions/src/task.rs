//! The labels by which a task asks its agent for a treatment of its own.

use messages::v1::Labels;

const STOP_BEFORE_LABEL: &str = "mesos.stop_before";
const ONE_OFF_LABEL: &str = "mesos.one_off";
const LOOKUP_LABEL: &str = "mesos.looks_up_image";
const CHECK_ADDRESS_LABEL: &str = "mesos.check_address";

/// Maximum number of tasks that one names for a shutdown.
const MAX_STOP_BEFORE: usize = 64;

/// The path of the command executor in an image.
pub const EXECUTOR_IN_IMAGE: &str = "/.mesos/mesos-executor";

/// The argument with which that program only waits to be killed. A one-off task runs it, since its image may have no `sleep`.
pub const IDLE_ARGUMENT: &str = "idle";

/// The address at which a task must pass its health check, since the proxy dials it. Otherwise any address will do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CheckAddress {
    /// This address or name of the agent, for a task in the host's network.
    Agent(String),
    /// An address of the container's own network other than loopback.
    Container,
}

impl CheckAddress {
    /// Adds it to a task's labels.
    pub fn add_to(self, labels: &mut Option<Labels>) {
        let host = match self {
            Self::Agent(host) => host,
            Self::Container => String::new(),
        };
        crate::add(labels, CHECK_ADDRESS_LABEL, host);
    }

    /// Reads it from a task's labels.
    pub fn of(labels: Option<&Labels>) -> Option<Self> {
        Some(match crate::find(labels, CHECK_ADDRESS_LABEL)? {
            "" => Self::Container,
            host => Self::Agent(host.to_owned()),
        })
    }
}

/// Names the tasks of the same framework that a task depends on. At its machine's shutdown, it stops before them.
pub fn mark_stop_before(labels: &mut Option<Labels>, task_names: impl Iterator<Item = String>) {
    let names: Vec<_> = task_names.take(MAX_STOP_BEFORE).collect();
    if !names.is_empty() {
        crate::add(labels, STOP_BEFORE_LABEL, names.join(","));
    }
}

/// Iterates over the names from [`mark_stop_before`].
pub fn stop_before(labels: Option<&Labels>) -> impl Iterator<Item = &str> {
    let names = crate::find(labels, STOP_BEFORE_LABEL).into_iter();
    names.flat_map(|it| it.split(',')).take(MAX_STOP_BEFORE)
}

/// Marks a task in which a person runs a command. An agent starts it on a full disk too, so that she can clean up.
pub fn mark_one_off(labels: &mut Option<Labels>) {
    crate::add(labels, ONE_OFF_LABEL, "true".to_owned());
}

/// Returns whether a task has the mark of [`mark_one_off`].
pub fn is_one_off(labels: Option<&Labels>) -> bool {
    crate::find(labels, ONE_OFF_LABEL).is_some()
}

/// Marks a task whose agent asks the registry what its image's tag stands for. A stored image serves only if that fails.
pub fn mark_lookup(labels: &mut Option<Labels>) {
    crate::add(labels, LOOKUP_LABEL, "true".to_owned());
}

/// Returns whether a task has the mark of [`mark_lookup`].
pub fn looks_up_image(labels: Option<&Labels>) -> bool {
    crate::find(labels, LOOKUP_LABEL).is_some()
}
