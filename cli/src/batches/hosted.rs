//! The detached batches that a scheduler hosts, and the requests about one of them.

use std::collections::BTreeSet;
use std::error::Error;
use std::rc::Rc;

use bytes::Bytes;
use client::cluster::Cluster;
use extensions::results::Mark;
use http::Method;
use messages::v1::{Task, TaskState};
use runtime_core::percent::encode;
use scheduler_batch::api::{
    BatchStatus, Cancellation, Collected, CommandStatus, Cursor, MAX_PAGE, Results, State,
};

use crate::find::{all_tasks, is_active};
use crate::output::hints::quote;
use crate::output::some_of;
use crate::scheduler::{Scheduler, SchedulerError};

/// Number of times that a change is sent if its answer gets lost.
const MAX_SENDS: usize = 3;

/// A detached batch, with a client of its scheduler.
#[derive(Clone)]
pub(crate) struct Hosted<'a> {
    pub(super) scheduler: Rc<Scheduler<'a>>,
    /// The scheduler's latest answer.
    pub(crate) status: BatchStatus,
}

/// Returns all batches that a scheduler shows to the user, the oldest first.
pub(crate) async fn list(scheduler: &Scheduler<'_>) -> Result<Vec<BatchStatus>, SchedulerError> {
    scheduler.get("batches").await
}

/// Describes the uncollected results on the agents with these IDs. Returns `None` if no scheduler knows of any.
pub(crate) async fn uncollected_on(cluster: &Cluster, agents: &[String]) -> Option<String> {
    let schedulers = Scheduler::all(cluster, |it| it.connected).await;
    let mut names = BTreeSet::new();
    for scheduler in schedulers.unwrap_or_default() {
        for agent in agents {
            let path = format!("batches?uncollected_on={}", encode(agent));
            let found: Vec<BatchStatus> = scheduler.get(&path).await.unwrap_or_default();
            names.extend(found.iter().map(|it| it.name.to_string()));
        }
    }
    names.first()?;
    Some(format!(
        "Uncollected results of {} are lost without this machine. `mesos logs NAME --output=DIR` collects them while \
         it is there, and `mesos trigger NAME` makes them again.",
        some_of(&Vec::from_iter(names))
    ))
}

/// Removes a batch, and kills its commands. One that has just expired counts as removed.
pub(crate) async fn remove(
    scheduler: &Scheduler<'_>,
    batch: &BatchStatus,
) -> Result<(), SchedulerError> {
    let path = format!("batches/{}", batch.id);
    match scheduler.call(Method::DELETE, &path, Bytes::new()).await {
        Err(SchedulerError::Refused { status: 404, .. }) => Ok(()),
        result => result,
    }
}

