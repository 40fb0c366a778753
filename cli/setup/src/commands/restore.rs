//! `mesos init --restore`: makes this machine the first server of the cluster in a backup.
//!
//! This one path moves a cluster, changes its number of servers, takes it back to an earlier time, and rehearses all that.
//!
//! 1. The backup, this machine and the former servers are checked. Nothing changes before that is done.
//! 2. A [`Record`] is stored. Until it says that the restore is done, each `mesos init` begins the restore anew.
//! 3. A machine that is a server already [steps down](follow::step_down). It keeps its key, and so its tasks.
//! 4. The keys, the roster, the registry, the state and the uploads are written. No daemon may start before that.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use client::settings::MASTER_PORT;
use futures_util::future::join_all;
use scheduler::server::store::{Export as StateExport, Keys};
use scheduler::server::uploads;
use serde::{Deserialize, Serialize};

use super::backup::archive::Contents;
use super::init::{first_server, only_own_address, own_server};
use super::install::{self, Options};
use super::state::{self, LoneZooKeeper};
use super::{backup, follow, say};
use crate::authority::Member;
use crate::cluster::Cluster;
use crate::config::{self, SCHEDULER_DIR};
use crate::files::{self, File};
use crate::machine::Machine;
use crate::services::{AGENT_PORT, Service, has_systemd, systemctl};
use crate::{Result, checks, list, now, protocol, store};

const RECORD_FILE: &str = "restore.json";
/// Version of [`Record`].
const VERSION: u32 = 1;

/// The cost of `mesos leave --force` on a server, for each refusal that advises it.
pub(super) const LEAVE_SERVER: &str = "`mesos leave --force` frees this machine, but kills its tasks and deletes its \
    copy of the cluster's keys. Run `mesos backup` first.";

/// The operator's request.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Restore {
    pub(super) backup: PathBuf,
    /// The new servers. Empty for the default.
    pub(super) servers: Vec<Ipv4Addr>,
    pub(super) is_rehearsal: bool,
    /// Whether the present servers may go back to the backup.
    pub(super) force: bool,
    /// Whether the backup was made after the only server had stopped, so that no later state exists.
    #[serde(default)]
    pub(super) is_final: bool,
}

/// The last restore on this machine.
#[derive(Serialize, Deserialize)]
struct Record {
    version: u32,
    restore: Restore,
    /// The hash of the backup.
    digest: String,
    is_done: bool,
}

impl Record {
    fn load() -> Result<Option<Self>> {
        store::read(&config::kept(RECORD_FILE), VERSION)
    }

    fn save(&self) -> Result<()> {
        let text = serde_json::to_string_pretty(self)?;
        File::secret(config::kept(RECORD_FILE), text)
            .write()
            .map(drop)
    }
}

/// Returns the restore that has begun on this machine, and has not ended.
pub(super) fn interrupted() -> Result<Option<Restore>> {
    Ok(Record::load()?
        .filter(|it| !it.is_done)
        .map(|it| it.restore))
}

/// Fails while this machine has only a part of a backup's data.
pub(super) fn check_not_interrupted() -> Result<()> {
    match interrupted()? {
        Some(_) => Err("A restore on this machine has not ended. `mesos init` finishes it.".into()),
        None => Ok(()),
    }
}

/// Forgets the last restore, since the machine joins a cluster that runs.
pub(super) fn forget() -> Result<()> {
    files::remove(&config::kept(RECORD_FILE))
}

