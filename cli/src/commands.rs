//! `mesos`: inspects and operates a cluster.

mod access;
mod agents;
mod backup;
mod batch_log;
mod completions;
mod doctor;
mod drain;
mod effect;
mod exec;
mod guesses;
mod help;
mod inspect;
mod introspection;
mod inventory;
mod lists;
mod logins;
mod logs;
mod maintenance;
mod members;
mod one_off;
mod operator;
mod own_team;
mod quota;
mod reactivate;
#[cfg(test)]
mod reference;
mod registry;
mod reserve;
mod roles;
mod scripts;
mod stop;
mod teams;
mod tokens;
mod top;
mod ui;
mod usage;
mod volumes;
mod wait;
mod watch;
mod why;
mod workloads;

use std::error::Error;
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command as Process, ExitCode};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{env, fs};

use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use clap_complete::Shell;
use client::cluster::Cluster;
use client::login::Login;
use client::settings::Settings;

use crate::output::{Format, hints, note, print, print_text};
use crate::suggest::{did_you_mean, instead_of};
use effect::Effect;
use help::PROGRAMS;

/// Exit status if a request failed or something was not found.
const FAILURE: u8 = 1;

/// Exit status of a wrong command line, as in `clap`.
const USAGE_ERROR: u8 = 2;

/// Inspects and operates a Mesos cluster.
#[derive(Debug, Parser)]
#[command(name = "mesos", version, after_help = AFTER_HELP)]
struct Arguments {
    /// The masters, as host:port,… or zk://host:port/path, a cluster's name from `mesos login`, or `local` for your
    /// mesos-local. By default MESOS_MASTER, your mesos-local, the current cluster, /etc/mesos/zk, or 127.0.0.1:5050.
    /// If you have both a mesos-local and another cluster, a change must name one.
    #[arg(long, global = true, display_order = 900)]
    master: Option<String>,
    #[command(subcommand)]
    command: Command,
}

const AFTER_HELP: &str = "\
`mesos COMMAND --help` lists the flags of a command.
To log in, use `mesos login`, or set MESOS_PRINCIPAL and MESOS_SECRET.";

