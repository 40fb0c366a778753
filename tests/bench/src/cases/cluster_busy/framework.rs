//! Frameworks that keep their number of tasks while they replace the oldest ones.
//!
//! Each has a thread that decides and makes calls, and one that notes when events arrive.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use messages::v1::scheduler::{Call, Event, call};
use messages::v1::task_status::Reason;
use messages::v1::{self, TaskState};

use super::Leader;
use super::fleet::Fleet;
use super::tasks::{FRAMEWORKS, TaskKey, first_tasks, framework_info};
use crate::Result;
use crate::agents::agent_id;
use crate::http::PEER_TIMEOUT;
use crate::scheduler::{self, Calls, read_event};

/// Time for which the rest of an offer is refused. Schedulers that set none get the same.
const REFUSE_SECONDS: f64 = 5.0;

/// A request to all frameworks. It ends the work of the one before.
#[derive(Clone, Copy)]
pub enum Order {
    /// Subscribes with a new leader.
    Subscribe(SocketAddr),
    /// Asks for the state of each task, and waits for the answers.
    Reconcile,
    /// Starts to launch, kill and decline.
    Work(Pace),
    /// Waits for the results of all launches and kills.
    Settle,
    /// Ends the framework's thread.
    Stop,
}

/// The rates of a framework.
#[derive(Clone, Copy)]
pub struct Pace {
    /// Time between two launches.
    pub interval: Duration,
    /// Number of offers to decline with each launch.
    pub declines: usize,
}

/// The work of frameworks since their last order was done.
#[derive(Default)]
pub struct Tally {
    pub launch_millis: Vec<f64>,
    pub declined: usize,
    /// The tasks that they have now.
    pub tasks: Vec<TaskKey>,
}

impl Tally {
    pub fn add(&mut self, other: Self) {
        self.launch_millis.extend(other.launch_millis);
        self.declined += other.declined;
        self.tasks.extend(other.tasks);
    }
}

type Reply = std::result::Result<Tally, String>;

enum Input {
    Order(Order),
    Event(Instant, Box<Event>),
    /// The event stream of this master has ended, with this error.
    Closed(SocketAddr, String),
}

/// All frameworks. Dropping it ends their threads.
pub struct Frameworks {
    inputs: Vec<Sender<Input>>,
    replies: Receiver<Reply>,
}

impl Frameworks {
    pub fn start(agents: usize, fleet: &Arc<Fleet>, leader: &Leader) -> Self {
        let (reply, replies) = channel();
        let start = |number| {
            let (input, inputs) = channel();
            let first = |key: TaskKey| {
                let agent = agent_id(key.first_agent(agents));
                (key, (agent, Progress::Running))
            };
            let tasks: BTreeMap<_, _> = first_tasks(number, agents).map(first).collect();
            let framework = Framework {
                number,
                fleet: Arc::clone(fleet),
                leader: leader.clone(),
                input: input.clone(),
                reply: reply.clone(),
                owes_reply: false,
                master: None,
                work: None,
                wanted: tasks.len(),
                next_number: tasks.len(),
                tasks,
                awaited: BTreeSet::new(),
                offers: VecDeque::new(),
                tally: Tally::default(),
            };
            thread::spawn(move || framework.run(&inputs));
            input
        };
        let inputs = (0..FRAMEWORKS).map(start).collect();
        Self { inputs, replies }
    }

    /// Gives an order, and waits until all frameworks have carried it out.
    pub fn order(&self, order: Order) -> Result<Tally> {
        self.send(order);
        let mut sum = Tally::default();
        for _ in &self.inputs {
            let reply = self.replies.recv_timeout(PEER_TIMEOUT);
            sum.add(reply.map_err(|_| "a framework gets no updates of its tasks")??);
        }
        Ok(sum)
    }

    fn send(&self, order: Order) {
        for input in &self.inputs {
            // A framework that has ended has replied with its error.
            let _ = input.send(Input::Order(order));
        }
    }
}

impl Drop for Frameworks {
    fn drop(&mut self) {
        self.send(Order::Stop);
    }
}

/// A framework's knowledge of a task.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Launched(Instant),
    /// Launched with a master that has ended since. The launch may be lost.
    Unconfirmed,
    Running,
    Killed,
}

/// The parts of an offer that a framework needs.
struct Offer {
    id: v1::OfferId,
    agent_id: v1::AgentId,
    megabytes: u64,
}

impl From<v1::Offer> for Offer {
    fn from(offer: v1::Offer) -> Self {
        let mem = offer.resources.iter().find(|it| it.name == "mem");
        Self {
            megabytes: mem.and_then(|it| it.scalar).map_or(0, |it| it.value as u64),
            id: offer.id,
            agent_id: offer.agent_id,
        }
    }
}

