//! Claims for fair shares, between teams that have several frameworks.

use super::*;

impl Shared {
    fn framework_in(&mut self, role: &str) -> FrameworkId {
        let info = v1::FrameworkInfo {
            role: Some(role.to_owned()),
            ..framework_info()
        };
        self.world.framework_with(info).0
    }

    /// Starts a batch with running commands of one CPU each.
    fn run_batch(&mut self, role: &str, commands: u32) {
        self.batch = self.framework_in(role);
        for number in 0..commands {
            self.launch(&number.to_string(), 1, |_| {});
        }
    }

    /// Starts a batch that only waits. Returns for each of its holds whether it keeps room on an agent.
    fn wait_in(&mut self, role: &str, cpus: u32) -> Vec<bool> {
        self.services = self.framework_in(role);
        self.claim(&work(role, cpus), 2);
        let all = self.world.master.holds.iter().map(|(_, it)| &it.earmark);
        let own = all.filter(|it| it.framework_id == self.services);
        own.map(|earmark| !earmark.is_quota_only).collect()
    }

    /// Returns a cluster on which teams preempt after 20 seconds.
    fn with_shares() -> Self {
        let mut shared = Self::new(&[]);
        shared.world.master.config.team_shares = true;
        shared.world.master.config.fair_share_timeout = Duration::from_secs(20);
        shared
    }

    /// Lets a team claim commands of one CPU for some seconds. Returns the victims.
    fn kills_for(&mut self, role: &str, seconds: u32) -> Vec<String> {
        let (_, effects) = self.claim(&work(role, 1), seconds);
        killed(&effects).into_iter().map(str::to_owned).collect()
    }

    /// Ends a victim, and gives the claimant its room.
    fn take_over(&mut self, victim: &str) {
        self.end(victim);
        std::mem::swap(&mut self.batch, &mut self.services);
        self.launch(&format!("for-{victim}"), 1, |_| {});
        std::mem::swap(&mut self.batch, &mut self.services);
    }

    fn start(&mut self, framework: &FrameworkId, task: &str) {
        (self.world).update(
            1,
            &self.agent,
            framework,
            &task.into(),
            TaskState::TaskRunning,
            1,
        );
    }
}

fn role(name: &str) -> Role {
    Role::parse(name).unwrap()
}

fn work(role: &str, cpus: u32) -> Value {
    json!({"claims": {"work": {"needs": {"cpus": cpus}, "role": role, "count": 9}}})
}

fn limit_to(seconds: i64) -> impl FnOnce(&mut v1::TaskInfo) {
    let nanoseconds = seconds * 1_000_000_000;
    move |task| task.max_completion_time = Some(v1::DurationInfo { nanoseconds })
}

#[test]
fn a_command_that_any_end_makes_room_for_holds_nothing_and_is_told_its_turn() {
    let mut shared = Shared::new(&[]);
    shared.world.master.weights.insert(role("lab"), 3.0);
    shared.run_batch("shop", 4);
    assert!(shared.wait_in("lab", 1).is_empty());
    let (report, _) = shared.claim(&work("lab", 1), 1);
    assert_eq!(
        (report.claims["work"].state, report.turn),
        (ClaimState::Waiting, None)
    );
    shared.services = shared.framework_in("blog");
    assert_eq!(shared.claim(&work("blog", 1), 1).0.turn, Some(0.25));
}

#[test]
fn further_frameworks_of_a_team_collect_nothing_more() {
    let mut shared = Shared::new(&[]);
    shared.run_batch("shop", 4);
    assert_eq!(shared.wait_in("lab", 2), [true]);
    assert!(shared.wait_in("lab", 2).is_empty());
}

// Seed 51000583 of `teams`.
#[test]
fn weights_of_teams_count_and_a_victim_keeps_its_whole_share() {
    for (weight, expected) in [(2.0, 2), (3.0, 3)] {
        let mut shared = Shared::with_shares();
        shared.world.master.weights.insert(role("lab"), weight);
        shared.world.master.config.fair_share_timeout = Duration::ZERO;
        shared.run_batch("shop", 4);
        shared.services = shared.framework_in("lab");
        let mut kills = 0;
        while let [victim] = &shared.kills_for("lab", 3)[..] {
            shared.take_over(victim);
            kills += 1;
        }
        assert_eq!(kills, expected, "{weight}");
    }
}