#[derive(Debug, Subcommand)]
enum Command {
    #[command(flatten)]
    Workloads(workloads::Command),
    /// Lists tasks.
    Ps(lists::Tasks),
    /// Lists the tasks or agents that use most memory, CPU or disk.
    Top(top::Top),
    /// Checks the cluster, and says what to do about its faults.
    Doctor(doctor::Doctor),
    /// Opens the web UI under your login.
    Ui(ui::Ui),
    /// Lists masters, the leading one first.
    Masters(lists::Json),
    /// Lists agents, also those that are missing.
    Agents(agents::Agents),
    /// Lists frameworks.
    Frameworks(lists::Frameworks),
    /// Shows who can use the master and the agents.
    Access(Format),
    /// Runs a command or a shell in the container of a running task.
    Exec(exec::Exec),
    /// Follows the new output of a running task.
    Attach(exec::Attach),
    /// Prints the output of a task, a job, or all instances of a service.
    Logs(logs::Logs),
    /// Shows a task or an agent, with its use of resources.
    Inspect(inspect::Inspect),
    /// Explains why a service, job, task or framework fails or waits.
    Why(why::Why),
    /// Shows the actors of a daemon, framework or task, with their work and messages.
    Actors(introspection::Actors),
    /// Follows the launch of a task or one of your messages, and shows where the time went.
    Trace(introspection::Trace),
    /// Kills tasks or cancels batches, and waits until they have ended.
    Kill(stop::Kill),
    /// Waits for detached batches, and exits with the status of their commands.
    Wait(wait::Wait),
    /// Removes a framework with all its tasks.
    Teardown(stop::Teardown),
    /// Lists teams, adds one, or changes its members and rights.
    Teams(teams::Teams),
    /// Lists roles with their quota, use and shares, or sets a weight.
    Roles(roles::Roles),
    /// Lists, sets or removes the guarantees and limits of roles.
    Quota(quota::Quota),
    /// Lists reservations, reserves an agent's resources for a role, or releases them.
    Reservations(reserve::Reservations),
    /// Lists, creates, resizes, copies, moves or destroys persistent volumes.
    Volumes(volumes::Volumes),
    /// Empties an agent: moves its services, and kills its other tasks.
    Drain(drain::Drain),
    /// Stops offering an agent, and leaves its tasks running.
    Deactivate(drain::Host),
    /// Offers a drained or deactivated agent again.
    Reactivate(drain::Host),
    /// Lists or schedules maintenance, and takes machines down and up.
    Maintenance(maintenance::Maintenance),
    /// Shows, exports or restores the masters' registry of agents.
    #[command(subcommand)]
    Registry(registry::Registry),
    /// Writes a backup of the cluster, without its volumes. Runs on a server.
    Backup(setup::commands::Backup),
    /// Creates a secured cluster, with this machine as its first server.
    Init(setup::commands::Init),
    /// Adds this machine to a cluster, as a server or as an agent.
    Join(setup::commands::Join),
    /// Takes this machine out of its cluster.
    Leave(setup::commands::Leave),
    /// Lets your commands use a cluster, or lists those that they can use.
    Login(setup::commands::Login),
    /// The former name of `tokens add`.
    #[command(hide = true)]
    Token(tokens::Token),
    /// Lists, makes or revokes the tokens for `join` and `login`.
    Tokens(tokens::Tokens),
    /// Lists the machines that have joined, or removes one.
    Machines(members::Machines),
    /// Lists, adds or removes logins, or sets your password.
    Logins(logins::Logins),
    /// Lists or adopts the settings that new clusters have.
    Defaults(members::Defaults),
    /// Serves the cluster's APIs on loopback, for clients without TLS.
    Relay(setup::commands::Relay),
    /// Shows the cluster's certificate, adds a name, or exports its keys.
    #[command(subcommand)]
    Authority(members::Authority),
    /// Runs the daemon that keeps this machine's certificate and logins up to date.
    #[command(hide = true)]
    Membership,
    /// Prints a script that completes commands in a shell.
    Completions {
        /// The shell.
        shell: Shell,
    },
    /// Prints the names that a verb takes, for the scripts of `completions`.
    #[command(hide = true)]
    CompleteNames {
        /// The first word after `mesos`.
        verb: String,
    },
    /// Prints the JSON Schema of `mesos deploy`'s files, for editors.
    Schema,
    /// Prints a file of a task, as Apache Mesos' mesos-cat.
    #[command(hide = true)]
    Cat(scripts::File),
    /// Follows a file of a task, as Apache Mesos' mesos-tail.
    #[command(hide = true)]
    Tail(scripts::File),
    /// Prints the address of the leading master, as Apache Mesos' mesos-resolve.
    #[command(hide = true)]
    Resolve(scripts::Resolve),
    /// Any other command is a program.
    #[command(external_subcommand)]
    Program(Vec<OsString>),
}

/// Runs the program.
pub fn main() -> ExitCode {
    let mesos = Arguments::command();
    let words = match guesses::translate(arguments(), &mesos) {
        Ok(words) => words,
        Err(advice) => {
            note(advice);
            return ExitCode::from(USAGE_ERROR);
        }
    };
    if matches!(&words[..], [_, first, second] if first == "help" && second == "all") {
        return print_text(&help::all(mesos))
            .map_or(ExitCode::from(FAILURE), |()| ExitCode::SUCCESS);
    }
    let matches = help::with_groups(mesos).get_matches_from(words);
    let Arguments { master, command } =
        Arguments::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    let master = master.or_else(|| default_for(Effect::of(&matches)));
    execute(master, command).unwrap_or_else(|error| {
        note(&error.to_string());
        ExitCode::from(FAILURE)
    })
}

/// Returns the cluster for a command that changes nothing, if the user has several and has named none.
fn default_for(effect: Effect) -> Option<String> {
    if effect == Effect::Changes {
        return None;
    }
    let cluster = Settings::load().ok()?.default_for_reading()?;
    if effect == Effect::Reads {
        note(&format!(
            "Showing {cluster} (--master={}). You have several clusters, and --master=local names your mesos-local.",
            cluster.name
        ));
    }
    Some(cluster.name)
}