/// Turns a single server into the first of several, by a backup and its restore.
pub(super) async fn grow(
    server: Machine,
    servers: &[Ipv4Addr],
    options: &Options,
) -> Result<(Machine, Cluster)> {
    let cluster = store::load_cluster()?;
    let is_agent =
        |it: &&Ipv4Addr| **it != server.address && cluster.roster.machine(**it).is_some();
    if let Some(agent) = servers.iter().find(is_agent) {
        return Err(agent_as_server(*agent).into());
    }
    let (next, _) = plan_first_server(Some(&server), &cluster, servers, options)?;
    check_others_are_stopped(&next, &cluster).await?;
    if options.dry_run {
        return Ok((next, cluster));
    }
    say(
        "Moving the state to ZooKeeper. Tasks go on, but nothing new starts until most servers have joined.",
    );
    follow::stop_server(&server)?;
    let saved = backup::save_as(&server, "before-growth.tar.gz").await;
    if saved.is_err() && has_systemd() {
        systemctl("enable --now", &Service::of(&server))?;
    }
    let restore = Restore {
        backup: saved.map_err(|it| format!("{it}\nThe cluster still has its one server."))?,
        servers: servers.to_vec(),
        is_rehearsal: false,
        force: false,
        is_final: true,
    };
    restore.run(Some(server), options).await
}

impl Restore {
    /// Writes all files and data. `present` is this machine, if it is a server.
    pub(super) async fn run(
        mut self,
        present: Option<Machine>,
        options: &Options,
    ) -> Result<(Machine, Cluster)> {
        let contents = Contents::open(&self.backup)?;
        let (digest, last) = (contents.digest()?, Record::load()?);
        let is_repeated = (last.as_ref())
            .is_some_and(|it| it.digest == digest && it.restore.is_rehearsal == self.is_rehearsal);
        let is_interrupted = last.is_some_and(|it| !it.is_done);
        self.servers = self.choose_servers(present.as_ref(), &contents.cluster)?;

        let mut cluster = contents.cluster.clone();
        if let Some(present) = &present {
            let keeps_servers = is_same_set(&self.servers, &present.servers);
            if is_repeated && keeps_servers && !is_interrupted && !self.force {
                say("This backup is restored already. --force restores it again.");
                options.check_unchanged(present)?;
                return Ok((present.clone(), store::load_cluster()?));
            }
            if !(self.is_rehearsal && is_repeated) {
                self.check_may_replace(present, &cluster, keeps_servers && !is_interrupted)?;
                keep_later_changes(&mut cluster);
            }
        }
        if is_interrupted && !options.dry_run {
            LoneZooKeeper::stop_leftover().await;
        }
        let former_keys = cluster.authority.secrets_key();
        if self.is_rehearsal {
            cluster = cluster.into_rehearsal(now())?;
        }
        let (mut machine, member) =
            plan_first_server(present.as_ref(), &cluster, &self.servers, options)?;
        if !self.is_rehearsal {
            check_others_are_stopped(&machine, &cluster).await?;
        }
        cluster.restore(&machine.servers, machine.address, member, now())?;
        let keys = cluster.authority.secrets_key();
        let keys = Keys::new(Some(keys.expose()), Some(former_keys.expose()));
        say(&format!("The backup has {}.", contents.summary()));
        if options.dry_run {
            return Ok((machine, cluster));
        }

        self.backup = std::path::absolute(&self.backup)?;
        let record = Record {
            version: VERSION,
            restore: self.clone(),
            digest,
            is_done: false,
        };
        // Disabled daemons can't start on half of the data after a reboot.
        present.iter().try_for_each(follow::stop_server)?;
        record.save()?;
        // The data folder must be in place before the data is written.
        options.apply(&mut machine)?;
        let written = self.write(present.as_ref(), &machine, &cluster, contents, &keys);
        written.await.map_err(|error| {
            format!(
                "{error}\nThe restore has not ended. Remove the cause, and run `mesos init` again."
            )
        })?;
        let is_done = true;
        Record { is_done, ..record }.save()?;
        self.say_consequences();
        Ok((machine, cluster))
    }

    /// Returns the new servers. By default they are the former ones, or only this machine if it is none of those.
    fn choose_servers(&self, present: Option<&Machine>, saved: &Cluster) -> Result<Vec<Ipv4Addr>> {
        let former = present.map_or(saved.roster.servers(), |it| &it.servers);
        if !self.servers.is_empty() {
            Ok(self.servers.clone())
        } else if checks::own_server(former).is_ok() {
            Ok(former.to_vec())
        } else {
            only_own_address()
        }
    }

