//! `mesos exec` and `mesos attach`.

use std::error::Error;
use std::io::{self, IsTerminal as _, Read as _, Write as _};
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::Duration;

use super::one_off;
use crate::find::{TaskArguments, is_active};
use crate::output::note;
use crate::scheduler::by_name;
use crate::suggest::did_you_mean;
use crate::terminal::{EndingSignals, Mode, SIGNAL_STATUS};
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use client::agent_client::{AgentClient, Output};
use client::cluster::Cluster;
use messages::v1::agent::{Call, ProcessIo, call, process_io};
use messages::v1::tty_info::WindowSize;
use messages::v1::{CommandInfo, ContainerId, ContainerInfo, Task, TtyInfo, container_info};
use runtime::{Node, World};
use rustix::termios::{Termios, tcgetwinsize};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

/// Time for the agent to start the command.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for the agent to tell the exit status of a command that has closed its output.
const STATUS_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// Maximum size of a piece of input.
const MAX_PIECE_BYTES: usize = 16 << 10;

/// Runs a command or a shell in the container of a running task.
#[derive(Debug, Args)]
pub(crate) struct Exec {
    #[command(flatten)]
    pub(super) task: TaskArguments,
    /// The command with its arguments. A shell by default.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    command: Vec<String>,
    /// Has no effect: input and a terminal are passed on by default. Accepted as in `docker exec -it`.
    #[arg(short, long, hide = true)]
    interactive: bool,
    /// Has no effect, like `--interactive`.
    #[arg(short, long, hide = true)]
    tty: bool,
    /// Gives the command no terminal, even if there is one.
    #[arg(short = 'T', long)]
    no_tty: bool,
    /// Runs the command as this user of the image: a name or a number, optionally with `:` and a group.
    #[arg(short, long, value_parser = NonEmptyStringValueParser::new())]
    user: Option<String>,
    /// Runs the command in a new container with the service's image, variables, network and named volumes, as
    /// `docker compose run` does. It also starts on a full disk.
    #[arg(long)]
    new: bool,
    /// Passes the command to the image's entry point. Without a command, runs the image's own.
    #[arg(long)]
    entrypoint: bool,
}

/// Prints what a running task writes from now on.
#[derive(Debug, Args)]
pub(crate) struct Attach {
    #[command(flatten)]
    pub(super) task: TaskArguments,
}

impl Exec {
    /// Returns the exit status of the command.
    pub(crate) async fn run(&self, cluster: &Cluster) -> Result<u8, Box<dyn Error>> {
        if let Some(flag) = self.command.first().filter(|word| word.starts_with('-'))
            && !self.entrypoint
        {
            let suggestion = did_you_mean(
                flag,
                ["--tty", "--no-tty", "--user", "--new", "--entrypoint"],
            );
            return Err(format!(
                "There is no flag {flag}. `mesos exec --help` lists the flags{suggestion}"
            )
            .into());
        }
        let name = &self.task.task;
        if !self.new {
            match find(&self.task, cluster).await {
                Err(_) if one_off::is_locked_out(cluster, name).await => {
                    note(&format!(
                        "{name} can't run, since its disk is full. Starting a new container with its volumes"
                    ));
                }
                found => return self.run_in(found?).await,
            }
        }
        one_off::with_task(cluster, name, async |task| {
            self.run_in(find(task, cluster).await?).await
        })
        .await
    }

    async fn run_in(
        &self,
        Target {
            agent,
            release,
            container: parent,
        }: Target,
    ) -> Result<u8, Box<dyn Error>> {
        if (self.user.is_some() || self.entrypoint) && !extensions::is_supported_by(&release) {
            let since = extensions::FIRST_RELEASE;
            return Err(format!(
                "--user and --entrypoint need an agent of Mesos {since} or later, and the task's has {release}"
            )
            .into());
        }
        let container = ContainerId {
            value: Node::offline(World::Real).uuid().to_string(),
            parent: Some(Box::new(parent)),
        };
        if self.no_tty || !io::stdin().is_terminal() || !io::stdout().is_terminal() {
            return self.session(&agent, container, None).await;
        }
        let mut ending = EndingSignals::catch()?;
        // The command gets every key, also Ctrl-C.
        let terminal = Mode::enter(Termios::make_raw)?;
        tokio::select! {
            result = self.session(&agent, container, Some(terminal)) => result,
            status = ending.exit_status() => Ok(u8::try_from(status)?),
        }
    }

