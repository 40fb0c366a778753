//! `network/cni`: named networks, which plugins of the Container Network Interface set up.
//!
//! A container that names networks gets a network namespace, which the plugins connect before its first process
//! starts. Its folder below `--work_dir` keeps the namespace alive, and has its `/etc` files and the steps to undo
//! (`attachments.rs`). The folder is removed last, so a later agent gives back whatever an earlier one has left.
//!
//! One name stands for the private network of the task's group, which needs no plugin (`group.rs`).

mod attachments;
mod config;
mod default_bridge;
mod files;
mod firewall;
mod forwarding;
mod group;
mod plugin;
mod port_mapper;
mod result;
pub(super) mod source_filter;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder};
use std::io;
use std::net::IpAddr;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use agent_network_linux::{FirstNetwork, Groups, Joiner, conntrack, namespace};
use futures_util::future::join;
use messages::v1::network_info::{IpAddress, Protocol};
use messages::v1::{ContainerStatus, NetworkInfo, ResourceStatistics};
use model::ids::ContainerId;
use rustix::process::geteuid;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout_at};

use super::{IsolatorOptions, confinement};
use crate::blocking;
use crate::container::{Container, Kind};
use crate::containerizer::NetworkLoad;
use crate::isolator::{Additions, Isolator, IsolatorError, IsolatorFuture, NewContainer};
use crate::process_table::Entry;
use attachments::Attachments;
use config::Network;
use plugin::Plugins;
use result::Addressing;

pub(super) use default_bridge::missing_programs;
pub use files::NetworkDns;

pub(super) const NAME: &str = "network/cni";

/// Folder in `--work_dir` with a folder for each container, as in Apache Mesos.
const ROOT: &str = "isolators/network/cni";

/// Maximum time for which the end of a container waits until it has left its networks. That goes on afterwards.
const LEAVE_WAIT: Duration = Duration::from_secs(10);
/// Maximum time for which an ended container stays in its networks to deliver the last data of its connections.
const DELIVERY_WAIT: Duration = Duration::from_secs(5);
const DELIVERY_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Delay before a failed attempt to leave is repeated. It doubles each time.
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(1);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(300);
/// Maximum number of ended containers that can't leave their networks. No container joins one beyond that.
const MAX_RETRYING: usize = 1024;

/// Settings of the isolator `network/cni`.
#[derive(Debug, Clone, Default)]
pub struct NetworkOptions {
    /// `--network_cni_config_dir`. Without it, there are no named networks.
    pub config_dir: Option<PathBuf>,
    /// `--network_cni_plugins_dir`: the folders in which plugins are searched.
    pub plugin_dirs: Vec<PathBuf>,
    /// `--network_cni_plugin_timeout`: the time after which a plugin is killed.
    pub plugin_timeout: Duration,
    /// `--network_cni_metrics`: count the traffic of containers in their statistics.
    pub metrics: bool,
    /// The part `mesos` of `--default_container_dns`, by the names of networks. `None` stands for all others.
    pub dns: BTreeMap<Option<String>, NetworkDns>,
    /// `--network_probe_port`: the UDP port on which the agent answers tests of the way between machines.
    pub probe_port: Option<u16>,
}

#[derive(Debug, Clone)]
pub(super) struct Cni(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    options: NetworkOptions,
    groups: Groups,
    root: PathBuf,
    /// The folder with the configuration of the default bridge, if the agent has one.
    default_dir: Option<PathBuf>,
    /// Whether that bridge has lacked its programs at the start.
    lacks_bridge_programs: bool,
    plugins: Plugins,
    restorations: firewall::Counters,
    /// The containers that join or leave networks. One that has joined may be missing.
    phases: Mutex<BTreeMap<ContainerId, Phase>>,
}

/// The progress of a container. Only one plugin may run for it at a time.
#[derive(Debug)]
enum Phase {
    /// The channel closes when no plugin adds the container, or restores its rules, any more.
    Joining(oneshot::Receiver<()>),
    Leaving,
    /// An attempt to leave has failed.
    Retrying,
}

/// The result of the first attempt to leave.
type Left = oneshot::Receiver<Result<(), IsolatorError>>;

