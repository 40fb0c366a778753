use messages::v1::{CheckInfo, CommandInfo, HealthCheck, TaskId, check_info, health_check};
use runtime::Time;

use super::*;
use crate::check::Finding;

const NOW: Duration = Duration::from_secs(100);

/// Passes an input to the executor. Returns the effects.
fn handle(core: &mut Core, input: Input, now: Duration) -> Vec<Effect> {
    let mut random = || 0;
    let mut env = Env::new(now, Time::default(), &mut random);
    let mut effects = Vec::new();
    core.handle(input, &mut env, &mut effects);
    effects
}

fn set(timer: Timer, after: Duration) -> Effect {
    Effect::SetTimer { timer, after }
}

const KILL_GRACE: Duration = Duration::from_secs(3);

fn core() -> Core {
    Core::new(
        Properties {
            noun: "Command",
            kill_grace: KILL_GRACE,
            shutdown_grace: Duration::from_secs(5),
            runs_groups: false,
        },
        None,
    )
}

fn started() -> Input {
    Input::Started(Box::default())
}

fn id() -> TaskId {
    TaskId {
        value: "t".to_owned(),
    }
}

fn task() -> TaskInfo {
    let command = CommandInfo {
        value: Some("true".to_owned()),
        ..CommandInfo::default()
    };
    TaskInfo {
        task_id: id(),
        command: Some(command),
        ..TaskInfo::default()
    }
}

fn nanoseconds(duration: Duration) -> Option<DurationInfo> {
    Some(DurationInfo {
        nanoseconds: i64::try_from(duration.as_nanos()).unwrap(),
    })
}

fn policy(seconds: u64) -> Option<KillPolicy> {
    Some(KillPolicy {
        grace_period: nanoseconds(Duration::from_secs(seconds)),
    })
}

/// Returns an executor with a running task.
fn running(task: TaskInfo, knows_killing: bool) -> Core {
    let mut core = core();
    handle(&mut core, Input::Subscribed { knows_killing }, NOW);
    handle(&mut core, Input::Launch(Box::new(task)), NOW);
    handle(&mut core, started(), NOW);
    core
}

fn states(effects: &[Effect]) -> Vec<TaskState> {
    effects
        .iter()
        .filter_map(|effect| match effect {
            Effect::Update(status) => Some(status.state()),
            _ => None,
        })
        .collect()
}

/// Returns the state, reason and message of the last update.
fn last(effects: &[Effect]) -> (TaskState, Option<Reason>, String) {
    effects
        .iter()
        .rev()
        .find_map(|effect| match effect {
            Effect::Update(status) => Some((
                status.state(),
                status.reason.is_some().then(|| status.reason()),
                status.message().to_owned(),
            )),
            _ => None,
        })
        .unwrap()
}

fn exited(core: &mut Core, exit: Exit) -> Vec<Effect> {
    handle(core, Input::Exited(Ok(exit)), NOW)
}

const TERMINATED: Exit = Exit::Signal {
    number: 15,
    core_dumped: false,
};

#[test]
fn a_task_is_starting_then_running_then_finished() {
    let mut core = core();
    let knows_killing = false;
    handle(&mut core, Input::Subscribed { knows_killing }, NOW);
    let effects = handle(&mut core, Input::Launch(Box::new(task())), NOW);
    assert_eq!(states(&effects), [TaskState::TaskStarting]);
    assert!(matches!(effects[1], Effect::Start(_)));
    let effects = handle(&mut core, started(), NOW);
    assert_eq!(states(&effects), [TaskState::TaskRunning]);
    let effects = exited(&mut core, Exit::Status(0));
    let message = "Command exited with status 0".to_owned();
    assert_eq!(last(&effects), (TaskState::TaskFinished, None, message));
    assert!(effects.contains(&set(Timer::Acknowledgement, ACKNOWLEDGEMENT_TIME)));
}

#[test]
fn the_executor_exits_when_the_last_update_is_acknowledged() {
    let mut core = running(task(), false);
    assert_eq!(
        handle(&mut core, Input::Acknowledged(TaskState::TaskRunning), NOW),
        []
    );
    exited(&mut core, Exit::Status(0));
    assert_eq!(
        handle(&mut core, Input::Acknowledged(TaskState::TaskStarting), NOW),
        []
    );
    let effects = handle(&mut core, Input::Acknowledged(TaskState::TaskFinished), NOW);
    assert_eq!(effects, [Effect::Exit(SUCCESS)]);
}

