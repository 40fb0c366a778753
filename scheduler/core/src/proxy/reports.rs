//! The scheduler's knowledge of the proxies that run.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use model::TaskId;

use super::{MAX_FAILURES, PublishedPort, Report, split_address};
use crate::Timestamp;
use crate::spec::Network;
use crate::state::{Agent, Instance, PortFault};

/// The proxies that run.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Reports {
    /// By their addresses. Of several agents on one machine, only one proxy can listen on a port, and it serves the
    /// tasks of all.
    machines: BTreeMap<String, Machine>,
    /// The host of an agent whose proxy has crashed or finds no room.
    pub(crate) missing: Option<String>,
    /// Whether a proxy is launched, and does not run yet.
    pub(crate) is_starting: bool,
    /// The last time at which a silent proxy answered again, failed or ended.
    pub(crate) recovered: Timestamp,
}

#[derive(Debug, Clone, Default, PartialEq)]
struct Machine {
    host: String,
    proxies: BTreeMap<TaskId, Proxy>,
}

#[derive(Debug, Clone, Default, PartialEq)]
struct Proxy {
    /// Its latest report to this leader.
    report: Option<Report>,
    /// Whether it should have answered by now.
    is_silent: bool,
    /// Whether an earlier leader may have given it lists.
    is_inherited: bool,
    /// Whether it has reached the limit of its health check, although its agent can be reached. It then serves nobody.
    is_failing: bool,
}

/// The addresses that a proxy has for one port.
pub(crate) struct Knowledge<'a> {
    /// `None` if it may have any.
    pub(crate) addresses: Option<&'a Arc<[String]>>,
    pub(crate) is_silent: bool,
}

impl Proxy {
    fn answer(&self) -> Option<&Report> {
        self.report.as_ref().filter(|_| !self.is_silent)
    }
}

impl Machine {
    fn answers(&self) -> impl Iterator<Item = &Report> {
        self.proxies.values().filter_map(Proxy::answer)
    }

    fn knowledge(&self, port: PublishedPort) -> impl Iterator<Item = Knowledge<'_>> {
        let serving = self.proxies.values().filter(|it| !it.is_failing);
        serving.filter_map(move |proxy| {
            let addresses = match &proxy.report {
                Some(report) => Some(report.lists.get(&port)?),
                None => proxy.is_inherited.then_some(None)?,
            };
            Some(Knowledge {
                addresses,
                is_silent: proxy.is_silent,
            })
        })
    }

    fn fault(&self, port: PublishedPort) -> Option<PortFault> {
        let host = || self.host.clone();
        let failures = self.proxies.values();
        let failures = failures.map(|it| it.answer()?.ports.get(&port)?.as_ref());
        if let Some(reason) = failures.reduce(Option::and).flatten() {
            let reason = format!("on {}, {reason}", self.host);
            return Some(PortFault::Taken { port, reason });
        }
        if self.proxies.values().any(|it| it.is_silent) {
            return Some(PortFault::ProxySilent(host()));
        }
        let is_full = self.answers().any(|it| it.full.contains(&port));
        is_full.then(|| PortFault::ProxyFull(host()))
    }

    /// Returns the fault of a port if `report`, which is from this machine, names some of the `listed` addresses as failing.
    fn unanswered(
        &self,
        report: &Report,
        port: PublishedPort,
        listed: &[String],
    ) -> Option<PortFault> {
        let failing = report.failing.get(&port)?;
        let failures = listed.iter().filter_map(|it| failing.get_key_value(it));
        let failure = *failures.clone().min()?.1;
        let addresses: BTreeSet<_> = failures.map(|it| it.0.clone()).collect();
        Some(PortFault::Unanswered {
            port,
            host: self.host.clone(),
            addresses,
            failure,
        })
    }
}

