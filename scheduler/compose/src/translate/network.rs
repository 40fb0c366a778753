//! Translates the names and the ports of services.

use std::collections::{BTreeMap, BTreeSet};

use extensions::networks::HostName;
use scheduler_core::spec::FIRST_UNPRIVILEGED_PORT;
use serde_json::json;

use super::definition::Definition;
use crate::node::{At, Place};
use crate::project::{Project, Service};
use crate::report::Report;

/// The further names of all services. Each name leads to one service.
pub(super) struct Names<'a> {
    aliases: BTreeMap<&'a str, BTreeMap<String, &'a Place>>,
    /// The services whose `hostname` is the name of another one.
    without_hostname: BTreeSet<&'a str>,
    /// Whether the file keeps any service from another one, or from the outside.
    has_segments: bool,
}

impl<'a> Names<'a> {
    pub(super) fn new(project: &'a Project, report: &Report) -> Self {
        let services = || {
            project
                .services
                .iter()
                .map(|(name, it)| (name.as_str(), it))
        };
        let mut owners: BTreeMap<_, _> = services()
            .map(|(name, _)| (name.to_ascii_lowercase(), name))
            .collect();
        // Returns whether the name is new, or `None` if another service has it.
        let mut claim = |owner: &'a str, name: &str, place: &Place| {
            let is_new = !owners.contains_key(name);
            if *owners.entry(name.to_owned()).or_insert(owner) == owner {
                return Some(is_new);
            }
            report.warn(place, "has no effect: another service has this name");
            None
        };
        let mut names = Self {
            aliases: BTreeMap::new(),
            without_hostname: BTreeSet::new(),
            has_segments: has_segments(project),
        };
        for (owner, service) in services() {
            if let Some(At { place, value }) = &service.hostname
                && claim(owner, &value.to_ascii_lowercase(), place).is_none()
            {
                names.without_hostname.insert(owner);
            }
        }
        for (name, service) in services() {
            let own = service
                .aliases
                .iter()
                .map(|it| (name, &it.value, &it.place));
            let linked = service
                .links
                .iter()
                .map(|it| (it.value.0.as_str(), &it.value.1, &it.place));
            for (owner, alias, place) in own.chain(linked) {
                let alias = alias.to_ascii_lowercase();
                if alias.parse::<HostName>().is_err() {
                    report.warn(place, "has no effect: it can't be a host name");
                } else if claim(owner, &alias, place) == Some(true) {
                    names.aliases.entry(owner).or_default().insert(alias, place);
                }
            }
        }
        names
    }

    pub(super) fn add(&self, name: &str, service: &Service, definition: &mut Definition) {
        definition.set("private_network", &service.place, true);
        definition.copy(
            "hostname",
            service
                .hostname
                .as_ref()
                .filter(|_| !self.without_hostname.contains(name)),
        );
        let networks = &service.networks;
        if self.has_segments {
            definition.set("segments", &networks.place, json!(networks.value));
        }
        if service.is_internal {
            definition.set("internal", &networks.place, true);
        }
        for At { place, value } in &service.external_networks {
            definition.push("networks", place, value.as_str());
        }
        for (alias, place) in self.aliases.get(name).into_iter().flatten() {
            definition.push("aliases", place, alias.as_str());
        }
    }
}

fn has_segments(project: &Project) -> bool {
    let services = || project.services.values();
    // Services with the same networks count once, so there are few pairs.
    let distinct: BTreeSet<_> = services().map(|service| &service.networks.value).collect();
    let is_apart = |one: &&BTreeSet<String>| distinct.iter().any(|other| other.is_disjoint(one));
    services().any(|service| service.is_internal) || distinct.iter().any(is_apart)
}

pub(super) fn add_ports(
    service: &Service,
    is_job: bool,
    report: &Report,
    definition: &mut Definition,
) {
    // Files often have one port for IPv4 and for IPv6. It is on loopback only if all its entries are.
    let (mut published, mut direct) = (BTreeMap::new(), BTreeSet::new());
    for At { place, value: port } in &service.ports {
        let is_loopback = port
            .address
            .is_some_and(|it| it.to_canonical().is_loopback());
        match port.published {
            _ if is_job => report.warn(place, "has no effect: the service runs to its end, as a job"),
            _ if service.is_internal => report.warn(place, "is not published, as in Compose: no network of the service leads outside"),
            None => report.warn(place, "is not published, so only the project's services reach it. To publish it, write PUBLISHED:TARGET"),
            Some(_) if !is_loopback && port.address.is_some_and(|it| !it.is_unspecified()) => report.refuse(
                place,
                "is not supported with this address: remove it to publish the port on all addresses of all agents, or write 127.0.0.1",
            ),
            Some(number) => {
                let (first, is_closed) = published.entry((number, port.is_udp, port.target)).or_insert((place, is_loopback));
                if *is_closed != is_loopback {
                    report.warn(
                        if is_loopback { place } else { first },
                        "leaves the port open on all addresses, since another entry publishes it there. In an override file, write `ports: !override`",
                    );
                }
                *is_closed &= is_loopback;
                if port.is_direct && number >= FIRST_UNPRIVILEGED_PORT {
                    report.warn(place, "is published on all agents, and its clients appear as the agent: `mode: host` works only below 1024");
                } else if port.is_direct && !is_loopback {
                    direct.insert((number, port.is_udp));
                }
            }
        }
    }
    let mut previous = None;
    for ((number, is_udp, target), (place, is_loopback)) in published {
        if previous.replace((number, is_udp)) == Some((number, is_udp)) {
            report.refuse(place, "publishes the same number as another port. In an override file, write `ports: !override`");
        }
        let port = json!({
            "name": format!("{}-{number}", if is_udp { "udp" } else { "tcp" }),
            "container": target,
            "publish": number,
            "protocol": is_udp.then_some("udp"),
            "mode": direct.contains(&(number, is_udp)).then_some("host"),
            "loopback": is_loopback.then_some(true),
        });
        definition.push("ports", place, port);
    }
}
