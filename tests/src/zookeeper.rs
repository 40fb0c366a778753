//! Starts ZooKeeper servers.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr as UnixAddress, UnixDatagram};
use std::path::Path;
use std::process::Command;

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, waitid};
use tempfile::TempDir;

use crate::Part;
use crate::encryption::Certificates;
use crate::process::{EVENT_TIMEOUT, Process, program};

/// ZooKeeper in Debian and Ubuntu. Its manifest names the other libraries, but no logger, and not all that
/// encryption needs.
const JARS: [&str; 3] = [
    "/usr/share/java/zookeeper.jar",
    "/usr/share/java/slf4j-simple.jar",
    "/usr/share/java/netty-codec.jar",
];

/// ZooKeeper 3.4, which `./test` puts below `target`.
const JAR_3_4: &str = "zookeeper-3.4.14.jar";
/// The libraries of Debian that it needs.
const LIBRARIES_3_4: &str = "/usr/share/java/slf4j-api.jar:/usr/share/java/slf4j-simple.jar";

/// Short ticks, so that sessions may be as short as 200 ms.
const CONFIG: &str = "tickTime=100
initLimit=100
syncLimit=30
maxSessionTimeout=60000
admin.enableServer=false
standaloneEnabled=false
";

/// A small virtual machine that starts quickly. The server logs only its role.
const JAVA_FLAGS: [&str; 7] = [
    "-Xmx64m",
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    "-Dzookeeper.forceSync=no",
    "-Dzookeeper.jmx.log4j.disable=true",
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
    "-Dorg.slf4j.simpleLogger.log.org.apache.zookeeper.server.quorum.QuorumPeer=info",
];

/// A ZooKeeper server with its files in a temporary folder. Dropping it kills the server.
pub struct ZooKeeperServer {
    process: Process,
    address: SocketAddr,
    wrapper: Vec<String>,
    class_path: String,
    folder: TempDir,
}

/// ZooKeeper servers that replicate each other. Dropping it kills them.
pub struct Ensemble {
    /// The servers.
    pub servers: Vec<ZooKeeperServer>,
}

/// Returns a free port outside the range from which the system chooses ports, so that nobody gets
/// it while the server is down.
fn free_port() -> u16 {
    // An abstract socket reserves the number among all tests, until this process ends.
    let reserve = |port: &u16| {
        let name = UnixAddress::from_abstract_name(format!("mesos-test-port-{port}")).unwrap();
        UnixDatagram::bind_addr(&name).map(std::mem::forget).is_ok()
    };
    let offset = std::process::id() as usize % 2_000;
    let mut reserved = (21_000..24_000).skip(offset).filter(reserve);
    reserved
        .find(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok())
        .unwrap()
}

/// Panics unless ZooKeeper is installed.
pub fn require_installed() {
    Part::ZooKeeper.require_file(JARS[0]);
    Part::ZooKeeper.require_file("java");
}

/// Writes the `zoo.cfg` of a server, with `more` lines.
fn write_config(folder: &Path, address: SocketAddr, more: &str) {
    let (data, ip, port) = (folder.display(), address.ip(), address.port());
    let config =
        format!("{CONFIG}{more}dataDir={data}\nclientPortAddress={ip}\nclientPort={port}\n");
    fs::write(folder.join("zoo.cfg"), config).unwrap();
}

/// Starts the server whose files are in `folder`, through the command `wrapper` if it isn't empty.
fn spawn(wrapper: &[String], class_path: &str, folder: &Path) -> Process {
    let mut words = wrapper.iter().map(String::as_str).chain(["java"]);
    let mut command = Command::new(words.next().unwrap());
    command
        .args(words)
        .args(JAVA_FLAGS)
        .args(["-cp", class_path])
        .arg("org.apache.zookeeper.server.quorum.QuorumPeerMain")
        .arg(folder.join("zoo.cfg"));
    Process::start(&mut command)
}

impl ZooKeeperServer {
    /// Starts a single server and waits until it serves.
    pub fn start() -> Self {
        Self::with_config("")
    }

    /// Starts a single server with more lines in its `zoo.cfg`, which override the usual ones.
    pub fn with_config(more: &str) -> Self {
        let host: (IpAddr, &[&str]) = (Ipv4Addr::LOCALHOST.into(), &[]);
        Ensemble::configured(&[host], more).servers.remove(0)
    }

    /// Starts a server of ZooKeeper 3.4 and waits until it serves.
    pub fn version_3_4() -> Self {
        let jar = program("mesos-master")
            .ancestors()
            .nth(2)
            .unwrap()
            .join(JAR_3_4);
        Part::ZooKeeper.require_file(&jar);
        require_installed();
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
        let folder = tempfile::tempdir().unwrap();
        write_config(folder.path(), address, "");
        let class_path = format!("{}:{LIBRARIES_3_4}", jar.display());
        let process = spawn(&[], &class_path, folder.path());
        // A single server of this version logs nothing when it is ready.
        let url = format!("zk://{address}").parse().unwrap();
        actors::runtime::run(zookeeper::open(&url, EVENT_TIMEOUT).connect()).unwrap();
        Self {
            process,
            address,
            wrapper: Vec::new(),
            class_path,
            folder,
        }
    }