impl Reports {
    /// Keeps the reports of the proxies that run, and forgets the others. Returns whether one has begun or ceased to fail.
    pub(crate) fn set_running<'a>(
        &mut self,
        running: impl Iterator<Item = &'a Instance>,
        is_inherited: impl Fn(&TaskId) -> bool,
        now: Timestamp,
    ) -> bool {
        let mut has_changed = false;
        let before = std::mem::take(&mut self.machines).into_values();
        let mut before = BTreeMap::from_iter(before.flat_map(|it| it.proxies));
        for instance @ Instance { task_id, agent, .. } in running {
            let mut proxy = before.remove(task_id).unwrap_or_else(|| Proxy {
                is_inherited: is_inherited(task_id),
                ..Proxy::default()
            });
            let is_failing = instance.health.iter().any(|it| it.failures >= MAX_FAILURES);
            if std::mem::replace(&mut proxy.is_failing, is_failing) != is_failing {
                (has_changed, self.recovered) = (true, now);
            }
            let machine = self.machines.entry(agent.address().to_owned()).or_default();
            machine.host.clone_from(&agent.host);
            machine.proxies.insert(task_id.clone(), proxy);
        }
        if before.values().any(|it| it.is_silent) {
            self.recovered = now;
        }
        has_changed
    }

    /// Records a proxy's report, or its silence. Returns the ports of `all` whose state has changed.
    pub(crate) fn record(
        &mut self,
        instance: &Instance,
        report: Option<Report>,
        all: impl Iterator<Item = PublishedPort>,
        now: Timestamp,
    ) -> Vec<PublishedPort> {
        let machine = self.machines.get_mut(instance.agent.address());
        let Some(proxy) = machine.and_then(|it| it.proxies.get_mut(&instance.task_id)) else {
            return Vec::new();
        };
        let has_turned = proxy.is_silent != report.is_none();
        let has_changed = |port: &PublishedPort| {
            let [old, new] = [proxy.answer(), report.as_ref()].map(|report| {
                let it = report?;
                // The list matters only beside failures.
                let failing = it.failing.get(port).map(|all| (all, it.lists.get(port)));

                Some((it.ports.get(port), it.full.contains(port), failing))
            });
            has_turned || old != new
        };
        let changed = all.filter(has_changed).collect();
        if proxy.is_silent && has_turned {
            self.recovered = now;
        }
        proxy.is_silent = report.is_none();
        proxy.report = report.or(proxy.report.take());
        changed
    }

    /// Returns the address at which a task in `network` reaches the proxy on its agent, if it can.
    pub(crate) fn host(&self, agent: &Agent, network: &Network) -> Option<String> {
        let is_loopback = (agent.address().parse()).is_ok_and(|it: IpAddr| it.is_loopback());
        if !is_loopback || *network == Network::Host {
            return Some(agent.address().to_owned());
        }
        let mut reports = self.machines.get(agent.address())?.answers();
        Some(reports.find_map(|it| it.bridge)?.to_string())
    }

    pub(crate) fn is_listening(&self, agent: &Agent, port: PublishedPort) -> bool {
        let machine = self.machines.get(agent.address());
        machine.is_some_and(|it| it.answers().any(|it| it.ports.get(&port) == Some(&None)))
    }

    /// Returns whether a proxy answers, and all that are not silent have tried to listen on a port with a list that
    /// `is_good`.
    pub(crate) fn is_served(
        &self,
        port: PublishedPort,
        is_good: impl Fn(&[String]) -> bool,
    ) -> bool {
        let all = self.machines.values().flat_map(|it| it.proxies.values());
        let mut awaited = all.filter(|it| !it.is_silent).peekable();
        let serves = |it: &Report| {
            it.ports.contains_key(&port) && it.lists.get(&port).is_some_and(|it| is_good(it))
        };
        !self.is_starting
            && awaited.peek().is_some()
            && awaited.all(|it| it.report.as_ref().is_some_and(serves))
    }

    /// Returns the lists that the proxies have for a port. Equal ones in a row count once.
    pub(crate) fn knowledge(&self, port: PublishedPort) -> Vec<Knowledge<'_>> {
        let machines = self.machines.values();
        let mut all: Vec<_> = machines.flat_map(|it| it.knowledge(port)).collect();
        all.dedup_by_key(|it| (it.addresses.map(Arc::as_ptr), it.is_silent));
        all
    }

    /// Returns the lists that the proxies of one machine have for a port.
    pub(crate) fn knowledge_on(&self, machine: &str, port: PublishedPort) -> Vec<Knowledge<'_>> {
        let machine = self.machines.get(machine).into_iter();
        machine.flat_map(|it| it.knowledge(port)).collect()
    }

    /// Returns the first reason why requests to a port may fail on some machine. `listed` are the addresses behind it.
    pub(crate) fn fault(&self, port: PublishedPort, listed: &[String]) -> Option<PortFault> {
        let unanswered = |machine: &Machine| {
            let mut reports = machine.answers();
            reports.find_map(|it| machine.unanswered(it, port, listed))
        };
        // A loopback port depends only on the machines of its instances.
        let machines: Vec<_> = if port.is_local() {
            let own = listed.iter().filter_map(|it| split_address(it).1);
            own.map(|it| self.machines.get(it)).collect()
        } else {
            self.machines.values().map(Some).collect()
        };
        let may_lack_proxy = !port.is_local() || machines.iter().any(Option::is_none);
        let missing = self.missing.clone().filter(|_| may_lack_proxy);
        let mut machines = machines.into_iter().flatten();
        let fault = machines.clone().find_map(|it| it.fault(port));
        fault
            .or_else(|| missing.map(PortFault::ProxyMissing))
            .or_else(|| machines.find_map(unanswered))
    }

    /// Returns why the requests of an agent's tasks to a port may fail. They don't while the proxy reaches any instance.
    pub(crate) fn fault_on(&self, agent: &Agent, port: PublishedPort) -> Option<PortFault> {
        let Some(machine) = self.machines.get(agent.address()) else {
            return Some(PortFault::ProxyMissing(agent.host.clone()));
        };
        machine.fault(port).or_else(|| {
            let report = machine.answers().find(|it| it.reaches_none(port))?;
            machine.unanswered(report, port, report.lists.get(&port)?)
        })
    }
}
