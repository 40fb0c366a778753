//! The sentences from which the details of an end are derived: those of Apache Mesos, and of our releases up to 1.14.

use model::executor_words::{EXECUTOR_TERMINATED, NO_EXECUTOR};

use super::{Details, ExecutorFate, Exit, Limit};

/// The system's words for a full disk, and those of our agents for their reserve.
const FULL_DISK: [&str; 2] = ["No space left on device", "(--disk_reserve)"];

/// First real-time signal. The C library has no individual descriptions for these.
const FIRST_REAL_TIME: i32 = 34;
const REAL_TIME: &str = "Real-time signal ";

/// Descriptions of signals in the C library, by number.
const SIGNALS: [&str; 32] = [
    "Unknown signal 0",
    "Hangup",
    "Interrupt",
    "Quit",
    "Illegal instruction",
    "Trace/breakpoint trap",
    "Aborted",
    "Bus error",
    "Floating point exception",
    "Killed",
    "User defined signal 1",
    "Segmentation fault",
    "User defined signal 2",
    "Broken pipe",
    "Alarm clock",
    "Terminated",
    "Stack fault",
    "Child exited",
    "Continued",
    "Stopped (signal)",
    "Stopped",
    "Stopped (tty input)",
    "Stopped (tty output)",
    "Urgent I/O condition",
    "CPU time limit exceeded",
    "File size limit exceeded",
    "Virtual timer expired",
    "Profiling timer expired",
    "Window changed",
    "I/O possible",
    "Power failure",
    "Bad system call",
];

impl Details {
    /// Derives them from the message of a status without a label, or from a message that an earlier release has stored.
    pub fn from_words(message: &str) -> Self {
        let is_full = FULL_DISK.iter().any(|words| message.contains(words));
        Self {
            exit: exit(message),
            limit: is_full.then_some(Limit::AgentDisk),
            executor: match message {
                NO_EXECUTOR
                | EXECUTOR_TERMINATED
                | "Master wants to launch executor, but one already exists" => {
                    Some(ExecutorFate::Gone)
                }
                "Cannot find executor" => Some(ExecutorFate::MissedTask),
                _ => None,
            },
            reboot: false,
        }
    }
}

/// Returns whether this is the master's answer for a task that its registered agent has not reported. Only the text tells
/// it from a repeated `TASK_GONE` of a task that has run.
pub(super) fn is_unknown_to_agent(message: &str) -> bool {
    message.ends_with("unknown to the agent")
}

/// Returns the C library's description of a signal.
pub fn signal_name(number: i32) -> String {
    let index = usize::try_from(number).ok();
    match index.and_then(|index| SIGNALS.get(index)) {
        Some(name) => (*name).to_owned(),
        None => format!("{REAL_TIME}{}", number - FIRST_REAL_TIME),
    }
}

fn exit(message: &str) -> Option<Exit> {
    let after = |verb: &str| {
        let mut nouns = ["Command", "Container"].into_iter();
        let own = nouns.find_map(|noun| Some(message.split_once(&format!("{noun} {verb} "))?.1));
        let rest = own.or(message.strip_prefix(verb))?;
        rest.trim_start().split(',').next()
    };
    if let Some(status) = after("exited with status") {
        return status.parse().ok().map(Exit::Status);
    }
    if let Some(name) = after("terminated with signal") {
        return signal_number(name.trim_end_matches(" (core dumped)")).map(Exit::Signal);
    }
    after("exceeded its memory limit").map(|_| Exit::KILLED)
}

fn signal_number(name: &str) -> Option<u8> {
    match name.strip_prefix(REAL_TIME) {
        Some(offset) => (FIRST_REAL_TIME + i32::from(offset.parse::<u8>().ok()?))
            .try_into()
            .ok(),
        None => SIGNALS
            .iter()
            .position(|known| *known == name)?
            .try_into()
            .ok(),
    }
}