#[test]
fn a_claim_that_waits_for_its_quota_keeps_no_room_from_other_teams() {
    let mut shared = Shared::new(&[]);
    shared.set_quota("lab", "", 4);
    shared.run_batch("lab", 1);
    shared.world.agent(2, "cpus:4;mem:1024");
    assert_eq!(shared.wait_in("lab", 4), [false]);
}

#[test]
fn a_starved_team_preempts_late_one_round_at_a_time_and_only_for_its_share() {
    let mut shared = Shared::with_shares();
    shared.run_batch("shop", 4);
    shared.services = shared.framework_in("lab");
    assert!(shared.kills_for("lab", 19).is_empty());
    for _ in 0..2 {
        let victims = shared.kills_for("lab", 30);
        assert_eq!(victims.len(), 1);
        shared.take_over(&victims[0]);
    }
    assert!(shared.kills_for("lab", 60).is_empty());
}

#[test]
fn without_the_flag_no_team_preempts() {
    let mut shared = Shared::with_shares();
    shared.world.master.config.team_shares = false;
    shared.run_batch("shop", 4);
    shared.services = shared.framework_in("lab");
    assert!(shared.kills_for("lab", 60).is_empty());
}

#[test]
fn a_wait_says_for_whom_and_until_when() {
    for (limit, outlook) in [
        (
            None,
            "the master preempts for the team's share within 5 min",
        ),
        (Some(400), "they reach their time limits within 7 min"),
    ] {
        let mut shared = Shared::with_shares();
        shared.world.master.config.fair_share_timeout = Duration::from_secs(300);
        shared.run_batch("shop", 0);
        for name in ["a", "b", "c", "d"] {
            shared.launch(name, 1, |task| {
                limit
                    .into_iter()
                    .for_each(|seconds| limit_to(seconds)(task))
            });
        }
        shared.services = shared.framework_in("lab");
        let (report, _) = shared.claim(&work("lab", 1), 3);
        let expected = format!("it takes its turn when running tasks of 'test' end ({outlook})");
        assert_eq!(report.claims["work"].message, expected);
    }
}

#[test]
fn a_command_that_soon_reaches_its_time_limit_is_left_alone() {
    let mut shared = Shared::with_shares();
    shared.run_batch("shop", 0);
    for (name, seconds) in [("a", 15), ("b", 15), ("long", 600), ("c", 15)] {
        shared.launch(name, 1, limit_to(seconds));
    }
    shared.services = shared.framework_in("lab");
    assert_eq!(shared.kills_for("lab", 30), ["long"]);
}

#[test]
fn a_workflow_waits_once_unless_it_pauses_for_long() {
    for (pause, kills) in [(50, 1), (70, 0)] {
        let mut shared = Shared::with_shares();
        // The step's updates have this time.
        shared.world.now = Duration::from_secs(1000);
        shared.run_batch("shop", 4);
        shared.services = shared.framework_in("lab");
        let victim = shared.kills_for("lab", 22).remove(0);
        shared.take_over(&victim);
        let step = format!("for-{victim}");
        let lab = shared.services.clone();
        shared.start(&lab, &step);
        shared.claim(&json!({}), 600);
        (shared.world).update(
            1,
            &shared.agent,
            &lab,
            &step.as_str().into(),
            TaskState::TaskFinished,
            2,
        );
        shared.launch("again", 1, |_| {});
        shared.world.now += Duration::from_secs(pause);
        assert_eq!(shared.kills_for("lab", 4).len(), kills);
    }
}

// Seeds 48000395 and 48000551 of `teams`.
#[test]
fn two_teams_dont_wait_for_each_others_victims_and_leave_a_third_its_share() {
    let mut shared = Shared::with_shares();
    shared.run_batch("shop", 4);
    let teams = ["lab", "blog"].map(|team| (team, shared.framework_in(team)));
    let mut victims = Vec::new();
    for (team, framework) in teams.iter().cycle().take(120) {
        shared.services = framework.clone();
        let kills = shared.kills_for(team, 1).into_iter();
        victims.extend(kills.map(|victim| (framework, victim)));
    }
    assert_eq!(victims.len(), 2);
    assert_ne!(victims[0].0, victims[1].0);
    for (framework, victim) in victims {
        shared.services = framework.clone();
        shared.take_over(&victim);
    }
    for (team, framework) in teams.iter().cycle().take(120) {
        shared.services = framework.clone();
        assert!(shared.kills_for(team, 1).is_empty());
    }
}

