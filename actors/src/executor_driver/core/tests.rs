use messages::v1::{AgentId, TaskId};

use super::*;

const TIMES: Checkpointing = Checkpointing {
    recovery_timeout: Duration::from_secs(900),
    backoff_max: Duration::from_secs(2),
};

/// Passes an input to the driver. Random delays are as long as possible.
fn handle(core: &mut Core, input: Input) -> Vec<Effect> {
    let mut effects = Vec::new();
    let mut random = || u64::try_from(TIMES.backoff_max.as_nanos()).unwrap();
    let mut env = Env::new(Duration::ZERO, runtime::Time::default(), &mut random);
    core.handle(input, &mut env, &mut effects);
    effects
}

fn event(core: &mut Core, session: u64, event: Event) -> Vec<Effect> {
    let event = Box::new(event);
    handle(core, Input::Event { session, event })
}

fn ended(core: &mut Core, session: u64, reason: SessionEnd) -> Vec<Effect> {
    handle(core, Input::SessionEnded { session, reason })
}

fn update(core: &mut Core, uuid: &'static [u8]) -> Vec<Effect> {
    handle(core, Input::Update(Box::new(status(uuid))))
}

fn set(timer: Timer, after: Duration) -> Effect {
    Effect::SetTimer { timer, after }
}

fn core(checkpointing: Option<Checkpointing>) -> Core {
    Core::new(
        FrameworkId { value: "F".into() },
        ExecutorId { value: "E".into() },
        checkpointing,
    )
}

fn task_id() -> TaskId {
    TaskId { value: "T".into() }
}

fn status(uuid: &'static [u8]) -> TaskStatus {
    TaskStatus {
        task_id: task_id(),
        uuid: Some(Bytes::from_static(uuid)),
        ..TaskStatus::default()
    }
}

fn event_of(kind: event::Type) -> Event {
    Event {
        r#type: Some(kind.into()),
        ..Event::default()
    }
}

fn subscribed() -> Event {
    event_of(event::Type::Subscribed)
}

fn launch() -> Event {
    let task = TaskInfo {
        task_id: task_id(),
        agent_id: AgentId { value: "S".into() },
        ..TaskInfo::default()
    };
    Event {
        launch: Some(event::Launch { task }),
        ..event_of(event::Type::Launch)
    }
}

fn acknowledged(uuid: &'static [u8]) -> Event {
    let uuid = Bytes::from_static(uuid);
    Event {
        acknowledged: Some(event::Acknowledged {
            task_id: task_id(),
            uuid,
        }),
        ..event_of(event::Type::Acknowledged)
    }
}

/// Starts to subscribe. Returns the session and the call.
fn subscribe(core: &mut Core) -> (u64, call::Subscribe) {
    match handle(core, Input::Timer(Timer::Retry)).pop() {
        Some(Effect::Subscribe { session, call }) => (session, call.subscribe.unwrap()),
        other => panic!("expected a subscription, not {other:?}"),
    }
}

/// Subscribes, and returns the session.
fn up(core: &mut Core) -> u64 {
    let (session, _) = subscribe(core);
    event(core, session, subscribed());
    assert!(core.is_subscribed());
    session
}

fn broken() -> SessionEnd {
    SessionEnd::Broken("gone".to_owned())
}

#[test]
fn an_executor_subscribes_when_it_starts() {
    assert!(matches!(
        handle(&mut core(None), Input::Start)[..],
        [Effect::Subscribe { .. }, Effect::SetTimer { .. }]
    ));
}

#[test]
fn updates_made_while_subscribing_are_sent_afterwards() {
    let mut core = core(None);
    let (session, subscribe) = subscribe(&mut core);
    assert!(subscribe.unacknowledged_updates.is_empty());
    assert_eq!(update(&mut core, b"1"), []);
    assert!(matches!(
        event(&mut core, session, subscribed())[..],
        [Effect::Send(_), Effect::Notify(Notification::Event(_))]
    ));
}

#[test]
fn acknowledgements_before_the_subscription_hide_no_later_update() {
    let mut core = core(Some(TIMES));
    let session = up(&mut core);
    update(&mut core, b"1");
    ended(&mut core, session, broken());
    let (session, _) = subscribe(&mut core);
    assert_eq!(update(&mut core, b"2"), []);
    event(&mut core, session, acknowledged(b"1"));
    let effects = event(&mut core, session, subscribed());
    let [Effect::Send(call), Effect::Notify(_)] = &effects[..] else {
        panic!("{effects:?}")
    };
    assert_eq!(call.update.as_ref().unwrap().status, status(b"2"));
}