fn execute(master: Option<String>, command: Command) -> Result<ExitCode, Box<dyn Error>> {
    match command {
        Command::Membership => return Ok(membership::main()),
        Command::Backup(command) => runtime::run(command.run()),
        Command::Init(command) => runtime::run(command.run()),
        Command::Join(command) => runtime::run(command.run()),
        Command::Leave(command) => runtime::run(command.run()),
        Command::Login(command) => runtime::run(command.run()),
        Command::Relay(command) => runtime::run(command.run(master)),
        Command::Completions { shell } => print(&completions::script(shell, Arguments::command())),
        Command::Schema => print_text(scheduler_formats::SCHEMA),
        Command::Program(arguments) => run_program(&arguments, master),
        Command::Exec(mut command) => {
            let master = select(master)?;
            let status = runtime::run(async {
                let cluster = connect(&master)?;
                own_team::resolve(&cluster, &mut command.task.task).await;
                command.run(&cluster).await
            });
            return status.map(ExitCode::from);
        }
        Command::Wait(command) => {
            let master = select(master)?;
            let status = runtime::run(async { command.run(&connect(&master)?).await });
            return status.map(ExitCode::from);
        }
        Command::Doctor(command) => {
            if master.is_none() {
                command.check_own_machine()?;
            }
            let master = select(master)?;
            runtime::run(async { command.run(&connect(&master)?, &master).await })
        }
        Command::Ui(command) => runtime::run(command.run(master)),
        command => runtime::run(run(&select(master)?, command)),
    }
    .map(|()| ExitCode::SUCCESS)
}

/// Returns the masters to use. If the user has logged in to their cluster, selects its authority and login.
fn select(given: Option<String>) -> Result<String, Box<dyn Error>> {
    let settings = Settings::load()?;
    if let Some(master) = &given
        && given != settings.default_master()
    {
        hints::set_master(master);
    }
    Ok(settings.select(given)?)
}

/// Returns the arguments. `mesos-cat ARGUMENTS` means `mesos cat ARGUMENTS`, so that links with such
/// names work.
fn arguments() -> Vec<OsString> {
    let mut arguments: Vec<_> = env::args_os().collect();
    let program = arguments.first().map(Path::new).and_then(Path::file_name);
    let command = program.and_then(|name| name.to_str()?.strip_prefix("mesos-"));
    if let Some(command) = command.map(OsString::from) {
        arguments.insert(1, command);
    }
    // Only the separate programs know their own flags.
    if let [_, first, name] = &mut arguments[..]
        && *first == "help"
        && PROGRAMS.iter().any(|it| *name == it.0)
    {
        *first = std::mem::replace(name, "--help".into());
    }
    arguments
}

/// Returns a client with the credentials in the environment.
fn connect(master: &str) -> Result<Cluster, Box<dyn Error>> {
    let login = Login::of_command(None, None)?;
    Ok(Cluster::new(master, login.authorization).for_command(note))
}

