//! The requests to agents about images and lasting files. Each is repeated until it has its final answer.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::net::SocketAddr;
use std::time::Duration;

use extensions::images::{FilesId, Login, Mode, Outcome, Release, Released, Resolve, Resolved};

use crate::scheduler::{Changed, ClockStep, Effect, Timer, Turn};
use crate::{Name, Timestamp, Version};

/// Time between the repetitions of a question.
const QUESTION_INTERVAL: Duration = Duration::from_secs(2);

/// Number of unanswered repetitions after which another agent is asked, and after which nobody waits for this one.
const SILENT_AFTER: u32 = 3;
const HOPELESS_AFTER: u32 = 15;

/// Time between the repetitions of a release, and their maximum number. After a day, the agent is left to itself.
const RELEASE_INTERVAL: Duration = Duration::from_secs(30);
const MAX_RELEASES: u32 = 2880;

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
    unanswered: u32,
    due: Timestamp,
    /// Whether the present round has needed it.
    is_needed: bool,
}

#[derive(Debug, Clone, Default)]
struct Releasing {
    ids: BTreeSet<FilesId>,
    repetitions: u32,
    due: Timestamp,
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
            unanswered: 0,
            due: turn.now,
            is_needed: true,
        });
        asked.is_needed = true;
        if matches!(asked.outcome, Outcome::Pending(_)) && asked.due <= turn.now {
            (asked.unanswered, asked.due) = (asked.unanswered + 1, turn.now + QUESTION_INTERVAL);
            let request = Resolve {
                id: asked.id,
                image: question.image.clone(),
                mode: question.mode,
                login,
                may_use_docker: question.may_use_docker,
            };
            turn.effects.push(Effect::ResolveImage(agent, request));
        }
        match asked.unanswered {
            count if count > HOPELESS_AFTER => Reply::Hopeless,
            count if count > SILENT_AFTER => Reply::Silent,
            _ => Reply::Answered(asked.outcome.clone()),
        }
    }

    pub(crate) fn record(&mut self, agent: SocketAddr, answer: Resolved) {
        let is_open = |it: &Asked| it.id == answer.id && matches!(it.outcome, Outcome::Pending(_));
        let mut all = self.asked.iter_mut();
        if let Some((_, asked)) = all.find(|(key, it)| key.0 == agent && is_open(it)) {
            (asked.outcome, asked.unanswered) = (answer.outcome, 0);
        }
    }

    /// Has an agent remove files.
    pub(crate) fn release(&mut self, agent: SocketAddr, id: FilesId, now: Timestamp) {
        let releasing = self.releasing.entry(agent).or_default();
        releasing.ids.insert(id);
        (releasing.repetitions, releasing.due) = (0, now);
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
        self.releasing
            .retain(|_, it| !it.ids.is_empty() && it.repetitions < MAX_RELEASES);
        for (agent, it) in self.releasing.iter_mut().filter(|it| it.1.due <= turn.now) {
            (it.repetitions, it.due) = (it.repetitions + 1, turn.now + RELEASE_INTERVAL);
            turn.effects
                .push(Effect::ReleaseFiles(*agent, Release(it.ids.clone())));
        }
        let open = self
            .asked
            .values()
            .filter(|it| matches!(it.outcome, Outcome::Pending(_)));
        let times = open
            .map(|it| it.due)
            .chain(self.releasing.values().map(|it| it.due));
        turn.timers.set(Timer::ImageRequests, times.min());
    }

    pub(crate) fn progress(&self, name: &Name) -> &str {
        self.progress.get(name).map_or("", String::as_str)
    }

    pub(crate) fn shift(&mut self, step: ClockStep) {
        let questions = self.asked.values_mut().map(|it| &mut it.due);
        for due in questions.chain(self.releasing.values_mut().map(|it| &mut it.due)) {
            *due = step.apply(*due);
        }
    }

    pub(crate) fn take_changes(&mut self) -> BTreeSet<Changed> {
        mem::take(&mut self.changes)
    }
}
