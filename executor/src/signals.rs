//! Signals for the processes of a task.

use std::collections::BTreeSet;
use std::io;
use std::ops::RangeInclusive;

use rustix::io::Errno;
use rustix::process::{
    Pid, PidfdFlags, Signal, kill_process, kill_process_group, pidfd_open, pidfd_send_signal,
};
use tokio::signal::unix::{self, SignalKind};

use crate::process_tree::{self, Process};

/// Maximum number of times to list processes while new ones keep appearing.
const MAX_ROUNDS: usize = 16;

/// The real-time signals that the C library leaves to programs.
const REAL_TIME: RangeInclusive<i32> = 34..=64;

/// The signals that process 1 passes on, besides the real-time ones.
const FORWARDED: [Signal; 11] = [
    Signal::HUP,
    Signal::INT,
    Signal::QUIT,
    Signal::USR1,
    Signal::USR2,
    Signal::ALARM,
    Signal::TERM,
    Signal::CONT,
    Signal::TSTP,
    Signal::WINCH,
    Signal::POWER,
];

/// The signals that this process gets as process 1 of an image. It passes them on, as `docker run --init` does.
pub(crate) struct Forwarding(Vec<(Signal, unix::Signal)>);

impl Forwarding {
    /// Begins to catch the signals.
    pub(crate) fn listen() -> Self {
        let real_time = REAL_TIME.filter_map(|number| from_number(number.cast_unsigned()));
        let listen = |signal: Signal| {
            Some((
                signal,
                unix::signal(SignalKind::from_raw(signal.as_raw())).ok()?,
            ))
        };
        Self(
            FORWARDED
                .into_iter()
                .chain(real_time)
                .filter_map(listen)
                .collect(),
        )
    }

    /// Calls `send` for each signal since [`listen`](Self::listen).
    pub(crate) fn pass_on(self, send: impl Fn(Signal) + Copy + Send + 'static) {
        for (signal, mut caught) in self.0 {
            tokio::spawn(async move {
                while caught.recv().await.is_some() {
                    send(signal);
                }
            });
        }
    }
}

/// Sends SIGTERM once to each process, so that it can start others to clean up. `group` is the task's process group.
pub(crate) fn terminate(processes: &[Process], group: u32) {
    // A stopped process can't handle the signal.
    for signal in [Signal::TERM, Signal::CONT] {
        // This also reaches members that were started after the list was made.
        if processes.iter().any(|it| it.group == group)
            && let Some(group) = pid(group)
        {
            let _ = kill_process_group(group, signal);
        }
        let others = processes.iter().filter(|it| it.group != group);
        others.for_each(|process| send(*process, signal));
    }
}

/// Returns the signal with a number, or `None` if programs can't get one with it.
pub(crate) fn from_number(number: u32) -> Option<Signal> {
    let number = i32::try_from(number).ok()?;
    #[expect(
        unsafe_code,
        reason = "rustix has no safe way to name a real-time signal"
    )]
    // SAFETY: the number is that of a signal, and not of one that the C library reserves.
    let real_time = || unsafe { Signal::from_raw_unchecked(number) };
    Signal::from_named_raw(number).or_else(|| REAL_TIME.contains(&number).then(real_time))
}

/// Sends SIGKILL to all processes that `find` selects, and to those that appear meanwhile. Returns their number.
pub(crate) fn kill_all(find: impl Fn(&[Process]) -> Vec<Process>) -> io::Result<usize> {
    let mut killed = BTreeSet::new();
    for _ in 0..MAX_ROUNDS {
        let before = killed.len();
        for target in find(&process_tree::all()?) {
            if killed.insert(target.identity()) {
                send(target, Signal::KILL);
            }
        }
        if killed.len() == before {
            break;
        }
    }
    Ok(killed.len())
}

/// Signals exactly this process. A file descriptor holds the process while its start time is checked, so that the
/// signal can't reach another process with a reused ID. Before Linux 5.3, there is only the check.
pub(crate) fn send(target: Process, signal: Signal) {
    let Some(pid) = pid(target.pid) else { return };
    let held = pidfd_open(pid, PidfdFlags::empty());
    if process_tree::process(target.pid).is_none_or(|now| now.started != target.started) {
        return;
    }
    match held.and_then(|held| pidfd_send_signal(held, signal)) {
        // A process that has ended in the meantime needs no signal.
        Ok(()) | Err(Errno::SRCH) => {}
        Err(_) => drop(kill_process(pid, signal)),
    }
}

/// Signals a process without looking at `/proc`. Its ID must be one that no other process can get.
pub(crate) fn send_to_id(number: u32, signal: Signal) {
    // It may have ended.
    let _ = pid(number).map(|it| kill_process(it, signal));
}

/// Sends SIGKILL to the process group of a child, without looking at `/proc`.
pub(crate) fn kill_group(leader: u32) {
    // It may have ended.
    let _ = pid(leader).map(|it| kill_process_group(it, Signal::KILL));
}

fn pid(number: u32) -> Option<Pid> {
    i32::try_from(number).ok().and_then(Pid::from_raw)
}