#[test]
fn failures_report_the_exit_status() {
    for (exit, text) in [
        (Exit::Status(3), "Command exited with status 3"),
        (TERMINATED, "Command terminated with signal Terminated"),
    ] {
        let effects = exited(&mut running(task(), false), exit);
        assert_eq!(
            last(&effects),
            (TaskState::TaskFailed, None, text.to_owned())
        );
    }
    let mut core = core();
    handle(&mut core, Input::Launch(Box::new(task())), NOW);
    let effects = handle(&mut core, Input::NotStarted("no such file".to_owned()), NOW);
    assert_eq!(
        last(&effects),
        (TaskState::TaskFailed, None, "no such file".to_owned())
    );
}

#[test]
fn a_kill_sends_sigterm_then_sigkill() {
    let mut core = running(task(), true);
    let effects = handle(&mut core, Input::Kill(None), NOW);
    assert_eq!(states(&effects), [TaskState::TaskKilling]);
    assert!(effects.contains(&Effect::Signal(KillSignal::Terminate)));
    assert!(effects.contains(&set(Timer::Grace, KILL_GRACE)));
    assert_eq!(
        handle(&mut core, Input::Timer(Timer::Grace), NOW + KILL_GRACE),
        [Effect::Signal(KillSignal::Kill)]
    );
    let killed = Exit::Signal {
        number: 9,
        core_dumped: false,
    };
    let text = "Command terminated with signal Killed".to_owned();
    assert_eq!(
        last(&exited(&mut core, killed)),
        (TaskState::TaskKilled, None, text)
    );
    assert_eq!(
        handle(&mut core, Input::Timer(Timer::Grace), NOW + KILL_GRACE),
        []
    );
}

#[test]
fn task_killing_is_sent_only_to_frameworks_that_support_it() {
    let mut core = running(task(), false);
    assert_eq!(states(&handle(&mut core, Input::Kill(None), NOW)), []);
    // The task counts as killed, whatever its exit status is.
    assert_eq!(
        states(&exited(&mut core, Exit::Status(0))),
        [TaskState::TaskKilled]
    );
}

#[test]
fn the_kill_policy_of_the_call_takes_precedence() {
    let task = TaskInfo {
        kill_policy: policy(20),
        ..task()
    };
    let grace = |seconds| set(Timer::Grace, Duration::from_secs(seconds));
    let effects = handle(&mut running(task.clone(), false), Input::Kill(None), NOW);
    assert!(effects.contains(&grace(20)));
    let effects = handle(&mut running(task, false), Input::Kill(policy(30)), NOW);
    assert!(effects.contains(&grace(30)));
}

#[test]
fn a_second_kill_can_only_shorten_the_grace_period() {
    let mut core = running(task(), true);
    handle(&mut core, Input::Kill(policy(20)), NOW);
    let later = NOW + Duration::from_secs(4);
    assert_eq!(handle(&mut core, Input::Kill(policy(30)), later), []);
    assert_eq!(handle(&mut core, Input::Kill(policy(20)), later), []);
    // Five seconds after the first kill, of which four have passed.
    let one_second = set(Timer::Grace, Duration::from_secs(1));
    assert_eq!(
        handle(&mut core, Input::Kill(policy(5)), later),
        [one_second]
    );
    let at_once = set(Timer::Grace, Duration::ZERO);
    assert_eq!(handle(&mut core, Input::Kill(policy(2)), later), [at_once]);
}

#[test]
fn kills_of_ended_tasks_are_ignored() {
    let mut core = running(task(), true);
    exited(&mut core, Exit::Status(0));
    assert_eq!(handle(&mut core, Input::Kill(None), NOW), []);
}

#[test]
fn a_task_that_takes_too_long_fails() {
    let time = Duration::from_secs(60);
    let mut core = core();
    handle(
        &mut core,
        Input::Subscribed {
            knows_killing: true,
        },
        NOW,
    );
    let task = TaskInfo {
        max_completion_time: nanoseconds(time),
        ..task()
    };
    handle(&mut core, Input::Launch(Box::new(task)), NOW);
    let effects = handle(&mut core, started(), NOW);
    assert!(effects.contains(&set(Timer::CompletionTime, time)));
    let effects = handle(&mut core, Input::Timer(Timer::CompletionTime), NOW + time);
    assert_eq!(states(&effects), []);
    assert!(effects.contains(&Effect::Signal(KillSignal::Terminate)));
    assert!(effects.contains(&set(Timer::Grace, Duration::ZERO)));
    let (state, reason, _) = last(&exited(&mut core, TERMINATED));
    assert_eq!(state, TaskState::TaskFailed);
    assert_eq!(reason, Some(Reason::MaxCompletionTimeReached));
}

