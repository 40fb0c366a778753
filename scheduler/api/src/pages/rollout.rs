//! The progress of a service's rollout.

use scheduler_core::state::{Instance, Obstacle, Stage};
use scheduler_formats::differences;
use scheduler_formats::status::VersionStatus;
use webui::Button;

use super::ago;
use super::workload::Subject;

pub(super) struct Rollout {
    /// The time since its start, in words.
    pub(super) started: String,
    /// The steps that are left, and the canaries while they wait for their promotion.
    pub(super) steps: Vec<String>,
    /// Index of the present step.
    pub(super) step: usize,
    /// The name and page of the service or job that it waits for.
    pub(super) awaited: Option<(String, String)>,
    /// Number of instances of the new version that are available.
    pub(super) available: usize,
    /// Number of its other instances.
    pub(super) starting: usize,
    /// Number of instances of other versions.
    pub(super) old: usize,
    wanted: usize,
    /// Number of instances of the new version that have failed.
    pub(super) failures: u32,
    /// The differences of the new version from the one that it replaces.
    pub(super) changes: Vec<String>,
    /// The outcome, if the deployment has ended before the rollout.
    pub(super) outcome: Option<String>,
    pub(super) buttons: Vec<Button>,
}

impl Rollout {
    /// Describes the rollout of a service's `latest` version, unless it is complete.
    pub(super) fn of(subject: &Subject<'_>, latest: Option<&VersionStatus>) -> Option<Self> {
        let (visit, workload) = (subject.visit, subject.workload);
        let service = workload.spec().service()?;
        if workload.stage == Stage::Done || workload.is_removed {
            return None;
        }
        let (now, current) = (visit.call.now, &workload.current);
        let is_new = |it: &&Instance| it.config == current.config;
        let new = workload.tasks().filter(is_new);
        let (up, others): (Vec<_>, Vec<_>) = new.partition(|it| workload.is_available(it, now));
        let (available, wanted) = (up.len(), workload.count() as usize);
        let canaries = (service.rollout.canary as usize).min(wanted);

        let count = |of: usize| format!("{} of {of}", available.min(of));
        let (promotion, rest) = ("Promotion".to_owned(), "All instances".to_owned());
        let steps = match workload.stage {
            Stage::Waiting { .. } if workload.gates.needs_promotion => {
                vec![
                    "Dependencies".to_owned(),
                    "Canaries".to_owned(),
                    promotion,
                    rest,
                ]
            }
            Stage::Waiting { .. } => vec!["Dependencies".to_owned(), rest],
            Stage::Canary { .. } => vec![format!("Canaries: {}", count(canaries)), promotion, rest],
            Stage::Started(_) | Stage::Done => vec![format!("New instances: {}", count(wanted))],
        };
        let awaited = match &workload.obstacle {
            Some(Obstacle::Dependency(name)) => Some((name.to_string(), visit.link(name))),
            _ => None,
        };
        let serving = workload.target().filter(|it| it.version != current.version);
        let changes = match serving {
            Some(serving) => differences(&serving.spec, &current.spec),
            None => latest.map(|it| it.changes.clone()).unwrap_or_default(),
        };
        let outcome = latest.and_then(|it| it.outcome.clone());
        Some(Self {
            started: ago(now, current.version),
            steps,
            step: usize::from(workload.obstacle == Some(Obstacle::Promotion)),
            awaited,
            available,
            starting: others.len(),
            old: workload.tasks().count() - available - others.len(),
            wanted,
            failures: workload.rollout_failures,
            changes,
            outcome: outcome.filter(|_| workload.deployment.is_none()),
            buttons: buttons(subject),
        })
    }

    /// Returns the length of a number of instances in the bar, in percent.
    pub(super) fn percent(&self, count: &usize) -> usize {
        let all = self.available + self.starting + self.old;
        (count * 100).div_ceil(all.max(self.wanted).max(1))
    }
}

fn buttons(subject: &Subject<'_>) -> Vec<Button> {
    let (workload, name) = (subject.workload, &subject.workload.name);
    let is_proven = matches!(
        workload.stage,
        Stage::Canary {
            is_proven: true,
            ..
        }
    );
    let question = format!("Replace all instances of {name} by the new version?");
    let promote = subject.button("Promote", "promote", "", question);
    let promote = promote.filter(|_| is_proven).map(|it| Button {
        is_safe: true,
        ..it
    });
    // Scaling leaves nothing to return to.
    let stable = workload.stable.and_then(|it| workload.revisions.get(&it));
    let earlier = stable.filter(|it| !it.spec.has_same_instances(workload.spec()));
    let question = format!("Stop this rollout, and return {name} to the version before it?");
    let back = subject.button("Roll back", "rollback", "?force=true", question);
    let back = back.filter(|_| earlier.is_some() || workload.canary().is_some());
    promote.into_iter().chain(back).collect()
}
