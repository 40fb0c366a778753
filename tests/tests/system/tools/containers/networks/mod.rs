//! Tasks in named networks, with Debian's CNI plugins.

mod faults;
mod groups;
mod plugins;
mod pods;

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;
use tests::agent::Agent;
use tests::cluster::wait_for_metric;
use tests::cni::Networks;
use tests::hosts::Network;
use tests::images::{Layer, TestImage};
use tests::process::{Process, program};
use tests::scheduler::{Scheduler, command_task};
use tests::{http, leftovers};

const MASTER_PORT: u16 = 5050;
const AGENT_PORT: u16 = 5051;

/// Serves the files in `/etc`.
const WEB_SERVER: &str = "exec busybox httpd -f -p 80 -h /etc";

/// A master and an agent on a host of their own, and a framework.
struct CniCluster {
    scheduler: Scheduler,
    agent: Agent,
    _master: Process,
    networks: Networks,
    machine: Network,
    folder: TempDir,
}

impl CniCluster {
    fn start(flags: &[&str]) -> Self {
        let (networks, machine) = (Networks::create(), Network::create(1));
        let (host, folder) = (&machine.hosts[0], tempfile::tempdir().unwrap());
        let ip = host.ip;
        let mut master = host.command(program("mesos-master"));
        master
            .args([format!("--ip={ip}"), format!("--port={MASTER_PORT}")])
            .arg("--allocation_interval=50ms")
            .arg(format!("--work_dir={}/master", folder.path().display()));
        let master = Process::start(&mut master);
        master.wait_for_line("elected: the registry is recovered");
        let mut agent = host.command_with_cgroups(program("mesos-agent"));
        agent
            .args([format!("--ip={ip}"), format!("--port={AGENT_PORT}")])
            .arg(format!("--master={ip}:{MASTER_PORT}"))
            .arg("--registration_backoff_factor=10ms")
            .arg("--executor_reregistration_timeout=15secs")
            .arg("--resources=cpus:8;mem:4096;disk:4096")
            .args(networks.flags())
            .args(flags);
        let agent = Agent::start(&mut agent, &folder.path().join("agent"));
        agent.wait_for_line("Registered with master");
        Self {
            scheduler: Scheduler::subscribe((ip, MASTER_PORT).into(), &framework_info()),
            agent,
            _master: master,
            networks,
            machine,
            folder,
        }
    }

    fn address(&self, port: u16) -> SocketAddr {
        (self.machine.hosts[0].ip, port).into()
    }

    fn work_dir(&self) -> PathBuf {
        self.folder.path().join("agent")
    }

    /// Launches a command with further fields of its `TaskInfo`.
    fn launch(&mut self, id: &str, command: &str, fields: &Value) {
        // A new subscription has no offers that a restart of the agent has rescinded.
        let mut info = framework_info();
        info["id"] = json!({"value": self.scheduler.framework});
        self.scheduler = Scheduler::subscribe(self.address(MASTER_PORT), &info);
        let offer = self.scheduler.offer();
        let mut task = command_task(id, &offer, command);
        for (name, value) in fields.as_object().unwrap() {
            task[name] = value.clone();
        }
        self.scheduler.launch(&offer, &[task], 0.0);
    }

    /// Runs `mesos-execute`, and returns its output.
    fn execute(&self, arguments: &[&str]) -> String {
        let mut command = Command::new(program("mesos-execute"));
        command.arg(format!("--master={}", self.address(MASTER_PORT)));
        let mut process = Process::start(command.args(arguments));
        process.wait();
        process.printed()
    }

    /// Waits until a task has passed its health check, and returns that status.
    fn wait_until_healthy(&mut self, id: &str) -> Value {
        loop {
            let status = self.scheduler.wait_for_state(id, "TASK_RUNNING");
            if status["healthy"] == true {
                return status;
            }
        }
    }

    /// Kills a task, and returns its last status.
    fn kill(&mut self, id: &str) -> Value {
        let kill = json!({"type": "KILL", "kill": {"task_id": {"value": id}}});
        assert_eq!(self.scheduler.call(kill).status, 202);
        self.scheduler.wait_for_state(id, "TASK_KILLED")
    }

    /// Starts the agent again after its end.
    fn restart_agent(&mut self) {
        self.agent.restart(AGENT_PORT);
        self.agent.wait_for_line("Re-registered with master");
    }

    /// Gets a file from a [`WEB_SERVER`] through a port of the agent's host.
    fn file(&self, port: u16, name: &str) -> String {
        http::get(self.address(port), &format!("/{name}")).text()
    }

    #[track_caller]
    fn assert_nothing_is_left(&self) {
        leftovers::wait_for_none(|| leftovers::of_agent(&self.work_dir()));
        leftovers::wait_for_none(|| self.networks.leftovers(&self.machine.hosts[0]));
    }
}

