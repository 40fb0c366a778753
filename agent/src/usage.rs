//! The actor that samples the machine and its tasks, keeps the last minutes, and answers the master's
//! requests for them. It reads snapshots, and never waits for the agent's actor.

mod machine;
mod series;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use agent_core::state::{Executor, ExecutorPhase};
use containerizer::{Containerizer, Usages};
use messages::v1;
use model::ids::{ContainerId, FrameworkId, TaskId};
use model::usage::{
    HISTORY_LENGTH, History, HistoryReport, HistoryRequest, TaskReport, UsageReport, UsageRequest,
};
use runtime::metrics::Description;
use runtime::{Actor, Context, Declaration, Pid};
use tokio::task::spawn_blocking;
use tokio::time::Instant;
use tracing::debug;

use crate::actor::SharedSnapshot;
use series::{Reading, Series};

/// Time between samples.
const INTERVAL: Duration = Duration::from_secs(5);
/// Time between the first two samples of a task, so that its figures appear soon.
const FIRST_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum pause after a measurement, as a multiple of its duration. It bounds the cost on full machines.
const PAUSE_FACTOR: u32 = 20;
/// Maximum pause after a measurement.
const MAX_PAUSE: Duration = Duration::from_secs(20);
/// Maximum number of ended tasks whose samples are kept.
const MAX_ENDED_TASKS: usize = 200;

const METRICS: &[Description] = &[Description::gauge(
    "slave/usage_histories",
    "agent_usage_histories",
    "Running and ended tasks whose usage of the last minutes is kept.",
)];

/// The ID of a task with that of its framework.
pub(crate) type TaskKey = (FrameworkId, TaskId);

/// The actor `usage-sampler`.
pub(crate) struct Sampler {
    published: SharedSnapshot,
    containerizer: Arc<dyn Containerizer>,
    machine: Series,
    tasks: BTreeMap<TaskKey, TaskSeries>,
    /// Time at which all tasks were last measured.
    last_round: Option<Instant>,
}

#[derive(Debug, Default)]
struct TaskSeries {
    series: Series,
    is_shared: bool,
    has_ended: bool,
}

/// A task to measure.
struct Target {
    key: TaskKey,
    /// Its own container, if it has one in that of its executor.
    nested: Option<ContainerId>,
    executor: ContainerId,
    /// Number of tasks of its executor.
    executor_tasks: usize,
    /// Whether its own container is in the cgroups of its executor, if there are any.
    shares_cgroups: bool,
    /// The IDs of its persistent volumes, each with the number of tasks among which it is divided.
    volumes: BTreeMap<String, usize>,
}

impl Target {
    /// Returns the size of the data in its volumes, which are measured with its executor's container.
    fn volume_bytes(&self, usages: &Usages) -> Option<u64> {
        let part = |disk: &v1::DiskStatistics| {
            let tasks = self.volumes.get(&disk.persistence.as_ref()?.id)?;
            disk.used_bytes?.checked_div(*tasks as u64)
        };
        let disks = usages.get(&self.executor)?.disk_statistics.iter();
        disks.filter_map(part).reduce(u64::saturating_add)
    }
}

impl Sampler {
    pub(crate) fn new(published: &SharedSnapshot, containerizer: &Arc<dyn Containerizer>) -> Self {
        Self {
            published: Arc::clone(published),
            containerizer: Arc::clone(containerizer),
            machine: Series::default(),
            tasks: BTreeMap::new(),
            last_round: None,
        }
    }

    /// Returns the samples of a task, or of the machine.
    pub(crate) fn history(&self, task: Option<&TaskKey>) -> History {
        let (series, is_shared) = match task.map(|key| self.tasks.get(key)) {
            None => (&self.machine, false),
            Some(Some(task)) => (&task.series, task.is_shared),
            Some(None) => return History::default(),
        };
        let samples = series.samples().copied().collect();
        History { samples, is_shared }
    }

    /// Returns the latest samples of the running tasks.
    pub(crate) fn latest(&self) -> Vec<TaskReport> {
        let running = self.tasks.iter().filter(|(_, task)| !task.has_ended);
        let report = |((framework, id), task): (&TaskKey, &TaskSeries)| TaskReport {
            framework_id: framework.clone(),
            task_id: id.clone(),
            used: task.series.latest(),
            is_shared: task.is_shared,
        };
        running.map(report).collect()
    }

    /// Measures everything if that is due, and otherwise only what is new.
    fn measure(&mut self, context: &mut Context<'_, Self>) {
        let (start, snapshot) = (context.now(), self.published.load_full());
        let mut targets: Vec<_> = snapshot.state.executors().flat_map(targets).collect();
        self.retire(&targets, context.wall_time());
        let is_round =
            self.machine.is_new() || self.last_round.is_none_or(|last| start >= last + INTERVAL);
        if is_round {
            self.last_round = Some(start);
        } else {
            targets.retain(|it| self.tasks.get(&it.key).is_none_or(|it| it.series.is_new()));
        }
        let mut containers: Vec<_> = targets.iter().map(|it| it.executor.clone()).collect();
        containers.dedup();
        containers.extend(targets.iter().filter_map(|it| it.nested.clone()));
        let usages = (!containers.is_empty()).then(|| self.containerizer.usage(&containers));
        let measuring = async move {
            let read = move || machine::read(&snapshot.config.work_dir);
            let machine = match is_round {
                true => spawn_blocking(read).await.ok(),
                false => None,
            };
            match usages {
                Some(usages) => (machine, usages.await),
                None => (machine, Ok(Usages::new())),
            }
        };
        context.run(measuring, move |sampler, (machine, usages), context| {
            if let Some(reading) = machine {
                sampler.machine.push(reading);
            }
            match usages {
                Ok(usages) => sampler.record(targets, &usages),
                Err(error) => debug!("cannot measure containers: {error}"),
            }
            let histories = context.metrics().gauge("slave/usage_histories");
            histories.set(sampler.tasks.len() as f64);
            let pause = (context.now() - start) * PAUSE_FACTOR;
            context.after(pause.clamp(FIRST_INTERVAL, MAX_PAUSE), Self::measure);
        });
    }