#[test]
fn a_batchs_command_gets_its_grace_period_at_its_timeout_and_fails_even_if_it_exits_well() {
    let (time, grace) = (Duration::from_secs(60), Duration::from_secs(30));
    let mut task = TaskInfo {
        max_completion_time: nanoseconds(time),
        kill_policy: Some(KillPolicy {
            grace_period: nanoseconds(grace),
        }),
        ..task()
    };
    extensions::results::mark_command(&mut task.labels);
    let mut core = running(task, false);
    let effects = handle(&mut core, Input::Timer(Timer::CompletionTime), NOW + time);
    assert!(effects.contains(&set(Timer::Grace, grace)));
    assert_eq!(
        states(&exited(&mut core, Exit::Status(0))),
        [TaskState::TaskFailed]
    );
}

#[test]
fn a_kill_stops_the_completion_timer() {
    let time = Duration::from_secs(60);
    let mut core = running(
        TaskInfo {
            max_completion_time: nanoseconds(time),
            ..task()
        },
        false,
    );
    let effects = handle(&mut core, Input::Kill(None), NOW);
    assert!(effects.contains(&Effect::CancelTimer(Timer::CompletionTime)));
    assert_eq!(
        handle(&mut core, Input::Timer(Timer::CompletionTime), NOW + time),
        []
    );
    assert_eq!(
        states(&exited(&mut core, TERMINATED)),
        [TaskState::TaskKilled]
    );
}

#[test]
fn a_shutdown_kills_the_task_within_the_agents_grace_period() {
    let asked = || Input::Shutdown {
        is_agent_there: true,
    };
    let mut core = running(task(), false);
    let effects = handle(&mut core, asked(), NOW);
    assert!(effects.contains(&Effect::Signal(KillSignal::Terminate)));
    assert!(effects.contains(&set(Timer::Grace, Duration::from_secs(3))));
    assert!(effects.contains(&set(Timer::Shutdown, Duration::from_secs(5))));
    assert_eq!(
        handle(&mut core, Input::Timer(Timer::Shutdown), NOW),
        [Effect::Signal(KillSignal::Kill), Effect::Exit(FAILURE)]
    );
}

#[test]
fn a_shutdown_waits_only_briefly_for_an_acknowledgement() {
    let asked = || Input::Shutdown {
        is_agent_there: true,
    };
    let last_words = set(Timer::Acknowledgement, SHUTDOWN_ACKNOWLEDGEMENT_TIME);
    let mut core = running(task(), false);
    handle(&mut core, asked(), NOW);
    let effects = exited(&mut core, TERMINATED);
    assert_eq!(effects.last(), Some(&last_words));
    assert_eq!(
        handle(&mut core, Input::Timer(Timer::Acknowledgement), NOW),
        [Effect::Exit(SUCCESS)]
    );
    let mut core = running(task(), false);
    exited(&mut core, Exit::Status(0));
    assert_eq!(handle(&mut core, asked(), NOW), [last_words]);
}

#[test]
fn a_shutdown_without_an_agent_does_not_wait() {
    let gone = || Input::Shutdown {
        is_agent_there: false,
    };
    let mut core = running(task(), false);
    handle(&mut core, gone(), NOW);
    let effects = exited(&mut core, TERMINATED);
    assert_eq!(effects.last(), Some(&Effect::Exit(SUCCESS)));
    let mut core = running(task(), false);
    exited(&mut core, Exit::Status(0));
    assert_eq!(handle(&mut core, gone(), NOW), [Effect::Exit(FAILURE)]);
}

#[test]
fn the_result_of_a_task_waits_for_an_absent_agent() {
    let mut core = running(task(), false);
    handle(&mut core, Input::Disconnected, NOW);
    let effects = exited(&mut core, Exit::Status(0));
    let gives_up = |effect: &Effect| matches!(effect, Effect::SetTimer { .. } | Effect::Exit(_));
    assert!(!effects.iter().any(gives_up), "{effects:?}");
}

#[test]
fn the_acknowledgement_times_out_only_while_connected() {
    let mut core = running(task(), false);
    exited(&mut core, Exit::Status(0));
    assert_eq!(
        handle(&mut core, Input::Disconnected, NOW),
        [Effect::CancelTimer(Timer::Acknowledgement)]
    );
    assert_eq!(
        handle(
            &mut core,
            Input::Subscribed {
                knows_killing: false
            },
            NOW
        ),
        [set(Timer::Acknowledgement, ACKNOWLEDGEMENT_TIME)]
    );
    assert_eq!(
        handle(&mut core, Input::Timer(Timer::Acknowledgement), NOW),
        [Effect::Exit(FAILURE)]
    );
}

