//! A cluster with a Docker engine, on a host of its own.

use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use serde_json::Value;
use tempfile::TempDir;

use crate::Part;
use crate::agent::Agent;
use crate::hosts::{Host, Network};
use crate::process::{EVENT_TIMEOUT, Process, program};

const MASTER_PORT: u16 = 5050;
const AGENT_PORT: u16 = 5051;

/// Programs of busybox that tasks use.
const COMMANDS: &[&str] = &[
    "cat", "echo", "env", "false", "head", "httpd", "mkdir", "nc", "sh", "sleep", "tail", "test",
    "touch", "true", "wget", "dd", "grep", "stty", "mkfifo", "wc",
];

/// A Docker engine, a master and an agent. Dropping it removes them with all containers.
pub struct DockerCluster {
    /// The agent.
    pub agent: Agent,
    /// The master.
    pub master: Process,
    /// The engine.
    pub engine: Engine,
    network: Network,
}

/// A Docker engine with the image `busybox`.
pub struct Engine {
    process: Process,
    /// Contains all files of the engine and the daemons.
    pub folder: TempDir,
}

impl Engine {
    /// Starts an engine on the network's first host.
    pub fn start(network: &Network) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let process = Self::start_daemon(network, &folder);
        let engine = Self { process, folder };
        engine.create_image();
        engine
    }

    /// Stops it with its containers, as a shutdown does, and starts it again.
    pub fn restart(&mut self, network: &Network) {
        self.process.terminate();
        self.process = Self::start_daemon(network, &self.folder);
    }

    fn start_daemon(network: &Network, folder: &TempDir) -> Process {
        let path = |name: &str| folder.path().join(name).display().to_string();
        let mut command = network.hosts[0].command_with_cgroups("dockerd");
        command.args([
            format!("--host=unix://{}", path("docker.sock")),
            format!("--data-root={}", path("data")),
            format!("--exec-root={}", path("exec")),
            format!("--pidfile={}", path("pid")),
        ]);
        let process = Process::start(&mut command);
        process.wait_for_line("API listen on");
        process
    }

    fn create_image(&self) {
        let bin = self.folder.path().join("image/bin");
        fs::create_dir_all(&bin).unwrap();
        let busybox = ["/bin/busybox", "/usr/bin/busybox"];
        let busybox = busybox.iter().find(|path| Path::new(path).exists());
        fs::copy(busybox.unwrap(), bin.join("busybox")).unwrap();
        for command in COMMANDS {
            std::os::unix::fs::symlink("busybox", bin.join(command)).unwrap();
        }
        let archive = self.folder.path().join("image.tar");
        let mut tar = Command::new("tar");
        tar.arg("-C")
            .arg(self.folder.path().join("image"))
            .arg("-cf");
        assert!(tar.arg(&archive).arg(".").status().unwrap().success());
        let variable = "--change=ENV FROM_IMAGE=image";
        self.docker(&["import", variable, archive.to_str().unwrap(), "busybox"]);
    }

    /// Returns the path of the engine's socket.
    pub fn socket(&self) -> String {
        self.folder.path().join("docker.sock").display().to_string()
    }

    /// Returns Docker's client for this engine.
    pub fn client(&self) -> Command {
        let mut command = Command::new("docker");
        command.arg(format!("--host=unix://{}", self.socket()));
        command
    }

    /// Runs a command of Docker's client, and returns its output.
    pub fn docker(&self, arguments: &[&str]) -> String {
        let output = self.client().args(arguments).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "docker {arguments:?}: {error}");
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    /// Returns all that the engine knows about a container.
    pub fn inspect(&self, container: &str) -> Value {
        let text = self.docker(&["container", "inspect", container]);
        serde_json::from_str::<Value>(&text).unwrap()[0].take()
    }

    /// Returns the ID of the latest container of a task.
    pub fn container_of(&self, task: &str) -> String {
        let filter = format!("--filter=label=org.apache.mesos.task={task}");
        self.docker(&["ps", "--quiet", "--latest", &filter])
    }

    /// Waits until `docker ps` with these arguments lists this number of containers.
    pub fn wait_for_containers(&self, count: usize, arguments: &[&str]) {
        let deadline = Instant::now() + EVENT_TIMEOUT;
        let arguments = [&["ps", "--quiet"], arguments].concat();
        while self.docker(&arguments).lines().count() != count {
            assert!(
                Instant::now() < deadline,
                "{}",
                self.docker(&["ps", "--all"])
            );
            thread::sleep(Duration::from_millis(50));
        }
    }

    /// Stops the engine for a while, as if it hung.
    pub fn pause(&self) {
        self.process.signal(Signal::STOP);
    }

    /// Continues after [`pause`](Self::pause).
    pub fn resume(&self) {
        self.process.signal(Signal::CONT);
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        self.resume();
        self.process.terminate();
        // The engine leaves this mount behind.
        let network = self.folder.path().join("exec/netns/default");
        let _ = Command::new("umount")
            .arg(network)
            .stderr(Stdio::null())
            .status();
    }
}

