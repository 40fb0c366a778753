//! The choice of the version to which a rollback returns.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::{Outcome, Revision, RunResult, Workload};
use crate::Version;
use crate::spec::{Count, Kind, Spec};

impl Workload {
    /// Returns the latest version that differs in more than its scale, and has not failed. A cancelled or untried
    /// version is chosen only if no other has succeeded. A cancelled one is never chosen if it has a job or a canary.
    pub fn previous_version(&self) -> Option<Version> {
        if let Some(serving) = self.target().filter(|_| !self.gates.is_empty())
            && serving.spec.service().is_some()
            && !self.has_failed(serving)
        {
            return Some(serving.version);
        }
        let all = || self.revisions.values().map(|it| &**it);
        let failed =
            BTreeSet::from_iter(all().filter(|it| self.has_failed(it)).map(|it| it.config));
        let has_worked = |it: &Revision| match (self.outcomes.get(&it.version), it.spec.service()) {
            (Some(Outcome::Failed { .. }), _) | (Some(Outcome::Cancelled), None) => None,
            (Some(Outcome::Succeeded), _) if self.is_untried(it) => {
                (!failed.contains(&it.config)).then_some(false)
            }
            (None, None) | (Some(Outcome::Succeeded), _) => Some(true),
            (Some(Outcome::Cancelled), Some(service)) => {
                let has_gates = !service.jobs.is_empty() || service.rollout.canary > 0;
                (!has_gates && !failed.contains(&it.config)).then_some(false)
            }
            // An earlier release has forgotten the outcome. No version after the stable one has succeeded.
            (None, _) => (Some(it.version) <= self.stable).then_some(true),
        };
        let others = all().filter(|it| self.differs_from(&it.spec));
        let ranks = others.filter_map(|it| Some((has_worked(it)?, it.version)));
        ranks.max().map(|(_, version)| version)
    }

    /// Returns the version that has brought its present definition, and the one before that. Scaling, restarts
    /// and versions that have failed are no changes.
    pub fn last_change(&self) -> (Version, Option<&Revision>) {
        let mut since = self.current.version;
        for revision in self
            .revisions
            .values()
            .rev()
            .filter(|it| !self.has_failed(it) && !self.is_renewal(it))
        {
            if self.differs_from(&revision.spec) {
                return (since, Some(revision));
            }
            since = revision.version;
        }
        (since, None)
    }

    /// Returns whether a rollback would lead to the definition before its last change, if there is one.
    pub fn can_undo_last_change(&self) -> bool {
        let previous = self
            .previous_version()
            .and_then(|it| self.revisions.get(&it));
        self.last_change().1.is_none_or(|before| {
            previous.is_some_and(|it| it.spec.has_same_instances(&before.spec))
        })
    }

    /// Returns whether a version after this one has failed.
    pub fn has_failed_after(&self, version: Version) -> bool {
        (self.revisions.values())
            .any(|revision| revision.version > version && self.has_failed(revision))
    }

    /// Returns whether a restart has made this copy of the serving version while another one waited. The restart
    /// repeats the waiting version a millisecond later.
    pub fn is_renewal(&self, revision: &Revision) -> bool {
        let before = self.revisions.range(..revision.version).next_back();
        let after = self
            .revisions
            .get(&(revision.version + Duration::from_millis(1)));
        before
            .zip(after)
            .is_some_and(|((_, before), after)| before.spec == after.spec)
    }

    /// Returns whether a version has no instances, and none of its configuration has worked. It succeeds, but is no good version.
    pub(crate) fn is_untried(&self, revision: &Revision) -> bool {
        let runs_nothing = |revision: &Revision| {
            (revision.spec.service()).is_some_and(|service| service.count == Count::Fixed(0))
        };
        let has_worked = |other: &&Arc<Revision>| {
            self.stable == Some(other.version)
                || !runs_nothing(other)
                    && self.outcomes.get(&other.version) == Some(&Outcome::Succeeded)
        };
        runs_nothing(revision)
            && !self
                .revisions
                .values()
                .filter(has_worked)
                .any(|other| other.config == revision.config)
    }

    /// Returns whether a job's last run has succeeded, and a deployment of its present definition has, too.
    pub(crate) fn has_run_successfully(&self) -> bool {
        let mut alike = self.revisions.values().filter(|it| it.spec == *self.spec());
        let last = self.runs.history.back();
        last.is_some_and(|it| it.result == RunResult::Succeeded)
            && alike.any(|it| self.outcomes.get(&it.version) == Some(&Outcome::Succeeded))
    }

    pub(crate) fn has_failed(&self, revision: &Revision) -> bool {
        matches!(
            self.outcomes.get(&revision.version),
            Some(Outcome::Failed { .. })
        )
    }

    /// Returns whether a rollback to a definition would change more than the scale.
    fn differs_from(&self, spec: &Spec) -> bool {
        let Some(job) = spec.job() else {
            // A version that has only asked to replace files repeats the one before.
            let mut spec = spec.clone();
            spec.task.keep_replacing(&self.spec().task);
            return !spec.has_same_instances(self.spec());
        };
        // A rollback neither pauses nor resumes.
        let mut present = self.spec().clone();
        if let Kind::Job(present) = &mut present.kind {
            present.keep_state_of(job);
        }
        *spec != present
    }
}