#[test]
fn the_poorer_of_two_starved_teams_preempts_first() {
    let mut shared = Shared::with_shares();
    shared.run_batch("shop", 4);
    let teams = ["lab", "blog"].map(|team| (team, shared.framework_in(team)));
    shared.services = teams[0].1.clone();
    let victim = shared.kills_for("lab", 22).remove(0);
    shared.take_over(&victim);
    for (timeout, kills) in [(600, [0, 0]), (600, [0, 0]), (0, [0, 1])] {
        shared.world.master.config.fair_share_timeout = Duration::from_secs(timeout);
        for ((team, framework), kills) in teams.iter().zip(kills) {
            shared.services = framework.clone();
            assert_eq!(shared.kills_for(team, 1).len(), kills, "{team}");
        }
    }
}

// Seed 49000287 of `teams`.
#[test]
fn a_team_within_one_command_of_its_share_begins_a_new_wait() {
    let mut shared = Shared::with_shares();
    shared.world.master.weights.insert(role("lab"), 1.5);
    shared.run_batch("shop", 4);
    shared.services = shared.framework_in("lab");
    for _ in 0..2 {
        let victim = shared.kills_for("lab", 22).remove(0);
        shared.take_over(&victim);
    }
    assert!(shared.kills_for("lab", 5).is_empty());
    shared.world.master.weights.insert(role("lab"), 3.0);
    assert!(shared.kills_for("lab", 15).is_empty());
    assert_eq!(shared.kills_for("lab", 15).len(), 1);
}

#[test]
fn the_holds_of_a_teams_batches_dont_keep_each_other_from_preempting() {
    let mut shared = Shared::with_shares();
    shared.run_batch("shop", 4);
    let batches = [shared.framework_in("lab"), shared.framework_in("lab")];
    let mut kills = 0;
    for batch in batches.iter().cycle().take(60) {
        shared.services = batch.clone();
        kills += killed(&shared.claim(&work("lab", 2), 1).1).len();
    }
    assert_eq!(kills, 2);
}

#[test]
fn no_team_preempts_one_that_would_then_have_less() {
    let mut shared = Shared::with_shares();
    shared.run_batch("shop", 0);
    shared.launch("large", 4, |_| {});
    shared.services = shared.framework_in("lab");
    assert!(shared.kills_for("lab", 60).is_empty());
}

#[test]
fn a_command_that_ends_in_time_borrows_the_room_of_a_large_one() {
    for (limit, max_seconds, borrows) in [
        (Some(600), Some(60), true),
        (Some(600), Some(595), false),
        (Some(600), None, false),
        (None, Some(60), false),
    ] {
        let mut shared = Shared::new(&[]);
        shared.run_batch("shop", 0);
        shared.launch("long", 2, |task| {
            task.max_completion_time = limit.map(|it| v1::DurationInfo {
                nanoseconds: it * 1_000_000_000,
            });
        });
        assert_eq!(shared.wait_in("lab", 4).len(), 1);
        shared.services = shared.framework_in("blog");
        let claim = json!({"needs": {"cpus": 1}, "role": "blog", "max_seconds": max_seconds});
        let (report, _) = shared.claim(&json!({"claims": {"work": claim}}), 2);
        let is_ready = report.claims["work"].state == ClaimState::Ready;
        assert_eq!(is_ready, borrows, "{limit:?} {max_seconds:?}");
    }
}

#[test]
fn the_room_of_an_unanswered_offer_is_held_only_until_another_team_is_poorer() {
    let mut shared = Shared::new(&[]);
    shared.services = shared.framework_in("blog");
    shared.claim(&work("blog", 9), 1);
    shared.world.offer(&shared.batch, &shared.agent, "cpus:4");
    shared.world.now += Duration::from_secs(2);
    assert_eq!(shared.wait_in("lab", 1), [true]);
}

#[test]
fn a_starved_team_takes_free_room_before_it_kills() {
    let mut shared = Shared::with_shares();
    shared.run_batch("shop", 4);
    shared.services = shared.framework_in("lab");
    assert!(shared.kills_for("lab", 19).is_empty());
    shared.world.agent(2, "cpus:3;mem:1024");
    assert!(shared.kills_for("lab", 10).is_empty());
    // The allocator gives the rest to whoever is poorest then. Seed 52000921 of `teams`.
    assert_eq!(shared.held_cpus(), 1.0);
}

// Seed 51000509 of `teams`.
#[test]
fn no_team_preempts_while_free_room_goes_to_a_poorer_one() {
    let mut shared = Shared::with_shares();
    shared.run_batch("shop", 4);
    let lab = shared.framework_in("lab");
    shared.services = lab.clone();
    let victim = shared.kills_for("lab", 22).remove(0);
    shared.take_over(&victim);
    shared.world.agent(2, "cpus:1;mem:1024");
    shared.wait_in("blog", 1);
    shared.services = lab;
    assert!(shared.kills_for("lab", 5).is_empty());
    assert_eq!(shared.held_cpus(), 0.0);
}

