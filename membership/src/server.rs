//! The actor on a server: its endpoints, and the effects of its core.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use daemon::flags::{Flag, Loaded, Program};
use daemon::{
    Address, Authentication, Batch, BatchActor, Chassis, Common, Profile, SharedSnapshot,
    Surroundings,
};
use futures_util::future::join_all;
use membership_core::server::{CallId, Effect, Input, Server, Snapshot};
use model::release::RELEASE;
use runtime::http::{Help, Method, Request, Responder, Response};
use runtime::metrics::{Counter, Description};
use runtime::{Actor, Context, Declaration, Node, Placement};
use tracing::{info, warn};

use crate::api::Servers;
use crate::cluster::Cluster;
use crate::host::{Host, TICK_INTERVAL};
use crate::logins::Logins;
use crate::machine::Machine;
use crate::people::Rank;
use crate::protocol::{Call, MachineState, Refusal, ServerInfo};
use crate::roster::{ADMIN, MONITOR};
use crate::{Result, Secret, gateway, list};

const ACTOR: &str = "membership";
/// Maximum size of a call, unless it is from another server.
const MAX_CALL_BYTES: usize = 8 << 10;
/// Maximum size of all requests that arrive at the same time. Those for the gateway can be as large as any daemon's.
pub(crate) const MAX_BODIES_BYTES: usize = 128 << 20;
/// Time after which a failed write of the roster is repeated.
const WRITE_RETRY_DELAY: Duration = Duration::from_secs(2);

/// The daemon takes no flags, and its logins are those of the roster. So the chassis gets the defaults of these.
const PROGRAM: Program = Program {
    name: "mesos-membership",
    version: daemon::VERSION,
    environment_prefix: "MESOS_MEMBERSHIP_",
    arguments: "",
    flags: &[
        &[Flag::path("http_credentials", "Not used.")],
        daemon::AUTHENTICATION,
    ],
};

const METRICS: &[Description] = &[
    Description::counter(
        "membership/calls_refused",
        "membership_calls_refused_total",
        "Calls that were refused, such as attempts to join with a wrong token or above the rate limit.",
    ),
    Description::counter(
        "membership/logins_refused",
        "membership_logins_refused_total",
        "Requests with a wrong login, or above the rate limit for checking chosen passwords.",
    ),
    Description::gauge(
        "membership/gateway_requests",
        "membership_gateway_requests",
        "Requests and streams that the gateway is passing on.",
    ),
    Description::counter(
        "membership/gateway_requests_refused",
        "membership_gateway_requests_refused_total",
        "Requests that the gateway has refused, because it or their login had too many.",
    ),
    Description::gauge(
        "membership/backup_failed",
        "membership_backup_failed",
        "1 if this server's latest daily backup has failed.",
    ),
    Description::gauge(
        "membership/roster_entries",
        "membership_roster_entries",
        "Machines and logins in the roster, including removed and revoked ones.",
    ),
    Description::gauge(
        "membership/calls_waiting",
        "membership_calls_waiting",
        "Calls that wait for the other servers.",
    ),
    Description::gauge(
        "membership/machines/{machine}/{state}",
        "membership_machine_lagging",
        "1 for each machine that is `silent`, since no server hears its daemon, or `behind`, since it can't apply the roster.",
    ),
];

struct Membership {
    core: Server,
    batch: Batch<Effect, Snapshot>,
    /// The clients that wait for a response, with their addresses.
    calls: BTreeMap<CallId, (Responder, IpAddr)>,
    last_call: CallId,
    servers: Servers,
    host: Box<dyn Host>,
    /// The reason why the roster can't be stored. Calls are refused meanwhile.
    write_error: Option<String>,
    refused: Counter,
}

