//! Agents on hosts of their own, for which a test plays the scheduler of groups' networks.

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;

use actors::runtime::{
    self, Codec, DecodeError, EncodeError, Message, Node, NodeConfig, Pid, Request,
};
use extensions::networks::{ACTOR, List, Report, Subnet, Update};
use rustix::thread::move_into_link_name_space;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::agent::Agent;
use crate::hosts::{Boot, Host, Network};
use crate::leftovers;
use crate::process::{EVENT_TIMEOUT, Process};
use crate::scheduler::{Scheduler, command_task};

const MASTER_PORT: u16 = 5050;

/// A master, agents and a framework.
pub struct GroupSite {
    /// The framework.
    pub scheduler: Scheduler,
    /// The agents, in the order of their numbers.
    pub agents: Vec<Agent>,
    /// The host of each agent.
    host_of: Vec<usize>,
    boots: Vec<Boot>,
    _master: Process,
    /// The hosts. The master is on the first.
    pub machines: Network,
    folder: TempDir,
}

/// A running task.
#[derive(Debug)]
pub struct Task {
    /// Its first status `TASK_RUNNING`.
    pub status: Value,
}

/// An update as a request, which the pure crate can't declare.
struct Ask(Update);

impl Message for Ask {
    const NAME: &'static str = Update::NAME;
    const CODEC: Codec = Update::CODEC;

    fn encode(&self, codec: Codec, out: &mut Vec<u8>) -> Result<(), EncodeError> {
        self.0.encode(codec, out)
    }

    fn decode(codec: Codec, body: &[u8]) -> Result<Self, DecodeError> {
        Update::decode(codec, body).map(Self)
    }
}

impl Request for Ask {
    type Response = Report;
}

impl GroupSite {
    /// Starts the `programs` in that folder. `host_of` has the number of each agent's host. Only the first agent on a
    /// host answers probes.
    pub fn start(programs: &Path, host_of: &[usize], flags: &[String]) -> Self {
        let machines = Network::create(*host_of.iter().max().unwrap() as u8 + 1);
        let (folder, ip) = (tempfile::tempdir().unwrap(), machines.hosts[0].ip);
        let mut master = machines.hosts[0].command(programs.join("mesos-master"));
        master
            .args([format!("--ip={ip}"), format!("--port={MASTER_PORT}")])
            .arg("--allocation_interval=50ms")
            .arg(format!("--work_dir={}/master", folder.path().display()));
        let master = Process::start(&mut master);
        master.wait_for_line("elected: the registry is recovered");
        let boots: Vec<_> = machines
            .hosts
            .iter()
            .map(|it| boot(it, folder.path()))
            .collect();
        let start =
            |(number, &host): (usize, &usize)| {
                let mut agent = boots[host].command(programs.join("mesos-agent"));
                let is_first = !host_of[..number].contains(&host);
                agent
                    .arg(format!("--ip={}", machines.hosts[host].ip))
                    .arg(format!("--port={}", port_of(number)))
                    .arg(format!("--hostname=agent{number}"))
                    .arg(format!("--master={ip}:{MASTER_PORT}"))
                    .args(is_first.then(|| {
                        format!("--network_probe_port={}", extensions::networks::probe::PORT)
                    }))
                    .args([
                        "--registration_backoff_factor=10ms",
                        "--executor_reregistration_timeout=15secs",
                    ])
                    .args(["--launcher=posix", "--resources=cpus:8;mem:4096;disk:4096"])
                    .args(flags);
                Agent::start(&mut agent, &folder.path().join(format!("agent{number}")))
            };
        let agents: Vec<_> = host_of.iter().enumerate().map(start).collect();
        for agent in &agents {
            agent.wait_for_line("Registered with master");
        }
        Self {
            scheduler: Scheduler::subscribe((ip, MASTER_PORT).into(), &framework_info()),
            agents,
            host_of: host_of.to_vec(),
            boots,
            _master: master,
            machines,
            folder,
        }
    }

