//! The scheduler that keeps a number of workers running.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use messages::v1::environment::Variable;
use messages::v1::{
    AgentId, CommandInfo, Filters, FrameworkId, Offer, Task, TaskId, TaskInfo, TaskState,
    TaskStatus,
};
use model::Role;
use model::claims::{ClaimReport, ClaimState, Claims};
use model::task_reason::describe;
use model::task_state::TaskStateExt as _;
use runtime::Instant;
use tokio::sync::mpsc::UnboundedSender;
use tracing::{info, warn};

use super::description::Workers;
use super::ends::{EndCause, WorkerEnd};
use super::worker::TASK_VARIABLE;
use crate::framework::{Driver, Receive, Room, Scheduler, Timer};

/// Time for which an agent gets no new worker after one has ended there.
const RELAUNCH_DELAY: Duration = Duration::from_secs(5);

/// Time for which workers may go on failing, if none has ever joined.
const FIRST_JOIN_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum time from the start of a worker's process until it joins. A program may load data before.
const JOIN_DEADLINE: Duration = Duration::from_secs(600);

/// Time for which the end of a worker's task is awaited after its connection has ended. The task's status says more.
const EXIT_GRACE: Duration = Duration::from_secs(10);

/// Time after which the user is told that no offer had room for a worker.
const NO_ROOM_WARNING_DELAY: Duration = Duration::from_secs(30);

/// Maximum number of workers for which room is collected at one time.
const MAX_CLAIMED: u32 = 100;

/// The events on the framework's node that concern the pool. Addresses are those of workers' nodes.
#[derive(Debug)]
pub(super) enum PoolInput {
    /// A worker has joined, and has named its task.
    Joined(Option<String>, SocketAddr),
    /// The connection to a worker has ended.
    Lost(SocketAddr),
    /// A request to a worker has failed. It always yields a [`WorkerEnd`], even for an unknown worker.
    AwaitEnd(SocketAddr),
    Replace(SocketAddr),
    Resize(usize),
    /// The framework's actor has stopped, or the framework gives up.
    Finish,
}

/// A worker that counts as running.
struct PooledWorker {
    /// The number in its task's ID.
    number: usize,
    agent: AgentId,
    host: String,
    /// The address of its node, once it has joined.
    address: Option<SocketAddr>,
    /// The timer at which it is killed. Set while it should join, and after its connection has ended.
    deadline: Option<Timer>,
}

/// Replaces each worker that ends or hangs.
pub(super) struct Pool {
    workers: Workers,
    role: Role,
    /// The variables and URIs that each task gets beside its own.
    extras: CommandInfo,
    last_number: usize,
    /// The workers by their tasks' IDs. Any other task of the framework is killed.
    running: BTreeMap<String, PooledWorker>,
    /// The agents that get no worker until a timer fires.
    paused: BTreeMap<Timer, AgentId>,
    has_worker_joined: bool,
    first_failure: Option<Instant>,
    ended: UnboundedSender<WorkerEnd>,
}

impl Pool {
    /// Creates a pool that reports to `ended`.
    pub(super) fn new(
        workers: Workers,
        role: Role,
        extras: CommandInfo,
        ended: UnboundedSender<WorkerEnd>,
    ) -> Self {
        Self {
            workers,
            role,
            extras,
            last_number: 0,
            running: BTreeMap::new(),
            paused: BTreeMap::new(),
            has_worker_joined: false,
            first_failure: None,
            ended,
        }
    }

    fn lacking(&self) -> usize {
        self.workers.count.saturating_sub(self.running.len())
    }

    /// Spreads the lacking workers evenly over offers. Returns the tasks for each offer, with their numbers.
    fn place(&mut self, rooms: &mut [Room]) -> Vec<Vec<(usize, TaskInfo)>> {
        let (mut tasks, mut lacking) = (vec![Vec::new(); rooms.len()], self.lacking());
        loop {
            let before = lacking;
            for (room, tasks) in rooms.iter_mut().zip(&mut tasks) {
                let number = self.last_number + 1;
                if lacking > 0
                    && !room.is_turn_over()
                    && let Some(task) = self.task(number, room)
                {
                    tasks.push((number, task));
                    (self.last_number, lacking) = (number, lacking - 1);
                }
            }
            if lacking == before {
                return tasks;
            }
        }
    }

    fn task(&self, number: usize, room: &mut Room) -> Option<TaskInfo> {
        let id = format!("worker-{number}");
        let mut task = self.workers.task.place(&id, room)?;
        let command = task.command.get_or_insert_default();
        command.uris.extend(self.extras.uris.iter().cloned());
        let variables = &mut command.environment.get_or_insert_default().variables;
        let extras = self.extras.environment.iter();
        variables.extend(extras.flat_map(|it| it.variables.clone()));
        variables.push(Variable {
            name: TASK_VARIABLE.to_owned(),
            value: Some(id),
            ..Variable::default()
        });
        Some(task)
    }

