//! The steps that `init` and `join` share: checking a machine, writing its files, and starting its daemons.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use clap::Args;
use client::http_client::{Authorization, Client, Endpoint};
use client::settings::{Settings, masters};
use http::Method;
use runtime::Node;
use tokio::time::{Instant, sleep};

use super::{attributes, data_dir, login, origin, say};
use crate::api::Servers;
use crate::cluster::Cluster;
use crate::config::{self, LOCAL_LOGIN, WORK_DIR};
use crate::files::File;
use crate::machine::Machine;
use crate::protocol::Grant;
use crate::roster::{ADMIN, SCHEDULER};
use crate::services::{AGENT_PORT, Service, has_systemd, systemctl};
use crate::store::FOLDER;
use crate::{Result, Secret, checks, list, store, upgrade, zookeeper};

/// Maximum time for a machine's daemons to work.
const START_TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The flags of `init` and `join`.
#[derive(Debug, Args)]
pub(super) struct Options {
    /// The name of this machine in lists and commands. It need not resolve. By default, its host name.
    #[arg(long, value_parser = extensions::machine_names::parse)]
    name: Option<String>,
    /// Attributes for the constraints of services, such as `rack:r1`. Repeat the flag, or separate them by `;`.
    #[arg(long, value_name = "NAME:VALUE", value_parser = attributes::parse)]
    attributes: Vec<String>,
    /// The folder for the state, the sandboxes and the volumes. It is mounted at /var/lib/mesos.
    #[arg(long, value_name = "FOLDER", value_parser = data_dir::parse)]
    data_dir: Option<PathBuf>,
    /// Runs no tasks on this server.
    #[arg(long)]
    pub(super) no_agent: bool,
    /// The folder of an unpacked release of ZooKeeper, to use in place of the system's.
    #[arg(long, value_name = "FOLDER")]
    pub(super) zookeeper: Option<PathBuf>,
    /// Makes all checks and shows the files, but changes nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
}

impl Options {
    /// Chooses the daemons of a machine that is new to its cluster, and checks that it can run them.
    pub(super) fn equip(&self, machine: &mut Machine) -> Result<()> {
        if self.no_agent && !machine.is_server() {
            return Err("--no-agent is for servers. This machine would run nothing.".into());
        }
        if machine.is_server() {
            // It will get the administrator's login.
            Settings::load().map_err(|it| format!("{it}. Repair or remove that file."))?;
        }
        machine.runs_agent &= !self.no_agent;
        if machine.runs_agent {
            checks::isolation()?;
            if let Some(warning) = checks::bridge_programs() {
                super::say(&warning);
            }
        }
        machine.name = self.name.clone().or(machine.name.take());
        self.check_settings(machine)?;
        self.find_zookeeper(machine)
    }

    /// Checks the flags that [`Self::apply`] carries out.
    pub(super) fn check_settings(&self, machine: &Machine) -> Result<()> {
        if let Some(file) = attributes::file(&self.attributes) {
            if !machine.runs_agent {
                return Err("--attributes has no use on a server without an agent.".into());
            }
            attributes::check(&file)?;
        }
        (self.data_dir.iter()).try_for_each(|it| data_dir::check(it, machine))
    }

    /// Gives a stored machine its data folder, name and attributes, before [`write`]. Returns whether running daemons
    /// must restart for them.
    pub(super) fn apply(&self, machine: &mut Machine) -> Result<bool> {
        (self.data_dir.iter()).try_for_each(|it| data_dir::mount(it, machine))?;
        origin::record_hardware(machine)?;
        let is_renamed = self.name.is_some() && self.name != machine.name;
        if is_renamed {
            machine.name.clone_from(&self.name);
            store::save_machine(machine)?;
        }
        let written = attributes::file(&self.attributes).map(|it| it.write());
        Ok(written.transpose()? == Some(true) || is_renamed)
    }

    /// Prints what [`Self::apply`] would write, before [`show`].
    pub(super) fn show(&self) {
        if let Some(folder) = &self.data_dir {
            say(&format!("{WORK_DIR}: a mount of {}", folder.display()));
        }
        if let Some(file) = attributes::file(&self.attributes) {
            say(&format!(
                "{}: {}",
                file.path.display(),
                self.attributes.join(";")
            ));
        }
    }

