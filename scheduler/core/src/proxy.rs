//! The data that the scheduler and its proxies exchange, and the proxy's definition.
//!
//! The proxy is an ordinary service with one instance on each agent. The scheduler defines it while any port is
//! published.

mod port;
mod reports;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use imbl::{OrdMap, OrdSet};
use model::TaskId;
use serde::{Deserialize, Serialize};

pub(crate) use port::local_address;
pub use port::{Protocol, PublishedPort, is_for_machine, split_address};
pub(crate) use reports::{Knowledge, Reports};

use crate::Name;
use crate::spec::{
    Backoff, Checker, Command, Count, EnvValue, HealthCheck, HostPort, Kind, Port, PortRef, Probe,
    Resources, Rollout, Service, Spec, Task,
};
use crate::state::{SecretValue, State, Workload};

/// The name of the program, of its service, and of the secret with its key.
pub const NAME: &str = "mesos-proxy";

/// The variable with the key that signs the lists.
pub const KEY_VARIABLE: &str = "MESOS_PROXY_KEY";

/// The variable with the IP address of the proxy's agent.
pub const IP_VARIABLE: &str = "MESOS_PROXY_IP";

/// The variable with which the proxy also listens on IPv6.
pub const IPV6_VARIABLE: &str = "MESOS_PROXY_IPV6";

/// The ports on which only privileged processes may listen.
pub(crate) const SYSTEM_PORTS: Range<u16> = 1..1024;

/// The note that tells the proxy from a user's service of the same name.
const MARK: &str = "proxy";

/// The proxy's memory. Half of it is for the buffers of its connections, at their limit.
const MEGABYTES: f64 = 128.0;

/// Number of failed health checks after which a proxy counts as dead. One may only be the beginning of a partition.
const MAX_FAILURES: u32 = 2;

/// The operator's settings for the proxy.
#[derive(Debug, Clone, PartialEq)]
pub struct ProxyConfig {
    /// The CPUs of each proxy.
    pub cpus: f64,
    /// The `PATH` in which agents look for the program `mesos`. By default the agent's.
    pub search_path: Option<String>,
    /// Whether the service ports of all services are published.
    pub serves_service_ports: bool,
    /// Whether published ports also open on IPv6.
    pub has_ipv6: bool,
    /// The proxy's Unix user, if it is not the scheduler's.
    pub user: Option<String>,
    /// Whether the proxy gets that user only when a port below 1024 is published, so that an upgrade restarts none.
    pub is_user_on_demand: bool,
    /// The ports of the daemons, which no service may publish.
    pub reserved_ports: BTreeSet<u16>,
}

/// The proxies that run, and all that they must know.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Routing {
    /// The `host:port` of the instances behind each published port.
    pub lists: OrdMap<PublishedPort, Arc<[String]>>,
    /// Those of these ports that are open only for `uses`. They answer no strangers.
    pub internal: OrdSet<PublishedPort>,
    /// The `host:port` at which each proxy takes the lists, by its task's ID.
    pub proxies: OrdMap<TaskId, String>,
    /// The key that signs the lists.
    pub key: Option<SecretValue>,
    /// The rule for addresses that the proxies have from earlier leaders. `None` once these are dropped.
    pub kept: Option<Kept>,
}

/// The addresses of earlier leaders that stay beside the lists. They may be those of tasks which the state doesn't know.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Kept {
    /// The ports whose tasks are all known.
    pub except_ports: OrdSet<PublishedPort>,
    /// The addresses of the tasks that this leader has launched or stopped.
    pub except_addresses: OrdSet<String>,
}

/// A proxy's answer to the lists.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// For each port, the reason why the proxy can't listen there, or `None` if it listens.
    pub ports: BTreeMap<PublishedPort, Option<String>>,
    /// The address at which containers with their own network reach it, if its agent is on loopback.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bridge: Option<IpAddr>,
    /// The ports that take no further connection.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub full: BTreeSet<PublishedPort>,
    /// For each port, the addresses to which it has been unable to connect for some seconds.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub failing: BTreeMap<PublishedPort, BTreeMap<String, ConnectFailure>>,
    /// The lists that it has confirmed. The scheduler adds them.
    #[serde(skip)]
    pub lists: OrdMap<PublishedPort, Arc<[String]>>,
}

/// The way in which an instance has not accepted a connection. A proxy tries the lower one first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ConnectFailure {
    /// Nothing listens at its address, or a firewall rejects the connection.
    Refused,
    /// Its machine has not answered, or can't be reached.
    Silent,
}

/// The release of a running proxy. An upgrade restarts no task, so it can be older than its agent's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProxyRelease {
    /// The address of its machine.
    pub host: String,
    /// A number such as `1.13.0`.
    pub release: String,
}

impl Default for ProxyConfig {
    fn default() -> Self {
        Self {
            cpus: Resources::default().cpus,
            search_path: None,
            serves_service_ports: false,
            has_ipv6: false,
            user: None,
            is_user_on_demand: false,
            reserved_ports: BTreeSet::new(),
        }
    }
}

