mod quota;
mod teams;

use std::sync::Arc;
use std::time::Duration;

use messages::protocol::{AgentToMaster, MasterToAgent};
use messages::v1::scheduler::Call;
use messages::v1::scheduler::call::{Message, Type};
use messages::v1::task_status::Reason;
use messages::v1::{self, TaskState};
use model::claims::*;
use model::{AgentId, ExecutorId, FrameworkId, Quantities, Role, Scalar};
use serde_json::{Value, json};

use crate::allocator::Quota;
use crate::testing::*;
use crate::{Effect, Timer};

/// A master with preemption, an agent of 4 CPUs, and two frameworks.
struct Shared {
    world: World,
    agent: AgentId,
    batch: FrameworkId,
    services: FrameworkId,
}

fn labels(key: &str) -> Option<v1::Labels> {
    let (key, value) = (key.to_owned(), Some("true".to_owned()));
    Some(v1::Labels {
        labels: vec![v1::Label { key, value }],
    })
}

fn urgent(cpus: f64) -> Value {
    json!({"claims": {"web": {"needs": {"cpus": cpus}, "role": "services", "urgent": true}}})
}

fn killed(effects: &[Effect]) -> Vec<&str> {
    let kills = to_agents(effects).into_iter().filter_map(|it| match it {
        MasterToAgent::KillTask(kill) => Some(kill.task_id.value.as_str()),
        _ => None,
    });
    kills.collect()
}

fn rescinded(effects: &[Effect]) -> usize {
    events(effects).filter(|it| it.rescind.is_some()).count()
}

impl Shared {
    /// The batch gets tasks with these names and CPUs. All but `fixed` are preemptible.
    fn new(tasks: &[(&str, u32)]) -> Self {
        let mut world = World::new();
        world.master.config.preemption = true;
        let agent = world.agent(1, "cpus:4;mem:1024");
        let (batch, _) = world.framework_with(with_failover_timeout(framework_info(), 600.0));
        let (services, _) = world.framework_with(v1::FrameworkInfo {
            role: Some("services".to_owned()),
            ..framework_info()
        });
        let mut shared = Self {
            world,
            agent,
            batch,
            services,
        };
        for (name, cpus) in tasks {
            shared.launch(name, *cpus, |_| {});
        }
        shared
    }

    /// Gives the batch a further preemptible task.
    fn launch(&mut self, name: &str, cpus: u32, edit: impl FnOnce(&mut v1::TaskInfo)) {
        let resources = format!("cpus:{cpus};mem:32");
        let mut task = v1::TaskInfo {
            resources: resources_of(&resources).to_proto(),
            ..task_info(name, &self.agent)
        };
        edit(&mut task);
        if name != "fixed" {
            make_preemptible(&mut task);
        }
        let batch = self.world.master.frameworks.get(&self.batch).unwrap();
        let role = batch.roles().first().unwrap().clone();
        let offer = (self.world).offer_in(role, &self.batch, &self.agent, &resources);
        let operations = vec![launch(vec![task])];
        self.world.accept(&self.batch, &[&offer], operations);
    }

    /// Sends claims once a second. Returns the last report, and all effects.
    fn claim(&mut self, claims: &Value, seconds: u32) -> (ClaimReport, Vec<Effect>) {
        let mut effects = Vec::new();
        for _ in 0..seconds {
            let message = Some(Message {
                agent_id: AgentId::from(ADDRESS).to_proto(),
                executor_id: ExecutorId::from(ADDRESS).to_proto(),
                data: claims.to_string().into(),
            });
            effects.extend(self.world.call(
                &self.services,
                Call {
                    message,
                    ..call(Type::Message)
                },
            ));
            self.world.now += Duration::from_secs(1);
            effects.extend(self.world.timer(Timer::ClaimReport {
                framework: self.services.clone(),
            }));
        }
        let answer = events(&effects)
            .filter_map(|it| it.message.as_ref())
            .last()
            .unwrap();
        (serde_json::from_slice(&answer.data).unwrap(), effects)
    }

    fn held_cpus(&self) -> f64 {
        let holds = self.world.master.holds.iter();
        holds
            .map(|(_, it)| it.earmark.amounts.get("cpus").to_f64())
            .sum()
    }

    fn end(&mut self, task: &str) -> v1::TaskStatus {
        let effects = self.world.update(
            1,
            &self.agent,
            &self.batch,
            &task.into(),
            TaskState::TaskKilled,
            9,
        );
        statuses(&effects)[0].clone()
    }

