//! Entry points of `mesos-executor` and `mesos-default-executor`, and the start that all executors share.

use std::convert::Infallible;
use std::ffi::OsStr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{env, io, process};

use actors::executor_driver::{EnvironmentError, ExecutorEnvironment};
use client::agent_client::AgentClient;
use client::http_client::{Authorization, Endpoint};
use daemon::flags::{Flag, FlagError, Flags, Loaded, Program};
use daemon::logging;
use messages::json::{self, JsonError};
use messages::table::Described;
use model::sandbox::SHARED_UPLOADS;
use runtime::{Node, Placement, SpawnError, World, tls};
use rustix::process::{DumpableBehavior, getpid, set_dumpable_behavior};
use serde_json::Value;
use thiserror::Error;
use tracing::{Level, error};

use crate::actor::{Setup, TaskExecutor};
use crate::command::{Setting, Variables};
use crate::first_process::{self, FirstProcess};
use crate::folder::SharedSandbox;
use crate::machine::Machine;
use crate::nested::NestedContainer;
use crate::output::Output;
use crate::processes::Processes;
use crate::{signals, uploads};

/// Default time between SIGTERM and SIGKILL.
const KILL_GRACE: Duration = Duration::from_secs(3);

/// Variable that tells the tasks of a group their address.
const CONTAINER_IP: &str = "MESOS_CONTAINER_IP";
/// Variable with the token for the agent's calls about nested containers.
const CONTAINERS_TOKEN: &str = "MESOS_EXECUTOR_CONTAINERS_TOKEN";

/// Name of the flag that only the command executor has.
const SHARED: &str = "shared";

/// The description of `mesos-executor`. The other executors differ in their names and flags.
pub const PROGRAM: Program = Program {
    name: "mesos-executor",
    version: concat!("mesos ", env!("CARGO_PKG_VERSION")),
    // Agents pass flags on the command line. Environment variables are for the driver.
    environment_prefix: "",
    arguments: "",
    flags: &[&[
        Flag::path(
            "launcher_dir",
            "Directory of the helper programs. Ignored: the executor starts the command\n\
         itself.",
        ),
        Flag::bool(
            SHARED,
            "Run tasks one after another, each in a folder of the sandbox, until the agent\n\
         shuts the executor down.",
        )
        .default("false"),
        Flag::integer(
            "stop_signal",
            "Number of the signal that asks the task's first process to end. By default,\n\
             all its processes get SIGTERM.",
        ),
        Flag::bool(
            "first_process",
            "Send the task's command to the process at standard input, which waits as\n\
             process 1 of the container.",
        )
        .default("false"),
        Flag::json(
            "status_labels",
            "`Labels` for the first status update after the task's start.",
        ),
        Flag::json(
            "task_command",
            "A `CommandInfo` to run in place of the task's own command.",
        ),
        Flag::json(
            "task_environment",
            "An `Environment` that is added to the executor's environment for the\n\
             task. Variables of the task's command take precedence.",
        ),
    ]],
};

const DEFAULT_PROGRAM: Program = Program {
    name: "mesos-default-executor",
    flags: &[&[
        Flag::path(
            "launcher_dir",
            "Directory of the helper programs. Ignored: the agent starts the tasks.",
        ),
        Flag::bool(
            "switch_user",
            "Ignored: the agent decides about the users of tasks.",
        )
        .default("true"),
    ]],
    ..PROGRAM
};

const SUCCESS: u8 = 0;
/// Exit status of an executor that has failed.
pub const FAILURE: u8 = 1;

