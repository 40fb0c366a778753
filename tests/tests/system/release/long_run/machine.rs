//! An agent on a host that can lose its power.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, thread};

use rustix::process::{Pid, Signal, kill_process};
use tests::agent::Agent;
use tests::cni::Networks;
use tests::hosts::{Boot, Host};
use tests::leftovers;
use tests::process::{EVENT_TIMEOUT, program};

const AGENT_PORT: u16 = 5051;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// An agent on a host of its own. Dropping it ends its containers.
pub(super) struct AgentHost {
    pub(super) agent: Agent,
    pub(super) host: Host,
    boot: Boot,
    work_dir: PathBuf,
    networks: Networks,
    /// The agent's `--cgroups_root` in each hierarchy of either version of cgroups.
    cgroups: Vec<PathBuf>,
}

/// Returns all cgroups below one, the innermost first.
fn cgroups_below(root: &Path) -> Vec<PathBuf> {
    let entries = leftovers::entries(root).into_iter().map(PathBuf::from);
    let with_inner = |folder: PathBuf| [cgroups_below(&folder), vec![folder]].concat();
    entries
        .filter(|it| it.is_dir())
        .flat_map(with_inner)
        .collect()
}

/// Kills the processes of a cgroup, and removes it if they have ended.
fn remove_cgroup(folder: &Path) {
    let pids = fs::read_to_string(folder.join("cgroup.procs")).unwrap_or_default();
    for pid in pids
        .lines()
        .filter_map(|it| Pid::from_raw(it.parse().ok()?))
    {
        let _ = kill_process(pid, Signal::KILL);
    }
    // In version 1, a frozen process outlives the signal.
    let _ = fs::write(folder.join("freezer.state"), "THAWED");
    let _ = fs::remove_dir(folder);
}

impl AgentHost {
    pub(super) fn start(host: &Host, zk: &str, folder: &Path) -> Self {
        let (networks, ip) = (Networks::create(), host.ip);
        networks.add_bridge("apps", 1);
        let (boot, cgroup) = (Boot::begin(host, folder), format!("long-run-{ip}"));
        let mut command = boot.command(program("mesos-agent"));
        command
            .args([format!("--ip={ip}"), format!("--hostname={ip}"), format!("--port={AGENT_PORT}")])
            .args([format!("--master={zk}"), format!("--cgroups_root={cgroup}")])
            .arg("--resources=cpus:8;mem:4096;disk:4096;ports:[31000-31999]")
            .arg("--isolation=cgroups/cpu,cgroups/mem,filesystem/linux,docker/runtime,namespaces/pid")
            .arg("--image_providers=docker")
            .arg(format!("--docker_registry={}/images", folder.display()))
            .args(["--zk_session_timeout=6secs", "--registration_backoff_factor=100ms"])
            .arg("--executor_reregistration_timeout=15secs")
            // The histories are full early, so that they don't look like leaks.
            .args(["--gc_delay=1mins", "--max_completed_executors_per_framework=10"])
            .args(networks.flags());
        let work_dir = folder.join(format!("agent-{ip}"));
        let mut hierarchies = leftovers::entries(Path::new("/sys/fs/cgroup"));
        hierarchies.push("/sys/fs/cgroup".to_owned());
        Self {
            agent: Agent::start(&mut command, &work_dir),
            host: host.clone(),
            boot,
            work_dir,
            networks,
            cgroups: Vec::from_iter(hierarchies.iter().map(|it| Path::new(it).join(&cgroup))),
        }
    }

    pub(super) fn restart_agent(&mut self) {
        self.agent.restart(AGENT_PORT);
    }

    /// Ends the agent and all containers, with their mounts, networks and cgroups. Only files stay.
    pub(super) fn power_off(&self) {
        self.host.power_off();
        // Containers with a network of their own are not in the host's namespace.
        let deadline = Instant::now() + EVENT_TIMEOUT;
        while self.cgroups.iter().any(|it| it.exists()) && Instant::now() < deadline {
            for root in &self.cgroups {
                cgroups_below(root).iter().for_each(|it| remove_cgroup(it));
                remove_cgroup(root);
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    pub(super) fn power_on(&mut self) {
        self.host.power_on();
        self.boot = Boot::begin(&self.host, self.work_dir.parent().unwrap());
        self.restart_agent();
    }

    /// Returns all that containers and volumes have left.
    pub(super) fn leftovers(&self) -> Vec<String> {
        let mut left = leftovers::of_agent(&self.work_dir);
        for role in leftovers::entries(&self.work_dir.join("volumes/roles")) {
            left.extend(leftovers::entries(Path::new(&role)));
        }
        let cgroups = self.cgroups.iter().flat_map(|it| cgroups_below(it));
        left.extend(cgroups.map(|it| it.display().to_string()));
        let inside = format!("{}/", self.work_dir.display());
        left.extend(
            self.boot
                .mounts()
                .into_iter()
                .filter(|it| it.contains(&inside)),
        );
        left.extend(self.networks.leftovers(&self.host));
        left
    }
}

impl Drop for AgentHost {
    fn drop(&mut self) {
        self.power_off();
        // Without records of containers, dropping the agent starts no other one to end them.
        let _ = fs::remove_dir_all(self.work_dir.join("run"));
    }
}
