//! The actor around a server's [`Desk`], and its exchanges with the other servers.

use std::convert::Infallible;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use daemon::{Batch, BatchActor, CertificateRole, SharedSnapshot};
use futures_util::future::join_all;
use model::release::RELEASE;
use runtime::http::{Help, Method, Request, Responder, Response};
use runtime::metrics::{Counter, Description};
use runtime::{Actor, Context, Declaration, Limits, Node, NodeConfig, Placement, local_message};
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::gateway;
use super::logins::Logins;
use crate::Result;
use crate::api::Servers;
use crate::checks::accepts;
use crate::desk::{Desk, Outcome, Refusal, digest};
use crate::machine::{Cluster, Machine};
use crate::people::Rank;
use crate::protocol::{Call, Exchange, Greeting, PORT};
use crate::roster::{ADMIN, FORMAT, Roster};
use crate::services::AGENT_PORT;

const ACTOR: &str = "membership";
/// Maximum size of a call.
const MAX_CALL_BYTES: usize = 8 << 10;
/// Maximum size of all requests that arrive at the same time. Those for the gateway can be as large as any daemon's.
const MAX_BODIES_BYTES: usize = 128 << 20;
/// Maximum time that a change waits for another server. One that misses it catches up by comparing rosters.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(2);
/// Time between two comparisons with the other servers' rosters.
const COMPARISON_INTERVAL: Duration = Duration::from_secs(10);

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
        "membership/roster_entries",
        "membership_roster_entries",
        "Machines and logins in the roster, including removed and revoked ones.",
    ),
];

/// The response of the server with this address to a comparison.
struct Heard(Ipv4Addr, Exchange);
/// Whether this server restarts its ZooKeeper. The sender is told when the other servers can see that.
struct RestartsZooKeeper(bool, oneshot::Sender<()>);

local_message!(
    Heard = "membership.Heard",
    RestartsZooKeeper = "membership.RestartsZooKeeper"
);

struct Membership {
    desk: Desk,
    batch: Batch<(Responder, Result<Outcome, Refusal>), Arc<Cluster>>,
    /// The state as it is stored, or being stored.
    written: Arc<Cluster>,
    others: Servers,
    refused: Counter,
    failed: Option<oneshot::Sender<String>>,
}

/// A running server.
pub(super) struct Server {
    pub(super) node: Node,
    published: SharedSnapshot<Arc<Cluster>>,
    others: Servers,
}

/// Starts to take calls. The receiver gets the reason if the server can't continue.
pub(super) async fn start(
    machine: &Machine,
    cluster: Cluster,
    others: Servers,
) -> Result<(Server, oneshot::Receiver<String>)> {
    let mut config = NodeConfig::new((machine.address, PORT).into());
    config.delegate = Some(ACTOR.into());
    config.http_threads = 1;
    config.limits = Limits {
        bodies: MAX_BODIES_BYTES,
        ..Limits::default()
    };
    let written = Arc::new(cluster.clone());
    let published = SharedSnapshot::new(Arc::new(Arc::clone(&written)).into());
    let node = Node::start(config).await?;
    // Bodies arrive before their logins are checked, and strangers must not keep machines from renewing.
    node.bodies().exempt_up_to(MAX_CALL_BYTES);
    guard(&node, Arc::clone(&published));
    gateway::install(&node, machine, Arc::clone(&published))?;
    daemon::metrics::describe(node.metrics(), METRICS);

    let latest = Arc::clone(&published);
    let entries = move || latest.load().roster.size() as f64;
    node.metrics()
        .pull_gauge("membership/roster_entries", entries);
    let (failed, reason) = oneshot::channel();
    let mut desk = Desk::new(cluster);
    desk.upgraded.insert(machine.address);
    let actor = Membership {
        desk,
        batch: Batch::new(Arc::clone(&published)),
        written,
        others: others.clone(),
        refused: node.metrics().counter("membership/calls_refused"),
        failed: Some(failed),
    };
    node.spawn(ACTOR, actor, Placement::Here)?;
    Ok((
        Server {
            node,
            published,
            others,
        },
        reason,
    ))
}