    /// Returns the master's address.
    pub fn master(&self) -> SocketAddr {
        (self.machines.hosts[0].ip, MASTER_PORT).into()
    }

    /// Returns the host of an agent.
    pub fn host(&self, agent: usize) -> &Host {
        &self.machines.hosts[self.host_of[agent]]
    }

    /// Returns the address of an agent.
    pub fn address(&self, agent: usize) -> SocketAddr {
        (self.host(agent).ip, port_of(agent)).into()
    }

    /// Runs a shell script on an agent's host, and returns its output.
    #[track_caller]
    pub fn run(&self, agent: usize, script: &str) -> String {
        output(
            self.boots[self.host_of[agent]]
                .command("sh")
                .args(["-ec", script]),
        )
    }

    /// Starts an agent again after its end.
    pub fn restart(&mut self, agent: usize) {
        self.agents[agent].restart(port_of(agent));
        self.agents[agent].wait_for_line("egistered with master");
    }

    /// Cuts the power of an agent's host, and starts both again. The agent must be alone there.
    pub fn reboot(&mut self, agent: usize) {
        self.host(agent).power_off();
        self.host(agent).power_on();
        self.boots[self.host_of[agent]] = boot(self.host(agent), self.folder.path());
        self.restart(agent);
    }

    /// Returns an update without changes.
    pub fn question(&self) -> Update {
        Update {
            id: 1,
            framework: self.scheduler.framework.as_str().into(),
            subnet: Subnet::DEFAULT,
            based_on: 0,
            changes: Default::default(),
            wants_lists: true,
        }
    }

    /// Sends an update, and waits for its report.
    pub fn ask(&self, agent: usize, update: Update) -> Report {
        let [a, b, c, _] = self.host(agent).ip.octets();
        let mut config = NodeConfig::new((Ipv4Addr::new(a, b, c, 254), 0).into());
        config.http_threads = 0;
        let to = Pid::new(ACTOR, self.address(agent));
        runtime::run(async move {
            let node = Node::start(config).await.unwrap();
            node.ask(&to, Ask(update), EVENT_TIMEOUT).await.unwrap()
        })
    }

    /// Puts a group's list into effect on all agents.
    #[track_caller]
    pub fn send(&self, group: &str, list: &List) {
        for agent in 0..self.agents.len() {
            let mut update = self.question();
            update.based_on = self.ask(agent, self.question()).version;
            update
                .changes
                .insert(group.parse().unwrap(), Some(list.clone()));
            let report = self.ask(agent, update);
            let has_failure = report.groups.values().any(|it| it.failure.is_some());
            assert!(report.is_accepted && !has_failure, "{report:#?}");
        }
    }

    /// Returns a list. `services` has each name with its address and its instances, and `members` each task with its
    /// agent and its address. Addresses are given by their last byte.
    pub fn list(
        &self,
        port: u16,
        services: &[(&str, u8, &[u8])],
        members: &[(&str, usize, u8)],
    ) -> List {
        let mut list =
            json!({"subnet": Subnet::DEFAULT, "port": port, "services": {}, "machines": {}});
        for (name, last, instances) in services {
            let instances: Vec<_> = instances.iter().copied().map(address).collect();
            list["services"][name] = json!({"address": address(*last), "instances": instances});
        }
        for &(task, agent, last) in members {
            let machine = &mut list["machines"][self.host(agent).ip.to_string()];
            machine["key"] = json!(self.ask(agent, self.question()).key.ok());
            machine["members"][task] = json!(address(last));
        }
        serde_json::from_value(list).unwrap()
    }

    /// Waits for an offer of an agent.
    pub fn offer(&mut self, agent: usize) -> Value {
        // A new subscription gets all resources again.
        let mut info = framework_info();
        info["id"] = json!({"value": self.scheduler.framework});
        self.scheduler = Scheduler::subscribe(self.master(), &info);
        let find = |event: &Value| {
            let mut offers = event["offers"]["offers"].as_array()?.iter();
            offers
                .find(|it| it["hostname"] == format!("agent{agent}"))
                .cloned()
        };
        find(&self.scheduler.wait_for("OFFERS", |it| find(it).is_some())).unwrap()
    }