/// The reason why the executor cannot run.
#[derive(Debug, Error)]
pub enum Failure {
    /// A flag of the named program is wrong.
    #[error("{0}; see `{1} --help`")]
    Flag(FlagError, &'static str),
    /// A flag or variable does not hold the expected message.
    #[error("Failed to parse the flag '{name}': {error}")]
    BadMessage {
        /// The flag or variable.
        name: &'static str,
        /// The cause.
        error: JsonError,
    },
    /// A variable from the agent is missing or wrong.
    #[error(transparent)]
    Environment(#[from] EnvironmentError),
    /// The system refuses a signal handler or a pipe.
    #[error("Failed to watch the task's processes: {0}")]
    Machine(io::Error),
    /// A shared executor can't read its sandbox, or the uploads in it.
    #[error("Failed to read the sandbox: {0}")]
    Sandbox(io::Error),
    /// The actor can't start.
    #[error(transparent)]
    Spawn(#[from] SpawnError),
    /// The container of a framework's own executor has failed.
    #[error("{0}")]
    Container(String),
    /// The agent is older than this program.
    #[error("{CONTAINERS_TOKEN} is not set: after replacing the programs, restart the agent")]
    FormerAgent,
    /// The settings for TLS are wrong.
    #[error(
        "The executor can't encrypt its connection to the agent: {0}. Start the agent with --http_executor_domain_sockets, so that executors need no key"
    )]
    Encryption(String),
    /// The number names no signal.
    #[error("--stop_signal: there is no signal {0}")]
    Signal(u32),
    /// The actor has ended without an exit status.
    #[error("The executor ended without saying how")]
    Lost,
}

/// Reads the setup of an executor from its flags and variables.
pub type Read<M> = fn(&Flags, &ExecutorEnvironment, Variables, &Node) -> Result<Setup<M>, Failure>;

/// Runs `mesos-executor` and returns its exit status.
pub fn main() -> u8 {
    let argument = env::args_os().nth(1).unwrap_or_default();
    if argument == first_process::ARGUMENT {
        first_process::become_task();
        return FAILURE;
    }
    if argument == extensions::task::IDLE_ARGUMENT {
        loop {
            std::thread::park();
        }
    }
    start(&PROGRAM, |flags, environment, variables, _| {
        let shared = is_shared(flags).then(SharedSandbox::open);
        let shared = shared.transpose().map_err(Failure::Sandbox)?;
        let setting = Setting {
            variables,
            task_command: message(flags, "task_command")?,
            task_environment: message(flags, "task_environment")?,
        };
        let processes = Processes::new(setting, shared).map_err(Failure::Machine)?;
        let number: Option<u32> = flags
            .get("stop_signal")
            .map_err(|error| Failure::Flag(error, PROGRAM.name))?;
        let signal = number.map(|it| signals::from_number(it).ok_or(Failure::Signal(it)));
        let is_first = flags.get("first_process").unwrap_or(false);
        let first = is_first.then(FirstProcess::connect).transpose();
        let processes = processes
            .with_stop_signal(signal.transpose()?)
            .with_first_process(first.map_err(Failure::Machine)?)
            .with_status_labels(message(flags, "status_labels")?);
        Ok(Setup {
            create: Box::new(move || processes.for_new_task()),
            // A task with Docker's rules has the same time in both containerizers.
            kill_grace: number.map_or(KILL_GRACE, |_| environment.shutdown_grace_period),
            runs_groups: false,
        })
    })
}

/// Runs `mesos-default-executor` and returns its exit status.
pub fn default_main() -> u8 {
    start(&DEFAULT_PROGRAM, |_, environment, mut variables, node| {
        let token = variables.remove(OsStr::new(CONTAINERS_TOKEN));
        let token = token.ok_or(Failure::FormerAgent)?;
        let token = Authorization::bearer(&token.to_string_lossy());
        let token = token.map_err(EnvironmentError::from)?;
        let socket = variables.get(OsStr::new("MESOS_DOMAIN_SOCKET"));
        let api = &environment.endpoint;
        let endpoint = Endpoint::new(api.host(), api.port(), format!("{}/containers", api.path()))
            .with_domain_socket(socket.map(PathBuf::from));
        let agent = AgentClient::at(node.clone(), endpoint, Some(token));
        // The agent sets it if the container has a network of its own.
        let ip = environment.agent_pid.address.ip().to_string();
        variables.entry(CONTAINER_IP.into()).or_insert(ip.into());
        // Tasks that share its PID namespace may write to `/proc/1/fd/1`.
        if getpid().is_init() {
            Output::of_executor().map_err(Failure::Machine)?;
        }
        let (node, variables) = (node.clone(), Arc::new(variables));
        Ok(Setup {
            create: Box::new(move || {
                NestedContainer::new(agent.clone(), node.clone(), Arc::clone(&variables))
            }),
            kill_grace: KILL_GRACE,
            runs_groups: true,
        })
    })
}

/// Runs an executor, and returns its exit status.
pub fn start<M: Machine>(program: &'static Program, read: Read<M>) -> u8 {
    let tokens = [ExecutorEnvironment::TOKEN, CONTAINERS_TOKEN];
    if tokens.iter().any(|name| env::var_os(name).is_some()) {
        // Otherwise other tasks of the same user could read the token in `/proc`.
        let _ = set_dumpable_behavior(DumpableBehavior::NotDumpable);
    }
    match load(program).and_then(|flags| run(&flags, variables(), read)) {
        Ok(never) => match never {},
        Err(failure) => fail(&failure),
    }
}

/// Reads the flags, and exits if the user only wants help.
///
/// # Errors
///
/// Fails if a flag is wrong.
pub fn load(program: &'static Program) -> Result<Flags, Failure> {
    // Standard error may become a pipe that only this process reads, and writing to it could then block forever.
    // Logging fails to start only if the caller has already set it up.
    let _ = match rustix::stdio::stderr().try_clone_to_owned() {
        Ok(log) => logging::to_file(Level::WARN, log.into()),
        Err(_) => logging::to_stderr(Level::WARN),
    };
    match program.load(env::args().skip(1), []) {
        Ok(Loaded::Run(flags)) => Ok(flags),
        Ok(Loaded::Print(text)) => {
            use io::Write;
            let mut stdout = io::stdout();
            let _ = stdout.write_all(text.as_bytes());
            let _ = stdout.flush();
            process::exit(SUCCESS.into());
        }
        Err(error) => Err(Failure::Flag(error, program.name)),
    }
}

/// Returns the variables of this process.
pub fn variables() -> Variables {
    env::vars_os().collect()
}

/// Reads the variables from the agent.
///
/// # Errors
///
/// Fails if one is missing or wrong.
pub fn read_environment(variables: &Variables) -> Result<ExecutorEnvironment, EnvironmentError> {
    ExecutorEnvironment::read(|name| {
        let value = variables.get(OsStr::new(name))?;
        value.to_str().map(str::to_owned)
    })
}

/// Logs a failure, and returns the exit status.
pub fn fail(failure: &Failure) -> u8 {
    error!("{failure}");
    FAILURE
}

fn run<M: Machine>(
    flags: &Flags,
    mut variables: Variables,
    read: Read<M>,
) -> Result<Infallible, Failure> {
    let environment = read_environment(&variables)?;
    // Attempts to connect would hide the cause until the agent gives the executor up.
    if !variables.contains_key(OsStr::new("MESOS_DOMAIN_SOCKET")) {
        tls::Tls::of_process().map_err(|error| Failure::Encryption(error.to_string()))?;
    }
    // Pass all variables to the task except the executor's secret and its settings for encryption.
    variables.remove(OsStr::new(ExecutorEnvironment::TOKEN));
    let prefix = tls::EXECUTOR_PREFIX.as_bytes();
    variables.retain(|name, _| !name.as_encoded_bytes().starts_with(prefix));
    runtime::run(async {
        let node = Node::offline(World::Real);
        let setup = read(flags, &environment, variables, &node)?;
        let (mut executor, exit) = TaskExecutor::new(&environment, setup);
        if is_shared(flags) {
            executor.share();
        }
        node.spawn(node.next_id("task-executor"), executor, Placement::Here)?;
        let status = exit.await.map_err(|_| Failure::Lost)?;
        if is_shared(flags) {
            uploads::remove(SHARED_UPLOADS.as_ref());
        }
        // Exit without closing connections, because the kernel does that faster.
        process::exit(status.into())
    })
}

fn is_shared(flags: &Flags) -> bool {
    flags.is_given(SHARED) && flags.get(SHARED).unwrap_or(false)
}

fn message<M: Described>(flags: &Flags, name: &'static str) -> Result<Option<M>, Failure> {
    let value: Option<Value> = flags
        .get(name)
        .map_err(|error| Failure::Flag(error, PROGRAM.name))?;
    let message = value.map(|value| json::from_value(&value)).transpose();
    message.map_err(|error| Failure::BadMessage { name, error })
}
