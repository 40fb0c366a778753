//! The network `mesos-bridge` of an agent with images, for which the operator needs no configuration. The machine
//! gets its interface and rules only when a container joins it.

use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use serde_json::json;

use super::failed;
use super::plugin::{self, Plugins};
use super::port_mapper::Iptables;
use crate::isolator::IsolatorError;

/// The name by which Marathon and our scheduler ask for a bridge.
pub(super) const NAME: &str = "mesos-bridge";

/// Folder in `--work_dir` with the configuration.
pub(super) const FOLDER: &str = "isolators/network/default";

pub(super) const INTERFACE: &str = "mesosbr0";
/// Folder with the assigned addresses. All agents of a machine share it, as they share the interface.
const ADDRESSES: &str = "/run/mesos-bridge";

/// The subnets among which the agent chooses.
const SUBNETS: [Ipv4Addr; 3] = [
    Ipv4Addr::new(10, 231, 0, 0),
    Ipv4Addr::new(172, 29, 240, 0),
    Ipv4Addr::new(192, 168, 224, 0),
];
const PREFIX_BITS: u32 = 20;

/// Returns the programs that the network needs and this machine lacks.
pub(crate) fn missing_programs(plugin_dirs: &[PathBuf]) -> Vec<&'static str> {
    let path: Vec<_> = std::env::split_paths(&plugin::search_path()).collect();
    let plugins = ["bridge", "host-local", "portmap"].map(|name| (name, plugin_dirs));
    let all = plugins.into_iter().chain([("iptables", &path[..])]);
    let missing = all.filter(|(name, dirs)| plugin::find(name, dirs).is_err());
    missing.map(|(name, _)| name).collect()
}

/// Writes the configuration into `folder`, and logs whether tasks can join the network.
pub(super) fn configure(folder: &Path, plugin_dirs: &[PathBuf]) -> Result<(), IsolatorError> {
    let routes = fs::read_to_string("/proc/net/route").unwrap_or_default();
    let path = folder.join(format!("{NAME}.conflist"));
    let Some(subnet) = free_subnet(&routes) else {
        tracing::warn!(
            "tasks can't have a bridge: this machine has routes into all subnets that the agent would \
             choose; describe the network '{NAME}' in --network_cni_config_dir"
        );
        // A former agent may have written it.
        let _ = fs::remove_file(path);
        return Ok(());
    };
    let subnet = format!("{subnet}/{PREFIX_BITS}");
    let mut plugins = vec![
        json!({
            "type": "bridge", "bridge": INTERFACE, "isGateway": true, "ipMasq": true, "hairpinMode": true,
            "ipam": {"type": "host-local", "subnet": subnet, "routes": [{"dst": "0.0.0.0/0"}], "dataDir": ADDRESSES},
        }),
        json!({"type": "portmap", "capabilities": {"portMappings": true}}),
    ];
    // Docker and firewalld make the machine drop forwarded packets.
    if plugin::find("firewall", plugin_dirs).is_ok() {
        plugins.push(json!({"type": "firewall"}));
    }
    let config = json!({"cniVersion": "0.4.0", "name": NAME, "plugins": plugins});
    fs::create_dir_all(folder)
        .and_then(|()| fs::write(&path, format!("{config:#}\n")))
        .map_err(failed("write", &path))?;
    match missing_programs(plugin_dirs).join(", ").as_str() {
        "" => tracing::info!("providing the network '{NAME}' with the subnet {subnet}"),
        missing => tracing::warn!(
            "tasks can't have a bridge: this machine lacks {missing}; install the packages \
             containernetworking-plugins and iptables, and restart the agent"
        ),
    }
    Ok(())
}

/// Lets other machines reach mapped ports although Docker makes this one drop forwarded packets. The plugin `firewall`
/// only lets containers connect outwards. `folder` is that of a container which joins the network.
pub(super) async fn admit_mapped_ports(plugins: &Plugins, folder: &Path) {
    let iptables = Iptables {
        plugins,
        folder,
        table: "filter",
    };
    let rule = format!("FORWARD -o {INTERFACE} -m conntrack --ctstate DNAT -j ACCEPT");
    let words: Vec<_> = rule.split(' ').collect();
    if let Err(error) = iptables.ensure(&words).await {
        tracing::warn!("other machines may not reach the mapped ports of '{NAME}': {error}");
    }
}

/// Returns the subnet that the bridge has already, or else the first into which no route of `/proc/net/route` leads.
fn free_subnet(table: &str) -> Option<Ipv4Addr> {
    let address = |hex: &str| Some(u32::from_be(u32::from_str_radix(hex, 16).ok()?));
    let routes = table.lines().filter_map(|line| {
        let mut fields = line.split_whitespace();
        let (interface, destination) = (fields.next()?, address(fields.next()?)?);
        Some((interface, destination, address(fields.nth(5)?)?))
    });
    // Default routes lead everywhere. A VPN splits its own in two.
    let routes: Vec<_> = routes.filter(|(.., mask)| mask.count_ones() > 1).collect();
    let interface_of = |subnet: &Ipv4Addr| {
        let own_mask = u32::MAX << (u32::BITS - PREFIX_BITS);
        let overlapping = routes.iter().filter(|(_, destination, mask)| {
            (destination ^ subnet.to_bits()) & mask & own_mask == 0
        });
        overlapping.map(|it| it.0).max_by_key(|it| *it == INTERFACE)
    };
    let find = |wanted| SUBNETS.into_iter().find(|it| interface_of(it) == wanted);
    find(Some(INTERFACE)).or_else(|| find(None))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_subnet_avoids_the_routes_of_the_machine_and_stays() {
        let free = |routes: &[(&str, [u8; 4], [u8; 4])]| {
            let lines = routes.iter().map(|(interface, destination, mask)| {
                let [destination, mask] = [*destination, *mask].map(u32::from_ne_bytes);
                format!("{interface}\t{destination:08X}\t0\t1\t0\t0\t0\t{mask:08X}\t0\t0\t0\n")
            });
            free_subnet(&lines.collect::<String>())
        };
        assert_eq!(free(&[("eth0", [0; 4], [0; 4])]), Some(SUBNETS[0]));
        let site = ("eth0", [10, 0, 0, 0], [255, 0, 0, 0]);
        assert_eq!(free(&[site]), Some(SUBNETS[1]));
        let own = (INTERFACE, [192, 168, 224, 0], [255, 255, 240, 0]);
        assert_eq!(free(&[site, own]), Some(SUBNETS[2]));
    }
}