/// Closes all of a node but the actor's own endpoints. Every login may use the gateway, readers also the metrics, and
/// administrators everything.
fn guard(node: &Node, published: SharedSnapshot<Arc<Cluster>>) {
    let logins = Logins::new(node);
    node.guard_messages(|_, _| Err("This port takes no messages.".to_owned()));
    node.guard(move |_, endpoint, request| {
        let (needed, header) = match endpoint {
            "/membership/authority" | "/membership/v1" => return Ok(None),
            gateway::ENDPOINT => (Rank::Member, gateway::login_header(request)),
            "/metrics" | "/metrics/snapshot" => (Rank::Reader, "authorization"),
            _ => (Rank::Admin, "authorization"),
        };
        let roster = &published.load().roster;
        let principal = logins.admit(roster, request, header)?;
        if roster.rank(&principal) < needed {
            return Err(Response::text(
                403,
                format!("Only the login '{ADMIN}' and other administrators may do that.\n"),
            ));
        }
        Ok(Some(principal))
    });
}

impl Server {
    /// Returns the state as it is stored.
    pub(super) fn cluster(&self) -> Arc<Cluster> {
        Arc::clone(&self.published.load())
    }

    /// Takes over what the other servers know, again and again.
    pub(super) async fn compare_rosters(&self) -> Infallible {
        let actor = self.node.pid(ACTOR);
        loop {
            let cluster = self.cluster();
            let call = exchange(&cluster, Roster::default(), Some(digest(&cluster.roster)));
            let answers = join_all(
                self.others
                    .each()
                    .map(async |it| it.call::<Exchange>(&call).await),
            )
            .await;
            for (address, answer) in self.others.addresses().iter().zip(answers) {
                if let Ok(answer) = answer {
                    self.node
                        .send_local(&actor, &actor, Heard(*address, answer));
                }
            }
            sleep(COMPARISON_INTERVAL).await;
        }
    }

    /// Announces whether this server restarts its ZooKeeper.
    pub(super) async fn announce_restart(&self, restarts: bool) {
        let (actor, (done, announced)) = (self.node.pid(ACTOR), oneshot::channel());
        self.node
            .send_local(&actor, &actor, RestartsZooKeeper(restarts, done));
        // The process ends with the actor.
        let _ = announced.await;
    }

    /// Returns whether another server restarts its ZooKeeper.
    pub(super) async fn does_another_restart(&self) -> bool {
        let call = exchange(&self.cluster(), Roster::default(), None);
        let answers = join_all(
            self.others
                .each()
                .map(async |it| it.call::<Exchange>(&call).await),
        )
        .await;
        answers
            .into_iter()
            .flatten()
            .any(|it| it.restarts_zookeeper)
    }
}

fn exchange(cluster: &Cluster, change: Roster, digest: Option<String>) -> Call {
    let secret = cluster.authority.servers_secret();
    Call::Exchange {
        secret,
        change,
        digest,
    }
}

impl Membership {
    fn greet(&mut self, _: Request, responder: Responder, context: &mut Context<'_, Self>) {
        responder.answer(Response::json(&Greeting {
            authority: self.written.authority.certificate.clone(),
            time: context.wall_time().as_secs(),
            defaults: self.written.roster.defaults.clone(),
        }));
    }

    fn call(&mut self, request: Request, responder: Responder, context: &mut Context<'_, Self>) {
        if *request.method() != Method::Post {
            return responder.answer(Response::method_not_allowed(
                &["POST"],
                request.method().name(),
            ));
        }
        if request.body().len() > MAX_CALL_BYTES {
            context.node().bodies().refused(413);
            return responder.answer(Response::text(
                413,
                format!("A call has at most {MAX_CALL_BYTES} bytes.\n"),
            ));
        }
        let peer = request
            .peer()
            .map_or(IpAddr::from([0; 4]), |it| it.ip().to_canonical());
        let outcome = match serde_json::from_slice(request.body()) {
            Ok(call) => self.desk.handle(call, peer, context.wall_time()),
            // The error itself can contain a secret.
            Err(_) => Err(Refusal {
                status: 400,
                text: format!(
                    "The server has Mesos {RELEASE}, and can't read this call. If `mesos --version` shows a later release, upgrade the servers."
                ),
            }),
        };
        if let Err(refusal) = &outcome {
            self.refused.increment();
            warn!(client = %peer, reason = refusal.text, "audit: refused a call");
        }
        self.batch
            .collect(|effects| effects.push((responder, outcome)));
    }
}