#[test]
fn every_status_of_a_task_with_a_check_has_a_check_status() {
    let check = CheckInfo {
        r#type: Some(check_info::Type::Tcp.into()),
        ..CheckInfo::default()
    };
    let effects = handle(
        &mut core(),
        Input::Launch(Box::new(TaskInfo {
            check: Some(check),
            ..task()
        })),
        NOW,
    );
    let Effect::Update(status) = &effects[0] else {
        panic!()
    };
    assert!(status.check_status.as_ref().unwrap().tcp.is_some());
}

#[test]
fn a_task_that_is_killed_while_it_starts_never_runs() {
    let mut core = core();
    handle(&mut core, Input::Launch(Box::new(task())), NOW);
    let effects = handle(&mut core, Input::Kill(None), NOW);
    assert!(effects.contains(&Effect::Signal(KillSignal::Terminate)));
    // The signal may have come too early.
    let effects = handle(&mut core, started(), NOW);
    assert_eq!(effects, [Effect::Signal(KillSignal::Terminate)]);
    assert_eq!(
        states(&exited(&mut core, TERMINATED)),
        [TaskState::TaskKilled]
    );
}

#[test]
fn a_task_that_stays_unhealthy_is_killed() {
    let health_check = HealthCheck {
        tcp: Some(health_check::TcpCheckInfo {
            port: 80,
            ..Default::default()
        }),
        delay_seconds: Some(1.0),
        interval_seconds: Some(2.0),
        grace_period_seconds: Some(0.0),
        consecutive_failures: Some(2),
        ..HealthCheck::default()
    };
    let mut core = core();
    let task = TaskInfo {
        health_check: Some(health_check),
        ..task()
    };
    handle(&mut core, Input::Launch(Box::new(task)), NOW);
    let effects = handle(&mut core, started(), NOW);
    let due = Timer::Probe(CheckKind::Health);
    assert!(effects.contains(&set(due, Duration::from_secs(1))));
    let effects = handle(&mut core, Input::Timer(due), NOW);
    assert!(matches!(effects[..], [Effect::Probe(CheckKind::Health, _)]));

    let later = NOW + Duration::from_secs(1);
    let refused = || Input::Probed(CheckKind::Health, Err("refused".to_owned()));
    let effects = handle(&mut core, refused(), later);
    assert!(effects.contains(&set(due, Duration::from_secs(2))));
    let unhealthy = (
        TaskState::TaskRunning,
        Some(Reason::TaskHealthCheckStatusUpdated),
        "refused".to_owned(),
    );
    assert_eq!(last(&effects), unhealthy);
    let effects = handle(&mut core, refused(), later);
    assert!(effects.contains(&Effect::Signal(KillSignal::Terminate)));
    let effects = exited(&mut core, TERMINATED);
    let Some(Effect::Update(status)) = effects.iter().find(|it| matches!(it, Effect::Update(_)))
    else {
        panic!()
    };
    assert_eq!(
        (status.state(), status.healthy),
        (TaskState::TaskKilled, Some(false))
    );
}

#[test]
fn a_check_reports_changes() {
    let check = CheckInfo {
        r#type: Some(check_info::Type::Tcp.into()),
        tcp: Some(check_info::Tcp { port: 80 }),
        ..CheckInfo::default()
    };
    let mut core = running(
        TaskInfo {
            check: Some(check),
            ..task()
        },
        false,
    );
    let connected = || Input::Probed(CheckKind::Check, Ok(Finding::Connected));
    let (state, reason, _) = last(&handle(&mut core, connected(), NOW));
    let expected = (TaskState::TaskRunning, Some(Reason::TaskCheckStatusUpdated));
    assert_eq!((state, reason), expected);
    assert_eq!(states(&handle(&mut core, connected(), NOW)), []);
}

#[test]
fn only_an_undisturbed_exit_repeats_the_label_of_an_own_exit() {
    let is_marked = |asks: bool, before: Vec<Input>| {
        let mut task = task();
        if asks {
            own_exit::mark(&mut task.labels);
        }
        let mut core = running(task, false);
        for input in before {
            handle(&mut core, input, NOW);
        }
        let mut effects = exited(&mut core, Exit::Status(0)).into_iter();
        effects
            .any(|it| matches!(it, Effect::Update(it) if own_exit::is_marked(it.labels.as_ref())))
    };
    assert!(is_marked(true, vec![Input::Undisturbed]));
    assert!(!is_marked(false, vec![Input::Undisturbed]));
    assert!(!is_marked(true, vec![]));
    assert!(!is_marked(
        true,
        vec![Input::Kill(None), Input::Undisturbed]
    ));
}
