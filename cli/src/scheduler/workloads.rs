//! The scheduler's answers about services and jobs, with their types.

use client::scheduler::{Scheduler, SchedulerError};
use scheduler_core::Name;
use scheduler_formats::status::Status;

/// The workloads that a name stands for.
pub(crate) enum Selection {
    /// A service or job, with its lists.
    One(Box<Status>),
    /// The services and jobs of a group, without their lists.
    Group(Vec<Status>),
}

/// The requests of a [`Scheduler`] about services and jobs.
pub(crate) trait Workloads {
    /// Returns the status of a service or job.
    fn status(&self, name: &Name) -> impl Future<Output = Result<Status, SchedulerError>>;

    /// Finds the service or job with this name, or else those in the group with this name.
    fn select(&self, name: &Name) -> impl Future<Output = Result<Selection, SchedulerError>>;
}

impl Workloads for Scheduler<'_> {
    async fn status(&self, name: &Name) -> Result<Status, SchedulerError> {
        self.get(&format!("workloads/{name}")).await
    }

    async fn select(&self, name: &Name) -> Result<Selection, SchedulerError> {
        let unknown = match self.status(name).await {
            Err(unknown @ SchedulerError::Refused { status: 404, .. }) => unknown,
            result => return result.map(|it| Selection::One(Box::new(it))),
        };
        let mut members = self.get::<Vec<Status>>("workloads").await?;
        let prefix = format!("{name}/");
        members.retain(|it| it.name.starts_with(&prefix));
        if members.is_empty() {
            return Err(unknown);
        }
        Ok(Selection::Group(members))
    }
}
