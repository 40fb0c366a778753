//! `mesos join`.

use std::error::Error;
use std::net::Ipv4Addr;
use std::process::Command;
use std::time::Duration;

use clap::Args;
use scheduler_core::spec::units::parse_duration;
use tokio::time::{Instant, sleep};

use super::install::{self, Options};
use super::origin::{self, Origin};
use super::{follow, networks, ports, read_token, restore, say};
use crate::api::{CallError, Servers};
use crate::cluster::Cluster;
use crate::config::WORK_DIR;
use crate::machine::Machine;
use crate::protocol::{Call, Grant, JoinResponse, PublicKey};
use crate::services::{Service, has_systemd, program, run, systemctl};
use crate::token::{Token, TokenKind, fingerprint};
use crate::{Result, checks, config, files, list, now, store};
use membership::is_due;

/// Time between two attempts with `--wait`. A server takes 20 calls with a token in a minute from each address.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// The effects of `mesos leave`, for refusals that advise it.
const COST_OF_LEAVING: &str =
    "That ends its tasks, and takes its volumes away from their services.";

/// Adds this machine to a cluster, as a server or as an agent.
#[derive(Debug, Args)]
#[command(
    after_help = "Example: mesos join mesos1-agent-… --attributes=rack:r1 --wait\n\n\
    Running it again is harmless. It also brings an agent back after its removal, or with a new address."
)]
pub struct Join {
    /// A token from `mesos init` or `mesos tokens add`, or `-` to read it from the standard input.
    token: String,
    /// Keeps trying while the network, the clock or the servers are not ready: for 30 minutes, or as in `--wait=1h`.
    #[arg(long, value_name = "DURATION", num_args = 0..=1, require_equals = true, default_missing_value = "30mins",
        value_parser = parse_duration)]
    wait: Option<Duration>,
    /// Confirms that this disk has moved here from a machine that will not run again, and is no copy.
    #[arg(long)]
    moved: bool,
    /// Only warns about the ports of servers that this machine can't reach.
    #[arg(long)]
    ignore_closed_ports: bool,
    #[command(flatten)]
    options: Options,
}

/// A machine that belongs to its cluster, with all that its files need.
struct Joined {
    machine: Machine,
    grant: Grant,
    cluster: Option<Cluster>,
}

/// A machine that has passed all checks. Nothing has been changed yet.
enum Checked {
    /// It keeps its identity.
    Member(Box<Joined>),
    /// It joins with this new key.
    New(Box<Machine>, PublicKey, Servers),
}

/// A failed check that may pass once the machine has finished booting, or the servers have.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct NotReady(String);

fn not_ready(error: impl ToString) -> NotReady {
    NotReady(error.to_string())
}