    fn set_quota(&mut self, role: &str, guarantee: &str, limit: i64) {
        let quota = Quota {
            guarantees: Quantities::parse(guarantee).unwrap(),
            limits: [("cpus".to_owned(), Scalar::whole(limit))].into(),
        };
        self.world
            .master
            .quotas
            .insert(Role::parse(role).unwrap(), quota);
    }
}

#[test]
fn only_the_tasks_that_make_a_claim_fit_are_killed_and_only_once() {
    use ClaimState::{Clearing, NeverFits, Ready, Waiting};
    for (tasks, cpus, state, victims) in [
        (&[("a", 1), ("b", 1)][..], 2.0, Ready, &[][..]),
        (&[("a", 1), ("b", 1), ("fixed", 2)], 0.1, Clearing, &["a"]),
        (
            &[("a", 1), ("b", 1), ("fixed", 2)],
            2.0,
            Clearing,
            &["b", "a"],
        ),
        (&[("a", 1), ("b", 3)], 2.0, Clearing, &["b"]),
        (&[("a", 1), ("b", 1), ("fixed", 2)], 3.0, Waiting, &[]),
        (&[("a", 1), ("b", 3)], 5.0, NeverFits, &[]),
    ] {
        let mut shared = Shared::new(tasks);
        assert!(killed(&shared.claim(&urgent(cpus), 2).1).is_empty());
        let (report, effects) = shared.claim(&urgent(cpus), 5);
        assert_eq!(
            (report.claims["web"].state, &killed(&effects)[..]),
            (state, victims),
            "{tasks:?} {cpus}"
        );
        assert_eq!(
            shared.held_cpus(),
            if state == NeverFits { 0.0 } else { cpus }
        );
    }
}

#[test]
fn the_task_with_the_least_work_is_killed_and_told_why() {
    let mut shared = Shared::new(&[("a", 2), ("b", 2)]);
    shared.world.update(
        1,
        &shared.agent,
        &shared.batch,
        &"a".into(),
        TaskState::TaskRunning,
        1,
    );
    shared.world.now += Duration::from_secs(2000);
    assert_eq!(killed(&shared.claim(&urgent(1.0), 3).1), ["b"]);
    let status = shared.end("b");
    assert_eq!(status.reason(), Reason::ContainerPreempted);
    assert_eq!(status.message(), "Preempted: 'web' needs its resources");
    assert_eq!(shared.end("a").reason, None);
}

#[test]
fn a_victim_gets_its_grace_period_up_to_the_limit() {
    let policy = |seconds: i64| {
        let nanoseconds = seconds * 1_000_000_000;
        let grace_period = Some(v1::DurationInfo { nanoseconds });
        Some(v1::KillPolicy { grace_period })
    };
    for (asked, imposed) in [(60, None), (600, policy(60))] {
        let mut shared = Shared::new(&[]);
        shared.world.master.config.max_preemption_grace = Some(Duration::from_secs(60));
        shared.launch("a", 4, |task| task.kill_policy = policy(asked));
        let (_, effects) = shared.claim(&urgent(1.0), 3);
        let kill = to_agents(&effects).into_iter().find_map(|it| match it {
            MasterToAgent::KillTask(kill) => Some(kill.kill_policy),
            _ => None,
        });
        assert_eq!(kill, Some(imposed));
        let is_told = shared.end("a").message().ends_with("grace period to 60s");
        assert_eq!(is_told, imposed.is_some());
    }
}

#[test]
fn the_next_master_reports_a_preemption_too() {
    let mut shared = Shared::new(&[("t", 1)]);
    shared.world.fail_over();
    let info = with_id(framework_info(), &shared.batch);
    let mut report = report_with_task(1, &shared.agent, "cpus:4;mem:1024", info.clone());
    report.tasks[0].labels = labels(PREEMPTIBLE_LABEL);
    shared
        .world
        .agent_says(1, AgentToMaster::Reregister(report));
    shared.world.subscribe_with(info);
    assert_eq!(shared.end("t").reason(), Reason::ContainerPreempted);
}

#[test]
fn without_the_flag_a_claim_waits() {
    let mut shared = Shared::new(&[("a", 4)]);
    shared.world.master.config.preemption = false;
    let (report, effects) = shared.claim(&urgent(1.0), 5);
    assert_eq!(
        report.claims["web"].message,
        "it is next on host1, when running tasks of 'test' end (preemption is off)"
    );
    assert!(killed(&effects).is_empty());
}