    /// Launches a command in these networks, and waits until it runs. Its host name is its ID.
    pub fn launch_on(
        &mut self,
        offer: &Value,
        id: &str,
        command: &str,
        networks: &[Value],
    ) -> Task {
        let mut task = command_task(id, offer, command);
        task["container"] = json!({"type": "MESOS", "hostname": id, "network_infos": networks});
        self.scheduler.launch(offer, &[task], 0.0);
        let status = self.scheduler.wait_for_state(id, "TASK_RUNNING");
        Task { status }
    }

    /// Launches a task that only waits.
    pub fn launch(&mut self, agent: usize, id: &str, networks: &[Value]) -> Task {
        let offer = self.offer(agent);
        self.launch_on(&offer, id, "exec sleep 1000", networks)
    }

    /// Kills a task, and waits for its end.
    pub fn kill(&mut self, id: &str) {
        self.scheduler
            .call(json!({"type": "KILL", "kill": {"task_id": {"value": id}}}));
        self.scheduler.wait_for_state(id, "TASK_KILLED");
    }

    /// Waits until an agent has cleaned up after all but `count` containers.
    pub fn wait_for_containers(&self, agent: usize, count: usize) {
        let records = self.folder.path().join(format!("agent{agent}/run"));
        leftovers::wait_for_none(|| {
            leftovers::entries(&records)
                .into_iter()
                .skip(count)
                .collect()
        });
    }

    /// Returns the routers and their helper programs on an agent's host.
    pub fn leftovers(&self, agent: usize) -> Vec<String> {
        let script = "ls /run/mesos-networks/* | grep -vx key || true
            pgrep --ns $$ --nslist net -lx 'mesos-resolver|wireguard-go' || true";
        self.run(agent, script).lines().map(str::to_owned).collect()
    }
}

impl Task {
    fn pid(&self) -> &Value {
        &self.status["container_status"]["executor_pid"]
    }

    /// Returns the file of its network namespace.
    pub fn namespace(&self) -> PathBuf {
        format!("/proc/{}/ns/net", self.pid()).into()
    }

    /// Does some work in its network namespace. The sockets that it opens stay there.
    pub fn within<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        within(&self.namespace(), work)
    }

    /// Runs a shell script with its network and its files, and returns the output.
    #[track_caller]
    pub fn run(&self, script: &str) -> String {
        let target = format!("--target={}", self.pid());
        output(
            Command::new("nsenter")
                .args([&target, "--net", "--mount", "--uts", "sh", "-ec", script]),
        )
    }
}

/// Does some work in the network namespace with this file.
pub fn within<T: Send>(namespace: &Path, work: impl FnOnce() -> T + Send) -> T {
    let namespace = File::open(namespace).unwrap();
    let enter = || {
        move_into_link_name_space(namespace.as_fd(), None).unwrap();
        work()
    };
    thread::scope(|scope| scope.spawn(enter).join().unwrap())
}

/// Returns the address with this last byte in each group's network.
pub const fn address(last: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 232, 0, last)
}

/// Returns the entry of `network_infos` for a group.
pub fn in_group(name: &str) -> Value {
    json!({"name": extensions::networks::NETWORK, "labels": {"labels": [{"key": "group", "value": name}]}})
}

/// Begins a boot in which the folders of groups' networks are empty, as on a real machine.
fn boot(host: &Host, folder: &Path) -> Boot {
    let boot = Boot::begin(host, folder);
    let script = "for it in /run/mesos-networks /run/wireguard; do mkdir -p $it; mount -t tmpfs none $it; done";
    output(boot.command("sh").args(["-ec", script]));
    boot
}

fn port_of(agent: usize) -> u16 {
    MASTER_PORT + 1 + agent as u16
}

fn framework_info() -> Value {
    json!({"user": "root", "name": "groups", "checkpoint": true, "failover_timeout": 60})
}

#[track_caller]
fn output(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}
