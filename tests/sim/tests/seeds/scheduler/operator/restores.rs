//! The operator's backups, and the steps that the manual gives for the time after a restore.

use std::time::Duration;

use client::cluster::Cluster;
use messages::v1::Task;
use model::ids::TaskId;
use scheduler_core::proxy;
use scheduler_core::request::{AdoptedTask, Adoption};
use scheduler_core::state::Restored;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Operator, PAUSE, Reply, request};
use crate::faults;
use crate::scheduler::facts::Fact;
use crate::scheduler::workloads::Settings;

/// Number of times that the operator looks whether a service is at rest, or has unknown tasks.
const ATTEMPTS: u32 = 40;
const DEPLOY_ATTEMPTS: u32 = 3;

/// Time in which the master reports all tasks to a new leader.
const REPORT_TIME: Duration = Duration::from_secs(6);

impl Operator {
    pub(super) async fn await_rest(&mut self, workload: usize, longer: Duration) {
        let observer = self.scene.observer.clone();
        for _ in 0..ATTEMPTS {
            sleep(PAUSE).await;
            let is_at_rest = self.review().await.is_some()
                && observer.with_rules(|rules| {
                    let status = rules.report.as_ref().map(|it| &it.statuses[workload]);
                    rules.truth.is_complete(workload)
                        && (status.into_iter().flatten()).all(|it| it["deployment"].is_null())
                });
            if is_at_rest {
                break;
            }
        }
        sleep(longer).await;
    }

    pub(super) fn export(&self) {
        self.disk.export();
        self.note(Fact::Exported);
        self.note_success("Export");
    }

    pub(super) async fn start_faults(&self, wait: Duration) {
        self.scene
            .observer
            .with_rules(|it| it.are_late_faults_due = true);
        sleep(wait).await;
    }

    pub(super) async fn restore(&self, action: &'static str, is_marked: bool) {
        self.note(Fact::Restored);
        self.disk.restore(is_marked);
        let leader = loop {
            match self.site.leader() {
                Some(leader) if !self.disk.is_restoring() => break leader,
                _ => sleep(PAUSE).await,
            }
        };
        self.site.rewind_versions(leader);
        self.note_success(action);
    }

    pub(super) async fn recover(&mut self, workload: usize, after: Duration) {
        sleep(after).await;
        let (plan, observer) = (self.site.plan.clone(), self.scene.observer.clone());
        let job = plan.workloads[workload].service().and_then(|it| it.job);
        let latest = |workload: usize| {
            Some(Settings {
                program: observer.with_rules(|it| it.truth.defined[workload])?,
                ..self.wanted[workload]?
            })
        };
        let all = Vec::from_iter([workload].into_iter().chain(job).filter_map(latest));
        // The tasks of a version whose job has failed this time can't be adopted.
        let attempts = if all.is_empty() { 0 } else { DEPLOY_ATTEMPTS };
        for _ in 0..attempts {
            self.define("DeployAgain", &all).await;
            sleep(REPORT_TIME).await;
            let defined = observer.with_rules(|it| it.truth.defined[workload]);
            // A service that the restored state lacks is removed again if its job fails.
            let path = format!("/v1/workloads/{}", plan.name(workload));
            let is_defined = defined == all.first().map(|it| it.program);
            if job.is_none() || (is_defined && self.call("GET", path).await.is_some()) {
                break;
            }
        }
        for _ in 0..ATTEMPTS {
            if self.adopt_all().await == Some(0) {
                break;
            }
            sleep(PAUSE).await;
        }
    }

    /// Scales a service whose deployment after the restore was undone, and with it the count that it had brought back.
    pub(super) async fn repeat_lost_count(
        &mut self,
        workload: usize,
        status: &Value,
    ) -> Option<()> {
        let wanted = self.wanted[workload]?;
        let was_undone = self.scene.observer.with_rules(|it| {
            let truth = &it.truth;
            truth.restored.is_some()
                && truth.replaced.get(&wanted.program).copied() > truth.restored
        });
        let shown = status["availability"]["wanted"].as_u64()? + status["finished"].as_u64()?;
        if was_undone && status["is_per_agent"] == false && shown != u64::from(wanted.count) {
            self.scale(workload, wanted.count).await?;
        }
        Some(())
    }

