//! `mesos leave`.

use std::path::Path;
use std::time::Duration;

use clap::Args;
use client::settings::Settings;
use tokio::time::{sleep, timeout};

use super::install::agent_metric;
use super::join::end_tasks;
use super::origin::{self, Origin};
use super::say;
use crate::api::{CallError, Servers};
use crate::config::{self, PACKAGED_ZK, WORK_DIR, ZK_FILE};
use crate::files::{self, File};
use crate::machine::Machine;
use crate::protocol::Call;
use crate::services::{Service, has_systemd, systemctl};
use crate::store::FOLDER;
use crate::{Result, checks, store, upgrade, zookeeper};

/// Maximum time for the agent to end its tasks and to tell the master.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Takes this machine out of its cluster. Its volumes and its state stay.
#[derive(Debug, Args)]
#[command(
    after_help = "Example: mesos drain 10.0.0.4 on your computer, then mesos leave on that machine"
)]
pub struct Leave {
    /// Also leaves if that kills tasks, or if this machine is a server.
    #[arg(long)]
    force: bool,
}

impl Leave {
    /// Runs the command.
    ///
    /// # Errors
    ///
    /// If leaving needs `--force`, or a daemon can't be stopped.
    pub async fn run(&self) -> Result<()> {
        checks::is_root("leave")?;
        let Some(machine) = store::load_machine()? else {
            say("This machine belongs to no cluster from `mesos init`.");
            return Ok(());
        };
        let servers = Servers::new(&machine.authority, &machine.other_servers())?;
        if !self.force {
            check_harmless(&machine, &servers).await?;
        }
        let origin = origin::find(&machine).await?;
        stop(&machine).await?;
        if origin != Origin::Original {
            return leave_as_copy(&machine);
        }
        match servers
            .call::<()>(&Call::Leave {
                machine: machine.proof(),
            })
            .await
        {
            // These refusals mean that it was removed before.
            Ok(())
            | Err(CallError::Refused {
                status: 404 | 410, ..
            }) => {}
            Err(_) if machine.is_server() => {}
            Err(error) => say(&format!(
                "{error}\nSo the cluster still lists this machine. Run `mesos machines remove {}` there.",
                machine.address
            )),
        }
        remove_files(&machine)?;
        say(&format!(
            "This machine has left its cluster. Its volumes and its state are still in {WORK_DIR}."
        ));
        Ok(())
    }
}

/// Removes the files of a copy. The servers must not hear of it, because they would remove the original.
fn leave_as_copy(machine: &Machine) -> Result<()> {
    let address = machine.address;
    File::public(origin::copy_marker(), address.to_string()).write()?;
    remove_files(machine)?;
    say(&format!(
        "This machine no longer has the keys of {address}, which stays in its cluster. The copied volumes and state \
         are still in {WORK_DIR}."
    ));
    Ok(())
}

/// Refuses to leave if that has a cost, and names it.
async fn check_harmless(machine: &Machine, servers: &Servers) -> Result<()> {
    if machine.is_server() {
        let cost = if machine.servers.len() == 1 {
            "the only server. Leaving ends the cluster: it kills the tasks here, and deletes the keys, without which no \
             agent can return and no secret can be read"
        } else {
            "a server. Leaving kills its tasks, and deletes its copy of the keys. The cluster has one server less until \
             a machine joins with this address, and stops without most of them"
        };
        let address = machine.address;
        let if_copy = if origin::has_address(address) {
            String::new()
        } else {
            format!(" If this machine is a copy of {address}, leaving affects only the copy.")
        };
        return Err(format!(
            "This machine is {cost}.{if_copy} Run `mesos backup`, and add --force."
        )
        .into());
    }
    // The agent at that address is another machine's.
    if !origin::has_address(machine.address) {
        return Ok(());
    }
    match agent_metric(machine, servers.node(), "slave/tasks_running").await {
        Some(count) if count > 0.0 => Err(format!(
            "Tasks run here: {count}. Move them with `mesos drain {}`, or add --force to kill them. Services with volumes here then wait until this machine joins again.",
            machine.address
        )
        .into()),
        _ => Ok(()),
    }
}

/// Ends the machine's tasks and daemons.
async fn stop(machine: &Machine) -> Result<()> {
    let services = Service::of(machine);
    if has_systemd() {
        // The master then knows that the tasks have ended, so their replacements wait for nothing.
        if machine.runs_agent
            && systemctl("kill --kill-who=main --signal=SIGUSR1", &[Service::Agent]).is_ok()
        {
            let ended = async {
                while systemctl("is-active", &[Service::Agent]).is_ok() {
                    sleep(POLL_INTERVAL).await;
                }
            };
            // An agent without a master is stopped in the next step.
            let _ = timeout(SHUTDOWN_TIMEOUT, ended).await;
        }
        systemctl("disable --now", &services)?;
    } else if origin::has_address(machine.address) {
        for service in services {
            if let Some(port) = service.ports(machine).first()
                && checks::accepts(machine.address, *port).await
            {
                return Err(format!(
                    "{} still runs. Stop all daemons of Mesos on this machine first.",
                    service.name()
                )
                .into());
            }
        }
    }
    // An interrupted run has ended the tasks before it removed the first file, which is that of the variables.
    let is_configured = Path::new(config::ENVIRONMENT).exists()
        && config::addresses(machine).iter().all(|it| it.path.exists());
    match machine.runs_agent && is_configured {
        true => end_tasks(),
        false => Ok(()),
    }
}

/// Removes the keys, and the configuration that `init` or `join` has written. Changed files are kept as copies.
fn remove_files(machine: &Machine) -> Result<()> {
    for file in config::recommended(machine)
        .into_iter()
        .chain(config::addresses(machine))
    {
        if file.path.exists() && !file.is_written() && file.path != Path::new(ZK_FILE) {
            let copy = file.path.with_added_extension("old");
            std::fs::rename(&file.path, &copy)?;
            say(&format!(
                "You have changed {}. It is now {}.",
                file.path.display(),
                copy.display()
            ));
        }
        files::remove(&file.path)?;
        files::remove(&upgrade::conflict_file(&file.path))?;
    }
    File::public(ZK_FILE, PACKAGED_ZK).write()?;
    for name in ["keystore.pem", "truststore.pem"] {
        files::remove(&Path::new(zookeeper::FOLDER).join(name))?;
    }
    if machine.is_server() {
        let mut settings = Settings::load()?;
        settings
            .clusters
            .retain(|_, it| it.authority != machine.authority);
        settings
            .current
            .take_if(|it| !settings.clusters.contains_key(it));
        settings.save()?;
    }
    files::remove(Path::new(FOLDER))
}