    pub(super) fn find_zookeeper(&self, machine: &mut Machine) -> Result<()> {
        if machine.is_server() && machine.servers.len() > 1 {
            machine.zookeeper = Some(zookeeper::find(self.zookeeper.as_deref())?);
        } else if self.zookeeper.is_some() {
            return Err(
                "--zookeeper has no use here: only a cluster of several servers runs it, on those."
                    .into(),
            );
        }
        Ok(())
    }

    /// Refuses flags that would change a machine that is set up already.
    pub(super) fn check_unchanged(&self, machine: &Machine) -> Result<()> {
        if machine.is_server() && !origin::has_address(machine.address) {
            return Err(format!(
                "This machine has the files of the server {}, but not its address. Give it that address again, unless \
                 it is a copy of that server's disk. On a copy, `mesos leave` says how to remove the keys.",
                machine.address
            )
            .into());
        }
        self.check_settings(machine)?;
        if self.no_agent && machine.runs_agent {
            return Err("This server has an agent already. `mesos drain` empties it.".into());
        }
        if self.zookeeper.is_some()
            && machine.zookeeper != Some(zookeeper::find(self.zookeeper.as_deref())?)
        {
            let folder = zookeeper::FOLDER;
            return Err(format!("This machine is set up already. To use another ZooKeeper, change {folder}/environment.").into());
        }
        Ok(())
    }
}

/// Prints the files and daemons that a machine would get.
pub(super) fn show(machine: &Machine) {
    let mut files = config::recommended(machine);
    files.retain(|it| !it.path.exists());
    files.extend(config::addresses(machine));
    files.push(config::masters_file(machine));
    files.retain(|it| !it.is_written());
    files.sort_by(|a, b| a.path.cmp(&b.path));
    for file in files {
        match file.content.lines().collect::<Vec<_>>()[..] {
            [] => say(&format!("{}: empty", file.path.display())),
            [line] => say(&format!("{}: {line}", file.path.display())),
            ref lines => say(&format!(
                "{}:\n    {}",
                file.path.display(),
                lines.join("\n    ")
            )),
        }
    }
    let daemons = list(Service::of(machine).into_iter().map(Service::name));
    say(&format!(
        "{FOLDER}: keys, certificates and logins\n\nThis machine is ready to run {daemons}. Nothing was changed."
    ));
}

/// Writes all files of a stored machine. Returns whether running daemons must restart for them.
pub(super) fn write(machine: &Machine, grant: &Grant, cluster: Option<&Cluster>) -> Result<bool> {
    config::state_marker(machine).write()?;
    if machine.zookeeper.is_some() {
        zookeeper::prepare(machine)?;
    }
    for file in config::credentials(machine, grant, cluster) {
        file.write()?;
    }
    let mut files = config::recommended(machine);
    files.push(File::secret(
        config::kept("executor_key"),
        Secret::random().expose(),
    ));
    files.retain(|it| !it.path.exists() && !upgrade::is_left_to_operator(&it.path));
    files.extend(config::addresses(machine));
    files.push(config::masters_file(machine));
    let changes = files
        .iter()
        .map(|it| it.write())
        .collect::<Result<Vec<_>>>()?;
    let upgrades = upgrade::apply(machine)?;
    upgrades.iter().for_each(|change| say(change));
    if let Some(cluster) = cluster {
        let admin = cluster
            .roster
            .login(ADMIN)
            .ok_or("The cluster has no administrator.")?;
        login::remember(
            None,
            &machine.servers,
            &machine.authority,
            ADMIN,
            &admin.secret,
        )?;
    }
    Ok(changes.contains(&true) || !upgrades.is_empty() || grant.certificate.is_some())
}

