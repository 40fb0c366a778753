//! Runs a task as a command on this machine.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::pin::pin;
use std::sync::{Arc, OnceLock};

use extensions::results::has_result;
use messages::v1::{Labels, TaskId, TaskInfo};
use rustix::io::Errno;
use rustix::process::Signal;
use tokio::sync::{Notify, OnceCell, oneshot};
use tokio::time::timeout;
use tracing::{info, warn};

use crate::check::{Finding, Probe, ProbeResult, Target};
use crate::children::Children;
use crate::command::{Command, Setting, Variables};
use crate::exit::Exit;
use crate::first_process::{self, FirstProcess};
use crate::folder::{SharedSandbox, is_disk_full};
use crate::machine::{KillSignal, Machine, Pending, Running, Started};
use crate::output::Output;
use crate::process_tree::{self, Process};
use crate::shell::{self, Shell};
use crate::{network_probe, program_search, signals, successes};

/// Runs a task as processes of this machine.
#[derive(Debug, Clone)]
pub struct Processes {
    setting: Arc<Setting>,
    children: Children,
    /// The pipes to the executor's own logs.
    own_output: Arc<Output>,
    /// Set if the executor runs other tasks before and after this one.
    shared: Option<Arc<SharedSandbox>>,
    /// The kind of this machine's shell, from the time when a shared executor first needs it.
    shell: Arc<OnceCell<Option<Shell>>>,
    /// The signal that asks the task's first process to end. Without one, all its processes get SIGTERM.
    stop_signal: Option<Signal>,
    /// Set if the task becomes process 1 of a nested PID namespace. All its processes then end with that one.
    first_process: Option<Arc<FirstProcess>>,
    /// The labels of the first status update after the start.
    status_labels: Option<Labels>,
    task: Arc<TaskProcesses>,
}

/// The part of a task's state that changes while it runs.
#[derive(Debug, Default)]
struct TaskProcesses {
    /// The first process. It leads the task's process group, unless that is the executor's.
    leader: OnceLock<u32>,
    /// The task's command. Its checks get the same variables.
    command: OnceLock<Command>,
    /// The pipes to the logs in its folder. Set if the executor is shared.
    output: OnceLock<Output>,
    /// The shell that the command was started without.
    bypassed: OnceLock<Shell>,
    /// Set once the processes got SIGTERM.
    terminated: OnceLock<()>,
    /// Signals that the processes got SIGKILL.
    killed: Notify,
}

/// The purpose of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Task,
    /// A task's program in the place of a shell's child. The executor takes the shell's part as the group's leader.
    ShellChild,
    /// All its output goes to `stderr`, so that `stdout` has only that of the task.
    Check,
}

impl Processes {
    /// Makes this process the reaper of its descendants. Clones can run further tasks.
    ///
    /// # Errors
    ///
    /// Fails if the system refuses.
    pub(crate) fn new(setting: Setting, shared: Option<SharedSandbox>) -> io::Result<Self> {
        Ok(Self {
            setting: Arc::new(setting),
            children: Children::new()?,
            own_output: Arc::new(Output::of_executor()?),
            shared: shared.map(Arc::new),
            shell: Arc::default(),
            stop_signal: None,
            first_process: None,
            status_labels: None,
            task: Arc::default(),
        })
    }

    /// Stops tasks as `docker stop` does, by a signal to their first process alone. As process 1, the executor then also
    /// passes signals on to that process.
    pub(crate) fn with_stop_signal(self, stop_signal: Option<Signal>) -> Self {
        Self {
            stop_signal,
            ..self
        }
    }

    /// Lets a process that waits already become the task, in place of a new child.
    pub(crate) fn with_first_process(self, first_process: Option<FirstProcess>) -> Self {
        Self {
            first_process: first_process.map(Arc::new),
            ..self
        }
    }

    /// Reports the start of tasks with these labels.
    pub(crate) fn with_status_labels(self, status_labels: Option<Labels>) -> Self {
        Self {
            status_labels,
            ..self
        }
    }

    /// Creates the machine for another task.
    pub fn for_new_task(&self) -> Self {
        Self {
            task: Arc::default(),
            ..self.clone()
        }
    }

    /// Returns the variables of the task.
    fn variables(&self) -> Variables {
        let command = self.task.command.get();
        command.map(|it| it.variables.clone()).unwrap_or_default()
    }

    /// Returns the pipes to the task's logs.
    fn output(&self) -> &Output {
        self.task.output.get().unwrap_or(&self.own_output)
    }

    /// Completes the task's logs and its folder. A framework may read them as soon as it learns of the end.
    fn finish_files(&self) {
        self.output().flush();
        if let Some(shared) = &self.shared {
            shared.leave_folder();
        }
    }

