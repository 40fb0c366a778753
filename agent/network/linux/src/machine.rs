//! The parts that all groups and all agents of a machine share: its programs, its routes and its key.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use agent_network::NetworkId;
use extensions::networks::{Obstacle, PublicKey, Subnet};
use rustix::process::geteuid;
use tokio::sync::OnceCell;

use super::tools::{Tools, is_installed, lock, replace, short_hash, text_of};
use crate::Error;
use crate::{failed, invalid};

/// The folder with the key and the routers. Like them, it ends with a reboot.
const ROOT: &str = "/run/mesos-networks";

/// The programs that each network needs, with their packages.
const PROGRAMS: [(&str, &str); 3] = [
    ("ip", "iproute2"),
    ("nft", "nftables"),
    ("nsenter", "util-linux"),
];

/// The device through which `wireguard-go` gets its packets.
const TUN: &str = "/dev/net/tun";

#[derive(Debug)]
pub(crate) struct Machine {
    pub(crate) tools: Tools,
    /// A folder in [`ROOT`]. Agents in different network namespaces count as different machines.
    folder: PathBuf,
    has_bridge: bool,
    identity: OnceCell<Identity>,
}

/// The machine's means for tunnels.
#[derive(Debug, Clone)]
pub(crate) struct Identity {
    pub(crate) public_key: PublicKey,
    /// The file with the private key. The machine's folder keeps all but root away from it.
    pub(crate) key_file: PathBuf,
    /// Whether the kernel has WireGuard.
    pub(crate) is_in_kernel: bool,
}

impl Machine {
    pub(crate) fn new(tool_timeout: Duration, has_bridge: bool) -> Self {
        let namespace = fs::metadata("/proc/self/ns/net").map_or(0, |it| it.ino());
        Self {
            tools: Tools::new(tool_timeout),
            folder: Path::new(ROOT).join(namespace.to_string()),
            has_bridge,
            identity: OnceCell::new(),
        }
    }

    pub(crate) fn router_folder(&self, id: &NetworkId) -> PathBuf {
        self.folder.join(short_hash(&id.text()))
    }

    /// Creates the machine's folder, which only root can enter.
    pub(crate) fn create_folder(&self) -> Result<(), Error> {
        let created = DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.folder);
        created.map_err(failed("create", &self.folder))
    }

    pub(crate) fn check_programs(&self) -> Result<(), Obstacle> {
        if !geteuid().is_root() {
            return Err(Obstacle::NoRoot);
        }
        PROGRAMS.into_iter().try_for_each(require)
    }

    /// Checks that containers can join a network with this subnet.
    pub(crate) fn check(&self, subnet: Subnet) -> Result<(), Obstacle> {
        self.check_programs()?;
        if !self.has_bridge {
            return Err(Obstacle::NoIsolator);
        }
        let routes = procfs::net::route();
        let routes =
            routes.map_err(|it| Obstacle::Failed(format!("cannot read the routes: {it}")))?;
        for route in routes {
            let bits = route.mask.to_bits().count_ones();
            // Default routes lead everywhere. A VPN splits its own in two.
            if bits > 1 && subnet.overlaps(route.destination, route.mask) {
                let route = format!("{}/{bits} on {}", route.destination, route.iface);
                return Err(Obstacle::Collision { subnet, route });
            }
        }
        Ok(())
    }

    /// Returns the means for tunnels. The first call after a boot creates the key.
    pub(crate) async fn identity(&self) -> Result<Identity, Obstacle> {
        self.check_programs()?;
        require(("wg", "wireguard-tools"))?;
        let identity = self.identity.get_or_try_init(|| self.find_identity()).await;
        let identity = identity.map_err(|it| Obstacle::Failed(it.to_string()))?;
        if !identity.is_in_kernel {
            require(("wireguard-go", "wireguard-go"))?;
            if !Path::new(TUN).exists() {
                let text = format!(
                    "wireguard-go needs {TUN}; run `modprobe tun`, or give the agent that device"
                );
                return Err(Obstacle::Failed(text));
            }
        }
        Ok(identity.clone())
    }

    async fn find_identity(&self) -> Result<Identity, Error> {
        self.create_folder()?;
        let folder = self.folder.join("key");
        let _lock = lock(&folder).await?;
        let key_file = folder.join("private");
        // A private key has the form of a public one.
        let is_key = |text: &str| text.trim().parse::<PublicKey>().is_ok();
        if !is_key(&text_of(&key_file)) {
            let key = self.tools.run(&["wg", "genkey"], "").await?;
            if !is_key(&key) {
                return Err(invalid("`wg genkey` has printed no key; try it as root"));
            }
            replace(&key_file, &key)?;
        }
        let public_key = (self.tools.run(&["wg", "pubkey"], &text_of(&key_file))).await?;
        // This also loads the kernel's module. The link ends with its namespace.
        let probe = [
            "unshare",
            "--net",
            "ip",
            "link",
            "add",
            "probe",
            "type",
            "wireguard",
        ];
        Ok(Identity {
            public_key: public_key
                .trim()
                .parse()
                .map_err(|it| invalid(format!("{it}")))?,
            key_file,
            is_in_kernel: self.tools.run(&probe, "").await.is_ok(),
        })
    }
}

fn require((program, package): (&str, &str)) -> Result<(), Obstacle> {
    if is_installed(program) {
        return Ok(());
    }
    Err(Obstacle::MissingProgram {
        program: program.to_owned(),
        package: package.to_owned(),
    })
}
