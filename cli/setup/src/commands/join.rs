//! `mesos join`.

use std::net::{Ipv4Addr, TcpListener};
use std::process::Command;

use clap::Args;

use super::install::{self, Options};
use super::{follow, read_token, say};
use crate::api::{CallError, Servers};
use crate::cluster::Cluster;
use crate::machine::Machine;
use crate::protocol::{self, Call, Grant, Welcome};
use crate::services::{AGENT_PORT, Service, has_systemd, program, run, systemctl};
use crate::token::{Token, TokenKind, fingerprint};
use crate::{Result, checks, config, list, now, store};
use membership::is_due;

/// Adds this machine to a cluster, as a server or as an agent.
#[derive(Debug, Args)]
#[command(after_help = "Example: mesos join mesos1-agent-…\n\n\
    Running it again is harmless. It also brings an agent back after its removal, or with a new address.")]
pub struct Join {
    /// A token from `mesos init` or `mesos token`, or `-` to read it from the standard input.
    token: String,
    #[command(flatten)]
    options: Options,
}

/// A machine that belongs to its cluster, with all that its files need.
struct Joined {
    machine: Machine,
    grant: Grant,
    cluster: Option<Cluster>,
}

impl Join {
    /// Runs the command.
    ///
    /// # Errors
    ///
    /// If a check fails, the servers refuse the machine, or a daemon doesn't start.
    pub async fn run(&self) -> Result<()> {
        let token = read_token(&self.token, "mesos join")?;
        if !self.options.dry_run {
            checks::is_root("join")?;
        }
        let former = store::load_machine()?;
        let known = match &former {
            Some(former) if follow::is_former_server(former, &token, &self.options).await? => None,
            Some(former) => self.continued(former, &token).await?,
            None => None,
        };
        let joined = match known {
            Some(joined) if self.options.dry_run => {
                install::show(&joined.machine);
                None
            }
            Some(joined) => Some(joined),
            None => self.join(&token, former.as_ref()).await?,
        };
        let Some(Joined {
            machine,
            grant,
            cluster,
        }) = joined
        else {
            return Ok(());
        };
        // An agent may have followed its cluster to other servers.
        store::save_machine(&machine)?;
        let restarts = install::write(&machine, &grant, cluster.as_ref())?;
        install::start(&machine, &grant, cluster.as_ref(), restarts).await?;
        say(match machine.is_server() {
            true => {
                "`mesos machines` lists the cluster's machines, and `mesos doctor` checks them."
            }
            false => "`mesos agents` lists it, on a server or after `mesos login`.",
        });
        Ok(())
    }