    /// Starts a task's command. A shared executor saves the shell if the command needs none. If that fails, the shell
    /// reports why, with its usual message and status.
    async fn spawn_task(
        &self,
        command: &Command,
    ) -> Result<(u32, oneshot::Receiver<Exit>), String> {
        if let Some(first) = &self.first_process {
            let exit = self.children.adopt(first_process::PID);
            let started = first.start(command, self.output());
            started.map_err(|error| not_launched(command, &error))?;
            return Ok((first_process::PID, exit));
        }
        if self.shared.is_some()
            && let Some(direct) = shell::executed(command)
            && let Ok(started) = self.spawn(&direct, &command.variables, Purpose::Task)
        {
            return Ok(started);
        }
        if self.shared.is_some()
            && let Some(direct) = shell::bypass(command, Path::new("."))
            && let Some(shell) = *self
                .shell
                .get_or_init(|| Shell::detect(&self.children))
                .await
        {
            let purpose = match shell {
                Shell::Executes => Purpose::Task,
                Shell::Forks => Purpose::ShellChild,
            };
            if let Ok(started) = self.spawn(&direct, &command.variables, purpose) {
                self.task.bypassed.get_or_init(|| shell);
                return Ok(started);
            }
        }
        self.spawn(command, &command.variables, Purpose::Task)
    }

    /// Starts a command, in the folder of its task if that has one.
    fn spawn(
        &self,
        command: &Command,
        variables: &Variables,
        purpose: Purpose,
    ) -> Result<(u32, oneshot::Receiver<Exit>), String> {
        let folder = self.shared.as_ref().map(|_| Path::new("."));
        let started = program_search::start(command, folder, |program, arguments| {
            // Use only options that the standard library can pass to the fast `posix_spawn`.
            let mut starting = std::process::Command::new(program);
            if let [name, arguments @ ..] = arguments {
                starting.arg0(name).args(arguments);
            }
            starting.env_clear().envs(variables);
            if purpose != Purpose::ShellChild {
                starting.process_group(0);
            }
            let Output { stdout, stderr } = self.output();
            let stdout = match purpose {
                Purpose::Task | Purpose::ShellChild => stdout,
                Purpose::Check => stderr,
            };
            starting.stdout(stdout.writer()?).stderr(stderr.writer()?);
            self.children.spawn(&mut starting)
        });
        started.map_err(|error| not_launched(command, &error))
    }

    /// Passes the signals that the executor has caught on to the task's first process, for as long as that runs.
    fn forward(&self, forwarding: signals::Forwarding, leader: u32) {
        if self.first_process.is_some() {
            forwarding.pass_on(move |signal| signals::send_to_id(leader, signal));
        } else if let Some(leader) = process_tree::process(leader) {
            forwarding.pass_on(move |signal| signals::send(leader, signal));
        }
    }

    /// Signals a task that is process 1. Its ID is never reused, since no process can start in an ended namespace.
    fn signal_first_process(&self, signal: KillSignal) {
        let signal = match signal {
            KillSignal::Terminate if self.task.terminated.set(()).is_err() => return,
            KillSignal::Terminate => self.stop_signal.unwrap_or(Signal::TERM),
            KillSignal::Kill => Signal::KILL,
        };
        signals::send_to_id(first_process::PID, signal);
    }

    /// Asks the task's processes to end, unless they were asked before. Returns their number.
    fn terminate(&self, leader: u32) -> io::Result<usize> {
        let processes = task_processes(&process_tree::all()?);
        if self.task.terminated.set(()).is_ok() {
            match self.stop_signal {
                None => signals::terminate(&processes, leader),
                Some(signal) => {
                    let first = processes.iter().filter(|it| it.pid == leader);
                    first.for_each(|it| signals::send(*it, signal));
                }
            }
        }
        Ok(processes.len())
    }

    /// Waits for the end of the task, and returns that of its first process.
    ///
    /// That is often a shell, which ends at once on SIGTERM. The other processes have the rest of the grace period.
    async fn exit(self, leader: oneshot::Receiver<Exit>) -> Result<Exit, String> {
        let exit = leader.await.map_err(|error| error.to_string())?;
        // By Docker's rules, the task ends with a first process that has handled its signal. One without a handler
        // would ignore the signal there, since it is process 1.
        let has_handled = self.stop_signal.is_some() && matches!(exit, Exit::Status(_));
        if self.task.terminated.get().is_some() && !has_handled {
            tokio::select! {
                () = self.children.wait_until(|| !Children::exist()) => {}
                () = self.task.killed.notified() => {}
            }
        }
        self.finish_files();
        // A kill would have ended the shell, too.
        let shell = self.task.bypassed.get();
        let shell = shell.filter(|_| self.task.terminated.get().is_none());
        Ok(shell.map_or(exit, |shell| shell.exit_after(exit)))
    }

