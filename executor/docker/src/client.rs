//! Docker's client, the program. It knows all options of `docker run`, and asks credential helpers.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::os::fd::OwnedFd;
use std::os::unix::fs::DirBuilderExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{env, io};

use docker::credentials::Helper;
use docker::settings::ExecutorSettings;
use rustix::fs::{Mode, OFlags};
use rustix::process::{Pid, Signal, kill_process_group};
use rustix::pty::{self, OpenptFlags};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::unix::pipe;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::description::{Bind, ContainerVariables, Description, is_private};
use executor::command::Variables;

/// Maximum length of the client's messages that is kept.
const MAX_MESSAGE_BYTES: u64 = 16 << 10;
/// Maximum length of a line in a file of variables. The client refuses 64 kB.
const MAX_LINE_BYTES: usize = 60_000;
/// Polling interval for the end of a client that has closed its output.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Docker's client, for one engine.
pub(super) struct Client<'a> {
    program: PathBuf,
    socket: &'a str,
    agent: &'a ExecutorSettings,
}

impl<'a> Client<'a> {
    /// Returns the client if it is installed.
    pub(super) fn find(agent: &'a ExecutorSettings, socket: &'a str) -> Option<Self> {
        Some(Self {
            program: agent.find_program(&agent.client)?,
            socket,
            agent,
        })
    }

    fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.args(["-H", &format!("unix://{}", self.socket)]);
        command.env_clear().stdout(Stdio::null());
        command
    }

    /// Creates a container. `own` is the environment of the executor. The error is a message for users.
    pub(super) async fn create(
        &self,
        name: &str,
        description: &Description,
        own: &Variables,
    ) -> Result<(), String> {
        let mut command = self.command();
        let is_shared = |name: &std::ffi::OsStr| !name.to_str().is_some_and(is_private);
        command.envs(own.iter().filter(|(name, _)| is_shared(name)));
        command.env("PATH", self.agent.search_path()).arg("create");
        for (option, value) in &description.options {
            command.arg(format!("--{option}={value}"));
        }
        command.args(description.binds.iter().map(mount_option));
        let input = pass_variables(&description.variables, &mut command)?;
        command.arg(format!("--name={name}"));
        command.args(["--", &description.image]);
        command.args(&description.arguments);
        run(command, input.as_bytes()).await
    }

    /// Pulls an image with the credentials of a helper. `name` is unique on this machine.
    pub(super) async fn pull(
        &self,
        image: &str,
        platform: Option<&str>,
        stall_timeout: Duration,
        helper: &Helper,
        name: &str,
    ) -> Result<(), String> {
        let failed = |error: io::Error| format!("cannot prepare Docker's client: {error}");
        let config = ConfigFolder::create(name, helper).map_err(failed)?;
        // Only on a terminal does the client show that data arrives.
        let (mut progress, terminal) = open_terminal().map_err(failed)?;
        let mut command = self.command();
        command.envs(&self.agent.executor_variables);
        command.envs(&self.agent.agent_variables);
        command.env("PATH", self.agent.search_path());
        command.envs(helper.home.iter().map(|home| ("HOME", home)));
        command.arg("--config").arg(&config.0).arg("pull");
        command.args(platform.map(|it| format!("--platform={it}")));
        command.args(["--", image]).stdout(terminal);
        let stalling = async {
            let mut buffer = [0; 4096];
            while let Ok(read) = timeout(stall_timeout, progress.read(&mut buffer)).await {
                if !matches!(read, Ok(1..)) {
                    // The client has closed the terminal, and is about to end.
                    return sleep(stall_timeout).await;
                }
            }
        };
        tokio::select! {
            ended = run(command, b"") => ended,
            () = stalling => Err(stalled(stall_timeout)),
        }
    }
}

/// Returns the message about a pull that has made no progress for `time`.
pub(super) fn stalled(time: Duration) -> String {
    format!("no data for {} s", time.as_secs())
}

/// Returns the option `--mount`, whose value is a line of CSV.
fn mount_option(bind: &Bind) -> String {
    let quote = |name: &str, path: &str| format!("\"{name}={}\"", path.replace('"', "\"\""));
    let mut fields = vec![
        "type=bind".to_owned(),
        quote("source", &bind.source),
        quote("target", &bind.target),
        format!("readonly={}", bind.is_read_only),
    ];
    fields.extend(bind.propagation.map(|it| format!("bind-propagation={it}")));
    format!("--mount={}", fields.join(","))
}

/// Passes a container's variables without showing their values in the client's arguments. Most are in a file,
/// which is returned as the client's input. Those that the file's format lacks go through its environment.
fn pass_variables(variables: &ContainerVariables, command: &mut Command) -> Result<String, String> {
    let mut file = String::new();
    let mut environment = BTreeMap::new();
    for (name, value) in &variables.values {
        let Some(value) = value else {
            command.arg(format!("--env={name}"));
            continue;
        };
        let line = format!("{name}={value}");
        let is_plain = |letter: char| letter.is_ascii_graphic() && letter != '#';
        if name.chars().all(is_plain)
            && !value.contains(['\n', '\r'])
            && line.len() < MAX_LINE_BYTES
        {
            file.extend([&line, "\n"]);
        } else if !affects_client(name) {
            command.arg(format!("--env={name}"));
            environment.insert(name, value);
        } else if variables.secrets.contains(name) {
            return Err(format!(
                "the secret in the environment variable '{name}' must be one short line, or have another name"
            ));
        } else {
            command.arg(format!("--env={line}"));
        }
    }
    command.envs(environment).arg("--env-file=/dev/stdin");
    Ok(file)
}

