//! `mesos init`.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use clap::Args;
use extensions::networks::Subnet;

use super::install::{self, Options};
use super::restore::{self, LEAVE_SERVER, Restore, is_same_set};
use super::{networks, say};
use crate::api::Servers;
use crate::authority::{Authority, DAY, Member};
use crate::cluster::Cluster;
use crate::machine::Machine;
use crate::protocol::{Call, Request};
use crate::roster::{ADMIN, Roster};
use crate::services::Service;
use crate::token::TokenKind;
use crate::{Result, checks, defaults, list, now, parse_name, store};
use membership::is_due;

/// Creates a secured cluster, with this machine as its first server.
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
    /// The addresses of the groups' private networks. No machine may have a route into it. By default 10.232.0.0/16.
    #[arg(long, conflicts_with = "restore")]
    subnet: Option<Subnet>,
    /// Brings a cluster back from a file of `mesos backup`, or a folder of exports. It may get other --servers.
    #[arg(long, value_name = "BACKUP", conflicts_with = "names")]
    restore: Option<PathBuf>,
    /// Restores a copy that has its own keys, can't reach the original, and starts nothing by itself.
    #[arg(long, requires = "restore")]
    rehearsal: bool,
    /// Lets a server go back to the time of a backup, although the servers stay the same.
    #[arg(long, requires = "restore")]
    force: bool,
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
        let present = store::load_machine()?;
        if let Some(agent) = present.as_ref().filter(|it| !it.is_server()) {
            return Err(format!(
                "This machine belongs to the cluster of {} already, as an agent. Move its tasks with `mesos drain`, and \
                 run `mesos leave` first.",
                list(&agent.servers)
            )
            .into());
        }
        let (mut machine, cluster) = match (self.requested_restore()?, present) {
            (Some(restore), present) => restore.run(present, &self.options).await?,
            (None, Some(server)) => self.continued(server).await?,
            (None, None) => self.created()?,
        };
        if self.options.dry_run {
            self.options.show();
            install::show(&machine);
            return Ok(());
        }
        let grant = cluster.grant_to(&machine, is_due().then(now))?;
        let has_new_settings = self.options.apply(&mut machine)?;
        let restarts = install::write(&machine, &grant, Some(&cluster))? || has_new_settings;
        install::start(&machine, &grant, Some(&cluster), restarts).await?;
        self.say_next(&machine, &cluster).await;
        Ok(())
    }

    /// Returns the restore that the flags ask for, or else one that was interrupted.
    fn requested_restore(&self) -> Result<Option<Restore>> {
        let asked = self.restore.clone().map(|backup| Restore {
            backup,
            servers: Vec::new(),
            is_rehearsal: self.rehearsal,
            force: self.force,
            is_final: false,
        });
        let mut restore = asked.or(restore::interrupted()?);
        if let Some(restore) = restore.as_mut().filter(|_| !self.servers.is_empty()) {
            restore.servers.clone_from(&self.servers);
        }
        Ok(restore)
    }

    /// Checks a machine that belongs to no cluster, and makes it the first server of one.
    fn created(&self) -> Result<(Machine, Cluster)> {
        let servers = if self.servers.is_empty() {
            only_own_address()?
        } else {
            self.servers.clone()
        };
        if let Some(collision) = self.subnet.and_then(networks::collision) {
            return Err(format!("{collision} Choose another --subnet.").into());
        }
        let mut cluster = Cluster::new(
            Authority::new(self.names.clone())?,
            Roster {
                defaults: defaults::all(),
                ..Roster::new(servers.clone(), now())
            },
        );
        cluster.subnet = self.subnet;
        let (machine, member) = first_server(&cluster, servers, &self.options)?;
        let change = (cluster.roster).with_machine(machine.address, Some(member), now());
        cluster.merge(change);
        if !self.options.dry_run {
            store::save_cluster(&cluster)?;
            store::save_machine(&machine)?;
        }
        Ok((machine, cluster))
    }

    /// Continues on a machine that is a server already.
    async fn continued(&self, mut machine: Machine) -> Result<(Machine, Cluster)> {
        let belongs = format!(
            "This machine belongs to the cluster of {} already",
            list(&machine.servers)
        );
        let cluster = store::load_cluster()?;
        if !self.names.is_empty() && self.names != cluster.authority.names {
            return Err(format!(
                "{belongs}, with other --names. `mesos authority add-name` adds a name."
            )
            .into());
        }
        if self
            .subnet
            .is_some_and(|it| it != cluster.subnet.unwrap_or(Subnet::DEFAULT))
        {
            let advice = networks::CHANGE_SUBNET;
            return Err(
                format!("{belongs}, with another --subnet. For a new one, {advice}.").into(),
            );
        }
        machine.servers = cluster.roster.servers().to_vec();
        if self.servers.is_empty() || is_same_set(&self.servers, &machine.servers) {
            self.options.check_unchanged(&machine)?;
            return Ok((machine, cluster));
        }
        if machine.servers.len() > 1 || !self.servers.contains(&machine.address) {
            return Err(format!(
                "{belongs}. To give that cluster other servers, run `mesos backup`, and then `mesos init \
                 --restore=FILE --servers …` on one of the new ones.\nFor a new cluster, {LEAVE_SERVER}"
            )
            .into());
        }
        restore::grow(machine, &self.servers, &self.options).await
    }

    async fn say_next(&self, machine: &Machine, cluster: &Cluster) {
        let command = async |kind: TokenKind| {
            format!(
                "  {} {}",
                kind.command(),
                token(kind, machine, cluster).await
            )
        };
        let mut awaited = machine.other_servers();
        awaited.retain(|it| cluster.roster.machine(*it).is_none());
        if !awaited.is_empty() {
            say(&format!(
                "\nOn each other server ({}):\n{}",
                list(awaited),
                command(TokenKind::Server).await
            ));
        }
        say(&format!(
            "\nOn each agent:\n{}",
            command(TokenKind::Agent).await
        ));
        say(&format!(
            "\nOn your own computer:\n{}",
            command(TokenKind::Admin).await
        ));
        say(
            "\nKeep these tokens secret. They are valid for a day, and `mesos tokens add` makes new ones.\n\
             After `mesos login`, `mesos ui` opens the web UI.",
        );
    }
}

