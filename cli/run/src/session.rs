//! Runs a command beside a running task, and connects it to this process. `mesos exec` and `mesos run` use it.

use std::io::{self, Read as _, Write as _};
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::Duration;

use client::agent_client::{AgentClient, AgentError, Output};
use client::cluster::{Cluster, ClusterError};
use messages::v1::agent::{Call, ProcessIo, call, process_io};
use messages::v1::tty_info::WindowSize;
use messages::v1::{CommandInfo, ContainerId, ContainerInfo, Task, TtyInfo, container_info};
use runtime::{Node, World};
use rustix::termios::{Termios, tcgetwinsize};
use thiserror::Error;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use crate::terminal::{EndingSignals, Mode, SIGNAL_STATUS};

/// Time for the agent to start the command.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for the agent to tell the exit status of a command that has closed its output.
const STATUS_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// Maximum size of a piece of input.
pub(crate) const MAX_PIECE_BYTES: usize = 16 << 10;

/// The reason why a session can't start or go on.
#[derive(Debug, Error)]
pub enum SessionError {
    /// The master can't list its agents.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The agent is away, or refuses a call.
    #[error(transparent)]
    Agent(#[from] AgentError),
    /// The standard input can't be read, or the terminal can't be set up.
    #[error(transparent)]
    Local(#[from] io::Error),
    /// The master doesn't list the task's agent.
    #[error("the task's agent is not registered")]
    NoAgent,
    /// No status of the task names its container.
    #[error("the task does not run yet")]
    NoContainer,
    /// The agent has ended the request with the input.
    #[error("the agent takes no more input")]
    InputClosed,
    /// The agent has lost the command's end.
    #[error("the exit status of the command is unknown")]
    NoStatus,
}

/// The container of a running task.
pub struct Container {
    agent: AgentClient,
    /// The release of its agent.
    pub release: String,
    id: ContainerId,
}

/// A command that runs beside a task. The agent kills it when this is dropped.
pub(crate) struct Session {
    pub(crate) input: SessionInput,
    pub(crate) output: Output,
    id: ContainerId,
}

/// The standard input of a [`Session`].
#[derive(Clone)]
pub(crate) struct SessionInput(mpsc::Sender<Call>);

// === impl Container ===

impl Container {
    /// Finds the container of a task.
    ///
    /// # Errors
    ///
    /// If the task has not started, or its agent is away.
    pub async fn of(cluster: &Cluster, task: &Task) -> Result<Self, SessionError> {
        let mut agents = cluster.agents().await?.agents.into_iter();
        let agent = agents.find(|agent| agent.agent_info.id.as_ref() == Some(&task.agent_id));
        let agent = agent.ok_or(SessionError::NoAgent)?;
        let address = agent.pid.as_ref().and_then(|pid| pid.split('@').nth(1));
        let address = address.ok_or(SessionError::NoAgent)?;
        let mut statuses = task.statuses.iter().rev();
        let id = statuses.find_map(|status| status.container_status.as_ref()?.container_id.clone());
        Ok(Self {
            agent: AgentClient::new(address, cluster.authorization.clone())?,
            release: agent.version,
            id: id.ok_or(SessionError::NoContainer)?,
        })
    }

    /// Prints what the task writes from now on.
    ///
    /// # Errors
    ///
    /// If the agent refuses, or the connection breaks.
    pub async fn print_output(&self) -> Result<(), SessionError> {
        let container_id = self.id.clone();
        let attach = Call {
            r#type: Some(call::Type::AttachContainerOutput.into()),
            attach_container_output: Some(call::AttachContainerOutput { container_id }),
            ..Call::default()
        };
        print(&mut self.agent.open(&attach, START_TIMEOUT).await?).await
    }

    /// Runs a command with the input and output of this process. Returns its exit status.
    ///
    /// # Errors
    ///
    /// If the agent refuses, or the connection breaks.
    pub async fn run(&self, command: CommandInfo) -> Result<u8, SessionError> {
        self.connect(self.start(command, None).await?).await
    }

    /// Like [`Self::run`], but gives the command a terminal. It gets every key, also Ctrl-C.
    ///
    /// # Errors
    ///
    /// Also if the standard input is no terminal.
    pub async fn run_in_terminal(&self, command: CommandInfo) -> Result<u8, SessionError> {
        let mut ending = EndingSignals::catch()?;
        let _raw = Mode::enter(Termios::make_raw)?;
        let run = async {
            let session = self.start(command, Some(window())).await?;
            tokio::task::spawn_local(watch_size(session.input.clone()));
            self.connect(session).await
        };
        tokio::select! {
            result = run => result,
            status = ending.exit_status() => Ok(u8::try_from(status).unwrap_or(u8::MAX)),
        }
    }

    /// Starts a command, with a terminal of this size or without one.
    pub(crate) async fn start(
        &self,
        command: CommandInfo,
        terminal: Option<TtyInfo>,
    ) -> Result<Session, SessionError> {
        let id = ContainerId {
            value: Node::offline(World::Real).uuid().to_string(),
            parent: Some(Box::new(self.id.clone())),
        };
        let launch = call::LaunchNestedContainerSession {
            container_id: id.clone(),
            command: Some(command),
            container: terminal.map(|terminal| ContainerInfo {
                r#type: container_info::Type::Mesos.into(),
                tty_info: Some(terminal),
                ..ContainerInfo::default()
            }),
        };
        let launch = Call {
            r#type: Some(call::Type::LaunchNestedContainerSession.into()),
            launch_nested_container_session: Some(launch),
            ..Call::default()
        };
        let output = self.agent.open(&launch, START_TIMEOUT).await?;
        let input = SessionInput(self.agent.upload());
        input.send_record(first_record(&id)).await?;
        Ok(Session { input, output, id })
    }

    /// Passes input and output on until the command ends, and returns its exit status.
    async fn connect(&self, mut session: Session) -> Result<u8, SessionError> {
        let input = session.input;
        std::thread::spawn(move || forward_input(&input));
        print(&mut session.output).await?;
        self.exit_status(session.id).await
    }

    async fn exit_status(&self, container_id: ContainerId) -> Result<u8, SessionError> {
        let wait = Call {
            r#type: Some(call::Type::WaitContainer.into()),
            wait_container: Some(call::WaitContainer { container_id }),
            ..Call::default()
        };
        let ended = self.agent.call(&wait, STATUS_TIMEOUT).await?.wait_container;
        let status = ended.and_then(|ended| ended.exit_status);
        let status = ExitStatus::from_raw(status.ok_or(SessionError::NoStatus)?);
        let signal = status.signal().map(|signal| SIGNAL_STATUS + signal);
        u8::try_from(status.code().or(signal).unwrap_or(1)).map_err(|_| SessionError::NoStatus)
    }
}

// === impl SessionInput ===

impl SessionInput {
    /// Sends a piece of input. An empty piece is the end.
    pub(crate) async fn send(&self, piece: Vec<u8>) -> Result<(), SessionError> {
        self.send_record(data_record(piece)).await
    }

    /// Waits until the agent has refused the input, or the connection has broken.
    pub(crate) async fn closed(&self) {
        self.0.closed().await;
    }

    async fn send_record(&self, record: Call) -> Result<(), SessionError> {
        let sent = self.0.send(record).await;
        sent.map_err(|_| SessionError::InputClosed)
    }
}

async fn print(output: &mut Output) -> Result<(), SessionError> {
    while let Some(message) = output.next().await? {
        let Some(data) = message.data else { continue };
        let bytes = data.data.clone().unwrap_or_default();
        // Nobody may read it.
        let _ = match data.r#type() {
            process_io::data::Type::Stderr => io::stderr().write_all(&bytes),
            _ => io::stdout()
                .write_all(&bytes)
                .and_then(|()| io::stdout().flush()),
        };
    }
    Ok(())
}

fn record(input: call::AttachContainerInput) -> Call {
    Call {
        r#type: Some(call::Type::AttachContainerInput.into()),
        attach_container_input: Some(input),
        ..Call::default()
    }
}

fn first_record(container: &ContainerId) -> Call {
    record(call::AttachContainerInput {
        r#type: Some(call::attach_container_input::Type::ContainerId.into()),
        container_id: Some(container.clone()),
        ..Default::default()
    })
}

fn io_record(process_io: ProcessIo) -> Call {
    record(call::AttachContainerInput {
        r#type: Some(call::attach_container_input::Type::ProcessIo.into()),
        process_io: Some(process_io),
        ..Default::default()
    })
}

fn data_record(piece: Vec<u8>) -> Call {
    io_record(ProcessIo {
        r#type: Some(process_io::Type::Data.into()),
        data: Some(process_io::Data {
            r#type: Some(process_io::data::Type::Stdin.into()),
            data: Some(piece.into()),
        }),
        ..ProcessIo::default()
    })
}

/// Sends the standard input until its end. Runs on a thread of its own, because reading blocks.
fn forward_input(input: &SessionInput) {
    let mut buffer = vec![0; MAX_PIECE_BYTES];
    loop {
        let count = io::stdin().read(&mut buffer).unwrap_or(0);
        let piece = buffer.get(..count).unwrap_or_default().to_vec();
        if input.0.blocking_send(data_record(piece)).is_err() || count == 0 {
            return;
        }
    }
}

/// Tells the agent when the size of this terminal changes.
async fn watch_size(input: SessionInput) {
    let Ok(mut changes) = signal(SignalKind::window_change()) else {
        return;
    };
    while changes.recv().await.is_some() {
        let message = ProcessIo {
            r#type: Some(process_io::Type::Control.into()),
            control: Some(process_io::Control {
                r#type: Some(process_io::control::Type::TtyInfo.into()),
                tty_info: Some(window()),
                ..Default::default()
            }),
            ..ProcessIo::default()
        };
        if input.send_record(io_record(message)).await.is_err() {
            return;
        }
    }
}

fn window() -> TtyInfo {
    let size = tcgetwinsize(io::stdout()).ok();
    TtyInfo {
        window_size: size.map(|size| WindowSize {
            rows: size.ws_row.into(),
            columns: size.ws_col.into(),
        }),
    }
}
