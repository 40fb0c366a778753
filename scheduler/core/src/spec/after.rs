//! The workloads that a new version waits for. Services have them, and so do jobs that run on deployment.

use super::{After, Spec, Trigger};
use crate::Name;

impl Spec {
    /// Returns whether it is a job that deployments run.
    pub fn runs_on_deploy(&self) -> bool {
        self.after_of_job().is_some()
    }

    /// Returns whether its changes are part of a deployment. Those of other jobs apply at once.
    pub fn is_deployed(&self) -> bool {
        self.service().is_some() || self.runs_on_deploy()
    }

    /// Returns whether the stop of its group covers it. A person may work in a one-off container while the group is stopped.
    pub fn stops_with_group(&self) -> bool {
        self.job().is_none_or(|job| !job.is_one_off) && !self.runs_on_deploy()
    }

    /// Returns the services and groups that a deployment finishes or starts first.
    pub fn dependencies(&self) -> &[Name] {
        let of_job = self.after_of_job().map_or(&[][..], |it| &it.dependencies);
        self.service().map_or(of_job, |it| &it.dependencies)
    }

    /// Returns the jobs that must succeed before a new definition takes effect.
    pub fn jobs_before(&self) -> &[Name] {
        let of_job = self.after_of_job().map_or(&[][..], |it| &it.jobs);
        self.service().map_or(of_job, |it| &it.jobs)
    }

    /// Returns whether it only waits for the start of one of its [dependencies](Self::dependencies).
    pub fn waits_until_started(&self, dependency: &Name) -> bool {
        let of_job = self.after_of_job().map(|it| &it.until_started);
        let names = self.service().map(|it| &it.until_started).or(of_job);
        names.is_some_and(|it| it.contains(dependency))
    }

    fn after_of_job(&self) -> Option<&After> {
        match &self.job()?.trigger {
            Trigger::Deploy(after) => Some(after),
            _ => None,
        }
    }
}