/// Returns whether a variable would change the client itself, or a script that wraps it. They run as root.
fn affects_client(name: &str) -> bool {
    let prefixes = ["BASH", "DOCKER_", "GCONV_", "GLIBC_", "LD_", "PYTHON"];
    let names = ["ENV", "GODEBUG", "HOME", "IFS", "PATH", "PS4", "SHELLOPTS"];
    prefixes.iter().any(|prefix| name.starts_with(prefix)) || names.contains(&name)
}

/// Runs the client to its end. The error has the client's own words.
async fn run(mut command: Command, input: &[u8]) -> Result<(), String> {
    let program = command.get_program().display().to_string();
    let failed = |error: io::Error| format!("cannot run Docker's client '{program}': {error}");
    let (mut stdin, client_input) = pipe::pipe().map_err(failed)?;
    let (client_errors, mut stderr) = pipe::pipe().map_err(failed)?;
    command.stdin(client_input.into_blocking_fd().map_err(failed)?);
    command.stderr(client_errors.into_blocking_fd().map_err(failed)?);
    let mut client = ClientProcess(command.process_group(0).spawn().map_err(failed)?);
    // The command holds the client's ends of the pipes open.
    drop(command);
    let writing = async move {
        // A client that refuses its options doesn't read.
        let _ = stdin.write_all(input).await;
    };
    let reading = async {
        let mut text = Vec::new();
        let _ = (&mut stderr)
            .take(MAX_MESSAGE_BYTES)
            .read_to_end(&mut text)
            .await;
        let _ = tokio::io::copy(&mut stderr, &mut tokio::io::sink()).await;
        text
    };
    let ((), text) = tokio::join!(writing, reading);
    let text = String::from_utf8_lossy(&text);
    // The lines about usage are about `docker create`, which the user hasn't typed.
    let is_news =
        |line: &&str| !line.is_empty() && !line.starts_with("Usage:") && !line.contains(" --help'");
    let text = text.lines().filter(is_news).collect::<Vec<_>>().join("; ");
    let status = loop {
        match client.0.try_wait().map_err(failed)? {
            Some(status) => break status,
            None => sleep(EXIT_POLL_INTERVAL).await,
        }
    };
    match (status.success(), text.is_empty()) {
        (true, true) => {}
        (true, false) => warn!("{text}"),
        (false, true) => return Err(format!("Docker's client '{program}' ended with {status}")),
        (false, false) => return Err(text),
    }
    Ok(())
}

/// A running client. Dropping it kills the client and its helpers.
struct ClientProcess(Child);

impl Drop for ClientProcess {
    fn drop(&mut self) {
        if matches!(self.0.try_wait(), Ok(None)) {
            let _ = kill_process_group(Pid::from_child(&self.0), Signal::KILL);
            let _ = self.0.wait();
        }
    }
}

/// A temporary folder with a configuration that only names a credential helper. The client never reads a task's
/// own file, which could make it run plugins from the sandbox.
struct ConfigFolder(PathBuf);

impl ConfigFolder {
    fn create(name: &str, helper: &Helper) -> io::Result<Self> {
        let path = env::temp_dir().join(format!("{name}-docker-config"));
        DirBuilder::new().mode(0o700).create(&path)?;
        let folder = Self(path);
        let config = json!({"credsStore": helper.name}).to_string();
        fs::write(folder.0.join("config.json"), config)?;
        Ok(folder)
    }
}

impl Drop for ConfigFolder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Opens a pseudo-terminal. Returns its output, and the end for a program.
fn open_terminal() -> io::Result<(pipe::Receiver, OwnedFd)> {
    let master = pty::openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC)?;
    pty::unlockpt(&master)?;
    let path = pty::ptsname(&master, Vec::new())?;
    let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
    let terminal = rustix::fs::open(path.as_c_str(), flags, Mode::empty())?;
    rustix::io::ioctl_fionbio(&master, true)?;
    Ok((pipe::Receiver::from_owned_fd_unchecked(master)?, terminal))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_value_is_an_argument_and_none_changes_the_client() {
        let values = [("#", "x"), ("KEY", "a\nb"), ("LD_PRELOAD", "/a.so")];
        let mut variables = ContainerVariables {
            values: values
                .map(|(name, it)| (name.into(), Some(it.into())))
                .into(),
            secrets: ["LD_PRELOAD".to_owned()].into(),
        };
        let mut command = Command::new("docker");
        let file = pass_variables(&variables, &mut command).unwrap();
        assert_eq!(file, "LD_PRELOAD=/a.so\n");
        let arguments: Vec<_> = command.get_args().collect();
        assert_eq!(arguments, ["--env=#", "--env=KEY", "--env-file=/dev/stdin"]);
        let names: Vec<_> = command.get_envs().map(|(name, _)| name).collect();
        assert_eq!(names, ["#", "KEY"]);

        let lines = Some("/a.so \n".to_owned());
        variables.values.insert("LD_PRELOAD".to_owned(), lines);
        let error = pass_variables(&variables, &mut command).unwrap_err();
        assert!(error.contains("'LD_PRELOAD'") && !error.contains("a.so"));
    }
}