/// Has this server's daemon make a token, which the roster then lists. If that doesn't run yet, only signs one.
async fn token(kind: TokenKind, machine: &Machine, cluster: &Cluster) -> String {
    let listed = async {
        let call = Call::Operate {
            principal: ADMIN.to_owned(),
            secret: cluster.roster.login(ADMIN)?.secret.clone(),
            request: Request::Token {
                kind,
                seconds: DAY.as_secs(),
            },
        };
        Servers::new(&machine.authority, &[machine.address])
            .ok()?
            .call(&call)
            .await
            .ok()
    };
    let signed = || {
        cluster
            .authority
            .invite(kind, &machine.servers, now(), DAY)
            .to_string()
    };
    listed.await.unwrap_or_else(signed)
}

/// Returns this machine as a list of servers.
pub(super) fn only_own_address() -> Result<Vec<Ipv4Addr>> {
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

/// Returns the one of these servers that this machine is.
pub(super) fn own_server(servers: &[Ipv4Addr]) -> Result<Ipv4Addr, String> {
    checks::own_server(servers)
        .map_err(|it| format!("{it} Run `mesos init` on one of the servers."))
}

/// Checks that a machine which belongs to no cluster can be one of these servers. Returns it with its entry for the roster.
pub(super) fn first_server(
    cluster: &Cluster,
    servers: Vec<Ipv4Addr>,
    options: &Options,
) -> Result<(Machine, Member)> {
    let (mut machine, member) = Machine::new(
        own_server(&servers)?,
        servers,
        cluster.authority.certificate.clone(),
        cluster.roster.defaults.clone(),
    )?;
    machine.subnet = cluster.subnet;
    options.equip(&mut machine)?;
    checks::nothing_foreign(&machine)?;
    checks::ports(&machine, &Service::of(&machine))?;
    networks::warn_of_collision(&machine);
    Ok((machine, member))
}
