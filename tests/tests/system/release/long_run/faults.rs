//! The faults of a round.

use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::json;
use tests::hosts::Cut;
use tests::process::Process;

use super::Random;
use super::site::{AGENTS, LongRunCluster, Role, ZOOKEEPER_SERVERS, items, require, text};

/// Duration of a partition whose end waits for no event. It outlasts a session, and the failures that a check allows.
const CUT_DURATION: Duration = Duration::from_secs(9);

/// The command that drains an agent, even if that stops a database.
const DRAIN: &[&str] = &["drain", "--yes"];

#[derive(Debug, Clone, Copy)]
pub(super) enum Fault {
    KillLeader(Role),
    RebootLeader(Role),
    /// The leader stands still until another one leads.
    PauseLeader(Role),
    /// It lasts until another one leads.
    CutLeaderFromZooKeeper(Role),
    /// The leading scheduler reaches no master until another one leads.
    CutSchedulerFromMasters,
    CutSchedulersFromAgents,
    KillZooKeeper(usize),
    RebootZooKeeper(usize),
    PauseZooKeeper(usize),
    /// The server is cut from the other servers, but not from its clients.
    CutZooKeeper(usize),
    KillAgent(usize),
    RebootAgent(usize),
    PauseAgent(usize),
    /// The agent stands still until the master takes it for unreachable.
    LoseAgent(usize),
    /// It lasts until the master takes the agent for unreachable.
    CutAgentFromMasters(usize),
    CutAgentFromZooKeeper(usize),
    /// The master drains the agent without notice, and reactivates it.
    Drain(usize),
    /// `mesos drain` and `mesos reactivate`.
    DrainByCommand(usize),
}

/// A fault that has begun.
struct Injected {
    fault: Fault,
    /// The index of the daemon that it hits.
    victim: usize,
    since: Instant,
    cut: Option<Cut>,
    command: Option<Process>,
}

impl Fault {
    /// Draws one or two faults, each for another kind of daemon. So only one agent fails at a time.
    pub(super) fn draw(random: &mut Random, spares_leaders: bool) -> Vec<Self> {
        let mut kinds: Vec<fn(&mut Random) -> Self> = vec![Self::of_agent];
        if !spares_leaders {
            kinds = vec![
                Self::of_agent,
                Self::of_master,
                Self::of_scheduler,
                Self::of_zookeeper,
            ];
        }
        let mut faults = Vec::new();
        for _ in 0..kinds.len().min(1 + random.below(2)) {
            faults.push(kinds.remove(random.below(kinds.len()))(random));
        }
        faults
    }

    fn of_agent(random: &mut Random) -> Self {
        // The first one lives for the whole run, to show a leak.
        let (any, other) = (random.below(AGENTS), 1 + random.below(AGENTS - 1));
        match random.below(12) {
            0..3 => Self::KillAgent(other),
            3..5 => Self::RebootAgent(other),
            5..7 => Self::PauseAgent(any),
            7 => Self::LoseAgent(any),
            8 => Self::CutAgentFromMasters(any),
            9 => Self::CutAgentFromZooKeeper(any),
            10 => Self::Drain(any),
            _ => Self::DrainByCommand(any),
        }
    }

    fn of_leader(role: Role, random: &mut Random) -> Self {
        let all = [
            Self::KillLeader,
            Self::RebootLeader,
            Self::PauseLeader,
            Self::CutLeaderFromZooKeeper,
        ];
        all[random.below(all.len())](role)
    }

    fn of_master(random: &mut Random) -> Self {
        Self::of_leader(Role::Master, random)
    }

    fn of_scheduler(random: &mut Random) -> Self {
        match random.below(6) {
            0 => Self::CutSchedulerFromMasters,
            1 => Self::CutSchedulersFromAgents,
            _ => Self::of_leader(Role::Scheduler, random),
        }
    }

    fn of_zookeeper(random: &mut Random) -> Self {
        let all = [
            Self::KillZooKeeper,
            Self::RebootZooKeeper,
            Self::PauseZooKeeper,
            Self::CutZooKeeper,
        ];
        all[random.below(all.len())](random.below(ZOOKEEPER_SERVERS))
    }

    /// Returns whether an agent's instances go out of service before others can replace them.
    pub(super) const fn takes_instances_down(&self) -> bool {
        matches!(
            self,
            Self::RebootAgent(_)
                | Self::LoseAgent(_)
                | Self::CutAgentFromMasters(_)
                | Self::Drain(_)
        )
    }

    /// Returns whether running instances may be replaced because of it.
    pub(super) const fn may_end_tasks(&self) -> bool {
        self.takes_instances_down() || matches!(self, Self::DrainByCommand(_))
    }

