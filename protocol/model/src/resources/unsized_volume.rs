//! Persistent volumes without a size, which may grow until their disk is full.

use super::Resource;

/// The label on a volume's reservation whose presence says that the volume's amount is no limit. To Apache Mesos it is a
/// label like any other.
pub const UNSIZED_VOLUME_LABEL: &str = "mesos.unsized_volume";

impl Resource {
    /// Returns whether the resource is a persistent volume whose last reservation has [`UNSIZED_VOLUME_LABEL`].
    pub fn is_unsized_volume(&self) -> bool {
        let labels = self.reservations().last().and_then(|it| it.labels.as_ref());
        self.is_persistent_volume()
            && labels.is_some_and(|it| it.labels.iter().any(|it| it.key == UNSIZED_VOLUME_LABEL))
    }
}
