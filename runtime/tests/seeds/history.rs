//! The record of one run: all that the actors have sent and got.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use runtime::{Actor, AskError, Context, ExitReason, Pid};

use crate::plan::{Machine, Plan, Question};

/// The time of an event. Its step orders it among those of all machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    step: u64,
    pub time: Duration,
}

/// One actor, from its start to its end. A restart begins another life.
#[derive(Debug, PartialEq)]
pub struct Life {
    pub machine: Machine,
    pub name: String,
    pub start: Duration,
    pub end: Option<Duration>,
}

#[derive(Debug, PartialEq)]
pub struct Link {
    /// The life that has linked.
    pub linker: usize,
    pub target: Machine,
    pub made: Moment,
    pub exit: Option<(Moment, ExitReason)>,
}

#[derive(Debug, PartialEq)]
pub struct SentNote {
    /// The life that has sent it.
    pub sender: usize,
    pub to: Machine,
    /// The link that its stream has begun under, in either direction.
    pub link: Option<usize>,
    pub bytes: usize,
    pub sent: Moment,
    /// The times at which it was handled, and by which lives.
    pub handled: Vec<(Moment, usize)>,
}

#[derive(Debug, PartialEq)]
pub struct SentRequest {
    /// The life that has asked.
    pub asker: usize,
    pub target: Machine,
    pub question: Question,
    pub sent: Moment,
    /// Number of times that the server has handled it.
    pub handled: usize,
    /// The time at which the response was sent, and by which life.
    pub responded: Option<(Moment, usize)>,
    /// The number in its response, or the reason why there is none.
    pub outcome: Option<(Moment, Result<usize, AskError>)>,
}

impl SentRequest {
    /// Returns whether a living actor still waits for the outcome. Nobody waits for that of a plain message.
    pub fn is_awaited(&self, history: &History) -> bool {
        self.outcome.is_none()
            && self.question != Question::UnknownMessage
            && history.lives[self.asker].end.is_none()
    }
}

/// Something that an actor has done on purpose, and that others may notice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Incident {
    /// A message between two machines can't arrive: it exceeds the queue, or goes to a port on 127.0.0.1.
    Undeliverable(Machine, Machine),
    /// The machine's server has panicked, and waits for its restart.
    Panic(Machine),
    /// The machine has no server, since it has stopped.
    Stop(Machine),
    /// The machine's server holds its mailbox.
    Hold(Machine),
}

#[derive(Debug, Default, PartialEq)]
pub struct History {
    pub lives: Vec<Life>,
    pub links: Vec<Link>,
    pub notes: Vec<SentNote>,
    pub requests: Vec<SentRequest>,
    pub incidents: Vec<(Incident, Range<Duration>)>,
    /// For each start of a server, whether the name of its child was free.
    pub starts: Vec<(Moment, bool)>,
    /// Events that no run may have, such as a panic of the runtime.
    pub surprises: Vec<String>,
    /// Time at which the run has ended.
    pub end: Duration,
    steps: u64,
    prints_events: bool,
}

/// The plan and the history, which all actors of a run share.
#[derive(Debug)]
pub struct Run {
    pub plan: Plan,
    history: Mutex<History>,
}

impl Run {
    pub fn new(plan: Plan, prints_events: bool) -> Arc<Self> {
        let history = Mutex::new(History {
            prints_events,
            ..History::default()
        });
        Arc::new(Self { plan, history })
    }

    pub fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap()
    }
}

impl History {
    pub fn print(&self, time: Duration, event: fmt::Arguments<'_>) {
        if self.prints_events {
            println!("{:8.3} {event}", time.as_secs_f64());
        }
    }

    /// Returns whether a life has lasted until this time.
    pub fn lasts(&self, life: usize, time: Duration) -> bool {
        self.lives[life].end.unwrap_or(self.end) > time
    }
}

/// Returns the simulated time, on a machine.
pub fn now() -> Duration {
    turmoil::sim_elapsed().unwrap()
}

/// Writes the events of one life into the history.
#[derive(Clone)]
pub struct Recorder {
    pub run: Arc<Run>,
    pub machine: Machine,
    pub life: usize,
}

impl Recorder {
    /// Begins a life.
    pub fn new(run: &Arc<Run>, machine: Machine, name: &str) -> Self {
        let lives = &mut run.history().lives;
        lives.push(Life {
            machine,
            name: name.to_owned(),
            start: now(),
            end: None,
        });
        Self {
            run: Arc::clone(run),
            machine,
            life: lives.len() - 1,
        }
    }

    /// Returns the moment of a new event.
    pub fn event(&self, event: fmt::Arguments<'_>) -> Moment {
        let (mut history, time) = (self.run.history(), now());
        history.steps += 1;
        let (name, machine) = (&history.lives[self.life].name, self.machine);
        history.print(time, format_args!("{name} of machine {machine} {event}"));
        let step = history.steps;
        Moment { step, time }
    }

    pub fn incident(&self, incident: Incident, length: Duration) {
        let Moment { time, .. } = self.event(format_args!("causes {incident:?}"));
        let incidents = &mut self.run.history().incidents;
        incidents.push((incident, time..time + length));
    }

    pub fn handle_note(&self, number: usize) {
        let moment = self.event(format_args!("gets note {number}"));
        let handled = &mut self.run.history().notes[number].handled;
        handled.push((moment, self.life));
    }
}

/// The standing links of one actor.
#[derive(Default)]
pub struct Links(BTreeMap<Pid, usize>);

impl Links {
    pub fn get(&self, peer: &Pid) -> Option<usize> {
        self.0.get(peer).copied()
    }

    /// Links to an actor of the machine `target`, unless a link stands. Returns the link's number.
    pub fn link<A: Actor>(
        &mut self,
        recorder: &Recorder,
        (peer, target): (&Pid, Machine),
        context: &mut Context<'_, A>,
    ) -> usize {
        *self.0.entry(peer.clone()).or_insert_with(|| {
            let number = recorder.run.history().links.len();
            let made = recorder.event(format_args!("makes link {number} to machine {target}"));
            recorder.run.history().links.push(Link {
                linker: recorder.life,
                target,
                made,
                exit: None,
            });
            context.link(peer);
            number
        })
    }

    pub fn end(&mut self, recorder: &Recorder, peer: &Pid, reason: ExitReason) {
        let link = self.0.remove(peer);
        let moment = recorder.event(format_args!("loses link {link:?}: {peer} {reason}"));
        let mut history = recorder.run.history();
        match link {
            Some(link) => history.links[link].exit = Some((moment, reason)),
            None => {
                (history.surprises).push(format!("an exit of {peer} at {moment:?} has no link"))
            }
        }
    }
}
