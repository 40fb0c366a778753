//! The checks of `uses` and `publish` in a user's request. A revert that the scheduler starts is never refused by them.

use std::collections::{BTreeMap, BTreeSet};

use extensions::networks::probe::{self, TUNNEL_PORTS};

use super::{Admission, Edits, invalid};
use crate::proxy::{Protocol, PublishedPort};
use crate::request::{Change, Refusal};
use crate::scheduler::handle::proxies;
use crate::spec::Spec;
use crate::state::{State, Workload};
use crate::{Name, proxy};

const MANAGED: &str = "belongs to the proxy, which the scheduler runs while any port is published";

/// Refuses a request that names the proxy or its key.
pub(crate) fn protect_proxy(state: &State, name: &Name) -> Result<(), Refusal> {
    if state.workloads.get(name).is_some_and(|it| it.is_proxy()) {
        return Err(invalid(name, "name", MANAGED));
    }
    Ok(())
}

impl Admission<'_> {
    /// Refuses all changes of the proxy but a restart.
    pub(crate) fn check_proxy_changes(&self, changes: &[Change]) -> Result<(), Refusal> {
        changes.iter().try_for_each(|change| match change {
            Change::Put { name, .. }
            | Change::Rollback(name, _)
            | Change::Revert(name, _)
            | Change::Stop(name)
            | Change::Remove(name)
            | Change::Retire(name) => protect_proxy(self.store, name),
            _ => Ok(()),
        })
    }

    /// Refuses edits after which a published or used port could not work.
    pub(crate) fn check_publishing(&self, edits: &Edits) -> Result<(), Refusal> {
        let is_proxy = |name: &Name| self.store.workload(name).is_some_and(Workload::is_proxy);
        let edited = edits.workloads.iter().filter(|(name, _)| !is_proxy(name));
        let specs = edited.filter_map(|(name, next)| Some((name, &next.as_ref()?.spec)));
        for (name, spec) in specs.clone() {
            if spec.task.secrets().any(is_proxy) {
                return Err(invalid(name, "secrets", MANAGED));
            }
            self.check_reserved_ports(name, spec)?;
            for used in spec.proxied_uses(name) {
                if let Some(fault) = self.why_unusable(used, edits) {
                    return Err(invalid(name, "uses", format!("names '{used}', {fault}")));
                }
            }
            let needs_proxy =
                spec.proxied_uses(name).next().is_some() || spec.proxied_ports().next().is_some();
            let takes_name =
                edits.workloads.contains_key(&proxy::name()) && !is_proxy(&proxy::name());
            if needs_proxy && (proxies::is_name_taken(self.store) || takes_name) {
                return Err(Refusal::Conflict(format!(
                    "'{name}' needs the proxy: first remove the service, job or secret named '{}'",
                    proxy::NAME
                ))
                .about(name, ""));
            }
        }
        self.check_users(edits)?;
        if specs.clone().any(|(_, it)| it.published().next().is_some()) {
            self.check_numbers(edits)?;
        }
        let mut checked = BTreeSet::new();
        let mut roots = specs.filter(|(name, _)| !edits.used_services(self.store, name).is_empty());
        roots.try_for_each(|(name, _)| self.check_circles(name, edits, &mut checked))
    }

    /// Refuses the port of a daemon, unless the service has it already and so must stay changeable.
    fn check_reserved_ports(&self, name: &Name, spec: &Spec) -> Result<(), Refusal> {
        let config = &self.settings.config().proxy;
        let proxied = config.numbers(spec).into_iter().map(|it| it.0);
        for port in proxied.chain(spec.direct_ports()) {
            let (first, last) = (probe::PORT, *TUNNEL_PORTS.end());
            let owner = if port.protocol == Protocol::Udp && (first..=last).contains(&port.number) {
                format!("since the tunnels of private networks have UDP ports {first} to {last}")
            } else if config.reserved_ports.contains(&port.number) {
                "the port of one of the cluster's daemons".to_owned()
            } else {
                continue;
            };
            if self.ports.owner(port) != Some(name) {
                let message =
                    format!("can't be published on {port}, {owner}: choose another number");
                return Err(invalid(name, "ports", message));
            }
        }
        Ok(())
    }

    /// Returns why a name can't stand in `uses`, as the end of a sentence.
    fn why_unusable(&self, service: &Name, edits: &Edits) -> Option<&'static str> {
        match edits.spec(self.store, service) {
            None => Some("which is not a service"),
            Some(spec) if spec.job().is_some() => Some("which is a job: `after` waits for a job"),
            Some(spec) if spec.task.tcp_ports().next().is_none() => Some("which has no TCP port"),
            Some(spec) if spec.task.open_ports().next().is_none() => Some(
                "which is in a private network and publishes no port on all agents: give both \
                 `private_network: true` in one group, or publish its port",
            ),
            Some(_) if protect_proxy(self.store, service).is_err() => Some("which is the proxy"),
            Some(_) => None,
        }
    }

    /// Refuses to remove a service, or its last port, while another workload uses it.
    fn check_users(&self, edits: &Edits) -> Result<(), Refusal> {
        for name in edits.workloads.keys() {
            let uses_it = |user: &Name| {
                let spec = edits.spec(self.store, user);
                spec.is_some_and(|it| it.proxied_uses(user).any(|used| used == name))
            };
            let mut users = self.store.users_of(name);
            if self.why_unusable(name, edits).is_some()
                && let Some(user) = users.find(|it| uses_it(it))
            {
                if edits.spec(self.store, name).is_some_and(Spec::is_member) {
                    return Err(Refusal::Conflict(format!(
                        "'{user}' uses '{name}' from outside its private network: take both into it in one \
                         deployment, or publish the port"
                    )).about(name, ""));
                }
                return Err(Refusal::Conflict(format!(
                    "'{user}' uses '{name}', which must stay a service with a TCP port: \
                     first remove it from those 'uses'"
                ))
                .about(name, ""));
            }
        }
        Ok(())
    }

    /// Refuses a `publish` number that another service has.
    fn check_numbers(&self, edits: &Edits) -> Result<(), Refusal> {
        let mut owners = BTreeMap::new();
        for service in self.store.services() {
            let name = &service.name;
            if edits.spec(self.store, name).is_some() {
                let numbers = service.used_ports.values();
                let numbers = numbers.chain(service.former_ports.keys());
                owners.extend(numbers.map(|it| (PublishedPort::tcp(*it), name)));
            }
            if !edits.workloads.contains_key(name) {
                let specs = service.publishing_specs().chain([service.spec()]);
                for spec in specs {
                    let proxied = self.settings.config().proxy.numbers(spec);
                    let ports = proxied
                        .into_iter()
                        .map(|it| it.0)
                        .chain(spec.direct_ports());
                    owners.extend(ports.map(|it| (it.on_all_agents(), name)));
                }
            }
        }
        for (name, next) in &edits.workloads {
            let ports = next.iter().flat_map(|it| &it.spec.task.ports).enumerate();
            let published = ports.flat_map(|(index, it)| it.published().map(move |it| (index, it)));
            for (index, port) in published {
                let former = owners.insert(port.on_all_agents(), name);
                if let Some(other) = former.filter(|it| *it != name) {
                    let message = format!("can't be published on {port}: '{other}' has that port");
                    return Err(invalid(name, &format!("ports/{index}"), message));
                }
            }
        }
        Ok(())
    }

    /// Returns the job through which a workload uses a service, unless it uses that itself.
    fn job_between(&self, edits: &Edits, user: &Name, used: &Name) -> Option<Name> {
        let uses_it = |spec: &Spec| spec.uses().any(|it| it == used);
        let spec = edits.spec(self.store, user).filter(|it| !uses_it(it))?;
        let mut jobs = spec.jobs_before().iter();
        jobs.find(|job| edits.spec(self.store, job).is_some_and(uses_it))
            .cloned()
    }

    /// Refuses a circle that `root` leads to. `checked` has the workloads that lead to none.
    fn check_circles(
        &self,
        root: &Name,
        edits: &Edits,
        checked: &mut BTreeSet<Name>,
    ) -> Result<(), Refusal> {
        let mut path = vec![(root.clone(), edits.used_services(self.store, root))];
        let mut on_path = BTreeSet::from([root.clone()]);
        while let Some((name, open)) = path.last_mut() {
            match open.pop() {
                None => {
                    on_path.remove(name);
                    checked.insert(name.clone());
                    path.pop();
                }
                Some(next) if checked.contains(&next) => {}
                Some(next) if on_path.insert(next.clone()) => {
                    let open = edits.used_services(self.store, &next);
                    path.push((next, open));
                }
                Some(next) => {
                    let users = path.iter().map(|(name, _)| name);
                    let steps = users.clone().zip(users.skip(1).chain([&next]));
                    let step = |(user, used)| match self.job_between(edits, user, used) {
                        Some(job) => format!("{user} -> {job} -> "),
                        None => format!("{user} -> "),
                    };
                    let names: String = steps.map(step).collect();
                    let message = format!(
                        "leads to a circle, {names}{next}: give one of them a `publish` number in \
                         place of being used, and connect to that at $HOST"
                    );
                    let has_uses = |it: &Spec| it.uses().next().is_some();
                    let field = if edits.spec(self.store, root).is_some_and(has_uses) {
                        "uses"
                    } else {
                        "dependencies"
                    };
                    return Err(invalid(root, field, message));
                }
            }
        }
        Ok(())
    }
}