    /// Returns the index of the daemon that it hits.
    fn victim(self, site: &LongRunCluster) -> Result<usize, String> {
        match self {
            Self::KillLeader(role)
            | Self::RebootLeader(role)
            | Self::PauseLeader(role)
            | Self::CutLeaderFromZooKeeper(role) => site.leader(role),
            Self::CutSchedulerFromMasters | Self::CutSchedulersFromAgents => {
                site.leader(Role::Scheduler)
            }
            Self::RebootAgent(index)
            | Self::LoseAgent(index)
            | Self::CutAgentFromMasters(index)
            | Self::Drain(index) => {
                // While agents return to a new master one by one, the first may get all instances.
                let (web, host) = (
                    site.get(Role::Scheduler, "/v2/apps/web/tasks")?,
                    &site.machines[index].host,
                );
                let has_all =
                    items(&web["tasks"]).all(|it| text(&it["host"]) == host.ip.to_string());
                Ok(if has_all {
                    1 + index % (AGENTS - 1)
                } else {
                    index
                })
            }
            Self::KillZooKeeper(index)
            | Self::RebootZooKeeper(index)
            | Self::PauseZooKeeper(index)
            | Self::CutZooKeeper(index)
            | Self::KillAgent(index)
            | Self::PauseAgent(index)
            | Self::CutAgentFromZooKeeper(index)
            | Self::DrainByCommand(index) => Ok(index),
        }
    }

    /// Begins the partition, if it is one.
    fn cut(self, site: &LongRunCluster, victim: usize) -> Option<Cut> {
        let (mut servers, masters) = (site.zookeeper_hosts(), site.hosts_of(Role::Master));
        let (one, other) = match self {
            Self::CutLeaderFromZooKeeper(_) => (vec![&site.replicas[victim].host], servers),
            Self::CutSchedulerFromMasters => (vec![&site.replicas[victim].host], masters),
            Self::CutSchedulersFromAgents => (site.hosts_of(Role::Scheduler), site.agent_hosts()),
            Self::CutZooKeeper(_) => (vec![servers.remove(victim)], servers),
            Self::CutAgentFromMasters(_) => (vec![&site.machines[victim].host], masters),
            Self::CutAgentFromZooKeeper(_) => (vec![&site.machines[victim].host], servers),
            _ => return None,
        };
        Some(Cut::between(&one, &other))
    }

    fn begin(self, site: &mut LongRunCluster, victim: usize) -> Injected {
        let (mut cut, mut command) = (None, None);
        match self {
            Self::KillLeader(_) => site.replicas[victim].process.signal(Signal::KILL),
            Self::RebootLeader(_) => {
                site.replicas[victim].is_off = true;
                site.replicas[victim].host.power_off();
            }
            Self::PauseLeader(_) => {
                site.replicas[victim].is_paused = true;
                site.replicas[victim].process.signal(Signal::STOP);
            }
            Self::KillZooKeeper(_) => site.ensemble.servers[victim].kill(),
            Self::RebootZooKeeper(_) => site.zookeeper_hosts()[victim].power_off(),
            Self::PauseZooKeeper(_) => site.ensemble.servers[victim].pause(),
            Self::KillAgent(_) => site.machines[victim].agent.kill(),
            Self::RebootAgent(_) => site.machines[victim].power_off(),
            Self::PauseAgent(_) | Self::LoseAgent(_) => {
                site.machines[victim].agent.signal(Signal::STOP)
            }
            Self::Drain(_) => site.until(|site| set_draining(site, victim, true)),
            Self::DrainByCommand(_) => command = Some(on_agent(site, DRAIN, victim)),
            Self::CutLeaderFromZooKeeper(_)
            | Self::CutSchedulerFromMasters
            | Self::CutSchedulersFromAgents
            | Self::CutZooKeeper(_)
            | Self::CutAgentFromMasters(_)
            | Self::CutAgentFromZooKeeper(_) => cut = self.cut(site, victim),
        }
        Injected {
            fault: self,
            victim,
            since: Instant::now(),
            cut,
            command,
        }
    }

    /// Returns its place in the order in which faults end. Those that wait end last, so that the others stay short.
    const fn rank(self) -> u8 {
        match self {
            Self::KillLeader(_)
            | Self::RebootLeader(_)
            | Self::PauseZooKeeper(_)
            | Self::KillAgent(_)
            | Self::RebootAgent(_)
            | Self::PauseAgent(_) => 0,
            Self::CutSchedulersFromAgents
            | Self::CutZooKeeper(_)
            | Self::CutAgentFromZooKeeper(_) => 1,
            // A server of ZooKeeper can take so long to start that an agent would become unreachable meanwhile.
            Self::KillZooKeeper(_) | Self::RebootZooKeeper(_) => 2,
            Self::PauseLeader(_) | Self::CutLeaderFromZooKeeper(_) => 3,
            Self::LoseAgent(_) | Self::CutAgentFromMasters(_) => 4,
            Self::CutSchedulerFromMasters => 5,
            Self::Drain(_) | Self::DrainByCommand(_) => 6,
        }
    }
}

