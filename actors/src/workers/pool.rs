//! The scheduler that keeps a number of workers running.

use std::collections::BTreeMap;
use std::time::Duration;

use messages::v1::{
    AgentId, CommandInfo, FrameworkId, Offer, Task, TaskInfo, TaskState, TaskStatus,
};
use model::Role;
use model::task_state::TaskStateExt as _;
use runtime::Instant;
use tokio::sync::mpsc::Sender;
use tracing::{info, warn};

use super::run::Workers;
use crate::framework::{Driver, Receive, Room, Scheduler, TaskSpec, Timer};

/// Time for which an agent gets no new worker after one has ended there.
const RELAUNCH_DELAY: Duration = Duration::from_secs(5);

/// Time for which workers may go on failing, if none has ever joined.
const FIRST_JOIN_TIMEOUT: Duration = Duration::from_secs(30);

/// Time after which the user is told that no offer had room for a worker.
const NO_ROOM_WARNING_DELAY: Duration = Duration::from_secs(30);

/// The events on the framework's node that concern the pool. Each happens once.
pub(super) enum PoolInput {
    FirstWorkerJoined,
    /// The framework's actor has stopped, or the framework gives up.
    Finish,
}

/// A worker that has ended while the framework runs.
pub(super) struct EndedWorker {
    /// The task, with its last status.
    pub(super) task: Task,
    pub(super) host: String,
    /// Whether further workers would fail in the same way.
    pub(super) is_fatal: bool,
}

/// Replaces each worker that ends.
pub(super) struct Pool {
    workers: Workers,
    role: Role,
    command: CommandInfo,
    /// The number of the last worker, which is in its task's ID.
    last_number: usize,
    /// The workers that have not ended, by their tasks' IDs, with the host names of their agents.
    running: BTreeMap<String, String>,
    /// The agents that get no worker until a timer fires.
    paused: Vec<(Timer, AgentId)>,
    has_worker_joined: bool,
    first_failure: Option<Instant>,
    ended: Sender<EndedWorker>,
}

impl Pool {
    /// Creates a pool whose tasks run `command`. It reports to `ended`.
    pub(super) fn new(
        workers: Workers,
        role: Role,
        command: CommandInfo,
        ended: Sender<EndedWorker>,
    ) -> Self {
        Self {
            workers,
            role,
            command,
            last_number: 0,
            running: BTreeMap::new(),
            paused: Vec::new(),
            has_worker_joined: false,
            first_failure: None,
            ended,
        }
    }

    fn lacking(&self) -> usize {
        self.workers.count.saturating_sub(self.running.len())
    }

    /// Spreads the lacking workers evenly over offers. Returns the tasks for each offer.
    fn place(&mut self, offers: &[Offer]) -> Vec<Vec<TaskInfo>> {
        let spec = TaskSpec::new(self.workers.needs.clone());
        let mut rooms: Vec<_> = offers.iter().map(|it| Room::of(it, &self.role)).collect();
        let (mut tasks, mut lacking) = (vec![Vec::new(); offers.len()], self.lacking());
        loop {
            let before = lacking;
            for (room, tasks) in rooms.iter_mut().zip(&mut tasks) {
                let id = format!("worker-{}", self.last_number + 1);
                if lacking > 0
                    && let Some(task) = spec.place(&id, room)
                {
                    let command = Some(self.command.clone());
                    tasks.push(TaskInfo { command, ..task });
                    (self.last_number, lacking) = (self.last_number + 1, lacking - 1);
                }
            }
            if lacking == before {
                return tasks;
            }
        }
    }

    /// Asks for offers while workers are lacking, and for none otherwise. `subscribed` repeats a call that fails.
    fn adjust_offers(&self, driver: &mut Driver<'_>) {
        let _ = if self.lacking() > 0 {
            driver.revive(Vec::new())
        } else {
            driver.suppress(Vec::new())
        };
    }

    /// Returns whether a task's end shows that no worker will ever start.
    fn is_fatal(&mut self, state: TaskState, now: Instant) -> bool {
        match state {
            TaskState::TaskError => true,
            TaskState::TaskFailed | TaskState::TaskFinished if !self.has_worker_joined => {
                now - *self.first_failure.get_or_insert(now) >= FIRST_JOIN_TIMEOUT
            }
            _ => false,
        }
    }

    fn replace(&mut self, status: &TaskStatus, host: String, driver: &mut Driver<'_>) {
        let agent_id = status.agent_id.clone().unwrap_or_default();
        let timer = driver.after(RELAUNCH_DELAY);
        self.paused.push((timer, agent_id.clone()));
        self.adjust_offers(driver);
        let task = Task {
            task_id: status.task_id.clone(),
            framework_id: driver.framework_info().id.clone().unwrap_or_default(),
            agent_id,
            statuses: vec![status.clone()],
            ..Task::default()
        };
        let is_fatal = self.is_fatal(status.state(), driver.now());
        let ended = EndedWorker {
            task,
            host,
            is_fatal,
        };
        if self.ended.try_send(ended).is_err() {
            warn!("{} has ended: {}", status.task_id.value, status.message());
        }
    }
}

impl Scheduler for Pool {
    fn started(&mut self, driver: &mut Driver<'_>) {
        driver.after(NO_ROOM_WARNING_DELAY);
    }

    fn subscribed(&mut self, _: &FrameworkId, driver: &mut Driver<'_>) {
        self.adjust_offers(driver);
    }

    fn offers(&mut self, mut offers: Vec<Offer>, driver: &mut Driver<'_>) {
        offers.retain(|offer| self.paused.iter().all(|it| it.1 != offer.agent_id));
        let placed = self.place(&offers);
        for (offer, tasks) in offers.into_iter().zip(placed) {
            let ids: Vec<_> = tasks.iter().map(|it| it.task_id.value.clone()).collect();
            if !ids.is_empty() && driver.launch(vec![offer.id], tasks, None).is_ok() {
                info!("launching {} on {}", ids.join(", "), offer.hostname);
                let hosts = std::iter::repeat(offer.hostname);
                self.running.extend(ids.into_iter().zip(hosts));
            }
        }
        // Reviving here would bring the declined offers back at once.
        if self.lacking() == 0 {
            self.adjust_offers(driver);
        }
    }

    fn update(&mut self, status: &TaskStatus, driver: &mut Driver<'_>) {
        let (id, state) = (&status.task_id, status.state());
        if state.for_unaware().is_terminal() {
            if let Some(host) = self.running.remove(&id.value) {
                self.replace(status, host, driver);
            }
        } else if !self.running.contains_key(&id.value) {
            // A lost worker is back, and was replaced. If the call fails, the next master reports the task again.
            let _ = driver.kill(id.clone(), status.agent_id.clone(), None);
        }
    }

    fn timer(&mut self, timer: Timer, driver: &mut Driver<'_>) {
        self.paused.retain(|it| it.0 != timer);
        self.adjust_offers(driver);
        if self.last_number == 0 && self.lacking() > 0 {
            let needs = self.workers.needs.resources();
            warn!("no offer had {needs} for a worker yet. `mesos why FRAMEWORK` tells the reason");
        }
    }
}

impl Receive<PoolInput> for Pool {
    fn receive(&mut self, input: PoolInput, driver: &mut Driver<'_>) {
        match input {
            PoolInput::FirstWorkerJoined => self.has_worker_joined = true,
            PoolInput::Finish => driver.finish(),
        }
    }
}