async fn run(master: &str, mut command: Command) -> Result<(), Box<dyn Error>> {
    let cluster = connect(master)?;
    let name: Option<&mut dyn own_team::Relative> = match &mut command {
        Command::Logs(command) => Some(&mut command.task.task),
        Command::Inspect(command) => Some(&mut command.task.task),
        Command::Attach(command) => Some(&mut command.task.task),
        Command::Ps(lists::Tasks {
            name: Some(name), ..
        }) => Some(name),
        Command::Why(command) => Some(&mut command.name),
        _ => None,
    };
    if let Some(name) = name {
        own_team::resolve(&cluster, name).await;
    }
    match command {
        Command::Workloads(command) => command.run(&cluster).await,
        Command::CompleteNames { verb } => completions::print_names(&cluster, &verb).await,
        Command::Ps(command) => command.run(&cluster).await,
        Command::Masters(format) => lists::masters(master, &format).await,
        Command::Agents(command) => command.run(&cluster).await,
        Command::Top(command) => command.run(&cluster).await,
        Command::Frameworks(command) => command.run(&cluster).await,
        Command::Access(format) => access::access(&cluster, format).await,
        Command::Attach(command) => command.run(&cluster).await,
        Command::Logs(command) => command.run(&cluster).await,
        Command::Inspect(command) => command.run(&cluster).await,
        Command::Why(command) => command.run(&cluster).await,
        Command::Actors(command) => command.run(&cluster).await,
        Command::Trace(command) => command.run(&cluster, master).await,
        Command::Kill(command) => command.run(&cluster).await,
        Command::Teardown(command) => command.run(&cluster).await,
        Command::Roles(command) => command.run(&cluster).await,
        Command::Quota(command) => command.run(&cluster).await,
        Command::Reservations(command) => command.run(&cluster).await,
        Command::Volumes(command) => command.run(&cluster).await,
        Command::Drain(command) => command.run(&cluster).await,
        Command::Deactivate(agent) => drain::deactivate(&cluster, &agent).await,
        Command::Reactivate(agent) => reactivate::run(&cluster, &agent.host).await,
        Command::Maintenance(command) => command.run(&cluster).await,
        Command::Registry(command) => command.run().await,
        Command::Cat(file) => file.print(false, &cluster).await,
        Command::Tail(file) => file.print(true, &cluster).await,
        Command::Resolve(command) => command.run(cluster.authorization).await,
        Command::Teams(command) => command.run(&cluster).await,
        Command::Token(command) => command.run().await,
        Command::Tokens(command) => command.run().await,
        Command::Machines(command) => command.run(&cluster).await,
        Command::Logins(command) => command.run().await,
        Command::Authority(command) => command.run().await,
        Command::Defaults(command) => command.run().await,
        // `execute` runs these.
        Command::Completions { .. }
        | Command::Schema
        | Command::Program(_)
        | Command::Doctor(_)
        | Command::Ui(_)
        | Command::Exec(_)
        | Command::Wait(_)
        | Command::Backup(_)
        | Command::Init(_)
        | Command::Join(_)
        | Command::Leave(_)
        | Command::Login(_)
        | Command::Relay(_)
        | Command::Membership => Ok(()),
    }
}

/// Returns the time in seconds since 1970.
fn now() -> f64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.unwrap_or_default().as_secs_f64()
}

/// Replaces this process by the program `mesos-NAME`, which is beside this one or in the `PATH`. `submit` is
/// `mesos-run --script`.
fn run_program(arguments: &[OsString], master: Option<String>) -> Result<(), Box<dyn Error>> {
    let Some((name, arguments)) = arguments.split_first() else {
        return Ok(());
    };
    let is_submit = name == "submit";
    let name = if is_submit { OsStr::new("run") } else { name };
    let mut program = OsString::from("mesos-");
    program.push(name);
    let own = env::current_exe().and_then(fs::canonicalize)?;
    let beside = own.with_file_name(&program);
    let found = if beside.exists() {
        beside
    } else {
        program.into()
    };
    // A program that needs the settings reports their errors itself.
    let default = Settings::load()
        .ok()
        .and_then(|settings| settings.default_master());
    // The hints of `mesos run` repeat the flag, but not the variable.
    let has_flag = (arguments.iter()).any(|word| word.as_encoded_bytes().starts_with(b"--master"));
    let needs_flag = name == "run" && !has_flag && master != default;
    let flag = master.as_ref().filter(|_| needs_flag);
    let flag = flag.map(|master| format!("--master={master}"));
    // `mesos run` finds the default itself, and then knows that the user has named no master.
    let variable = master.or_else(|| default.filter(|_| name != "run"));
    let error = Process::new(&found)
        .args(is_submit.then_some("--script"))
        .args(flag)
        .args(arguments)
        .envs(variable.map(|master| ("MESOS_MASTER", master)))
        .exec();
    let name = name.to_string_lossy();
    Err(match error.kind() {
        io::ErrorKind::NotFound => {
            let all = Arguments::command();
            let known = all.get_subcommands().map(clap::Command::get_name);
            format!(
                "There is no command '{name}', and no program 'mesos-{name}'. See mesos --help{}",
                instead_of(&name)
                    .unwrap_or_else(|| did_you_mean(&name, known.chain(PROGRAMS.map(|it| it.0))))
            )
        }
        _ => format!("Can't run {}: {error}", found.display()),
    }
    .into())
}
