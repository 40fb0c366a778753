//! The requests to agents about images and lasting files. Each is repeated until it has its final answer.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::net::SocketAddr;
use std::time::Duration;

use extensions::exchange::{Exchange, Intervals, Status};
use extensions::images::{FilesId, Login, Mode, Outcome, Release, Released, Resolve, Resolved};

use crate::scheduler::{Changed, Effect, Timer, Turn};
use crate::{Name, Version};

/// The intervals of a question. When it times out, another agent is asked.
const QUESTION_INTERVALS: Intervals =
    Intervals::constant(Duration::from_secs(2), Duration::from_secs(6));

/// Time without an answer after which nobody waits for an agent.
const HOPELESS_AFTER: Duration = Duration::from_secs(30);

/// The intervals of a release. When it times out, the agent is left to itself.
const RELEASE_INTERVALS: Intervals =
    Intervals::constant(Duration::from_secs(30), Duration::from_secs(24 * 3600));

/// A question about an image. The workloads of a deployment share the answers to equal ones.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Question {
    /// The version of the deployment.
    pub(crate) version: Version,
    pub(crate) image: String,
    pub(crate) mode: Mode,
    /// The secret with the credentials.
    pub(crate) login: Option<Name>,
    pub(crate) may_use_docker: bool,
}

/// The state of a question at one agent.
pub(crate) enum Reply {
    Answered(Outcome),
    /// It has not answered for some seconds.
    Silent,
    /// It has not answered for long.
    Hopeless,
}

#[derive(Debug, Clone)]
struct Asked {
    id: u64,
    outcome: Outcome,
    exchange: Exchange,
    /// Whether the present round has needed it.
    is_needed: bool,
}

#[derive(Debug, Clone)]
struct Releasing {
    ids: BTreeSet<FilesId>,
    exchange: Exchange,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct ImageRequests {
    asked: BTreeMap<(SocketAddr, Question), Asked>,
    releasing: BTreeMap<SocketAddr, Releasing>,
    /// The progress of each workload that waits for its image, in words.
    progress: BTreeMap<Name, String>,
    changes: BTreeSet<Changed>,
}

impl ImageRequests {
    /// Asks an agent, unless it has answered or was asked just now, and returns what is known.
    pub(crate) fn ask(
        &mut self,
        agent: SocketAddr,
        question: &Question,
        login: Option<Login>,
        turn: &mut Turn<'_, '_>,
    ) -> Reply {
        let asked = self.asked.entry((agent, question.clone()));
        let asked = asked.or_insert_with(|| Asked {
            id: turn.env.uuid().as_u128() as u64,
            outcome: Outcome::Pending(String::new()),
            exchange: Exchange::new(QUESTION_INTERVALS),
            is_needed: true,
        });
        asked.is_needed = true;
        if asked.exchange.take_due(turn.env.now) {
            let request = Resolve {
                id: asked.id,
                image: question.image.clone(),
                mode: question.mode,
                login,
                may_use_docker: question.may_use_docker,
            };
            turn.effects.push(Effect::ResolveImage(agent, request));
        }
        asked.exchange.check_timeout(turn.env.now);
        match asked.exchange.status() {
            Status::Silent if asked.exchange.silence(turn.env.now) >= HOPELESS_AFTER => {
                Reply::Hopeless
            }
            Status::Silent => Reply::Silent,
            _ => Reply::Answered(asked.outcome.clone()),
        }
    }

    pub(crate) fn record(&mut self, agent: SocketAddr, answer: Resolved) {
        let is_open = |it: &Asked| it.id == answer.id && matches!(it.outcome, Outcome::Pending(_));
        let mut all = self.asked.iter_mut();
        if let Some((_, asked)) = all.find(|(key, it)| key.0 == agent && is_open(it)) {
            asked.exchange.record_answer();
            if !matches!(answer.outcome, Outcome::Pending(_)) {
                asked.exchange.ask_at(None);
            }
            asked.outcome = answer.outcome;
        }
    }

    /// Has an agent remove files.
    pub(crate) fn release(&mut self, agent: SocketAddr, id: FilesId) {
        let former = self.releasing.remove(&agent);
        let mut ids = former.map(|former| former.ids).unwrap_or_default();
        ids.insert(id);
        let exchange = Exchange::new(RELEASE_INTERVALS);
        self.releasing.insert(agent, Releasing { ids, exchange });
    }

    pub(crate) fn record_release(&mut self, agent: SocketAddr, Released(ids): &Released) {
        if let Some(releasing) = self.releasing.get_mut(&agent) {
            releasing.ids.retain(|it| !ids.contains(it));
        }
    }

    /// Forgets the questions that were not asked since the last call, and takes the new progress.
    pub(crate) fn end_round(&mut self, progress: BTreeMap<Name, String>) {
        self.asked.retain(|_, it| mem::take(&mut it.is_needed));
        let names = progress.keys().chain(self.progress.keys());
        let news = names.filter(|it| self.progress.get(*it) != progress.get(*it));
        self.changes.extend(news.cloned().map(Changed::Workload));
        self.progress = progress;
    }

    /// Sends the releases that are due, and sets the timer for the next repetition of any request.
    pub(crate) fn send(&mut self, turn: &mut Turn<'_, '_>) {
        let now = turn.env.now;
        self.releasing.retain(|_, releasing| {
            !releasing.ids.is_empty() && !releasing.exchange.check_timeout(now)
        });
        for (agent, releasing) in &mut self.releasing {
            if releasing.exchange.take_due(now) {
                let release = Release(releasing.ids.clone());
                turn.effects.push(Effect::ReleaseFiles(*agent, release));
            }
        }
        let questions = self.asked.values().map(|asked| &asked.exchange);
        let releases = self.releasing.values().map(|releasing| &releasing.exchange);
        let times = questions.chain(releases).filter_map(Exchange::next_time);
        turn.wake_at(Timer::ImageRequests, times.min());
    }

    pub(crate) fn progress(&self, name: &Name) -> &str {
        self.progress.get(name).map_or("", String::as_str)
    }

    pub(crate) fn take_changes(&mut self) -> BTreeSet<Changed> {
        mem::take(&mut self.changes)
    }
}
