//! Commands in running Docker containers, with their input and output.

use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;

use docker::container::LogOutput;
use docker::exec::{StartExecOptions, StartExecResults};
use docker::models::ExecConfig;
use docker::query_parameters::ResizeExecOptionsBuilder;
use docker::{Docker, Error, explain};
use futures_util::StreamExt as _;
use messages::v1::CommandInfo;
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::AsyncWriteExt as _;
use tokio::sync::{mpsc, watch};
use tokio::task::spawn_blocking;

use crate::containerizer::Termination;
use crate::launcher::kill_sessions;
use crate::process_table::Entry;
use crate::session::{MAX_WAITING, Session, SessionInput, SessionOutput, WindowSize};

/// A command in a Docker container.
#[derive(Debug, Clone)]
pub(crate) struct DockerSession {
    client: Docker,
    /// The engine's ID of the command.
    exec: String,
    pub(crate) end: watch::Receiver<Option<Termination>>,
}

impl DockerSession {
    /// Starts a command. The error is a message for users.
    pub(crate) async fn open(
        client: Docker,
        container: &str,
        command: &CommandInfo,
        terminal: Option<WindowSize>,
    ) -> Result<(Self, Session), String> {
        let explained = |error: Error| explain(&error);
        // The arguments of a session start with the program's own name, which Docker doesn't want.
        let command = CommandInfo {
            arguments: command.arguments.iter().skip(1).cloned().collect(),
            ..command.clone()
        };
        let config = ExecConfig {
            attach_stdin: Some(true),
            tty: Some(terminal.is_some()),
            user: extensions::session::user(&command).map(str::to_owned),
            ..docker::exec_config(&command).map_err(|error| error.to_string())?
        };
        let created = client.create_exec(container, config).await;
        let exec = created.map_err(explained)?.id;
        let options = StartExecOptions {
            tty: terminal.is_some(),
            ..StartExecOptions::default()
        };
        let started = client.start_exec(&exec, Some(options)).await;
        let StartExecResults::Attached {
            mut output,
            input: mut stdin,
        } = started.map_err(explained)?
        else {
            return Err("the Docker engine has not attached the command".to_owned());
        };
        if let Some(size) = terminal {
            resize(&client, &exec, size).await;
        }
        let (input, mut pieces) = mpsc::channel(MAX_WAITING);
        let (sender, receiver) = mpsc::channel(MAX_WAITING);
        let (ended, end) = watch::channel(None);
        let session = Self { client, exec, end };
        let own = session.clone();
        tokio::spawn(async move {
            while let Some(piece) = pieces.recv().await {
                let written = match piece {
                    SessionInput::Data(data) => stdin.write_all(&data).await,
                    SessionInput::End => break,
                    SessionInput::Resize(size) => {
                        resize(&own.client, &own.exec, size).await;
                        Ok(())
                    }
                };
                if written.is_err() || stdin.flush().await.is_err() {
                    return;
                }
            }
            let _ = stdin.shutdown().await;
        });
        let own = session.clone();
        tokio::spawn(async move {
            while let Some(Ok(part)) = output.next().await {
                let is_error = matches!(part, LogOutput::StdErr { .. });
                let data = part.into_bytes();
                if sender.send(SessionOutput { is_error, data }).await.is_err() {
                    break;
                }
            }
            let found = own.client.inspect_exec(&own.exec).await;
            let code = found.ok().and_then(|found| found.exit_code);
            let code = code.and_then(|code| i32::try_from(code).ok());
            ended.send_replace(Some(Termination {
                status: code.map(|code| ExitStatus::from_raw((code & 0xff) << 8)),
                limitation: None,
            }));
        });
        let session_io = Session {
            input,
            output: receiver,
        };
        Ok((session, session_io))
    }

    /// Signals the command, which the engine itself can't do.
    pub(crate) async fn signal(&self, signal: Signal) {
        let found = self.client.inspect_exec(&self.exec).await;
        let pid = found
            .ok()
            .and_then(|found| found.pid.filter(|_| found.running == Some(true)));
        let pid = pid.and_then(|pid| Pid::from_raw(i32::try_from(pid).ok()?));
        let Some(pid) = pid else { return };
        if signal != Signal::KILL {
            let _ = kill_process(pid, signal);
            return;
        }
        // Those that it has started hold its output open.
        let killing = spawn_blocking(move || {
            let root = Entry::read(pid.as_raw_nonzero().get()).ok().flatten();
            root.map(|root| kill_sessions(root.id()))
        });
        let _ = killing.await;
    }
}

async fn resize(client: &Docker, exec: &str, size: WindowSize) {
    let options = ResizeExecOptionsBuilder::new()
        .h(size.rows.into())
        .w(size.columns.into());
    // The command may have ended.
    let _ = client.resize_exec(exec, options.build()).await;
}
