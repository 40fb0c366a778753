//! `mesos actors`: the actors of a daemon, framework or executor, and their messages.

use std::error::Error;
use std::fmt::Write as _;
use std::time::Duration;

use clap::Args;
use client::cluster::Cluster;
use runtime::inspect::{
    ActorView, EventView, Exit, FlowView, NodeView, Party, PeerView, WaitKind, WaitView,
};

use super::node_client::NodeClient;
use super::subject::Subject;
use super::{framework, time};
use crate::commands::watch;
use crate::find::TaskArguments;
use crate::output::{print, print_text};
use crate::scheduler::by_name::one_task;
use crate::table::{Narrowing, table};

/// Time without an answer from which a peer counts as silent.
const MIN_SILENCE_MS: f64 = 1e3;
/// Number of silent peers that an unfinished trace names.
const MAX_SILENT_PEERS: usize = 5;
/// Time between the two samples from which rates are calculated.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of rows in each table but that of the actors.
pub(super) const MAX_ROWS: usize = 10;
/// Maximum number of messages that a flow names.
const MAX_NAMES: usize = 5;
/// Keeps a row on one line of a narrow terminal, and the rates in view.
const NARROWING: Narrowing<'static> = Narrowing {
    hide_first: &["MEAN WAIT", "SLOWEST"],
    cut: &["EVENT", "FROM", "TO", "NAMES", "DROPPED MESSAGE"],
};

#[derive(Debug, Args)]
pub(crate) struct Actors {
    /// A node's HOST:PORT, an agent's host name or ID, a framework in Rust, one of its workers, or another task, whose executor is shown. By default the leading master.
    #[arg(value_name = "NAME")]
    address: Option<String>,
    /// Show the executor of this framework's task: the framework's name, or the start or end of its ID.
    #[arg(long, requires = "address")]
    framework: Option<String>,
    /// Show all events of this actor, and all that it waits for.
    #[arg(long, value_name = "NAME")]
    actor: Option<String>,
    /// Show it again each second, until you type q.
    #[arg(short, long)]
    watch: bool,
    /// Print the totals as JSON.
    #[arg(long, conflicts_with_all = ["actor", "watch"])]
    json: bool,
}

impl Actors {
    pub(crate) async fn run(self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let subject = match (self.address, self.framework) {
            (None, _) => Subject::Daemon(NodeClient::leader(cluster).await?),
            (Some(name), None) => Subject::find(&name, cluster).await?,
            (Some(task), Some(framework)) => {
                Subject::executor(one_task(cluster, &TaskArguments::new(task, framework)).await?)?
            }
        };
        if self.json {
            let totals: serde_json::Value = subject.sample(cluster).await?;
            return print(format!("{totals}\n").as_bytes());
        }
        let mut before: NodeView = subject.sample(cluster).await?;
        let mut next = async || -> Result<String, Box<dyn Error>> {
            let now: NodeView = subject.sample(cluster).await?;
            let place = match &subject {
                Subject::Executor(task) => {
                    format!("the executor of {}", extensions::task_names::shown(task))
                }
                Subject::Worker(.., task) => extensions::task_names::shown(task).to_string(),
                Subject::Daemon(_) | Subject::Framework(..) => now.address.to_string(),
            };
            let samples = Samples {
                place,
                before: &before,
                now: &now,
            };
            let text = match (&self.actor, &subject) {
                (Some(name), _) => samples.one_actor(name)?,
                (None, Subject::Framework(_, id)) => {
                    samples.overview() + &framework::workers(id, cluster).await?
                }
                (None, _) => samples.overview(),
            };
            before = now;
            Ok(text)
        };
        tokio::time::sleep(SAMPLE_INTERVAL).await;
        let text = next().await?;
        match self.watch {
            true => watch::repeat(SAMPLE_INTERVAL, text, next).await,
            false => print_text(&text),
        }
    }
}

/// Two views of a node.
struct Samples<'a> {
    /// The node's address, or the task of an executor.
    place: String,
    before: &'a NodeView,
    now: &'a NodeView,
}

/// The events of one kind between two samples.
struct Rate<'a> {
    actor: &'a str,
    event: &'a EventView,
    per_second: f64,
    /// The share of the time for which they were handled.
    busy: f64,
}

impl<'a> Samples<'a> {
    fn millis(&self) -> f64 {
        (self.now.now_ms - self.before.now_ms).max(1.0)
    }

    fn per_second(&self, count: u64, before: Option<u64>) -> f64 {
        count.saturating_sub(before.unwrap_or(0)) as f64 * 1e3 / self.millis()
    }

    fn rates(&self, actor: &'a ActorView) -> Vec<Rate<'a>> {
        let before = self.before.actors.iter().find(|it| it.id == actor.id);
        let rate = |event: &'a EventView| {
            let is_same = |it: &&EventView| it.kind == event.kind && it.name == event.name;
            let before = before.and_then(|it| it.events.iter().find(is_same));
            let took = event.total_ms - before.map_or(0.0, |it| it.total_ms);
            Rate {
                actor: &actor.id,
                event,
                per_second: self.per_second(event.count, before.map(|it| it.count)),
                busy: took.max(0.0) / self.millis(),
            }
        };
        actor.events.iter().map(rate).collect()
    }

