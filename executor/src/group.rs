//! The tasks of an executor. Most executors run one. The default executor runs groups of tasks, which live
//! and die together. A shared command executor runs unrelated tasks, one after another.

use std::collections::BTreeMap;

use messages::v1::{ContainerId, KillPolicy, TaskId, TaskInfo, TaskState, TaskStatus};
use model::task_state::TaskStateExt as _;
use runtime::Env;
use tracing::warn;

use crate::core::{Core, Effect, FAILURE, Input, Properties, SUCCESS};

/// An event to handle.
#[derive(Debug)]
pub enum GroupInput {
    /// The agent has accepted the subscription.
    Subscribed {
        /// Whether the framework supports TASK_KILLING.
        knows_killing: bool,
        /// The executor's container.
        container: Option<ContainerId>,
    },
    /// The connection to the agent was lost.
    Disconnected,
    /// The agent launches a task, or all tasks of a group.
    Launch(Vec<TaskInfo>),
    /// The agent kills a task.
    Kill(TaskId, Option<KillPolicy>),
    /// The executor must shut down.
    Shutdown {
        /// Whether an agent is connected and accepts updates.
        is_agent_there: bool,
    },
    /// The agent has acknowledged the update with this state.
    Acknowledged(TaskId, TaskState),
    /// Something that concerns one task.
    Task(TaskId, Input),
}

/// An action that the executor requests.
#[derive(Debug, PartialEq)]
pub enum GroupEffect {
    /// An action for a task.
    Task(TaskId, Effect),
    /// Send the status update of a task that is refused.
    Refuse(Box<TaskStatus>),
    /// Exit with this status.
    Exit(u8),
}

/// All tasks of an executor.
#[derive(Debug)]
pub struct Group {
    properties: Properties,
    knows_killing: bool,
    container: Option<ContainerId>,
    members: BTreeMap<String, Member>,
    /// Number of groups that were launched.
    groups: u64,
    /// Whether the executor takes further command tasks, and waits for them when it has none.
    is_shared: bool,
    is_shutting_down: bool,
}

#[derive(Debug)]
struct Member {
    /// Boxed, because the map reserves room for eleven members.
    core: Box<Core>,
    group: u64,
    /// The nested container of a task in a group.
    container: Option<ContainerId>,
}

impl Group {
    /// Creates an executor without tasks.
    pub fn new(properties: Properties) -> Self {
        Self {
            properties,
            knows_killing: false,
            container: None,
            members: BTreeMap::new(),
            groups: 0,
            is_shared: false,
            is_shutting_down: false,
        }
    }

    /// Lets a command executor run any number of tasks, until it is shut down.
    pub(crate) fn share(&mut self) {
        self.is_shared = true;
    }

    /// Returns the container of a task, if it has its own.
    pub(crate) fn container_of(&self, task: &TaskId) -> Option<&ContainerId> {
        self.members.get(&task.value)?.container.as_ref()
    }

    /// Handles one input, and appends the resulting effects to `effects`.
    pub fn handle(&mut self, input: GroupInput, env: &mut Env<'_>, effects: &mut Vec<GroupEffect>) {
        match input {
            GroupInput::Subscribed {
                knows_killing,
                container,
            } => {
                (self.knows_killing, self.container) = (knows_killing, container);
                self.tell_all(|| Input::Subscribed { knows_killing }, env, effects);
            }
            GroupInput::Disconnected => self.tell_all(|| Input::Disconnected, env, effects),
            GroupInput::Launch(tasks) => self.launch(tasks, env, effects),
            GroupInput::Kill(id, _) if self.members.is_empty() && !self.is_shared => {
                // The launch request was lost. Only the agent can report the task's state.
                warn!(
                    task = id.value,
                    "asked to kill a task before one was launched"
                );
                effects.push(GroupEffect::Exit(FAILURE));
            }
            GroupInput::Kill(id, policy) => self.tell(&id, Input::Kill(policy), env, effects),
            GroupInput::Shutdown { .. } if self.members.is_empty() => {
                effects.push(GroupEffect::Exit(SUCCESS));
            }
            GroupInput::Shutdown { is_agent_there } => {
                self.is_shutting_down = true;
                self.tell_all(|| Input::Shutdown { is_agent_there }, env, effects);
            }
            GroupInput::Acknowledged(id, state) => {
                self.tell(&id, Input::Acknowledged(state), env, effects);
            }
            GroupInput::Task(id, input) => self.tell(&id, input, env, effects),
        }
    }