    /// Checks that a backup may take the place of a server's own data.
    fn check_may_replace(
        &self,
        server: &Machine,
        saved: &Cluster,
        only_goes_back: bool,
    ) -> Result<()> {
        let belongs = format!(
            "This machine is a server of the cluster of {}",
            list(&server.servers)
        );
        if self.is_rehearsal {
            return Err(
                format!("{belongs}. Rehearse on a machine that belongs to no cluster.").into(),
            );
        }
        if saved.authority.certificate != server.authority {
            let advice = format!("Restore it on another machine. {LEAVE_SERVER}");
            return Err(
                format!("{belongs}, and the backup is from another cluster. {advice}").into(),
            );
        }
        if only_goes_back && !self.force {
            return Err(format!(
                "{belongs} already. With --force, its services, jobs, secrets and quota go back to the time of the \
                 backup. To change the servers, add --servers."
            )
            .into());
        }
        Ok(())
    }

    async fn write(
        &self,
        present: Option<&Machine>,
        machine: &Machine,
        cluster: &Cluster,
        mut contents: Contents,
        keys: &Keys,
    ) -> Result<()> {
        if let Some(present) = present {
            follow::step_down(present, machine)?;
        }
        store::save_cluster(cluster)?;
        store::save_machine(machine)?;
        follow::set_former_data_aside(cluster)?;
        install::write(
            machine,
            &cluster.grant_to(machine, Some(now()))?,
            Some(cluster),
        )?;

        let (mut registry, mut export) = (contents.registry.take(), contents.state.take());
        if !self.is_final {
            registry = registry.map(master::registrar::Export::for_restore);
            let revived = export.as_ref().filter(|_| !self.is_rehearsal);
            if let Some(text) = revived.and_then(StateExport::revived_batches) {
                say(&text);
            }
        }
        if self.is_rehearsal {
            export = export.map(StateExport::for_rehearsal).transpose()?;
            // Otherwise the master would try the ports of the original's agents.
            for export in registry.iter_mut() {
                (export.registry.slaves, export.registry.unreachable) = (None, None);
            }
        }
        let prepare = if self.is_final {
            StateExport::for_move
        } else {
            StateExport::for_restore
        };
        let (export, state) = export
            .map(|export| prepare(export, keys))
            .transpose()?
            .unzip();
        if registry.is_none() {
            say(
                "The backup has no registry.json, so the cluster begins without its quota, weights and drains.",
            );
        }
        match &state {
            Some(state) => {
                let failures =
                    uploads::backup::copy(state, &contents.folder, Path::new(SCHEDULER_DIR));
                let mut failures = failures.into_iter();
                if let Some((upload, error)) =
                    failures.find(|it| it.1.kind() != std::io::ErrorKind::NotFound)
                {
                    return Err(format!("Can't copy the upload {upload}: {error}").into());
                }
                contents.missing_uploads().iter().for_each(|it| say(it));
            }
            None => say(
                "The backup has no state.json, so the cluster begins without its services and jobs.",
            ),
        }
        state::write(machine, registry, export).await?;
        // The agent needs the new list of masters. Its tasks go on.
        if has_systemd() {
            systemctl("stop", &[Service::Agent])?;
        }
        Ok(())
    }

    fn say_consequences(&self) {
        let servers = self.servers.iter().map(ToString::to_string);
        let servers = servers.collect::<Vec<_>>().join(",");
        if self.is_rehearsal {
            say(
                "This rehearsal has its own keys and logins, and knows none of the original's machines. Its services are \
                 scaled to 0 and its jobs are disabled.\nWhat you start with `mesos scale` or `mesos trigger` has the real \
                 secrets, and can reach outside systems.",
            );
        } else {
            say(&format!(
                "Agents and former servers follow with `mesos join` and a token from below, and keep their tasks and \
                 volumes. An agent that knows one of the new servers follows by itself.\n\
                 People follow with `mesos login --servers={servers}`, and with a new --via if they use one.\n\
                 If the addresses have changed, scaling groups need new tokens, and frameworks `mesos logins add-framework`."
            ));
            if !self.is_final {
                say(
                    "`mesos state unknown` lists tasks, volumes and batches that are newer than the backup.",
                );
            }
        }
    }
}