impl Cni {
    pub(super) fn new(options: &IsolatorOptions) -> Self {
        let networks = &options.networks;
        let has_bridge = options.isolation.serves_images || networks.config_dir.is_some();
        let root = options.work_dir.join(ROOT);
        Self(Arc::new(Shared {
            groups: Groups::new(
                &options.work_dir,
                &root,
                networks.plugin_timeout,
                networks.probe_port,
                has_bridge,
            ),
            root,
            default_dir: options
                .isolation
                .serves_images
                .then(|| options.work_dir.join(default_bridge::FOLDER)),
            lacks_bridge_programs: options.isolation.serves_images
                && networks.config_dir.is_none()
                && !missing_programs(&networks.plugin_dirs).is_empty(),
            plugins: Plugins::new(networks.plugin_timeout),
            restorations: firewall::Counters::default(),
            options: networks.clone(),
            phases: Mutex::default(),
        }))
    }

    async fn join(&self, new: NewContainer<'_>) -> Result<Additions, IsolatorError> {
        let (id, info) = (&new.container.id, new.config.container_info.as_ref());
        let requests = info.iter().flat_map(|it| &it.network_infos);
        let requests: Vec<_> = requests.filter(|it| it.name.is_some()).cloned().collect();
        match (new.container.kind, requests.is_empty()) {
            (Kind::Plain, false) => {}
            (Kind::Nested, false) => return Err(IsolatorError::Nested("network_infos")),
            (Kind::Nested, true) => return Ok(self.0.inherit(new)),
            _ => return Ok(Additions::default()),
        }
        let hostname = info.map(|it| it.hostname()).filter(|it| !it.is_empty());
        let hostname = hostname.unwrap_or(id.leaf());
        files::check_hostname(hostname)?;
        let (of_group, named): (Vec<_>, Vec<_>) = requests
            .iter()
            .cloned()
            .partition(|it| it.name() == extensions::networks::NETWORK);
        let networks = self.0.find(&named)?;
        let (groups, folder) = (&self.0.groups, self.0.folder(id));
        let joiner = match group::applicant(new.config, &requests, hostname)? {
            Some(applicant) => Some(groups.admit(applicant, &requests).await?),
            None => None,
        };
        let results = self.attach(id, networks, joiner.clone()).await?;

        let in_groups = joiner
            .iter()
            .flat_map(Joiner::addresses)
            .map(|address| Addressing {
                addresses: vec![address.into()],
                ..Addressing::default()
            });
        let in_groups: Vec<_> = in_groups.collect();
        let joined: Vec<_> = named.iter().zip(&results).collect();
        let all = joined
            .iter()
            .copied()
            .chain(of_group.iter().zip(&in_groups));
        let statuses = all.map(|(request, it)| status(request, it));
        let statuses = statuses.collect::<Result<Vec<_>, _>>()?;
        new.container.store_state(NAME, &statuses)?;
        let addresses = in_groups
            .iter()
            .chain(&results)
            .flat_map(|it| &it.addresses);
        let addresses: Vec<_> = addresses.copied().collect();
        if confinement::relies_on_confinement(new)
            && let Err(error) = source_filter::install(&self.0.plugins, &folder, &addresses).await
        {
            tracing::warn!(%id, %error, "the image gets no raw socket for ping; is nftables installed?");
        }
        let address = addresses.into_iter().min_by_key(IpAddr::is_ipv6);
        let dns = joined.iter().map(|(it, result)| self.0.dns(it, result));
        files::write(&folder, hostname, address, &dns.collect::<Vec<_>>())?;
        let gateway = results.first().and_then(|result| result.gateway);
        files::add_hosts(&folder, &new.config.docker_settings().extra_hosts, gateway)?;
        if let Some(joiner) = &joiner {
            groups.give_names(joiner).await?;
        }
        // The agent's address doesn't exist in the container.
        let mut environment = vec![("LIBPROCESS_IP".to_owned(), "0.0.0.0".to_owned())];
        environment.extend(address.map(|it| ("MESOS_CONTAINER_IP".to_owned(), it.to_string())));
        Ok(Additions {
            volumes: files::volumes(&folder, new.launch.root.is_some()),
            environment,
            network_namespace: Some(namespace::path(&folder)),
            hostname: Some(hostname.to_owned()),
            ..Additions::default()
        })
    }

