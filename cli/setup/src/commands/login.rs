//! `mesos login`.

use std::net::Ipv4Addr;

use clap::Args;
use client::gateway;
use client::http_client::EndpointError;
use client::settings::{KnownCluster, LOCAL, LOGIN_VARIABLE, MASTER_PORT, Settings};

use super::{read_token, say};
use crate::api::{CallError, Servers};
use crate::config::TASK_USER;
use crate::protocol::{Call, Password};
use crate::token::fingerprint;
use crate::{Result, Secret, checks, list};

/// Lets your commands use a cluster. Without arguments, lists the clusters.
#[derive(Debug, Args)]
#[command(
    after_help = "Example: mesos login mesos1-admin-… --name production\n\n\
    `mesos --master=NAME COMMAND` uses another cluster than the current one."
)]
pub struct Login {
    /// A token from `mesos init` or `mesos tokens add`, or `-` to read it from the standard input.
    token: Option<String>,
    /// Your name for the cluster. By default, the address of its first server.
    #[arg(long, requires = "token", value_parser = parse_name)]
    name: Option<String>,
    /// Sends all requests to this one address of a server, such as a public name or the end of a tunnel. Without a token,
    /// changes the current cluster. '' connects to each daemon directly.
    #[arg(long, value_name = "HOST[:PORT]", value_parser = parse_gateway, conflicts_with = "remove")]
    via: Option<String>,
    /// The new addresses of the current cluster's servers, comma-separated, after it has moved or grown.
    #[arg(long, value_delimiter = ',', value_name = "ADDRESSES", conflicts_with_all = ["token", "remove"])]
    servers: Vec<Ipv4Addr>,
    /// Makes the cluster of this name the current one.
    #[arg(long = "use", value_name = "NAME", conflicts_with_all = ["token", "remove"])]
    current: Option<String>,
    /// Forgets the cluster of this name, with your password for it.
    #[arg(long, value_name = "NAME", conflicts_with = "token")]
    remove: Option<String>,
    /// Lists your clusters as JSON, without their secrets.
    #[arg(long, conflicts_with = "token")]
    json: bool,
}

fn parse_name(text: &str) -> Result<String, &'static str> {
    if text == LOCAL {
        return Err("that is the name of your mesos-local");
    }
    let is_plain = !text.is_empty()
        && text
            .chars()
            .all(|it| it.is_alphanumeric() || "-_.".contains(it));
    is_plain
        .then(|| text.to_owned())
        .ok_or("expected letters, digits, '-', '_' and '.'")
}

