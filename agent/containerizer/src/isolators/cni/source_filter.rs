//! The rule that keeps a container from sending packets in another's name.
//!
//! A raw socket can forge the sender's address. Seccomp forbids that, but only to the container's own processes, which can
//! pass the socket to another task. The rule is in the socket's network namespace, so it holds for any process.

use std::fs;
use std::net::IpAddr;
use std::path::Path;

use super::plugin::{self, Plugins};
use super::{failed, invalid, namespace};
use crate::isolator::IsolatorError;

/// The file with the rule, beside the namespace. It exists only if the rule is in effect.
const FILE: &str = "source-filter.nft";

/// Lets the container with this folder send IPv4 packets only from its own addresses.
pub(super) async fn install(
    plugins: &Plugins,
    folder: &Path,
    addresses: &[IpAddr],
) -> Result<(), IsolatorError> {
    if !addresses.iter().any(IpAddr::is_ipv4) {
        return Err(invalid("its networks have reported no IPv4 address"));
    }
    let rules = rules(addresses);
    let mut command = std::process::Command::new("nsenter");
    command.env_clear().env("PATH", plugin::search_path());
    command.arg(format!("--net={}", namespace::path(folder).display()));
    command.args(["nft", "-f", "-"]);
    let installed = plugins.run("nft", command, &rules, folder).await;
    installed.map_err(|it| invalid(it.to_string()))?;
    let path = folder.join(FILE);
    fs::write(&path, rules).map_err(failed("write", &path))
}

/// Returns whether the network namespace that is mounted at this path has the rule.
pub(crate) fn is_installed(namespace: &Path) -> bool {
    namespace.with_file_name(FILE).exists()
}

fn rules(addresses: &[IpAddr]) -> String {
    let own = addresses.iter().filter(|it| it.is_ipv4());
    let accepted: String = own.map(|it| format!("ip saddr {it} accept; ")).collect();
    format!(
        "table ip sources {{ chain leaving {{ type filter hook output priority -400; policy drop; \
         oifname lo accept; {accepted}}}; }}\n"
    )
}