impl ProxyConfig {
    /// Returns the ports that a definition publishes by itself, each with its key.
    pub(crate) fn numbers(&self, spec: &Spec) -> Vec<(PublishedPort, String)> {
        let mut numbers = Vec::new();
        for (_, key, port) in spec.task.keyed_ports() {
            let is_direct = port.is_direct;
            let published = port.published().filter(|_| !is_direct || self.has_ipv6);
            numbers.extend(published.map(|own| (PublishedPort { is_direct, ..own }, key.clone())));
        }
        for (_, key, port) in spec.task.open_ports() {
            // A task that listens on its service port needs that number for itself.
            let is_served = self.serves_service_ports
                && port.service != 0
                && port.host != HostPort::Fixed(port.service)
                && !port.wants_service_port;
            numbers.extend(is_served.then_some((PublishedPort::tcp(port.service), key)));
        }
        numbers
    }
}

impl Report {
    /// Returns whether a port has addresses, and the proxy can connect to none of them.
    fn reaches_none(&self, port: PublishedPort) -> bool {
        let (Some(list), Some(failing)) = (self.lists.get(&port), self.failing.get(&port)) else {
            return false;
        };
        !list.is_empty() && list.iter().all(|it| failing.contains_key(it))
    }
}

impl Routing {
    /// Returns the lists for a proxy that had `inherited` before this leader. First prunes `inherited` by `kept`.
    pub fn lists_with(
        &self,
        inherited: &mut BTreeMap<PublishedPort, Vec<String>>,
    ) -> BTreeMap<PublishedPort, Vec<String>> {
        inherited.retain(|port, addresses| {
            let kept = self
                .kept
                .as_ref()
                .filter(|it| !it.except_ports.contains(port));
            addresses.retain(|it| kept.is_some_and(|kept| !kept.except_addresses.contains(it)));
            !addresses.is_empty()
        });
        let mut lists = inherited.clone();
        for (port, own) in &self.lists {
            let list = lists.entry(*port).or_default();
            let present = BTreeSet::from_iter(list.iter().cloned());
            list.extend(own.iter().filter(|it| !present.contains(*it)).cloned());
        }
        lists
    }

    /// Returns the bytes of the key.
    pub fn key_bytes(&self) -> Option<&[u8]> {
        self.key.as_ref().map(|it| &*it.0)
    }
}

impl Workload {
    /// Returns whether it is the proxy that the scheduler runs.
    pub fn is_proxy(&self) -> bool {
        self.name.as_str() == NAME && self.spec().notes.contains_key(MARK)
    }
}

pub(crate) fn name() -> Name {
    Name::fixed(NAME)
}

pub(crate) fn spec(config: &ProxyConfig, user: Option<&str>, state: &State) -> Spec {
    // A proxy with another key must not be adopted, since it would refuse the lists.
    let key = state.secrets.get(&name());
    let label = key.map(|it| ("key-since".to_owned(), it.changed.to_string()));
    let mut env = BTreeMap::from([(KEY_VARIABLE.to_owned(), EnvValue::Secret(name()))]);
    if config.has_ipv6 {
        env.insert(IPV6_VARIABLE.to_owned(), EnvValue::Text("true".to_owned()));
    }
    let task = Task {
        command: Command::Program {
            program: "mesos".to_owned(),
            arguments: vec![NAME.to_owned()],
        },
        resources: Resources {
            cpus: config.cpus,
            mem: MEGABYTES,
            ..Resources::default()
        },
        env,
        labels: label.into_iter().collect(),
        user: user.map(str::to_owned),
        ports: vec![Port {
            name: Some("control".to_owned()),
            ..Port::default()
        }],
        ..Task::default()
    };
    // The scheduler checks, so that a proxy to which it can't send the lists shows as unhealthy.
    let check = HealthCheck {
        probe: Probe::Http {
            port: PortRef::Index(0),
            path: "/health".to_owned(),
            tls: false,
        },
        checker: Checker::Scheduler,
        grace: Duration::from_secs(60),
        // All requests through a frozen proxy hang. Detection, kill and restart take at most 15 seconds.
        interval: Duration::from_secs(2),
        timeout: Duration::from_secs(3),
        delay: Duration::ZERO,
        max_failures: MAX_FAILURES,
        unhealthy_after: None,
        dials_like_proxy: false,
    };
    let service = Service {
        count: Count::PerAgent,
        health_checks: vec![check],
        // All proxies share the delay, and an agent's ports are closed during it.
        backoff: Backoff {
            initial: Duration::from_millis(100),
            factor: 2.0,
            max: Duration::from_secs(10),
        },
        rollout: Rollout {
            handover: Duration::ZERO,
            auto_revert: false,
            ..Rollout::default()
        },
        ..Service::default()
    };
    Spec {
        task,
        kind: Kind::Service(service),
        notes: [(MARK.to_owned(), String::new())].into(),
        concealed: [].into(),
    }
}
