//! The flags of named networks.

use std::env::split_paths;
use std::path::PathBuf;

use containerizer::NetworkOptions;
use daemon::flags::{Flag, Flags};

use super::{OptionError, docker};

pub(crate) const FLAGS: &[Flag] = &[
    Flag::text(
        "network_cni_config_dir",
        "Directory with the CNI configurations of the networks that tasks can join by name.",
    ),
    Flag::bool(
        "network_cni_metrics",
        "Count the traffic of containers in named networks in their statistics.",
    )
    .default("true"),
    Flag::duration(
        "network_cni_plugin_timeout",
        "Kill a CNI plugin that runs for longer than this.",
    )
    .default("30secs"),
    Flag::text(
        "network_cni_plugins_dir",
        "Colon-separated directories with CNI plugins.",
    )
    .default("/opt/cni/bin:/usr/lib/cni:/usr/libexec/cni"),
    Flag::integer(
        "network_probe_port",
        "UDP port on which the agent answers tests of whether tunnels can reach it.",
    ),
];

/// Returns the settings of the isolator `network/cni`.
pub(super) fn read(flags: &Flags) -> Result<NetworkOptions, OptionError> {
    let config_dir: Option<String> = flags.get("network_cni_config_dir")?;
    let plugin_dirs: String = flags.get("network_cni_plugins_dir")?;
    // A later agent may need the plugins, and run in another directory. Empty entries are left out.
    let plugin_dirs = split_paths(&plugin_dirs).filter_map(|it| std::path::absolute(it).ok());
    Ok(NetworkOptions {
        config_dir: config_dir.filter(|it| !it.is_empty()).map(PathBuf::from),
        plugin_dirs: plugin_dirs.collect(),
        plugin_timeout: flags.get("network_cni_plugin_timeout")?,
        metrics: flags.get("network_cni_metrics")?,
        dns: docker::dns::read_for_cni(flags)?,
        probe_port: flags.get("network_probe_port")?,
    })
}
