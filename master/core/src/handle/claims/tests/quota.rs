//! Claims whose role shares its quota with a batch.

use ClaimState::{Clearing, OverQuota, Ready, Waiting};

use super::*;

impl Shared {
    /// Puts the claimant into the batch's role, with a limit. Returns an empty agent.
    fn share_limit(&mut self, guarantee: &str, limit: i64) -> AgentId {
        (self.services, _) = self.world.framework_with(framework_info());
        self.set_quota("*", guarantee, limit);
        self.world.agent(2, "cpus:8;mem:1024")
    }
}

fn claim_on(agent: &AgentId, cpus: u32, count: u32, urgent: bool) -> Value {
    let agents = AgentSet::Only([agent.clone()].into());
    json!({"claims": {"web": {"needs": {"cpus": cpus}, "count": count, "urgent": urgent, "agents": agents}}})
}

#[test]
fn an_urgent_claim_preempts_for_quota_on_any_agent() {
    for (guarantee, limit, cpus, count, state, kills) in [
        ("", 5, 1, 1, Ready, 0),
        ("", 4, 1, 1, Clearing, 1),
        ("cpus:4", 4, 1, 1, Clearing, 1),
        ("", 5, 3, 1, Clearing, 2),
        ("", 4, 1, 9, Clearing, 2),
        ("", 4, 3, 1, OverQuota, 0),
    ] {
        let mut shared = Shared::new(&[("a", 1), ("b", 1), ("fixed", 2)]);
        let claims = claim_on(&shared.share_limit(guarantee, limit), cpus, count, true);
        assert!(killed(&shared.claim(&claims, 2).1).is_empty());
        let (report, effects) = shared.claim(&claims, 5);
        let outcome = (report.claims["web"].state, killed(&effects).len());
        assert_eq!(outcome, (state, kills), "{limit} {claims}");
    }
}

#[test]
fn one_victim_gives_both_room_and_quota_and_none_is_killed_without_room() {
    for (cpus, limit, kills) in [(1, 4, 1), (3, 5, 0), (5, 8, 0)] {
        let mut shared = Shared::new(&[("a", 1), ("b", 1), ("fixed", 2)]);
        shared.share_limit("", limit);
        let claims = claim_on(&shared.agent, cpus, 1, true);
        assert_eq!(killed(&shared.claim(&claims, 6).1).len(), kills, "{cpus}");
    }
}

#[test]
fn without_preemption_a_claim_collects_quota_as_tasks_end() {
    let mut shared = Shared::new(&[("a", 2), ("b", 2)]);
    shared.world.master.config.preemption = false;
    let claims = claim_on(&shared.share_limit("", 4), 3, 1, true);
    for task in ["a", "b"] {
        let (report, effects) = shared.claim(&claims, 60);
        assert_eq!(
            report.claims["web"].message,
            "it is next in the quota of role '*', when running tasks of 'test' end (preemption is off)"
        );
        assert_eq!((killed(&effects).len(), shared.held_cpus()), (0, 3.0));
        shared.end(task);
    }
    assert_eq!(shared.claim(&claims, 1).0.claims["web"].state, Ready);
}

#[test]
fn a_batch_collects_half_of_the_quota_and_kills_nothing() {
    for cpus in [1, 2] {
        let mut shared = Shared::new(&[("a", 1), ("b", 1), ("c", 1), ("d", 1)]);
        let claims = claim_on(&shared.share_limit("", 4), cpus, 9, false);
        let (report, effects) = shared.claim(&claims, 5);
        assert_eq!(report.claims["web"].state, Waiting);
        assert_eq!((killed(&effects).len(), shared.held_cpus()), (0, 2.0));
    }
}

#[test]
fn an_idle_offer_on_another_agent_gives_its_quota_back() {
    for (limit, expected) in [(4, 1), (5, 0)] {
        let mut shared = Shared::new(&[]);
        let claims = claim_on(&shared.share_limit("", limit), 1, 1, true);
        shared.world.offer(&shared.batch, &shared.agent, "cpus:4");
        assert_eq!(rescinded(&shared.claim(&claims, 3).1), expected);
    }
}
