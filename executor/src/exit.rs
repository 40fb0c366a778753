//! The ways in which a task ends.

use std::{fmt, io};

use extensions::ends::{self, Details, Limit, signal_name};

/// The end of a task. Displayed like in Apache Mesos: `exited with status 1`, `terminated with signal
/// Killed`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// It exited with this status.
    Status(i32),
    /// It was terminated by a signal.
    Signal {
        /// Number of the signal.
        number: i32,
        /// Whether a core dump was written.
        core_dumped: bool,
    },
    /// The kernel has killed it because it needed more memory than allowed.
    OutOfMemory {
        /// The limit.
        limit_bytes: u64,
    },
    /// Its output is a result, and could not be written.
    OutputLost {
        /// The system's number of the error.
        errno: i32,
    },
}

impl Exit {
    /// Returns whether the task exited with status 0.
    pub fn is_success(self) -> bool {
        self == Self::Status(0)
    }

    /// Returns the facts for the task's last status.
    pub(crate) fn details(self) -> Details {
        let exit = match self {
            Self::Status(status) => status.try_into().ok().map(ends::Exit::Status),
            Self::Signal { number, .. } => number.try_into().ok().map(ends::Exit::Signal),
            Self::OutOfMemory { .. } => Some(ends::Exit::KILLED),
            Self::OutputLost { errno } => {
                let is_full =
                    io::Error::from_raw_os_error(errno).kind() == io::ErrorKind::StorageFull;
                return Details::of_limit(if is_full {
                    Limit::AgentDisk
                } else {
                    Limit::Disk
                });
            }
        };
        Details {
            exit,
            ..Details::default()
        }
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Status(status) => write!(f, "exited with status {status}"),
            Self::OutOfMemory { limit_bytes } => {
                write!(f, "exceeded its memory limit of {} MB", limit_bytes >> 20)
            }
            Self::OutputLost { errno } => {
                let error = io::Error::from_raw_os_error(errno);
                write!(f, "could not write its output: {error}")
            }
            Self::Signal {
                number,
                core_dumped,
            } => {
                write!(f, "terminated with signal {}", signal_name(number))?;
                if core_dumped {
                    f.write_str(" (core dumped)")
                } else {
                    Ok(())
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_statuses_are_displayed_as_in_apache_mesos() {
        let signal = |number, core_dumped| {
            Exit::Signal {
                number,
                core_dumped,
            }
            .to_string()
        };
        assert_eq!(Exit::Status(3).to_string(), "exited with status 3");
        assert_eq!(signal(15, false), "terminated with signal Terminated");
        assert_eq!(
            signal(11, true),
            "terminated with signal Segmentation fault (core dumped)"
        );
        assert_eq!(
            signal(36, false),
            "terminated with signal Real-time signal 2"
        );
    }
}