    /// Panics if a client has sent a request that ZooKeeper 3.4 doesn't know.
    pub fn assert_knew_all_requests(&self) {
        let printed = self.process.printed();
        assert!(!printed.contains("unknown type"), "{printed}");
    }

    /// Starts a single server that also has a port for encrypted connections of clients with a certificate.
    /// Returns the address of that port.
    pub fn encrypted(certificates: &Certificates) -> (Self, SocketAddr) {
        let read = |file| fs::read_to_string(certificates.path(file)).unwrap();
        let identity = certificates.path("zookeeper.pem");
        fs::write(&identity, read("node.key") + &read("node.pem")).unwrap();
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
        let more = format!(
            "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\n\
             secureClientPortAddress={}\nsecureClientPort={}\n\
             ssl.keyStore.location={}\nssl.trustStore.location={}\n",
            address.ip(),
            address.port(),
            identity.display(),
            certificates.path("ca.pem").display(),
        );
        (Self::with_config(&more), address)
    }

    /// Returns the address for clients.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the `zk://` URL of a path, such as `/mesos`, on this server.
    pub fn url(&self, path: &str) -> String {
        format!("zk://{}{path}", self.address)
    }

    /// Kills the server.
    pub fn kill(&mut self) {
        self.process.signal(Signal::KILL);
        self.process.wait();
    }

    /// Starts the server again after [`kill`](Self::kill), with the same address and data.
    pub fn restart(&mut self) {
        self.process = spawn(&self.wrapper, &self.class_path, self.folder.path());
    }

    /// Waits until a server that was started is part of a majority and serves clients.
    pub fn wait_until_serving(&self) {
        self.process.wait_for_line(" - broadcast");
    }

    /// Stops the server with SIGSTOP and waits for it. Its connections stay open but silent.
    pub fn pause(&self) {
        self.process.signal(Signal::STOP);
        let pid = Pid::from_raw(self.process.id().cast_signed()).unwrap();
        waitid(WaitId::Pid(pid), WaitIdOptions::STOPPED).unwrap();
    }

    /// Continues the server after [`pause`](Self::pause).
    pub fn resume(&self) {
        self.process.signal(Signal::CONT);
    }

    /// Returns whether the server was the leader of its ensemble when it last changed its role.
    pub fn is_leader(&self) -> bool {
        let printed = self.process.printed();
        let mut roles = printed.lines().rev();
        roles
            .find(|line| line.contains("Peer state changed: "))
            .is_some_and(|line| line.contains(": leading - broadcast"))
    }
}

impl Ensemble {
    /// Starts servers on 127.0.0.1 and waits until all of them serve.
    pub fn start(count: usize) -> Self {
        let host: (IpAddr, &[&str]) = (Ipv4Addr::LOCALHOST.into(), &[]);
        Self::start_on(&vec![host; count])
    }

    /// Starts a server for each IP address. If the words that follow it aren't empty, they are a
    /// command that runs the server, such as `ip netns exec NAME`.
    pub fn start_on(hosts: &[(IpAddr, &[&str])]) -> Self {
        Self::configured(hosts, "")
    }

    /// Starts servers with additional lines in their configuration.
    fn configured(hosts: &[(IpAddr, &[&str])], more: &str) -> Self {
        require_installed();
        let mut peers = String::new();
        for (number, (ip, _)) in (1..).zip(hosts) {
            let (data, election) = (free_port(), free_port());
            peers += &format!("server.{number}={ip}:{data}:{election}\n");
        }
        let servers = (1..).zip(hosts).map(|(number, (ip, wrapper))| {
            let address = SocketAddr::new(*ip, free_port());
            let folder = tempfile::tempdir().unwrap();
            write_config(folder.path(), address, &format!("{more}{peers}"));
            fs::write(folder.path().join("myid"), format!("{number}")).unwrap();
            let wrapper: Vec<_> = wrapper.iter().map(|&word| word.to_owned()).collect();
            let class_path = JARS.join(":");
            ZooKeeperServer {
                process: spawn(&wrapper, &class_path, folder.path()),
                address,
                wrapper,
                class_path,
                folder,
            }
        });
        let ensemble = Self {
            servers: servers.collect(),
        };
        for server in &ensemble.servers {
            server.wait_until_serving();
        }
        ensemble
    }

    /// Returns the `zk://` URL of a path, such as `/mesos`, with the addresses of all servers.
    pub fn url(&self, path: &str) -> String {
        let addresses = self.servers.iter().map(|server| server.address.to_string());
        format!("zk://{}{path}", addresses.collect::<Vec<_>>().join(","))
    }

    /// Returns the index of the server that leads the others.
    pub fn leader(&self) -> usize {
        let leads = |server: &ZooKeeperServer| server.is_leader();
        self.servers.iter().position(leads).expect("a leader")
    }
}
