//! Connects a single attached command to this process, as `ssh` does.
//!
//! The command is an ordinary task, so it outlives a restart of its agent, and its sandbox keeps its output. `output`
//! prints that output, and `input` passes on what `stdin` reads. Only an `interactive` shell gets a terminal.

mod input;
mod interactive;
mod output;
mod stdin;

use std::convert::Infallible;
use std::future::pending;
use std::io::{self, IsTerminal as _, Write as _};

use client::cluster::{Cluster, ClusterError, DownloadError};
use daemon::flags::{FlagError, Flags};
use messages::v1::{CommandInfo, Task};
use runtime::Handle;
use thiserror::Error;
use tokio::sync::watch;

use self::input::Input;
use self::interactive::InteractiveShell;
use self::output::Output;
use self::stdin::Stdin;
use crate::commands::Commands;
use crate::framework::Framework;
use crate::journal::State;
use crate::program::caution;
use crate::session::SessionError;

/// Exit status if the command has none, or if its input or output was cut off. `ssh` uses the same.
pub(crate) const CLUSTER_FAILED: u8 = 255;

/// Exit status if nobody reads the output any more, as after SIGPIPE.
const BROKEN_PIPE: u8 = 141;

/// The reason why a command is not connected to this process.
#[derive(Debug, Error)]
pub(crate) enum SingleError {
    #[error(transparent)]
    Flag(#[from] FlagError),
    #[error("{0}. To run it without input, add </dev/null")]
    InputRefused(InputObstacle),
    #[error("Can't pass the input on: {0}. To run the command without input, add </dev/null")]
    Input(SessionError),
    #[error("Can't connect the shell to this terminal: {0}")]
    Terminal(SessionError),
    #[error("Can't read the command's output: {0}")]
    Read(#[from] ClusterError),
    #[error("The cluster doesn't serve the command's output: {0}")]
    NotServed(ClusterError),
    #[error("Can't write the command's output: {0}")]
    Write(io::Error),
    #[error(
        "The command has written more than its agent keeps. Let it write to a file in --workdir"
    )]
    Rotated,
    #[error("The command has started again, so its output is incomplete")]
    Repeated,
}

/// The reason why a command can't get input.
#[derive(Debug, Clone, Copy, Error)]
pub(crate) enum InputObstacle {
    #[error("A command with --state gets no input, since it may outlive this process")]
    State,
    #[error(
        "An image's own program gets no input. Only a shell command in quotes, without --, does"
    )]
    ImageProgram,
}

/// A single command's connection to this process.
pub(crate) struct Single {
    source: Source,
    output: Output,
    /// `--only-output`, which leaves out the report of a success, and requires the output.
    is_quiet: bool,
    running: watch::Receiver<Option<Task>>,
}

/// The origin of a command's input.
enum Source {
    Empty,
    Passed(Input),
    /// An open pipe, which must stay empty.
    Refused(Stdin, InputObstacle),
    Interactive(InteractiveShell),
}

/// A running command, as its input and its output see it.
struct Attempts<'a> {
    running: watch::Receiver<Option<Task>>,
    framework: &'a Handle<Framework>,
    cluster: &'a Cluster,
}

// === impl Single ===

impl Single {
    /// Chooses the input and output of the framework's command, and prepares its task for them.
    pub(crate) fn new(flags: &Flags, framework: &mut Framework) -> Result<Self, SingleError> {
        let plan = framework.plan();
        let source = Source::choose(flags, plan)?;
        let may_repeat = plan.settings().attempts > 1 || !plan.settings().forbids_preemption;
        let output = Output::new(flags.get("follow")?, may_repeat);
        match &source {
            Source::Passed(input) => framework.replace_script(input.script()),
            Source::Interactive(_) => framework.replace_script(interactive::holder_script()),
            Source::Empty | Source::Refused(..) => {}
        }
        Ok(Self {
            source,
            output,
            is_quiet: flags.get::<Option<bool>>("only_output")? == Some(true),
            running: framework.watch_running(),
        })
    }

    /// Returns whether the command has begun to run.
    pub(crate) fn has_started(&self) -> bool {
        self.running.borrow().is_some()
    }

    /// Passes input and output on while the command runs. Returns only if the command must not go on.
    pub(crate) async fn attend(
        &mut self,
        framework: &Handle<Framework>,
        cluster: &Cluster,
    ) -> SingleError {
        let attempts = || Attempts {
            running: self.running.clone(),
            framework,
            cluster,
        };
        let input = async {
            match &mut self.source {
                Source::Passed(input) => input.pass_on(attempts()).await,
                Source::Interactive(shell) => shell.run(attempts()).await,
                Source::Empty | Source::Refused(..) => pending().await,
            }
        };
        let Err::<Infallible, _>(error) = tokio::select! {
            result = input => result,
            result = self.output.follow(attempts()) => result,
        };
        error
    }

