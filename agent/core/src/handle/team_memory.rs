//! Limits the total memory of a team's tasks on this machine to the team's quota.
//!
//! The kernel holds each task to the quota, since the master has lowered its limit. But several tasks can exceed their
//! requests at once. So the agent measures them, and kills those that are furthest above their requests. All that it
//! needs is in the tasks' labels, which survive its restart.

use std::collections::BTreeMap;

use messages::v1::{self, task_status::Reason};
use model::ids::ContainerId;
use model::teams::{self, MEMORY_QUOTA_LABEL};

use crate::agent::Agent;
use crate::effect::Effect;
use crate::input::Termination;
use crate::limits::{COMMAND_EXECUTOR_MILLIMEM, TEAM_MEMORY_INTERVAL};
use crate::state::{Executor, ExecutorPhase, PendingTermination};
use crate::timer::Timer;
use crate::turn::Turn;

const MEGABYTE: f64 = (1_u64 << 20) as f64;

/// The running executors of one team.
#[derive(Default)]
struct Team<'a> {
    executors: Vec<&'a Executor>,
    /// The largest quota at the launch of any of them, in megabytes. So a raised quota applies from the next launch on.
    quota: f64,
}

/// Returns the megabytes of the team's quota at a task's launch.
fn memory_quota(task: &v1::Task) -> Option<f64> {
    let mut labels = task.labels.iter().flat_map(|it| &it.labels);
    let label = labels.find(|it| it.key == MEMORY_QUOTA_LABEL)?;
    label.value().parse().ok()
}

impl Executor {
    fn team(&self) -> Option<&str> {
        teams::of_role(self.owner("").role?)
    }

    /// Returns whether quota bounds the memory of its tasks.
    pub(crate) fn is_bounded(&self) -> bool {
        let mut tasks = self.launched.values();
        tasks.any(|it| teams::is_bounded(it.labels.as_ref()))
    }

    /// Returns the megabytes of the team's quota at the launch of its tasks.
    fn memory_quota(&self) -> Option<f64> {
        let quotas = self.launched.values().filter_map(|it| memory_quota(it));
        quotas.reduce(f64::max)
    }

    /// Words a kill at the memory limit of a command executor by the task's figure. Users don't know of the executor's part.
    pub(crate) fn explain_by_task(&self, termination: &mut Termination) {
        let megabytes = |resources: &[v1::Resource]| {
            let memory = resources.iter().filter(|resource| resource.name == "mem");
            memory
                .filter_map(|resource| Some(resource.scalar?.value))
                .sum::<f64>()
        };
        let Some(task) = self.launched.values().next().filter(|_| self.generated) else {
            return;
        };
        let own = (task.limits.get("mem"))
            .map_or_else(|| megabytes(&task.resources), |limit| limit.value);
        let of_container = own + COMMAND_EXECUTOR_MILLIMEM as f64 / 1000.0;
        // Any other amount is what it used when the host ran out of memory.
        if (megabytes(&termination.limited_resources) - of_container).abs() < 1.0 {
            termination.message = Some(format!(
                "Memory limit exceeded: the task needs more than its {own} MB"
            ));
        }
    }

    /// Names the team's quota in the message of a kill by the kernel, if that was the container's limit.
    pub(crate) fn explain_by_quota(&self, termination: &mut Termination) {
        let limit = termination.limited_resources.iter();
        let limit = limit.filter(|it| it.name == "mem").find_map(|it| it.scalar);
        if let (Some(team), Some(quota)) = (self.team(), self.memory_quota())
            && self.is_bounded()
            && limit.is_some_and(|it| it.value >= quota)
            && let Some(message) = &mut termination.message
        {
            *message += &format!(", and the quota of team '{team}' is {quota} MB");
        }
    }
}

impl Agent {
    /// Begins the measurements unless they are under way.
    pub(crate) fn watch_team_memory(&mut self, turn: &mut Turn<'_, '_>) {
        if !std::mem::replace(&mut self.measures_teams, true) {
            turn.set_timer(Timer::TeamMemory, TEAM_MEMORY_INTERVAL);
        }
    }