    fn launch(&mut self, tasks: Vec<TaskInfo>, env: &mut Env<'_>, effects: &mut Vec<GroupEffect>) {
        if self.is_shared {
            // The agent has the end of the last task. Its clean-up must not come after the start of the next one.
            self.tell_all(
                || Input::Acknowledged(TaskState::TaskFinished),
                env,
                effects,
            );
        }
        if !self.properties.runs_groups && (!self.members.is_empty() || tasks.len() > 1) {
            for task in tasks {
                effects.push(GroupEffect::Refuse(Box::new(TaskStatus {
                    task_id: task.task_id,
                    state: TaskState::TaskFailed.into(),
                    message: Some(
                        "Attempted to run multiple tasks using a \"command\" executor".to_owned(),
                    ),
                    ..TaskStatus::default()
                })));
            }
            return;
        }
        self.groups += 1;
        for task in tasks {
            let parent = self
                .container
                .clone()
                .filter(|_| self.properties.runs_groups);
            let container = parent.map(|parent| ContainerId {
                value: env.uuid().to_string(),
                parent: Some(Box::new(parent)),
            });
            let mut core = Box::new(Core::new(self.properties, container.clone()));
            if self.is_shared {
                core.expect_short_task();
            }
            let knows_killing = self.knows_killing;
            core.handle(Input::Subscribed { knows_killing }, env, &mut Vec::new());
            let (id, group) = (task.task_id.clone(), self.groups);
            let member = Member {
                core,
                group,
                container,
            };
            self.members.insert(id.value.clone(), member);
            self.tell(&id, Input::Launch(Box::new(task)), env, effects);
        }
    }

    fn tell_all(
        &mut self,
        input: impl Fn() -> Input,
        env: &mut Env<'_>,
        effects: &mut Vec<GroupEffect>,
    ) {
        let ids: Vec<_> = self.members.keys().cloned().collect();
        for value in ids {
            self.tell(&TaskId { value }, input(), env, effects);
        }
    }

    /// Passes an input to a task. If it ends badly, kills the others of its group.
    fn tell(
        &mut self,
        id: &TaskId,
        input: Input,
        env: &mut Env<'_>,
        effects: &mut Vec<GroupEffect>,
    ) {
        let Some(member) = self.members.get_mut(&id.value) else {
            warn!(task = id.value, "there is no such task");
            return;
        };
        let (mut own, group) = (Vec::new(), member.group);
        member.core.handle(input, env, &mut own);
        let mut has_failed = false;
        for effect in own {
            match effect {
                Effect::Exit(status) => {
                    self.members.remove(&id.value);
                    effects.push(GroupEffect::Task(id.clone(), Effect::Exit(status)));
                    if self.members.is_empty() && (self.is_shutting_down || !self.is_shared) {
                        effects.push(GroupEffect::Exit(status));
                    }
                    continue;
                }
                Effect::Update(ref status) => {
                    let state = status.state();
                    has_failed |= state.is_terminal() && state != TaskState::TaskFinished;
                }
                _ => {}
            }
            effects.push(GroupEffect::Task(id.clone(), effect));
        }
        if has_failed {
            self.kill_group(group, id, env, effects);
        }
    }