    fn record(&mut self, targets: Vec<Target>, usages: &Usages) {
        for target in targets {
            let volume_bytes = target.volume_bytes(usages);
            let own = target.nested.and_then(|id| usages.get_key_value(&id));
            let Some((id, usage)) = own.or_else(|| usages.get_key_value(&target.executor)) else {
                continue;
            };
            let task = self.tasks.entry(target.key).or_default();
            let has_cgroups = usage.mem_total_bytes.is_some() || usage.cpus_nr_periods.is_some();
            let is_executors = own.is_none() || (has_cgroups && target.shares_cgroups);
            task.is_shared = is_executors && target.executor_tasks > 1;
            // With the figures of the whole, each would rank above tasks that really use more.
            let parts = if is_executors {
                target.executor_tasks
            } else {
                1
            };
            let reading = Reading {
                volume_bytes,
                ..Reading::of_container(id, usage)
            };
            task.series.push_part(reading, parts);
        }
    }

    /// Marks the tasks that no longer run, and forgets the oldest of them.
    fn retire(&mut self, running: &[Target], now: Duration) {
        self.tasks.values_mut().for_each(|it| it.has_ended = true);
        for target in running {
            if let Some(task) = self.tasks.get_mut(&target.key) {
                task.has_ended = false;
            }
        }
        let ended = self.tasks.values().filter(|it| it.has_ended);
        let mut ends: Vec<_> = ended.map(|it| it.series.latest().time).collect();
        ends.sort_by(|a, b| b.total_cmp(a));
        let expiry = now.saturating_sub(HISTORY_LENGTH).as_secs_f64();
        let limit = ends
            .get(MAX_ENDED_TASKS)
            .map_or(expiry, |it| it.max(expiry));
        let is_kept = |task: &TaskSeries| !task.has_ended || task.series.latest().time > limit;
        self.tasks.retain(|_, task| is_kept(task));
    }

    /// Returns whether an actor lives in the leading master. Nobody else gets a response.
    fn is_master(&self, pid: &Pid) -> bool {
        let snapshot = self.published.load();
        let master = snapshot.state.master.as_ref();
        master.is_some_and(|master| master.pid.address == pid.address)
    }

    fn send_usage(&mut self, from: &Pid, request: UsageRequest, context: &mut Context<'_, Self>) {
        if self.is_master(from) {
            let report = UsageReport {
                token: request.token,
                machine: self.machine.latest(),
                tasks: self.latest(),
            };
            context.send(from, report);
        }
    }

    fn send_history(
        &mut self,
        from: &Pid,
        HistoryRequest { token, task }: HistoryRequest,
        context: &mut Context<'_, Self>,
    ) {
        if self.is_master(from) {
            let history = self.history(task.as_ref());
            context.send(from, HistoryReport { token, history });
        }
    }
}

impl Actor for Sampler {
    const KIND: &'static str = "usage-sampler";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration
            .on("Asks for the latest samples.", Self::send_usage)
            .on("Asks for the last minutes.", Self::send_history);
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        context.metrics().describe(METRICS);
        self.measure(context);
    }
}

/// Returns the running tasks of an executor.
fn targets(executor: &Executor) -> impl Iterator<Item = Target> {
    let tasks = executor.launched.iter();
    let tasks = tasks.filter(|_| executor.phase != ExecutorPhase::Terminated);
    tasks.map(|(id, task)| Target {
        key: (executor.framework_id.clone(), id.clone()),
        nested: container(task)
            .filter(|it| it.parent().is_some() && it.root() == executor.container_id),
        executor: executor.container_id.clone(),
        executor_tasks: executor.launched.len(),
        shares_cgroups: linux_info(task).is_none_or(|it| it.share_cgroups()),
        volumes: (volume_ids(&executor.info.resources).map(|id| (id, executor.launched.len())))
            .chain(volume_ids(&task.resources).map(|id| (id, 1)))
            .collect(),
    })
}

fn volume_ids(resources: &[v1::Resource]) -> impl Iterator<Item = String> {
    let disks = resources.iter().filter_map(|it| it.disk.as_ref());
    disks.filter_map(|disk| Some(disk.persistence.as_ref()?.id.clone()))
}

fn linux_info(task: &v1::Task) -> Option<&v1::LinuxInfo> {
    task.container.as_ref()?.linux_info.as_ref()
}

/// Returns the container that a task's executor has named.
fn container(task: &v1::Task) -> Option<ContainerId> {
    let mut statuses = task.statuses.iter().rev();
    let id = statuses.find_map(|status| status.container_status.as_ref()?.container_id.as_ref());
    id.map(ContainerId::from)
}