#[test]
fn claims_respect_limits_and_guarantees() {
    use ClaimState::{Clearing, OverQuota, Waiting};
    for (role, guarantee, limit, state, kills) in [
        ("services", "", 1, OverQuota, 0),
        ("*", "cpus:3", 4, Waiting, 0),
        ("*", "cpus:2", 4, Clearing, 1),
        ("idle", "cpus:1", 4, Clearing, 2),
        ("idle", "cpus:2", 4, OverQuota, 0),
    ] {
        let mut shared = Shared::new(&[("a", 1), ("b", 1), ("c", 1)]);
        shared.set_quota(role, guarantee, limit);
        let (report, effects) = shared.claim(&urgent(2.0), 5);
        assert_eq!(
            (report.claims["web"].state, killed(&effects).len()),
            (state, kills),
            "{role} {guarantee}"
        );
        assert_eq!(shared.held_cpus() == 0.0, state == OverQuota);
    }
}

#[test]
fn tasks_that_are_being_killed_no_longer_count_for_a_guarantee() {
    let mut shared = Shared::new(&[("a", 1), ("b", 1), ("c", 1), ("d", 1)]);
    shared.set_quota("*", "cpus:3", 4);
    let mut claims = urgent(1.0);
    claims["claims"]["web"]["count"] = json!(3);
    assert_eq!(killed(&shared.claim(&claims, 8).1), ["a"]);
}

#[test]
fn an_unanswered_offer_makes_way() {
    let mut shared = Shared::new(&[]);
    shared.world.offer(&shared.batch, &shared.agent, "cpus:4");
    assert_eq!(rescinded(&shared.claim(&urgent(1.0), 2).1), 0);
    let (report, effects) = shared.claim(&urgent(1.0), 1);
    assert_eq!(rescinded(&effects), 1);
    assert!(
        report.claims["web"]
            .message
            .contains("unanswered offers to 'test'")
    );
}

// Seed 400169 of the scheduler, with rivals.
#[test]
fn an_offer_stays_with_a_slow_framework_while_its_urgent_claim_holds_room_there() {
    let mut shared = Shared::new(&[]);
    // `claim` speaks for `services`, so the slow framework has that place at first.
    std::mem::swap(&mut shared.services, &mut shared.batch);
    let slow = json!({"claims": {"web": {"needs": {"cpus": 1}, "urgent": true}}});
    shared.claim(&slow, 1);
    std::mem::swap(&mut shared.services, &mut shared.batch);
    shared.world.offer(&shared.batch, &shared.agent, "cpus:4");
    let fair = json!({"claims": {"work": {"needs": {"cpus": 1}, "role": "services"}}});
    assert_eq!(rescinded(&shared.claim(&fair, 5).1), 0);
}

#[test]
fn room_is_freed_if_it_stays_unused_or_the_claim_is_not_renewed() {
    let mut shared = Shared::new(&[]);
    let mut deferred = urgent(1.0);
    deferred["claims"]["web"]["deferred"] = json!(true);
    let (_, effects) = shared.claim(&deferred, 60);
    let mut expiries = timers(&effects)
        .into_iter()
        .map(|it| it.1)
        .filter(|it| matches!(it, Timer::ClaimExpiry { .. }));
    shared.world.timer(expiries.next().unwrap());
    assert_eq!(shared.held_cpus(), 1.0);
    shared.world.timer(expiries.next_back().unwrap());
    assert_eq!(
        (shared.held_cpus(), shared.world.master.open_claims),
        (0.0, 0)
    );
    let (report, _) = shared.claim(&urgent(1.0), 60);
    assert_eq!(
        (shared.held_cpus(), report.claims["web"].state),
        (0.0, ClaimState::NoRoom)
    );
}

#[test]
fn a_claim_that_is_not_urgent_collects_only_from_batches_and_kills_nothing() {
    let fair = json!({"claims": {"web": {"needs": {"cpus": 3}, "role": "services", "count": 9}}});
    for (tasks, held) in [(&[("a", 2), ("b", 2)][..], 3.0), (&[("fixed", 4)], 0.0)] {
        let mut shared = Shared::new(tasks);
        assert!(killed(&shared.claim(&fair, 5).1).is_empty());
        assert_eq!(shared.held_cpus(), held);
    }
}