/// Returns whether two lists have the same servers in any order.
pub(super) fn is_same_set(one: &[Ipv4Addr], other: &[Ipv4Addr]) -> bool {
    BTreeSet::from_iter(one) == BTreeSet::from_iter(other)
}

/// Adds this server's roster to that of a backup, so that nothing revoked returns and later machines stay.
fn keep_later_changes(cluster: &mut Cluster) {
    match store::load_cluster() {
        Ok(own) => drop(cluster.merge(own.roster)),
        Err(error) => say(&format!(
            "{error} So machines and logins go back to the time of the backup, too."
        )),
    }
}

/// Returns this machine as the first of `servers`, with its entry for the roster, and checks that it can be that.
fn plan_first_server(
    present: Option<&Machine>,
    cluster: &Cluster,
    servers: &[Ipv4Addr],
    options: &Options,
) -> Result<(Machine, Member)> {
    let address = own_server(servers)?;
    // Machines try a token's servers in their order, and a former server may answer at any of the others.
    let mut servers = servers.to_vec();
    servers.sort_by_key(|it| *it != address);
    let Some(present) = present else {
        return first_server(cluster, servers, options);
    };
    let authority = cluster.authority.certificate.clone();
    let (machine, mut member) = Machine::new(address, servers, authority, Default::default())?;
    if options.no_agent && present.runs_agent {
        return Err("This server has an agent already. `mesos drain` empties it.".into());
    }
    options.check_settings(present)?;
    let mut next = present.clone();
    (next.address, next.servers, next.authority) = (address, machine.servers, machine.authority);
    match cluster
        .roster
        .machine(address)
        .filter(|it| it.id == present.secret.id())
    {
        Some(own) => member = own.clone(),
        None => (next.secret, next.key) = (machine.secret, machine.key),
    }
    if next.servers.len() == 1 || options.zookeeper.is_some() || next.zookeeper.is_none() {
        next.zookeeper = None;
        options.find_zookeeper(&mut next)?;
    }
    if next.zookeeper.is_some() && present.zookeeper.is_none() {
        checks::ports(&next, &[Service::ZooKeeper])?;
    }
    Ok((next, member))
}

/// Fails if a former server still runs, or if one of the new servers is a running agent.
async fn check_others_are_stopped(machine: &Machine, saved: &Cluster) -> Result<()> {
    let all = saved.roster.servers().iter().chain(&machine.servers);
    let own = checks::own_addresses()?;
    let others: BTreeSet<_> = all
        .filter(|it| **it != machine.address && !own.contains(it))
        .collect();
    let check = async |address: &Ipv4Addr| {
        let ports = [protocol::PORT, MASTER_PORT, AGENT_PORT];
        let open = join_all(ports.map(|port| checks::accepts(*address, port))).await;
        let is_agent =
            !saved.roster.servers().contains(address) && saved.roster.machine(*address).is_some();
        match open[..] {
            [true, ..] | [_, true, _] => Err(format!(
                "The server {address} still runs, and two clusters would run everything twice. Nothing was changed.\n  \
                 To move or resize the cluster, run this on each other server, and then make a new backup:\n    \
                 systemctl disable --now mesos-scheduler mesos-master mesos-membership\n  \
                 To replace a dead server, use `mesos join`. To try the backup out, add --rehearsal."
            )),
            [.., true] if is_agent => Err(agent_as_server(*address)),
            _ => Ok(()),
        }
    };
    let results = join_all(others.into_iter().map(check)).await;
    Ok(results.into_iter().collect::<Result<(), _>>()?)
}

fn agent_as_server(agent: Ipv4Addr) -> String {
    format!("{agent} is an agent of this cluster. Drain it and run `mesos leave` there first.")
}
