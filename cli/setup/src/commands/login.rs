//! `mesos login`.

use std::net::Ipv4Addr;

use clap::Args;
use client::settings::{KnownCluster, Settings};

use super::{read_token, say};
use crate::api::Servers;
use crate::config::TASK_USER;
use crate::protocol::{Call, Password};
use crate::{Result, Secret, checks, list};

/// Lets your commands use a cluster. Without arguments, lists the clusters.
#[derive(Debug, Args)]
#[command(
    after_help = "Example: mesos login mesos1-admin-… --name production\n\n\
    `mesos --master=NAME COMMAND` uses another cluster than the current one."
)]
pub struct Login {
    /// A token from `mesos init` or `mesos token`, or `-` to read it from the standard input.
    token: Option<String>,
    /// Your name for the cluster. By default, the address of its first server.
    #[arg(long, requires = "token", value_parser = parse_name)]
    name: Option<String>,
    /// Makes the cluster of this name the current one.
    #[arg(long = "use", value_name = "NAME", conflicts_with_all = ["token", "remove"])]
    current: Option<String>,
    /// Forgets the cluster of this name, with your password for it.
    #[arg(long, value_name = "NAME", conflicts_with = "token")]
    remove: Option<String>,
}

fn parse_name(text: &str) -> Result<String, &'static str> {
    let is_plain = !text.is_empty()
        && text
            .chars()
            .all(|it| it.is_alphanumeric() || "-_.".contains(it));
    is_plain
        .then(|| text.to_owned())
        .ok_or("expected letters, digits, '-', '_' and '.'")
}

impl Login {
    /// Runs the command.
    ///
    /// # Errors
    ///
    /// If the token is refused, or the settings file can't be used.
    pub async fn run(&self) -> Result<()> {
        let mut settings = Settings::load()?;
        if let Some(token) = &self.token {
            return self.log_in(token).await;
        }
        if let Some(name) = self.current.as_ref().or(self.remove.as_ref()) {
            if !settings.clusters.contains_key(name) {
                return Err("You have no cluster of this name. `mesos login` lists them.".into());
            }
            if self.remove.is_some() {
                settings.clusters.remove(name);
                settings.current.take_if(|it| it == name);
            } else {
                settings.current = Some(name.clone());
            }
            settings.save()?;
        }
        for (name, cluster) in &settings.clusters {
            let mark = if settings.current.as_ref() == Some(name) {
                " (current)"
            } else {
                ""
            };
            say(&format!(
                "{name}{mark}: {} at {}",
                cluster.principal,
                list(&cluster.servers)
            ));
        }
        if settings.clusters.is_empty() {
            say(
                "You have logged in to no cluster. `mesos token admin` on a server makes a token for that.",
            );
        }
        Ok(())
    }

    async fn log_in(&self, token: &str) -> Result<()> {
        let token = read_token(token, "mesos login")?;
        let (servers, greeting) = Servers::of_token(&token).await?;
        let password = servers
            .call(&Call::LogIn {
                ticket: token.ticket,
            })
            .await;
        // A clock that is far off makes the server's certificate look invalid.
        let Password {
            principal,
            secret,
            servers,
            ..
        } = password.or_else(|error| checks::clock(Some(greeting.time)).and(Err(error.into())))?;
        let name = remember(
            self.name.as_deref(),
            &servers,
            &greeting.authority,
            &principal,
            &secret,
        )?;
        say(&format!(
            "Your commands now use the cluster {name}, as {principal}. Try `mesos status`."
        ));
        if std::env::var_os("MESOS_MASTER").is_some() {
            say("Unset MESOS_MASTER, which takes precedence.");
        }
        Ok(())
    }
}

/// Stores a login in the user's settings, and makes its cluster the current one. Returns the cluster's name.
pub(super) fn remember(
    name: Option<&str>,
    servers: &[Ipv4Addr],
    authority: &str,
    principal: &str,
    secret: &Secret,
) -> Result<String> {
    let mut settings = Settings::load()?;
    let known = settings
        .clusters
        .iter()
        .find(|(_, it)| it.authority == authority);
    let name = name.or(known.map(|it| it.0.as_str()));
    let name = name.map_or_else(|| list(servers.first()), str::to_owned);
    let user = settings
        .clusters
        .get(&name)
        .map_or(TASK_USER, |it| &it.user);
    let cluster = KnownCluster {
        servers: servers.to_vec(),
        authority: authority.to_owned(),
        principal: principal.to_owned(),
        secret: secret.expose().to_owned(),
        user: user.to_owned(),
    };
    let former = settings.clusters.insert(name.clone(), cluster);
    if let Some(former) = former.filter(|it| it.authority != authority) {
        let servers = list(&former.servers);
        say(&format!(
            "This replaces your login for another cluster that was called {name}, at {servers}."
        ));
    }
    settings.current = Some(name.clone());
    settings.save()?;
    Ok(name)
}