impl DockerCluster {
    /// Starts a cluster.
    pub fn start(flags: &[&str]) -> Self {
        Part::Containers.require_file("dockerd");
        let network = Network::create(1);
        let engine = Engine::start(&network);
        let ip = network.hosts[0].ip;
        let folder = engine.folder.path();
        let mut master = network.hosts[0].command_with_cgroups(program("mesos-master"));
        master.args([format!("--ip={ip}"), format!("--port={MASTER_PORT}")]);
        master.arg(format!("--work_dir={}", folder.join("master").display()));
        let master = Process::start(&mut master);
        master.wait_for_line("elected: the registry is recovered");
        let mut agent = network.hosts[0].command_with_cgroups(program("mesos-agent"));
        agent
            .args([format!("--ip={ip}"), format!("--port={AGENT_PORT}")])
            .arg(format!("--master={ip}:{MASTER_PORT}"))
            .arg("--registration_backoff_factor=10ms")
            .arg("--resources=cpus:8;mem:4096;disk:4096;ports:[31000-32000]")
            .arg("--containerizers=docker,mesos")
            .arg(format!("--docker_socket={}", engine.socket()))
            .args(flags);
        let agent = Agent::start(&mut agent, &folder.join("agent"));
        agent.wait_for_line("Registered with master");
        Self {
            agent,
            master,
            engine,
            network,
        }
    }

    /// Returns the address of the host on which everything runs.
    pub fn ip(&self) -> Ipv4Addr {
        self.network.hosts[0].ip
    }

    /// Returns the host on which everything runs.
    pub fn host(&self) -> &Host {
        &self.network.hosts[0]
    }

    /// Returns the address of the agent.
    pub fn agent_address(&self) -> SocketAddr {
        (self.ip(), AGENT_PORT).into()
    }

    /// Starts the agent again after its end.
    pub fn restart_agent(&mut self) {
        self.agent.restart(AGENT_PORT);
        self.agent.wait_for_line("Re-registered with master");
    }

    /// Returns the sandbox of a task's latest run.
    pub fn sandbox(&self, task: &str) -> PathBuf {
        self.find_sandbox(task).unwrap()
    }

    /// Does the same, but returns `None` before the task has one.
    pub fn find_sandbox(&self, task: &str) -> Option<PathBuf> {
        let agents = self.engine.folder.path().join("agent/slaves");
        let entries = |folder: PathBuf| folder.read_dir().into_iter().flatten().flatten();
        let frameworks = entries(agents).flat_map(|it| entries(it.path().join("frameworks")));
        let runs = frameworks.map(|it| it.path().join(format!("executors/{task}/runs/latest")));
        runs.filter_map(|it| it.canonicalize().ok()).max()
    }

    /// Returns the text of a file in the sandbox of a task.
    pub fn read(&self, task: &str, name: &str) -> String {
        fs::read_to_string(self.sandbox(task).join(name)).unwrap()
    }

    /// Runs a task, and waits for an output line of `mesos-execute` with these words and for the task's end.
    pub fn run(&self, info: &Value, words: &str) {
        let mut running = self.execute("task", info);
        running.wait_for_line(words);
        running.wait();
    }

    /// Runs a function on a thread in the network of the cluster's host.
    pub fn on_host<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        let network = File::open(format!("/proc/{}/ns/net", self.master.id())).unwrap();
        let entering = || {
            move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network)).unwrap();
            work()
        };
        thread::scope(|scope| scope.spawn(entering).join().unwrap())
    }

    /// Returns the command `mesos` for this cluster.
    pub fn mesos(&self) -> Command {
        let mut command = Command::new(program("mesos"));
        command.env("MESOS_MASTER", format!("{}:{MASTER_PORT}", self.ip()));
        command
    }

    /// Starts a task or task group, given as JSON, by `mesos-execute`.
    pub fn execute(&self, flag: &str, info: &Value) -> Process {
        let mut command = Command::new(program("mesos-execute"));
        command
            .arg(format!("--master={}:{MASTER_PORT}", self.ip()))
            .arg("--checkpoint")
            .arg(format!("--{flag}={info}"));
        Process::start(&mut command)
    }
}
