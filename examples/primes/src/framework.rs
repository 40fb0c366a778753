//! The framework actor. It takes jobs over HTTP, and launches tasks for each until one has finished.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use actors::Bytes;
use actors::framework::{Room, TaskSpec};
use actors::messages::v1::{
    AgentId, ExecutorId, FrameworkId, FrameworkInfo, Offer, TaskId, TaskInfo, TaskStatus,
};
use actors::model::{Role, task_state::TaskStateExt as _};
use actors::payload::Payload;
use actors::runtime::http::{Method, Request, Responder, Response};
use actors::runtime::{self, Context, actor};
use actors::scheduler_driver::{Refusal, SchedulerActor, SchedulerDriver};
use actors::state::Kept;
use serde::{Deserialize, Serialize};

use crate::protocol::{Count, Counted, Progress, ReportProgress};
pub use crate::state::State;
use crate::state::{Job, Task};

/// The ID of the executor, of which each agent has at most one.
pub const EXECUTOR: &str = "counter";
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// The whole state is written with each change, so it must stay small.
const MAX_JOBS: usize = 1000;

/// Returns the framework's description.
pub fn info() -> FrameworkInfo {
    FrameworkInfo {
        name: "primes".to_owned(),
        // Tasks survive an hour without the framework, and restarts of their agents.
        failover_timeout: Some(3600.0),
        checkpoint: Some(true),
        ..Default::default()
    }
}

/// A job as the endpoint shows it.
#[derive(Debug, Serialize, Deserialize)]
pub struct JobView {
    pub below: u64,
    pub attempts: u32,
    /// Progress of the running task, if its executor has reported any.
    pub checked: Option<u64>,
    pub primes: Option<u64>,
}

pub struct Primes {
    driver: SchedulerDriver,
    state: Kept<State>,
    task: TaskSpec,
    /// Progress by the number of the job. It is not worth storing.
    checked: BTreeMap<usize, u64>,
}

impl Primes {
    /// Creates the framework. `executor` is the shell command that starts its executor.
    pub fn new(mut driver: SchedulerDriver, state: Kept<State>, executor: &str) -> Self {
        if let Some(value) = state.framework_id.clone() {
            driver.resume(FrameworkId { value });
        }
        let needs = |text: &str| text.parse().expect("these are resources");
        let task = TaskSpec::new(needs("cpus:0.5;mem:32"))
            .command(executor)
            .executor(EXECUTOR, needs("cpus:0.1;mem:64"));
        Self {
            driver,
            state,
            task,
            checked: BTreeMap::new(),
        }
    }

    /// Changes and saves the state. Exits if that fails, so that nothing unsaved is launched or acknowledged.
    fn save(&mut self, change: impl FnOnce(&mut State)) {
        if let Err(error) = self.state.change(change) {
            eprintln!("{error}");
            std::process::exit(1);
        }
    }

    fn list_jobs(&self) -> Response {
        let jobs = self.state.jobs.iter().enumerate();
        let views = jobs.map(|(number, job)| JobView {
            below: job.below,
            attempts: job.attempts,
            checked: self.checked.get(&number).copied(),
            primes: job.primes,
        });
        Response::json(&Vec::from_iter(views))
    }

    fn add_job(&mut self, body: &str) -> Response {
        let Ok(below) = body.trim().parse() else {
            return Response::text(400, "The body must be a number, such as 10000");
        };
        if self.state.jobs.len() >= MAX_JOBS {
            return Response::text(409, format!("There are {MAX_JOBS} jobs already"));
        }
        let job = Job {
            below,
            ..Job::default()
        };
        self.save(|state| state.jobs.push(job));
        // Otherwise declined offers return only after five seconds. A new subscription has the same effect.
        let _ = self.driver.revive(Vec::new());
        Response::text(201, "")
    }

    /// Returns a task for the next job, if one waits and there is room. The task is saved before its launch, so
    /// that the driver asks for it after a restart.
    fn next_task(&mut self, room: &mut Room) -> Option<TaskInfo> {
        let number = self.state.next_job()?;
        let job = &self.state.jobs[number];
        let id = format!("job-{number}-attempt-{}", job.attempts + 1);
        let work = Payload::write(&Count(job.below)).ok()?;
        let task = self.task.clone().data(work).place(&id, room)?;
        let agent = task.agent_id.clone();
        self.save(|state| {
            state.jobs[number].attempts += 1;
            state.jobs[number].task = Some(Task { id, agent });
        });
        Some(task)
    }