fn framework_info() -> Value {
    json!({"user": "root", "name": "networks", "checkpoint": true, "failover_timeout": 60})
}

/// Returns the fields of a task in these networks.
fn in_networks(networks: &[Value]) -> Value {
    json!({"container": {"type": "MESOS", "network_infos": networks}})
}

/// Returns a network in which a port of the host leads to a [`WEB_SERVER`].
fn mapped(name: &str, port: u16) -> Value {
    json!({"name": name, "port_mappings": [{"host_port": port, "container_port": 80}]})
}

/// Returns a health check of a [`WEB_SERVER`].
fn health_check(kind: &str) -> Value {
    let mut check = json!({"type": kind, "delay_seconds": 0, "interval_seconds": 0.1, "grace_period_seconds": 60});
    check[kind.to_lowercase()] = match kind {
        "HTTP" => json!({"port": 80, "path": "/hosts"}),
        _ => json!({"port": 80}),
    };
    check
}

/// Returns the networks in a status, each with its name and its addresses.
fn addresses(status: &Value) -> Vec<String> {
    let describe = |network: &Value| {
        let addresses = network["ip_addresses"].as_array().unwrap().iter();
        let words = [&network["name"]]
            .into_iter()
            .chain(addresses.map(|it| &it["ip_address"]));
        Vec::from_iter(words.map(|it| it.as_str().unwrap())).join(" ")
    };
    let networks = status["container_status"]["network_infos"].as_array();
    networks.unwrap().iter().map(describe).collect()
}

#[test]
fn tasks_get_their_addresses_ports_and_names_and_keep_them_when_the_agent_restarts() {
    let dns = json!({"mesos": [
        {"network_mode": "CNI", "dns": {"nameservers": ["10.77.0.53"]}},
        {"network_mode": "CNI", "network_name": "dcos", "dns": {"nameservers": ["10.77.1.53"], "domain": "dcos.test"}},
    ]});
    let mut site = CniCluster::start(&[&format!("--default_container_dns={dns}")]);
    // In the form of DC/OS and of Marathon's bridge: no version, and the port mapper of Apache Mesos.
    let mut delegate = site.networks.bridge(1);
    (delegate["hairpinMode"], delegate["mtu"]) = (json!(true), json!(1420));
    site.networks.add(&json!({
        "name": "dcos", "type": "mesos-cni-port-mapper", "excludeDevices": ["cni1"], "chain": "M-DCOS",
        "delegate": delegate,
    }));
    // In the form of Calico.
    let mut ptp = site.networks.bridge(2);
    (ptp["type"], ptp["dns"]) = (json!("ptp"), json!({"nameservers": ["10.77.2.53"]}));
    site.networks.add(
        &json!({"name": "routed", "cniVersion": "0.3.1", "plugins": [
            ptp,
            {"type": "portmap", "snat": true, "capabilities": {"portMappings": true}},
            {"type": "bandwidth", "capabilities": {"bandwidth": true}},
        ]}),
    );
    // Without a route to the agent.
    let ranges = json!([[{"subnet": "10.77.3.0/24"}], [{"subnet": "fd77::/64"}]]);
    site.networks.add(&json!({
        "name": "island", "cniVersion": "1.0.0", "type": "bridge", "bridge": "cni3",
        "ipam": {"type": "host-local", "dataDir": site.networks.path("addresses"), "ranges": ranges},
    }));

    let mut web = in_networks(&[mapped("dcos", 31000)]);
    (web["container"]["hostname"], web["health_check"]) = (json!("web"), health_check("HTTP"));
    site.launch("web", WEB_SERVER, &web);
    assert_eq!(
        addresses(&site.wait_until_healthy("web")),
        ["dcos 10.77.1.2"]
    );
    assert_eq!(site.file(31000, "hostname"), "web\n");
    assert!(site.file(31000, "hosts").contains("\n10.77.1.2 web\n"));
    assert_eq!(
        site.file(31000, "resolv.conf"),
        "domain dcos.test\nnameserver 10.77.1.53\n"
    );
    let statistics = http::get(site.address(AGENT_PORT), "/monitor/statistics").json();
    assert!(
        statistics[0]["statistics"]["net_tx_bytes"]
            .as_u64()
            .unwrap()
            > 0
    );

    let mut fixed = mapped("routed", 31001);
    fixed["ip_addresses"] = json!([{"ip_address": "10.77.2.99"}]);
    let mut both = in_networks(&[fixed, json!({"name": "island"})]);
    both["health_check"] = health_check("TCP");
    site.launch("both", WEB_SERVER, &both);
    let status = site.wait_until_healthy("both");
    assert_eq!(
        addresses(&status),
        ["routed 10.77.2.99", "island 10.77.3.2 fd77::2"]
    );
    let container = &status["container_status"]["container_id"]["value"];
    assert_eq!(container, site.file(31001, "hostname").trim());
    assert_eq!(
        site.file(31001, "resolv.conf"),
        "nameserver 10.77.2.53\nnameserver 10.77.0.53\n"
    );

    let mut alone = in_networks(&[json!({"name": "island"})]);
    alone["container"]["hostname"] = json!("alone");
    let command = "test $(hostname) = alone && test $(hostname -i) = $MESOS_CONTAINER_IP";
    site.launch("alone", command, &alone);
    site.scheduler.wait_for_state("alone", "TASK_FINISHED");

    site.agent.kill();
    fs::remove_dir_all(site.networks.path("configs")).unwrap();
    site.restart_agent();
    assert_eq!(site.file(31000, "hostname"), "web\n");

    // As a firewall's reload does.
    let mut nft = site.machine.hosts[0].command("nft");
    assert!(nft.args(["flush", "ruleset"]).status().unwrap().success());
    let restored = "containerizer/mesos/cni/rules_restored";
    wait_for_metric(site.address(AGENT_PORT), restored, |it| it == 2.0);
    assert_eq!(site.file(31000, "hostname"), "web\n");
    assert_eq!(container, site.file(31001, "hostname").trim());
    assert_eq!(addresses(&site.kill("web")), ["dcos 10.77.1.2"]);
    site.kill("both");
    site.assert_nothing_is_left();
}