/// Returns whether waiting may help. It doesn't for a wrong or expired token.
fn is_temporary(error: &(dyn Error + 'static)) -> bool {
    match error.downcast_ref() {
        Some(CallError::Unreachable(_)) => true,
        // With 409, the server can't connect back.
        Some(CallError::Refused { status, .. }) => matches!(status, 409 | 429 | 500..),
        None => error.is::<NotReady>(),
    }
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
        let checked = self.check_until_ready(&token, former.as_ref()).await?;
        if self.options.dry_run {
            self.options.show();
            install::show(match &checked {
                Checked::Member(joined) => &joined.machine,
                Checked::New(machine, ..) => machine,
            });
            return Ok(());
        }
        let Joined {
            mut machine,
            grant,
            cluster,
        } = match checked {
            Checked::Member(joined) => *joined,
            Checked::New(mut machine, key, servers) => {
                match &former {
                    Some(former) if former.is_server() => follow::step_down(former, &machine)?,
                    Some(former) => retire(former, machine.address, &servers).await?,
                    None => {}
                }
                // The data folder must be in place before anything looks into it.
                self.options.apply(&mut machine)?;
                enrol(*machine, key, &token, &servers).await?
            }
        };
        // An agent may have followed its cluster to other servers.
        store::save_machine(&machine)?;
        let has_new_settings = self.options.apply(&mut machine)?;
        files::remove(&origin::copy_marker())?;
        let restarts = install::write(&machine, &grant, cluster.as_ref())? || has_new_settings;
        install::start(&machine, &grant, cluster.as_ref(), restarts).await?;
        say(if machine.is_server() {
            "`mesos machines` lists the cluster's machines, and `mesos doctor` checks them."
        } else {
            "`mesos agents` lists it, on a server or after `mesos login`."
        });
        Ok(())
    }

    /// Makes all checks, and repeats them for the time of `--wait`.
    async fn check_until_ready(&self, token: &Token, former: Option<&Machine>) -> Result<Checked> {
        let (start, mut shown) = (Instant::now(), String::new());
        loop {
            let error = match self.check(token, former).await {
                Err(error) if is_temporary(&*error) => error.to_string(),
                result => return result,
            };
            match self.wait {
                None => {
                    return Err(format!("{error}\nWith --wait, this command keeps trying.").into());
                }
                Some(limit) if start.elapsed() >= limit => {
                    return Err(format!(
                        "{error}\nThe time of --wait is over. Nothing was changed."
                    )
                    .into());
                }
                Some(_) if error == shown => {}
                Some(_) => say(&format!("Waiting. {error}")),
            }
            shown = error;
            sleep(RETRY_DELAY).await;
        }
    }

    async fn check(&self, token: &Token, former: Option<&Machine>) -> Result<Checked> {
        if let Some(former) = former
            && !follow::is_former_server(former, token, &self.options).await?
            && let Some(joined) = self.continued(former, token).await?
        {
            return Ok(Checked::Member(joined.into()));
        }
        self.check_new(token, former).await
    }

    /// Continues on a machine that has joined before. Returns `None` if it must join anew.
    async fn continued(&self, machine: &Machine, token: &Token) -> Result<Option<Joined>> {
        let (role, servers) = (machine.role.name(), list(&machine.servers));
        if fingerprint(&machine.authority) != token.authority {
            return Err(format!("This machine belongs to another cluster, that of {servers}. Run `mesos leave` first. {COST_OF_LEAVING}").into());
        }
        if token.ticket.kind.name() != role {
            return Err(format!("This machine has joined with the role '{role}'. For another role, run `mesos leave` first. {COST_OF_LEAVING}").into());
        }
        self.options.check_unchanged(machine)?;
        let mut machine = machine.clone();
        if machine.is_server() {
            restore::check_not_interrupted()?;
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

    /// Checks a machine that needs a new identity in the cluster.
    async fn check_new(&self, token: &Token, former: Option<&Machine>) -> Result<Checked> {
        let address = own_address(token)?;
        let (servers, info) = Servers::of_token(token).await?;
        checks::clock(Some(info.time)).map_err(not_ready)?;
        let (mut machine, member) = Machine::new(
            address,
            token.servers.clone(),
            info.authority,
            info.defaults,
        )?;
        if machine.is_server() && token.ticket.kind == TokenKind::Agent {
            return Err(format!(
                "{address} is a server. Use a token from `mesos tokens add server`."
            )
            .into());
        }
        self.check_origin(former).await?;
        machine.subnet = info.subnet;
        machine.name = former.and_then(|it| it.name.clone());
        machine.runs_agent = !machine.is_server() || former.is_none_or(|it| it.runs_agent);
        self.options.equip(&mut machine)?;
        if former.is_none() {
            checks::nothing_foreign(&machine)?;
            checks::ports(&machine, &Service::of(&machine))?;
        }
        let findings = ports::outbound(&machine).await;
        ports::inbound(&machine, &token.ticket, &servers, &findings.answering).await?;
        if let Some(error) = findings.error().filter(|_| !self.ignore_closed_ports) {
            return Err(NotReady(error).into());
        }
        let closed = [findings.blocked, findings.doubtful].concat();
        if !closed.is_empty() {
            say(&format!(
                "Warning: this machine can't connect to {}. Unless that is down, open the firewalls for it.",
                list(closed)
            ));
        }
        networks::warn_of_collision(&machine);
        networks::warn_of_closed_tunnels(&machine, &findings.answering).await;
        Ok(Checked::New(machine.into(), member.key, servers))
    }

    /// Refuses a copy of another machine's disk.
    async fn check_origin(&self, former: Option<&Machine>) -> Result<()> {
        let if_moved = "If the disk has moved here for good, add --moved.";
        let Some(former) = former else {
            if origin::copy_marker().exists() && !self.moved {
                return Err(format!(
                    "{WORK_DIR} was copied from another machine, whose services could start from these older \
                     volumes. Empty that folder. {if_moved}"
                )
                .into());
            }
            return Ok(());
        };
        let address = former.address;
        let if_copy = format!(
            "To add a copy as a new machine, run `mesos leave` here, which doesn't affect {address}. Then empty \
             {WORK_DIR}, which deletes the copied volumes, and join again."
        );
        let error = match origin::find(former).await? {
            Origin::Copy => {
                format!("This machine is a copy of {address}, which still runs. {if_copy}")
            }
            Origin::Doubtful if !self.moved => format!(
                "This machine has the key and the volumes of {address}, and may be a copy of it. {if_copy}\n\
                 {if_moved} That locks {address} out, and its services start from the volumes here."
            ),
            Origin::Doubtful | Origin::Original => return Ok(()),
        };
        Err(error.into())
    }
}

/// Adds a checked machine to the roster, and stores its identity.
async fn enrol(
    mut machine: Machine,
    key: PublicKey,
    token: &Token,
    servers: &Servers,
) -> Result<Joined> {
    let call = Call::Join {
        ticket: token.ticket.clone(),
        address: machine.address,
        secret: machine.secret.clone(),
        key,
    };
    let JoinResponse { grant, cluster } = servers.call(&call).await?;
    machine.servers.clone_from(&grant.servers);
    cluster.iter().try_for_each(follow::set_former_data_aside)?;
    cluster.as_ref().map(store::save_cluster).transpose()?;
    // A former certificate is for another key.
    files::remove(&config::kept("certificate.pem"))?;
    store::save_machine(&machine)?;
    restore::forget()?;
    Ok(Joined {
        machine,
        grant,
        cluster,
    })
}

/// Returns the address that this machine has in the token's cluster.
fn own_address(token: &Token) -> Result<Ipv4Addr> {
    if token.ticket.kind == TokenKind::Server {
        let advice = |it| {
            NotReady(format!(
                "{it} For an agent, use a token from `mesos tokens add agent`."
            ))
        };
        return Ok(checks::own_server(&token.servers).map_err(advice)?);
    }
    let first = token.servers.first().ok_or("The token names no server.")?;
    Ok(checks::route_to(*first).map_err(not_ready)?)
}

/// Ends the former identity of an agent that joins anew at `address`. Its volumes stay.
async fn retire(former: &Machine, address: Ipv4Addr, servers: &Servers) -> Result<()> {
    let known = servers
        .call::<Grant>(&Call::refresh(former.proof(), false))
        .await;
    // The agent joined after the backup, so the restored servers don't know it. It keeps its tasks.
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
