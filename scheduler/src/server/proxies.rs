//! The leader's connection to each proxy. It sends each version of the address lists, and passes the reports on.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBuilder};
use model::TaskId;
use runtime::http::{Responder, Response};
use runtime::{Context, Node, Pid, Socket, local_message};
use scheduler_core::proxy::{ProxyRelease, Report, Routing};
use tokio::io::{AsyncWriteExt as _, BufReader};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use super::leader::Leader;
use crate::proxy::wire::{
    AUDIENCE_SEPARATOR, Audience, GREETING, Introduction, Lists, MAX_GREETING_BYTES,
    MAX_LINE_BYTES, Signer, read_line,
};

/// Time for a proxy to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval at which a proxy is asked for its report while the lists stay the same.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// Delays before the next connection. A new proxy listens a moment after its task runs.
const FIRST_RETRY: Duration = Duration::from_millis(20);
const LAST_RETRY: Duration = Duration::from_secs(2);

/// Maximum length of a release number that is kept.
const MAX_RELEASE_CHARS: usize = 32;

/// A change of a proxy's report. `None` if it has stopped answering, or has not begun in time.
pub(super) struct Reported(pub(super) TaskId, pub(super) Option<Report>);

/// The release of a proxy that has accepted a connection.
pub(super) struct Introduced(pub(super) TaskId, pub(super) ProxyRelease);

/// A request for the releases of all proxies.
pub(super) struct ListProxies(pub(super) Responder);

local_message!(
    Reported = "scheduler.Reported",
    Introduced = "scheduler.Introduced",
    ListProxies = "scheduler.ListProxies"
);

/// The connections to all proxies.
#[derive(Default)]
pub(super) struct Proxies {
    latest: Version,
    /// The connection to the proxy with each task.
    links: BTreeMap<TaskId, LinkHandle>,
}

/// All that the proxies must know at one time.
#[derive(Clone, Default)]
struct Version {
    routing: Routing,
    /// Its lists, as JSON.
    lists: Arc<str>,
    /// Its [`Audience`], as JSON.
    audience: Arc<str>,
}

struct LinkHandle {
    /// The latest lists, so a slow proxy skips versions. Each link has its own channel: a shared one wakes its
    /// receivers in a random order, which no simulation could repeat.
    lists: watch::Sender<Version>,
    /// Known from the first connection on.
    release: Option<ProxyRelease>,
    /// Dropping it ends the connection.
    _open: oneshot::Sender<()>,
}

struct Link {
    node: Node,
    leader: Pid,
    task: TaskId,
    address: String,
    key: Vec<u8>,
    lists: watch::Receiver<Version>,
    /// The latest report to the leader, once there was one.
    report: Option<Option<Report>>,
}

impl Proxies {
    pub(super) fn note_release(&mut self, Introduced(task, release): Introduced) {
        if let Some(link) = self.links.get_mut(&task) {
            link.release = Some(release);
        }
    }

    pub(super) fn list(&self, ListProxies(responder): ListProxies) {
        let releases: Vec<_> = self.links.values().flat_map(|it| &it.release).collect();
        responder.answer(Response::json(&releases));
    }

    /// Sends new lists to all proxies, and connects to the new ones.
    pub(super) fn route(&mut self, routing: &Routing, context: &mut Context<'_, Leader>) {
        let lists = BTreeMap::from_iter(routing.lists.iter().map(|(port, it)| (port, &**it)));
        let lists = Arc::<str>::from(serde_json::json!(lists).to_string());
        let is_new = self.latest.lists != lists || self.latest.routing.kept != routing.kept;
        self.latest = Version {
            routing: routing.clone(),
            lists,
            audience: serde_json::json!(audience(routing)).to_string().into(),
        };
        self.links
            .retain(|task, _| routing.proxies.contains_key(task));
        for link in self.links.values() {
            // A new audience alone waits for the next report, since each new proxy changes it for all others.
            link.lists.send_if_modified(|version| {
                version.clone_from(&self.latest);
                is_new
            });
        }
        let Some(key) = routing.key_bytes() else {
            return;
        };
        for (task, address) in &routing.proxies {
            if self.links.contains_key(task) {
                continue;
            }
            let (lists, receiver) = watch::channel(self.latest.clone());
            let link = Link {
                node: context.node().clone(),
                leader: context.me().clone(),
                task: task.clone(),
                address: address.clone(),
                key: key.to_vec(),
                lists: receiver,
                report: None,
            };
            let (_open, dropped) = oneshot::channel();
            self.links.insert(
                task.clone(),
                LinkHandle {
                    lists,
                    release: None,
                    _open,
                },
            );
            let run = async move {
                tokio::select! {
                    biased;
                    _ = dropped => {}
                    () = link.run() => {}
                }
            };
            context.run(run, |_, (), _| {});
        }
    }
}

