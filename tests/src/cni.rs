//! Named networks for an agent on a [`Host`] of its own, which takes their interfaces and rules with it.

use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::Part;
use crate::hosts::Host;

/// The plugins of Debian's package `containernetworking-plugins`.
const PLUGINS: &str = "/usr/lib/cni";

/// The start of all IPv4 addresses in these networks.
pub const PREFIX: &str = "10.77.";

/// The configurations, own plugins and reserved addresses of an agent's networks.
pub struct Networks {
    folder: TempDir,
}

impl Networks {
    /// Creates the folders for configurations, plugins and addresses.
    pub fn create() -> Self {
        Part::Containers.require_file(Path::new(PLUGINS).join("bridge"));
        let folder = tempfile::tempdir().unwrap();
        for name in ["configs", "plugins", "addresses"] {
            fs::create_dir(folder.path().join(name)).unwrap();
        }
        Part::Containers.require_file("iptables");
        Self { folder }
    }

    /// Returns the path of the folder `configs` or `plugins`, or of a file in it.
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Returns the flags for the agent.
    pub fn flags(&self) -> [String; 2] {
        let [configs, plugins] = ["configs", "plugins"].map(|it| self.path(it));
        [
            format!("--network_cni_config_dir={}", configs.display()),
            format!("--network_cni_plugins_dir={}:{PLUGINS}", plugins.display()),
        ]
    }

    /// Writes the configuration of a network to a file of its name.
    pub fn add(&self, config: &Value) {
        let path = self.path("configs").join(config["name"].as_str().unwrap());
        fs::write(path, config.to_string()).unwrap();
    }

    /// Returns the configuration of the plugin `bridge` for the subnet `10.77.NUMBER.0/24`.
    pub fn bridge(&self, number: u8) -> Value {
        json!({
            "type": "bridge", "bridge": format!("cni{number}"), "isGateway": true, "ipMasq": true,
            "ipam": {
                "type": "host-local", "dataDir": self.path("addresses"),
                "subnet": format!("{PREFIX}{number}.0/24"), "routes": [{"dst": "0.0.0.0/0"}],
            },
        })
    }

    /// Adds a network of the plugins `bridge` and `portmap`.
    pub fn add_bridge(&self, name: &str, number: u8) {
        let portmap = json!({"type": "portmap", "capabilities": {"portMappings": true}});
        let plugins = [self.bridge(number), portmap];
        self.add(&json!({"name": name, "cniVersion": "1.0.0", "plugins": plugins}));
    }

    /// Returns the addresses that are reserved.
    pub fn addresses(&self) -> Vec<String> {
        let networks = self.path("addresses").read_dir().unwrap().flatten();
        let files = networks.flat_map(|it| it.path().read_dir().unwrap().flatten());
        let names = files.map(|it| it.file_name().into_string().unwrap());
        names.filter(|it| it.parse::<IpAddr>().is_ok()).collect()
    }

    /// Returns the addresses, interfaces and rules that containers have on the agent's host.
    pub fn leftovers(&self, host: &Host) -> Vec<String> {
        let mut command = host.command("sh");
        let output = command.args(["-c", "ip -brief link && iptables -w -t nat -S"]);
        let output = output.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let text = String::from_utf8(output.stdout).unwrap();
        let is_left = |line: &&str| line.starts_with("veth") || line.contains(PREFIX);
        let lines = text.lines().filter(is_left).map(str::to_owned);
        lines.chain(self.addresses()).collect()
    }
}
