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
