//! `mesos secrets`. A value is never an argument, which other users could see.

use std::error::Error;
use std::io::{self, IsTerminal as _, Read as _};

use bytes::Bytes;
use clap::{Args, Subcommand};
use http::Method;
use runtime_core::text_file;
use scheduler_core::Name;
use scheduler_core::state::REGISTRY_LOGIN;
use scheduler_formats::status::Receipt;
use serde::Deserialize;

use super::rollout::Watch;
use crate::output::hints::quote;
use crate::output::{Format, print_text};
use crate::scheduler::Scheduler;

/// Maximum number of bytes to read. The scheduler's own limit is lower, and it reports that.
const MAX_INPUT_BYTES: u64 = 4 << 20;

#[derive(Debug, Args)]
pub(crate) struct Secret {
    #[command(subcommand)]
    action: Option<Action>,
    #[command(flatten)]
    format: Format,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Lists the names of the secrets. That is the default.
    #[command(alias = "ls")]
    List(Format),
    /// Sets a secret to the standard input. A single line loses its line end.
    #[command(alias = "add")]
    Set {
        /// The secret's name.
        name: Name,
        /// Also restarts the services that use it, and follows their rollout.
        #[arg(long)]
        restart: bool,
        #[command(flatten)]
        watch: Watch,
    },
    /// Removes a secret that no service or job uses.
    Remove {
        /// The secret's name.
        name: Name,
    },
}

#[derive(Deserialize)]
pub(super) struct Listed {
    pub(super) name: String,
    changed: String,
}

impl Secret {
    pub(super) async fn run(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        match &self.action {
            None => list(scheduler, self.format).await,
            Some(Action::List(format)) => {
                list(scheduler, if format.json { *format } else { self.format }).await
            }
            Some(Action::Set {
                name,
                restart,
                watch,
            }) => {
                let (value, effect) = prepare(name, read_value(name)?)?;
                let () = scheduler
                    .call(Method::PUT, &format!("secrets/{name}"), value)
                    .await?;
                print_text(&format!("Set {name}. {effect}\n"))?;
                match restart {
                    true => restart_users(scheduler, name, watch).await,
                    false => Ok(()),
                }
            }
            Some(Action::Remove { name }) => {
                let () = scheduler
                    .call(Method::DELETE, &format!("secrets/{name}"), Bytes::new())
                    .await?;
                print_text(&format!("Removed {name}\n"))
            }
        }
    }
}

async fn list(scheduler: &Scheduler<'_>, format: Format) -> Result<(), Box<dyn Error>> {
    let all = scheduler.get::<Vec<Listed>>("secrets").await?;
    let rows: Vec<_> = all.into_iter().map(|it| [it.name, it.changed]).collect();
    format.print_table(["NAME", "CHANGED"], &rows)
}

async fn restart_users(
    scheduler: &Scheduler<'_>,
    secret: &Name,
    watch: &Watch,
) -> Result<(), Box<dyn Error>> {
    let path = format!("restart-users/{secret}?force=true");
    let receipt = scheduler.call::<Receipt>(Method::POST, &path, Bytes::new());
    let receipt = (receipt.await).map_err(|error| format!("Nothing was restarted: {error}"))?;
    if receipt.changes.is_empty() {
        return print_text("No service uses it.\n");
    }
    print_text(&format!("Restarting {}\n", receipt.changes.join(", ")))?;
    watch.follow(scheduler, receipt.deployment).await
}

/// Returns the value to store, and a sentence on its use. Refuses a group's login for registries that no agent could use.
fn prepare(name: &Name, value: Bytes) -> Result<(Bytes, String), String> {
    let Some((group, REGISTRY_LOGIN)) = name.as_str().rsplit_once('/') else {
        return Ok((
            value,
            "Tasks that start from now on get this value.".to_owned(),
        ));
    };
    let config: serde_json::Value = serde_json::from_str(&text_file::decode(&value))
        .map_err(|error| format!("{name} must be JSON like Docker's config.json: {error}"))?;
    let registries: Vec<_> = docker::credentials::stored_registries(&config).collect();
    if registries.is_empty() {
        let example = r#"{"auths": {"REGISTRY": {"username": "NAME", "password": "TOKEN"}}}"#;
        return Err(format!(
            "The input has no password, perhaps because Docker keeps it in a credential helper. Write {example}"
        ));
    }
    let effect = format!(
        "The services and jobs of {group} now log in with it to {}.",
        registries.join(", ")
    );
    // Agents read only UTF-8.
    Ok((config.to_string().into(), effect))
}

fn read_value(name: &Name) -> Result<Bytes, Box<dyn Error>> {
    if io::stdin().is_terminal() {
        return Err(format!(
            "A terminal would show the value. Pipe it in: `mesos secrets set {} < FILE`",
            quote(name.as_str())
        )
        .into());
    }
    let mut value = Vec::new();
    io::stdin().take(MAX_INPUT_BYTES).read_to_end(&mut value)?;
    let line = value
        .strip_suffix(b"\r\n")
        .or_else(|| value.strip_suffix(b"\n"));
    if let Some(line) = line.filter(|it| !it.contains(&b'\n') && str::from_utf8(it).is_ok()) {
        value.truncate(line.len());
    }
    match value.is_empty() {
        true => Err("The standard input is empty, so the secret was not set.".into()),
        false => Ok(value.into()),
    }
}