    /// Measures the containers of the teams with bounded tasks. Without any, the measurements end.
    pub(crate) fn measure_teams(&mut self, turn: &mut Turn<'_, '_>) {
        let teams = self.bounded_teams().into_values();
        let executors = teams.flat_map(|it| it.executors);
        let containers: Vec<_> = executors.map(|it| it.container_id.clone()).collect();
        self.measures_teams = !containers.is_empty();
        if self.measures_teams {
            turn.push(Effect::MeasureMemory(containers));
        }
    }

    /// Kills bounded tasks until each team is within its quota. `used` has the bytes of each container.
    pub(crate) fn teams_measured(
        &mut self,
        turn: &mut Turn<'_, '_>,
        used: &BTreeMap<ContainerId, u64>,
    ) {
        turn.set_timer(Timer::TeamMemory, TEAM_MEMORY_INTERVAL);
        let teams = self.bounded_teams();
        let victims = teams.iter().flat_map(|(name, it)| it.victims(name, used));
        for (container, message) in victims.collect::<Vec<_>>() {
            if let Some((framework_id, executor_id)) = self.owner_of(&container)
                && let Some(executor) = self.executor_mut(&framework_id, &executor_id)
            {
                tracing::warn!(executor = %executor_id, framework = %framework_id, "{message}");
                let termination = PendingTermination {
                    state: v1::TaskState::TaskFailed,
                    reason: Reason::ContainerLimitationMemory,
                    message,
                };
                executor.destroy(turn, termination);
                self.state.counters.executors_over_quota += 1;
            }
        }
    }

    fn bounded_teams(&self) -> BTreeMap<&str, Team<'_>> {
        let mut teams = BTreeMap::<_, Team<'_>>::new();
        // After a restart, an executor may take a while to subscribe again.
        let runs = |it: &&Executor| {
            matches!(
                it.phase,
                ExecutorPhase::Registering | ExecutorPhase::Running
            )
        };
        for executor in self.state.executors().filter(runs) {
            if let Some(name) = executor.team() {
                let team = teams.entry(name).or_default();
                team.quota = team.quota.max(executor.memory_quota().unwrap_or(0.0));
                team.executors.push(executor);
            }
        }
        teams.retain(|_, team| team.executors.iter().any(|it| it.is_bounded()));
        teams
    }
}

impl Team<'_> {
    /// Returns the containers to kill, each with the message for its tasks.
    fn victims(&self, name: &str, used: &BTreeMap<ContainerId, u64>) -> Vec<(ContainerId, String)> {
        let (mut total, mut above) = (0.0, Vec::new());
        for executor in &self.executors {
            let own = used.get(&executor.container_id).copied().unwrap_or(0) as f64 / MEGABYTE;
            let request = executor.allocated.mem().to_f64();
            if own > request && executor.is_bounded() {
                above.push((own, request, &executor.container_id));
                total += own;
            } else {
                // Count an unbounded task only up to its request, so that its excess kills no other task.
                total += own.min(request);
            }
        }
        above.sort_by(|a, b| (b.0 - b.1).total_cmp(&(a.0 - a.1)));
        let mut victims = Vec::new();
        for (own, _, container) in above {
            if total <= self.quota {
                break;
            }
            let message = format!(
                "Memory quota exceeded: the tasks of team '{name}' used {total:.0} MB on this machine, and its quota \
                 is {} MB. This one used {own:.0} MB, and was furthest above its request",
                self.quota
            );
            victims.push((container.clone(), message));
            total -= own;
        }
        victims
    }
}

#[cfg(test)]
mod tests {
    use model::resources::format::allocate;

    use super::*;
    use crate::Input;
    use crate::testing::{World, command_task, framework_info, resources};

    /// Runs a task that is bounded if there is a `quota`.
    fn run(world: &mut World, id: &str, team: &str, quota: Option<u32>) -> ContainerId {
        let text = quota.map(|it| it.to_string());
        run_with(world, id, team, text.as_deref(), quota.is_some())
    }

