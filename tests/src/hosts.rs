//! Hosts of their own for processes: network namespaces that a test can cut off from each other, and reboot.

use std::collections::HashSet;
use std::ffi::OsStr;
use std::fs;
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};

use rustix::process::{Pid, Signal, kill_process};

use crate::Part;
use crate::process::Process;

/// Number of networks that can exist at the same time on this machine.
const MAX_NETWORKS: u16 = 512;

/// Hosts that are joined by a bridge. The test itself can always reach all of them. Dropping it ends
/// all processes on them.
pub struct Network {
    number: u16,
    /// The hosts.
    pub hosts: Vec<Host>,
}

/// A network namespace with one address.
#[derive(Debug, Clone)]
pub struct Host {
    /// The address.
    pub ip: Ipv4Addr,
    namespace: String,
    /// The namespace of the network's bridge.
    bridge: String,
}

/// A partition between two groups of hosts. It leaves other partitions, and the rules of containers, as they are.
pub struct Cut {
    table: String,
    hosts: Vec<Host>,
}

/// One boot of a host: a mount namespace with a boot ID of its own. It ends when the host is powered off.
pub struct Boot {
    /// The process that keeps the namespace alive.
    holder: Process,
    /// A link to the namespace. The next boot has the same path, so commands can be repeated.
    link: PathBuf,
    host: Host,
}

impl Host {
    /// Returns the command that runs another command on this host.
    pub fn wrapper(&self) -> [&str; 4] {
        ["ip", "netns", "exec", &self.namespace]
    }

    /// Creates the command that runs `program` on this host.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let [ip, arguments @ ..] = self.wrapper();
        let mut command = Command::new(ip);
        command.args(arguments).arg(program);
        command
    }

    /// Does the same as [`command`](Self::command), but leaves `/sys` as it is, with its cgroups.
    pub fn command_with_cgroups(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/run/netns/{}", self.namespace));
        command.arg(program);
        command
    }

    /// Returns the file of its network namespace.
    pub fn namespace_file(&self) -> PathBuf {
        Path::new("/run/netns").join(&self.namespace)
    }

    /// Drops all packets that arrive from `others`. Packets to them still leave.
    pub fn ignore(&self, others: &[&Self]) {
        self.drop_packets("cut", others);
    }

    /// Drops all attempts to connect to this host, like a firewall that lets only responses in.
    pub fn ignore_new_connections(&self) {
        self.nft(
            "table ip firewall {\n chain input {\n type filter hook input priority 0\n tcp flags & (syn | ack) == syn drop\n }\n}\n",
        );
    }

    fn drop_packets(&self, table: &str, from: &[&Self]) {
        let from: Vec<_> = from.iter().map(|host| host.ip.to_string()).collect();
        // Before the routing, so that packets for containers are dropped, too.
        self.nft(&format!(
            "table ip {table} {{\n chain arriving {{\n type filter hook prerouting priority -300\n ip saddr {{ {} }} drop\n }}\n}}\n",
            from.join(", ")
        ));
    }

    fn nft(&self, rules: &str) {
        let mut command = self.command("nft");
        let mut nft = command
            .args(["-f", "-"])
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        let mut input = nft.stdin.take().unwrap();
        input.write_all(rules.as_bytes()).unwrap();
        drop(input);
        assert!(nft.wait().unwrap().success(), "{rules}");
    }

    /// Ends the processes in the host's network namespace without a last packet, and forgets its sockets and rules.
    pub fn power_off(&self) {
        let Self {
            namespace, bridge, ..
        } = self;
        // There is no link if the host is off already.
        let _ = ip(&format!("-n {bridge} link del {}", self.link()));
        self.remove();
        let _ = ip(&format!("netns add {namespace}"));
    }

    /// Connects the host again after [`power_off`](Self::power_off). It has no processes.
    pub fn power_on(&self) {
        self.connect().unwrap();
    }

    /// Returns the name of its interface at the bridge.
    fn link(&self) -> String {
        format!("host{}", self.ip.octets()[3])
    }

    fn connect(&self) -> Result<(), String> {
        let Self {
            namespace,
            bridge,
            ip: address,
        } = self;
        // The others remember the hardware address across a reboot.
        let (link, mac) = (
            self.link(),
            format!("02:00:00:00:00:{:02x}", address.octets()[3]),
        );
        ip(&format!(
            "-n {bridge} link add {link} type veth peer name eth0 address {mac} netns {namespace}"
        ))?;
        ip(&format!("-n {bridge} link set {link} master bridge up"))?;
        ip(&format!("-n {namespace} addr add {address}/24 dev eth0"))?;
        ip(&format!("-n {namespace} link set eth0 up"))?;
        ip(&format!("-n {namespace} link set lo up")).map(drop)
    }

    /// Kills its processes and removes its namespace.
    fn remove(&self) {
        let mut killed = HashSet::new();
        loop {
            let pids = ip(&format!("netns pids {}", self.namespace)).unwrap_or_default();
            let pids = pids
                .lines()
                .filter_map(|pid| Pid::from_raw(pid.parse().ok()?));
            let new = Vec::from_iter(pids.filter(|pid| killed.insert(*pid)));
            if new.is_empty() {
                break;
            }
            // All stop first, so that none reacts to the end of another.
            for signal in [Signal::STOP, Signal::KILL] {
                for pid in &new {
                    let _ = kill_process(*pid, signal);
                }
            }
        }
        let _ = ip(&format!("netns del {}", self.namespace));
    }
}

