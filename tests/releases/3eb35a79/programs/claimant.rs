use std::time::Duration;

use actors::framework::{Driver, Scheduler};
use actors::messages::v1::{FrameworkInfo, Offer, TaskStatus};
use actors::model::Quantities;
use actors::model::claims::{Claim, ClaimReport, ClaimState, Claims};
use simulator::{Fault, simulate};

#[derive(Default)]
struct Claimant {
    states: Vec<ClaimState>,
}

impl Scheduler for Claimant {
    fn started(&mut self, driver: &mut Driver<'_>) {
        let needs = Quantities::parse("cpus:3;mem:1024").unwrap();
        let mut claim = Claim::new(driver.role(), needs);
        claim.urgent = true;
        driver.set_claims(Claims::default().with("database", claim));
    }

    fn claims_reported(&mut self, report: ClaimReport, driver: &mut Driver<'_>) {
        self.states.push(report.claims["database"].state);
        if self.states.contains(&ClaimState::Ready) {
            driver.finish();
        }
    }

    fn offers(&mut self, _: Vec<Offer>, _: &mut Driver<'_>) {}

    fn update(&mut self, _: &TaskStatus, _: &mut Driver<'_>) {}
}

#[test]
fn a_claim_outlasts_its_master() {
    simulate(0..3, |cluster| {
        cluster.add_agents(1, "cpus:1;mem:4096");
        let info = FrameworkInfo {
            name: "claimant".into(),
            failover_timeout: Some(600.0),
            ..Default::default()
        };
        let framework = cluster.start(info, Claimant::default());
        cluster.advance(Duration::from_secs(20));
        cluster.inject(Fault::RestartMaster, Duration::from_secs(1));
        cluster.advance(Duration::from_secs(60));
        cluster.add_agents(1, "cpus:4;mem:4096");
        let states = cluster.wait(framework).unwrap().states;
        assert_eq!(
            states,
            [
                ClaimState::NeverFits,
                ClaimState::NeverFits,
                ClaimState::Ready
            ]
        );
    });
}