    /// Runs a task that requests 64 MB, to which its executor adds 32.
    fn run_with(
        world: &mut World,
        id: &str,
        team: &str,
        quota: Option<&str>,
        is_bounded: bool,
    ) -> ContainerId {
        let mut task = command_task(id, "true");
        allocate(&mut task.resources, &teams::role(team).parse().unwrap());
        task.labels = quota.map(|it| v1::Labels {
            labels: vec![v1::Label {
                key: MEMORY_QUOTA_LABEL.to_owned(),
                value: Some(it.to_owned()),
            }],
        });
        if is_bounded {
            teams::mark_bounded(&mut task.labels);
        }
        world.run(task);
        let container = world.launched(id);
        world.subscribe(id);
        container
    }

    fn measure(world: &mut World, megabytes: &[(&ContainerId, u64)]) {
        let used = megabytes.iter().map(|(id, it)| ((*id).clone(), it << 20));
        world.input(Input::MemoryMeasured(used.collect()));
    }

    #[test]
    fn the_task_furthest_above_its_request_is_killed_once_its_team_exceeds_the_quota() {
        let mut world = World::registered();
        let unbounded = run(&mut world, "unbounded", "shop", None);
        assert_eq!(world.timer_set(&Timer::TeamMemory), None);
        let [small, large] = ["small", "large"].map(|id| run(&mut world, id, "shop", Some(500)));
        let other = run(&mut world, "other", "blog", Some(500));
        assert!(world.timer_set(&Timer::TeamMemory).is_some());
        let all = [&unbounded, &small, &large, &other];
        measure(
            &mut world,
            &[
                (&unbounded, 900),
                (&small, 150),
                (&large, 250),
                (&other, 450),
            ],
        );
        assert_eq!(all.map(|it| world.destroyed(it)), [false; 4]);
        // The second measurement may come before the victim has ended.
        for _ in 0..2 {
            measure(
                &mut world,
                &[
                    (&unbounded, 900),
                    (&small, 200),
                    (&large, 250),
                    (&other, 450),
                ],
            );
        }
        assert_eq!(
            all.map(|it| world.destroyed(it)),
            [false, false, true, false]
        );
        world.take();
        world.exited(large, Termination::default());
        let status = world.only_update().status;
        assert_eq!(status.reason(), Reason::ContainerLimitationMemory);
        assert!(
            status.message().contains("its quota is 500 MB"),
            "{status:?}"
        );
    }

    #[test]
    fn a_task_without_limits_tells_of_a_raised_quota_and_is_never_killed() {
        for (quota, kills) in [("200", true), ("800", false), ("inf", false)] {
            let mut world = World::registered();
            let database = run(&mut world, "database", "shop", Some(200));
            let batch = run_with(&mut world, "batch", "shop", Some(quota), false);
            measure(&mut world, &[(&database, 150), (&batch, 900)]);
            let killed = [&database, &batch].map(|it| world.destroyed(it));
            assert_eq!(killed, [kills, false], "{quota}");
        }
    }

    #[test]
    fn the_measurements_survive_a_restart_and_end_with_the_last_bounded_task() {
        assert!(framework_info().checkpoint());
        let mut world = World::registered();
        let container = run(&mut world, "t", "shop", Some(500));
        let is_measured = |world: &mut World| {
            let effects = world.take();
            effects
                .iter()
                .any(|it| matches!(it, Effect::MeasureMemory(_)))
        };
        world.restart(&[container.clone()].into());
        assert!(is_measured(&mut world));
        world.exited(container, Termination::default());
        world.timer(Timer::TeamMemory);
        assert!(!is_measured(&mut world));
    }

    #[test]
    fn a_kill_by_the_kernel_names_the_quota_only_if_that_was_the_limit() {
        let mut world = World::registered();
        run(&mut world, "t", "shop", Some(500));
        for (limit, names_it) in [("mem:200", false), ("mem:532", true)] {
            let mut termination = Termination {
                message: Some(String::new()),
                limited_resources: resources(limit).to_proto(),
                ..Termination::default()
            };
            world.executor("t").explain_by_quota(&mut termination);
            assert_eq!(termination.message.unwrap().contains("quota"), names_it);
        }
    }
}