#[test]
fn mesos_execute_puts_a_command_or_a_whole_group_into_networks() {
    let site = CniCluster::start(&[]);
    site.networks.add_bridge("shop", 1);
    assert_eq!(site.scheduler.call(json!({"type": "TEARDOWN"})).status, 202);
    let command = [
        "--name=one",
        "--command=ip address show eth0 | grep 10.77.1.2/24",
    ];
    let printed = site.execute(&[command[0], command[1], "--networks=shop"]);
    assert!(printed.contains("TASK_FINISHED"), "{printed}");
    let printed = site.execute(&[command[0], command[1], "--networks=shop,shpo"]);
    assert!(
        printed.contains("'shpo': no file in") && printed.contains("one of shop"),
        "{printed}"
    );

    let offer = json!({"agent_id": {"value": ""}});
    let client = "test $MESOS_CONTAINER_IP = 10.77.1.3 || exit; \
                  until echo hello | busybox nc $(hostname) 80; do sleep 0.1; done";
    let tasks = [
        command_task("server", &offer, "busybox nc -l -p 80 -e grep hello"),
        command_task("client", &offer, client),
    ];
    let group = format!("--task_group={}", json!({ "tasks": tasks }));
    let printed = site.execute(&[&group, "--networks=shop"]);
    assert_eq!(printed.matches("TASK_FINISHED").count(), 2, "{printed}");
    site.assert_nothing_is_left();
}

#[test]
fn an_image_gets_the_files_of_its_network_also_in_a_pod() {
    tests::Part::Containers.require();
    let images = tempfile::tempdir().unwrap();
    let dangling = Layer::new().symlink("etc/resolv.conf", "../run/resolve/stub.conf");
    TestImage::busybox()
        .layer(dangling)
        .save(images.path(), "busybox");
    let mut site = CniCluster::start(&[
        "--isolation=filesystem/linux,docker/runtime,namespaces/pid",
        "--image_providers=docker",
        &format!("--docker_registry={}", images.path().display()),
        r#"--default_container_dns={"mesos": [{"network_mode": "CNI", "dns": {"nameservers": ["10.77.0.53"]}}]}"#,
    ]);
    site.networks.add_bridge("shop", 1);
    let image = json!({"image": {"type": "DOCKER", "docker": {"name": "busybox"}}});
    let command = "test ! -e /usr/lib && test $(cat /etc/hostname) = $(hostname) && \
                   test $(hostname -i) = $MESOS_CONTAINER_IP && grep 10.77.0.53 /etc/resolv.conf && \
                   test -e /sys/class/net/eth0 && ip address show eth0 | grep $MESOS_CONTAINER_IP/24";
    let mut fields = in_networks(&[json!({"name": "shop"})]);
    fields["container"]["mesos"] = image.clone();
    site.launch("image", command, &fields);
    site.scheduler.wait_for_state("image", "TASK_FINISHED");

    assert_eq!(site.scheduler.call(json!({"type": "TEARDOWN"})).status, 202);
    let mut task = command_task("pod", &json!({"agent_id": {"value": ""}}), command);
    task["container"] = json!({"type": "MESOS", "mesos": image});
    let printed = site.execute(&[
        &format!("--task_group={}", json!({"tasks": [task]})),
        "--networks=shop",
    ]);
    assert!(printed.contains("TASK_FINISHED"), "{printed}");
    site.assert_nothing_is_left();
}