    /// Like [`Self::exit`], for a command whose output is its result. It is killed and fails once some of that is lost.
    /// If it fails on a full disk, that counts as the cause.
    async fn exit_with_result(mut self, leader: oneshot::Receiver<Exit>) -> Result<Exit, String> {
        let mut ending = pin!(self.clone().exit(leader));
        let exit = tokio::select! {
            exit = &mut ending => exit,
            () = self.output().failed() => {
                self.signal(KillSignal::Kill);
                ending.await
            }
        };
        let has_failed = matches!(exit, Ok(Exit::Status(1..)));
        let lacks_space = || (has_failed && is_disk_full()).then(|| Errno::NOSPC.raw_os_error());
        let errno = self.output().errno().or_else(lacks_space);
        errno.map_or(exit, |errno| Ok(Exit::OutputLost { errno }))
    }

    /// Runs a command beside the task. Kills it if it takes too long.
    fn run(&self, command: Command, probe: &Probe) -> Pending<ProbeResult> {
        let (started, time) = (
            self.spawn(&command, &command.variables, Purpose::Check),
            probe.timeout,
        );
        let sees_processes = self.first_process.is_none();
        Box::pin(async move {
            let (pid, exit) = started?;
            match timeout(time, exit).await {
                Ok(Ok(exit)) => Finding::of_exit(exit),
                Ok(_) => Err("the exit status of the command is unknown".to_owned()),
                Err(_) => {
                    if sees_processes {
                        let members = |all: &[Process]| process_tree::of_group(pid, all);
                        signals::kill_all(members).map_err(|it| it.to_string())?;
                    } else {
                        signals::kill_group(pid);
                    }
                    Err("the command took too long".to_owned())
                }
            }
        })
    }
}

fn not_launched(command: &Command, error: &io::Error) -> String {
    format!("Failed to launch '{}': {error}", command.program)
}

/// Selects the task's processes among all of this machine. An executor has one task at a time.
fn task_processes(all: &[Process]) -> Vec<Process> {
    process_tree::descendants(std::process::id(), all)
}

impl Machine for Processes {
    const NOUN: &'static str = "Command";

    fn is_undisturbed(&self) -> bool {
        !self.children.is_terminating()
    }

    fn note_success(&self, task: &TaskId) {
        successes::note(task);
    }

    fn prepare(&mut self, task: &TaskInfo) -> Result<(), String> {
        if let Some(shared) = &self.shared {
            let output = shared.enter_folder(&task.task_id)?;
            self.task.output.get_or_init(|| output);
        }
        Ok(())
    }

    fn start(&mut self, task: &TaskInfo) -> Pending<Result<Running, String>> {
        let command = self.setting.command_of(task).map(|mut command| {
            if let Some(shared) = &self.shared {
                shared.adapt(&mut command.variables, &task.task_id);
            }
            command
        });
        let processes = self.clone();
        let has_result = has_result(task.labels.as_ref());
        Box::pin(async move {
            let command = command.map_err(|error| error.to_string())?;
            let command = processes.task.command.get_or_init(|| command);
            // Starting the command blocks this thread for a while, so send the TASK_STARTING update first. A shared
            // executor sends none.
            if processes.shared.is_none() {
                tokio::task::yield_now().await;
            }
            // The command may signal process 1 at once.
            let is_init = processes.stop_signal.is_some() && rustix::process::getpid().is_init();
            let forwarding = is_init.then(signals::Forwarding::listen);
            let (pid, exit) = processes.spawn_task(command).await?;
            if let Some(forwarding) = forwarding {
                processes.forward(forwarding, pid);
            }
            // Each machine starts one task.
            let _ = processes.task.leader.set(pid);
            let name = format!("process {pid}");
            Ok(Running {
                started: Started {
                    name,
                    labels: processes.status_labels.clone(),
                    ..Started::default()
                },
                exit: if has_result {
                    Box::pin(processes.exit_with_result(exit))
                } else {
                    Box::pin(processes.exit(exit))
                },
            })
        })
    }

    fn signal(&mut self, signal: KillSignal) {
        let Some(&leader) = self.task.leader.get() else {
            return;
        };
        if self.first_process.is_some() {
            return self.signal_first_process(signal);
        }
        let signalled = match signal {
            KillSignal::Terminate => self.terminate(leader),
            KillSignal::Kill => {
                self.task.killed.notify_one();
                signals::kill_all(task_processes)
            }
        };
        match signalled {
            Ok(count) => info!(?signal, count, "signalled the task's processes"),
            Err(error) => warn!(%error, "the task's processes cannot be found"),
        }
    }

    fn probe(&mut self, probe: &Probe) -> Pending<ProbeResult> {
        match &probe.target {
            Target::Command(info) => match Command::new(info, self.variables()) {
                Ok(command) => self.run(command, probe),
                Err(error) => Box::pin(async move { Err(error.to_string()) }),
            },
            _ => network_probe::run(probe, None),
        }
    }

    fn clean_up(&mut self) -> Pending<()> {
        // This question is much cheaper than a search for processes, and mostly nothing is left.
        if Children::exist() {
            self.signal(KillSignal::Kill);
        }
        self.finish_files();
        Box::pin(async {})
    }
}