/// Starts the daemons of a machine and waits until they work, or else prints their commands.
pub(super) async fn start(
    machine: &Machine,
    grant: &Grant,
    cluster: Option<&Cluster>,
    restarts: bool,
) -> Result<()> {
    let services = Service::of(machine);
    if !has_systemd() {
        say(
            "The files are written. There is no systemd with the package's units, so give these commands to your \
             supervisor.\nIt must run each in a shell as root, restart it whenever it ends, and leave the agent's tasks alone:\n",
        );
        for service in services {
            say(&format!("  {}", service.command()));
        }
        return Ok(());
    }
    say(&format!(
        "Starting {} …",
        list(services.iter().map(|it| it.name()))
    ));
    systemctl("enable", &services)?;
    for service in &services {
        let started = systemctl(if restarts { "restart" } else { "start" }, &[*service]);
        started.map_err(|error| format!("{error}\n{}", log_of(*service)))?;
    }
    let node = Servers::new(&machine.authority, &machine.servers)?
        .node()
        .clone();
    let deadline = Instant::now() + START_TIMEOUT;
    while let Some((service, reason)) = obstacle(machine, grant, cluster, &node).await {
        if Instant::now() > deadline {
            return Err(format!(
                "This machine has joined, but {reason}.\n{}",
                log_of(service)
            )
            .into());
        }
        sleep(POLL_INTERVAL).await;
    }
    let (role, address) = (machine.role.name(), machine.address);
    say(&format!("This machine works as the {role} {address}."));
    if !grant.has_majority {
        let (needed, all) = (machine.servers.len() / 2 + 1, machine.servers.len());
        say(&format!(
            "The cluster runs tasks once {needed} of its {all} servers have joined."
        ));
    }
    Ok(())
}

/// Returns the end of a daemon's log, with the way to go on.
fn log_of(service: Service) -> String {
    let mut journal = Command::new("journalctl");
    let output = journal
        .args(["--lines=10", "--output=cat", "--unit", service.name()])
        .output();
    let lines = output.map(|it| it.stdout).unwrap_or_default();
    format!(
        "The end of `journalctl -u {}`:\n{}Remove the cause, and run this command again.",
        service.name(),
        String::from_utf8_lossy(&lines)
    )
}

/// Returns the first daemon that doesn't work yet, with the reason.
async fn obstacle(
    machine: &Machine,
    grant: &Grant,
    cluster: Option<&Cluster>,
    node: &Node,
) -> Option<(Service, String)> {
    for service in Service::of(machine) {
        if let Some(port) = service.ports(machine).first()
            && !checks::accepts(machine.address, *port).await
        {
            return Some((
                service,
                format!("{} doesn't listen on its port {port}", service.name()),
            ));
        }
    }
    if !grant.has_majority {
        return None;
    }
    if let Some(admin) = cluster.and_then(|it| it.roster.login(ADMIN)) {
        let login = Authorization::basic(ADMIN, admin.secret.expose()).ok();
        let masters =
            client::cluster::Cluster::on(node.clone(), &masters(&[machine.address]), login);
        let Ok(all) = masters.frameworks().await else {
            let reason = "no master leads. Most servers must run, and reach each other's ZooKeeper";
            return Some((Service::Master, reason.to_owned()));
        };
        if !(all.frameworks.iter())
            .any(|it| it.connected && it.framework_info.principal() == SCHEDULER)
        {
            return Some((Service::Scheduler, "no scheduler has registered".to_owned()));
        }
    }
    let is_registered =
        !machine.runs_agent || agent_metric(machine, node, "slave/registered").await == Some(1.0);
    (!is_registered).then(|| {
        (
            Service::Agent,
            "its agent has not registered with a master".to_owned(),
        )
    })
}

/// Reads a metric of the machine's own agent. Returns `None` if that doesn't answer.
pub(super) async fn agent_metric(machine: &Machine, node: &Node, name: &str) -> Option<f64> {
    let login = Authorization::basic(LOCAL_LOGIN, machine.local_password().expose()).ok();
    let client = Client::new(node.clone(), login).with_timeout(Duration::from_secs(5));
    let endpoint = Endpoint::new(machine.address.to_string(), AGENT_PORT, "/metrics/snapshot");
    let response = client
        .request(Method::GET, &endpoint, Vec::new().into())
        .await
        .ok()?;
    let metrics: serde_json::Value = serde_json::from_slice(response.body()).ok()?;
    metrics.get(name)?.as_f64()
}
