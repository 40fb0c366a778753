//! The files `/etc/hosts`, `/etc/hostname` and `/etc/resolv.conf` of a container with its own network.

use std::fs::{self, Permissions};
use std::io::Write as _;
use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use extensions::image_settings::ExtraHost;
use launch::Volume;
use serde::Deserialize;

use super::{failed, invalid};
use crate::isolator::IsolatorError;

const NAMES: [&str; 3] = ["hosts", "hostname", "resolv.conf"];

/// The kernel's limit, see sethostname(2).
const MAX_HOSTNAME_BYTES: usize = 64;

/// The machine's name servers, and those to which systemd-resolved forwards.
const HOST_RESOLVERS: [&str; 2] = ["/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"];

/// The settings of a container's resolver.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct NetworkDns {
    /// Addresses of name servers.
    pub nameservers: Vec<String>,
    /// The local domain.
    pub domain: Option<String>,
    /// Domains in which short names are looked up.
    pub search: Vec<String>,
    /// Options of the resolver, such as `ndots:2`.
    pub options: Vec<String>,
}

impl NetworkDns {
    /// Takes the parts that these settings lack from `other`.
    pub(super) fn completed_by(self, other: &Self) -> Self {
        let either = |own: Vec<String>, other: &[String]| match own.is_empty() {
            true => other.to_vec(),
            false => own,
        };
        let domain = self.domain.filter(|it| !it.is_empty());
        Self {
            nameservers: either(self.nameservers, &other.nameservers),
            domain: domain.or_else(|| other.domain.clone()),
            search: either(self.search, &other.search),
            options: either(self.options, &other.options),
        }
    }
}

pub(super) fn check_hostname(name: &str) -> Result<(), IsolatorError> {
    let is_allowed = |it: char| it.is_ascii_graphic() && it != '#';
    match name.len() <= MAX_HOSTNAME_BYTES && name.chars().all(is_allowed) {
        true => Ok(()),
        false => Err(invalid(format!(
            "the hostname {name:?} is invalid; use at most {MAX_HOSTNAME_BYTES} letters, digits, dots and hyphens"
        ))),
    }
}

/// Writes the files into a container's folder. `dns` has the settings of its networks, in their order.
pub(super) fn write(
    folder: &Path,
    hostname: &str,
    address: Option<IpAddr>,
    dns: &[NetworkDns],
) -> Result<(), IsolatorError> {
    let own = address.map_or("127.0.1.1".to_owned(), |it| it.to_string());
    let hosts = format!("127.0.0.1 localhost\n::1 localhost\n{own} {hostname}\n");
    let mut resolver = String::new();
    if dns.iter().all(|it| it.nameservers.is_empty()) {
        resolver = reachable(HOST_RESOLVERS.map(|it| fs::read_to_string(it).unwrap_or_default()));
    }
    resolver.push_str(&resolver_lines(dns));
    for (name, text) in NAMES
        .into_iter()
        .zip([hosts, format!("{hostname}\n"), resolver])
    {
        let path = folder.join(name);
        fs::write(&path, text)
            .and_then(|()| fs::set_permissions(&path, Permissions::from_mode(0o644)))
            .map_err(failed("write", &path))?;
    }
    Ok(())
}

/// Adds lines to the file `hosts` in a container's folder. `gateway` is the machine's address in its first network.
pub(super) fn add_hosts(
    folder: &Path,
    hosts: &[ExtraHost],
    gateway: Option<IpAddr>,
) -> Result<(), IsolatorError> {
    if hosts.is_empty() {
        return Ok(());
    }
    let gateway = gateway.ok_or_else(|| invalid("extra_hosts needs a network with a gateway"))?;
    let lines: String = hosts.iter().map(|host| host.line(gateway)).collect();
    let path = folder.join("hosts");
    let opened = fs::File::options().append(true).open(&path);
    (opened.and_then(|mut file| file.write_all(lines.as_bytes()))).map_err(failed("write", &path))
}