impl<'a> Hosted<'a> {
    pub(crate) fn scheduler(&self) -> &Scheduler<'a> {
        &self.scheduler
    }

    /// Returns its whole name as one word of a shell.
    pub(crate) fn quoted_name(&self) -> String {
        quote(self.status.name.as_str()).into_owned()
    }

    /// Returns its name and its summary.
    pub(crate) fn headline(&self) -> String {
        format!("{} {}", self.status.name, self.status.summary())
    }

    pub(crate) async fn refresh(&mut self) -> Result<(), SchedulerError> {
        self.status = self
            .scheduler
            .get(&format!("batches/{}", self.status.id))
            .await?;
        Ok(())
    }

    /// Returns up to `limit` commands from the number `from` on, all or those in one state.
    pub(crate) async fn commands(
        &self,
        state: Option<State>,
        from: usize,
        limit: usize,
    ) -> Result<Vec<CommandStatus>, SchedulerError> {
        let state = state
            .map(|it| format!("&state={}", it.word()))
            .unwrap_or_default();
        let path = format!(
            "batches/{}/commands?from={from}&limit={limit}{state}",
            self.status.id
        );
        self.scheduler.get(&path).await
    }

    pub(crate) async fn command(&self, number: usize) -> Result<CommandStatus, Box<dyn Error>> {
        let found = self
            .commands(None, number, 1)
            .await?
            .into_iter()
            .find(|it| it.number == number);
        Ok(found
            .ok_or_else(|| format!("The batch {} has no command {number}.", self.status.name))?)
    }

    /// Passes all commands to `visit`, by their numbers. Holds only one page in memory.
    pub(crate) async fn each_command(
        &self,
        mut visit: impl FnMut(CommandStatus) -> Result<(), Box<dyn Error>>,
    ) -> Result<(), Box<dyn Error>> {
        let mut from = 1;
        while from <= self.status.counts.total() {
            let page = self.commands(None, from, MAX_PAGE).await?;
            let Some(last) = page.last() else { break };
            from = last.number.max(from) + 1;
            page.into_iter().try_for_each(&mut visit)?;
        }
        Ok(())
    }

    /// Returns the next page of its results, and takes its status from there.
    pub(crate) async fn results(&mut self, after: Cursor) -> Result<Results, SchedulerError> {
        let results: Results = self
            .scheduler
            .get(&format!("batches/{}/results?after={after}", self.status.id))
            .await?;
        self.status = results.batch.clone();
        Ok(results)
    }

    pub(crate) async fn cancel(
        &mut self,
        cancellation: Cancellation,
    ) -> Result<(), SchedulerError> {
        let action = match cancellation {
            Cancellation::All => "cancel".to_owned(),
            Cancellation::Waiting => "cancel?waiting=true".to_owned(),
            Cancellation::One(number) => format!("cancel?command={number}"),
        };
        self.post(&action, Bytes::new()).await
    }

    /// Runs one command again, or else those that are not done. The scheduler answers 409 if there are none.
    pub(crate) async fn retry(
        &mut self,
        command: Option<usize>,
        resources: Option<&str>,
    ) -> Result<(), SchedulerError> {
        let command = command
            .map(|number| format!("commands/{number}/"))
            .unwrap_or_default();
        let query = resources
            .map(|it| format!("?resources={}", encode(it)))
            .unwrap_or_default();
        self.post(&format!("{command}retry{query}"), Bytes::new())
            .await
    }

    /// Reports a collection, unless the user may only read.
    pub(crate) async fn report(&mut self, collected: &Collected) -> Result<(), SchedulerError> {
        match self
            .post("collected", serde_json::to_vec(collected)?.into())
            .await
        {
            Err(SchedulerError::Refused { status: 403, .. }) => Ok(()),
            result => result,
        }
    }

    /// Makes a change that is safe to repeat.
    async fn post(&mut self, action: &str, body: Bytes) -> Result<(), SchedulerError> {
        let (path, mut sends) = (format!("batches/{}/{action}", self.status.id), 1);
        self.status = loop {
            match self.scheduler.call(Method::POST, &path, body.clone()).await {
                Err(
                    SchedulerError::Unreachable(_) | SchedulerError::Refused { status: 502, .. },
                ) if sends < MAX_SENDS => sends += 1,
                result => break result?,
            }
        };
        Ok(())
    }

    /// Returns whether a task runs one of its commands.
    pub(crate) fn owns(&self, task: &Task) -> bool {
        Mark::of(task.labels.as_ref()).is_some_and(|it| it.batch == self.status.id)
            && self
                .status
                .framework
                .as_ref()
                .is_none_or(|id| *id == task.framework_id.value)
    }

    /// Returns a command's running or last task, from the master if that still knows it.
    pub(crate) async fn task_of(
        &self,
        command: &CommandStatus,
    ) -> Result<Option<Task>, Box<dyn Error>> {
        let Some(mut recorded) = command.task() else {
            return Ok(None);
        };
        let (tasks, is_running) = (
            self.scheduler.cluster.tasks().await?,
            command.state == State::Running,
        );
        let known = all_tasks(&tasks)
            .find(|it| it.task_id == recorded.task_id && it.framework_id == recorded.framework_id);
        if let Some(known) = known.filter(|it| is_running || !is_active(it)) {
            return Ok(Some(known.clone()));
        }
        if is_running {
            // The launch has yet to reach the master, or the agent to return to a new one.
            recorded.set_state(TaskState::TaskStaging);
            recorded
                .statuses
                .iter_mut()
                .for_each(|it| it.set_state(TaskState::TaskStaging));
        }
        Ok(Some(recorded))
    }
}