impl Cut {
    /// Drops all packets between the two groups.
    pub fn between(one: &[&Host], other: &[&Host]) -> Self {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let table = format!("cut{}", COUNT.fetch_add(1, Ordering::Relaxed));
        for (hosts, from) in [(one, other), (other, one)] {
            for host in hosts {
                host.drop_packets(&table, from);
            }
        }
        let hosts = one.iter().chain(other).map(|&host| host.clone()).collect();
        Self { table, hosts }
    }

    /// Ends the partition.
    pub fn heal(self) {
        for host in &self.hosts {
            // A host that has rebooted no longer has the table.
            host.nft(&format!(
                "add table ip {0}\ndelete table ip {0}\n",
                self.table
            ));
        }
    }
}

impl Boot {
    /// Begins a boot of a host, with its files in `folder`. As under systemd, all its mounts are shared.
    pub fn begin(host: &Host, folder: &Path) -> Self {
        let [id, link] = ["boot-id", "mounts"].map(|it| folder.join(format!("{it}-{}", host.ip)));
        let _ = (fs::remove_file(&id), fs::remove_file(&link));
        fs::write(&id, fs::read("/proc/sys/kernel/random/uuid").unwrap()).unwrap();
        let script = "mount --bind $0 /proc/sys/kernel/random/boot_id && mount --make-rshared / && \
            echo booted && exec sleep infinity";
        let mut unshare = host.command_with_cgroups("unshare");
        unshare.args(["--mount", "--propagation=slave", "sh", "-c", script]);
        let holder = Process::start(unshare.arg(id));
        holder.wait_for_line("booted");
        symlink(format!("/proc/{}/ns/mnt", holder.id()), &link).unwrap();
        let host = host.clone();
        Self { holder, link, host }
    }

    /// Creates the command that runs `program` in the host's latest boot, with the machine's cgroups.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = self
            .host
            .command_with_cgroups(format!("--mount={}", self.link.display()));
        command.arg(program);
        command
    }

    /// Returns the lines of its table of mounts.
    pub fn mounts(&self) -> Vec<String> {
        let table = fs::read_to_string(format!("/proc/{}/mountinfo", self.holder.id())).unwrap();
        table.lines().map(str::to_owned).collect()
    }
}

/// Runs `ip` with words that are separated by spaces.
fn ip(words: &str) -> Result<String, String> {
    run(Command::new("ip").args(words.split(' ')))
}

/// Runs a command and returns its output, or its error output if it fails.
fn run(command: &mut Command) -> Result<String, String> {
    let output = command.output();
    let output = output.map_err(|error| format!("{command:?}: {error}"))?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        let error = String::from_utf8_lossy(&output.stderr);
        Err(format!("{command:?}: {}", error.trim()))
    }
}

impl Network {
    /// Creates `count` hosts.
    pub fn create(count: u8) -> Self {
        Part::Root.require_file("nft");
        let network = Self::try_create(count).expect("network namespaces don't work here");
        network.try_heal().expect("nftables doesn't work here");
        network
    }

    fn try_create(count: u8) -> Result<Self, String> {
        let mut network = Self::reserve()?;
        let number = network.number;
        // Addresses that are reserved for tests of networks.
        let address = |host: u8| {
            let [high, low] = number.to_be_bytes();
            Ipv4Addr::new(198, 18 + high, low, host)
        };
        let bridge = format!("mesos{number}-0");
        ip(&format!("-n {bridge} link add bridge type bridge"))?;
        ip(&format!("-n {bridge} link set bridge up"))?;
        ip(&format!(
            "link add mesos{number} type veth peer name test netns {bridge}"
        ))?;
        ip(&format!("addr add {}/24 dev mesos{number}", address(254)))?;
        ip(&format!("link set mesos{number} up"))?;
        ip(&format!("-n {bridge} link set test master bridge up"))?;
        for index in 1..=count {
            let host = Host {
                ip: address(index),
                namespace: format!("mesos{number}-{index}"),
                bridge: bridge.clone(),
            };
            ip(&format!("netns add {}", host.namespace))?;
            network.hosts.push(host.clone());
            host.connect()?;
        }
        Ok(network)
    }

    /// Creates a namespace for the bridge. Otherwise the rules of a Docker engine on this machine would apply to it.
    fn reserve() -> Result<Self, String> {
        for number in 0..MAX_NETWORKS {
            match ip(&format!("netns add mesos{number}-0")) {
                Ok(_) => {
                    let hosts = Vec::new();
                    return Ok(Self { number, hosts });
                }
                Err(error) if error.contains("File exists") => {}
                Err(error) => return Err(error),
            }
        }
        Err("too many networks exist; remove those named mesos… with `ip netns del`".to_owned())
    }

    /// Cuts every connection between the hosts of `group` and all others.
    pub fn isolate(&self, group: &[usize]) {
        let is_inside = |index: usize| group.contains(&index);
        for (index, host) in self.hosts.iter().enumerate() {
            let others = self.hosts.iter().enumerate();
            let others: Vec<_> = others
                .filter(|(other, _)| is_inside(*other) != is_inside(index))
                .map(|(_, host)| host)
                .collect();
            host.ignore(&others);
        }
    }

    /// Removes all cuts.
    pub fn heal(&self) {
        self.try_heal().unwrap();
    }

    fn try_heal(&self) -> Result<(), String> {
        for host in &self.hosts {
            run(host.command("nft").args(["flush", "ruleset"]))?;
        }
        Ok(())
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        self.hosts.iter().for_each(Host::remove);
        let _ = ip(&format!("link del mesos{}", self.number));
        let _ = ip(&format!("netns del mesos{}-0", self.number));
    }
}