    /// Creates the namespace and runs the plugins. That goes on if the launch is cancelled, because a plugin that is
    /// killed may leave something that it doesn't find again.
    async fn attach(
        &self,
        id: &ContainerId,
        networks: Vec<Network>,
        joiner: Option<Joiner>,
    ) -> Result<Vec<Addressing>, IsolatorError> {
        let (shared, id) = (Arc::clone(&self.0), id.clone());
        let folder = shared.folder(&id);
        // The configurations in it can have passwords.
        let created = DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&folder);
        created.map_err(failed("create", &folder))?;
        let (is_busy, done) = oneshot::channel();
        shared.phases().insert(id.clone(), Phase::Joining(done));
        let attaching = blocking::spawn(async move {
            let _is_busy: oneshot::Sender<()> = is_busy;
            namespace::create(&folder)?;
            if networks
                .iter()
                .any(|it| shared.default_dir(&it.name).is_some())
            {
                forwarding::restrict(&shared.plugins, &folder).await?;
                default_bridge::admit_mapped_ports(&shared.plugins, &folder).await;
            }
            let mut attachments = Attachments::new(id, folder, &shared.options.plugin_dirs);
            // At the same time, so that the group adds little to the start.
            let adding = attachments.add(&shared.plugins, networks);
            let Some(joiner) = joiner else {
                return adding.await;
            };
            let (added, linked) = join(adding, shared.groups.link(&joiner)).await;
            linked?;
            let results = added?;
            let first = results.first().map(|result| FirstNetwork {
                addresses: &result.addresses,
                gateway: result.gateway,
                is_way_out: result.is_way_out,
            });
            shared.groups.connect(&joiner, first).await?;
            Ok(results)
        });
        let stopping = || invalid("the agent is stopping");
        attaching.await.ok_or_else(stopping)?
    }

    /// Begins to take a container out of its networks. Returns `None` if that has begun already.
    fn begin_leaving(&self, id: ContainerId) -> Option<Left> {
        let joining = {
            let mut phases = self.0.phases();
            if matches!(phases.get(&id), Some(Phase::Leaving | Phase::Retrying)) {
                return None;
            }
            phases.insert(id.clone(), Phase::Leaving)
        };
        let (report, left) = oneshot::channel();
        let shared = Arc::clone(&self.0);
        drop(blocking::spawn(async move {
            if let Some(Phase::Joining(done)) = joining {
                let _ = done.await;
            }
            let first = shared.leave(&id).await;
            let has_failed = first.is_err();
            let _ = report.send(first);
            if has_failed {
                shared.retry_leaving(&id).await;
            }
            shared.phases().remove(&id);
        }));
        Some(left)
    }
}

impl Isolator for Cni {
    /// Only warns of faulty networks, because a network's own daemon often writes its configuration after the agent
    /// has started.
    fn check_settings(&self) -> Result<(), IsolatorError> {
        if let Some(folder) = &self.0.options.config_dir {
            config::log_all(folder, &self.0.options.plugin_dirs);
        }
        match self.0.default_dir(default_bridge::NAME) {
            Some(folder) => default_bridge::configure(folder, &self.0.options.plugin_dirs),
            None => Ok(()),
        }
    }

    fn prepare<'a>(&'a self, new: NewContainer<'a>) -> IsolatorFuture<'a, Additions> {
        Box::pin(self.join(new))
    }

    fn status(&self, container: &Container, status: &mut ContainerStatus) {
        let networks = container.state::<Vec<NetworkInfo>>(NAME);
        status.network_infos.extend(networks.unwrap_or_default());
    }

    fn usage(&self, container: &Container, _: &[&Entry], usage: &mut ResourceStatistics) {
        let has_networks = container.record.get().isolators.contains_key(NAME);
        if self.0.options.metrics
            && has_networks
            && let Some(process) = container.process.get()
        {
            namespace::count_traffic(process.id().pid, usage);
        }
    }

    fn routers(&self) -> Option<Arc<dyn agent_network::Routers>> {
        Some(self.0.groups.routers())
    }

