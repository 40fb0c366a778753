//! The faults of a round.

use rustix::process::Signal;
use serde_json::json;

use super::Random;
use super::site::{AGENTS, Role, Site, ZOOKEEPER_SERVERS, require};

#[derive(Debug, Clone, Copy)]
pub(super) enum Fault {
    KillLeader(Role),
    /// The leader stands still until another one leads.
    PauseLeader(Role),
    KillZooKeeper(usize),
    PauseZooKeeper(usize),
    KillAgent(usize),
    PauseAgent(usize),
    /// The agent stands still until the master takes it for unreachable.
    LoseAgent(usize),
    Drain(usize),
}

impl Fault {
    /// Draws one or two faults, each for another kind of daemon.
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
        let any = random.below(AGENTS);
        match random.below(8) {
            // The first one lives for the whole run, to show a leak.
            0..3 => Self::KillAgent(1 + random.below(AGENTS - 1)),
            3..5 => Self::Drain(any),
            5..7 => Self::PauseAgent(any),
            _ => Self::LoseAgent(any),
        }
    }

    fn of_master(random: &mut Random) -> Self {
        [Self::KillLeader, Self::PauseLeader][random.below(2)](Role::Master)
    }

    fn of_scheduler(random: &mut Random) -> Self {
        [Self::KillLeader, Self::PauseLeader][random.below(2)](Role::Scheduler)
    }

    fn of_zookeeper(random: &mut Random) -> Self {
        [Self::KillZooKeeper, Self::PauseZooKeeper][random.below(2)](
            random.below(ZOOKEEPER_SERVERS),
        )
    }

    /// Returns whether running instances may be replaced because of it.
    pub(super) const fn may_end_tasks(&self) -> bool {
        matches!(self, Self::LoseAgent(_) | Self::Drain(_))
    }

    /// Returns the index of the daemon that it hits.
    fn victim(self, site: &Site) -> Result<usize, String> {
        match self {
            Self::KillLeader(role) | Self::PauseLeader(role) => site.leader(role),
            Self::KillZooKeeper(index)
            | Self::PauseZooKeeper(index)
            | Self::KillAgent(index)
            | Self::PauseAgent(index)
            | Self::LoseAgent(index)
            | Self::Drain(index) => Ok(index),
        }
    }

    fn begin(self, site: &mut Site, victim: usize) {
        match self {
            Self::KillLeader(_) => site.replicas[victim].process.signal(Signal::KILL),
            Self::PauseLeader(_) => {
                site.replicas[victim].is_paused = true;
                site.replicas[victim].process.signal(Signal::STOP);
            }
            Self::KillZooKeeper(_) => site.ensemble.servers[victim].kill(),
            Self::PauseZooKeeper(_) => site.ensemble.servers[victim].pause(),
            Self::KillAgent(_) => site.machines[victim].agent.kill(),
            Self::PauseAgent(_) | Self::LoseAgent(_) => {
                site.machines[victim].agent.signal(Signal::STOP)
            }
            Self::Drain(_) => site.until(|site| set_draining(site, victim, true)),
        }
    }

    fn end(self, site: &mut Site, victim: usize) {
        match self {
            // Its supervisor starts it again.
            Self::KillLeader(_) => {}
            Self::PauseLeader(role) => {
                // It may also have ended by itself, just before it was paused.
                site.until(|site| {
                    let is_replaced =
                        site.leader(role)? != victim || !site.replicas[victim].is_paused;
                    require(is_replaced, || format!("the paused {role:?} still leads"))
                });
                site.replicas[victim].is_paused = false;
                site.replicas[victim].process.signal(Signal::CONT);
            }
            Self::KillZooKeeper(_) => {
                site.ensemble.servers[victim].restart();
                site.ensemble.servers[victim].wait_until_serving();
            }
            Self::PauseZooKeeper(_) => site.ensemble.servers[victim].resume(),
            Self::KillAgent(_) => site.machines[victim].restart_agent(),
            Self::PauseAgent(_) => site.machines[victim].agent.signal(Signal::CONT),
            Self::LoseAgent(_) => {
                site.until(|site| {
                    require(site.agent(victim)?.is_null(), || {
                        "the paused agent stays".into()
                    })
                });
                site.machines[victim].agent.signal(Signal::CONT);
            }
            Self::Drain(_) => {
                site.until(|site| {
                    let agent = site.agent(victim)?;
                    require(agent["drain_info"]["state"] == "DRAINED", || {
                        format!("not drained: {agent}")
                    })
                });
                site.until(|site| set_draining(site, victim, false));
            }
        }
    }

    /// Returns whether its end waits for the cluster to react.
    const fn waits(&self) -> bool {
        matches!(self, Self::PauseLeader(_)) || self.may_end_tasks()
    }
}

/// Begins the faults at random moments, so that they overlap, and ends them.
pub(super) fn inject(faults: &[Fault], site: &mut Site, random: &mut Random) {
    let aim = |fault: &Fault| (*fault, site.until(|site| fault.victim(site)));
    let mut aimed = Vec::from_iter(faults.iter().map(aim));
    // A drain needs a master. Faults that wait end last, so that the others stay short.
    aimed.sort_by_key(|(fault, _)| !matches!(fault, Fault::Drain(_)));
    for (fault, victim) in &aimed {
        random.wait(1500);
        fault.begin(site, *victim);
    }
    random.wait(4000);
    // A server of ZooKeeper can take so long to start that an agent would become unreachable meanwhile.
    aimed.sort_by_key(|(fault, _)| (fault.waits(), matches!(fault, Fault::KillZooKeeper(_))));
    for (fault, victim) in aimed {
        fault.end(site, victim);
    }
}

/// Asks the master to drain or reactivate an agent, unless it has done so.
fn set_draining(site: &Site, index: usize, is_wanted: bool) -> Result<(), String> {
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
