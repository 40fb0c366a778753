//! The check that a rollback still has its files.

use super::{Admission, Edits};
use crate::request::Refusal;

impl Admission<'_> {
    /// Refuses a rollback to a version whose upload is gone. It could stop instances that work, and would start none.
    pub(crate) fn check_uploads(&self, edits: &Edits) -> Result<(), Refusal> {
        for name in &edits.rolled_back {
            let spec = edits.spec(self.store, name).into_iter();
            let mut files = spec.flat_map(|it| &it.task.files);
            let evicted = files.find(|it| {
                it.upload(name)
                    .is_some_and(|it| self.settings.is_evicted(&it))
            });
            if let Some(file) = evicted {
                return Err(Refusal::Conflict(format!(
                    "'{name}' can't return to that version: the upload of '{}' was removed when the server's disk \
                     was short. Run `mesos deploy` with the files of that version",
                    file.path
                )));
            }
        }
        Ok(())
    }
}
