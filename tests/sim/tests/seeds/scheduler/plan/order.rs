//! Adds an application to a seed whose parts start in order, as those of a Compose file do.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use super::{Action, Plan, service};
use crate::plan::{choose, millis};
use crate::scheduler::workloads::{
    Checks, Flaw, Form, Job, Layout, Service, Trigger, Workload, name,
};

/// A workload of that application.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// A service whose check never kills. It has `restart: on-failure`, and may exit with 0 on a signal.
    Database,
    /// A job that runs on deployment, after the database.
    Migration,
    /// A job that runs on deployment, after the migration.
    Seeding,
    /// A service after the database and the seeding.
    Web,
    /// A service that waits for the start of the database.
    Worker,
    /// A service with `restart: on-failure` whose instances finish.
    Setup,
}

impl Part {
    pub const ALL: [Self; 6] = [
        Self::Database,
        Self::Migration,
        Self::Seeding,
        Self::Web,
        Self::Worker,
        Self::Setup,
    ];
}

impl Plan {
    pub fn with_order(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed ^ 0x6f72_6465_7200_0000);
        let mut plan = Self::new(seed);
        plan.application = Some(plan.workloads.len());
        for part in Part::ALL {
            let workload = plan.draw_part(part, rng);
            plan.workloads.push(workload);
        }
        let first = plan.deploy_parts(&Part::ALL, 0.03, rng);
        plan.actions.push((Duration::ZERO, first));
        for _ in 0..rng.random_range(2..=5) {
            let some: Vec<_> = (Part::ALL.into_iter())
                .filter(|_| rng.random_bool(0.5))
                .collect();
            let one = plan.number_of(choose(rng, &Part::ALL));
            let web = plan.number_of(Part::Web);
            let action = match rng.random_range(0..8) {
                0 => Action::Scale(web, rng.random_range(1..=3)),
                1 => Action::Rollback(web),
                2..5 if !some.is_empty() => plan.deploy_parts(&some, 0.15, rng),
                5 => plan.deploy_parts(&Part::ALL, 0.1, rng),
                _ => Action::DeployAgain(one),
            };
            plan.actions
                .push((plan.some_time(rng) + millis(rng, 1, 100), action));
        }
        plan.actions.sort_by_key(|(at, _)| *at);
        plan
    }

    fn draw_part(&self, part: Part, rng: &mut StdRng) -> Workload {
        let plain = service(Form::Short, Layout::Anywhere, Checks::None);
        let after = Some(self.number_of(Part::Database));
        Workload::Service(match part {
            Part::Migration | Part::Seeding => {
                return Workload::Job(Job {
                    trigger: Trigger::Deploy,
                    retries: choose(rng, &[0, 0, 2]),
                    resumes: false,
                });
            }
            Part::Database => Service {
                checks: Checks::Agent,
                ..plain
            },
            Part::Web => Service {
                after,
                job: Some(self.number_of(Part::Seeding)),
                ..plain
            },
            Part::Worker => Service { after, ..plain },
            Part::Setup => plain,
        })
    }

    fn deploy_parts(&self, parts: &[Part], flawed: f64, rng: &mut StdRng) -> Action {
        let deploy = |part: &Part| {
            let (workload, flaw, count) = self.some_deployment(self.number_of(*part), flawed, rng);
            (
                workload,
                flaw,
                if *part == Part::Database {
                    1
                } else {
                    count.min(2)
                },
            )
        };
        Action::Deploy(parts.iter().map(deploy).collect())
    }

    /// Returns the part that a workload is, if it belongs to the application.
    pub fn part(&self, workload: usize) -> Option<Part> {
        Part::ALL
            .get(workload.checked_sub(self.application?)?)
            .copied()
    }

    pub fn number_of(&self, part: Part) -> usize {
        self.application.expect("the plan has an application") + part as usize
    }

    /// Iterates over the jobs that run before a service's new version, also those that only its job names.
    pub fn jobs_before(&self, workload: usize) -> impl Iterator<Item = usize> + use<> {
        let is_web = self.part(workload) == Some(Part::Web);
        let migration = is_web.then(|| self.number_of(Part::Migration));
        let own = self.workloads[workload].service().and_then(|it| it.job);
        migration.into_iter().chain(own)
    }

    /// Adds the keys of a workload's part to its definition.
    pub fn add_keys_of_part(&self, workload: usize, mut definition: Value) -> Value {
        let name_of = |part| name(self.number_of(part));
        match self.part(workload) {
            Some(Part::Database) => {
                definition["restart"] = json!("on-failure");
                definition["health"]["kill"] = json!(false);
            }
            Some(Part::Migration) => definition["after"] = json!(name_of(Part::Database)),
            Some(Part::Seeding) => definition["after"] = json!(name_of(Part::Migration)),
            Some(Part::Worker) => {
                definition["after"] = json!({"name": name_of(Part::Database), "until": "started"});
            }
            Some(Part::Setup) => definition["restart"] = json!("on-failure"),
            Some(Part::Web) | None => {}
        }
        definition
    }

    /// Draws the time after which a service's task that starts `now` exits with 0, if it does.
    pub fn exits_after(
        &self,
        workload: usize,
        flaw: Flaw,
        now: Duration,
        rng: &mut StdRng,
    ) -> Option<Duration> {
        match self.part(workload).filter(|_| flaw == Flaw::None)? {
            Part::Setup => Some(millis(rng, 200, 6_000)),
            Part::Database if rng.random_bool(0.3) => {
                Some(millis(rng, 5_000, 30_000)).filter(|it| now + *it < self.cluster.quiet_from)
            }
            _ => None,
        }
    }
}