    fn overview(&self) -> String {
        let now = self.now;
        let mut text = format!("Actors of {}\n{}\n", self.place, troubles(now));
        let rows: Vec<_> = now.actors.iter().map(|it| self.actor_row(it)).collect();
        let titles = ["ACTOR", "MAILBOX", "OLDEST", "EVENTS/S", "BUSY", "NOW"];
        text += &table(titles, &rows);
        text += &omitted(rows.len(), now.actor_count);
        let rates = now.actors.iter().flat_map(|it| self.rates(it));
        text += &event_table(rates.collect(), MAX_ROWS);
        text += &self.flow_table();
        let peers: Vec<_> = now.peers.iter().map(peer_row).collect();
        let titles = ["PEER", "STATE", "SENT", "WAITING", "DROPPED"];
        text += &section(titles, &peers, MAX_ROWS, now.peer_count);
        let exit_row = |exit: &Exit| {
            [
                exit.actor.clone(),
                time((now.now_ms - exit.at_ms).max(0.0)),
                exit.reason.clone(),
            ]
        };
        let exits: Vec<_> = now.exits.iter().map(exit_row).collect();
        text += &section(["ENDED ACTOR", "AGO", "END"], &exits, MAX_ROWS, exits.len());
        let dropped = now.dropped.iter().map(|it| {
            let (from, count) = (it.from.to_string(), it.count.to_string());
            [
                it.name.clone(),
                from,
                it.to.clone(),
                count,
                it.reason.clone(),
            ]
        });
        let titles = ["DROPPED MESSAGE", "FROM", "TO", "COUNT", "REASON"];
        text + &section(
            titles,
            &dropped.collect::<Vec<_>>(),
            MAX_ROWS,
            now.dropped.len(),
        )
    }

    fn actor_row(&self, actor: &'a ActorView) -> [String; 6] {
        let rates = self.rates(actor);
        let events = rates.iter().filter(|it| it.event.kind != "batch");
        let present = actor.handling.as_ref().map_or(0.0, |it| it.1) / self.millis();
        let busy = rates.iter().fold(present, |sum, it| sum + it.busy);
        [
            actor.id.clone(),
            actor.mailbox.to_string(),
            match actor.mailbox {
                0 => "-".to_owned(),
                _ => time(actor.mailbox_age_ms),
            },
            format!("{:.0}", events.fold(0.0, |sum, it| sum + it.per_second)),
            format!("{:.1}%", busy.min(1.0) * 100.0),
            state(actor),
        ]
    }

    fn flow_table(&self) -> String {
        let name = |party: &Party| match party.node {
            Some(node) => format!("{}@{node}", party.name),
            None if !party.is_here
                && self.now.actors.iter().any(|actor| actor.id == party.name) =>
            {
                format!("{} of other nodes", party.name)
            }
            None => party.name.clone(),
        };
        let is_same = |a: &Party, b: &Party| a.name == b.name && a.is_here == b.is_here;
        let rates = self.now.flows.iter().map(|flow| {
            let mut flows = self.before.flows.iter();
            let before =
                flows.find(|it| is_same(&it.from, &flow.from) && is_same(&it.to, &flow.to));
            (self.per_second(flow.count, before.map(|it| it.count)), flow)
        });
        let mut rates: Vec<_> = rates.collect();
        rates.sort_by(|a, b| b.0.total_cmp(&a.0).then(b.1.count.cmp(&a.1.count)));
        let rows = rates.iter().map(|(rate, it)| {
            [
                name(&it.from),
                name(&it.to),
                it.count.to_string(),
                format!("{rate:.0}"),
                names(it),
            ]
        });
        let titles = ["FROM", "TO", "MESSAGES", "PER S", "NAMES"];
        section(titles, &rows.collect::<Vec<_>>(), MAX_ROWS, rates.len())
    }

    fn one_actor(&self, name: &str) -> Result<String, String> {
        let (actors, place) = (&self.now.actors, &self.place);
        let Some(actor) = actors.iter().find(|it| it.id == name) else {
            let names: Vec<_> = actors.iter().map(|it| it.id.as_str()).collect();
            return Err(format!(
                "{place} has no actor '{name}'. It has {}",
                names.join(", ")
            ));
        };
        // The node of an executor or worker has no port, and its address tells nothing.
        let at = if self.now.address.port() == 0 {
            " in "
        } else {
            "@"
        };
        let mut text = format!("{name}{at}{place}: {}\n", state(actor));
        for wait in &actor.waits {
            let _ = writeln!(text, "  waits for {}", describe(wait));
        }
        Ok(text + &event_table(self.rates(actor), usize::MAX))
    }
}