impl Injected {
    /// Fails until the fault has had the effect that its end waits for.
    fn has_had_effect(&self, site: &LongRunCluster) -> Result<(), String> {
        let Self { fault, victim, .. } = *self;
        let has_had_effect = match fault {
            // It may also have ended by itself, just before it was paused.
            Fault::PauseLeader(role) => {
                site.leader(role)? != victim || !site.replicas[victim].is_paused
            }
            Fault::CutLeaderFromZooKeeper(role) => site.leader(role)? != victim,
            Fault::CutSchedulerFromMasters => site.leader(Role::Scheduler)? != victim,
            Fault::CutSchedulersFromAgents
            | Fault::CutZooKeeper(_)
            | Fault::CutAgentFromZooKeeper(_) => self.since.elapsed() >= CUT_DURATION,
            Fault::LoseAgent(_) | Fault::CutAgentFromMasters(_) => site.agent(victim)?.is_null(),
            Fault::Drain(_) => site.agent(victim)?["drain_info"]["state"] == "DRAINED",
            _ => true,
        };
        require(has_had_effect, || format!("{fault:?} has had no effect"))
    }

    fn end(self, site: &mut LongRunCluster) {
        site.until(|site| self.has_had_effect(site));
        let victim = self.victim;
        match self.fault {
            // Its supervisor starts it again.
            Fault::KillLeader(_) => {}
            Fault::RebootLeader(_) => {
                site.replicas[victim].host.power_on();
                site.replicas[victim].is_off = false;
            }
            Fault::PauseLeader(_) => {
                site.replicas[victim].is_paused = false;
                site.replicas[victim].process.signal(Signal::CONT);
            }
            Fault::KillZooKeeper(_) | Fault::RebootZooKeeper(_) => {
                if matches!(self.fault, Fault::RebootZooKeeper(_)) {
                    site.zookeeper_hosts()[victim].power_on();
                }
                site.ensemble.servers[victim].restart();
                site.ensemble.servers[victim].wait_until_serving();
            }
            Fault::PauseZooKeeper(_) => site.ensemble.servers[victim].resume(),
            Fault::KillAgent(_) => site.machines[victim].restart_agent(),
            Fault::RebootAgent(_) => site.machines[victim].power_on(),
            Fault::PauseAgent(_) | Fault::LoseAgent(_) => {
                site.machines[victim].agent.signal(Signal::CONT)
            }
            Fault::Drain(_) => site.until(|site| set_draining(site, victim, false)),
            Fault::DrainByCommand(_) => {
                run_on_agent(site, DRAIN, victim, self.command);
                run_on_agent(site, &["reactivate"], victim, None);
            }
            Fault::CutLeaderFromZooKeeper(_)
            | Fault::CutSchedulerFromMasters
            | Fault::CutSchedulersFromAgents
            | Fault::CutZooKeeper(_)
            | Fault::CutAgentFromMasters(_)
            | Fault::CutAgentFromZooKeeper(_) => self.cut.unwrap().heal(),
        }
    }
}

/// Begins the faults at random moments, so that they overlap, and ends them.
pub(super) fn inject(faults: &[Fault], site: &mut LongRunCluster, random: &mut Random) {
    let aim = |fault: &Fault| (*fault, site.until(|site| fault.victim(site)));
    let mut aimed = Vec::from_iter(faults.iter().map(aim));
    // A drain needs a master.
    aimed.sort_by_key(|(fault, _)| !matches!(fault, Fault::Drain(_)));
    let mut injected = Vec::new();
    for (fault, victim) in aimed {
        random.wait(1500);
        injected.push(fault.begin(site, victim));
    }
    random.wait(4000);
    injected.sort_by_key(|it| it.fault.rank());
    for fault in injected {
        fault.end(site);
    }
}

/// Starts `mesos` with an agent's host as its last argument.
fn on_agent(site: &LongRunCluster, arguments: &[&str], index: usize) -> Process {
    let host = site.machines[index].host.ip.to_string();
    site.mesos(&[arguments, &[&host]].concat())
}

/// Runs `mesos` for an agent until it succeeds, as an operator does. `running` is an attempt that has begun.
fn run_on_agent(
    site: &mut LongRunCluster,
    arguments: &[&str],
    index: usize,
    mut running: Option<Process>,
) {
    let mut failure = String::new();
    site.until(|site| {
        running.get_or_insert_with(|| on_agent(site, arguments, index));
        if let Some(mut ended) = running.take_if(|it| it.has_ended()) {
            if ended.wait().success() {
                return Ok(());
            }
            failure = ended.printed();
        }
        Err(format!("mesos {arguments:?} does not succeed: {failure}"))
    });
}

/// Asks the master to drain or reactivate an agent, unless it has done so.
fn set_draining(site: &LongRunCluster, index: usize, is_wanted: bool) -> Result<(), String> {
    let agent = site.agent(index)?;
    require(!agent.is_null(), || {
        format!("agent {index} is not registered")
    })?;
    if agent["drain_info"].is_object() == is_wanted {
        return Ok(());
    }
    let kind = if is_wanted {
        "DRAIN_AGENT"
    } else {
        "REACTIVATE_AGENT"
    };
    let mut call = json!({ "type": kind });
    call[kind.to_lowercase()] = json!({"agent_id": {"value": agent["id"]}});
    site.call(Role::Master, "POST", "/api/v1", &call.to_string())
        .map(drop)
}