    /// Asks for offers while workers are lacking, and for none otherwise. `subscribed` repeats a call that fails.
    fn ask_for_room(&self, driver: &mut Driver<'_>) {
        self.claim(driver);
        let _ = if self.lacking() > 0 {
            driver.revive(Vec::new())
        } else {
            driver.suppress(Vec::new())
        };
    }

    /// Claims room for the lacking workers. Otherwise a batch would refill each gap before a worker fits.
    fn claim(&self, driver: &mut Driver<'_>) {
        let mut claims = Claims::default();
        if self.lacking() > 0 {
            let mut claim = self.workers.task.claim(self.role.clone());
            claim.count =
                u32::try_from(self.lacking()).map_or(MAX_CLAIMED, |it| it.min(MAX_CLAIMED));
            claims = claims.with("workers", claim);
        }
        driver.set_claims(claims);
    }

    fn cause_of(&mut self, status: &TaskStatus, now: Instant) -> EndCause {
        match status.state() {
            TaskState::TaskError => EndCause::Fatal,
            TaskState::TaskFailed | TaskState::TaskFinished
                if !self.has_worker_joined
                    && now - *self.first_failure.get_or_insert(now) >= FIRST_JOIN_TIMEOUT =>
            {
                EndCause::Fatal
            }
            TaskState::TaskFailed | TaskState::TaskFinished => EndCause::Failed,
            _ if status.healthy == Some(false) => EndCause::Failed,
            _ => EndCause::Evicted,
        }
    }

    /// Stops counting a worker, and reports its end.
    fn remove(&mut self, id: &str, cause: EndCause, reason: &str, driver: &mut Driver<'_>) {
        let Some(worker) = self.running.remove(id) else {
            return;
        };
        if let Some(timer) = worker.deadline {
            driver.cancel(timer);
        }
        if cause != EndCause::Ordered {
            self.paused
                .insert(driver.after(RELAUNCH_DELAY), worker.agent.clone());
        }
        let task = Task {
            task_id: task_id(id),
            framework_id: driver.framework_info().id.clone().unwrap_or_default(),
            agent_id: worker.agent,
            ..Task::default()
        };
        self.report(WorkerEnd {
            task: Some(task),
            address: worker.address,
            cause,
            text: format!("{id} has ended on {}. {reason}", worker.host),
        });
    }

    /// Kills a worker, and doesn't wait for that, since its agent may be cut off.
    fn kill(&mut self, id: &str, cause: EndCause, reason: &str, driver: &mut Driver<'_>) {
        let agent = self.running.get(id).map(|it| it.agent.clone());
        // If the call fails, the next master reports the task again.
        let _ = driver.kill(task_id(id), agent, None);
        self.remove(id, cause, reason, driver);
    }

    fn report(&self, end: WorkerEnd) {
        // Fails only while the framework ends.
        let _ = self.ended.send(end);
    }

    fn id_at(&self, address: SocketAddr) -> Option<String> {
        let found = self.running.iter().find(|it| it.1.address == Some(address));
        found.map(|(id, _)| id.clone())
    }

    fn joined(&mut self, id: Option<String>, address: SocketAddr, driver: &mut Driver<'_>) {
        self.has_worker_joined = true;
        if let Some(worker) = id.and_then(|it| self.running.get_mut(&it)) {
            worker.address = Some(address);
            if let Some(timer) = worker.deadline.take() {
                driver.cancel(timer);
            }
        }
    }

    /// Kills a worker unless it ends soon. Returns false if no worker has the address.
    fn await_end(&mut self, address: SocketAddr, driver: &mut Driver<'_>) -> bool {
        let worker = self
            .running
            .values_mut()
            .find(|it| it.address == Some(address));
        worker
            .map(|it| it.deadline.get_or_insert_with(|| driver.after(EXIT_GRACE)))
            .is_some()
    }

    fn resize(&mut self, count: usize, driver: &mut Driver<'_>) {
        self.workers.count = count;
        let rank =
            |(id, it): (&String, &PooledWorker)| (it.address.is_none(), it.number, id.clone());
        let mut ranked: Vec<_> = self.running.iter().map(rank).collect();
        ranked.sort();
        for (.., id) in ranked.into_iter().skip(count) {
            self.kill(
                &id,
                EndCause::Ordered,
                "The coordinator needs fewer workers",
                driver,
            );
        }
        self.ask_for_room(driver);
    }
}

