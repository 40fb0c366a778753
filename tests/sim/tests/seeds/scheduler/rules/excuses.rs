//! The ceilings of the rules' excuses. An excuse that is not listed must stay rare.

use crate::cases::ExcuseCeiling;

/// The percentage of its rule's cases that an excuse may forgive: its share in CI's seeds, and one standard error.
#[rustfmt::skip]
pub const EXCUSES: &[ExcuseCeiling] = &[
    ("capacity", "the loss of another task may be unknown", 2.1),
    ("capacity", "the stop may follow an earlier request", 0.8),
    ("capacity", "the stopped task may not have looked available", 7.2),
    ("changes", "a step of the clock may have made a daily run due", 0.3),
    ("clocks", "a lasting trouble may hold up a schedule", 0.2),
    ("data", "a lasting trouble may hide the volume", 1.1),
    ("data", "a removal may have meant the volume", 1.8),
    ("doubt", "the scheduler may have seen a surplus", 0.5),
    ("doubt", "the stop may be older than a rollback", 0.2),
    ("doubt", "the stop may follow a request that is not answered yet", 0.5),
    ("doubt", "the stop may follow an earlier removal", 0.4),
    ("doubt", "the stopped task was out of reach", 0.3),
    ("gates", "a canary may replace a lost or drained one", 0.2),
    ("gates", "the scheduler may have seen a surplus", 0.5),
    ("moves", "the agent, which would refuse the export, has lost its ID", 0.7),
    ("names", "the task or the client may be too new", 0.8),
    ("once", "a restore has lost the earlier start", 2.1),
    ("once", "two runs may have the same due time", 0.4),
    ("order", "a later request may have ended the wait", 1.2),
    ("places", "a removal has ended the reservations", 0.2),
    ("places", "the consumer on another copy was out of reach, or unknown", 0.3),
    ("preemption", "a later change may have cancelled the launch", 1.1),
    ("requests", "the loss of a listed task may be unknown", 0.2),
    ("requests", "the task or the proxy may be too new", 2.1),
    ("restores", "a launch may belong to a rollout", 2.3),
    ("restores", "a launch may replace a task that is out of reach", 1.0),
    ("resume", "its command has failed on a broken agent", 0.9),
    ("room", "the daemons were disturbed", 1.0),
    ("shares", "the daemons were disturbed", 16.5),
    ("spread", "the daemons were disturbed", 0.2),
    ("versions", "a later request may have ended the wait", 0.6),
    ("versions", "a revert may follow a trouble of the service", 0.9),
    ("waits", "a lasting trouble may hold it up", 1.0),
    ("waits", "the answer to a trigger was lost", 0.5),
];