    fn use_networks(&self, actor: agent_network::Handle) {
        self.0.groups.use_actor(actor);
    }

    fn network_load(&self) -> Option<NetworkLoad> {
        Some(NetworkLoad {
            lacks_forwarding: self.0.lacks_forwarding(),
            lacks_bridge_programs: self.0.lacks_bridge_programs,
            plugins_active: self.0.plugins.active(),
            containers_stuck: self.0.retrying(),
            rules_restored: self.0.restorations.succeeded(),
            rule_restore_errors: self.0.restorations.failed(),
        })
    }

    fn cleanup<'a>(&'a self, container: &'a Container) -> IsolatorFuture<'a> {
        Box::pin(async {
            if !self.0.folder(&container.id).exists() {
                return Ok(());
            }
            wait(self.begin_leaving(container.id.clone())).await
        })
    }

    fn cleanup_orphans<'a>(&'a self, running: &'a BTreeSet<ContainerId>) -> IsolatorFuture<'a> {
        firewall::watch(&self.0);
        Box::pin(async {
            let entries = match fs::read_dir(&self.0.root) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
                entries => entries.map_err(failed("read", &self.0.root))?,
            };
            let names = entries.flatten().map(|entry| entry.file_name());
            let ids = names.map(|name| ContainerId::from(name.to_string_lossy().into_owned()));
            let orphans = ids.filter(|id| !running.contains(id));
            let leaving: Vec<_> = orphans.filter_map(|id| self.begin_leaving(id)).collect();
            wait(leaving).await
        })
    }
}

impl Shared {
    fn phases(&self) -> MutexGuard<'_, BTreeMap<ContainerId, Phase>> {
        self.phases.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn retrying(&self) -> usize {
        let is_retrying = |phase: &&Phase| matches!(phase, Phase::Retrying);
        self.phases().values().filter(is_retrying).count()
    }

    /// Returns whether containers have networks on a machine that forwards nothing. The plugin `bridge` switches
    /// forwarding on, but `sysctl --system` may switch it off again.
    fn lacks_forwarding(&self) -> bool {
        let setting = fs::read_to_string("/proc/sys/net/ipv4/ip_forward");
        let has_containers = || self.root.read_dir().is_ok_and(|mut it| it.next().is_some());
        setting.is_ok_and(|it| it.trim() == "0") && has_containers()
    }

    fn folder(&self, id: &ContainerId) -> PathBuf {
        self.root.join(id.as_str())
    }

    /// Shows the files of the outermost container in the image of a nested one, which is in the same namespaces.
    fn inherit(&self, new: NewContainer<'_>) -> Additions {
        let folder = self.folder(&new.container.id.root());
        let volumes =
            (new.launch.root.is_some() && folder.exists()).then(|| files::volumes(&folder, true));
        Additions {
            volumes: volumes.unwrap_or_default(),
            ..Additions::default()
        }
    }

    /// Returns the folder with the agent's own configuration of a network, unless the operator has one.
    fn default_dir(&self, name: &str) -> Option<&PathBuf> {
        let mut given = self.options.config_dir.iter();
        let own = self.default_dir.as_ref();
        own.filter(|_| name == default_bridge::NAME && !given.any(|it| config::has(it, name)))
    }

    /// Reads the configurations of the requested networks, or tells why a container can't join them.
    fn find(&self, requests: &[NetworkInfo]) -> Result<Vec<Network>, IsolatorError> {
        let mut names = BTreeSet::new();
        let find = |request: &NetworkInfo| {
            let name = request.name();
            let refuse = |reason: &str| not_joined(name, reason);
            let Some(folder) = self.default_dir(name).or(self.options.config_dir.as_ref()) else {
                return Err(refuse(
                    "this agent has no named networks; start it with --network_cni_config_dir",
                ));
            };
            if !names.insert(name.to_owned()) {
                return Err(refuse("network_infos names it twice; remove one entry"));
            }
            let network = config::find(folder, &self.options.plugin_dirs, request);
            let network = network.map_err(|reason| refuse(&reason))?;
            if !geteuid().is_root() {
                return Err(refuse("that needs an agent that runs as root"));
            }
            if self.retrying() >= MAX_RETRYING {
                return Err(refuse(&format!(
                    "{MAX_RETRYING} ended containers can't leave their networks; the agent's log tells why"
                )));
            }
            Ok(network)
        };
        requests.iter().map(find).collect()
    }