fn task_id(id: &str) -> TaskId {
    let value = id.to_owned();
    TaskId { value }
}

impl Scheduler for Pool {
    fn started(&mut self, driver: &mut Driver<'_>) {
        driver.after(NO_ROOM_WARNING_DELAY);
    }

    fn subscribed(&mut self, _: &FrameworkId, driver: &mut Driver<'_>) {
        self.ask_for_room(driver);
    }

    fn offers(&mut self, mut offers: Vec<Offer>, driver: &mut Driver<'_>) {
        offers.retain(|offer| self.paused.values().all(|it| *it != offer.agent_id));
        let room = |offer| Room::of(offer, &self.role).with_turn(driver.turn());
        let mut rooms: Vec<_> = offers.iter().map(room).collect();
        let placed = self.place(&mut rooms);
        for ((offer, room), placed) in offers.into_iter().zip(rooms).zip(placed) {
            let filters = room.is_turn_over().then_some(Filters {
                refuse_seconds: Some(0.0),
            });
            let (numbers, tasks): (Vec<_>, Vec<_>) = placed.into_iter().unzip();
            let ids: Vec<_> = tasks.iter().map(|it| it.task_id.value.clone()).collect();
            if !ids.is_empty() && driver.launch(vec![offer.id], tasks, filters).is_ok() {
                info!("launching {} on {}", ids.join(", "), offer.hostname);
                let worker = |number| PooledWorker {
                    number,
                    agent: offer.agent_id.clone(),
                    host: offer.hostname.clone(),
                    address: None,
                    deadline: None,
                };
                self.running
                    .extend(ids.into_iter().zip(numbers.into_iter().map(worker)));
            }
        }
        if self.lacking() == 0 {
            self.ask_for_room(driver);
        } else {
            // Reviving here would bring the declined offers back at once.
            self.claim(driver);
        }
    }

    fn update(&mut self, status: &TaskStatus, driver: &mut Driver<'_>) {
        let (id, state) = (&status.task_id.value, status.state());
        let has_ended = state.for_unaware().is_terminal();
        match self.running.get_mut(id) {
            Some(_) if has_ended => {
                let cause = self.cause_of(status, driver.now());
                self.remove(id, cause, &describe(status), driver);
                self.ask_for_room(driver);
            }
            Some(worker) if state == TaskState::TaskRunning && worker.address.is_none() => {
                worker
                    .deadline
                    .get_or_insert_with(|| driver.after(JOIN_DEADLINE));
            }
            // The worker was replaced. If the call fails, the next master reports the task again.
            None if !has_ended && state != TaskState::TaskKilling => {
                let _ = driver.kill(status.task_id.clone(), status.agent_id.clone(), None);
            }
            _ => {}
        }
    }

    fn timer(&mut self, timer: Timer, driver: &mut Driver<'_>) {
        self.paused.remove(&timer);
        if let Some((id, worker)) = self.running.iter().find(|it| it.1.deadline == Some(timer)) {
            let reason = match worker.address {
                Some(_) => "It was killed, since it hangs or is cut off",
                None => "It was killed, since it has not joined in time",
            };
            self.kill(&id.clone(), EndCause::Failed, reason, driver);
        }
        self.ask_for_room(driver);
        if self.last_number == 0 && self.lacking() > 0 {
            let needs = self.workers.task.needs().resources();
            warn!("no offer had {needs} for a worker yet. `mesos why FRAMEWORK` tells the reason");
        }
    }

    fn claims_reported(&mut self, report: ClaimReport, _: &mut Driver<'_>) {
        for status in report.claims.values() {
            if self.lacking() > 0 && status.state != ClaimState::Ready {
                info!("a worker waits: {}", status.message);
            }
        }
    }
}

impl Receive<PoolInput> for Pool {
    fn receive(&mut self, input: PoolInput, driver: &mut Driver<'_>) {
        match input {
            PoolInput::Joined(id, address) => self.joined(id, address, driver),
            PoolInput::Lost(address) => _ = self.await_end(address, driver),
            PoolInput::AwaitEnd(address) => {
                if !self.await_end(address, driver) {
                    self.report(WorkerEnd {
                        task: None,
                        address: Some(address),
                        cause: EndCause::Evicted,
                        text: String::new(),
                    });
                }
            }
            PoolInput::Replace(address) => {
                if let Some(id) = self.id_at(address) {
                    self.kill(
                        &id,
                        EndCause::Ordered,
                        "The coordinator has replaced it",
                        driver,
                    );
                    self.ask_for_room(driver);
                }
            }
            PoolInput::Resize(count) => self.resize(count, driver),
            PoolInput::Finish => driver.finish(),
        }
    }
}