    /// Notes the end of a task. Without a result, its job gets another task.
    fn task_ended(&mut self, task: &str, primes: Option<u64>) {
        // The end of a task can be reported more than once.
        if let Some(number) = self.state.job_of(task) {
            self.checked.remove(&number);
            self.save(|state| state.jobs[number].task = None);
        }
        // After a restart, the master may report the end first. Only the agent's later update has the result.
        let number = task.split('-').nth(1).and_then(|it| it.parse().ok());
        if let Some(number) = number.filter(|it: &usize| *it < self.state.jobs.len())
            && primes.is_some()
        {
            self.save(|state| state.jobs[number].primes = primes);
        }
    }

    fn ask_for_progress(&mut self, context: &mut Context<'_, Self>) {
        let agents = BTreeSet::from_iter(self.state.tasks().map(|task| task.agent.value.clone()));
        for value in agents {
            let executor = ExecutorId {
                value: EXECUTOR.to_owned(),
            };
            // Without a master, this fails. The next round asks again.
            let _ = self
                .driver
                .send(AgentId { value }, executor, &ReportProgress);
        }
        context.after(PROGRESS_INTERVAL, Self::ask_for_progress);
    }
}

#[actor]
impl Primes {
    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.driver.start(context);
        self.ask_for_progress(context);
    }

    /// Lists or adds jobs.
    ///
    /// POST a number to count the primes below it.
    #[endpoint("jobs")]
    fn jobs(&mut self, request: Request, responder: Responder) {
        responder.answer(match request.method() {
            Method::Get | Method::Head => self.list_jobs(),
            Method::Post => self.add_job(&String::from_utf8_lossy(request.body())),
            _ => Response::text(405, "Use GET or POST"),
        });
    }
}

impl SchedulerActor for Primes {
    fn driver(&mut self) -> &mut SchedulerDriver {
        &mut self.driver
    }

    fn subscribed(&mut self, id: &FrameworkId, _: &mut Context<'_, Self>) {
        self.save(|state| state.framework_id = Some(id.value.clone()));
    }

    fn tasks(&self) -> Vec<(TaskId, Option<AgentId>)> {
        let tasks = self.state.tasks().cloned();
        let ids = tasks.map(|task| (TaskId { value: task.id }, Some(task.agent)));
        ids.collect()
    }

    fn offers(&mut self, offers: Vec<Offer>, _: &mut Context<'_, Self>) {
        for offer in offers {
            let mut room = Room::of(&offer, &Role::any());
            let tasks = Vec::from_iter(std::iter::from_fn(|| self.next_task(&mut room)));
            if !tasks.is_empty()
                && self
                    .driver
                    .launch(vec![offer.id], tasks.clone(), None)
                    .is_err()
            {
                for task in tasks {
                    self.task_ended(&task.task_id.value, None);
                }
            }
        }
        // If this fails, the connection is lost, and the offers are void anyway.
        let _ = self.driver.decline_held(None);
    }

    fn update(&mut self, status: TaskStatus, _: &mut Context<'_, Self>) {
        if status.state().is_terminal() {
            let primes = Payload::decode(status.data())
                .ok()
                .map(|Counted(primes)| primes);
            self.task_ended(&status.task_id.value, primes);
        }
    }

    fn message(&mut self, _: AgentId, _: ExecutorId, data: Bytes, _: &mut Context<'_, Self>) {
        match Payload::decode(&data) {
            Ok(Progress { task, checked }) => {
                if let Some(number) = self.state.job_of(&task) {
                    self.checked.insert(number, checked);
                }
            }
            Err(error) => eprintln!("ignored a message: {error}"),
        }
    }

    fn refused(&mut self, refusal: &Refusal, context: &mut Context<'_, Self>) {
        if !refusal.is_removed() {
            return context.stop();
        }
        // The framework was away for too long, and has lost its ID and its tasks.
        self.checked.clear();
        self.save(|state| {
            state.framework_id = None;
            state.jobs.iter_mut().for_each(|job| job.task = None);
        });
        self.driver.start_anew(context);
    }
}