    /// Returns the resolver's settings for a network. Unless its plugins name servers, `--default_container_dns`
    /// supplies the parts that they leave out.
    fn dns(&self, request: &NetworkInfo, result: &Addressing) -> NetworkDns {
        let (own, defaults) = (result.dns.clone(), &self.options.dns);
        match defaults.get(&request.name).or(defaults.get(&None)) {
            Some(default) if own.nameservers.is_empty() => own.completed_by(default),
            _ => own,
        }
    }

    /// Undoes all that a container's folder tells, and removes it.
    async fn leave(&self, id: &ContainerId) -> Result<(), IsolatorError> {
        let folder = self.folder(id);
        self.plugins.wait_for_orphan(&folder).await;
        // A server exits when the kernel has taken its last response, megabytes of which may not have been sent yet.
        let deadline = Instant::now() + DELIVERY_WAIT;
        while Instant::now() < deadline && namespace::is_sending(&folder) {
            sleep(DELIVERY_POLL_INTERVAL).await;
        }
        let left = self.groups.leave(&folder).await;
        if let Some(mut attachments) = Attachments::read(&folder, &self.options.plugin_dirs)? {
            attachments.delete(&self.plugins).await?;
        }
        left?;
        namespace::remove(&folder)?;
        match fs::remove_dir_all(&folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(failed("remove", &folder)),
        }
    }

    async fn retry_leaving(&self, id: &ContainerId) {
        self.phases().insert(id.clone(), Phase::Retrying);
        let mut delay = FIRST_RETRY_DELAY;
        loop {
            sleep(delay).await;
            delay = MAX_RETRY_DELAY.min(delay * 2);
            match self.leave(id).await {
                Ok(()) => return tracing::info!(container = %id, "left its networks at last"),
                Err(error) => tracing::warn!(container = %id, ?delay, "will try again: {error}"),
            }
        }
    }
}

/// Waits for first attempts to leave, at most [`LEAVE_WAIT`] in all. Returns the last error.
async fn wait(leaving: impl IntoIterator<Item = Left>) -> Result<(), IsolatorError> {
    let (deadline, mut result) = (Instant::now() + LEAVE_WAIT, Ok(()));
    for left in leaving {
        match timeout_at(deadline, left).await {
            Ok(Ok(Ok(()))) => {}
            Ok(Ok(Err(error))) => result = Err(error),
            _ => tracing::warn!("a CNI plugin is slow to take a container out of its network"),
        }
    }
    result
}

/// Returns a requested network with the addresses that the container has got in it.
fn status(request: &NetworkInfo, result: &Addressing) -> Result<NetworkInfo, IsolatorError> {
    let is_assigned = |it: config::Address| result.addresses.contains(&it.ip);
    let is_missing = |text: &&str| !text.parse().is_ok_and(is_assigned);
    if let Some(missing) = config::requested_addresses(request).find(is_missing) {
        return Err(not_joined(
            request.name(),
            &format!(
                "its plugins did not assign the requested address {missing}; remove it from \
                 network_infos.ip_addresses, or use an IPAM plugin such as host-local"
            ),
        ));
    }
    let describe = |address: &IpAddr| IpAddress {
        protocol: Some(match address {
            IpAddr::V4(_) => Protocol::IPv4.into(),
            IpAddr::V6(_) => Protocol::IPv6.into(),
        }),
        ip_address: Some(address.to_string()),
    };
    Ok(NetworkInfo {
        ip_addresses: result.addresses.iter().map(describe).collect(),
        ..request.clone()
    })
}

fn invalid(text: impl Into<String>) -> IsolatorError {
    IsolatorError::Invalid(text.into())
}

fn not_joined(network: &str, reason: &str) -> IsolatorError {
    invalid(format!("cannot join the network '{network}': {reason}"))
}

fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> IsolatorError {
    let path = path.to_owned();
    move |reason| IsolatorError::File {
        action,
        path,
        reason,
    }
}
