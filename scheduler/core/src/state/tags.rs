//! The meaning of an image's tag. As on a Docker host, all services and jobs of a group share it until somebody pulls.

use std::sync::Arc;

use super::{Revision, State, Workload};
use crate::Name;
use crate::spec::ResolvedImage;

impl State {
    /// Returns the image for which a tag stands in the group of `name`: that of the latest lookup which a member still uses.
    ///
    /// So a rollback of the whole group also takes the tag back. Members from release 1.14 keep their own images.
    pub fn image_of_tag(&self, name: &Name, tag: &str) -> Option<&ResolvedImage> {
        let others = self.workloads_in(name.group()).map(Arc::as_ref);
        let members = others.filter(|member| !member.is_removed);
        let candidates = members.chain(self.workload(name)).flat_map(|member| {
            let is_own = member.name == *name;
            let images = member.images_of_tag(tag);
            images.map(move |(revision, image)| ((image.since, is_own, revision.config), image))
        });
        Some(candidates.max_by_key(|(order, _)| *order)?.1)
    }

    /// Returns a job's version with the image that its group has now, if that is another one. A job's run is a new
    /// container, so it follows a pull that has not named the job.
    pub(crate) fn following_group(&self, name: &Name, job: &Revision) -> Option<Revision> {
        if job.spec.is_deployed() || !job.spec.can_resolve_image() {
            return None;
        }
        let image = self.image_of_tag(name, job.spec.task.image()?)?;
        let own = job.spec.task.resolved_image();
        if own.is_some_and(|own| own.image == image.image) {
            return None;
        }
        let mut following = job.clone();
        following.spec.task.take_image(image);
        Some(following)
    }
}

impl Workload {
    /// Iterates over those of its current and its serving version that have looked this tag up.
    fn images_of_tag(&self, tag: &str) -> impl Iterator<Item = (&Revision, &ResolvedImage)> {
        let revisions = [&**self.serving(), &*self.current].into_iter();
        let alike = revisions.filter(move |revision| revision.spec.task.image() == Some(tag));
        alike.filter_map(|revision| Some((revision, revision.spec.task.resolved_image()?)))
    }

    /// Returns whether a version that it runs or may return to has got a volume for this `VOLUME`.
    pub(crate) fn has_added_volume(&self, path: &str) -> bool {
        let stable = self.stable.and_then(|version| self.revisions.get(&version));
        let revisions = [&self.current, self.serving()].into_iter().chain(stable);
        let mut images = revisions.filter_map(|revision| revision.spec.task.resolved_image());
        images.any(|image| image.added_volumes.iter().any(|added| added == path))
    }
}