/// Opens a server's port.
pub async fn listen(listen: SocketAddr, surroundings: Surroundings) -> Result<Chassis> {
    let Loaded::Run(flags) = PROGRAM.load([], [])? else {
        return Err("mesos-membership has no flags".into());
    };
    let common = Common {
        address: Address {
            listen,
            advertise: None,
            hostname: listen.ip().to_string(),
            require_peer_address_match: false,
            chosen: None,
        },
        // A team's web site can have this host name, and would read the response under its visitor's login.
        http: runtime::http::Settings::default().without_jsonp(),
        authentication: Authentication::read(PROGRAM.name, "http_credentials", None, &flags)?,
        authorization: daemon::Authorization::default(),
        roles: None,
        local_users: None,
        work_dir: None,
    };
    let profile = Profile {
        actor: ACTOR,
        admits_anybody: false,
        exemption: None,
    };
    Ok(daemon::start(profile, &common, surroundings).await?)
}

/// Starts to take calls. Returns the place of the stored state.
pub async fn start(
    chassis: &Chassis,
    machine: Machine,
    cluster: Cluster,
    servers: Servers,
    host: Box<dyn Host>,
) -> Result<SharedSnapshot<Snapshot>> {
    let (node, core) = (&chassis.node, Server::new(machine, cluster));
    let published = SharedSnapshot::new(Arc::new(core.snapshot()).into());
    // Bodies arrive before their logins are checked, and strangers must not keep machines from renewing.
    node.bodies().exempt_up_to(MAX_CALL_BYTES);
    guard(node, Arc::clone(&published));
    publish_metrics(node, Arc::clone(&published));
    let actor = Membership {
        core,
        batch: Batch::new(Arc::clone(&published)),
        calls: BTreeMap::new(),
        last_call: 0,
        servers,
        host,
        write_error: None,
        refused: node.metrics().counter("membership/calls_refused"),
    };
    chassis.spawn(actor, Placement::Here).await?;
    Ok(published)
}

/// Closes all of a node but the actor's own endpoints. Every login may use the gateway, readers also the metrics, and
/// administrators everything.
fn guard(node: &Node, published: SharedSnapshot<Snapshot>) {
    let logins = Logins::new(node);
    let refuse = || Err("This port takes no messages.".to_owned());
    node.guard_messages(move |_, _| refuse());
    node.guard_links(move |_| refuse());
    node.guard(move |_, endpoint, request| {
        let (needed, header) = match endpoint {
            "/membership/authority" | "/membership/v1" => return Ok(None),
            gateway::ENDPOINT => (Rank::Member, gateway::login_header(request)),
            "/metrics" | "/metrics/snapshot" => (Rank::Reader, "authorization"),
            _ => (Rank::Admin, "authorization"),
        };
        let roster = &published.load().cluster.roster;
        let principal = logins.admit(roster, request, header)?;
        let is_allowed = match principal.as_str() {
            MONITOR => endpoint.starts_with("/metrics"),
            other => roster.rank(other) >= needed,
        };
        if !is_allowed {
            return Err(Response::text(
                403,
                format!("Only the login '{ADMIN}' and other administrators may do that.\n"),
            ));
        }
        Ok(Some(principal))
    });
}

fn publish_metrics(node: &Node, published: SharedSnapshot<Snapshot>) {
    daemon::metrics::describe(node.metrics(), METRICS);
    node.metrics().pull_many(move || {
        let snapshot = published.load();
        let machines = snapshot.lagging.iter().map(|(address, state)| {
            let state = if matches!(state, MachineState::Silent(_)) {
                "silent"
            } else {
                "behind"
            };
            (format!("membership/machines/{address}/{state}"), 1.0)
        });
        let counts = [
            ("membership/roster_entries", snapshot.cluster.roster.size()),
            ("membership/calls_waiting", snapshot.waiting_calls),
        ];
        machines
            .chain(counts.map(|(name, count)| (name.to_owned(), count as f64)))
            .collect()
    });
}

impl Actor for Membership {
    const KIND: &'static str = "membership";

    fn declare(declaration: &mut Declaration<Self>) {
        let info = Help::new("Shows the cluster's authority.", "{authority, time}");
        let calls = Help::new(
            "Calls of machines and commands.",
            "POST a call as JSON. It carries its own proof.",
        );
        declaration.endpoint("authority", info, Self::info);
        declaration.endpoint("v1", calls, Self::call);
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.tick(context);
    }