#[test]
fn a_hold_that_has_collected_nothing_is_given_up() {
    let mut shared = Shared::new(&[]);
    shared.run_batch("shop", 4);
    assert_eq!(shared.wait_in("lab", 2), [true]);
    shared.claim(&work("lab", 1), 1);
    assert_eq!(shared.held_cpus(), 0.0);
}

// Seed 52000985 of `teams`.
#[test]
fn a_command_that_any_end_makes_room_for_gives_up_what_it_has_collected() {
    let mut shared = Shared::new(&[]);
    shared.world.now = Duration::from_secs(1000);
    shared.run_batch("shop", 0);
    shared.launch("long", 3, limit_to(600));
    shared.start(&shared.batch.clone(), "long");
    shared.services = shared.framework_in("lab");
    shared.claim(&work("lab", 4), 2);
    assert_eq!(shared.held_cpus(), 4.0);
    shared.claim(&work("lab", 2), 2);
    assert_eq!(shared.held_cpus(), 0.0);
}

// Seed 49000131 of `teams`.
#[test]
fn a_batchs_further_hold_queues_behind_that_of_another_team() {
    let mut shared = Shared::new(&[]);
    shared.world.master.weights.insert(role("lab"), 4.0);
    shared.run_batch("shop", 4);
    let lab = shared.framework_in("lab");
    let blog = shared.framework_in("blog");
    for (batch, role, count) in [(&lab, "lab", 1), (&blog, "blog", 1), (&lab, "lab", 2)] {
        shared.services = batch.clone();
        let work = json!({"needs": {"cpus": 1.2}, "role": role, "count": count});
        shared.claim(&json!({"claims": {"work": work}}), 2);
    }
    let holds = shared.world.master.holds.iter();
    let order: Vec<_> = holds.map(|(_, hold)| &hold.earmark.framework_id).collect();
    assert_eq!(order, [&lab, &blog, &lab]);
}

#[test]
fn an_old_claims_new_hold_queues_behind_the_holds_that_are_there() {
    let mut shared = Shared::new(&[]);
    shared.run_batch("shop", 4);
    assert!(shared.wait_in("lab", 1).is_empty());
    let lab = shared.services.clone();
    assert_eq!(shared.wait_in("blog", 2), [true]);
    let blog = std::mem::replace(&mut shared.services, lab.clone());
    shared.claim(&work("lab", 2), 1);
    let holds = shared.world.master.holds.iter();
    let order: Vec<_> = holds.map(|(_, hold)| &hold.earmark.framework_id).collect();
    assert_eq!(order, [&blog, &lab]);
}

/// A known failure: see tests/sim/known-failures.json.
#[test]
#[should_panic(expected = "it holds room beyond its share")]
fn a_team_that_reaches_its_share_by_free_room_gives_up_that_of_its_victim() {
    let mut shared = Shared::with_shares();
    shared.run_batch("shop", 4);
    shared.services = shared.framework_in("lab");
    let first = shared.kills_for("lab", 22).remove(0);
    shared.take_over(&first);
    let second = shared.kills_for("lab", 3).remove(0);
    let mut commands = (0..4).map(|number| number.to_string());
    let finished = commands.find(|command| ![&first, &second].contains(&command));
    shared.take_over(&finished.unwrap());
    shared.end(&second);
    shared.claim(&work("lab", 1), 1);
    assert_eq!(shared.held_cpus(), 0.0, "it holds room beyond its share");
}

/// A known failure: see tests/sim/known-failures.json.
#[test]
#[should_panic(expected = "it preempts ahead of a poorer team")]
fn a_team_does_not_preempt_ahead_of_a_poorer_one_that_has_just_begun_to_wait() {
    let mut shared = Shared::with_shares();
    shared.world.master.weights.insert(role("lab"), 3.0);
    shared.run_batch("shop", 4);
    let lab = shared.framework_in("lab");
    shared.services = lab.clone();
    let first = shared.kills_for("lab", 22).remove(0);
    shared.services = shared.framework_in("blog");
    assert!(shared.kills_for("blog", 1).is_empty());
    shared.services = lab;
    shared.take_over(&first);
    let victims = shared.kills_for("lab", 3);
    assert!(victims.is_empty(), "it preempts ahead of a poorer team");
}