    async fn abandon_if_advised(&mut self, name: &str) -> Option<()> {
        let status = self.call("GET", format!("/v1/workloads/{name}")).await?;
        let advice = status["advice"].as_str()?;
        if advice.contains(&format!("will not return, `mesos abandon {name}`")) {
            self.abandon(name).await?;
        }
        Some(())
    }

    /// Adopts the unknown volume that a service's status advises to use, if any.
    pub(super) async fn adopt_volume(&mut self, name: &str, advice: &str) -> Option<()> {
        let (id, _) = advice.split_once(" --volume=")?.1.split_once('`')?;
        self.note(Fact::Chosen(id.to_owned()));
        let mut adopt = request("POST", format!("/v1/adopt/{name}"));
        adopt.body = json!(Adoption::Volumes(vec![id.into()]));
        let reply = self.send(adopt).await;
        matches!(reply, Reply::Answered(200..=299, _)).then(|| self.note_success("AdoptVolume"))
    }

    /// Tries to adopt the unknown tasks of all services, and abandons those whose agents are lost. Returns
    /// how many there were.
    pub(super) async fn adopt_all(&mut self) -> Option<usize> {
        let unknown = self.call("GET", "/v1/unknown".to_owned()).await?;
        let unknown: Restored = serde_json::from_value(unknown).ok()?;
        if unknown.tasks.is_empty() {
            return Some(0);
        }
        let leader = self.scene.visible.leader()?.number;
        let master = format!("{}:5050", faults::master(leader));
        let tasks = Cluster::on(self.node.clone(), &master, None).tasks().await;
        let tasks = tasks.ok()?.tasks;
        let plan = self.site.plan.clone();
        let services = (0..self.wanted.len()).map(|it| (Some(it), plan.name(it)));
        for (workload, name) in services.chain([(None, proxy::NAME.to_owned())]) {
            let ids = Vec::from_iter(unknown.tasks_of(&name.parse().ok()?).map(|it| it.0));
            let is_own = |it: &&Task| ids.contains(&&TaskId::from(&it.task_id));
            let own = Vec::from_iter(tasks.iter().filter(is_own));
            if own.is_empty() {
                let mut agents = unknown.tasks_of(&name.parse().ok()?).map(|it| it.1);
                let are_lost = self
                    .scene
                    .observer
                    .with_rules(|it| agents.all(|id| it.truth.is_former(id)));
                if !ids.is_empty() && are_lost {
                    self.abandon_if_advised(&name).await;
                }
                continue;
            }
            let described: Vec<_> = own.into_iter().map(AdoptedTask::of).collect();
            for copy in described.iter().flat_map(|task| task.volumes.values()) {
                self.note(Fact::Chosen(copy.to_string()));
            }
            let mut adopt = request("POST", format!("/v1/adopt/{name}"));
            adopt.body = json!(Adoption::Tasks(described));
            let Reply::Answered(status, body) = self.send(adopt).await else {
                continue;
            };
            match (status, workload, body.to_string()) {
                (200..=299, ..) => self.note_success("Adopt"),
                (_, Some(workload), text) if text.contains("`mesos promote ") => {
                    self.promote(workload).await;
                }
                (_, Some(workload), text) if text.contains("`mesos scale ") => {
                    let (_, advice) = text.split_once(&format!("--no-wait {name} "))?;
                    self.scale(workload, advice.split('`').next()?.parse().ok()?)
                        .await;
                }
                (_, None, text) if text.contains("`mesos kill`") => {
                    ids.into_iter().for_each(|it| self.site.kill(it.clone()));
                }
                // The version that these tasks run has been given up, since its job kept failing.
                (_, Some(workload), text) if text.contains("First deploy the one") => {
                    // Or their tag has moved on.
                    let is_superseded = |id: &&TaskId| {
                        plan.has_images
                            || self.scene.observer.with_rules(|it| {
                                let versions =
                                    it.truth.tasks.get(*id).zip(it.truth.defined[workload]);
                                versions.is_some_and(|(task, latest)| task.launch.program != latest)
                            })
                    };
                    ids.into_iter()
                        .filter(is_superseded)
                        .for_each(|it| self.site.kill(it.clone()));
                }
                _ => {}
            }
        }
        Some(unknown.tasks.len())
    }
}