    fn kill_group(
        &mut self,
        group: u64,
        cause: &TaskId,
        env: &mut Env<'_>,
        effects: &mut Vec<GroupEffect>,
    ) {
        let others = self.members.iter();
        let others = others.filter(|(id, member)| member.group == group && **id != cause.value);
        let others: Vec<_> = others.map(|(id, _)| id.clone()).collect();
        for value in others {
            let input = Input::GroupFailed(cause.value.clone());
            self.tell(&TaskId { value }, input, env, effects);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use runtime::Time;

    use super::*;
    use crate::core::Timer;
    use crate::exit::Exit;
    use crate::machine::KillSignal;

    fn group(runs_groups: bool) -> Group {
        let mut group = Group::new(Properties {
            noun: "Command",
            kill_grace: Duration::from_secs(3),
            shutdown_grace: Duration::from_secs(5),
            runs_groups,
        });
        let container = Some(ContainerId {
            value: "c".to_owned(),
            parent: None,
        });
        let subscribed = GroupInput::Subscribed {
            knows_killing: false,
            container,
        };
        handle(&mut group, subscribed);
        group
    }

    fn handle(group: &mut Group, input: GroupInput) -> Vec<GroupEffect> {
        let mut random = || 0;
        let mut env = Env::new(Duration::from_secs(1), Time::default(), &mut random);
        let mut effects = Vec::new();
        group.handle(input, &mut env, &mut effects);
        effects
    }

    fn id(value: &str) -> TaskId {
        TaskId {
            value: value.to_owned(),
        }
    }

    fn tasks(ids: &[&str]) -> GroupInput {
        let task = |value: &&str| TaskInfo {
            task_id: id(value),
            ..TaskInfo::default()
        };
        GroupInput::Launch(ids.iter().map(task).collect())
    }

    fn run(group: &mut Group, ids: &[&str]) {
        handle(group, tasks(ids));
        for value in ids {
            handle(
                group,
                GroupInput::Task(id(value), Input::Started(Box::default())),
            );
        }
    }

    fn exits(group: &mut Group, value: &str, status: i32) -> Vec<GroupEffect> {
        let exited = Input::Exited(Ok(Exit::Status(status)));
        handle(group, GroupInput::Task(id(value), exited))
    }

    fn terminated(value: &str) -> GroupEffect {
        GroupEffect::Task(id(value), Effect::Signal(KillSignal::Terminate))
    }

    #[test]
    fn the_failure_of_a_task_ends_its_group_and_no_other() {
        let mut group = group(true);
        run(&mut group, &["a", "b"]);
        run(&mut group, &["c"]);
        assert!(!exits(&mut group, "a", 0).contains(&terminated("b")));
        let effects = exits(&mut group, "b", 1);
        assert!(!effects.contains(&terminated("c")));
        run(&mut group, &["d", "e"]);
        assert!(exits(&mut group, "d", 1).contains(&terminated("e")));
    }

    #[test]
    fn the_executor_exits_after_its_last_task() {
        let mut group = group(true);
        run(&mut group, &["a", "b"]);
        exits(&mut group, "a", 0);
        exits(&mut group, "b", 0);
        let acknowledged = |value| GroupInput::Acknowledged(id(value), TaskState::TaskFinished);
        let exit = GroupEffect::Exit(SUCCESS);
        assert!(!handle(&mut group, acknowledged("a")).contains(&exit));
        assert!(handle(&mut group, acknowledged("b")).contains(&exit));
    }

    #[test]
    fn the_tasks_of_a_group_have_containers_of_their_own() {
        let effects = handle(&mut group(true), tasks(&["a"]));
        let Some(GroupEffect::Task(_, Effect::Update(status))) = effects.first() else {
            panic!("{effects:?}")
        };
        let container = status
            .container_status
            .as_ref()
            .unwrap()
            .container_id
            .as_ref();
        assert_eq!(container.unwrap().parent.as_ref().unwrap().value, "c");
    }

    #[test]
    fn a_command_executor_refuses_a_second_task() {
        let mut group = group(false);
        run(&mut group, &["a"]);
        let effects = handle(&mut group, tasks(&["b"]));
        let [GroupEffect::Refuse(status)] = &effects[..] else {
            panic!("{effects:?}")
        };
        assert_eq!(status.state(), TaskState::TaskFailed);
        let effects = exits(&mut group, "a", 0);
        assert!(!effects.contains(&terminated("a")));
    }

    #[test]
    fn a_shared_executor_outlives_its_tasks_until_it_is_shut_down() {
        let mut group = group(false);
        group.share();
        run(&mut group, &["a"]);
        exits(&mut group, "a", 1);
        run(&mut group, &["b"]);
        exits(&mut group, "b", 0);
        let acknowledged = |value| GroupInput::Acknowledged(id(value), TaskState::TaskFinished);
        let exit = GroupEffect::Exit(SUCCESS);
        assert!(!handle(&mut group, acknowledged("b")).contains(&exit));
        assert_eq!(handle(&mut group, GroupInput::Kill(id("b"), None)), []);

        run(&mut group, &["c"]);
        let is_agent_there = true;
        let effects = handle(&mut group, GroupInput::Shutdown { is_agent_there });
        assert!(effects.contains(&terminated("c")));
        exits(&mut group, "c", 1);
        assert!(handle(&mut group, acknowledged("c")).contains(&exit));
    }

    #[test]
    fn a_shared_executor_cleans_up_after_a_task_before_it_starts_the_next() {
        let mut group = group(false);
        group.share();
        run(&mut group, &["a"]);
        let effects = handle(&mut group, tasks(&["early"]));
        assert!(matches!(effects[..], [GroupEffect::Refuse(_)]));
        exits(&mut group, "a", 0);
        let effects = handle(&mut group, tasks(&["b"]));
        assert_eq!(
            effects[0],
            GroupEffect::Task(id("a"), Effect::Exit(SUCCESS))
        );
        assert!(matches!(effects[1], GroupEffect::Task(_, Effect::Start(_))));
    }

    #[test]
    fn a_shared_executor_reports_only_the_end_of_a_short_task() {
        let states = |effects: Vec<GroupEffect>| {
            let state = |effect| match effect {
                GroupEffect::Task(_, Effect::Update(status)) => Some(status.state()),
                _ => None,
            };
            Vec::from_iter(effects.into_iter().filter_map(state))
        };
        let mut group = group(false);
        group.share();
        let start = |group: &mut Group, task| {
            assert_eq!(states(handle(group, tasks(&[task]))), []);
            let started = GroupInput::Task(id(task), Input::Started(Box::default()));
            assert_eq!(states(handle(group, started)), []);
        };
        start(&mut group, "short");
        let ended = exits(&mut group, "short", 0);
        assert_eq!(states(ended), [TaskState::TaskFinished]);
        let timer = |task| GroupInput::Task(id(task), Input::Timer(Timer::Running));
        assert_eq!(states(handle(&mut group, timer("short"))), []);
        start(&mut group, "long");
        let running = handle(&mut group, timer("long"));
        assert_eq!(states(running), [TaskState::TaskRunning]);
    }

    #[test]
    fn an_executor_without_tasks_exits_when_asked_for_anything() {
        let killed = handle(&mut group(false), GroupInput::Kill(id("a"), None));
        assert_eq!(killed, [GroupEffect::Exit(FAILURE)]);
        let is_agent_there = true;
        let shut_down = handle(&mut group(false), GroupInput::Shutdown { is_agent_there });
        assert_eq!(shut_down, [GroupEffect::Exit(SUCCESS)]);
    }
}