#[test]
fn bad_claims_hold_nothing_and_get_a_reason() {
    let many: Value = (0..=MAX_CLAIMS)
        .map(|it| (it.to_string(), json!({"urgent": true})))
        .collect();
    for (claims, reason) in [
        (urgent(1.0), "no rule of 'reserve_resources' allows"),
        (
            json!({"per_new_agent": {"cpus": 1}}),
            "nothing is kept on new agents",
        ),
        (
            json!({"claims": {"web": {"needs": {"cpus": 1}}}}),
            "not subscribed to role '*'",
        ),
        (urgent(0.0), "must have needs"),
        (urgent(-1.0), "invalid"),
        (json!({"claim": {}}), "unknown field"),
        (json!({"claims": many}), "may have 1000"),
    ] {
        let mut shared = Shared::new(&[("a", 4)]);
        shared.world.master.config.acls =
            Arc::new(serde_json::from_str(r#"{"permissive": false}"#).unwrap());
        let report = json!(shared.claim(&claims, 1).0).to_string();
        assert!(report.contains(reason), "{report}");
        assert_eq!(
            (
                shared.held_cpus(),
                shared.world.master.metrics.claims_refused
            ),
            (0.0, 1)
        );
    }
}

#[test]
fn a_place_is_kept_until_its_framework_has_had_the_time_to_use_it() {
    let mut shared = Shared::new(&[]);
    (shared.batch, _) = shared.world.framework_with(v1::FrameworkInfo {
        labels: labels(KEEP_PLACES_LABEL),
        ..framework_info()
    });
    let sweep_later = |shared: &mut Shared| {
        shared.world.now += Duration::from_secs(20);
        shared.world.timer(Timer::KeptPlaces);
        shared.held_cpus()
    };
    shared.world.task(&shared.batch, &shared.agent, "first");
    shared.end("first");
    assert_eq!(shared.held_cpus(), 1.0);
    let second = shared.world.task(&shared.batch, &shared.agent, "second");
    assert_eq!(shared.held_cpus(), 0.0);
    shared.end("second");
    assert_eq!(sweep_later(&mut shared), 1.0);
    shared
        .world
        .acknowledge(&shared.batch, &shared.agent, &second, 9);
    assert_eq!(sweep_later(&mut shared), 0.0);

    shared.claim(&json!({"per_new_agent": {"cpus": 0.5}}), 1);
    shared.world.agent(2, "cpus:4;mem:1024");
    assert_eq!((shared.held_cpus(), sweep_later(&mut shared)), (0.5, 0.0));
}

#[test]
fn an_idle_offer_counts_as_declined_only_if_another_framework_wants_offers() {
    let (mut shared, timeout) = (Shared::new(&[]), Duration::from_secs(10));
    let world = &mut shared.world;
    world.master.config.idle_offer_timeout = Some(timeout);
    world.offer(&shared.batch, &shared.agent, "cpus:4");
    assert_eq!(rescinded(&world.timer(Timer::IdleOffers)), 0);
    world.now += timeout;
    world.call(&shared.services, call(Type::Suppress));
    assert_eq!(rescinded(&world.timer(Timer::IdleOffers)), 0);
    world.call(&shared.services, call(Type::Revive));
    let effects = world.timer(Timer::IdleOffers);
    assert_eq!(
        (rescinded(&effects), freed(&effects)[0].1),
        (1, Some(timeout))
    );
}

#[test]
fn a_new_master_keeps_free_room_for_some_seconds_if_a_framework_keeps_places() {
    for (label, held) in [(KEEP_PLACES_LABEL, 3.0), ("other", 0.0)] {
        let mut shared = Shared::new(&[]);
        shared.world.fail_over();
        let info = v1::FrameworkInfo {
            labels: labels(label),
            ..with_id(framework_info(), &shared.batch)
        };
        let report = report_with_task(1, &shared.agent, "cpus:4;mem:1024", info);
        shared
            .world
            .agent_says(1, AgentToMaster::Reregister(report));
        for expected in [held, 0.0] {
            shared.world.now += Duration::from_secs(8);
            shared.world.timer(Timer::KeptPlaces);
            assert_eq!(shared.held_cpus(), expected);
        }
    }
}

#[test]
fn a_claim_for_more_than_guarantees_ever_leave_holds_nothing() {
    let mut shared = Shared::new(&[("a", 1)]);
    shared.set_quota("idle", "cpus:2", 4);
    let (report, _) = shared.claim(&urgent(3.0), 5);
    assert!(
        report.claims["web"]
            .message
            .ends_with("leave at most cpus:2")
    );
    assert_eq!(shared.held_cpus(), 0.0);
}
