//! The entry point of `mesos-docker-executor`.

use std::env;
use std::ffi::OsStr;
use std::path::PathBuf;
use std::time::Duration;

use daemon::flags::{Flag, Program};
use executor::actor::Setup;
use executor::exit::Exit;
use executor::machine::Machine as _;
use executor::program::{FAILURE, Failure, Read, fail, load, read_environment, start, variables};
use messages::json;
use messages::v1::ExecutorInfo;
use model::docker_variables;
use runtime::{Node, World};

use crate::{Container, Options, Setting, custom_executor_task};

const PROGRAM: Program = Program {
    name: "mesos-docker-executor",
    flags: &[&[
        Flag::bool(
            "cgroups_enable_cfs",
            "Limit the container to the CPU time that the task requested.",
        )
        .default("false"),
        Flag::text("container", "Name of the container.").required(),
        Flag::path("docker_socket", "Socket of the Docker engine.").required(),
        Flag::path("mapped_directory", "Path of the sandbox in the container.").required(),
        Flag::duration(
            "pull_timeout",
            "Fail an image pull after this time without progress.",
        )
        .default("1mins"),
        Flag::duration("stop_timeout", "Default time between SIGTERM and SIGKILL."),
        Flag::path("work_dir", "The agent's work directory.").required(),
    ]],
    ..executor::program::PROGRAM
};

/// Runs `mesos-docker-executor` and returns its exit status.
pub fn main() -> u8 {
    let executor = env::var_os(docker_variables::EXECUTOR);
    let read: Read<Container> = |flags, environment, variables, _| {
        let flag = |error| Failure::Flag(error, PROGRAM.name);
        let path = |name| {
            flags
                .get::<PathBuf>(name)
                .map(|path| path.display().to_string())
        };
        let config = variables.get(OsStr::new(docker_variables::REGISTRY_CONFIG));
        let sandbox = variables.get(OsStr::new("MESOS_SANDBOX"));
        let options = Options {
            socket: path("docker_socket").map_err(flag)?,
            setting: Setting {
                sandbox: sandbox
                    .map_or_else(String::new, |path| path.to_string_lossy().into_owned()),
                mapped_sandbox: path("mapped_directory").map_err(flag)?,
                name: flags.get("container").map_err(flag)?,
                work_dir: path("work_dir").map_err(flag)?,
                limits_cpus: flags.get("cgroups_enable_cfs").map_err(flag)?,
            },
            config: config.map(|config| config.to_string_lossy().into_owned()),
            pull_timeout: flags.get("pull_timeout").map_err(flag)?,
            variables,
        };
        let stop_timeout: Option<Duration> = flags.get("stop_timeout").map_err(flag)?;
        // As Apache Mesos: Docker tasks have as much time as the executor itself.
        let kill_grace = stop_timeout.unwrap_or(environment.shutdown_grace_period);
        Ok(Setup {
            create: Box::new(move || Container::new(options.clone())),
            kill_grace,
            runs_groups: false,
        })
    };
    match executor {
        Some(text) => host(&text.to_string_lossy(), read),
        None => start(&PROGRAM, read),
    }
}

/// Runs a framework's own executor in a container, and returns its exit status.
fn host(text: &str, read: Read<Container>) -> u8 {
    let hosted = || {
        let info: ExecutorInfo =
            json::from_json(text.as_bytes()).map_err(|error| Failure::BadMessage {
                name: docker_variables::EXECUTOR,
                error,
            })?;
        let (flags, variables) = (load(&PROGRAM)?, variables());
        let environment = read_environment(&variables)?;
        let task = custom_executor_task(&info, &variables);
        runtime::run(async {
            let node = Node::offline(World::Real);
            let mut container = (read(&flags, &environment, variables, &node)?.create)();
            let running = container.start(&task).await.map_err(Failure::Container)?;
            running.exit.await.map_err(Failure::Container)
        })
    };
    match hosted() {
        Ok(Exit::Status(status)) => u8::try_from(status).unwrap_or(FAILURE),
        Ok(exit) => fail(&Failure::Container(format!("the executor {exit}"))),
        Err(failure) => fail(&failure),
    }
}
