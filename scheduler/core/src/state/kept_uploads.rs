//! The uploads that tasks put into volumes. They outlive their version, so a rollback must launch a task to undo them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use extensions::image_settings::Undo;

use super::{Revision, State, Workload};
use crate::spec::{File, FileChanges, Task};

impl Task {
    /// Iterates over the files that go into its volumes.
    pub fn kept_files(&self) -> impl Iterator<Item = &File> {
        (self.files.iter()).filter(|file| file.changes == FileChanges::Kept)
    }

    fn keeps_same(&self, file: &File) -> bool {
        (self.kept_files()).any(|own| own.path == file.path && own.content == file.content)
    }
}

impl Workload {
    /// Returns the files of the latest task that has put any into a volume, if its configuration is later than `revision`'s.
    fn uploaded_since(&self, revision: &Revision) -> impl Iterator<Item = &File> {
        let latest = self
            .uploaded
            .and_then(|version| self.revisions.get(&version));
        let later = latest.filter(|latest| latest.config > revision.config);
        later
            .into_iter()
            .flat_map(|latest| latest.spec.task.kept_files())
    }

    /// Returns whether a later version has put other files into the volumes on which instances of `revision` run.
    pub(crate) fn has_replaced_files_of(&self, revision: &Revision) -> bool {
        (self.uploaded_since(revision)).any(|file| !revision.spec.task.keeps_same(file))
    }

    /// Iterates over the uploads of the versions after `target` that `target` doesn't have.
    fn undone_files<'a>(&'a self, target: &'a Revision) -> impl Iterator<Item = &'a File> {
        let later = self.revisions.range(target.version..);
        let files = later.flat_map(|(_, revision)| revision.spec.task.kept_files());
        files.filter(|file| !target.spec.task.keeps_same(file))
    }

    /// Returns what a return to `target` has to take out of the volumes, if any later version has other uploads.
    pub(crate) fn undo_after(&self, target: &Revision) -> Option<Undo> {
        self.undone_files(target).next()?;
        let task = &target.spec.task;
        let has_no_upload = |path: &&Path| {
            task.persistent_mounts()
                .any(|(mount, _)| path.starts_with(&mount.path))
                && task.kept_files().all(|own| !path.starts_with(&own.path))
        };
        let paths = self.undone_files(target).map(|file| Path::new(&file.path));
        let emptied: BTreeSet<_> = paths.filter(has_no_upload).map(PathBuf::from).collect();
        Some(Undo {
            // A conflict may have kept the target's own undo from being applied.
            after: (target.undo.as_ref()).map_or(target.version.0, |undo| undo.after),
            emptied: emptied.into_iter().collect(),
        })
    }
}

impl State {
    /// Returns whether a volume may have uploads of the versions after `target`. Another member of the group, such as a
    /// migration, may have brought them.
    pub(crate) fn has_uploads_after(&self, workload: &Workload, target: &Revision) -> bool {
        if workload.undone_files(target).next().is_none() {
            return false;
        }
        let is_undone = |file: &File| {
            workload
                .undone_files(target)
                .any(|own| own.content == file.content)
        };
        let mut members = self.workloads_in(workload.name.group());
        workload.uploaded > Some(target.version)
            || members.any(|member| {
                member.uploaded > Some(target.version)
                    && member.uploaded_since(target).any(is_undone)
            })
    }
}
