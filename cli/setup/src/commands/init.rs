//! `mesos init`.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use clap::Args;

use super::install::{self, Options};
use super::{grow, restore, say};
use crate::authority::{Authority, DAY};
use crate::cluster::Cluster;
use crate::machine::Machine;
use crate::protocol::PORT;
use crate::roster::Roster;
use crate::services::Service;
use crate::token::TokenKind;
use crate::{Result, checks, defaults, list, now, parse_name, store};
use membership::is_due;

/// Creates a closed cluster, with this machine as its first server.
#[derive(Debug, Args)]
#[command(
    after_help = "Example: mesos init --servers 10.0.0.1,10.0.0.2,10.0.0.3\n\n\
    Running it again is harmless. With more servers than before, it turns a single server into several."
)]
pub struct Init {
    /// The IPv4 addresses of one, three or five servers, comma-separated. By default, only this machine.
    #[arg(long, value_delimiter = ',', value_name = "ADDRESSES", value_parser = parse_server)]
    servers: Vec<Ipv4Addr>,
    /// Further host names or public addresses under which browsers reach the servers, comma-separated.
    #[arg(long, value_delimiter = ',', value_parser = parse_name)]
    names: Vec<String>,
    /// Brings a cluster back from the folder of its backup, after all servers were lost.
    #[arg(long, value_name = "FOLDER", conflicts_with_all = ["servers", "names"])]
    restore: Option<PathBuf>,
    #[command(flatten)]
    options: Options,
}

fn parse_server(text: &str) -> Result<Ipv4Addr, &'static str> {
    let is_host = |it: &Ipv4Addr| !it.is_unspecified() && !it.is_multicast() && !it.is_broadcast();
    let address = text.trim().parse().ok().filter(is_host);
    address.ok_or("expected a machine's IPv4 address without a port, such as 10.0.0.1. Host names go into --names")
}

impl Init {
    /// Runs the command.
    ///
    /// # Errors
    ///
    /// If a check fails, or a daemon doesn't start.
    pub async fn run(&self) -> Result<()> {
        if !self.options.dry_run {
            checks::is_root("init")?;
        }
        checks::clock(None)?;
        let distinct = BTreeSet::from_iter(&self.servers).len();
        if distinct != self.servers.len() || ![0, 1, 3, 5].contains(&distinct) {
            return Err("--servers takes one, three or five different addresses: more than half of them must run.".into());
        }
        let (machine, cluster) = match store::load_machine()? {
            Some(machine) => self.continued(machine).await?,
            None => self.created().await?,
        };
        if self.options.dry_run {
            install::show(&machine);
            return Ok(());
        }
        let grant = cluster.grant_to(&machine, is_due().then(now))?;
        let restarts = install::write(&machine, &grant, Some(&cluster))?;
        restore::finish(&machine, self.restore.as_deref()).await?;
        install::start(&machine, &grant, Some(&cluster), restarts).await?;
        self.say_next(&machine, &cluster);
        Ok(())
    }

    /// Checks a machine that belongs to no cluster, and makes it the first server of one.
    async fn created(&self) -> Result<(Machine, Cluster)> {
        let mut cluster = match &self.restore {
            Some(backup) => restore::read(backup)?,
            None => Cluster::new(
                Authority::new(self.names.clone())?,
                Roster {
                    defaults: defaults::all(),
                    ..Roster::new(self.servers()?, now())
                },
            ),
        };
        let servers = cluster.roster.servers().to_vec();
        let address = checks::own_server(&servers)
            .map_err(|it| format!("{it} Run `mesos init` on one of the servers."))?;
        let (mut machine, member) = Machine::new(
            address,
            servers,
            cluster.authority.certificate.clone(),
            cluster.roster.defaults.clone(),
        )?;
        self.options.equip(&mut machine)?;
        checks::nothing_foreign(&machine)?;
        checks::ports(&machine, &Service::of(&machine))?;
        cluster
            .roster
            .merge(cluster.roster.with_machine(address, Some(member), now()));
        if self.restore.is_some() {
            restore::forget_servers(&mut cluster, &machine).await?;
        }
        if !self.options.dry_run {
            self.restore
                .as_ref()
                .map(|_| restore::begin())
                .transpose()?;
            store::save_cluster(&cluster)?;
            store::save_machine(&machine)?;
        }
        Ok((machine, cluster))
    }

    fn servers(&self) -> Result<Vec<Ipv4Addr>> {
        if !self.servers.is_empty() {
            return Ok(self.servers.clone());
        }
        let own = checks::own_addresses()?;
        match own.len() {
            1 => Ok(own),
            0 => Err("This machine has no IPv4 address. For a cluster that nobody else reaches, add --servers 127.0.0.1.".into()),
            _ => Err(format!(
                "This machine has several addresses: {}. Name the one in the cluster's network with --servers ADDRESS.",
                list(own)
            )
            .into()),
        }
    }

    /// Continues on a machine that belongs to a cluster already.
    async fn continued(&self, mut machine: Machine) -> Result<(Machine, Cluster)> {
        let belongs = format!(
            "This machine belongs to the cluster of {} already",
            list(&machine.servers)
        );
        if !machine.is_server() {
            return Err(format!("{belongs}, as an agent. Run `mesos leave` first.").into());
        }
        let cluster = store::load_cluster()?;
        machine.servers = cluster.roster.servers().to_vec();
        let restored = self.restore.as_deref().map(restore::read).transpose()?;
        let has_other_authority =
            restored.is_some_and(|it| it.authority.certificate != machine.authority);
        if has_other_authority || !self.names.is_empty() && self.names != cluster.authority.names {
            return Err(format!("{belongs}, with another authority or other --names. `mesos authority add-name` adds a name. For a new cluster, run `mesos leave --force` first.").into());
        }
        if self.servers.is_empty()
            || BTreeSet::from_iter(&self.servers) == BTreeSet::from_iter(&machine.servers)
        {
            self.options.check_unchanged(&machine)?;
            return Ok((machine, cluster));
        }
        if machine.servers.len() > 1 || !self.servers.contains(&machine.address) {
            return Err(format!(
                "{belongs}. Only a single server can get others; otherwise the list is fixed. For a new cluster, run \
                 `mesos leave --force` first."
            )
            .into());
        }
        grow::grow(machine, cluster, &self.servers, &self.options).await
    }

    fn say_next(&self, machine: &Machine, cluster: &Cluster) {
        let command = |kind: TokenKind| {
            let token = cluster.authority.invite(kind, &machine.servers, now(), DAY);
            format!("  {} {token}", kind.command())
        };
        let mut awaited = machine.other_servers();
        awaited.retain(|it| cluster.roster.machine(*it).is_none());
        if !awaited.is_empty() {
            say(&format!(
                "\nOn each other server ({}):\n{}",
                list(awaited),
                command(TokenKind::Server)
            ));
        }
        say(&format!("\nOn each agent:\n{}", command(TokenKind::Agent)));
        say(&format!(
            "\nOn your own computer:\n{}",
            command(TokenKind::Admin)
        ));
        say(&format!(
            "\nKeep these tokens secret. They are valid for a day, and `mesos token` makes new ones.\n\
             The pages are at https://{}:{PORT}/, and `mesos logins show admin` prints their password. \
             First import `mesos authority show` into the browser.",
            machine.address
        ));
    }
}