/// Returns the mounts of the files. Without an image, they can only hide files that the machine has.
pub(super) fn volumes(folder: &Path, has_image: bool) -> Vec<Volume> {
    let targets = NAMES.map(|name| (folder.join(name), Path::new("/etc").join(name)));
    let targets = targets
        .into_iter()
        .filter(|(_, it)| has_image || it.exists());
    targets
        .map(|(file, it)| Volume::of_host(file, it))
        .collect()
}

/// Selects the machine's `resolv.conf`, unless all its name servers are on loopback, which a container has for itself.
fn reachable([own, upstream]: [String; 2]) -> String {
    let has_server = |text: &str| {
        let servers = text.lines().filter_map(|it| it.strip_prefix("nameserver"));
        let mut servers = servers.filter_map(|it| it.trim().parse::<IpAddr>().ok());
        servers.any(|it| !it.is_loopback())
    };
    let text = match !has_server(&own) && has_server(&upstream) {
        true => upstream,
        false => own,
    };
    format!("{}\n", text.trim_end())
}

/// Merges the settings of networks into lines of `resolv.conf`. The last domain counts.
fn resolver_lines(dns: &[NetworkDns]) -> String {
    let merged = |field: fn(&NetworkDns) -> &[String]| {
        let mut words = Vec::new();
        for word in dns.iter().flat_map(field) {
            if !word.is_empty() && !words.contains(&word.as_str()) {
                words.push(word.as_str());
            }
        }
        words
    };
    let domain = merged(|it| it.domain.as_slice()).pop();
    let mut lines = vec![
        ("domain", Vec::from_iter(domain)),
        ("search", merged(|it| &it.search)),
        ("options", merged(|it| &it.options)),
    ];
    let servers = merged(|it| &it.nameservers).into_iter();
    lines.extend(servers.map(|server| ("nameserver", vec![server])));
    let lines = lines.into_iter().filter(|(_, words)| !words.is_empty());
    let lines = lines.map(|(key, words)| format!("{key} {}\n", words.join(" ")));
    lines.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn the_settings_of_several_networks_are_merged() {
        let one = json!({"nameservers": ["10.0.0.1"], "domain": "a", "search": ["a"]});
        let two = json!({"nameservers": ["10.0.0.1", "10.1.0.1"], "domain": "b", "search": ["b"], "options": ["ndots:2"]});
        let [one, two]: [NetworkDns; 2] = [one, two].map(|it| from_value(it).unwrap());
        assert_eq!(
            resolver_lines(&[one, two]),
            "domain b\nsearch a b\noptions ndots:2\nnameserver 10.0.0.1\nnameserver 10.1.0.1\n"
        );
    }

    #[test]
    fn a_network_without_name_servers_keeps_its_other_settings() {
        let own = json!({"search": ["own"], "options": ["ndots:5"]});
        let default = json!({"nameservers": ["10.0.0.1"], "domain": "site", "search": ["site"]});
        let [own, default]: [NetworkDns; 2] = [own, default].map(|it| from_value(it).unwrap());
        assert_eq!(
            resolver_lines(&[own.completed_by(&default)]),
            "domain site\nsearch own\noptions ndots:5\nnameserver 10.0.0.1\n"
        );
    }

    #[test]
    fn a_name_server_on_loopback_is_replaced_by_those_behind_it() {
        let [stub, real, other] =
            ["127.0.0.53", "10.0.0.1", "10.0.0.2"].map(|it| format!("nameserver {it}\n"));
        assert_eq!(reachable([stub.clone(), real.clone()]), real);
        assert_eq!(reachable([other.clone(), real]), other);
        assert_eq!(reachable([stub.clone(), String::new()]), stub);
    }

    #[test]
    fn a_hostname_cannot_add_lines_to_the_files() {
        check_hostname("web-1.shop_a").unwrap();
        for name in ["a\n10.0.0.1 bank", "a b", &"a".repeat(65)] {
            check_hostname(name).unwrap_err();
        }
    }
}