    fn flush(&mut self, context: &mut Context<'_, Self>) {
        self.end_all_batches(context);
    }
}

impl Membership {
    fn feed(&mut self, input: Input, context: &mut Context<'_, Self>) {
        self.batch.feed(context, |env, effects| {
            self.core.handle(input, env, effects)
        });
    }

    fn tick(&mut self, context: &mut Context<'_, Self>) {
        // While a write fails, the effects of ticks would only pile up.
        if self.write_error.is_none() {
            self.feed(Input::Tick(self.host.local_state()), context);
            // A tick can change the metrics without any effect.
            self.end_batch(context);
        }
        context.after(TICK_INTERVAL, Self::tick);
    }

    fn info(&mut self, _: Request, responder: Responder, context: &mut Context<'_, Self>) {
        let cluster = &self.batch.published().load().cluster;
        responder.answer(Response::json(&ServerInfo {
            authority: cluster.authority.certificate.clone(),
            time: context.wall_time().as_secs(),
            defaults: cluster.roster.defaults.clone(),
            subnet: cluster.subnet,
        }));
    }

    fn call(&mut self, request: Request, responder: Responder, context: &mut Context<'_, Self>) {
        if *request.method() != Method::Post {
            return responder.answer(Response::method_not_allowed(
                &["POST"],
                request.method().name(),
            ));
        }
        if request.body().len() > MAX_CALL_BYTES && !self.is_from_server(&request) {
            context.node().bodies().refused(413);
            return responder.answer(Response::text(
                413,
                format!("A call has at most {MAX_CALL_BYTES} bytes.\n"),
            ));
        }
        let peer = request
            .peer()
            .map_or(IpAddr::from([0; 4]), |it| it.ip().to_canonical());
        let (status, text) = match (serde_json::from_slice(request.body()), &self.write_error) {
            (Ok(call), None) => {
                self.last_call += 1;
                self.calls.insert(self.last_call, (responder, peer));
                return self.feed(Input::Call(self.last_call, call, peer), context);
            }
            (Ok(_), Some(error)) => (507, format!("This server can't store its roster. {error}")),
            // The error itself can contain a secret.
            (Err(_), _) => (
                400,
                format!(
                    "The server has Mesos {RELEASE}, and can't read this call. If `mesos --version` shows a later release, upgrade the servers."
                ),
            ),
        };
        self.refuse(responder, peer, Refusal { status, text });
    }

    /// Returns whether a request has the servers' secret in its head, so that its body is worth parsing.
    fn is_from_server(&self, request: &Request) -> bool {
        let secret = self
            .batch
            .published()
            .load()
            .cluster
            .authority
            .servers_secret();
        let given = request
            .header("authorization")
            .and_then(daemon::basic_credentials);
        given.is_some_and(|(_, it)| Secret::from(it).matches(&secret))
    }

    fn refuse(&self, responder: Responder, peer: IpAddr, refusal: Refusal) {
        self.refused.increment();
        warn!(client = %peer, reason = refusal.text, "audit: refused a call");
        responder.answer(Response::text(refusal.status, refusal.text));
    }

    fn probe_ports(
        &self,
        responder: Responder,
        address: Ipv4Addr,
        ports: Vec<u16>,
        context: &mut Context<'_, Self>,
    ) {
        let probes = join_all(ports.iter().map(|it| self.host.accepts(address, *it)));
        context.run(probes, move |_, accepted, _| {
            let closed = ports.iter().zip(accepted).filter(|(_, accepts)| !accepts);
            let closed = list(closed.map(|(port, _)| format!("{address}:{port}")));
            responder.answer(if closed.is_empty() {
                Response::json(&())
            } else {
                let text = format!("The server can't connect back to {closed}. Let the servers through this machine's firewall.");
                Response::text(409, text)
            });
        });
    }
}

impl BatchActor for Membership {
    type Effect = Effect;
    type Snapshot = Snapshot;
    type Writes = Arc<Cluster>;

