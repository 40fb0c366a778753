//! `mesos exec` and `mesos attach`.

use std::error::Error;
use std::io::{self, IsTerminal as _};

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use client::cluster::Cluster;
use messages::v1::CommandInfo;
use run::session::Container;

use super::one_off;
use crate::find::{TaskArguments, is_active};
use crate::output::note;
use crate::scheduler::by_name;
use crate::suggest::did_you_mean;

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

    async fn run_in(&self, container: Container) -> Result<u8, Box<dyn Error>> {
        let release = &container.release;
        if (self.user.is_some() || self.entrypoint) && !extensions::is_supported_by(release) {
            let since = extensions::FIRST_RELEASE;
            return Err(format!(
                "--user and --entrypoint need an agent of Mesos {since} or later, and the task's has {release}"
            )
            .into());
        }
        if self.no_tty || !io::stdin().is_terminal() || !io::stdout().is_terminal() {
            Ok(container.run(self.command_info()).await?)
        } else {
            Ok(container.run_in_terminal(self.command_info()).await?)
        }
    }

    fn command_info(&self) -> CommandInfo {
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
        command
    }
}

impl Attach {
    pub(crate) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        Ok(find(&self.task, cluster).await?.print_output().await?)
    }
}

async fn find(task: &TaskArguments, cluster: &Cluster) -> Result<Container, Box<dyn Error>> {
    let task = by_name::one_task(cluster, task).await?;
    if !is_active(&task) {
        return Err(format!(
            "task '{}' has ended. For a service, `mesos exec --new` starts a container",
            extensions::task_names::shown(&task)
        )
        .into());
    }
    Ok(Container::of(cluster, &task).await?)
}
