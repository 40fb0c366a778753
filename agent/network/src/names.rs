//! The names that one container sees. Pure.
//!
//! A name means the container itself, or else a service of its own group, or else one in the first further network that has it.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use crate::Member;
use crate::lists::Lists;

/// The names of a container, each with an address.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Names {
    /// The lines for its `/etc/hosts`, beside that of its host name.
    pub hosts: Vec<(Ipv4Addr, String)>,
    /// The answers that its resolver gives before those of its group's list. A name may have several.
    pub answers: Vec<(Ipv4Addr, String)>,
}

impl Names {
    /// Returns `None` while the agent has no list of the member's own network.
    pub(crate) fn of(member: &Member, lists: &Lists) -> Option<Self> {
        let (own, mut names) = (lists.get(&member.network)?, Self::default());
        let mut taken = BTreeSet::from([member.hostname.to_ascii_lowercase()]);
        let mut is_new = |name: &str| taken.insert(name.to_owned());
        for name in member.own_names.iter().filter(|it| is_new(it.as_str())) {
            names.hosts.push((member.address, name.to_string()));
            names.answers.push((member.address, name.to_string()));
        }
        let services = own.services.iter().filter(|it| is_new(it.0.as_str()));
        (names.hosts).extend(services.map(|(name, it)| (it.address, name.to_string())));
        for link in &member.further {
            let Some(list) = lists.get(&link.network) else {
                continue;
            };
            for (name, service) in list.services.iter().filter(|it| is_new(it.0.as_str())) {
                let entry = (link.seen_as.translate(service.address), name.to_string());
                names.hosts.push(entry.clone());
                names.answers.push(entry);
                let instances = service.instances.iter();
                let tasks = instances.map(|it| (link.seen_as.translate(*it), name.of_tasks()));
                names.answers.extend(tasks);
            }
        }
        Some(names)
    }
}

#[cfg(test)]
mod tests {
    use extensions::networks::Subnet;
    use runtime::Instant;

    use super::*;
    use crate::FurtherLink;
    use crate::lists::tests::{id, list};

    #[test]
    fn own_names_come_first_and_then_those_of_the_own_group() {
        let (mut lists, mut front) = (Lists::new(0), list());
        let db = front.services.pop_first().unwrap().1;
        front.services.insert("caddy".parse().unwrap(), db);
        lists.set(id("f", "shop"), list(), Instant::now());
        lists.set(id("f", "front"), front, Instant::now());
        let member = Member {
            container: "c".into(),
            network: id("f", "shop"),
            address: Ipv4Addr::new(10, 232, 1, 1),
            hostname: "Postgres".to_owned(),
            own_names: vec!["db".parse().unwrap()],
            further: vec![FurtherLink {
                network: id("f", "front"),
                address: Ipv4Addr::new(10, 232, 1, 3),
                subnet: Subnet::DEFAULT,
                seen_as: Subnet::DEFAULT.beside(1).unwrap(),
            }],
        };
        let names = Names::of(&member, &lists).unwrap();
        let lines = |all: &[(Ipv4Addr, String)]| {
            Vec::from_iter(
                all.iter()
                    .map(|(address, name)| format!("{address} {name}")),
            )
        };
        assert_eq!(
            lines(&names.hosts),
            ["10.232.1.1 db", "10.232.0.3 web", "10.233.0.2 caddy"]
        );
        assert_eq!(
            lines(&names.answers),
            [
                "10.232.1.1 db",
                "10.233.0.2 caddy",
                "10.233.1.1 tasks.caddy",
                "10.233.1.2 tasks.caddy"
            ]
        );
    }
}