    /// Prints the rest of the output, and the report. Returns the exit status.
    pub(crate) async fn finish(mut self, state: &State, cluster: &Cluster) -> u8 {
        let status = state.plan.first_exit_code();
        let task = state.plan.first_task();
        let mut result = Ok(());
        if let Some(task) = &task {
            result = self.output.finish(task, cluster).await;
            match &result {
                // A command that could not start has no files, and the report says why.
                Err(SingleError::Read(_) | SingleError::NotServed(_)) if status.is_none() => {
                    result = Ok(())
                }
                // Otherwise no command could succeed with a master of Apache Mesos. If the sandbox can be listed,
                // the command has removed its own output.
                Err(error @ SingleError::NotServed(_))
                    if !self.is_quiet && cluster.sandbox_sizes(task).await.is_err() =>
                {
                    caution(&error.to_string());
                    result = Ok(());
                }
                _ => {}
            }
        }
        let is_plain = self.is_quiet && status == Some(0);
        let has_shell_ended = matches!(self.source, Source::Interactive(_)) && status.is_some();
        if !is_plain && !has_shell_ended {
            let _ = io::stderr().write_all(state.plan.table().as_bytes());
        }
        let input = self.source.finish(task.as_ref(), cluster).await;
        match result.and(input) {
            Ok(()) => status.unwrap_or(CLUSTER_FAILED),
            Err(error) => {
                let own = error.report();
                status.filter(|status| *status != 0).unwrap_or(own)
            }
        }
    }
}

// === impl Source ===

impl Source {
    fn choose(flags: &Flags, plan: &Commands) -> Result<Self, SingleError> {
        let Some(stdin) = Stdin::open() else {
            return Ok(Self::Empty);
        };
        let has_state = flags.is_given("state");
        let is_shell = interactive::is_shell(flags.rest());
        if is_shell && stdin.is_terminal() && io::stdout().is_terminal() && !has_state {
            return Ok(Self::Interactive(InteractiveShell::new(plan)));
        }
        let obstacle = if has_state {
            Some(InputObstacle::State)
        } else {
            (plan.settings().arguments.as_ref()).map(|_| InputObstacle::ImageProgram)
        };
        // The keys may be meant for a pager, as in `mesos run make | less`.
        let has_pager = !is_shell && stdin::is_pipe(io::stdout());
        match obstacle {
            _ if stdin.is_terminal() && (has_pager || obstacle.is_some()) => Ok(Self::Empty),
            Some(obstacle) if stdin.has_data() => Err(SingleError::InputRefused(obstacle)),
            Some(obstacle) => Ok(Self::Refused(stdin, obstacle)),
            None => Ok(Self::Passed(Input::new(stdin))),
        }
    }

    /// Accounts for the input after the command's end.
    async fn finish(self, task: Option<&Task>, cluster: &Cluster) -> Result<(), SingleError> {
        match self {
            Self::Passed(input) => input.finish(task, cluster).await,
            Self::Refused(stdin, obstacle) if stdin.has_data() => {
                Err(SingleError::InputRefused(obstacle))
            }
            Self::Refused(stdin, obstacle) if !stdin.has_ended() => {
                caution(&SingleError::InputRefused(obstacle).to_string());
                Ok(())
            }
            Self::Empty | Self::Refused(..) | Self::Interactive(_) => Ok(()),
        }
    }
}

// === impl Attempts ===

impl Attempts<'_> {
    /// Waits for the first task that runs, and returns the latest.
    async fn latest(&mut self) -> Task {
        let task = self.running.wait_for(Option::is_some).await;
        match task.ok().and_then(|task| task.clone()) {
            Some(task) => task,
            None => pending().await,
        }
    }

    /// Keeps the command from starting again, since this task has used input or output that can't be taken back.
    fn commit_to(&self, task: &Task) {
        let id = task.task_id.value.clone();
        self.framework
            .call(move |framework, context| framework.forbid_repeats(id, context));
    }
}

// === impl SingleError ===

impl SingleError {
    /// Prints the error, and returns the exit status for it.
    pub(crate) fn report(&self) -> u8 {
        if matches!(self, Self::Write(error) if error.kind() == io::ErrorKind::BrokenPipe) {
            return BROKEN_PIPE;
        }
        let _ = writeln!(io::stderr(), "{self}");
        CLUSTER_FAILED
    }
}

impl From<DownloadError> for SingleError {
    fn from(error: DownloadError) -> Self {
        match error {
            DownloadError::Cluster(error @ ClusterError::Refused { status: 403, .. }) => {
                Self::NotServed(error)
            }
            DownloadError::Cluster(error) if error.is_missing_file() && !error.is_removed() => {
                Self::NotServed(error)
            }
            DownloadError::Cluster(error) => Self::Read(error),
            DownloadError::Write(error) => Self::Write(error),
        }
    }
}

/// Tells the user if a pipe or file has input for a list or a detached batch, which takes none. It stays unread, since
/// it may belong to a loop.
pub(crate) fn caution_of_unused_input() {
    if Stdin::open().is_some_and(|stdin| !stdin.is_terminal() && stdin.has_data()) {
        caution(
            "only a single attached command gets the standard input. Send data with --file, or add </dev/null",
        );
    }
}

/// Returns the command of a session that runs a script.
fn shell_command(script: String) -> CommandInfo {
    CommandInfo {
        shell: Some(false),
        value: Some("/bin/sh".to_owned()),
        arguments: vec!["/bin/sh".to_owned(), "-c".to_owned(), script],
        ..CommandInfo::default()
    }
}