    /// Runs the command in a new container, and returns its exit status.
    async fn session(
        &self,
        agent: &AgentClient,
        container: ContainerId,
        terminal: Option<Mode>,
    ) -> Result<u8, Box<dyn Error>> {
        let program = self.command.first().map_or("/bin/sh", String::as_str);
        let mut command = CommandInfo {
            shell: Some(false),
            value: Some(program.to_owned()),
            arguments: self.command.clone(),
            ..CommandInfo::default()
        };
        if self.entrypoint {
            extensions::session::use_entrypoint(&mut command);
        } else if self.command.is_empty() {
            command.arguments.push(program.to_owned());
        }
        if let Some(user) = &self.user {
            extensions::session::set_user(&mut command, user);
        }
        let launch = call::LaunchNestedContainerSession {
            container_id: container.clone(),
            command: Some(command),
            container: terminal.as_ref().map(|_| ContainerInfo {
                r#type: container_info::Type::Mesos.into(),
                tty_info: Some(window()),
                ..ContainerInfo::default()
            }),
        };
        let launch = Call {
            r#type: Some(call::Type::LaunchNestedContainerSession.into()),
            launch_nested_container_session: Some(launch),
            ..Call::default()
        };
        let output = agent.open(&launch, START_TIMEOUT).await?;
        let input = agent.upload();
        input.send(first_record(&container)).await?;
        if terminal.is_some() {
            tokio::task::spawn_local(watch_size(input.clone()));
        }
        std::thread::spawn(move || forward_input(&input));
        print_output(output).await?;
        drop(terminal);
        exit_status(agent, container).await
    }
}

impl Attach {
    pub(crate) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let Target {
            agent,
            container: container_id,
            ..
        } = find(&self.task, cluster).await?;
        let attach = Call {
            r#type: Some(call::Type::AttachContainerOutput.into()),
            attach_container_output: Some(call::AttachContainerOutput { container_id }),
            ..Call::default()
        };
        print_output(agent.open(&attach, START_TIMEOUT).await?).await
    }
}

/// The place of a running task.
struct Target {
    agent: AgentClient,
    /// The agent's release.
    release: String,
    container: ContainerId,
}

async fn find(task: &TaskArguments, cluster: &Cluster) -> Result<Target, Box<dyn Error>> {
    let task = by_name::one_task(cluster, task).await?;
    if !is_active(&task) {
        return Err(format!(
            "task '{}' has ended. For a service, `mesos exec --new` starts a container",
            extensions::task_names::shown(&task)
        )
        .into());
    }
    let agents = cluster.agents().await?.agents;
    let mut agents = agents.iter();
    let agent = agents.find(|agent| agent.agent_info.id.as_ref() == Some(&task.agent_id));
    let address = agent.and_then(|agent| agent.pid.as_ref()?.split('@').nth(1));
    let address = address.ok_or("the task's agent is not registered")?;
    let container = container(&task).ok_or("the task does not run yet")?;
    Ok(Target {
        agent: AgentClient::new(address, cluster.authorization.clone())?,
        release: agent.map(|it| it.version.clone()).unwrap_or_default(),
        container,
    })
}

fn container(task: &Task) -> Option<ContainerId> {
    let mut statuses = task.statuses.iter().rev();
    statuses.find_map(|status| status.container_status.as_ref()?.container_id.clone())
}

async fn print_output(mut output: Output) -> Result<(), Box<dyn Error>> {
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

async fn exit_status(agent: &AgentClient, container: ContainerId) -> Result<u8, Box<dyn Error>> {
    let wait = Call {
        r#type: Some(call::Type::WaitContainer.into()),
        wait_container: Some(call::WaitContainer {
            container_id: container,
        }),
        ..Call::default()
    };
    let ended = agent.call(&wait, STATUS_TIMEOUT).await?.wait_container;
    let status = ended.and_then(|ended| ended.exit_status);
    let status = ExitStatus::from_raw(status.ok_or("the exit status of the command is unknown")?);
    let signal = status.signal().map(|signal| SIGNAL_STATUS + signal);
    Ok(u8::try_from(status.code().or(signal).unwrap_or(1))?)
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

/// Sends the standard input until its end. Runs on a thread of its own, because reading blocks.
fn forward_input(input: &mpsc::Sender<Call>) {
    let mut buffer = vec![0; MAX_PIECE_BYTES];
    loop {
        let count = io::stdin().read(&mut buffer).unwrap_or(0);
        let data = buffer.get(..count).unwrap_or_default().to_vec();
        let message = ProcessIo {
            r#type: Some(process_io::Type::Data.into()),
            data: Some(process_io::Data {
                r#type: Some(process_io::data::Type::Stdin.into()),
                // An empty piece is the end.
                data: Some(data.into()),
            }),
            ..ProcessIo::default()
        };
        if input.blocking_send(io_record(message)).is_err() || count == 0 {
            return;
        }
    }
}

/// Tells the agent when the size of this terminal changes.
async fn watch_size(input: mpsc::Sender<Call>) {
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
        if input.send(io_record(message)).await.is_err() {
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