#[test]
fn updates_are_kept_until_acknowledged_and_sent_again_on_subscribing() {
    let mut core = core(Some(TIMES));
    let session = up(&mut core);
    event(&mut core, session, launch());
    assert!(matches!(update(&mut core, b"1")[..], [Effect::Send(_)]));
    ended(&mut core, session, broken());
    assert_eq!(update(&mut core, b"2"), []);

    let (session, subscription) = subscribe(&mut core);
    assert_eq!(subscription.unacknowledged_tasks.len(), 1);
    assert_eq!(subscription.unacknowledged_updates.len(), 2);

    event(&mut core, session, subscribed());
    assert_eq!(
        event(&mut core, session, acknowledged(b"1")),
        [Effect::Notify(Notification::Acknowledged(Box::new(
            status(b"1")
        )))]
    );
    assert_eq!(event(&mut core, session, acknowledged(b"1")), []);
    assert_eq!(core.unacknowledged(), 1);
    ended(&mut core, session, broken());
    let (_, subscription) = subscribe(&mut core);
    assert_eq!(subscription.unacknowledged_tasks, []);
    assert_eq!(
        subscription.unacknowledged_updates,
        [call::Update {
            status: status(b"2")
        }]
    );
}

#[test]
fn without_checkpointing_a_lost_agent_means_shutdown() {
    let mut core = core(None);
    let session = up(&mut core);
    let reason = ShutdownReason::AgentLost("gone".into());
    assert_eq!(
        ended(&mut core, session, broken()),
        [
            Effect::Disconnect,
            Effect::Notify(Notification::Disconnected("gone".into())),
            Effect::Notify(Notification::Shutdown(reason)),
        ]
    );
    assert_eq!(handle(&mut core, Input::Timer(Timer::Retry)), []);
}

#[test]
fn with_checkpointing_the_agent_has_one_recovery_timeout_per_loss() {
    let mut core = core(Some(TIMES));
    let session = up(&mut core);
    let effects = ended(&mut core, session, broken());
    assert!(effects.contains(&set(Timer::Recovery(1), TIMES.recovery_timeout)));
    assert!(effects.contains(&set(Timer::Retry, TIMES.backoff_max)));

    // Another failed attempt does not restart the timeout.
    let (session, _) = subscribe(&mut core);
    assert_eq!(
        ended(&mut core, session, broken()),
        [Effect::Disconnect, set(Timer::Retry, TIMES.backoff_max)]
    );

    // A reconnect cancels the first timeout. The next loss has its own.
    let session = up(&mut core);
    assert_eq!(handle(&mut core, Input::Timer(Timer::Recovery(1))), []);
    assert!(
        ended(&mut core, session, broken())
            .contains(&set(Timer::Recovery(3), TIMES.recovery_timeout))
    );
    let reason = ShutdownReason::RecoveryTimedOut("gone".into());
    assert_eq!(
        handle(&mut core, Input::Timer(Timer::Recovery(3))),
        [
            Effect::Disconnect,
            Effect::Notify(Notification::Shutdown(reason)),
        ]
    );
    assert_eq!(handle(&mut core, Input::Timer(Timer::Retry)), []);
}

#[test]
fn an_executor_unknown_to_the_new_agent_shuts_down() {
    for checkpointing in [None, Some(TIMES)] {
        let mut core = core(checkpointing);
        let mut session = subscribe(&mut core).0;
        if checkpointing.is_some() {
            event(&mut core, session, subscribed());
            ended(&mut core, session, broken());
            session = subscribe(&mut core).0;
        }
        let text = "Executor cannot be found".to_owned();
        let reason = ShutdownReason::Refused(text.clone());
        let refused = SessionEnd::Refused { status: 400, text };
        assert_eq!(
            ended(&mut core, session, refused),
            [
                Effect::Disconnect,
                Effect::Notify(Notification::Shutdown(reason))
            ]
        );
        assert_eq!(handle(&mut core, Input::Timer(Timer::Retry)), []);
    }
}

#[test]
fn subscribing_is_retried_while_the_agent_recovers() {
    let mut core = core(None);
    let (session, _) = subscribe(&mut core);
    let refused = SessionEnd::Refused {
        status: 503,
        text: "recovering".into(),
    };
    assert_eq!(
        ended(&mut core, session, refused),
        [Effect::Disconnect, set(Timer::Retry, RETRY_DELAY)]
    );
    let session = up(&mut core);
    let mut refuse = |status| {
        let text = "no".to_owned();
        let input = Input::CallRefused {
            session,
            status,
            text,
        };
        handle(&mut core, input)
    };
    assert_eq!(refuse(400), []);
    assert!(refuse(503).contains(&set(Timer::Retry, RETRY_DELAY)));
}

#[test]
fn events_of_previous_sessions_are_ignored() {
    let mut core = core(Some(TIMES));
    let former = up(&mut core);
    ended(&mut core, former, broken());
    up(&mut core);
    assert_eq!(ended(&mut core, former, broken()), []);
    assert_eq!(event(&mut core, former, launch()), []);
    assert!(core.is_subscribed());
}