impl Link {
    async fn run(mut self) {
        let backoff = ExponentialBuilder::new()
            .with_min_delay(FIRST_RETRY)
            .with_max_delay(LAST_RETRY)
            .without_max_times();
        let mut delays = backoff.build();
        let started = Instant::now();
        loop {
            if let Err(error) = self.stream().await
                && (self.report.as_ref())
                    .map_or(started.elapsed() >= ANSWER_TIMEOUT, Option::is_some)
            {
                warn!(proxy = self.address, %error, "no connection to a proxy");
                self.pass_on(None);
                delays = backoff.build();
            }
            sleep(delays.next().unwrap_or(LAST_RETRY)).await;
        }
    }

    /// Sends the lists and their changes until the connection fails.
    async fn stream(&mut self) -> io::Result<()> {
        let (mut connection, mut signer, introduction) =
            timeout(ANSWER_TIMEOUT, self.connect()).await??;
        let mut inherited = introduction.lists;
        let (mut has_changed, mut sent) = (true, Routing::default());
        let mut sent_audience = Arc::<str>::default();
        loop {
            let mut body = String::new();
            if has_changed {
                let json;
                (sent, json) = self.next_lists(&mut inherited);
                body.push_str(&json);
            }
            let audience = Arc::clone(&self.lists.borrow().audience);
            // New lists may open a port again that the proxy has forgotten.
            if introduction.has_audience && (has_changed || audience != sent_audience) {
                body.push(AUDIENCE_SEPARATOR);
                body.push_str(&audience);
                sent_audience = audience;
            }
            let line = signer.sign(&body);
            let answer = ask(&mut connection, &line, MAX_LINE_BYTES);
            let answer = timeout(ANSWER_TIMEOUT, answer).await??;
            let report = Report {
                lists: sent.lists.clone(),
                ..serde_json::from_str(&answer)?
            };
            self.pass_on(Some(report));
            has_changed = match timeout(REPORT_INTERVAL, self.lists.changed()).await {
                Ok(changed) => changed.map(|()| true).map_err(io::Error::other)?,
                Err(_) => false,
            };
        }
    }

    /// Returns the latest lists, also as JSON with the `inherited` addresses that are still kept.
    fn next_lists(&mut self, inherited: &mut Lists) -> (Routing, Arc<str>) {
        let version = self.lists.borrow_and_update().clone();
        let (routing, mut json) = (version.routing, version.lists);
        if !inherited.is_empty() && routing.kept.is_some() {
            let lists = routing.lists_with(inherited);
            json = serde_json::json!(lists).to_string().into();
        }
        (routing, json)
    }

    /// Connects to the proxy, and returns its first answer.
    async fn connect(&self) -> io::Result<(BufReader<Socket>, Signer, Introduction)> {
        let (host, port) = host_and_port(&self.address);
        let (world, port) = (self.node.world(), port.parse().map_err(io::Error::other)?);
        let address = world.resolve(host, port).await?;
        let mut connection = BufReader::new(world.connect(address).await?);
        let greeting = format!("{GREETING}\n");
        let challenge = ask(&mut connection, &greeting, MAX_GREETING_BYTES).await?;
        let mut signer = Signer::new(&self.key, challenge);
        let answer = ask(&mut connection, &signer.sign(""), MAX_LINE_BYTES).await?;
        let introduction: Introduction = serde_json::from_str(&answer)?;
        let release = ProxyRelease {
            host: host.to_owned(),
            release: introduction
                .release
                .chars()
                .take(MAX_RELEASE_CHARS)
                .collect(),
        };
        let message = Introduced(self.task.clone(), release);
        self.node.send_local(&self.leader, &self.leader, message);
        Ok((connection, signer, introduction))
    }

    fn pass_on(&mut self, report: Option<Report>) {
        if Some(&report) != self.report.as_ref() {
            self.report = Some(report.clone());
            let message = Reported(self.task.clone(), report);
            self.node.send_local(&self.leader, &self.leader, message);
        }
    }
}

fn host_and_port(address: &str) -> (&str, &str) {
    let (host, port) = address.rsplit_once(':').unwrap_or_default();
    (host.trim_matches(['[', ']']), port)
}

fn audience(routing: &Routing) -> Audience {
    let ports = routing.lists.keys();
    let proxies = (routing.proxies.values()).take_while(|_| !routing.internal.is_empty());
    Audience {
        is_internal: ports
            .map(|port| (*port, routing.internal.contains(port)))
            .collect(),
        machines: proxies
            .filter_map(|address| host_and_port(address).0.parse().ok())
            .collect(),
    }
}

/// Sends a line, and returns the answer.
async fn ask(connection: &mut BufReader<Socket>, line: &str, limit: u64) -> io::Result<String> {
    connection.write_all(line.as_bytes()).await?;
    connection.flush().await?;
    read_line(connection, limit).await
}