struct Framework {
    number: usize,
    fleet: Arc<Fleet>,
    leader: Leader,
    input: Sender<Input>,
    reply: Sender<Reply>,
    owes_reply: bool,
    master: Option<(SocketAddr, Calls)>,
    /// The pace, and the time of the next launch.
    work: Option<(Pace, Instant)>,
    /// Number of tasks to keep.
    wanted: usize,
    next_number: usize,
    tasks: BTreeMap<TaskKey, (v1::AgentId, Progress)>,
    /// The tasks for which the master owes an update.
    awaited: BTreeSet<TaskKey>,
    /// Unused offers, oldest first.
    offers: VecDeque<Offer>,
    tally: Tally,
}

impl Framework {
    fn run(mut self, inputs: &Receiver<Input>) {
        loop {
            let input = match self.work {
                Some((_, due)) if due <= Instant::now() => None,
                Some((_, due)) => inputs.recv_timeout(due - Instant::now()).ok(),
                None => inputs.recv().ok(),
            };
            let handled = match input {
                Some(Input::Order(Order::Stop)) => return,
                Some(Input::Order(order)) => self.obey(order),
                Some(Input::Event(at, event)) => self.event(at, *event),
                Some(Input::Closed(master, error)) => self.disconnected(master, error),
                None => self.take_turn(),
            };
            if let Err(error) = handled.and_then(|()| self.finish()) {
                let error = format!("framework {}: {error}", self.number);
                let _ = self.reply.send(Err(error));
                return;
            }
        }
    }

    /// Sends the queued calls, and replies to the order if it is carried out.
    fn finish(&mut self) -> Result<()> {
        self.call(Calls::flush)?;
        if self.owes_reply && self.awaited.is_empty() {
            self.owes_reply = false;
            self.tally.tasks = self.tasks.keys().copied().collect();
            self.reply.send(Ok(std::mem::take(&mut self.tally)))?;
        }
        Ok(())
    }

    fn obey(&mut self, order: Order) -> Result<()> {
        (self.owes_reply, self.work) = (true, None);
        match order {
            Order::Subscribe(master) => self.subscribe(master)?,
            Order::Reconcile => self.reconcile()?,
            Order::Work(pace) => {
                let delay = pace.interval * (self.number + 1) as u32 / FRAMEWORKS as u32;
                self.work = Some((pace, Instant::now() + delay));
            }
            Order::Settle | Order::Stop => {}
        }
        Ok(())
    }

    fn subscribe(&mut self, master: SocketAddr) -> Result<()> {
        self.offers.clear();
        self.awaited.clear();
        for (_, progress) in self.tasks.values_mut() {
            if matches!(progress, Progress::Launched(_)) {
                *progress = Progress::Unconfirmed;
            }
        }
        let subscribe = call::Subscribe {
            framework_info: framework_info(self.number),
            ..Default::default()
        };
        let (mut events, calls) = scheduler::open(master, subscribe)?;
        self.master = Some((master, calls));
        let input = self.input.clone();
        thread::spawn(move || {
            loop {
                match read_event(&mut events) {
                    Ok(event) => input
                        .send(Input::Event(Instant::now(), event.into()))
                        .ok()?,
                    Err(error) => return input.send(Input::Closed(master, error.to_string())).ok(),
                }
            }
        });
        Ok(())
    }

    /// Stops working if the master was killed. Fails if it still leads.
    fn disconnected(&mut self, master: SocketAddr, error: String) -> Result<()> {
        if self.leader.get() == Some(master) {
            return Err(error.into());
        }
        if self.master.take_if(|(own, _)| *own == master).is_some() {
            self.work = None;
        }
        Ok(())
    }

    fn call(&mut self, call: impl FnOnce(&mut Calls) -> Result<()>) -> Result<()> {
        let Some((master, calls)) = &mut self.master else {
            return Ok(());
        };
        let (master, result) = (*master, call(calls));
        result.or_else(|error| self.disconnected(master, error.to_string()))
    }

    fn reconcile(&mut self) -> Result<()> {
        self.awaited = self.tasks.keys().copied().collect();
        let tasks = self.tasks.iter();
        let tasks = tasks.map(|(key, (agent, _))| call::reconcile::Task {
            task_id: key.id(),
            agent_id: Some(agent.clone()),
        });
        let call = Call {
            r#type: Some(call::Type::Reconcile.into()),
            reconcile: Some(call::Reconcile {
                tasks: tasks.collect(),
            }),
            ..Default::default()
        };
        self.call(|calls| calls.call(call))
    }