/// Parses the address of a gateway, and adds the usual port. An empty text stays empty.
///
/// # Errors
///
/// If it is no host with an optional port.
pub fn parse_gateway(text: &str) -> Result<String, EndpointError> {
    if text.is_empty() {
        return Ok(String::new());
    }
    gateway::parse(text).map(|it| it.authority())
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
            return self.log_in(token, &settings).await;
        }
        if let Some(name) = self.current.as_ref().or(self.remove.as_ref()) {
            if !settings.clusters.contains_key(name) {
                return Err("You have no cluster of this name. `mesos login` lists them.".into());
            }
            if self.remove.is_some() {
                settings.clusters.remove(name);
                settings.gateways.remove(name);
                settings.current.take_if(|it| it == name);
            } else {
                settings.current = Some(name.clone());
            }
            settings.save()?;
        }
        if !self.servers.is_empty() {
            change_servers(&mut settings, &self.servers, self.via.as_deref()).await?;
        } else if let Some(via) = &self.via {
            change_gateway(&mut settings, via).await?;
        }
        if self.json {
            let entries = settings.clusters.iter().map(|(name, it)| {
                let (via, is_current) = (settings.gateways.get(name), settings.current.as_ref() == Some(name));
                serde_json::json!({"name": name, "login": it.principal, "servers": it.servers, "via": via, "is_current": is_current})
            });
            say(&format!("{:#}", entries.collect::<serde_json::Value>()));
            return Ok(());
        }
        for (name, cluster) in &settings.clusters {
            let mark = if settings.current.as_ref() == Some(name) {
                " (current)"
            } else {
                ""
            };
            let via = settings
                .gateways
                .get(name)
                .map(|it| format!(", via {it}"))
                .unwrap_or_default();
            say(&format!(
                "{name}{mark}: {} at {}{via}",
                cluster.principal,
                list(&cluster.servers)
            ));
        }
        if settings.clusters.is_empty() {
            say(
                "You have logged in to no cluster. `mesos tokens add admin` on a server makes a token for that.",
            );
        }
        Ok(())
    }

    async fn log_in(&self, token: &str, settings: &Settings) -> Result<()> {
        let token = read_token(token, "mesos login")?;
        let mut known = settings
            .clusters
            .iter()
            .filter(|(_, it)| fingerprint(&it.authority) == token.authority);
        let mut via = self
            .via
            .clone()
            .or_else(|| known.find_map(|(name, _)| settings.gateways.get(name).cloned()));
        if let Some(address) = via.as_ref().filter(|it| !it.is_empty()) {
            gateway::select(gateway::parse(address)?);
        }
        let (servers, info) = Servers::of_token(&token).await.map_err(|error| {
            let is_outside = error.is::<CallError>() && self.via.is_none();
            let advice = if is_outside {
                "\nFrom outside the cluster's network, add --via with a server's public address."
            } else {
                ""
            };
            format!("{error}{advice}")
        })?;
        // A firewall may pass only the port on which this server has just answered.
        if via.is_none()
            && let Some(server) = servers.addresses().first()
            && !checks::accepts(*server, MASTER_PORT).await
        {
            via = Some(format!("{server}:{}", gateway::PORT));
            say(&format!(
                "Port {MASTER_PORT} doesn't answer, so your commands go through {server}:{}.",
                gateway::PORT
            ));
        }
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
        } = password.or_else(|error| checks::clock(Some(info.time)).and(Err(error.into())))?;
        let name = remember(
            self.name.as_deref(),
            &servers,
            &info.authority,
            &principal,
            &secret,
        )?;
        store_gateway(
            &mut Settings::load()?,
            name.clone(),
            &via.unwrap_or_default(),
        )?;
        say(&format!(
            "Your commands now use the cluster {name}, as {principal}. Try `mesos status`."
        ));
        for variable in ["MESOS_MASTER", LOGIN_VARIABLE] {
            if std::env::var_os(variable).is_some() {
                say(&format!("Unset {variable}, which takes precedence."));
            }
        }
        Ok(())
    }
}

/// Changes the servers of the current cluster, and its gateway if there is a `via`. The first server must show its authority.
async fn change_servers(
    settings: &mut Settings,
    servers: &[Ipv4Addr],
    via: Option<&str>,
) -> Result<()> {
    let name = settings.current.clone().unwrap_or_default();
    let via = via.map_or_else(
        || settings.gateways.get(&name).cloned(),
        |it| Some(it.to_owned()),
    );
    let via = via.unwrap_or_default();
    let cluster = settings.clusters.get_mut(&name);
    let cluster = cluster.ok_or("You have no current cluster. Add --use.")?;
    if !via.is_empty() {
        gateway::select(gateway::parse(&via)?);
    }
    let answered = Servers::new(&cluster.authority, servers)?.info().await;
    answered.map_err(|error| {
        format!("No server of {name} is there, so nothing was changed. If its gateway has moved, add --via. {error}")
    })?;
    cluster.servers = servers.to_vec();
    store_gateway(settings, name, &via)
}

/// Changes the way to the current cluster, if a server of it answers there.
async fn change_gateway(settings: &mut Settings, via: &str) -> Result<()> {
    let current = settings
        .current
        .as_ref()
        .and_then(|it| settings.clusters.get_key_value(it));
    let (name, cluster) = current.ok_or("You have no current cluster. Add a token, or --use.")?;
    if !via.is_empty() {
        gateway::select(gateway::parse(via)?);
        let answered = Servers::new(&cluster.authority, &cluster.servers)?
            .info()
            .await;
        answered.map_err(|error| {
            format!("{via} is no gateway of {name}, so nothing was changed. {error}")
        })?;
    }
    store_gateway(settings, name.clone(), via)
}

/// Stores the gateway of a cluster. An empty address removes it.
fn store_gateway(settings: &mut Settings, name: String, via: &str) -> Result<()> {
    if via.is_empty() {
        settings.gateways.remove(&name);
    } else {
        settings.gateways.insert(name, via.to_owned());
    }
    settings.save()?;
    Ok(())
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
