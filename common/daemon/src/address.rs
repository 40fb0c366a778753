//! The addresses that a daemon listens on and advertises.
//!
//! A daemon that was given no address stays on loopback, unless a setting shows that other machines take part.

mod choice;
mod identity;
mod reach;

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use self::identity::Identity;
use self::reach::Reach;
use crate::flags::{FlagError, Flags};
use runtime::Node;
use thiserror::Error;
use tracing::{info, warn};

/// Value of `--ip` that gives no address. Unlike a missing flag, it ignores the default of earlier releases.
const AUTO: &str = "auto";

/// The flag with a command that prints the address.
const DISCOVERY: &str = "ip_discovery_command";

/// The addresses of a daemon.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    /// The address to listen on.
    pub listen: SocketAddr,
    /// The address in the daemon's pids, if it differs from `listen`.
    pub advertise: Option<SocketAddr>,
    /// The host name to advertise.
    pub hostname: String,
    /// Whether to refuse messages whose sender's address differs from the connection's.
    pub require_peer_address_match: bool,
    /// The address that the daemon has chosen itself, which [`Self::remember`] records.
    pub chosen: Option<IpAddr>,
}

/// The reason why the addresses can't be determined.
#[derive(Debug, Error)]
pub enum AddressError {
    /// A flag is invalid.
    #[error(transparent)]
    Flag(#[from] FlagError),
    /// A flag or variable is not an IP address.
    #[error("'{value}' of {name} is not an IP address")]
    NotAnIp {
        /// The name of the flag or variable.
        name: &'static str,
        /// Its value.
        value: String,
    },
    /// Other machines take part, and this machine has no address that others reach.
    #[error("no network leads to the cluster yet; if that is wrong, set --ip")]
    NoNetwork,
    /// A variable is not a boolean.
    #[error("'{value}' of {name} is not a boolean: expected true or false")]
    NotABool {
        /// The variable's name.
        name: &'static str,
        /// Its value.
        value: String,
    },
    /// A variable is not a port.
    #[error("'{value}' of {name} is not a port")]
    NotAPort {
        /// The variable's name.
        name: &'static str,
        /// Its value.
        value: String,
    },
}

impl Address {
    /// Reads `--ip`, `--port`, `--advertise_ip`, `--advertise_port`, `--hostname` and the
    /// `LIBPROCESS_` variables. Flags take precedence. `variable` reads the environment. `cluster` is where
    /// the other daemons are found, such as `zk://host:port/path`.
    pub fn resolve(
        flags: &Flags,
        cluster: Option<&str>,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, AddressError> {
        let given: Option<String> = flags.get("ip")?;
        let is_auto = given.as_deref() == Some(AUTO);
        let ip = match (given.filter(|_| !is_auto), flags.is_given(DISCOVERY)) {
            (Some(_), true) => {
                return Err(FlagError::Duplicate(DISCOVERY.into(), "ip".into()).into());
            }
            (Some(ip), false) => Some(parse_ip("--ip", &ip)?),
            (None, true) => Some(discover_ip(&flags.get::<String>(DISCOVERY)?)?),
            (None, false) => ip_variable("LIBPROCESS_IP", &variable)?,
        };
        let port = match port_variable("LIBPROCESS_PORT", &variable)? {
            Some(port) if port != 0 && !flags.is_given("port") => port,
            _ => flags.get::<u16>("port")?,
        };
        // Drivers have no work directory.
        let work_dir: Option<PathBuf> = flags.get("work_dir").unwrap_or_default();
        let advertise_ip = match flags.get::<Option<String>>("advertise_ip")? {
            Some(ip) => Some(parse_ip("--advertise_ip", &ip)?),
            None => ip_variable("LIBPROCESS_ADVERTISE_IP", &variable)?,
        };
        let advertise_port = match flags.get::<Option<u16>>("advertise_port")? {
            Some(port) => Some(port),
            None => port_variable("LIBPROCESS_ADVERTISE_PORT", &variable)?,
        };
        let mut hostname: Option<String> = flags.get("hostname")?;
        if hostname.take_if(|name| name.is_empty()).is_some() {
            warn!("ignoring --hostname, which is empty");
        }
        if hostname
            .iter()
            .any(|name| name.contains(char::is_whitespace))
        {
            warn!("--hostname has a space, so others can't connect to that name");
        }
        let remote = cluster.filter(|cluster| !is_here(cluster));
        let identity = work_dir.as_deref().map(Identity::of);
        let has_moved = identity.as_ref().is_some_and(|identity| identity.has_moved);
        let apaches = has_moved.then(identity::apaches_address).flatten();
        let mut chosen = None;
        let mut own_ip = || match (apaches, remote) {
            (Some(ip), _) => ip,
            (None, Some(cluster)) => {
                *chosen.insert(choice::choose(hosts(cluster), work_dir.as_deref()))
            }
            (None, None) => choice::default_route(),
        };
        let reach = || {
            let settings = reach::Settings {
                flags,
                is_auto,
                advertise_ip,
                hostname: hostname.as_deref(),
            };
            settings.reach(identity.as_ref())
        };
        // The network may not be up yet.
        let on_network = |ip: IpAddr| {
            (!ip.is_loopback())
                .then_some(ip)
                .ok_or(AddressError::NoNetwork)
        };
        let listen_ip = match ip {
            Some(ip) => ip,
            None if has_moved => Ipv4Addr::UNSPECIFIED.into(),
            None if remote.is_some() => on_network(own_ip())?,
            None => match reach() {
                Reach::Loopback => Ipv4Addr::LOCALHOST.into(),
                Reach::Network(ip) => on_network(ip)?,
            },
        };
        let public_ip = match advertise_ip {
            Some(ip) => ip,
            None if listen_ip.is_unspecified() => own_ip(),
            None => listen_ip,
        };
        // This record lets a daemon that began alone take its route to the cluster when it joins one.
        let chosen = chosen.or((ip.is_none() && listen_ip.is_loopback()).then_some(listen_ip));
        let advertise =
            (advertise_ip.is_some() || advertise_port.is_some() || public_ip != listen_ip)
                .then(|| SocketAddr::new(public_ip, advertise_port.unwrap_or(port)));
        let hostname = match hostname {
            Some(hostname) => hostname,
            None if flags.get::<bool>("hostname_lookup")? => match &identity {
                Some(identity) => identity.host_name(public_ip),
                None => identity::earlier_host_name(public_ip),
            },
            None => public_ip.to_string(),
        };
        Ok(Self {
            listen: SocketAddr::new(listen_ip, port),
            advertise,
            hostname,
            chosen,
            require_peer_address_match: bool_variable(
                "LIBPROCESS_REQUIRE_PEER_ADDRESS_IP_MATCH",
                &variable,
            )?,
        })
    }

    /// Records the rules for the daemon's name, and an address that it has chosen itself, so that it keeps both. Call it
    /// before anything else is written to the work directory.
    pub fn remember(&self, work_dir: Option<&Path>) {
        let Some(work_dir) = work_dir else {
            return;
        };
        if let Err(error) = Identity::of(work_dir).record(self, work_dir) {
            warn!(%error, "can't record the host name in --work_dir, so it may change; set --hostname");
        }
        if let Some(ip) = self.chosen
            && let Err(error) = choice::record(ip, work_dir)
        {
            warn!(%error, "can't record the address {ip} in --work_dir, so it may change; set --ip");
        }
    }

    /// Returns whether anybody who reaches this daemon can run commands. Logs a warning if other machines can,
    /// or how to admit them if they are shut out by default. `asks_nobody` is whether it needs no credentials for that.
    pub fn check_access(&self, asks_nobody: bool, node: &Node) -> bool {
        let is_open = asks_nobody && !node.requires_certificates();
        let gauge = node.metrics().gauge("daemon/open_to_all");
        gauge.set(f64::from(u8::from(is_open)));
        if self.listen.ip().is_loopback() && self.chosen.is_some() {
            info!(
                "only this machine can reach this daemon; to admit others, set --ip to an address of this machine"
            );
        }
        if is_open && !self.listen.ip().is_loopback() {
            warn!(
                "whoever reaches {} can run commands on this cluster's machines; see docs/operate/security.md",
                self.listen
            );
        }
        is_open
    }

    /// Logs a warning if `peer` can't reach the advertised address because it is a loopback
    /// address. Debian, for example, maps the host's own name to `127.0.1.1`.
    pub fn warn_if_unreachable(&self, peer: &str) {
        let public = self.advertise.unwrap_or(self.listen).ip();
        if self.is_unreachable(peer) {
            warn!(
                "advertising {public}, which other hosts cannot reach, while {peer} is elsewhere: \
                 set --ip or --advertise_ip to an address of this host"
            );
        }
    }

    /// Returns whether `peer`, such as `host:port` or `zk://host:port/path`, is on another host and can't
    /// reach this daemon.
    fn is_unreachable(&self, peer: &str) -> bool {
        let public = self.advertise.unwrap_or(self.listen).ip();
        public.is_loopback() && !is_here(peer)
    }
}

/// Returns the hosts in `host:port`, a list of these, or `zk://…`.
fn hosts(peer: &str) -> impl Iterator<Item = &str> {
    let peer = peer.trim();
    let peer = peer.strip_prefix("zk://").unwrap_or(peer);
    let hosts = peer.rsplit_once('@').map_or(peer, |(_, hosts)| hosts);
    let (hosts, _) = hosts.split_once('/').unwrap_or((hosts, ""));
    hosts.split(',').map(|address| {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        host.trim().trim_matches(['[', ']'])
    })
}

fn is_here(peer: &str) -> bool {
    hosts(peer).all(|host| {
        let is_loopback = |ip: IpAddr| ip.is_loopback();
        host.is_empty()
            || host.eq_ignore_ascii_case("localhost")
            || host.parse().is_ok_and(is_loopback)
    })
}

/// Runs a shell command that prints an address. Its errors appear on our standard error.
fn discover_ip(command: &str) -> Result<IpAddr, AddressError> {
    let mut shell = Command::new("/bin/sh");
    let output = shell
        .args(["-c", command])
        .stderr(Stdio::inherit())
        .output();
    let printed = output.and_then(|output| match output.status.success() {
        true => Ok(output.stdout),
        false => Err(io::Error::other(format!(
            "--{DISCOVERY} ended with {}",
            output.status
        ))),
    });
    let printed = printed.map_err(|error| FlagError::Configuration(command.into(), error))?;
    parse_ip(
        "--ip_discovery_command",
        String::from_utf8_lossy(&printed).trim(),
    )
}

fn parse_ip(name: &'static str, value: &str) -> Result<IpAddr, AddressError> {
    value.trim().parse().map_err(|_| AddressError::NotAnIp {
        name,
        value: value.to_owned(),
    })
}

fn ip_variable(
    name: &'static str,
    variable: &impl Fn(&str) -> Option<String>,
) -> Result<Option<IpAddr>, AddressError> {
    variable(name)
        .map(|value| parse_ip(name, &value))
        .transpose()
}

fn port_variable(
    name: &'static str,
    variable: &impl Fn(&str) -> Option<String>,
) -> Result<Option<u16>, AddressError> {
    variable(name)
        .map(|value| {
            value.trim().parse().map_err(|_| AddressError::NotAPort {
                name,
                value: value.clone(),
            })
        })
        .transpose()
}

fn bool_variable(
    name: &'static str,
    variable: &impl Fn(&str) -> Option<String>,
) -> Result<bool, AddressError> {
    match variable(name).as_deref().map(str::trim) {
        None | Some("false" | "0") => Ok(false),
        Some("true" | "1") => Ok(true),
        Some(value) => Err(AddressError::NotABool {
            name,
            value: value.to_owned(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use crate::flags::{Flag, Loaded, Program};

    use super::*;
    use crate::COMMON;

    const PROGRAM: Program = Program {
        name: "test",
        version: "0",
        environment_prefix: "TEST_",
        arguments: "",
        flags: &[COMMON, &[Flag::integer("port", "Port.").default("5050")]],
    };

    #[test]
    fn a_command_can_tell_the_address() {
        let flag = "--ip_discovery_command=echo 127.0.0.$((1 + 1))";
        let address = resolve(
            &[flag, "--ip=auto", "--hostname=", "--no-hostname_lookup"],
            &[],
        );
        assert_eq!(address.unwrap().hostname, "127.0.0.2");
        for (args, words) in [
            (
                &[flag, "--ip=127.0.0.1"][..],
                "already loaded via name 'ip'",
            ),
            (&["--ip_discovery_command=exit 3"], "exit status: 3"),
            (&["--ip_discovery_command=echo x"], "'x' of --ip_discovery"),
        ] {
            let error = resolve(args, &[]).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }

    fn resolve(args: &[&str], variables: &[(&str, &str)]) -> Result<Address, AddressError> {
        let args = args.iter().map(|&arg| arg.to_owned());
        let none: [(String, String); 0] = [];
        let loaded = PROGRAM.load(args, none);
        let Ok(Loaded::Run(flags)) = loaded else {
            panic!("{loaded:?}");
        };
        let variable = |name: &str| {
            let known = variables.iter().find(|(known, _)| *known == name);
            known.map(|(_, value)| (*value).to_owned())
        };
        Address::resolve(&flags, Some("zk://localhost:2181/mesos"), variable)
    }

    #[test]
    fn flags_take_precedence_over_variables() {
        let variables = [
            ("LIBPROCESS_IP", "127.0.0.9"),
            ("LIBPROCESS_PORT", "6000"),
            ("LIBPROCESS_ADVERTISE_IP", "10.1.1.1"),
            ("LIBPROCESS_ADVERTISE_PORT", "7000"),
            ("LIBPROCESS_REQUIRE_PEER_ADDRESS_IP_MATCH", "true"),
        ];
        let address = resolve(&[], &variables).unwrap();
        assert_eq!(address.listen, "127.0.0.9:6000".parse().unwrap());
        assert_eq!(address.advertise, "10.1.1.1:7000".parse().ok());
        assert!(address.require_peer_address_match);
        let flags = [
            "--ip=127.0.0.1",
            "--port=1",
            "--advertise_ip=10.2.2.2",
            "--advertise_port=2",
        ];
        let address = resolve(&flags, &variables).unwrap();
        assert_eq!(address.listen, "127.0.0.1:1".parse().unwrap());
        assert_eq!(address.advertise, "10.2.2.2:2".parse().ok());
        let address = resolve(&["--ip=127.0.0.1"], &[]).unwrap();
        assert_eq!(
            (address.advertise, address.hostname.as_str()),
            (None, "localhost")
        );
        assert!(!address.require_peer_address_match);
    }

    #[test]
    fn a_cluster_on_one_machine_stays_on_loopback() {
        for args in [
            &[][..],
            &["--ip=auto"],
            &["--hostname=localhost"],
            &["--advertise_ip=127.0.0.2"],
        ] {
            let address = resolve(args, &[]).unwrap();
            assert!(address.listen.ip().is_loopback(), "{args:?}");
        }
        let address = resolve(&["--ip=auto"], &[("LIBPROCESS_IP", "10.1.1.1")]).unwrap();
        assert_eq!(address.listen.ip().to_string(), "10.1.1.1");
    }

    #[test]
    fn errors_name_the_variable_and_its_value() {
        for (name, value) in [
            ("LIBPROCESS_IP", "here"),
            ("LIBPROCESS_PORT", "65536"),
            ("LIBPROCESS_REQUIRE_PEER_ADDRESS_IP_MATCH", "maybe"),
        ] {
            let error = resolve(&["--ip=127.0.0.1"], &[(name, value)]);
            let error = if name == "LIBPROCESS_IP" {
                resolve(&[], &[(name, value)])
            } else {
                error
            };
            let text = error.unwrap_err().to_string();
            assert!(text.contains(name) && text.contains(value), "{text}");
        }
    }

    #[test]
    fn unreachable_addresses_are_detected() {
        let address = resolve(&["--ip=127.0.1.1"], &[]).unwrap();
        for elsewhere in [
            "10.0.0.1:5050",
            "master.example:5050",
            "master@10.0.0.1:5050",
            "zk://****@localhost:2181,10.0.0.1:2181/mesos",
        ] {
            assert!(address.is_unreachable(elsewhere), "{elsewhere}");
        }
        for here in [
            "",
            "127.0.0.1:5050",
            "localhost:5050",
            "master@127.0.1.1:5050",
            "zk://LOCALHOST:2181, 127.0.0.1:2182,[::1]:2181/mesos",
        ] {
            assert!(!address.is_unreachable(here), "{here}");
        }
        let address = resolve(&["--ip=127.0.1.1", "--advertise_ip=10.0.0.2"], &[]).unwrap();
        assert!(!address.is_unreachable("10.0.0.1:5050"));
    }
}