    /// Continues on a machine that has joined before. Returns `None` if it must join anew.
    async fn continued(&self, machine: &Machine, token: &Token) -> Result<Option<Joined>> {
        let (role, servers) = (machine.role.name(), list(&machine.servers));
        if fingerprint(&machine.authority) != token.authority {
            return Err(format!("This machine belongs to another cluster, that of {servers}. Run `mesos leave` first.").into());
        }
        if token.ticket.kind.name() != role {
            return Err(format!("This machine has joined with the role '{role}'. For another role, run `mesos leave` first.").into());
        }
        self.options.check_unchanged(machine)?;
        let mut machine = machine.clone();
        if machine.is_server() {
            let cluster = store::load_cluster()?;
            let grant = cluster.grant_to(&machine, is_due().then(now))?;
            return Ok(Some(Joined {
                machine,
                grant,
                cluster: Some(cluster),
            }));
        }
        if own_address(token)? != machine.address {
            return Ok(None);
        }
        let call = Call::refresh(machine.proof(), is_due());
        match Servers::new(&machine.authority, &token.servers)?
            .call::<Grant>(&call)
            .await
        {
            Ok(grant) => {
                machine.servers.clone_from(&grant.servers);
                Ok(Some(Joined {
                    machine,
                    grant,
                    cluster: None,
                }))
            }
            Err(CallError::Refused {
                status: 404 | 410, ..
            }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Checks the machine, and gives it a new identity in the cluster. Returns `None` after a dry run.
    async fn join(&self, token: &Token, former: Option<&Machine>) -> Result<Option<Joined>> {
        let address = own_address(token)?;
        let (servers, greeting) = Servers::of_token(token).await?;
        checks::clock(Some(greeting.time))?;
        let (mut machine, member) = Machine::new(
            address,
            token.servers.clone(),
            greeting.authority,
            greeting.defaults,
        )?;
        if machine.is_server() && token.ticket.kind == TokenKind::Agent {
            return Err(
                format!("{address} is a server. Use a token from `mesos token server`.").into(),
            );
        }
        self.options.equip(&mut machine)?;
        if former.is_none() {
            checks::nothing_foreign(&machine)?;
            checks::ports(&machine, &Service::of(&machine))?;
        }
        // The server connects back to this port. If it is taken, the former agent answers.
        let port = if machine.is_server() {
            protocol::PORT
        } else {
            AGENT_PORT
        };
        let listener = TcpListener::bind((address, port));
        let ticket = token.ticket.clone();
        servers
            .call::<()>(&Call::Check {
                ticket: ticket.clone(),
                address,
                ports: vec![port],
            })
            .await?;
        drop(listener);
        if self.options.dry_run {
            install::show(&machine);
            return Ok(None);
        }
        match former {
            Some(former) if former.is_server() => follow::step_down(former, &machine)?,
            Some(former) => retire(former, address, &servers).await?,
            None => {}
        }
        let (secret, key) = (machine.secret.clone(), member.key);
        let Welcome { grant, cluster } = servers
            .call(&Call::Join {
                ticket,
                address,
                secret,
                key,
            })
            .await?;
        machine.servers.clone_from(&grant.servers);
        cluster.iter().try_for_each(follow::set_former_data_aside)?;
        cluster.as_ref().map(store::save_cluster).transpose()?;
        // A former certificate is for another key.
        crate::files::remove(&config::kept("certificate.pem"))?;
        store::save_machine(&machine)?;
        Ok(Some(Joined {
            machine,
            grant,
            cluster,
        }))
    }
}

/// Returns the address that this machine has in the token's cluster.
fn own_address(token: &Token) -> Result<Ipv4Addr> {
    if token.ticket.kind == TokenKind::Server {
        let advice = |it| format!("{it} For an agent, use a token from `mesos token agent`.");
        return Ok(checks::own_server(&token.servers).map_err(advice)?);
    }
    checks::route_to(*token.servers.first().ok_or("The token names no server.")?)
}

/// Ends the former identity of an agent that joins anew at `address`. Its volumes stay.
async fn retire(former: &Machine, address: Ipv4Addr, servers: &Servers) -> Result<()> {
    let known = servers
        .call::<Grant>(&Call::refresh(former.proof(), false))
        .await;
    // It has joined after the backup from which the servers were restored. Its tasks still count.
    if former.address == address && matches!(known, Err(CallError::Refused { status: 404, .. })) {
        return Ok(());
    }
    say(&format!(
        "Ending the tasks that this machine still has as {}. Its volumes stay.",
        former.address
    ));
    if has_systemd() {
        systemctl("stop", &[Service::Agent, Service::Membership])?;
    }
    end_tasks()?;
    if former.address != address {
        // It may have been removed already.
        let _ = servers
            .call::<()>(&Call::Leave {
                machine: former.proof(),
            })
            .await;
    }
    Ok(())
}

/// Kills the tasks of the machine's agent, which must have stopped, and makes it forget its ID.
pub(super) fn end_tasks() -> Result<()> {
    // The wrapper of the packages adds the settings in /etc/default, and the cgroup.
    let wrapper = program("mesos-init-wrapper");
    let (agent, argument) = match has_systemd() {
        true => (wrapper, "agent"),
        false => (program("mesos-agent"), "--config_dir=/etc/mesos-agent"),
    };
    run(Command::new(agent).args([argument, "--recover=cleanup"]))
}