    /// Launches a task, kills the oldest one unless tasks were lost, and declines the oldest offers.
    fn take_turn(&mut self) -> Result<()> {
        let Some((pace, due)) = self.work else {
            return Ok(());
        };
        self.work = Some((pace, due + pace.interval));
        self.launch()?;
        let mut tasks = self.tasks.iter();
        if let Some((&oldest, _)) = tasks.find(|(_, (_, it))| *it == Progress::Running)
            && self.tasks.len() > self.wanted
        {
            self.kill(oldest)?;
        }
        let declined = self.offers.drain(..pace.declines.min(self.offers.len()));
        let offer_ids: Vec<_> = declined.map(|offer| offer.id).collect();
        if offer_ids.is_empty() {
            return Ok(());
        }
        self.tally.declined += offer_ids.len();
        let call = Call {
            r#type: Some(call::Type::Decline.into()),
            decline: Some(call::Decline {
                offer_ids,
                filters: None,
            }),
            ..Default::default()
        };
        self.call(|calls| calls.call(call))
    }

    /// Launches a task on the smallest offer. Otherwise the offers would fall into ever more pieces.
    fn launch(&mut self) -> Result<()> {
        let smallest = (0..self.offers.len()).min_by_key(|&at| self.offers[at].megabytes);
        let Some(offer) = smallest.and_then(|at| self.offers.remove(at)) else {
            return Ok(());
        };
        let key = TaskKey {
            framework: self.number,
            number: self.next_number,
        };
        self.next_number += 1;
        let task = key.info(offer.agent_id.clone());
        let launched = Progress::Launched(Instant::now());
        self.tasks.insert(key, (offer.agent_id, launched));
        self.awaited.insert(key);
        self.call(|calls| calls.launch(offer.id, vec![task], REFUSE_SECONDS))
    }

    fn kill(&mut self, key: TaskKey) -> Result<()> {
        let Some((agent, progress)) = self.tasks.get_mut(&key) else {
            return Ok(());
        };
        *progress = Progress::Killed;
        self.awaited.insert(key);
        let call = Call {
            r#type: Some(call::Type::Kill.into()),
            kill: Some(call::Kill {
                task_id: key.id(),
                agent_id: Some(agent.clone()),
                kill_policy: None,
            }),
            ..Default::default()
        };
        self.call(|calls| calls.call(call))
    }

    fn event(&mut self, at: Instant, event: Event) -> Result<()> {
        if let Some(offers) = event.offers {
            self.offers
                .extend(offers.offers.into_iter().map(Offer::from));
        } else if let Some(rescind) = event.rescind {
            self.offers.retain(|offer| offer.id != rescind.offer_id);
        } else if let Some(error) = event.error {
            return Err(error.message.into());
        } else if let Some(update) = event.update {
            self.update(at, &update.status)?;
            self.call(|calls| calls.acknowledge(&update.status))?;
        }
        Ok(())
    }

    /// Notes the state of a task. Fails if the task is lost without a reason, or runs twice.
    fn update(&mut self, at: Instant, status: &v1::TaskStatus) -> Result<()> {
        let (key, state) = (TaskKey::parse(&status.task_id)?, status.state());
        let wrong = || format!("{key:?} is {}: {}", state.as_str_name(), status.message());
        let Some((agent, progress)) = self.tasks.get_mut(&key) else {
            // The end of a task may be told twice.
            return match state {
                TaskState::TaskKilled | TaskState::TaskLost => Ok(()),
                _ => Err(wrong().into()),
            };
        };
        let is_answer = status.reason == Some(Reason::Reconciliation.into());
        match (state, *progress) {
            _ if status.agent_id.as_ref() != Some(agent) => {
                return Err(format!("on another agent, {}", wrong()).into());
            }
            // The kill was lost with the former master.
            (TaskState::TaskRunning, Progress::Killed) if is_answer => return self.kill(key),
            (TaskState::TaskRunning, Progress::Killed) => return Ok(()),
            (TaskState::TaskRunning, Progress::Running) if !is_answer => return Ok(()),
            (TaskState::TaskRunning, before) => {
                if let Progress::Launched(since) = before {
                    let millis = (at - since).as_secs_f64() * 1e3;
                    self.tally.launch_millis.push(millis);
                }
                *progress = Progress::Running;
            }
            (TaskState::TaskKilled, Progress::Killed)
            | (TaskState::TaskLost, Progress::Unconfirmed) => drop(self.tasks.remove(&key)),
            (TaskState::TaskLost, _) if self.fleet.has_left(agent) => drop(self.tasks.remove(&key)),
            _ => return Err(wrong().into()),
        }
        self.awaited.remove(&key);
        Ok(())
    }
}