/// Returns whether this server reaches a machine that wants to join.
async fn probe(role: CertificateRole, address: Ipv4Addr) -> Response {
    let port = if role == CertificateRole::Server {
        PORT
    } else {
        AGENT_PORT
    };
    match accepts(address, port).await {
        true => Response::json(&()),
        false => Response::text(
            409,
            format!(
                "The server can't connect back to {address}:{port}. Let the servers through this machine's firewall."
            ),
        ),
    }
}

impl Actor for Membership {
    const KIND: &'static str = "membership";

    fn declare(declaration: &mut Declaration<Self>) {
        let greeting = Help::new("Shows the cluster's authority.", "{authority, time}");
        let calls = Help::new(
            "Calls of machines and commands.",
            "POST a call as JSON. It carries its own proof.",
        );
        declaration.endpoint("authority", greeting, Self::greet);
        declaration.endpoint("v1", calls, Self::call);
        declaration
            .on_local(
                "The roster of another server.",
                |actor: &mut Self, _, Heard(address, answer), _| {
                    actor
                        .desk
                        .upgraded
                        .extend((answer.format >= Some(FORMAT)).then_some(address));
                    actor.desk.merge(answer.roster.unwrap_or_default());
                },
            )
            .on_local(
                "ZooKeeper's restart begins or ends.",
                |actor, _, RestartsZooKeeper(restarts, done), _| {
                    actor.desk.restarts_zookeeper = restarts;
                    let _ = done.send(());
                },
            );
    }

    fn flush(&mut self, context: &mut Context<'_, Self>) {
        self.end_all_batches(context);
    }
}

impl BatchActor for Membership {
    type Effect = (Responder, Result<Outcome, Refusal>);
    type Snapshot = Arc<Cluster>;
    type Writes = Arc<Cluster>;

    fn batch(&mut self) -> &mut Batch<Self::Effect, Arc<Cluster>> {
        &mut self.batch
    }

    fn snapshot(&self) -> Arc<Cluster> {
        Arc::clone(&self.written)
    }

    fn take_writes(&mut self, _: &mut Context<'_, Self>) -> Option<Arc<Cluster>> {
        self.desk.take_change().then(|| {
            self.written = Arc::new(self.desk.cluster().clone());
            Arc::clone(&self.written)
        })
    }

    fn store(&mut self, cluster: Arc<Cluster>, context: &mut Context<'_, Self>) {
        let write = spawn_blocking(move || cluster.save().map_err(|it| it.to_string()));
        context.run(write, |actor, result, context| {
            match result.unwrap_or_else(|error| Err(error.to_string())) {
                Ok(_) => actor.stored("write", context),
                Err(reason) => {
                    let _ = actor.failed.take().map(|it| it.send(reason));
                    context.stop();
                }
            }
        });
    }

    fn perform(
        &mut self,
        (responder, outcome): Self::Effect,
        cluster: &Arc<Arc<Cluster>>,
        context: &mut Context<'_, Self>,
    ) {
        match outcome {
            Err(refusal) => responder.answer(Response::text(refusal.status, refusal.text)),
            Ok(Outcome::Answer(body)) => responder.answer(Response::json(&body)),
            Ok(Outcome::Probe(role, address)) => {
                context.run(probe(role, address), |_, response, _| {
                    responder.answer(response)
                });
            }
            // The change outlives this server's disk once another server has it.
            Ok(Outcome::Changed(change, body)) => {
                let (call, others) = (exchange(cluster, *change, None), self.others.clone());
                let tell = async move {
                    let calls = others
                        .each()
                        .map(async |it| it.call::<Exchange>(&call).await);
                    let _ = timeout(EXCHANGE_TIMEOUT, join_all(calls)).await;
                };
                context.run(tell, move |_, (), _| {
                    responder.answer(Response::json(&body))
                });
            }
        }
    }
}
