//! Claims for fair shares, between teams that have several frameworks.

use super::*;
use crate::allocator::Branch;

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

    /// Starts a batch that only waits. Returns the scope of each of its holds.
    fn wait_in(&mut self, role: &str, cpus: u32) -> Vec<Option<Branch>> {
        self.services = self.framework_in(role);
        let claim = json!({"needs": {"cpus": cpus}, "role": role, "count": 9});
        self.claim(&json!({"claims": {"work": claim}}), 2);
        let all = self.world.master.holds.iter().map(|(_, it)| &it.earmark);
        let own = all.filter(|it| it.framework_id == self.services);
        own.map(|it| it.scope.clone()).collect()
    }
}

fn role(name: &str) -> Role {
    Role::parse(name).unwrap()
}

#[test]
fn further_frameworks_of_a_team_collect_nothing_more() {
    let mut shared = Shared::new(&[]);
    shared.run_batch("shop", 4);
    assert_eq!(shared.wait_in("lab", 1), [None, None]);
    assert_eq!(shared.wait_in("lab", 1), []);
}

#[test]
fn a_team_with_its_share_collects_only_from_itself_once_another_waits() {
    let mut shared = Shared::new(&[]);
    shared.run_batch("lab", 2);
    shared.run_batch("shop", 2);
    assert_eq!(shared.wait_in("shop", 1), [None]);
    assert_eq!(shared.wait_in("lab", 1), [Some(Branch::Own(role("lab")))]);
}

#[test]
fn room_that_is_collected_within_a_team_gives_it_no_right_to_that_of_another() {
    let mut shared = Shared::new(&[]);
    shared.run_batch("lab", 1);
    shared.run_batch("shop", 1);
    shared.wait_in("shop", 9);
    assert_eq!(shared.wait_in("lab", 3), [Some(Branch::Own(role("lab")))]);
}

#[test]
fn weights_of_teams_count() {
    let mut shared = Shared::new(&[]);
    shared.world.master.weights.insert(role("lab"), 3.0);
    shared.run_batch("shop", 4);
    assert_eq!(shared.wait_in("lab", 1).len(), 3);
}

#[test]
fn a_claim_that_waits_for_its_quota_keeps_no_room_from_other_teams() {
    let mut shared = Shared::new(&[]);
    shared.set_quota("lab", "", 4);
    shared.run_batch("lab", 1);
    shared.world.agent(2, "cpus:4;mem:1024");
    assert_eq!(shared.wait_in("lab", 4), [Some(Branch::Role(role("lab")))]);
}

/// Lets the team `lab` claim commands of one CPU for some seconds. Returns the number of kills.
fn kills_for_lab(shared: &mut Shared, seconds: u32) -> usize {
    let claim = json!({"needs": {"cpus": 1}, "role": "lab", "count": 9});
    let (_, effects) = shared.claim(&json!({"claims": {"work": claim}}), seconds);
    killed(&effects).len()
}

#[test]
fn a_starved_team_preempts_for_its_share_and_no_more() {
    for (has_shares, expected) in [(true, 2), (false, 0)] {
        let mut shared = Shared::new(&[]);
        shared.world.master.config.team_shares = has_shares;
        shared.run_batch("shop", 4);
        shared.services = shared.framework_in("lab");
        assert_eq!(kills_for_lab(&mut shared, 19), 0);
        assert_eq!(kills_for_lab(&mut shared, 40), expected);
    }
}

#[test]
fn the_holds_of_a_teams_batches_dont_keep_each_other_from_preempting() {
    let mut shared = Shared::new(&[]);
    shared.world.master.config.team_shares = true;
    shared.world.master.weights.insert(role("shop"), 2.0);
    shared.run_batch("shop", 4);
    let batches = [shared.framework_in("lab"), shared.framework_in("lab")];
    let mut kills = 0;
    for batch in batches.iter().cycle().take(60) {
        shared.services = batch.clone();
        kills += kills_for_lab(&mut shared, 1);
    }
    assert_eq!(kills, 1);
}

#[test]
fn no_team_preempts_one_that_would_then_have_less() {
    let mut shared = Shared::new(&[]);
    shared.world.master.config.team_shares = true;
    shared.run_batch("shop", 0);
    shared.launch("large", 4, |_| {});
    shared.services = shared.framework_in("lab");
    assert_eq!(kills_for_lab(&mut shared, 60), 0);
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
