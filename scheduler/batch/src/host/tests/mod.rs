//! Detached batches on a cluster that the test plays. The simulator has the faults.

mod restores;
mod retention;

use std::net::SocketAddr;

use extensions::results::{End, Found, FoundTask, Holdings, Review};
use messages::v1::master::response::get_agents;
use messages::v1::task_status::{Reason, Source};
use messages::v1::{self, Offer, TaskInfo, TaskState};
use model::claims::{ClaimReport, ClaimState, ClaimStatus, PREEMPTED_FOR_LABEL};
use model::{Resources, Role};

use super::*;
use crate::DETAILS_TIMEOUT;
use crate::api::{BatchStatus, Cancellation, Collected, DEFAULT_KEEP, State, Submission, Wait};
use crate::definition::{CommandList, Settings, Variables};

const RETRY: BatchRequest = BatchRequest::Retry {
    needs: None,
    command: None,
};
const AGENT: &str = "10.0.0.1:5051";

struct Site {
    host: Host,
    now: Duration,
    records: Records,
    bytes_written: usize,
    /// The effects that the test has not looked at.
    effects: Vec<Effect>,
}

fn pool() -> PoolKey {
    PoolKey {
        role: Role::any(),
        is_confined: false,
    }
}

fn with_env<R>(now: Duration, act: impl FnOnce(&Env<'_>) -> R) -> R {
    act(&Env::new(
        now,
        (Duration::from_secs(1 << 30) + now).into(),
        &mut || 0,
    ))
}

fn submission(id: u64, commands: usize, cpus: u32) -> Submission {
    Submission {
        id: BatchId(id),
        name: format!("b{id}").parse().unwrap(),
        role: "*".to_owned(),
        settings: Settings {
            needs: format!("cpus:{cpus}").try_into().unwrap(),
            attempts: 1,
            ..Settings::default()
        },
        local_user: None,
        env: Variables::default(),
        commands: CommandList::Array {
            template: "echo {}".to_owned(),
            ranges: format!("1-{commands}"),
        },
        unreachable_timeout: Duration::from_secs(120),
        keep: DEFAULT_KEEP,
    }
}

fn cpus(count: usize) -> Vec<v1::Resource> {
    Resources::parse(&format!("cpus:{count}"), &Role::any())
        .unwrap()
        .to_proto()
}

fn names(tasks: &[TaskInfo]) -> String {
    tasks
        .iter()
        .map(|it| it.name.as_str())
        .collect::<Vec<_>>()
        .join(" ")
}

impl Site {
    fn start(records: Records) -> Self {
        let host = with_env(Duration::ZERO, |env| {
            Host::new(Config::default(), &records, false, env)
        });
        Self {
            host,
            now: Duration::ZERO,
            records,
            bytes_written: 0,
            effects: Vec::new(),
        }
    }

    /// Starts with these numbers of commands, and of CPUs for each command.
    fn with(batches: &[(usize, u32)]) -> Self {
        let mut site = Self::start(Records::new());
        for (id, (commands, cpus)) in (0..).zip(batches) {
            site.ask(Request::Submit(Box::new(submission(id, *commands, *cpus))))
                .unwrap();
        }
        site.subscribe();
        site
    }

    fn subscribe(&mut self) {
        self.input(Input::Tick);
        self.input(Input::Framework(
            pool(),
            FrameworkEvent::Subscribed("f".into()),
        ));
    }

    fn input(&mut self, input: Input) {
        for input in [input, Input::Tick] {
            with_env(self.now, |env| {
                self.host.handle(input, env, &mut self.effects)
            });
        }
        for write in self.host.take_writes(&mut self.effects) {
            self.bytes_written += write.value.as_ref().map_or(0, Vec::len);
            write.apply_to(&mut self.records);
        }
        assert_ne!(
            self.host.next_tick(),
            Some(Duration::ZERO),
            "the actor would spin"
        );
    }

    fn wait(&mut self, time: Duration) {
        self.now += time;
        self.input(Input::Tick);
    }

    fn take<T>(&mut self, pick: impl Fn(Effect) -> Option<T>) -> Vec<T> {
        self.effects.drain(..).filter_map(pick).collect()
    }

    fn ask(&mut self, request: Request) -> Answer {
        self.input(Input::Request(0, request, Box::default()));
        let at = self
            .effects
            .iter()
            .position(|it| matches!(it, Effect::Answer(..)));
        let Effect::Answer(_, answer) = self.effects.remove(at.unwrap()) else {
            unreachable!()
        };
        answer
    }

    fn change(&mut self, id: u64, request: BatchRequest) -> BatchStatus {
        match self.ask(Request::Batch(BatchId(id), request)) {
            Ok(Reply::Batch(status)) => *status,
            other => panic!("{other:?}"),
        }
    }

    fn status(&mut self, id: u64) -> BatchStatus {
        self.change(id, BatchRequest::Status)
    }

    /// Lists the agent `a`, with 4 CPUs of which some are used, or else no agent.
    fn list(&mut self, used: Option<usize>) {
        self.list_as("a", used);
    }

    fn list_as(&mut self, id: &str, used: Option<usize>) {
        self.list_beside(id, used, None);
    }

    fn list_beside(&mut self, id: &str, used: Option<usize>, other: Option<get_agents::Agent>) {
        self.wait(Duration::from_secs(6));
        let agent = |used| get_agents::Agent {
            agent_info: v1::AgentInfo {
                id: Some(v1::AgentId {
                    value: id.to_owned(),
                }),
                ..Default::default()
            },
            active: true,
            version: model::release::RELEASE.to_owned(),
            pid: Some(format!("slave(1)@{AGENT}")),
            total_resources: cpus(4),
            allocated_resources: cpus(used),
            ..Default::default()
        };
        let agents = used.map(agent).into_iter().chain(other).collect();
        let list = AgentList {
            agents,
            quotas: None,
        };
        self.input(Input::Agents(Some(list.into())));
    }

    fn offer(&mut self, count: usize) -> Vec<TaskInfo> {
        let agent_id = v1::AgentId {
            value: "a".to_owned(),
        };
        let offer = Offer {
            agent_id,
            resources: cpus(count),
            ..Offer::default()
        };
        self.input(Input::Framework(
            pool(),
            FrameworkEvent::Offers(vec![offer]),
        ));
        let launches = self.take(|it| match it {
            Effect::Call(_, Call::Launch(_, tasks, _)) => Some(tasks),
            _ => None,
        });
        launches.concat()
    }

    fn update(&mut self, tasks: &[TaskInfo], status: TaskStatus) {
        for task in tasks {
            let (task_id, agent_id) = (task.task_id.clone(), Some(task.agent_id.clone()));
            let status = TaskStatus {
                task_id,
                agent_id,
                uuid: Some(vec![0; 16].into()),
                ..status.clone()
            };
            self.input(Input::Framework(
                pool(),
                FrameworkEvent::Update(Box::new(status)),
            ));
        }
    }

    fn end(&mut self, tasks: &[TaskInfo], state: TaskState) {
        self.update(
            tasks,
            TaskStatus {
                state: state.into(),
                ..Default::default()
            },
        );
    }

    fn kills(&mut self) -> usize {
        self.take(|it| matches!(it, Effect::Call(_, Call::Kill(..))).then_some(()))
            .len()
    }

    /// Lets the agent say that it has the first batch, and return the next review.
    fn review(&mut self, removed: &[TaskInfo]) -> Review {
        let removed = removed
            .iter()
            .map(|it| it.task_id.value.as_str().into())
            .collect();
        let batches = BTreeMap::from([(BatchId(0), removed)]);
        self.input(Input::Holdings(
            AGENT.parse::<SocketAddr>().unwrap(),
            Holdings {
                batches,
                agent_ids: Default::default(),
            },
        ));
        self.list(Some(0));
        self.take(|it| {
            if let Effect::Review(_, review) = it {
                Some(review)
            } else {
                None
            }
        })
        .pop()
        .unwrap()
    }
}

#[test]
fn batches_take_turns_and_the_others_wait_with_their_reason() {
    let mut site = Site::with(&[(3, 1), (3, 1), (1, 1), (1, 1), (1, 1)]);
    let first = site.offer(3);
    assert_eq!(names(&first), "b0-1 b1-1 b2-1");
    let waits = [3, 4].map(|id| site.status(id).wait.unwrap());
    assert_eq!(
        waits,
        [false, true].map(|is_queued| Wait::Room {
            is_queued,
            claim: None
        })
    );
    assert_eq!(names(&site.offer(5)), "b3-1 b4-1 b0-2 b1-2 b0-3");
}

#[test]
fn an_end_is_acknowledged_only_once_the_next_leader_would_know_it() {
    let mut site = Site::with(&[(40, 1)]);
    let tasks = site.offer(36);
    site.end(&tasks[..33], TaskState::TaskFinished);
    site.end(&tasks[33..34], TaskState::TaskFailed);
    let count = |site: &mut Site| {
        site.take(|it| matches!(it, Effect::Call(_, Call::Acknowledge(_))).then_some(()))
            .len()
    };
    assert_eq!(count(&mut site), 0);
    site.wait(STORE_DELAY);
    assert_eq!(count(&mut site), 34);

    let mut next = Site::start(site.records.clone());
    next.subscribe();
    assert_eq!(next.status(0).wait, Some(Wait::Recovering));
    assert!(next.offer(9).is_empty());
    let commands = |site: &mut Site| {
        let request = BatchRequest::Commands {
            from: 1,
            limit: 34,
            state: None,
        };
        serde_json::to_string(&site.ask(Request::Batch(BatchId(0), request)).unwrap()).unwrap()
    };
    assert_eq!(commands(&mut next), commands(&mut site));
    // An update whose acknowledgement was lost counts once.
    next.end(&tasks[33..34], TaskState::TaskFailed);
    next.wait(Duration::from_secs(10));
    assert_eq!(names(&next.offer(9)), "b0-37 b0-38 b0-39 b0-40");
    assert_eq!(
        next.status(0).counts.to_string(),
        "33 done, 6 running, 0 waiting, 1 failed"
    );
}

#[test]
fn a_result_is_lost_with_its_sandbox_or_its_agent_and_a_retry_makes_it_again() {
    let mut site = Site::with(&[(3, 1)]);
    let tasks = site.offer(3);
    site.end(&tasks, TaskState::TaskFinished);
    site.list(Some(0));
    site.list(None);
    assert_eq!(site.status(0).counts.lost, 3);
    site.list(Some(0));
    assert_eq!(site.status(0).state, State::Done);
    assert!(site.ask(Request::Batch(BatchId(0), RETRY)).is_err());

    site.review(&tasks[..1]);
    let missing = BTreeSet::from([tasks[2].task_id.value.clone()]);
    site.change(
        0,
        BatchRequest::Collected(Collected {
            is_complete: false,
            missing,
        }),
    );
    assert_eq!(Site::start(site.records.clone()).status(0).counts.lost, 2);
    site.change(
        0,
        BatchRequest::Retry {
            needs: Some("cpus:2".to_owned().try_into().unwrap()),
            command: None,
        },
    );
    let again = [site.offer(3), site.offer(3)].concat();
    assert_eq!(names(&again), "b0-1 b0-3");
    site.end(&again, TaskState::TaskFinished);
    assert_eq!(site.status(0).state, State::Done);
}

#[test]
fn a_collected_result_is_lost_only_once_somebody_lacks_it() {
    let mut site = Site::with(&[(2, 1)]);
    let tasks = site.offer(2);
    site.end(&tasks, TaskState::TaskFinished);
    site.list(Some(0));
    let uncollected = |site: &mut Site| match site.ask(Request::Uncollected(vec!["a".to_owned()])) {
        Ok(Reply::Batches(batches)) => batches.len(),
        other => panic!("{other:?}"),
    };
    let report = |is_complete| {
        BatchRequest::Collected(Collected {
            is_complete,
            ..Collected::default()
        })
    };
    assert_eq!(uncollected(&mut site), 1);
    site.change(0, report(true));
    assert_eq!(uncollected(&mut site), 0);

    site.list(None);
    assert_eq!(site.status(0).state, State::Done);
    let retry = Request::Batch(BatchId(0), RETRY);
    assert!(site.ask(retry).is_err());
    assert_eq!(site.change(0, report(false)).counts.lost, 2);
}

#[test]
fn agents_keep_results_until_the_batch_expires_and_nothing_of_it_stays() {
    let mut site = Site::with(&[(1, 1)]);
    let tasks = site.offer(1);
    site.end(&tasks, TaskState::TaskFinished);
    site.list(Some(0));
    assert_eq!(site.review(&[]), Review::default());
    site.change(
        0,
        BatchRequest::Collected(Collected {
            is_complete: true,
            ..Collected::default()
        }),
    );
    assert_eq!(site.review(&[]).collected.len(), 1);
    site.wait(DEFAULT_KEEP);
    assert_eq!(site.review(&[]).released.len(), 1);
    site.wait(super::retention::TOMBSTONE_LIFETIME);
    assert!(
        site.records.is_empty() && site.host.pools.is_empty(),
        "{:?}",
        site.records.keys()
    );
}

#[test]
fn a_fault_of_the_disk_costs_no_attempt_but_an_eviction_does() {
    use extensions::ends::{Details, ExecutorFate, Limit};
    for (executor, failed) in [(None, 0), (Some(ExecutorFate::Gone), 1)] {
        let mut site = Site::with(&[(1, 1)]);
        let mut status = TaskStatus {
            state: TaskState::TaskFailed.into(),
            reason: Some(Reason::ContainerLimitationDisk.into()),
            source: executor.map(|_| Source::Agent.into()),
            ..TaskStatus::default()
        };
        let details = Details::of_limit(Limit::AgentDisk);
        Details {
            executor,
            ..details
        }
        .add_to(&mut status.labels);
        let tasks = site.offer(1);
        site.update(&tasks, status);
        assert_eq!(site.status(0).counts.failed, failed);
    }
}

#[test]
fn a_cancellation_costs_no_attempt_even_if_the_retry_overtakes_its_kills() {
    let mut site = Site::with(&[(3, 1)]);
    let tasks = site.offer(2);
    assert_eq!(
        site.change(0, BatchRequest::Cancel(Cancellation::Waiting))
            .counts
            .cancelled,
        1
    );
    assert_eq!(site.kills(), 0);
    site.change(0, BatchRequest::Cancel(Cancellation::All));
    assert_eq!(site.kills(), 2);
    site.change(0, RETRY);

    let mut next = Site::start(site.records);
    next.subscribe();
    assert_eq!(next.kills(), 2);
    next.end(&tasks, TaskState::TaskKilled);
    assert_eq!(next.status(0).counts.waiting, 3);
}

#[test]
fn only_the_tasks_of_a_removed_batch_are_killed_and_not_those_of_an_unknown_one() {
    let mut site = Site::with(&[(1, 1), (1, 1)]);
    let tasks = site.offer(2);
    site.ask(Request::Batch(BatchId(0), BatchRequest::Remove))
        .unwrap();
    site.records.retain(|key, _| !key.starts_with("batch/"));
    let mut next = Site::start(site.records);
    next.subscribe();
    next.end(&tasks[1..], TaskState::TaskRunning);
    assert_eq!(next.kills(), 0);
    next.end(&tasks[..1], TaskState::TaskRunning);
    assert_eq!(next.kills(), 1);
}

#[test]
fn a_task_that_returns_after_it_was_given_up_counts_if_it_has_finished() {
    let mut site = Site::with(&[(2, 1)]);
    let tasks = site.offer(2);
    site.end(&tasks, TaskState::TaskUnreachable);
    site.wait(Duration::from_secs(120));
    assert_eq!(names(&site.offer(1)), "b0-1");
    site.end(&tasks, TaskState::TaskFinished);
    assert_eq!((site.status(0).state, site.kills()), (State::Done, 1));
}

#[test]
fn a_result_on_a_lost_agent_does_not_replace_a_later_task() {
    let mut site = Site::with(&[(1, 1)]);
    let mut tasks = site.offer(1);
    site.end(&tasks, TaskState::TaskUnreachable);
    site.wait(Duration::from_secs(120));
    site.list(Some(0));
    assert_eq!(names(&site.offer(1)), "b0-1");
    "lost".clone_into(&mut tasks[0].agent_id.value);
    site.end(&tasks, TaskState::TaskFinished);
    assert_eq!((site.status(0).state, site.kills()), (State::Running, 0));
}

#[test]
fn a_new_leader_forgets_the_masters_doubt_once_the_task_turns_up() {
    let mut site = Site::with(&[(1, 1)]);
    let tasks = site.offer(1);
    let mut next = Site::start(site.records);
    next.subscribe();
    let (task_id, state) = (tasks[0].task_id.clone(), TaskState::TaskUnknown.into());
    let unknown = TaskStatus {
        task_id,
        state,
        ..Default::default()
    };
    next.input(Input::Framework(
        pool(),
        FrameworkEvent::Update(Box::new(unknown)),
    ));
    next.end(&tasks, TaskState::TaskRunning);
    next.wait(Duration::from_secs(20));
    assert_eq!(next.status(0).state, State::Running);
}

#[test]
fn a_batch_that_starts_nowhere_waits_for_an_agent_that_has_not_returned_to_a_new_master() {
    let mut site = Site::with(&[(1, 1)]);
    let failure = TaskStatus {
        state: TaskState::TaskFailed.into(),
        reason: Some(Reason::ContainerLaunchFailed.into()),
        ..Default::default()
    };
    let mut recovered = get_agents::Agent::default();
    recovered.agent_info.id = Some(v1::AgentId {
        value: "b".to_owned(),
    });
    for _ in 0..30 {
        let tasks = site.offer(1);
        site.update(&tasks, failure.clone());
        site.list_beside("a", Some(0), Some(recovered.clone()));
    }
    assert_eq!(site.status(0).counts.failed, 0);
    site.list(Some(0));
    assert_eq!(site.status(0).counts.failed, 1);
}

#[test]
fn a_full_disk_never_ends_a_batch() {
    let mut site = Site::with(&[(1, 1)]);
    let refusal = TaskStatus {
        state: TaskState::TaskDropped.into(),
        reason: Some(Reason::ContainerLaunchFailed.into()),
        message: Some("No space left on device: the disk is full".to_owned()),
        ..Default::default()
    };
    for _ in 0..30 {
        let tasks = site.offer(1);
        assert_eq!(tasks.len(), 1);
        site.update(&tasks, refusal.clone());
        assert!(site.offer(1).is_empty());
        site.list(Some(0));
    }
    assert_eq!(site.status(0).wait, Some(Wait::AgentsFail));
}

#[test]
fn small_commands_leave_room_for_a_large_one_unless_that_can_never_fit() {
    for (large, expected) in [(3, "b1-1"), (5, "b0-5 b0-6 b0-7")] {
        let mut site = Site::with(&[(100, 1)]);
        let small = site.offer(4);
        site.ask(Request::Submit(Box::new(submission(1, 1, large))))
            .unwrap();
        site.list(Some(4));
        let mut launched = Vec::new();
        for ended in 1..=3 {
            site.end(&small[ended - 1..ended], TaskState::TaskFinished);
            launched.extend(site.offer(ended - launched.len()));
        }
        assert_eq!(names(&launched), expected);
    }
}

#[test]
fn a_wrong_batch_is_refused_and_a_repeated_one_is_stored_once() {
    let mut site = Site::with(&[(1, 1)]);
    let mut submit = |edit: fn(&mut Submission)| {
        let mut submission = submission(1, 1, 1);
        edit(&mut submission);
        site.ask(Request::Submit(Box::new(submission)))
            .err()
            .map(|it| it.to_string())
    };
    type Edit = fn(&mut Submission);
    let cases: [(Edit, &str); 7] = [
        (
            |it| {
                it.settings.arguments = Some(vec!["{}".repeat(100_000)]);
                it.commands = CommandList::EachLine {
                    template: String::new(),
                    lines: "a".repeat(100_000),
                };
            },
            "no command of more than",
        ),
        (|it| it.name = "b0".parse().unwrap(), "exists already"),
        (
            |it| it.commands = submission(1, 500_001, 1).commands,
            "split it",
        ),
        (
            |it| it.commands = CommandList::Lines(String::new()),
            "nothing to run",
        ),
        (
            |it| it.settings.needs = "cpus:0".to_owned().try_into().unwrap(),
            "some resources",
        ),
        (|it| it.keep = Duration::MAX, "--keep"),
        (
            |it| {
                it.commands = CommandList::Array {
                    template: "{}".repeat(100_000),
                    ranges: "1-400000".to_owned(),
                }
            },
            "into a script",
        ),
    ];
    for (edit, reason) in cases {
        assert!(
            submit(edit).is_some_and(|it| it.contains(reason)),
            "{reason}"
        );
    }
    assert_eq!([submit(|_| ()), submit(|_| ())], [None, None]);
    assert_eq!(site.host.usage().0.batches, 2);
}

#[test]
fn a_damaged_batch_leaves_the_others_running_and_keeps_its_results() {
    let mut records = Site::with(&[(1, 1), (1, 1)]).records;
    records.insert(format!("batch/{}/definition", BatchId(0)), b"{".to_vec());
    let mut site = Site::start(records);
    site.subscribe();
    site.list(Some(0));
    assert!(site.review(&[]).released.is_empty());
    assert_eq!(names(&site.offer(2)), "b1-1");
}

#[test]
fn ten_times_the_commands_or_batches_cause_ten_times_the_work() {
    let work = |batches: usize, commands: usize| {
        let visits = crate::Tasks::visits();
        let mut site = Site::with(&vec![(commands, 1); batches]);
        while let tasks @ [_, ..] = &site.offer(4)[..] {
            site.end(tasks, TaskState::TaskFinished);
        }
        assert_eq!(site.status(batches as u64 - 1).state, State::Done);
        [crate::Tasks::visits() - visits, site.bytes_written]
    };
    for (small, large) in [
        (work(1, 320), work(1, 3_200)),
        (work(1_000, 1), work(10_000, 1)),
    ] {
        assert!(
            large[0] <= small[0] * 11 && large[1] <= small[1] * 11,
            "{small:?} {large:?}"
        );
    }
}

#[test]
fn a_person_gets_one_share_for_all_her_batches() {
    let mut site = Site::start(Records::new());
    for (id, owner) in (0..).zip(["ann", "ann", "ann", "ann", "bob"]) {
        let rights = Box::new(scheduler_core::access::Rights {
            principal: Some(owner.to_owned()),
            ..Default::default()
        });
        let request = Request::Submit(Box::new(submission(id, 9, 1)));
        site.input(Input::Request(0, request, rights));
    }
    site.subscribe();
    let tasks = site.offer(4);
    assert_eq!(names(&tasks), "b0-1 b4-1 b1-1 b4-2");
    site.end(&tasks[1..2], TaskState::TaskFinished);
    assert_eq!(names(&site.offer(1)), "b4-3");
}

#[test]
fn a_pool_uses_only_its_turn_of_an_offer() {
    let mut site = Site::with(&[(9, 1)]);
    let mut report = ClaimReport::default();
    report.turn = Some(0.5);
    site.input(Input::Framework(pool(), FrameworkEvent::Claims(report)));
    assert_eq!([4, 2, 1].map(|cpus| site.offer(cpus).len()), [2, 1, 1]);
}

#[test]
fn a_batch_names_the_batch_of_its_team_that_it_waits_for() {
    let mut site = Site::start(Records::new());
    let mut long = submission(0, 4, 1);
    long.settings.timeout = Some(Duration::from_secs(570));
    site.ask(Request::Submit(Box::new(long))).unwrap();
    site.subscribe();
    assert_eq!(site.offer(4).len(), 4);
    for id in [1, 2] {
        site.ask(Request::Submit(Box::new(submission(id, 1, 1))))
            .unwrap();
    }
    let mut report = ClaimReport::default();
    let status = ClaimStatus::new(ClaimState::NoRoom, "the team has its share");
    report.claims.insert("cpus:1".to_owned(), status);
    site.input(Input::Framework(pool(), FrameworkEvent::Claims(report)));
    assert_eq!(
        [1, 2].map(|id| site.status(id).wait.unwrap().to_string()),
        [
            "waiting for room: it is next when commands of 'b0' end (one reaches its --timeout within 10 min)",
            "queued behind the team's other batches: 'b1' is next",
        ]
    );
}

#[test]
fn the_status_tells_of_a_preemption() {
    let mut site = Site::with(&[(1, 1)]);
    let first = site.offer(1);
    site.wait(Duration::from_secs(7));
    let labels = vec![v1::Label {
        key: PREEMPTED_FOR_LABEL.to_owned(),
        value: Some("'report'".to_owned()),
    }];
    let status = TaskStatus {
        state: TaskState::TaskKilled.into(),
        reason: Some(Reason::ContainerPreempted.into()),
        labels: Some(v1::Labels { labels }),
        ..Default::default()
    };
    site.update(&first, status);
    assert_eq!(
        site.status(0).preemptions.unwrap().to_string(),
        "1, with 7 s of work lost. The latest made way for 'report'"
    );
    assert_eq!(site.offer(1).len(), 1);
    let preemptions = Site::start(site.records).status(0).preemptions.unwrap();
    assert_eq!((preemptions.runs, preemptions.lost_millis), (1, 7000));
}

#[test]
fn short_commands_borrow_the_room_that_is_held_for_a_large_one() {
    for (timeout, expected) in [(Some(60), "b2-1"), (Some(595), ""), (None, "")] {
        let mut site = Site::with(&[]);
        let submit = |site: &mut Site, id, cpus, timeout: Option<u64>| {
            let mut batch = submission(id, 1, cpus);
            batch.settings.timeout = timeout.map(Duration::from_secs);
            site.ask(Request::Submit(Box::new(batch))).unwrap();
        };
        submit(&mut site, 0, 2, Some(600));
        site.subscribe();
        assert_eq!(names(&site.offer(4)), "b0-1");
        submit(&mut site, 1, 4, None);
        submit(&mut site, 2, 1, timeout);
        site.list(Some(2));
        assert_eq!(names(&site.offer(2)), expected);
    }
}

#[test]
fn commands_beyond_a_limit_of_the_team_wait_and_cost_no_attempt() {
    let mut site = Site::with(&[(4, 1)]);
    let tasks = site.offer(4);
    let refusal = TaskStatus {
        state: TaskState::TaskDropped.into(),
        reason: Some(Reason::TaskUnauthorized.into()),
        message: Some("too many".to_owned()),
        ..Default::default()
    };
    site.update(&tasks[1..], refusal);
    let wait = site.status(0).wait.unwrap().to_string();
    assert!(wait.contains("too many"), "{wait}");
    assert!(site.offer(4).is_empty());

    site.end(&tasks[..1], TaskState::TaskFinished);
    assert_eq!(names(&site.offer(4)), "b0-2");
    site.wait(Duration::from_secs(5));
    assert!(!site.host.batches[&BatchId(0)].commands.may_claim());
    assert_eq!(names(&site.offer(4)), "b0-3");
    assert_eq!(site.status(0).counts.failed, 0);
}

#[test]
fn a_dead_container_costs_no_attempt_although_its_agent_is_lost_before_it_tells_the_reason() {
    let mut site = Site::with(&[(1, 1)]);
    let tasks = site.offer(1);
    site.end(&tasks, TaskState::TaskRunning);
    site.list(Some(1));
    site.list(None);
    // The scheduler has missed the agent's update, and gets only the master's summary of it.
    let summary = TaskStatus {
        task_id: tasks[0].task_id.clone(),
        agent_id: Some(tasks[0].agent_id.clone()),
        state: TaskState::TaskFailed.into(),
        source: Some(Source::Master.into()),
        reason: Some(Reason::Reconciliation.into()),
        ..Default::default()
    };
    let update = FrameworkEvent::Update(Box::new(summary));
    site.input(Input::Framework(pool(), update));
    site.wait(DETAILS_TIMEOUT);
    assert_eq!(
        site.status(0).state,
        State::Waiting,
        "the command must run again"
    );
}

#[test]
fn a_result_outlasts_a_new_id_of_its_agent() {
    let mut site = Site::with(&[(1, 1)]);
    let tasks = site.offer(1);
    site.end(&tasks, TaskState::TaskFinished);
    site.list(Some(0));
    site.list_as("a-again", Some(0));
    assert_eq!(
        site.status(0).counts.lost,
        1,
        "the machine may be a new one"
    );
    let holdings = Holdings {
        batches: BTreeMap::from([(BatchId(0), Default::default())]),
        agent_ids: [(&tasks[0].agent_id).into()].into(),
    };
    site.input(Input::Holdings(AGENT.parse().unwrap(), holdings));
    assert_eq!(
        site.status(0).counts.lost,
        0,
        "the result is still on that machine"
    );
}

#[test]
fn a_new_leader_neither_takes_nor_starts_a_teams_batch_until_it_knows_the_limits() {
    let submit = |id| {
        let role = "teams/shop".to_owned();
        Request::Submit(Box::new(Submission {
            role,
            settings: Settings {
                needs: "cpus:1;mem:32".to_owned().try_into().unwrap(),
                attempts: 1,
                ..Settings::default()
            },
            ..submission(id, 1, 1)
        }))
    };
    let key = PoolKey {
        role: Role::parse("teams/shop").unwrap(),
        ..pool()
    };
    let launches = |site: &mut Site| {
        let resources = Resources::parse("cpus:1;mem:32", &Role::any()).unwrap();
        let offer = Offer {
            resources: resources.to_proto(),
            ..Offer::default()
        };
        site.input(Input::Framework(
            key.clone(),
            FrameworkEvent::Offers(vec![offer]),
        ));
        site.take(|effect| matches!(effect, Effect::Call(_, Call::Launch(..))).then_some(()))
            .len()
    };
    let mut first = Site::start(Records::new());
    first.input(Input::Teams(Arc::default()));
    first.ask(submit(0)).unwrap();

    let mut site = Site::start(first.records);
    site.input(Input::Tick);
    site.input(Input::Framework(
        key.clone(),
        FrameworkEvent::Subscribed("f".into()),
    ));
    // The wait for the agents' answers ends.
    site.list(None);
    site.list(None);
    assert_eq!(launches(&mut site), 0);
    let refusal = site.ask(submit(1)).unwrap_err().to_string();
    assert!(refusal.contains("has not read the limits"), "{refusal}");

    site.input(Input::Teams(Arc::default()));
    assert_eq!(launches(&mut site), 1);
    site.ask(submit(1)).unwrap();
}

#[test]
fn one_command_is_repeated_although_it_is_done_and_another_has_failed() {
    let mut site = Site::with(&[(2, 1)]);
    let tasks = site.offer(2);
    site.end(&tasks[..1], TaskState::TaskFinished);
    site.end(&tasks[1..], TaskState::TaskFailed);
    let retry = |number| BatchRequest::Retry {
        needs: None,
        command: Some(number),
    };
    for _ in 0..2 {
        site.change(0, retry(1));
    }
    let again = site.offer(2);
    assert_eq!(
        again.iter().map(|task| &task.name).collect::<Vec<_>>(),
        [&tasks[0].name]
    );
    assert_eq!(site.status(0).counts.failed, 1);
    for number in [0, 3] {
        assert!(site.ask(Request::Batch(BatchId(0), retry(number))).is_err());
    }
}