    fn batch(&mut self) -> &mut Batch<Effect, Snapshot> {
        &mut self.batch
    }

    fn snapshot(&self) -> Snapshot {
        self.core.snapshot()
    }

    fn take_writes(&mut self, _: &mut Context<'_, Self>) -> Option<Arc<Cluster>> {
        self.core.take_write()
    }

    /// Repeats a write that fails, so that the gateway stays open while the disk is full.
    fn store(&mut self, cluster: Arc<Cluster>, context: &mut Context<'_, Self>) {
        context.run(
            self.host.store(Arc::clone(&cluster)),
            |actor, result, context| {
                match (
                    std::mem::replace(&mut actor.write_error, result.err()),
                    &actor.write_error,
                ) {
                    (None, Some(error)) => warn!(
                        error,
                        "can't store the roster, and refusing calls until that works"
                    ),
                    (Some(_), None) => info!("the roster is stored again"),
                    _ => {}
                }
                let Some(error) = &actor.write_error else {
    return actor.stored("write", context);
};
let text = format!("This server can't store its roster. {error}\nSo a change is not confirmed: it may take effect later, or get lost.");
for (responder, peer) in std::mem::take(&mut actor.calls).into_values() {
    actor.refuse(responder, peer, Refusal { status: 409, text: text.clone() });
}
                context.after(WRITE_RETRY_DELAY, |actor, context| {
                    actor.store(cluster, context)
                });
            },
        );
    }

    fn perform(&mut self, effect: Effect, _: &Arc<Snapshot>, context: &mut Context<'_, Self>) {
        match effect {
            Effect::Respond(id, result) => match (self.calls.remove(&id), result) {
                (Some((responder, _)), Ok(body)) => responder.answer(Response::json(&body)),
                (Some((responder, peer)), Err(refusal)) => self.refuse(responder, peer, refusal),
                (None, _) => {}
            },
            Effect::ProbePorts(id, address, ports) => {
                if let Some((responder, _)) = self.calls.remove(&id) {
                    self.probe_ports(responder, address, ports, context);
                }
            }
            Effect::Gossip(round, addresses, gossip) => {
                let call = Arc::new(Call::Gossip(gossip));
                for address in addresses {
                    let (server, call) = (self.servers.at(&[address]), Arc::clone(&call));
                    context.run(
                        async move { server.call(&call).await.ok() },
                        move |actor, response, context| {
                            actor.feed(Input::GossipEnded(round, address, response), context);
                        },
                    );
                }
            }
            Effect::SetTimer(round, delay) => {
                context.after(delay, move |actor, context| {
                    actor.feed(Input::TimerFired(round), context)
                });
            }
            Effect::Apply(update) => {
                context.run(self.host.apply(*update), |actor, it, context| {
                    actor.feed(Input::Applied(it), context)
                });
            }
            Effect::ProbeZooKeepers(servers) => {
                let probes = join_all(
                    servers
                        .iter()
                        .map(|it| self.host.zookeeper_serves(it.0, it.1)),
                );
                context.run(probes, |actor, results, context| {
                    let serving = servers
                        .into_iter()
                        .zip(results)
                        .filter_map(|(it, serves)| serves.then_some(it.0));
                    actor.feed(Input::ZooKeepersProbed(serving.collect()), context);
                });
            }
            Effect::StepDown => {
                context.run(self.host.step_down(), |_, result, _| {
                    if let Err(error) = result {
                        warn!(
                            error,
                            "this server is replaced, but its daemons may still lead"
                        );
                    }
                });
            }
            Effect::RestartZooKeeper(deadline) if context.with_env(|env| env.now > deadline) => {
                let error = "its turn has passed while the roster was being stored".to_owned();
                self.feed(Input::ZooKeeperRestarted(Err(error)), context);
            }
            Effect::RestartZooKeeper(_) => {
                context.run(self.host.restart_zookeeper(), |actor, it, context| {
                    actor.feed(Input::ZooKeeperRestarted(it), context);
                });
            }
        }
    }
}