/// Returns a line for each actor that is stuck, behind, or waits long for work.
pub(super) fn troubles(node: &NodeView) -> String {
    let line = |it: &ActorView| Some(format!("! {} {}\n", it.id, it.trouble.as_ref()?));
    node.actors.iter().filter_map(line).collect()
}

/// Names the first peers that leave a node's messages unanswered, one a line.
pub(super) fn silent_peers(node: &NodeView) -> String {
    let line = |it: &PeerView| {
        let silence = it.unanswered_ms.filter(|ms| *ms >= MIN_SILENCE_MS)?;
        Some(format!(
            "! {} has been silent for {}\n",
            it.address,
            time(silence)
        ))
    };
    node.peers
        .iter()
        .filter_map(line)
        .take(MAX_SILENT_PEERS)
        .collect()
}

/// Names the most frequent messages of a flow, without their packages.
fn names(flow: &FlowView) -> String {
    let names = flow.names.iter().take(MAX_NAMES);
    let mut names: Vec<_> = names.filter_map(|it| it.rsplit('.').next()).collect();
    if flow.names.len() > MAX_NAMES {
        names.push("…");
    }
    names.join(", ")
}

/// Returns an actor that has been handling a message of this name, or has owed its response, for at least `age`.
pub(super) fn working_on(node: &NodeView, message: &str, age: Duration) -> Option<String> {
    let is_it = |name: &str, ms: f64| name == message && ms >= age.as_secs_f64() * 1e3;
    let works = |actor: &&ActorView| {
        let mut work = actor
            .waits
            .iter()
            .filter(|wait| wait.kind == WaitKind::Work);
        actor
            .handling
            .as_ref()
            .is_some_and(|(name, ms)| is_it(name, *ms))
            || work.any(|wait| is_it(&wait.name, wait.ms))
    };
    node.actors.iter().find(works).map(|actor| actor.id.clone())
}

/// Says what an actor does, or else the work that it waits for.
fn state(actor: &ActorView) -> String {
    if let Some((event, ms)) = &actor.handling {
        return format!("handles {event} for {}", time(*ms));
    }
    let work = actor.waits.iter().filter(|it| it.kind == WaitKind::Work);
    match work.map(describe).collect::<Vec<_>>().join(", ") {
        work if work.is_empty() => "idle".to_owned(),
        work => format!("waits for {work}"),
    }
}

fn describe(wait: &WaitView) -> String {
    let (name, time) = (&wait.name, time(wait.ms));
    let times = match wait.count {
        1 => String::new(),
        count => format!(" ×{count}"),
    };
    match wait.kind {
        WaitKind::Timer => format!("timer {name}{times} in {time}"),
        WaitKind::Work | WaitKind::Watch => match &wait.receiver {
            Some(receiver) => format!("{receiver} to answer {name}{times} for {time}"),
            None => format!("{name}{times} for {time}"),
        },
    }
}

/// Lists events, those that take most time first.
fn event_table(mut rates: Vec<Rate<'_>>, limit: usize) -> String {
    let by_total = |a: &Rate<'_>, b: &Rate<'_>| b.event.total_ms.total_cmp(&a.event.total_ms);
    rates.sort_by(|a, b| b.busy.total_cmp(&a.busy).then_with(|| by_total(a, b)));
    let rows = rates.iter().map(|rate| {
        let event = rate.event;
        let mean = |total: f64| time(total / event.count.max(1) as f64);
        [
            rate.actor.to_owned(),
            format!("{} {}", event.kind, event.name),
            event.count.to_string(),
            format!("{:.0}", rate.per_second),
            mean(event.total_ms),
            time(event.slowest_ms),
            mean(event.waited_ms),
        ]
    });
    let titles = [
        "ACTOR",
        "EVENT",
        "COUNT",
        "PER S",
        "MEAN",
        "SLOWEST",
        "MEAN WAIT",
    ];
    section(titles, &rows.collect::<Vec<_>>(), limit, rates.len())
}

fn peer_row(peer: &PeerView) -> [String; 5] {
    let state = match peer.unanswered_ms {
        _ if peer.is_full => "reads too slowly".to_owned(),
        _ if !peer.is_connected => "connecting".to_owned(),
        Some(silence @ MIN_SILENCE_MS..) => format!("silent for {}", time(silence)),
        _ => "connected".to_owned(),
    };
    [
        peer.address.to_string(),
        state,
        peer.messages_sent.to_string(),
        peer.waiting_messages.to_string(),
        peer.messages_dropped.to_string(),
    ]
}

/// Formats the first `limit` of `all` rows after an empty line. Returns nothing if there are none.
pub(super) fn section<const N: usize>(
    titles: [&str; N],
    rows: &[[String; N]],
    limit: usize,
    all: usize,
) -> String {
    match rows.get(..limit).unwrap_or(rows) {
        [] => String::new(),
        rows => format!(
            "\n{}{}",
            NARROWING.table(titles, rows),
            omitted(rows.len(), all)
        ),
    }
}

fn omitted(shown: usize, all: usize) -> String {
    match all.saturating_sub(shown) {
        0 => String::new(),
        more => format!("and {more} more\n"),
    }
}
